"""Removes files from the cache, a few at a time, so that a large folder does not block other calls."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from pyalluxio.errors import AlluxioError, NotLeader
from pyalluxio.journal.entries import JobEntry, JobProgressEntry
from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.jobs import cursor as cursors
from pyalluxio.master.jobs.cursor import Cursor
from pyalluxio.master.jobs.job import JobRequest
from pyalluxio.master.jobs.on_master.master_run import OwnRun
from pyalluxio.master.jobs.scheduling.task_queue import Failure
from pyalluxio.master.jobs.walk import leads_again
from pyalluxio.master.namespace.calls.owned_files import OwnedFiles
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops import free
from pyalluxio.master.ops.context import OpContext, run_at_once
from pyalluxio.master.ops.free import FreeRequest
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import BLOCKS


class FreeKind:
    """Makes the runs of jobs that free files."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata, blocks: BlockMaster) -> None:
        self._metadata = metadata
        self._master = master
        self._blocks = blocks

    async def check(self, user: str, request: JobRequest) -> None:
        """Refuse a path that the user may not free."""
        with self._master.view(user) as context:
            free.check(context, request.path)

    def begin(self, record: JobEntry, last: JobProgressEntry, failures: Sequence[Failure]) -> FreeRun:
        """Return the run of a job."""
        return FreeRun(self._master, self._metadata, self._blocks, record, last, failures)


class FreeRun(OwnRun):
    """One job while it runs. Files that exist only in the cache, and pinned ones, fail and stay."""

    def __init__(
        self,
        master: FileSystemMaster,
        metadata: Metadata,
        blocks: BlockMaster,
        record: JobEntry,
        last: JobProgressEntry,
        failures: Sequence[Failure],
    ) -> None:
        super().__init__(record, last, failures)
        self._master = master
        self._metadata = metadata
        self._blocks = blocks

    async def carry_out(self) -> None:
        """Free all files, page by page."""
        position: Cursor | None = Cursor(*self.cursor)
        while not self.cursor[0]:
            try:
                await self._free_owned()
                break
            except NotLeader:
                await leads_again(self._master)
        freed = self._file_count + self._failed_file_count, self._done_bytes
        async with self.counting(self._master, self._cached_bytes, freed) as counted:
            while position is not None:
                await counted()
                try:
                    position = await self._free_some(position)
                except NotLeader:
                    await leads_again(self._master)
                    continue
                if position is not None:
                    self.cursor = (position.after, position.block)
                await asyncio.sleep(0)

    async def _free_owned(self) -> None:
        """Free the objects without inodes. That needs no cursor: the next leader only finds those that are left."""
        owned = OwnedFiles(self._master, self._metadata, self.user, self.path)
        async for freed in owned.freed(lists=True):
            for path, held_bytes in zip(freed.paths, freed.heldBytes, strict=True):
                self.done(path, held_bytes)
        if owned.refused_count:
            self.failed(self.path, f"user {self.user} may not free some files below this directory")

    def _cached_bytes(self, inode: Inode) -> int:
        size_bytes, workers_of = inode.block_size_bytes, self._blocks.registry.blocks.workers_of
        in_part = self._blocks.registry.partial.of
        return sum(
            min(size_bytes, inode.length_bytes - position * size_bytes)
            if workers_of(block_id)
            else max((pages.held_bytes for pages in in_part(block_id)), default=0)
            for position, block_id in enumerate(inode.block_ids)
        )

    async def _free_some(self, position: Cursor) -> Cursor | None:
        with self._master.view(self.user) as context:
            page = cursors.files(context, self.path, position)
        for directory in page.closed:
            self.failed(directory, f"user {self.user} may not list this directory")
        if not page.files:
            return page.cursor
        freed: list[int] = []
        outcomes: list[tuple[str, str | int]] = []

        def free_all(context: OpContext) -> None:
            for path, _ in page.files:
                try:
                    result = run_at_once(free.run(context, FreeRequest(path)), context)
                except AlluxioError as error:
                    outcomes.append((path, str(error)))
                    continue
                freed.extend(result.block_ids)
                length_bytes = sum(
                    max(0, context.tx.get(BLOCKS, one) or 0)
                    if context.locations(one)
                    else context.partly_cached(one)[0]
                    for one in result.block_ids
                )
                outcomes.append((path, str(result.error) if result.error else length_bytes))

        await self._master.write(self.user, free_all)
        self._blocks.registry.free_blocks(freed)
        if freed:
            await self._master.recalls.recall(self.path)
        for path, outcome in outcomes:
            if isinstance(outcome, str):
                self.failed(path, outcome)
            else:
                self.done(path, outcome)
        return page.cursor
