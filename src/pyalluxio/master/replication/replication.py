"""Makes, moves and removes copies of blocks until each file has the number that was set for it; on the leading master.

    a file was changed or completed --its id--------+
    a worker has lost a copy --------its file-------+
    a worker was lost ---------------all its files--+--> files --next_step--> one task for each block, a bounded number
    then, or when one has joined ----all files------+          of them: step, outcome, next step, …
    twice in each interval ----------all files------+

All files are read from the tables of pinned files and of those with a maximum, in steps of some milliseconds. There is
no queue: a block that finds no free slot is found again by the next look. Blocks that only exist in the cache have
slots of their own, for which the look waits, so that loading terabytes from the under storage does not delay them.
"""

from __future__ import annotations

import asyncio
import logging
import time
from array import array
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import islice
from typing import Any, Protocol

from msgspec import Struct

from pyalluxio.client import worker_groups
from pyalluxio.errors import AlluxioError, DeadlineExceeded, NotLeader, ResourceExhausted, UfsError
from pyalluxio.ids import file_id_of_block
from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.blocks.workers import Worker, WorkerState
from pyalluxio.master.jobs.file_parts import Block as StoredBlock
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.replication.next_step import (
    Block,
    CopyTo,
    Lacking,
    LoadOn,
    MoveTo,
    RemoveFrom,
    Site,
    Step,
    Wanted,
    next_step,
    separate_count,
    wanted_by,
)
from pyalluxio.master.replication.worker_marks import WorkerMarks
from pyalluxio.master.state import inode_tree
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import INODES, PINNED, REPLICATION_LIMITED, ReadTx, Table

log = logging.getLogger(__name__)

LOOK_INTERVAL_S = 1.0
# A worker that was silent for so long has probably died: its copies no longer count. It is marked lost much later.
SILENT_MS = 20_000
# A worker that has shut down may be restarting, and bring its blocks back. Several may restart one after the other.
RESTART_MS = 15_000
RESTARTS_MS = 30_000
# Changed inodes to look at every second; the next regular look finds files beyond. Most of them want no copies.
CHANGED_MAX = 2_000
# Files with a lost copy that are checked each second. Most copies were only evicted, and cost a microsecond.
REMOVED_MAX = 20_000
PAGE_FILES = 64
PAGE_BLOCKS = 256
SLICE_S = 0.003
# Pauses between slices, as multiples of their duration: while copies may be missing, and otherwise.
URGENT_REST, REST = 1.0, 9.0
# Blocks processed at the same time: those that only exist in the cache, and others.
SLOTS = 16
# A block takes a step for each missing copy; more are left to the next look.
STEPS_MAX = 20
# For how long a worker gets no further block, or not this one, after it failed; and for how long another source is
# preferred to one that may have failed.
PAUSE_MS = 30_000
SOURCE_PAUSE_MS = 300_000
# For how long a block is left alone that the under storage did not deliver.
STORAGE_PAUSE_MS = 60_000
# For how long a worker that received a copy and lost it is the last choice for another copy.
RECEIVED_MS = 600_000
# After so many blocks in a row that the under storage did not deliver, each further one keeps its slot for a while.
FAILED_IN_ROW_MAX = 100
FAILED_PAUSE_S = 1.0
# How long a worker may take to report what it has changed.
REPORT_TIMEOUT_S = 30.0
REPORT_LOOK_S = 0.2


class Calls(Protocol):
    """What workers can do; addresses are `WorkerNetAddress` messages."""

    async def copy(self, target: Any, source: Any, block_id: int, length_bytes: int) -> None: ...

    async def load(self, target: Any, block: StoredBlock) -> None: ...

    async def move(self, target: Any, block_id: int, medium: str) -> None: ...

    async def remove(self, target: Any, block_id: int) -> None: ...

    async def close(self) -> None: ...


class _Case(Struct, frozen=True):
    """A block with what its file wants, and what is to be done next."""

    inode: Inode
    wanted: Wanted
    block: Block
    step: Step | None


class Replication:
    """The copies of all blocks; `run` while this master leads, and `changed` after each of its commits."""

    def __init__(self, master: FileSystemMaster, blocks: BlockMaster, calls: Calls, interval_ms: int) -> None:
        self._master = master
        self._blocks = blocks
        self._calls = calls
        self._interval_ms = interval_ms
        self._begin()

    def _begin(self) -> None:
        self._changed: dict[int, None] = {}
        self._removed: dict[int, None] = {}  # files of which a worker has lost a copy
        self._ids_of: dict[int, array[int]] = {}  # worker in service -> the registry's array of its blocks
        self._lost_ids: list[array[int]] = []  # those of workers that are no longer in service
        self._changed_at_ms = 0  # when they were last looked at
        self._workers: dict[int, Worker] = {}  # those that answer, in service or not
        self._sites: dict[int, Site] = {}
        self._seen: frozenset[tuple[int, int]] = frozenset()
        self._seen_at_ms = 0
        self._due_ms = 0
        self._is_urgent = self._is_behind = False
        self._waits_since_ms: int | None = None  # for workers that may be restarting
        self._tasks: dict[int, asyncio.Task[None]] = {}  # by block
        self._cached_slots, self._stored_slots = asyncio.Semaphore(SLOTS), asyncio.Semaphore(SLOTS)
        self._coming: Counter[int] = Counter()  # bytes on their way, by worker
        self._full_until_ms: dict[int, int] = {}
        self._paused = WorkerMarks()  # those that failed, or may be unable to take the block
        self._bad_sources = WorkerMarks()  # those that may have failed to send their copy
        self._received = WorkerMarks()  # those that recently received a copy
        self._slice_began_s = 0.0  # when other tasks could run last
        self._failed_in_row = 0  # blocks that the under storage did not deliver
        self._problems: dict[str, int] = {}  # kind -> when it was last found

    @property
    def active_count(self) -> int:
        """Return for how many blocks a copy is being made, moved or removed."""
        return len(self._tasks)

    def changed(self, inode_ids: Iterable[int]) -> None:
        """Note that inodes were changed; those that want no copies are sorted out later."""
        room = CHANGED_MAX - len(self._changed)
        self._changed.update(dict.fromkeys(islice(inode_ids, room)))

    def copies_removed(self, block_ids: Sequence[int]) -> None:
        """Note that a worker no longer has these blocks."""
        room = REMOVED_MAX - len(self._removed)
        self._removed.update(dict.fromkeys(map(file_id_of_block, islice(block_ids, room))))

    async def run(self) -> None:
        """Look after the copies until cancelled, or until this master no longer leads; never without an interval."""
        if self._interval_ms <= 0:
            return
        self._begin()
        try:
            while True:
                await asyncio.sleep(LOOK_INTERVAL_S)
                try:
                    await self.look()
                except NotLeader:
                    # A leader whose handover fails refuses changes for a short time, and continues.
                    if not self._master.pipeline.is_leading:
                        return
        finally:
            for task in self._tasks.values():
                task.cancel()
            await self._calls.close()

    async def look(self) -> None:
        """Begin what is due: nothing while workers may not have reported all of their blocks."""
        now_ms = self._now_ms()
        if not self._blocks.safe_mode.is_settled(now_ms):
            return
        self._see_workers()
        await self._look_at_changed()
        if now_ms >= self._due_ms:
            await self._look_at_all()

    async def finish(self) -> None:
        """Wait until everything that was begun has ended."""
        while self._tasks:
            await asyncio.wait(self._tasks.values())

    # --- workers ---------------------------------------------------------------------------------------------------

    def _follow_workers(self) -> None:
        """Update the workers if they were last seen a second ago; looks may wait for slots much longer."""
        if self._now_ms() - self._seen_at_ms >= 1000 * LOOK_INTERVAL_S:
            self._see_workers()

    def _see_workers(self) -> None:
        """Update the workers; if others report than before, all files are due."""
        now_ms = self._now_ms()
        self._seen_at_ms = now_ms
        registry = self._blocks.registry
        known = registry.in_state(WorkerState.LIVE, WorkerState.DECOMMISSIONED, WorkerState.DISABLED)
        answering = [worker for worker in known if _answers(worker, now_ms)]
        self._workers = {worker.id: worker for worker in answering}
        self._full_until_ms = {key: until for key, until in self._full_until_ms.items() if until > now_ms}
        self._sites = {
            worker.id: _site(worker, self._coming[worker.id]) for worker in answering if worker.removal is None
        }
        expected = self._sites.keys() | registry.parked.keys()  # the look at all files covers a worker that restarts
        self._lost_ids += [ids for key, ids in self._ids_of.items() if key not in expected and ids]
        self._ids_of = {key: self._workers[key].block_ids for key in self._sites}
        seen = frozenset((key, self._workers[key].registration_count) for key in self._sites)
        if seen != self._seen:
            self._seen, self._is_urgent = seen, True
            has_stopped = any(now_ms - one.last_contact_ms < RESTART_MS for one in registry.in_state(WorkerState.LOST))
            if self._waits_since_ms is None:
                self._waits_since_ms = now_ms
            self._due_ms = min(now_ms + has_stopped * RESTART_MS, self._waits_since_ms + RESTARTS_MS)

    # --- files -----------------------------------------------------------------------------------------------------

    async def _look_at_changed(self) -> None:
        self._changed_at_ms = self._now_ms()
        changed, self._changed = list(self._changed), {}
        for start in range(0, len(changed), PAGE_FILES):
            await self._look_at_some(changed[start : start + PAGE_FILES])
            await asyncio.sleep(0)
        removed, self._removed = list(self._removed), {}
        for start in range(0, len(removed), PAGE_BLOCKS):
            await self._look_at_some(self._pinned(removed[start : start + PAGE_BLOCKS]))
            await asyncio.sleep(0)

    async def _look_at_lost(self) -> None:
        """Check the files of lost workers first; there may be millions."""
        while self._lost_ids:
            ids = self._lost_ids.pop()
            for start in range(0, len(ids), PAGE_BLOCKS):
                began_s = time.perf_counter()
                await self._look_at_some(self._pinned(map(file_id_of_block, ids[start : start + PAGE_BLOCKS])))
                await self._rest(began_s, URGENT_REST)

    def _pinned(self, file_ids: Iterable[int]) -> list[int]:
        """Return those that are pinned, as all files with a minimum are, each once."""
        with self._master.view() as context:
            return [file_id for file_id in dict.fromkeys(file_ids) if context.tx.get(PINNED, file_id)]

    async def _look_at_some(self, file_ids: Sequence[int]) -> None:
        self._slice_began_s = time.perf_counter()
        with self._master.view() as context:
            found = [context.tx.get(INODES, file_id) for file_id in file_ids]
        for inode in found:
            if inode is not None and not inode.is_directory:
                await self._look_at(inode)

    async def _rest(self, began_s: float, share: float) -> None:
        """Let other tasks run after a slice of a long scan, and check the files that have changed meanwhile."""
        # The rest of the time was spent waiting for a slot.
        await asyncio.sleep(min(time.perf_counter() - began_s, 2 * SLICE_S) * share)
        self._follow_workers()
        if self._now_ms() - self._changed_at_ms >= 1000 * LOOK_INTERVAL_S:
            await self._look_at_changed()

    async def _look_at_all(self) -> None:
        """Look at every file that is pinned, or has a minimum or a maximum.

        A regular look ends when a worker is lost or joins: it is slow, and an urgent one becomes due. That one goes on
        to its end whatever happens, so that every file has its turn.
        """
        is_regular = not self._is_urgent
        rest = REST if is_regular else URGENT_REST
        began_ms, self._is_urgent, self._is_behind, self._waits_since_ms = self._now_ms(), False, False, None
        self._due_ms = began_ms + self._interval_ms // 2
        await self._look_at_lost()
        for table in (PINNED, REPLICATION_LIMITED):
            after: int | None = -1
            while after is not None:
                began_s = self._slice_began_s = time.perf_counter()
                with self._master.view() as context:
                    page, after = _page(context.tx, table, after)
                for inode in page:
                    await self._look_at(inode)
                await self._rest(began_s, rest)
                if is_regular and self._is_urgent:
                    return
                if self._is_urgent and self._now_ms() >= self._due_ms:
                    await self._look_at_lost()
        if self._is_behind:
            self._due_ms = self._now_ms()
        if self._problems and max(self._problems.values()) < began_ms - self._interval_ms:
            log.info("All blocks have the required copies, or are being copied.")
            self._problems.clear()

    async def _look_at(self, inode: Inode) -> None:
        """Begin a task for each block that has to be changed, while there are free slots."""
        wanted = wanted_by(inode)
        if not inode.completed or (wanted.least <= 0 and wanted.most is None):
            return
        slots = self._stored_slots if wanted.is_stored else self._cached_slots
        for position, block_id in enumerate(inode.block_ids):
            if time.perf_counter() - self._slice_began_s > SLICE_S:
                await asyncio.sleep(SLICE_S)
                self._slice_began_s = time.perf_counter()
            if block_id in self._tasks or self._is_as_wanted(block_id, wanted):
                continue
            if not self._is_possible(self._case_of(inode, position)):
                continue
            if wanted.is_stored and slots.locked():
                self._is_behind = True
                return
            has_to_wait = slots.locked()
            await slots.acquire()
            if has_to_wait:
                self._slice_began_s = time.perf_counter()
            task = asyncio.create_task(self._mend(inode.id, position), name=f"copies of block {block_id}")
            self._tasks[block_id] = task
            task.add_done_callback(partial(_ended, self._tasks, block_id, slots))

    def _is_as_wanted(self, block_id: int, wanted: Wanted) -> bool:
        """Return whether nothing has to be done: the usual case, which has to be fast."""
        places = self._blocks.registry.blocks.of(block_id)
        counted = [
            place.worker_id
            for place in places
            if place.worker_id in self._sites and (not wanted.media or place.medium_type in wanted.media)
        ]
        count = separate_count(counted, self._sites) if wanted.least > 1 else len(counted)
        return wanted.least <= count and (wanted.most is None or len(places) <= wanted.most)

    # --- blocks ----------------------------------------------------------------------------------------------------

    def _case(self, file_id: int, position: int) -> _Case | None:
        """Return what a block needs now; None if its file was deleted or replaced."""
        self._follow_workers()
        with self._master.view() as context:
            inode = context.tx.get(INODES, file_id)
        if inode is None or not inode.completed or position >= len(inode.block_ids):
            return None
        return self._case_of(inode, position)

    def _case_of(self, inode: Inode, position: int) -> _Case:
        block_id, now_ms = inode.block_ids[position], self._now_ms()
        copies: dict[int, str] = {
            place.worker_id: place.medium_type
            for place in self._blocks.registry.blocks.of(block_id)
            if place.worker_id in self._workers
        }
        length_bytes = min(inode.block_size_bytes, inode.length_bytes - position * inode.block_size_bytes)
        block, wanted = Block(block_id, inode.id, length_bytes, copies), wanted_by(inode)
        # A bad source that has lost its copy can still receive a new one.
        bad_sources = [worker_id for worker_id in self._bad_sources.of(block_id, now_ms) if worker_id in copies]
        avoided = {*self._full_until_ms, *self._paused.of(block_id, now_ms), *bad_sources}
        received = self._received.of(block_id, now_ms)
        return _Case(inode, wanted, block, next_step(block, wanted, self._sites, avoided, received))

    def _is_possible(self, case: _Case) -> bool:
        """Return whether there is a step that can be done; if there has to be one, report that it is missing."""
        if isinstance(case.step, Lacking):
            self._report(case, case.step.reason, case.step.reason)
            return False
        return case.step is not None

    def _report(self, case: _Case, kind: str, reason: str) -> None:
        """Log a problem, unless there has been one of its kind all the time."""
        is_known = kind in self._problems
        self._problems[kind] = self._now_ms()
        if is_known:
            return
        try:
            with self._master.view() as context:
                path = inode_tree.path_of(context.tx, case.inode)
        except AlluxioError:
            path = f"file {case.inode.id}"
        log.warning(
            "%s should have %s; block %d has %d: %s.",
            path,
            _text(case.wanted),
            case.block.block_id,
            len(case.block.copies),
            reason.rstrip("."),
        )

    async def _mend(self, file_id: int, position: int) -> None:
        """Do one step after the other until the block is as wanted."""
        try:
            for _ in range(STEPS_MAX):
                case = self._case(file_id, position)
                if case is None or not self._is_possible(case):
                    return
                try:
                    await self._do(case, position)
                except NotLeader:
                    return
                except AlluxioError as error:
                    self._failed(case, error)
                    if isinstance(error, UfsError) and self._failed_in_row >= FAILED_IN_ROW_MAX:
                        await asyncio.sleep(FAILED_PAUSE_S)
        except NotLeader:
            return
        except Exception:
            # The next check tries again; one block must not hold up the rest.
            log.exception("The copies of block %d of file %d could not be changed.", position, file_id)

    def _failed(self, case: _Case, error: AlluxioError) -> None:
        """Avoid the workers that took part in a failed step for a while."""
        step, now_ms = case.step, self._now_ms()
        assert step is not None and not isinstance(step, Lacking)
        self._report(case, f"{type(step).__name__} failed", str(error))
        if isinstance(error, ResourceExhausted) and not isinstance(step, MoveTo):
            self._full_until_ms[step.target] = now_ms + PAUSE_MS
            return
        block_id, copies = case.block.block_id, case.block.copies
        if isinstance(error, UfsError):
            self._failed_in_row += 1
            self._paused.add(block_id, self._workers, now_ms + STORAGE_PAUSE_MS)
        elif isinstance(step, CopyTo) and {*copies} - {*self._bad_sources.of(block_id, now_ms), step.source}:
            # The source may be at fault: try another one first.
            self._bad_sources.add(block_id, [step.source], now_ms + SOURCE_PAUSE_MS)
        else:
            self._paused.add(block_id, [step.target], now_ms + PAUSE_MS)

    async def _do(self, case: _Case, position: int) -> None:
        """Carry out a step, and return when the master knows its result.

        Raises:   the error of the worker.
        """
        step, block = case.step, case.block
        match step:
            case CopyTo() | LoadOn():
                self._coming[step.target] += block.length_bytes
                try:
                    target = self._address(step.target)
                    if isinstance(step, CopyTo):
                        await self._calls.copy(target, self._address(step.source), block.block_id, block.length_bytes)
                    else:
                        await self._calls.load(target, self._stored(case.inode, position))
                        self._failed_in_row = 0
                finally:
                    self._coming[step.target] -= block.length_bytes
                await self._reported_by(step.target, block.block_id, bool)
                self._received.add(block.block_id, [step.target], self._now_ms() + RECEIVED_MS)
            case MoveTo():
                await self._calls.move(self._address(step.target), block.block_id, step.medium)
                await self._reported_by(step.target, block.block_id, lambda media: step.medium in media)
            case RemoveFrom():
                await self._remove(case, step, position)

    async def _remove(self, case: _Case, step: RemoveFrom, position: int) -> None:
        """Remove a copy, if the remaining copies certainly exist, and this master certainly leads."""
        block, target = case.block, self._address(step.target)
        if not case.wanted.is_stored:
            for other in step.others:
                # A worker that has the block confirms it, and keeps it; one that has lost it fetches it.
                await self._calls.copy(self._address(other), target, block.block_id, block.length_bytes)
        await self._master.pipeline.confirmation.wait()
        now = self._case(case.inode.id, position)
        if now is None or now.step != step or now.wanted != case.wanted:
            return
        await self._calls.remove(target, block.block_id)
        await self._reported_by(step.target, block.block_id, lambda media: not media)

    async def _reported_by(self, worker_id: int, block_id: int, is_done: Callable[[list[str]], bool]) -> None:
        """Wait until the report of a worker shows the result.

        Raises:   DeadlineExceeded.
        """
        deadline_s = time.monotonic() + REPORT_TIMEOUT_S
        while not is_done([place.medium_type for place in self._blocks.registry.blocks.places_of(worker_id, block_id)]):
            if time.monotonic() > deadline_s:
                raise DeadlineExceeded(
                    f"Worker {worker_id} did not report a change of the block for {REPORT_TIMEOUT_S:g} s"
                )
            await asyncio.sleep(REPORT_LOOK_S)

    def _address(self, worker_id: int) -> Any:
        return self._blocks.registry.live(worker_id).address.message

    def _stored(self, inode: Inode, position: int) -> StoredBlock:
        with self._master.view() as context:
            return _stored(context, inode, position)

    def _now_ms(self) -> int:
        return self._master.clock.now_ms()


def _ended(
    tasks: dict[int, asyncio.Task[None]], block_id: int, slots: asyncio.Semaphore, task: asyncio.Task[None]
) -> None:
    del tasks[block_id]
    slots.release()


def _page(tx: ReadTx, table: Table[int, bool], after: int) -> tuple[list[Inode], int | None]:
    """Return the next files of a table, and the id to continue after; None at the end."""
    ids = [file_id for file_id, _ in islice(tx.scan(table, after + 1), PAGE_FILES)]
    found = [inode for file_id in ids if (inode := tx.get(INODES, file_id)) is not None]
    if table is REPLICATION_LIMITED:
        found = [inode for inode in found if not inode.pinned]  # these were in the other table
    return found, ids[-1] if len(ids) == PAGE_FILES else None


def _stored(context: ReadContext, inode: Inode, position: int) -> StoredBlock:
    path = inode_tree.path_of(context.tx, inode)
    ufs_path, mount = context.mounts.resolve(path)
    offset_bytes = position * inode.block_size_bytes
    length_bytes = min(inode.block_size_bytes, inode.length_bytes - offset_bytes)
    return StoredBlock(inode.block_ids[position], length_bytes, offset_bytes, mount.mount_id, ufs_path, path)


def _answers(worker: Worker, now_ms: int) -> bool:
    return worker.contact is WorkerState.LIVE and now_ms - worker.last_contact_ms <= SILENT_MS


def _site(worker: Worker, coming_bytes: int) -> Site:
    capacity, used = worker.capacity_on_tiers, worker.used_on_tiers
    # A block needs its space in one tier.
    free_bytes = max((size_bytes - used.get(tier, 0) for tier, size_bytes in capacity.items()), default=0)
    message = worker.address.message
    tiers: dict[str, str] = {tier.tierName: tier.value for tier in message.tieredIdentity.tiers}
    group = tiers.pop(worker_groups.TIER, "")
    places = tuple(f"{name}={value}" if value else "" for name, value in tiers.items())
    media = {medium for _, medium in worker.locations} | set(worker.storage_tiers)
    largest_bytes = max(capacity.values(), default=0)
    return Site(free_bytes - coming_bytes, largest_bytes, places or (worker.address.host,), frozenset(media), group)


def _text(wanted: Wanted) -> str:
    texts = [f"at least {wanted.least}"] if wanted.least > 0 else []
    texts += [] if wanted.most is None else [f"at most {wanted.most}"]
    media = f" on {' or '.join(wanted.media)}" if wanted.media else ""
    return f"{' and '.join(texts)} copies{media}"
