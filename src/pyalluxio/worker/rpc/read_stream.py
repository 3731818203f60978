"""ReadBlock: the source of a block, or of a part of it, is a local file or the under storage; `sending` has the stream.

A block that is not here as a whole is read through `ufs/fetches.py`. If that completes the block, it is committed
before the stream ends, so that the next read finds it.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import partial
from typing import Any

from pyalluxio.errors import AlluxioError, BlockDoesNotExist
from pyalluxio.ids import BlockId
from pyalluxio.obs.request_id import count_for, current_user
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.blocks import BlockUnreadable
from pyalluxio.worker.disk.extensions import OpenOutgrown
from pyalluxio.worker.disk.open_blocks import BlockReader
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.rpc.fetched_ahead import FetchedAhead
from pyalluxio.worker.rpc.owner_relay import OwnerRelay
from pyalluxio.worker.rpc.sending import FileRange, Source
from pyalluxio.worker.rpc.stream_calls import MIGRATE
from pyalluxio.worker.store.heat import Heat
from pyalluxio.worker.ufs.fetches import Fetches
from pyalluxio.worker.ufs.memory_fetch import HeldRange
from pyalluxio.worker.ufs.shared_fetch import Follower
from pyalluxio.worker.ufs.stored_ranges import StoredBlock

log = logging.getLogger(__name__)


class ReadStreams:
    """Opens the sources of ReadBlock, and handles FetchAhead."""

    def __init__(
        self,
        fetches: Fetches,
        open_outgrown: OpenOutgrown,
        chunk_bytes_max: int = 2 << 20,
        *,
        relay: OwnerRelay | None = None,
        heat: Heat | None = None,
    ) -> None:
        self._relay = relay
        self.heat = heat
        self._blocks, self.readers = fetches.blocks, fetches.new_blocks.readers
        self._open_outgrown = open_outgrown
        self._metrics = fetches.metrics
        self.chunk_bytes_max = chunk_bytes_max
        self.fetches = fetches
        self.ahead = FetchedAhead(self.fetches, self._opened, relay.spares.was_spare if relay else lambda _: False)

    async def fetch_ahead(self, request: Any, call: Any) -> Any:
        return await self.ahead.fetch_ahead(request)

    def opened(self, request: Any) -> AbstractAsyncContextManager[Source]:
        """Give the source of a valid request; a block that is here stays locked meanwhile."""
        if request.HasField("openForMs"):
            self.fetches.whole_objects.require_intact_for(BlockId(request.block_id), request.openForMs / 1000)
        return self.ahead.opened(request)

    @asynccontextmanager
    async def _opened(self, request: Any, *, may_relay: bool = True) -> AsyncIterator[Source]:
        may_relay = may_relay and request.block_id not in self._blocks.store.unreported  # no other worker knows it
        relay = self._relay if may_relay and self._blocks.store.committed(request.block_id) is None else None
        if relay is not None and not is_copy(request) and (target := await relay.target_of(request)) is not None:
            async with relay.opened(request, target, partial(self._opened, may_relay=False)) as relayed:
                yield relayed
            return
        if request.wantsChecksum and self._relay is not None:  # another worker makes a replica
            await self._relay.spares.require_inode(request.block_id)
        if request.forUser:
            count_for(request.forUser)
        self._metrics.active_reads += 1
        try:
            if request.promote:
                await self._try_promote(BlockId(request.block_id))
            in_curve = self._note_read(request)
            source = await self._open(request)
            try:
                yield source
            finally:
                sent_bytes = self._count(request, source)
                if in_curve:
                    self._blocks.store.curve.take_back(in_curve, sent_bytes)
                await source.close()
        finally:
            self._metrics.active_reads -= 1

    def _note_read(self, request: Any) -> list[float]:
        """Tell the store of a user's request. Return what a long one has added to the sums of the miss-ratio curve."""
        if is_copy(request):
            return []
        store, options = self._blocks.store, request.open_ufs_block_options
        self._blocks.count_hits()
        before = store.curve.sums() if request.length > self.chunk_bytes_max else None
        end, may_cache = request.offset + request.length, not (options.no_cache or options.block_in_ufs_tier)
        block_id, length, user = BlockId(request.block_id), options.block_size, current_user()
        store.note_read(
            block_id, length, request.offset, end, may_cache=may_cache, user=user, ufs_path=options.ufs_path
        )
        return [] if before is None else [now - then for now, then in zip(store.curve.sums(), before, strict=True)]

    def _count(self, request: Any, source: LocalBlock | Follower | HeldRange) -> int:
        """Count the bytes that were sent for a request, and return their number."""
        if isinstance(source, LocalBlock):
            block_bytes, hit_bytes, miss_bytes = source.reader.length_bytes, source.sent_bytes, 0
            if self.heat is not None:
                self.heat.note(request.block_id, block_bytes, hit_bytes)
        else:
            block_bytes = request.open_ufs_block_options.block_size
            hit_bytes, miss_bytes = source.hit_bytes, source.miss_bytes
        self._metrics.count_read(
            request.block_id, block_bytes, request.offset, hit_bytes, miss_bytes, is_copy=is_copy(request)
        )
        return hit_bytes + miss_bytes

    async def _open(self, request: Any, *, may_open_mount: bool = True) -> LocalBlock | Follower | HeldRange:
        block_id = BlockId(request.block_id)
        options = request.open_ufs_block_options
        end, may_cache = request.offset + request.length, not (options.no_cache or options.block_in_ufs_tier)
        if self.fetches.is_loading(block_id) and options.ufs_path and may_cache:
            await self.fetches.until_loaded(block_id)
        # If the under storage has a copy, a block that is shorter than the client expects is not read.
        try:
            reader = await self.readers.open(block_id, options.block_size if options.ufs_path else 0)
        except BlockUnreadable:
            if not options.ufs_path:
                raise
            reader = None
        reader = reader or await self._open_outgrown(block_id)
        if reader is not None:
            if request.isForMending:
                reader.file.checksums = None  # the other worker picks the good pieces by its own
            return LocalBlock(reader, request.offset, request.length, self._metrics)
        fetch = self.fetches.in_memory(stored := StoredBlock.of(request))
        if fetch is not None:
            return await fetch.read(request.offset, end, may_cache=may_cache)
        if not options.ufs_path and not options.block_in_ufs_tier:
            raise BlockDoesNotExist(f"Block {block_id} is not on this worker.")
        if may_cache and is_copy(request) and self._blocks.store.has_refused(block_id):
            raise BlockDoesNotExist(f"Block {block_id} was not admitted here, and is not fetched again for a copy.")
        end = min(options.block_size, end)
        if may_open_mount and await self.fetches.open_mount(stored, request.offset, end):
            return await self._open(request, may_open_mount=False)  # a load may have begun or ended meanwhile
        return await self.fetches.read(stored, request.offset, end, options.contentHash, no_cache=options.no_cache)

    async def _try_promote(self, block_id: BlockId) -> None:
        """Move the block into the top tier if it is lower; a failure only costs speed."""
        block = self._blocks.store.committed(block_id)
        top = self._blocks.store.locations[0]
        if block is None or block.location.tier == top.tier:
            return
        try:
            await self.fetches.new_blocks.move(MIGRATE, block_id, top.medium)
        except AlluxioError as error:
            log.info("Block %d stays in tier %s: %s", block_id, block.location.tier_alias, error)


class LocalBlock(FileRange):
    """The bytes of a request, from the file of a block."""

    def __init__(self, reader: BlockReader, offset: int, length: int, metrics: WorkerMetrics) -> None:
        super().__init__(reader.file, offset, min(reader.length_bytes, offset + length))
        self.reader = reader
        metrics.add(counters.BLOCKS_ACCESSED)
        metrics.add(counters.BLOCKS_READ_REMOTE)

    async def close(self) -> None:
        self.reader.close()


def is_copy(request: Any) -> bool:
    """Return whether a ReadRequest comes from a server that copies, mends or persists the block, not from a user."""
    return bool(request.wantsChecksum or request.isForMending or request.isForServer)
