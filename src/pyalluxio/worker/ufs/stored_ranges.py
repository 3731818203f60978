"""Ranges of one version of a block in the under storage, and reading them without a copy on the disk."""

from __future__ import annotations

import asyncio
from collections import deque
from functools import partial
from hashlib import blake2b
from typing import Any, NamedTuple

from pyalluxio.errors import UfsFileChanged
from pyalluxio.ids import BlockId
from pyalluxio.ufs.objects.in_parallel import in_parallel
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.page_file import VERSION_BYTES
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.ufs.budget import Budget, Use
from pyalluxio.worker.ufs.ufs_blocks import UfsBlockReader, UfsBlocks

# A connection to S3 delivers this in about three times the wait for its first byte. It is a multiple of a page.
RANGE_BYTES = 4 << 20
# One connection without any others asks for so many ranges at once, since it is idle between two requests.
RANGES_JOINED_MAX = 4
# Ranges that wait in memory for their readers, because the cache does not take them.
BUFFERED_PER_READER_MAX = 15
BUFFERED_PIECE_BYTES = 1 << 20
PATH_DIGEST_BYTES = 8


class StoredBlock(NamedTuple):
    """Where a whole block is in the under storage; see `UfsBlocks.open`."""

    block_id: BlockId
    mount_id: int
    ufs_path: str
    offset_in_file: int
    length_bytes: int

    @classmethod
    def of(cls, request: Any) -> StoredBlock:
        """Return the block of a ReadRequest."""
        options = request.open_ufs_block_options
        path, offset = ("", 0) if options.block_in_ufs_tier else (options.ufs_path, options.offset_in_file)
        return cls(request.block_id, options.mountId, path, offset, options.block_size)


class StoredRanges:
    """Opens ranges of a block, all of the same version."""

    def __init__(self, ufs_blocks: UfsBlocks, metrics: WorkerMetrics, block: StoredBlock) -> None:
        self.block = block
        self.metrics = metrics
        self.version = b""  # a digest; that of the first range, unless the caller sets that of cached pages
        self.first: UfsBlockReader | None = None
        self._ufs_blocks = ufs_blocks
        # Every version begins with it. A bucket renames by copying, and the copy may have another ETag.
        self.path_digest = blake2b(repr(block.ufs_path).encode(), digest_size=PATH_DIGEST_BYTES).digest()

    async def open(self, begin: int, end: int, content_hash: str = "", *, describes: bool = False) -> UfsBlockReader:
        """Open a range. Raises as `UfsBlocks.open`; UfsFileChanged also for another version than `version`."""
        block_id, mount_id, path, offset, _ = self.block
        source = await self._ufs_blocks.open(
            block_id, mount_id, path, offset + begin, end - begin, content_hash, describes=describes
        )
        digest = blake2b(repr((*source.version, offset)).encode(), digest_size=VERSION_BYTES - PATH_DIGEST_BYTES)
        version = self.path_digest + digest.digest()
        self.version = self.version or version
        if version != self.version:
            await source.close()
            raise UfsFileChanged(f"{path} was replaced while it was being read. Open it again.")
        if self.first is None:
            self.first = source
            self.metrics.add(counters.BLOCKS_READ_UFS)
        return source

    async def read_whole(self, content_hash: str) -> bytes:
        """Return all of the block, which may then be cached; a bucket is asked for all its ranges at once."""
        length, is_bucket = self.block.length_bytes, await self._ufs_blocks.is_bucket(self.block.mount_id)
        step = RANGE_BYTES if is_bucket else length

        async def read(begin: int) -> bytes:
            end = min(begin + step, length)
            async with await self.open(begin, end, content_hash if is_bucket else "", describes=not begin) as source:
                piece = await source.read(end - begin)
                self.metrics.count_fetch(self.block.block_id, end - begin, source.mount_uri)
                await source.confirm()
            return piece

        reads = [partial(read, begin) for begin in range(0, length, step)]
        return await read(0) if length <= step else b"".join(await in_parallel(reads, len(reads)))


class UncachedRange:
    """The bytes from `begin` to `end` for one reader, in order. Close it.

    With `budget`, further connections fetch the next ranges into memory, as far as the limits allow.
    """

    def __init__(self, ranges: StoredRanges, begin: int, end: int, budget: Budget | None) -> None:
        self._ranges = ranges
        self._budget = budget
        self._position = self._requested_to = self._source_end = begin
        self._end = end
        self._source: UfsBlockReader | None = None
        self._ahead: deque[asyncio.Task[deque[bytes]]] = deque()

    @property
    def is_done(self) -> bool:
        return self._position == self._end

    async def read(self, length_max: int) -> bytes:
        """Return the next 1 to `length_max` bytes."""
        if self._position == self._requested_to:
            await self._connect()
        if self._source is not None and self._position < self._source_end:
            data = await self._source.read(min(length_max, self._source_end - self._position))
            self._ranges.metrics.count_fetch(self._ranges.block.block_id, len(data), self._source.mount_uri)
        else:
            data = await self._from_memory(length_max)
        self._position += len(data)
        return data

    async def close(self) -> None:
        ahead = list(self._ahead)
        while self._ahead:
            self._release().cancel()
        await self._disconnect()
        await asyncio.gather(*ahead, return_exceptions=True)

    async def _connect(self) -> None:
        """Request the next range by the reader's own connection, and those after it by others."""
        await self._disconnect()
        end = self._end
        if self._budget is not None:
            count = 1 if self._budget.has_room(Use.UNCACHED_RANGE, RANGE_BYTES) else RANGES_JOINED_MAX
            end = min(end, self._position + count * RANGE_BYTES)
        self._requested_to = self._source_end = end
        self._request_ahead()
        self._source = await self._ranges.open(self._position, end)

    async def _disconnect(self) -> None:
        source, self._source = self._source, None
        if source is not None:
            await source.close()

    def _request_ahead(self) -> None:
        while (budget := self._budget) is not None and self._requested_to < self._end:
            if len(self._ahead) >= BUFFERED_PER_READER_MAX or not budget.take(Use.UNCACHED_RANGE, RANGE_BYTES):
                return
            begin, self._requested_to = self._requested_to, min(self._end, self._requested_to + RANGE_BYTES)
            self._ahead.append(asyncio.create_task(self._buffered(begin, self._requested_to)))

    async def _buffered(self, begin: int, end: int) -> deque[bytes]:
        pieces: deque[bytes] = deque()
        async with await self._ranges.open(begin, end) as source:
            for start in range(begin, end, BUFFERED_PIECE_BYTES):
                pieces.append(await source.read(min(BUFFERED_PIECE_BYTES, end - start)))
                self._ranges.metrics.count_fetch(self._ranges.block.block_id, len(pieces[-1]), source.mount_uri)
        return pieces

    async def _from_memory(self, length_max: int) -> bytes:
        await self._disconnect()
        pieces = await self._ahead[0]
        data = pieces.popleft()
        if len(data) > length_max:
            pieces.appendleft(data[length_max:])
        if not pieces:
            self._release()
            self._request_ahead()
        return data[:length_max]

    def _release(self) -> asyncio.Task[deque[bytes]]:
        assert self._budget is not None
        self._budget.give_back(Use.UNCACHED_RANGE, RANGE_BYTES)
        return self._ahead.popleft()
