"""The part of a load that needs no inodes: each worker gets the listed objects of its own paths, in groups.

The leader does not know which of them are cached. So it sends them all, and the worker says what it had to fetch.

Rule 1: an object that its worker does not take gets an inode, and its block joins the load. That covers whatever the
        worker declines, and groups that were placed elsewhere because their worker is full, silent or gone.
Rule 2: at the end of a pass, each worker is asked whether its blocks are still cached. If it has restarted meanwhile,
        it may not know what it has lost, and so another pass follows.
"""

from __future__ import annotations

import asyncio
import logging
import time
from array import array
from collections import defaultdict
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import aclosing
from itertools import count
from typing import Any, Protocol

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.client.ownership import slot_of
from pyalluxio.errors import AlluxioError, NotLeader
from pyalluxio.master.blocks.worker_facts import WorkerState
from pyalluxio.master.blocks.workers import WorkerRegistry
from pyalluxio.master.jobs import cursor as cursors
from pyalluxio.master.jobs.cursor import Cursor
from pyalluxio.master.jobs.file_feed import SLICE_S
from pyalluxio.master.jobs.file_parts import FilePart, GroupResult, ListedObject, ObjectGroup
from pyalluxio.master.jobs.load.bucket_walk import give_inodes
from pyalluxio.master.jobs.load.load_job import CHECKED_BLOCKS_MAX, LoadJob
from pyalluxio.master.jobs.load.load_scrub import Verified
from pyalluxio.master.jobs.scheduling.dispatcher import Dispatcher, address_of
from pyalluxio.master.jobs.scheduling.scheduler import BATCHES_PER_S
from pyalluxio.master.jobs.walk import Step, leads_again
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.state import features
from pyalluxio.wire.leases import OWNED_BYTES_MAX

log = logging.getLogger(__name__)

GROUP_OBJECTS_MAX = 32
CHECKED_IN_ONE_CALL = 5_000
WORKER_POLL_S = 0.1
_UNVERIFIED = Verified(0, 0, {})

PartsOf = Callable[[str], Awaitable[list[FilePart]]]  # of a path that has just got its inode


class Owners(Protocol):
    """The calls to workers; they return the responses in lease.proto, and raise AlluxioError."""

    async def load_objects(self, address: str, user: str, objects: Sequence[ListedObject], *, verifies: bool) -> Any:
        """Make a worker cache objects that it may own."""

    async def check_loaded(self, address: str, block_ids: Sequence[int]) -> Any:
        """Ask a worker which of the blocks of such objects it no longer has."""


class Ownership(Struct, frozen=True):
    """Who may own objects.

    of_slots    returns the function from the slot of a path to its present worker, or to 0
    length_max  of these objects
    """

    calls: Owners
    of_slots: Callable[[], Callable[[int], int]]
    length_max: int


class ObjectLoads:
    """Those of one job. is_named  the user's choice of paths; None for all"""

    def __init__(
        self,
        master: FileSystemMaster,
        metadata: Metadata,
        registry: WorkerRegistry,
        dispatcher: Dispatcher,
        ownership: Ownership,
        work: LoadJob,
        is_named: Callable[[str], bool] | None,
    ) -> None:
        self._master = master
        self._metadata = metadata
        self._registry = registry
        self._dispatcher = dispatcher
        self._ownership = ownership
        self._work = work
        self._is_named = is_named
        self._keys = count(-1, -1)
        self._block_ids = defaultdict[tuple[int, int], "array[int]"](lambda: array("q"))  # by worker and holder
        self._block_count = 0
        self.length_max = ownership.length_max

    async def are_possible(self) -> bool:
        """Return False if no worker of this cluster can own objects. Raises NotLeader: another master continues."""
        if self._has_workers() and not self._ownership.of_slots()(0):
            return False
        while True:
            try:
                with self._master.view() as context:
                    return features.is_on(context.tx, features.Feature.EXTENSIONS)
            except NotLeader:
                await leads_again(self._master)

    def _has_workers(self) -> bool:
        return any(self._registry.in_state(WorkerState.LIVE))

    # --- groups ----------------------------------------------------------------------------------------------------

    async def grouped(self, steps: AsyncGenerator[Step, None], *, only_counts: bool) -> AsyncGenerator[Step, None]:
        """Yield the steps of a walk with its wanted objects as groups among the parts."""
        async with aclosing(steps):
            async for step in steps:
                parts = [each for each in step.parts if isinstance(each, FilePart)]
                objects = await self._named([each for run in step.parts if isinstance(run, list) for each in run])
                if only_counts:
                    groups = [ObjectGroup(0, 0, objects, sum(each.length_bytes for each in objects))]
                else:
                    while objects and not self._has_workers():  # noqa: ASYNC110 - the job shows what it waits for
                        await asyncio.sleep(WORKER_POLL_S)
                    groups = self._groups(objects) if objects else []
                yield replace(step, parts=[*parts, *groups])

    async def _named(self, objects: Sequence[ListedObject]) -> list[ListedObject]:
        if self._is_named is None:
            return list(objects)
        named, began_s = [], time.perf_counter()
        for each in objects:
            if self._is_named(each.path):
                named.append(each)
            if time.perf_counter() - began_s > SLICE_S:  # a pattern may need 50 ms for one name
                await asyncio.sleep(0)
                began_s = time.perf_counter()
        return named

    def _groups(self, objects: Sequence[ListedObject]) -> list[ObjectGroup]:
        """A group is never split, so it takes only a part of a second of any bandwidth."""
        limits = filter(None, (self._work.bandwidth.per_s, self._dispatcher.bytes_per_s))
        bytes_max = min([OWNED_BYTES_MAX, *(per_s // BATCHES_PER_S for per_s in limits)])
        owner_of, groups, latest = self._ownership.of_slots(), [], dict[int, ObjectGroup]()
        for each in objects:
            group = latest.get(owner_id := owner_of(slot_of(each.path.encode())))
            if (
                not group
                or len(group.objects) == GROUP_OBJECTS_MAX
                or group.length_bytes + each.length_bytes > bytes_max
            ):
                group = latest[owner_id] = ObjectGroup(next(self._keys), owner_id, [])
                groups.append(group)
            group.objects.append(each)
            group.length_bytes += each.length_bytes
        return groups

    # --- loading ---------------------------------------------------------------------------------------------------

    async def send(self, address: str, worker_id: int, groups: Sequence[ObjectGroup], parts_of: PartsOf) -> Verified:
        """Give each group of a batch its result. Raises AlluxioError: the worker did not answer."""
        for group in groups:
            group.result = GroupResult()
        own = [group for group in groups if group.owner_id == worker_id]
        verified = await self._load(address, worker_id, own) if own else _UNVERIFIED
        for group in groups:
            if len(group.result.done) < len(group.objects):
                await self._add_parts(group, parts_of)
        unused_bytes = sum(group.length_bytes - group.result.loaded_bytes for group in groups)
        self._dispatcher.refund(self._work, unused_bytes - verified.verified_bytes)
        return verified

    async def _load(self, address: str, worker_id: int, groups: Sequence[ObjectGroup]) -> Verified:
        """Record in some groups what their worker has cached."""
        work, objects = self._work, [each for group in groups for each in group.objects]
        verifies = work.verifies and work.pass_number == 1
        reply = await self._ownership.calls.load_objects(address, work.user, objects, verifies=verifies)
        answers = zip(reply.blockIds, reply.wereCached, strict=True)
        for group in groups:
            result = group.result
            for each, (block_id, was_cached) in zip(group.objects, answers, strict=False):
                if not block_id:
                    continue
                result.done.append(each.path)
                if was_cached:
                    result.cached_bytes += each.length_bytes
                else:
                    result.loaded_count += 1
                    result.loaded_bytes += each.length_bytes
        if self._block_count < CHECKED_BLOCKS_MAX:
            self._block_count += len(objects)
            self._block_ids[worker_id, reply.holder].extend(filter(None, reply.blockIds))
        return Verified(reply.verifiedBytes, reply.mendedBlocks, {})

    async def _add_parts(self, group: ObjectGroup, parts_of: PartsOf) -> None:
        rest, budget = [each.path for each in group.objects if each.path not in group.result.done], LoopBudget()
        for path, problem in zip(rest, await give_inodes(self._master, self._metadata, rest), strict=True):
            await budget.spend(path)
            group.result.parts += [FilePart(path, problem=problem)] if problem else await parts_of(path)

    # --- the end of a pass -----------------------------------------------------------------------------------------

    async def evicted_count(self) -> int:
        """Return how many objects of this pass were evicted; add those that may have inodes to `work.block_ids`."""
        is_due = not self._work.problem and self._work.counts.loaded_block_count
        checks = [self._check(*key, block_ids) for key, block_ids in self._block_ids.items() if is_due]
        self._block_ids.clear()
        self._block_count = 0
        return sum(await asyncio.gather(*checks))

    async def _check(self, worker_id: int, holder: int, block_ids: Sequence[int]) -> int:
        worker, evicted_count, unowned = self._registry.worker(worker_id), 0, array("q")
        for start in range(0, len(block_ids), CHECKED_IN_ONE_CALL):
            reply = None
            try:
                if worker is not None and worker_id not in self._dispatcher.unreachable:
                    some = block_ids[start : start + CHECKED_IN_ONE_CALL]
                    reply = await self._ownership.calls.check_loaded(address_of(worker), some)
            except AlluxioError as error:
                log.warning("Worker %d has not confirmed the objects of a load: %s", worker_id, error)
            if reply is None or (reply.holder != holder and (reply.evictedCount or reply.unownedIds)):
                self._work.lost_worker(worker_id)
                return len(block_ids)
            evicted_count += reply.evictedCount
            unowned.extend(reply.unownedIds)
        if evicted_count:  # a worker that evicts many objects also drops their oldest rows
            return evicted_count + len(unowned)
        self._work.block_ids.extend(unowned)
        return 0


async def parts_of_file(master: FileSystemMaster, path: str, has_copy: Callable[[int], bool]) -> list[FilePart]:
    """Return all parts of one file. Raises NotLeader: another master continues."""
    parts: list[FilePart] = []
    cursor: Cursor | None = Cursor()
    while cursor is not None:
        try:
            with master.view() as context:
                page = cursors.read(context, path, cursor, has_copy, lambda path, inode: True)
        except NotLeader:
            await leads_again(master)
            continue
        except AlluxioError as error:
            return [FilePart(path, problem=str(error))]
        if page.directory:
            return [FilePart(path, problem="it has become a directory during the load")]
        parts += [each for each in page.parts if isinstance(each, FilePart)]
        cursor = page.cursor if page.cursor and page.cursor.block else None
    return parts
