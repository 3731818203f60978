"""Forgets idle inodes while the namespace is above its budget; `state/loaded.py` says which inodes qualify.

Rule 1: an inode stays for the grace period after its id was handed out, it was changed, or a block of it came or went.
        A new leader does not know these times, and so begins with a whole period.
Rule 2: the same events make it a candidate once that period is over. A candidate that has blocks or children is not
        looked at again before the next event. So the table of loaded inodes is read once in a leadership.
Rule 3: a worker may hand out a leased id at any time. So such a path is recalled first, and gets a second period.
Rule 4: nothing is forgotten that a call, a job or a mounted folder is using, or while its storage is away.
Rule 5: earlier answers of the storage no longer prove that a name is absent from the folder of a forgotten inode.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable, Iterable
from itertools import islice

from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, ConfigurationError
from pyalluxio.journal.entries import ForgetEntry
from pyalluxio.master.blocks.holds import Holds
from pyalluxio.master.forgetting.idle_ids import GENERATIONS, IdleIds
from pyalluxio.master.forgetting.used_inodes import UsedInodes
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.paths_in_use import Reach
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.forget_unused import forgettable_path
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.state import inode_tree, name_sums
from pyalluxio.master.state.tx import COUNTERS, INODE_COUNT, LOADED, SYNC_POINTS

log = logging.getLogger(__name__)

BUDGET = "alluxio.master.metastore.inode.budget"
GRACE = "alluxio.master.metastore.inode.grace.period"
# An inode with its name and one block, in the store and in two snapshots.
DISK_BYTES_PER_INODE = 2_000
DISK_SHARE = 0.25  # of the space that inodes have or could get
STEP_INODES = 100  # about 5 ms
RECALLED_MAX = 1000
STEP_PAUSE_S = 0.01
IDLE_PAUSE_MIN_S, IDLE_PAUSE_MAX_S = 0.02, 5.0


class Forgetting:
    """`run` it while this master serves.

    job_paths   returns the sources and destinations of running jobs
    free_bytes  returns the free space on the disk of the store
    """

    def __init__(
        self,
        conf: Configuration,
        master: FileSystemMaster,
        metadata: Metadata,
        holds: Holds,
        recalls: Recalls,
        job_paths: Callable[[], Iterable[str]],
        is_parked: Callable[[int], bool],
        used: UsedInodes,
        free_bytes: Callable[[], float],
    ) -> None:
        """is_parked  returns whether a block is on a worker that is restarting"""
        self._is_parked = is_parked
        self._master = master
        self._metadata = metadata
        self._holds = holds
        self._recalls = recalls
        self._job_paths = job_paths
        self._used = used
        self._grace_s = conf.duration_ms(GRACE) / 1000
        if self._grace_s < 0:
            raise ConfigurationError(
                f"{GRACE} is {self._grace_s:g} s, and must not be negative; {BUDGET}=-1 keeps all inodes."
            )
        self._budget = conf.integer(BUDGET)
        if not self._budget and conf.enum("alluxio.user.file.metadata.load.type") == "NEVER":
            self._budget = -1  # listings are not meant to ask the storage
        self._free_bytes = free_bytes
        self.forgotten_count = self.examined_count = 0
        self._reset()

    def _reset(self) -> None:
        self._used.ids, self._recalled = IdleIds(self._grace_s), IdleIds(self._grace_s)
        self._began_s = self._master.clock.monotonic_s()
        self._unread_id: int | None = 0  # where the table of loaded inodes continues

    def budget(self, inode_count: int) -> float:
        """Return above how many inodes some are forgotten."""
        if self._budget:
            return self._budget if self._budget > 0 else math.inf
        return DISK_SHARE * (inode_count + self._free_bytes() / DISK_BYTES_PER_INODE)

    async def run(self) -> None:
        """Forget inodes until cancelled."""
        self._reset()
        self._used.is_tracking = True
        idle_pause_s = min(max(self._grace_s / GENERATIONS, IDLE_PAUSE_MIN_S), IDLE_PAUSE_MAX_S)
        try:
            while True:
                await asyncio.sleep(idle_pause_s)
                try:
                    while await self.step():  # noqa: ASYNC110 - the pause paces the work
                        await asyncio.sleep(STEP_PAUSE_S)
                except AlluxioError as error:
                    log.debug("No inodes are forgotten now: %s", error)
        finally:
            self._used.is_tracking = False
            self._reset()

    async def step(self) -> bool:
        """Do a bounded amount of work; return whether there may be more."""
        now_s = self._master.clock.monotonic_s()
        if self._used.ids.age(now_s) | self._recalled.age(now_s) and self._grace_s:
            return True
        with self._master.view() as context:
            if now_s < self._began_s + self._grace_s or context.may_lack_places or not self._is_above_budget(context):
                return False
            # A step costs a call of each holder.
            count = min(max(STEP_INODES, len(self._recalls.ledger.holders)), RECALLED_MAX)
            recalled = [each for each in self._recalled.take(count) if not self._recalled.is_waiting(each)]
            candidates = recalled or self._unread(context, count) or self._used.ids.take(count)
        try:
            await self._forget(candidates, were_recalled=bool(recalled))
        except AlluxioError:
            self._used.note_all(candidates)
            raise
        return bool(candidates)

    def _is_above_budget(self, context: ReadContext) -> bool:
        inode_count = context.tx.get(COUNTERS, INODE_COUNT) or 0
        return inode_count > self.budget(inode_count)

    def _unread(self, context: ReadContext, count: int) -> list[int]:
        """Return the next inodes of the table, for the sake of those without an event in this leadership."""
        if self._unread_id is None:
            if not (self._used.ids.has_overflowed or self._recalled.has_overflowed):
                return []
            self._used.ids.has_overflowed = self._recalled.has_overflowed = False
        inode_ids = [inode_id for inode_id, _ in islice(context.tx.scan(LOADED, self._unread_id), count)]
        self._unread_id = inode_ids[-1] + 1 if len(inode_ids) == count else None
        return inode_ids

    def _idle_path(self, context: ReadContext, inode_id: int) -> str | None:
        if self._used.ids.is_waiting(inode_id):
            return None  # its turn comes later
        storages = self._master.under_storages
        path = forgettable_path(context, inode_id, lambda mount_id: storages.of_mount(mount_id).is_object_store)
        return (
            None
            if path is None or any(map(self._is_parked, inode_tree.inode(context.tx, inode_id).block_ids))
            else path
        )

    async def _forget(self, candidates: list[int], *, were_recalled: bool) -> None:
        rest, parts = candidates[::-1], list[dict[int, str]]()
        while rest:
            parts.append(idle := {})
            budget = StepBudget(2 * STEP_INODES)
            with self._master.view() as context:
                for _ in range(min(STEP_INODES, len(rest))):
                    self.examined_count += 1
                    if (path := self._idle_path(context, inode_id := rest.pop())) is not None:
                        idle[inode_id] = path
                        budget.charge(path)
                    if budget.is_spent:  # the paths are very deep
                        break
            await asyncio.sleep(0)
        may_be_held = self._recalls.ledger.may_be_held
        leased = {inode_id: path for idle in parts for inode_id, path in idle.items() if may_be_held(path)}
        # Also the second time: the pipeline would recall whole folders for so many paths, with their cached files.
        await self._recalls.recall(*leased.values())
        for inode_id in () if were_recalled else leased:
            self._recalled.note(inode_id)
        for idle in parts:
            if due := [inode_id for inode_id in idle if were_recalled or inode_id not in leased]:
                await self._commit(due)

    async def _commit(self, inode_ids: Iterable[int]) -> None:
        def forget(context: OpContext) -> None:
            busy = self._busy_paths(context)
            for inode_id in inode_ids:
                if (path := self._idle_path(context, inode_id)) is None:
                    continue
                if not self._is_above_budget(context) or path in busy or self._is_needed(context, inode_id, path):
                    self._used.ids.note(inode_id)
                else:
                    leaving.append(path)
                    inode = inode_tree.inode(context.tx, inode_id)
                    if not inode.is_directory or inode.direct_children_loaded:  # no worker's object shows this name
                        for entry in name_sums.ends_above(context.tx, path):
                            context.emit(entry)
                    context.emit(ForgetEntry(inode_id))

        with self._metadata.in_use.forgetting() as leaving:
            try:
                await self._master.write(None, forget)
                self.forgotten_count += len(leaving)
            finally:
                self._metadata.absences.forgot(leaving)

    def _busy_paths(self, context: ReadContext) -> Reach:
        watched = (path for (_, path), _ in context.tx.scan(SYNC_POINTS))
        trees = (*self._job_paths(), *watched, *self._master.reserved.paths())
        return Reach([*self._metadata.in_use.all(), *((path, Descendants.ALL) for path in trees)])

    def _is_needed(self, context: ReadContext, inode_id: int, path: str) -> bool:
        master = self._master
        return bool(
            inode_id in self._holds
            or master.under_storages.health(context.mounts.mount_of(path).mount_id).is_away
            or master.published.below((path,))
            or master.locks.blocks(path)
        )
