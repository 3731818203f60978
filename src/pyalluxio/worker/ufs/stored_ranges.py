"""Ranges of one version of a block in the under storage, and reading them without a copy on the disk."""

from __future__ import annotations

import asyncio
from collections import deque
from functools import partial
from hashlib import blake2b
from typing import Any, NamedTuple

from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.errors import UfsFileChanged
from pyalluxio.ids import BlockId
from pyalluxio.runtime import system_calls
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.block_io import Extent, ReadFile, failed
from pyalluxio.worker.disk.disk import Disk
from pyalluxio.worker.disk.page_file import VERSION_BYTES
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.ufs.budget import Budget, Use
from pyalluxio.worker.ufs.range_copy import HOSTED_BYTES_MIN
from pyalluxio.worker.ufs.ufs_blocks import UfsBlockReader, UfsBlocks

# A connection to S3 delivers this in about three times the wait for its first byte. It is a multiple of a page.
RANGE_BYTES = 4 << 20
# One connection without any others asks for so many ranges at once, since it is idle between two requests.
RANGES_JOINED_MAX = 4
# Ranges that wait in memory for their readers, because the cache does not take them.
BUFFERED_PER_READER_MAX = 15
PATH_DIGEST_BYTES = 8

_MEMORY = Disk("memory", is_in_memory=True)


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

    async def open(
        self, begin: int, end: int, content_hash: str = "", *, describes: bool = False, may_host: bool = True
    ) -> UfsBlockReader:
        """Open a range. Raises as `UfsBlocks.open`; UfsFileChanged also for another version than `version`."""
        block_id, mount_id, path, offset, block_bytes = self.block
        source = await self._ufs_blocks.open(
            *(block_id, mount_id, path, offset + begin, end - begin, content_hash),
            describes=describes,
            may_host=may_host,
            is_whole_block=end - begin == block_bytes,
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
            known_hash = content_hash if is_bucket else ""
            async with await self.open(begin, end, known_hash, describes=not begin, may_host=False) as source:
                piece = await source.read(end - begin)
                self.metrics.count_fetch(self.block.block_id, end - begin, source.mount_uri)
                await source.confirm()
            return piece

        reads = [partial(read, begin) for begin in range(0, length, step)]
        return await read(0) if length <= step else b"".join(await in_parallel(reads, len(reads)))


class UncachedRange:
    """The bytes from `begin` to `end` for one reader, in order. Close it.

    With `budget`, further connections fetch the next ranges into memory, as far as the limits allow. What a
    serving process fetches waits in a file without a name, from which any process can send it.
    """

    def __init__(self, ranges: StoredRanges, begin: int, end: int, budget: Budget | None) -> None:
        self._ranges = ranges
        self._budget = budget
        self._position = self._requested_to = self._source_end = begin
        self._end = end
        self._source: UfsBlockReader | None = None
        self._ahead: deque[asyncio.Task[Extent | memoryview]] = deque()
        self._piece: Extent | memoryview = memoryview(b"")  # the latest one that was received
        self._piece_begin = self._piece_end = begin

    @property
    def is_done(self) -> bool:
        return self._position == self._end

    async def peek(self, length: int) -> Extent | memoryview:
        """Return the next bytes, and wait for about `length` if there are none. They are valid until the next call."""
        if self._position == self._piece_end:
            self._drop_piece()
            self._piece = piece = await self._next_piece(length)
            self._piece_end += piece.end if isinstance(piece, Extent) else len(piece)
        piece, done = self._piece, self._position - self._piece_begin
        return piece._replace(begin=done) if isinstance(piece, Extent) else piece[done:]

    def advance(self, length: int) -> None:
        self._position += length
        if self._position == self._piece_end and not isinstance(self._piece, Extent):
            self._piece = memoryview(b"")  # a slow reader holds its response, and not this as well

    async def close(self) -> None:
        self._drop_piece()
        ahead = list(self._ahead)
        while self._ahead:
            task = self._release()
            task.cancel()
            task.add_done_callback(_close_unread)
        await self._disconnect()
        await asyncio.gather(*ahead, return_exceptions=True)

    async def _next_piece(self, length: int) -> Extent | memoryview:
        if self._position > self._source_end:
            self._release()  # the range that was just read
            self._request_ahead()
        if self._position == self._requested_to:
            await self._connect()
        if self._source is not None and self._position < self._source_end:
            length = max(length, HOSTED_BYTES_MIN) if self._source.is_hosted else length
            return await self._receive(self._source, min(length, self._source_end - self._position))
        await self._disconnect()
        return await self._ahead[0]

    def _drop_piece(self) -> None:
        if isinstance(self._piece, Extent):
            self._piece.file.close()
        self._piece, self._piece_begin = memoryview(b""), self._piece_end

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

    async def _buffered(self, begin: int, end: int) -> Extent | memoryview:
        async with await self._ranges.open(begin, end) as source:
            return await self._receive(source, end - begin)

    async def _receive(self, source: UfsBlockReader, length: int) -> Extent | memoryview:
        piece = await _spooled(source, length) if source.is_hosted else memoryview(await source.read(length))
        self._ranges.metrics.count_fetch(self._ranges.block.block_id, length, source.mount_uri)
        return piece

    def _release(self) -> asyncio.Task[Extent | memoryview]:
        assert self._budget is not None
        self._budget.give_back(Use.UNCACHED_RANGE, RANGE_BYTES)
        return self._ahead.popleft()


async def _spooled(source: UfsBlockReader, length: int) -> Extent:
    """Return the next bytes in a new file in memory; close it."""
    try:
        file = ReadFile(_MEMORY, system_calls.memfd_create("uncached-range"), "in memory")
    except OSError as error:
        raise failed(error, "in memory") from error
    try:
        file.checksums = await source.copy(file, 0, length)
    except BaseException:
        file.close()
        raise
    return Extent(file, 0, length)


def _close_unread(task: asyncio.Task[Extent | memoryview]) -> None:
    if not task.cancelled() and task.exception() is None and isinstance(piece := task.result(), Extent):
        piece.file.close()
