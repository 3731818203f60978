"""The table of a worker's running fetches, and what they share; `fetches.py` has the rules for joining them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager
from typing import Any

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.bucket_waits import BUCKET_STEP_MAX_S
from pyalluxio.worker.disk.new_blocks import NewBlocks
from pyalluxio.worker.disk.page_file import Pages
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.store import CommittedBlock, PartialBlock
from pyalluxio.worker.ufs.stored_ranges import StoredBlock, StoredRanges
from pyalluxio.worker.ufs.ufs_blocks import UfsBlocks
from pyalluxio.worker.ufs.whole_objects import WholeObjects

LOAD_WAIT_S = 5.0
# Each request opens its block, and loading the record of its pages would take longer than a small read. So those of
# the latest blocks stay in memory: about 30 kB for each block of 64 MB.
REMEMBERED_MAX = 256

Commit = Callable[[CommittedBlock], Awaitable[None]]  # reports the block to the master


class Load(asyncio.Event):
    """A block that `CacheRequests` is writing as a whole; it is set at the end."""

    wait_s: float


class FetchTable:
    """At most one fetch for each block; `commit_small` may report its blocks in batches."""

    def __init__(
        self,
        new_blocks: NewBlocks,
        ufs_blocks: UfsBlocks,
        commit: Commit,
        commit_small: Commit,
        report_soon: Callable[[], None],
        metrics: WorkerMetrics,
    ) -> None:
        self.new_blocks = new_blocks
        self.blocks = new_blocks.blocks
        self.ufs_blocks = ufs_blocks
        self.commit, self.commit_small = commit, commit_small
        self._report_soon = report_soon
        self.metrics = metrics
        self.running: dict[BlockId, object] = {}  # a MemoryFetch, PageFetch or Load
        self.budget = ufs_blocks.budget
        self.borrowed_count = 0  # connections; see rule 5 of `shared_fetch`
        self.refused: dict[BlockId, list[Any]] = {}  # the Followers of blocks that were not admitted
        self.remembered: BoundedMap[BlockId, tuple[PartialBlock, Pages]] = BoundedMap(REMEMBERED_MAX)
        self.whole_objects = WholeObjects(new_blocks.readers, ufs_blocks, self.start)
        self._tasks = BackgroundTasks(expected=AlluxioError)

    def unlist(self, block_id: BlockId, fetch: object) -> None:
        if self.running.get(block_id) is fetch:
            del self.running[block_id]

    def ranges_of(self, block: StoredBlock) -> StoredRanges:
        return StoredRanges(self.ufs_blocks, self.metrics, block)

    def report_partial(self, block: PartialBlock, held_bytes: int) -> None:
        """Let the masters count so many bytes of a block as cached."""
        if self.blocks.store.report_partial(block, held_bytes) and block.block_id not in self.blocks.store.unreported:
            self._report_soon()

    def start(self, work: Coroutine[Any, Any, Any], name: str) -> asyncio.Task[Any]:
        """Run a task that ends with the worker at the latest."""
        return self._tasks.start(work, name)

    @contextmanager
    def loading(self, block_id: BlockId, *, is_patient: bool = False) -> Iterator[None]:
        """List a block while the caller gets it as a whole. is_patient  a request of a reader would be no faster"""
        self.running.setdefault(block_id, load := Load())
        load.wait_s = BUCKET_STEP_MAX_S if is_patient else LOAD_WAIT_S
        try:
            yield
        finally:
            self.unlist(block_id, load)
            load.set()

    def is_loading(self, block_id: BlockId) -> bool:
        return isinstance(self.running.get(block_id), Load)

    async def until_loaded(self, block_id: BlockId) -> None:
        """Wait a few seconds for a block that is being loaded, instead of fetching it a second time."""
        if isinstance(load := self.running.get(block_id), Load):
            await wait_for_event(load, load.wait_s)
