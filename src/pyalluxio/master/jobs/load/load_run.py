"""Loads files into the cache: finds what is missing, and lets the workers load it, pass after pass."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Protocol

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.client.worker_groups import group_in
from pyalluxio.errors import FileDoesNotExist, InvalidArgument, NotLeader
from pyalluxio.ids import container_id
from pyalluxio.journal.entries import JobEntry, JobProgressEntry
from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.blocks.workers import Worker
from pyalluxio.master.jobs import cursor as cursors
from pyalluxio.master.jobs.cursor import Cursor
from pyalluxio.master.jobs.file_feed import feed, total
from pyalluxio.master.jobs.file_parts import Block, FilePart, ObjectGroup
from pyalluxio.master.jobs.job import JobRequest
from pyalluxio.master.jobs.journaled_jobs import request_of, user_of
from pyalluxio.master.jobs.load.bucket_walk import BucketWalk, take_over_for_scrub
from pyalluxio.master.jobs.load.load_comparison import Comparing, LoadComparison
from pyalluxio.master.jobs.load.load_job import LoadJob
from pyalluxio.master.jobs.load.load_scrub import LoadScrub, Verified
from pyalluxio.master.jobs.load.name_pattern import NamePattern
from pyalluxio.master.jobs.load.object_loads import ObjectLoads, Ownership, parts_of_file
from pyalluxio.master.jobs.load.worker_choice import WorkerChoice
from pyalluxio.master.jobs.scheduling.dispatcher import Dispatcher
from pyalluxio.master.jobs.scheduling.scheduler import Batch
from pyalluxio.master.jobs.scheduling.task_queue import Failure, Refusal
from pyalluxio.master.jobs.walk import Page, Step, Walk, leads_again
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.acl import READ
from pyalluxio.master.state.tx import BLOCKS
from pyalluxio.path import has_prefix

FREED_WITHIN_S = 5.0
BEING_FREED = Refusal("it was freed, and its worker has not removed the old copy yet", is_retryable=True)
SETTLE_INTERVAL_S = 0.1
# More workers than any cluster has.
COPIES_MAX = 10_000
CHECKED_IN_ONE_STEP = 1_000


class Workers(Comparing, Protocol):
    """The calls to workers."""

    async def load(self, address: str, job_id: str, user: str, blocks: Sequence[Block]) -> dict[int, Refusal]:
        """Make the worker at `address` load blocks; return those that it did not load, by id.

        Raises:   AlluxioError: the worker did not answer.
        """

    async def verify(self, address: str, block_ids: Sequence[int], timeout_s: float | None) -> Verified:
        """Make the worker at `address` compare blocks with their checksums. Raises AlluxioError: it did not answer."""

    async def close(self) -> None:
        """End all connections; later calls connect again."""


class LoadTotals(Struct):
    """Counters for metrics, since the process started."""

    succeeded: int = 0
    failed: int = 0
    block_count: int = 0
    refusal_count: int = 0


class LoadParts(Struct, frozen=True):
    """The parts of the master that loads need."""

    master: FileSystemMaster
    metadata: Metadata
    blocks: BlockMaster
    workers: Workers
    dispatcher: Dispatcher
    leasing: Callable[[str], AbstractContextManager[object]] = nullcontext  # surrounds the load of a path
    ownership: Ownership | None = None  # without it, every file gets an inode


class LoadKind:
    """Makes the runs of loads."""

    def __init__(self, parts: LoadParts) -> None:
        self._parts = parts
        self.totals = LoadTotals()

    async def check(self, user: str, request: JobRequest) -> None:
        """Refuse what cannot be loaded; load the metadata of the path if necessary."""
        if request.bandwidth is not None and request.bandwidth <= 0:
            raise InvalidArgument(f"The bandwidth of a load must be above 0 bytes a second: {request.bandwidth}.")
        if request.copies < 1:
            raise InvalidArgument(f"The number of copies of each block must be at least 1: {request.copies}.")
        if request.name_pattern:
            NamePattern(request.name_pattern)
        metadata, path, wanted = self._parts.metadata, request.path, Wanted(is_read=True)
        await metadata.access(path, wanted, Descendants.NONE)
        try:
            self._check_readable(user, path)
        except FileDoesNotExist:
            await metadata.load_missing(path, wanted, even_if_absent=True)
            self._check_readable(user, path)

    def _check_readable(self, user: str, path: str) -> None:
        with self._parts.master.view(user) as context:
            checks.existing(context, path, bits=READ)

    def begin(self, record: JobEntry, last: JobProgressEntry, failures: Sequence[Failure]) -> LoadRun:
        """Return the run of a load."""
        return LoadRun(self._parts, self.totals, record, last, failures)


class LoadRun:
    """One load while it runs."""

    def __init__(
        self,
        parts: LoadParts,
        totals: LoadTotals,
        record: JobEntry,
        last: JobProgressEntry,
        failures: Sequence[Failure],
    ) -> None:
        self._parts = parts
        self._totals = totals
        self._path, self._user = record.path, user_of(record)
        self._request = request_of(record)
        self._names: NamePattern | None = None
        self._choice = WorkerChoice(self._request)
        now_ms = parts.master.clock.now_ms()
        holders_of = self._beside_copies if record.copies > 1 else None
        self.work = LoadJob(record.job_id, user_of(record) or "", record.bandwidth, record.verifies, now_ms, holders_of)
        if record.copies > 1:
            self.work.passes_max += min(record.copies, COPIES_MAX)  # each pass makes one more copy
        if last.settled:
            self.work.resume(last.pass_number, (last.cursor, last.block), last.settled, failures)
        self._total = None if last.total_file_count is None else (last.total_file_count, last.total_bytes or 0)
        self._walk = Walk(parts.master, parts.metadata, user_of(record))
        self._has_changes = asyncio.Event()
        self._lacks_copies = False
        self._scrubbing = asyncio.Lock()
        self._scrub = LoadScrub(parts.master, parts.blocks, parts.workers.verify, self.work.bandwidth)
        self._comparison = LoadComparison(parts.master, parts.blocks, parts.workers, self.work.bandwidth, self._answers)
        self._objects: ObjectLoads | None = None
        if parts.ownership and record.copies == 1 and self._choice.takes_all and not record.metadata_only:
            is_named = self._is_named if record.name_pattern else None
            self._objects = ObjectLoads(
                parts.master,
                parts.metadata,
                parts.blocks.registry,
                parts.dispatcher,
                parts.ownership,
                self.work,
                is_named,
            )
        # An earlier leader that has settled any file had finished the scrub. Else it starts again.
        self._is_scrubbed = bool(last.cursor) or last.pass_number > 1
        if self._is_scrubbed:
            self._scrub.verified_bytes, self._scrub.mended_block_count = last.verified_bytes, last.mended_block_count

    # --- for users -------------------------------------------------------------------------------------------------

    @property
    def problem(self) -> str:
        return self.work.problem

    @property
    def waits_for(self) -> str:
        if self._request.metadata_only:
            return self._walk.waits_for
        if not self._parts.dispatcher.has_worker(self._suits):
            return f"No worker {self._choice.text}is registered; the load waits for one."
        return self._walk.waits_for

    @property
    def done_paths(self) -> Sequence[str]:
        return self.work.done_paths

    @property
    def has_failed(self) -> bool:
        return self.work.has_failed

    def change(self, request: JobRequest) -> None:
        """Apply new options."""
        self._request = request
        self.work.verifies = request.verifies
        self.work.bandwidth.change(request.bandwidth, self._parts.master.clock.now_ms())
        self._parts.dispatcher.wake()

    def progress(self) -> JobProgressEntry:
        """Return the progress of the load."""
        work = self.work
        counts, (cursor, block) = work.counts, work.settled.cursor
        done_bytes = counts.cached_bytes + counts.loaded_bytes
        rest_bytes = work.remaining_bytes(None if self._total is None else self._total[1])
        return JobProgressEntry(
            0,
            0,
            work.pass_number,
            cursor,
            block,
            tuple(work.settled.counts),
            file_count=work.done_file_count,
            failed_file_count=work.shown_failure_count,
            done_bytes=done_bytes,
            loaded_bytes=counts.loaded_bytes,
            block_count=counts.loaded_block_count,
            failed_block_count=counts.failed_block_count,
            failed_bytes=counts.failed_bytes,
            total_file_count=None if self._total is None else self._total[0],
            total_bytes=None if rest_bytes is None else done_bytes + counts.failed_bytes + rest_bytes,
            verified_bytes=self._scrub.verified_bytes,
            mended_block_count=self._scrub.mended_block_count + self._comparison.replaced_block_count,
        )

    def take_failures(self, *, is_over: bool) -> list[Failure]:
        """Return further failures, each once."""
        return self.work.settled.take_failures(with_unsettled=is_over)

    # --- the work --------------------------------------------------------------------------------------------------

    async def carry_out(self) -> None:
        """Find and load what is missing, pass after pass."""
        if self._request.name_pattern:  # another version may have admitted it, and then only this job must fail
            self._names = NamePattern(self._request.name_pattern)
        with nullcontext() if self._request.metadata_only else self._parts.leasing(self._path):
            await self._load()

    async def _load(self) -> None:
        work, dispatcher = self.work, self._parts.dispatcher
        dispatcher.add(work, self._send, self._has_changes, self._suits)
        counting = None
        try:
            if not self._request.skips_the_count and self._total is None:
                counting = asyncio.create_task(self._count(), name=f"count {self._path}")
            if not self._request.metadata_only:
                await self._all_workers_known()
                if work.verifies and not self._is_scrubbed:
                    await self._scrub_cached()
            while True:
                self._lacks_copies = False
                steps = await self._steps(Cursor(*work.settled.cursor), only_counts=False)
                await feed(work, steps, _unlisted, self._has_changes, dispatcher.wake, self._wanted)
                await dispatcher.ask(work.relied_on - dispatcher.unreachable, self._ask)
                evicted_count = await self._objects.evicted_count() if self._objects else 0
                evicted_count += await self._evicted_file_count()
                if not work.begin_next_pass(dispatcher.unreachable):
                    self._check_copies()
                    self._check_kept(evicted_count)
                    if work.verifies and not work.problem and not self._request.metadata_only:
                        await self._comparison.run(self._path, self._user, self._is_intact)
                        work.problem = self._comparison.problem or self._scrub.problem
                    return
        finally:
            dispatcher.remove(work)
            if counting is not None:
                counting.cancel()

    async def _scrub_cached(self) -> None:
        """Verify what is cached. Damaged files fail: here if no pass will find them, and else in `_wanted`."""
        await take_over_for_scrub(self._parts.master, self._parts.metadata, self._path, has_groups=bool(self._objects))
        await self._scrub.run(self._path, self._user, self._is_named)
        for path, damaged in self._scrub.damaged.items():
            if not damaged.is_persisted:
                self.work.found(FilePart(path, problem=damaged.reason))

    def _is_intact(self, path: str) -> bool:
        return path not in self._scrub.damaged and self._is_named(path)

    def _answers(self, worker_id: int) -> bool:
        return self._scrub.answers(worker_id) and worker_id not in self._parts.dispatcher.unreachable

    def _is_named(self, path: str) -> bool:
        return self._names is None or self._names.matches(paths.name(path))

    async def _ask(self, address: str) -> None:
        await self._parts.workers.load(address, "", "", ())

    async def _all_workers_known(self) -> None:
        """Wait until every worker has reported to a new leader: its blocks would be loaded again otherwise."""
        now_ms, safe_mode = self._parts.master.clock.now_ms, self._parts.blocks.safe_mode
        while not safe_mode.is_settled(now_ms()):  # noqa: ASYNC110 - it is a time, not an event
            await asyncio.sleep(SETTLE_INTERVAL_S)

    async def _send(self, address: str, batch: Batch) -> Mapping[int, Refusal]:
        """Let a worker load a batch; return the blocks that it did not load."""
        work, pieces = self.work, [task.piece for task in batch.tasks]
        if self._objects and (groups := [each for each in pieces if isinstance(each, ObjectGroup)]):
            verified = await self._objects.send(address, batch.worker_id, groups, self._parts_of)
            self._scrub.verified_bytes += verified.verified_bytes
            self._scrub.mended_block_count += verified.mended_block_count
            self._totals.block_count += sum(group.result.loaded_count for group in groups)
        # Since they were found, a reader or a worker that returned may have brought some.
        is_done = self._is_done(batch.worker_id)
        blocks = [each for each in pieces if isinstance(each, Block) and not is_done(each.block_id)]
        unfreed = await self._still_to_free(batch.worker_id, blocks)
        blocks = [block for block in blocks if block.block_id not in unfreed]
        refused = await self._parts.workers.load(address, batch.job_id, work.user, blocks) if blocks else {}
        # Official workers refuse blocks that they have already.
        is_done = self._is_done(batch.worker_id)
        refused = {block_id: refusal for block_id, refusal in refused.items() if not is_done(block_id)}
        self._totals.block_count += len(blocks) - len(refused)
        self._totals.refusal_count += len(refused)
        return refused | dict.fromkeys(unfreed, BEING_FREED)

    async def _parts_of(self, path: str) -> list[FilePart]:
        """Return the parts of an object that has got its inode after the walk had passed it."""
        if self.work.verifies and self.work.pass_number == 1:
            async with self._scrubbing:
                await self._scrub.run(path, self._user, self._is_named)
            if (damaged := self._scrub.damaged.get(path)) is not None:
                return [FilePart(path, problem=damaged.reason)]
        return await parts_of_file(self._parts.master, path, self._has_copy(self.work.relied_on))

    async def _still_to_free(self, worker_id: int, blocks: Sequence[Block]) -> set[int]:
        """Wait until a worker has removed those of the blocks that were just freed; return those that it has not.

        It would accept them as loaded, and remove them afterwards.
        """
        worker = self._parts.blocks.registry.worker(worker_id)
        left = {block.block_id for block in blocks}
        for _ in range(round(FREED_WITHIN_S / SETTLE_INTERVAL_S)):
            left = {block_id for block_id in left if worker is not None and block_id in worker.to_remove}
            if not left:
                break
            await asyncio.sleep(SETTLE_INTERVAL_S)
        return left

    def _check_copies(self) -> None:
        """Fail a load whose last pass has found fewer copies than were requested."""
        if self._lacks_copies and not self.work.problem:
            self.work.problem = (
                f"{self._request.copies} copies were requested, but the workers {self._choice.text}can hold only "
                f"{len(self._sites(self._able()))}. Add workers, or request fewer copies."
            )

    async def _evicted_file_count(self) -> int:
        """Return how many files of this pass, without those that failed, have a block that is not cached now."""
        work, keepers_of = self.work, self._parts.blocks.registry.keepers_of
        if work.problem or not work.counts.loaded_block_count:
            return 0
        count, last_file = 0, None
        for start in range(0, len(work.block_ids), CHECKED_IN_ONE_STEP):
            uncached = [one for one in work.block_ids[start : start + CHECKED_IN_ONE_STEP] if not keepers_of(one)]
            for file in map(container_id, await self._not_deleted(uncached)):  # its blocks follow each other
                count, last_file = count + (file != last_file), file
            await asyncio.sleep(0)
        return max(0, count - work.failed_file_count)

    async def _not_deleted(self, block_ids: Sequence[int]) -> list[int]:
        while True:
            try:
                with self._parts.master.view() as context:
                    return [one for one in block_ids if context.tx.get(BLOCKS, one) is not None]
            except NotLeader:
                await leads_again(self._parts.master)

    def _check_kept(self, evicted_count: int) -> None:
        """Fail a load that did not fit: its later blocks have evicted the earlier ones."""
        if evicted_count and not self.work.problem:
            self.work.problem = (
                f"Only {self.work.done_file_count - evicted_count:,} of {self.work.counts.file_count:,} files are "
                f"cached: {evicted_count:,} {'was' if evicted_count == 1 else 'were'} evicted before the load ended. "
                "Load less, or give the workers more space."
            )

    def _is_done(self, worker_id: int) -> Callable[[int], bool]:
        """Return the question whether a worker need not load a block."""
        has_copy = self._has_copy(self.work.relied_on)
        if self._request.copies == 1:
            return has_copy
        return lambda block_id: has_copy(block_id) or not self._sites([worker_id]).isdisjoint(self._copies(block_id))

    def _holders(self, block_id: int) -> set[int]:
        """Return the workers that answer and have a block."""
        holders: set[int] = set(self._parts.blocks.registry.keepers_of(block_id))
        return holders - self._parts.dispatcher.unreachable

    def _sites(self, worker_ids: Iterable[int]) -> set[int | str]:
        """Return the sites of some workers, each of which counts for one copy; see `client/worker_groups.py`."""
        workers = filter(None, map(self._parts.blocks.registry.worker, worker_ids))
        return {group_in(worker.address.message) or worker.id for worker in workers}

    def _copies(self, block_id: int) -> set[int | str]:
        return self._sites(self._holders(block_id))

    def _beside_copies(self, block_id: int) -> set[int]:
        """Return the workers that have a block, and the rest of their groups."""
        holders = self._holders(block_id)
        groups = self._sites(holders) - holders
        return holders | {each for each in (self._able() if groups else ()) if self._sites([each]) <= groups}

    def _suits(self, worker: Worker) -> bool:
        """Return whether the user has chosen a worker, and no storage of this load has put it out of use."""
        if unusable := self._parts.blocks.host_reports.unusable_mounts(worker.id):
            with suppress(NotLeader), self._parts.master.view() as context:
                below = (each for each in context.mounts.mounts.values() if has_prefix(each.path, self._path))
                if any(each.mount_id in unusable for each in (context.mounts.mount_of(self._path), *below)):
                    return False
        return self._choice.suits(worker)

    def _able(self) -> set[int]:
        """Return the workers that answer and that the job may use."""
        return self._parts.dispatcher.reachable(self._suits)

    def _has_copy(self, relied_on: set[int]) -> Callable[[int], bool]:
        """Return the question whether a block needs no further copy; the workers that have it are added to `relied_on`.

        Only workers that answer count.
        """
        unreachable = self._parts.dispatcher.unreachable
        keepers_of = self._parts.blocks.registry.keepers_of
        if self._request.copies > 1:
            copies = min(self._request.copies, max(1, len(self._sites(self._able()))))

            def has_copies(block_id: int) -> bool:
                holders = self._holders(block_id)
                relied_on.update(holders)
                count = len(self._sites(holders))
                self._lacks_copies |= max(count, copies) < self._request.copies
                return count >= copies

            return has_copies

        def has_copy(block_id: int) -> bool:
            for worker_id in keepers_of(block_id):
                if worker_id not in unreachable:
                    relied_on.add(worker_id)
                    return True
            return False

        return has_copy

    # --- files -----------------------------------------------------------------------------------------------------

    async def _steps(self, cursor: Cursor, *, only_counts: bool) -> AsyncGenerator[Step, None]:
        """Return a walk through the files from a cursor on."""
        has_copy, objects = self._has_copy(set() if only_counts else self.work.relied_on), self._objects
        if objects is not None and await objects.are_possible():
            length_max = None if only_counts else objects.length_max
            walk = BucketWalk(self._parts.master, self._parts.metadata, self._walk, self._path, length_max)
            return objects.grouped(walk.steps(cursor, has_copy), only_counts=only_counts)

        def read(context: ReadContext, cursor: Cursor) -> Page:
            return cursors.read(context, self._path, cursor, has_copy, self._walk.may_lack_children)

        return self._walk.steps(self._path, read, cursor)

    def _wanted(self, parts: Sequence[FilePart | ObjectGroup]) -> Iterator[FilePart | ObjectGroup]:
        """Yield what the user wants of the files that were found."""
        copies = self._request.copies
        for part in parts:
            if isinstance(part, ObjectGroup):
                yield part
            elif not part.problem and not self._is_named(part.path):
                continue
            elif (damaged := self._scrub.damaged.get(part.path)) is not None:
                if damaged.is_persisted:
                    yield replace(part, problem=damaged.reason)
            elif self._request.metadata_only:
                yield FilePart(part.path, is_last=part.is_last)
            elif copies > 1:
                lacking = sum(copies - len(self._copies(block.block_id)) for block in part.missing)
                yield replace(part, lacking_count=max(0, lacking))
            else:
                yield part

    async def _count(self) -> None:
        """Count the files and bytes to load, so that users see what remains."""
        with suppress(NotLeader):
            steps = await self._steps(Cursor(), only_counts=True)
            self._total = await total(self._path, steps, _size_of, self._wanted)


def _unlisted(directory: str, problem: str) -> FilePart:
    return FilePart(directory, problem=problem)


def _size_of(part: FilePart | ObjectGroup) -> tuple[int, int]:
    if isinstance(part, ObjectGroup):
        return len(part.objects), part.length_bytes
    return part.is_last, part.cached_bytes + sum(block.length_bytes for block in part.missing)
