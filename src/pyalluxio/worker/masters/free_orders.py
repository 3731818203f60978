"""Removes the blocks that masters order freed, except those that were committed since.

A report may overtake the commit of a new block, and an official master orders a block that it does not know freed at
once. Every master withdraws its order when the commit arrives, and repeats the orders that still hold. So an order is
skipped if its block was being committed at any time since the report began.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.metrics import WorkerMetrics

log = logging.getLogger(__name__)

TASKS_MAX = 10
# The answer to a report during which more blocks were committed frees nothing; the next one does.
COMMITS_PER_REPORT_MAX = 100_000


class FreeOrders:
    """The orders of all masters to one worker."""

    def __init__(self, blocks: LocalBlocks, metrics: WorkerMetrics) -> None:
        self._blocks = blocks
        self._metrics = metrics
        self._committing: Counter[BlockId] = Counter()
        self._committed_during: dict[object, set[BlockId]] = {}  # by report that is under way
        self._waiting: OrderedDict[BlockId, None] = OrderedDict()
        self._removing: set[BlockId] = set()
        self._tasks = BackgroundTasks()

    @contextmanager
    def committing(self, block_id: BlockId) -> Iterator[None]:
        """Protect a block from earlier orders. Enter it in the step in which the store has committed the block."""
        self._committing[block_id] += 1
        self._waiting.pop(block_id, None)
        for committed in self._committed_during.values():
            if len(committed) < COMMITS_PER_REPORT_MAX:
                committed.add(block_id)
        try:
            yield
        finally:
            self._committing[block_id] -= 1
            if not self._committing[block_id]:
                del self._committing[block_id]

    @contextmanager
    def reporting(self) -> Iterator[Callable[[Iterable[int]], None]]:
        """Enter it before a report is sent; it gives the function that takes the order in the answer."""
        committed = set(self._committing)

        def follow(block_ids: Iterable[int]) -> None:
            if len(committed) < COMMITS_PER_REPORT_MAX:
                self._begin(BlockId(number) for number in block_ids if number not in committed)

        self._committed_during[follow] = committed
        try:
            yield follow
        finally:
            del self._committed_during[follow]

    async def close(self) -> None:
        await self._tasks.close()

    def _begin(self, block_ids: Iterable[BlockId]) -> None:
        self._waiting.update((block_id, None) for block_id in block_ids if block_id not in self._removing)
        for _ in range(min(TASKS_MAX - len(self._tasks), len(self._waiting))):
            self._tasks.start(self._remove_all(), "free-blocks")

    async def _remove_all(self) -> None:
        while self._waiting:
            block_id, _ = self._waiting.popitem(last=False)
            self._removing.add(block_id)
            try:
                if await self._blocks.remove(block_id):
                    self._metrics.add(counters.BLOCKS_DELETED)
            except AlluxioError as error:
                log.info("Block %d is not freed now: %s", block_id, error)
            finally:
                self._removing.discard(block_id)
            await asyncio.sleep(0)
