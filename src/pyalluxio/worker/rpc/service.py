"""The BlockWorker service: passes each RPC to the part that handles it."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from typing import Any

from pyalluxio.ids import BlockId
from pyalluxio.wire.blocks import small_blocks
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.local_blocks import BlockCounts
from pyalluxio.worker.disk.new_blocks import NewBlocks, StoredFiles
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.rpc import stream_calls
from pyalluxio.worker.rpc.cache_requests import CacheRequests
from pyalluxio.worker.rpc.extending import Extending
from pyalluxio.worker.rpc.freeing import free_all
from pyalluxio.worker.rpc.read_stream import ReadStreams
from pyalluxio.worker.rpc.short_circuit import ShortCircuit
from pyalluxio.worker.rpc.stream_calls import MIGRATE, check_block_id
from pyalluxio.worker.rpc.write_stream import WriteStreams

SERVICE = stream_calls.SERVICE
BLOCK_LINKS = small_blocks.BLOCK_LINKS
SMALL_BLOCKS = small_blocks.SMALL_BLOCKS


class BlockWorkerService:
    """The calls of clients and masters to a worker."""

    raw_requests = frozenset({"WriteBlock"})
    # The parts handle these directly.
    read_block: Callable[..., Any]
    write_block: Callable[..., Any]
    fetch_ahead: Callable[..., Any]
    put_block: Callable[..., Any]
    put_file: Callable[..., Any]
    link_block: Callable[..., Any]
    extend_blocks: Callable[..., Any]
    store_blocks: Callable[..., Any]
    begin_parts: Callable[..., Any]
    open_local_block: Callable[..., Any]
    create_local_block: Callable[..., Any]
    cache: Callable[..., Any]
    async_cache: Callable[..., Any]
    load: Callable[..., Any]

    def __init__(
        self,
        new_blocks: NewBlocks,
        stored_files: StoredFiles,
        metrics: WorkerMetrics,
        read_block: Callable[[AsyncIterator[Any], Call], AsyncIterator[bytes]],
        reads: ReadStreams,
        writes: WriteStreams,
        short_circuit: ShortCircuit,
        cache_requests: CacheRequests,
        extending: Extending,
    ) -> None:
        self._blocks, self._new_blocks = new_blocks.blocks, new_blocks
        self._stored_files = stored_files
        self._metrics = metrics
        self.read_block = read_block
        self.write_block = writes.write_block
        self.fetch_ahead = reads.fetch_ahead
        self.put_block = writes.put_block
        self.put_file = writes.put_file
        self.link_block = writes.link_block
        self.extend_blocks = extending.extend_blocks
        self.store_blocks = writes.store_blocks
        self.begin_parts = writes.begin_parts
        self.open_local_block = short_circuit.open_local_block
        self.create_local_block = short_circuit.create_local_block
        self.cache = cache_requests.cache
        self.async_cache = cache_requests.async_cache
        self.load = cache_requests.load

    async def remove_block(self, request: Any, call: Any) -> Any:
        """Delete a block; one that is not here counts as deleted."""
        check_block_id(request.block_id, "RemoveBlock")
        if await self._blocks.remove(BlockId(request.block_id)):
            self._metrics.add(counters.BLOCKS_DELETED)
        return pb.RemoveBlockResponse()

    async def move_block(self, request: Any, call: Any) -> Any:
        check_block_id(request.block_id, "MoveBlock")
        await self._new_blocks.move(MIGRATE, BlockId(request.block_id), request.medium_type)
        return pb.MoveBlockResponse()

    async def clear_metrics(self, request: Any, call: Any) -> Any:
        self._metrics.clear()
        self._blocks.counts = BlockCounts()
        return pb.ClearMetricsResponse()

    async def free_worker(self, request: Any, call: Any) -> Any:
        self._blocks.count_hits()
        freed = await free_all(self._blocks, self._stored_files)
        self._metrics.add(counters.BLOCKS_DELETED, freed.deleted)
        return pb.FreeWorkerResponse(freedBlocks=freed.deleted, onlyCopies=freed.only_copies, blocksInUse=freed.in_use)
