"""Reading a file block by block, each from the best source that still works.

Sequential reads keep one stream per block open; positioned reads open a stream of their own, or use a block file on
this host. A small range of a cached block takes one call instead of a stream. A failed worker is skipped until every
source has failed. After a pause the file's status and the list of workers are then fetched again, until the retry
policy gives up.
"""

from __future__ import annotations

import asyncio
import io
from collections import Counter, OrderedDict
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractContextManager, suppress
from functools import partial
from typing import Any, TypeVar

from pyalluxio.client.context import Context
from pyalluxio.client.file_info import BlockInfo, FileInfo, WorkerAddress
from pyalluxio.client.masters.retry import Retry
from pyalluxio.client.options import get_status
from pyalluxio.client.policy import Source, SourceKind, is_in_ufs, source_for_block
from pyalluxio.client.read.block_reader import (
    INLINE_BYTES_MAX,
    LocalBlockReader,
    ReadRange,
    RemoteBlockReader,
    UfsBlock,
)
from pyalluxio.client.read.new_bytes import blank, writable_view
from pyalluxio.client.read.small_range import SmallRange
from pyalluxio.client.tracebacks import end_at_caller
from pyalluxio.errors import (
    AlluxioError,
    BlockHasNoCopy,
    FileIncomplete,
    InvalidArgument,
    IsDirectory,
    NotFound,
    OutOfRange,
    Status,
    Unavailable,
    Unimplemented,
    from_status,
)
from pyalluxio.ufs import fingerprint
from pyalluxio.wire.small_blocks import SMALL_BLOCK_BYTES_MAX

# Errors that every other worker would return, too.
_FINAL = frozenset({Status.PERMISSION_DENIED, Status.INVALID_ARGUMENT, Status.OUT_OF_RANGE, Status.UNIMPLEMENTED})
# Errors that may disappear after a wait. A worker that stops or has restarted may have forgotten the channel's user.
_PASSING = frozenset(
    {Status.UNAVAILABLE, Status.CANCELLED, Status.DEADLINE_EXCEEDED, Status.RESOURCE_EXHAUSTED, Status.UNAUTHENTICATED}
)

_T = TypeVar("_T")

# Of one file. In a larger one, the further blocks take turns in one of these places.
LOCAL_BLOCKS_OPEN_MAX = 16
# A block that had this many turns is read often, and gets a place of its own, which takes about as long as they did.
TURNS_MAX = 32
LOST_BELIEVED_S = 5.0
READ_ALL_CHUNK_BYTES = 8 << 20
# Of a block file that was just opened; the rest goes straight to where the caller wants it.
FIRST_LOCAL_BYTES = 1 << 20


class FileReplaced(OutOfRange):
    """The path of an open file now refers to another file or version; `now` is its status."""

    def __init__(self, opened: FileInfo, status: FileInfo) -> None:
        super().__init__(
            f"{opened.path} was replaced while it was read: file {opened.file_id} of {opened.length} bytes was opened, "
            f"now it is file {status.file_id} of {status.length} bytes. Open it again."
        )
        self.now = status


def check_readable(status: FileInfo) -> None:
    """Raise IsDirectory for a directory, and FileIncomplete for a file that is still being written."""
    if status.is_directory:
        raise IsDirectory(f'Path "{status.path}" must be a file.')
    if not status.is_completed:
        raise FileIncomplete(f'Path "{status.path}" is incomplete: it is still being written, or its writer died.')


@end_at_caller
class AsyncFileReader:
    """An open file; used by one task at a time, except for `pread`."""

    def __init__(self, context: Context, status: FileInfo, read_type: str) -> None:
        self._context = context
        self._settings = context.settings_at(status.path)
        self.version = status  # as `status`, for callers that plan no read by its length
        self._status_at_s = context.clock()
        self._read_type = read_type
        self._position = 0
        self._from_end: int | None = None  # the position, if the caller counted it from the end
        self._has_told_length = False  # the caller may compute positions with the length
        self._outdated: FileReplaced | None = None  # such positions are those of an earlier version
        self._failed: set[WorkerAddress] = set()
        self._worker_error: AlluxioError | None = None
        self._stream: _BlockStream | None = None
        self._ahead: _BlockStream | None = None  # of the next block
        self._read_through_to = -1  # the end of the last block that was streamed as a whole
        self._local: OrderedDict[int, LocalBlockReader] = OrderedDict()
        self._turns: Counter[int] = Counter()  # by block id
        self._not_local: set[int] = set()  # numbers of blocks for which `open_at` found no file
        self._cache_requested: set[int] = set()
        self._reads = 0  # under way
        self._has_begun = False  # something was returned
        self._is_closed = False

    # --- the file interface -----------------------------------------------------------------------------------------

    @property
    def status(self) -> FileInfo:
        """The file that is read. From then on, reads of a given size are not continued in a longer version."""
        self._has_told_length = True
        return self.version

    @property
    def length(self) -> int:
        """Bytes in the file; has the same effect as `status`."""
        return self.status.length

    def tell(self) -> int:
        """Return the position of the next sequential read."""
        self._outdated = None
        return self._position

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        """Move the position. Positions past the end are allowed; reading there returns nothing.

        Raises:   FileReplaced: the first read found a new version of another length, and `offset` may belong to the
                  old one. `tell`, and seeking from the end, return positions in the new one.
        """
        if whence == io.SEEK_SET and offset and self._outdated is not None:
            raise self._outdated
        base = {io.SEEK_SET: 0, io.SEEK_CUR: self._position, io.SEEK_END: self.version.length}[whence]
        if base + offset < 0:
            raise InvalidArgument(f"Cannot seek to {base + offset} in {self.version.path}: positions begin at 0.")
        self._position = base + offset
        self._from_end = None
        if whence == io.SEEK_END:
            self._from_end, self._has_told_length, self._outdated = offset, True, None
        return self._position

    async def read(self, count: int = -1) -> bytes:
        """Return exactly `count` bytes, fewer only at the end of the file; the rest of the file if negative."""

        async def read() -> bytes:
            rest = max(0, self.version.length - self._position)
            size = rest if count < 0 else min(count, rest)
            if size <= INLINE_BYTES_MAX and (data := self.bytes_now(self._position, size)) is not None:
                self._position += size
                return data
            content = blank(size)
            with content.getbuffer() as view:
                await self._fill(view)
            return content.getvalue()

        return await self._in_order(read, count)

    async def readinto(self, buffer: Any) -> int:
        """Fill `buffer` from the position; return the number of bytes read, less than its size only at the end."""
        view = writable_view(buffer)
        return await self._in_order(lambda: self._fill(view[: max(0, self.version.length - self._position)]), len(view))

    async def chunks(self) -> AsyncIterator[memoryview]:
        """Yield the rest of the file in pieces, as they arrive."""

        async def piece() -> memoryview:
            return (
                await self._next_piece(READ_ALL_CHUNK_BYTES)
                if self._position < self.version.length
                else memoryview(b"")
            )

        while data := await self._in_order(piece):
            yield data

    async def pread(self, offset: int, count: int) -> bytes:
        """Return `count` bytes from `offset`, fewer only at the end; keeps the position. Many tasks may call it."""
        if offset < 0 or count < 0:
            raise InvalidArgument(f"Cannot read {count} bytes at {offset}: both must be 0 or more.")
        return await self._begin(lambda: self._pread(offset, count), partial(self._fits_range, offset, count))

    async def pread_into(self, offset: int, buffer: Any) -> int:
        """Fill `buffer`, such as a numpy array, from `offset`; return the number of bytes. Otherwise as `pread`."""
        if offset < 0:
            raise InvalidArgument(f"Cannot read at {offset}: positions begin at 0.")
        view = writable_view(buffer)
        return await self._begin(lambda: self._pread_into(offset, view), partial(self._fits_range, offset, len(view)))

    async def read_start(self, count: int) -> bytes:
        """Return the first `count` bytes. Unlike `pread`, also of a longer version that has replaced the file."""
        if count < 0:
            raise InvalidArgument(f"Cannot read the first {count} bytes: the number must be 0 or more.")
        return await self._begin(lambda: self._pread(0, count))

    async def read_end(self, count: int, skipped: int = 0) -> bytes:
        """Return the `count` bytes before the last `skipped` ones; the first ones of a shorter file. As `pread`."""
        if count < 0 or skipped < 0:
            raise InvalidArgument(f"Cannot read {count} bytes {skipped} before the end: both must be 0 or more.")
        return await self._begin(lambda: self._pread(max(0, self.version.length - skipped - count), count))

    def read_now(self, view: memoryview) -> int | None:
        """Fill `view` from the position and advance it, under the conditions of `pread_now`."""
        count = self.pread_now(self._position, view)
        self._position += count or 0
        return count

    def pread_now(self, offset: int, view: memoryview) -> int | None:
        """Fill `view` if it lies in one block whose file is open on this host, else return None; makes no call."""
        found = self._local_with(offset, len(view))
        if found is None or found[0].pread_now(view, found[1]) != len(view):
            return None
        self._has_begun = True
        return len(view)

    def bytes_now(self, offset: int, count: int) -> bytes | None:
        """Return `count` bytes from `offset`, under the conditions of `pread_now`."""
        found = self._local_with(offset, count)
        data = found[0].read_now(found[1], count) if found is not None else b""
        if found is None or len(data) != count:
            return None
        self._has_begun = True
        return data

    def _local_with(self, offset: int, count: int) -> tuple[LocalBlockReader, int] | None:
        """Return the open block file that holds all of a range, and where the range begins in it."""
        if not self._local or offset < 0 or offset + count > self.version.length:
            return None
        size = self.version.block_size_bytes
        local, start = self._local.get(offset // size), offset % size
        return None if local is None or start + count > size else (local, start)

    def open_now(self) -> bool:
        """Open the only block of a file without any call; return whether that was possible."""
        (block,) = self.version.blocks
        if self._local:
            return True
        if not self._settings.short_circuit or self._read_type == "CACHE_PROMOTE":
            return False
        for location in block.locations:
            local = self._context.folders.open(location.address, block)
            if local is not None:
                self._local[0] = local
                return True
        return False

    async def close(self) -> None:
        """Close the streams and files on the workers."""
        if self._is_closed:
            return
        self._is_closed = True
        await self._drop_all()

    async def _drop_all(self) -> None:
        self._drop_ahead()
        await self._drop_stream()
        while self._local:
            await self._local.popitem()[1].close()

    async def __aenter__(self) -> AsyncFileReader:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    # --- sequential -------------------------------------------------------------------------------------------------

    async def _in_order(self, read: Callable[[], Awaitable[_T]], count: int = -1) -> _T:
        """Return the result of a sequential read of `count` bytes; if it fails, the position is restored."""
        start = self._position

        def fits(new_length: int) -> bool:
            # Who reads up to the old length would take the first bytes of a longer file for all of it.
            is_planned = count == self.version.length or (count >= 0 and self._has_told_length)
            return self._from_end is not None or not is_planned or new_length <= self.version.length

        async def from_start() -> _T:
            try:
                return await read()
            except BaseException:
                self._position = start
                raise

        return await self._begin(from_start, fits)

    def _fits_range(self, offset: int, count: int, new_length: int) -> bool:
        """Return whether a range may come from a new version, although the next ones are planned by the old length."""
        return offset == 0 and (new_length == self.version.length or new_length <= count)

    async def _begin(self, read: Callable[[], Awaitable[_T]], fits: Callable[[int], bool] = lambda _: True) -> _T:
        """Return the result of `read`. If the file was replaced before any of it was returned, read the new version.

        That works only at a position that every version has: the start, or one counted from the end. Any other may have
        been computed from the old version.

        fits  returns whether the result may come from a version of that length
        """
        self._reads += 1
        try:
            try:
                result = await read()
            except FileReplaced as replaced:
                is_at_such_place = self._position == 0 or self._from_end is not None
                if self._has_begun or self._reads > 1 or not is_at_such_place or not fits(replaced.now.length):
                    raise
                await self._open_again(replaced)
                result = await read()
            self._has_begun = True
            return result
        finally:
            self._reads -= 1

    async def _open_again(self, replaced: FileReplaced) -> None:
        """Continue with the version that the path refers to now.

        Raises:   FileReplaced: that version is too short for the position, or the opened file was only moved.
        """
        if replaced.now.file_id != self.version.file_id and await self._exists_elsewhere():
            raise replaced
        check_readable(replaced.now)
        position = 0 if self._from_end is None else replaced.now.length + self._from_end
        if position < 0:
            raise replaced
        await self._drop_all()
        self._not_local.clear()
        if self._has_told_length and replaced.now.length != self.version.length:
            self._outdated = replaced
        self._position = position
        self._know(replaced.now)

    async def _exists_elsewhere(self) -> bool:
        try:
            await self._context.master.file_path(self.version.file_id)
        except NotFound:
            return False
        return True

    async def _fill(self, view: memoryview) -> int:
        done = 0
        while done < len(view):
            stream = self._stream
            local = self._local_at(self._position)
            if local is not None:
                block, start = self._block_at(self._position)
                part = view[done : done + min(len(view) - done, block.length - start)]
                count = await local.pread(part, start)
                if count > 0:
                    self._position += count
                    done += count
                    continue
                await self._forget_local(self._position // self.version.block_size_bytes)
            elif stream is not None and stream.position == self._position and stream.pending:
                piece = stream.take(len(view) - done)
                view[done : done + len(piece)] = piece
                self._position += len(piece)
                done += len(piece)
                if stream.is_done:
                    await self._drop_stream()
                continue
            piece = await self._next_piece(len(view) - done)
            view[done : done + len(piece)] = piece
            done += len(piece)
        return done

    async def _next_piece(self, size_max: int) -> memoryview:
        """Return 1 to `size_max` bytes at the position and move it; fails over between sources."""
        retry = self._retry()
        while True:
            self._check_open()
            block, start = self._block_at(self._position)
            source: Source | None = None
            try:
                if self._stream is not None and self._stream.position != self._position:
                    await self._drop_stream()
                if self._stream is None and self._ahead is not None:
                    await self._use_ahead()
                if self._stream is None:
                    opened = self._local_at(self._position)
                    if opened is not None:
                        data = await opened.read(start, min(size_max, block.length - start))
                        if data:
                            self._position += len(data)
                            return memoryview(data)
                        await self._forget_local(self._position // self.version.block_size_bytes)
                    source = await self._source(block)
                    local = await self._open_local(source, block)
                    if local is not None:
                        size = min(size_max, block.length - start, FIRST_LOCAL_BYTES)
                        buffer = memoryview(bytearray(size))
                        count = await local.pread(buffer, start)
                        if count > 0:
                            self._position += count
                            return buffer[:count]
                        await self._forget_local(self._position // self.version.block_size_bytes)
                        raise Unavailable(f"The file of block {block.block_id} is shorter than the block.")
                    self._stream = await self._open_stream(source, block, start, block.length - start)
                    if size_max > block.length - start or self._position == self._read_through_to:
                        await self._open_ahead(block)
                source = self._stream.source
                if not self._stream.pending:
                    with self._waiting(source, self._stream.block):
                        await self._stream.receive()
                piece = self._stream.take(size_max)
                self._position += len(piece)
                if self._stream.is_done:
                    await self._drop_stream()
                return piece
            except AlluxioError as error:
                if self._stream is not None:
                    self._stream.reader.cancel()
                    self._stream = None
                await self._failed_at(retry, error, source)

    async def _open_stream(self, source: Source, block: BlockInfo, start: int, length: int) -> _BlockStream:
        what = self._range(block, start, length, position_short=False)
        with self._waiting(source, block):
            reader = await self._open_remote(source, what)
        return _BlockStream(reader, source, block, block.offset + start, length, starts_at_zero=start == 0)

    async def _open_remote(self, source: Source, what: ReadRange) -> RemoteBlockReader | SmallRange:
        context, timeout_s = self._context, self._settings.read_timeout_s
        channel = context.channel(source.address)
        is_small = what.length <= SMALL_BLOCK_BYTES_MAX and source.kind is not SourceKind.UFS
        if is_small and source.address not in context.only_streams:
            try:
                return await SmallRange.get(channel, what, timeout_s)
            except Unimplemented:
                context.only_streams.add(source.address)
        return await RemoteBlockReader.open(channel, what, timeout_s)

    async def _open_ahead(self, current: BlockInfo) -> None:
        """Request the next block if it is only in a distant storage, so that a worker fetches it meanwhile."""
        position = current.offset + current.length
        if position >= self.version.length or "://" not in self.version.ufs_path.removeprefix("file://"):
            return
        with suppress(AlluxioError):  # the read of that block fails over, waits, or raises the error
            block, _ = self._block_at(position)
            source = await self._source(block)
            if source.kind is SourceKind.UFS:
                self._ahead = await self._open_stream(source, block, 0, block.length)

    async def _use_ahead(self) -> None:
        """Continue with the stream that was requested ahead, unless the position is another one by now."""
        if self._ahead is None or self._ahead.position != self._position:
            self._drop_ahead()
            return
        self._stream, self._ahead = self._ahead, None
        await self._open_ahead(self._stream.block)

    def _drop_ahead(self) -> None:
        if self._ahead is not None:
            self._ahead.reader.cancel()
            self._ahead = None

    async def _drop_stream(self) -> None:
        stream, self._stream = self._stream, None
        if stream is not None:
            if stream.starts_at_zero and stream.is_done:
                self._read_through_to = stream.position
            await stream.reader.close()
            self._request_cache(stream.block, stream.source, was_read_through=stream.starts_at_zero and stream.is_done)

    # --- positioned -------------------------------------------------------------------------------------------------

    def can_open_at(self, offset: int) -> bool:
        """Return whether the block that holds a byte is not open yet, and probably has a file on this host."""
        index = offset // self.version.block_size_bytes if self.version.blocks else 0
        if index >= len(self.version.blocks) or index in self._local or index in self._not_local:
            return False
        addresses = (location.address for location in self.version.blocks[index].locations)
        return any(self._context.may_short_circuit(address, self._settings) for address in addresses)

    async def open_at(self, offset: int) -> None:
        """Try to open the file of the block that holds a byte, for `pread_now` and `bytes_now`."""
        with suppress(AlluxioError):  # the read that follows fails over, waits, or raises the error
            block, _ = self._block_at(offset)
            if await self._open_local(await self._source(block), block) is not None:
                return
        self._not_local.add(offset // self.version.block_size_bytes)

    async def _pread(self, offset: int, count: int) -> bytes:
        count = max(0, min(count, self.version.length - offset))
        content = blank(count)
        with content.getbuffer() as view:
            await self._pread_into(offset, view)
        return content.getvalue()

    async def _pread_into(self, offset: int, view: memoryview) -> int:
        count, done = min(len(view), self.version.length - offset), 0
        while done < count:
            block, start = self._block_at(offset + done)
            size = min(count - done, block.length - start)
            await self._pread_block(block, start, view[done : done + size])
            done += size
        return done

    async def _pread_block(self, block: BlockInfo, start: int, view: memoryview) -> None:
        retry = self._retry()
        while True:
            self._check_open()
            source: Source | None = None
            try:
                local = self._local.get(block.offset // self.version.block_size_bytes)
                if local is None:
                    source = await self._source(block)
                    local = await self._open_local(source, block)
                if local is not None:
                    if await local.pread(view, start) == len(view):
                        return
                    await self._forget_local(block.offset // self.version.block_size_bytes)
                    raise Unavailable(f"The file of block {block.block_id} is shorter than the block.")
                assert source is not None
                with self._waiting(source, block):
                    await self._pread_remote(source, block, start, view)
                return
            except AlluxioError as error:
                await self._failed_at(retry, error, source)
                block, _ = self._block_at(block.offset + start)

    async def _pread_remote(self, source: Source, block: BlockInfo, start: int, view: memoryview) -> None:
        settings = self._settings
        what = self._range(block, start, len(view), position_short=len(view) < settings.pread_bytes_max)
        reader = await self._open_remote(source, what)
        try:
            done = 0
            while done < len(view):
                piece = await reader.next_chunk()
                if piece is None:
                    raise Unavailable(f"Block {block.block_id} ended early.")
                view[done : done + len(piece)] = piece
                done += len(piece)
        except BaseException:
            reader.cancel()
            raise
        if isinstance(reader, RemoteBlockReader) and not self._context.in_background(reader.close()):
            await reader.close()
        self._request_cache(block, source, was_read_through=start == 0 and len(view) == block.length)

    # --- sources ----------------------------------------------------------------------------------------------------

    def _block_at(self, position: int) -> tuple[BlockInfo, int]:
        """Return the block that holds a byte, and the byte's offset in it."""
        index = position // self.version.block_size_bytes
        if index >= len(self.version.blocks):
            raise Unavailable(
                f"Byte {position} of {self.version.path} is beyond its {len(self.version.blocks)} blocks."
            )
        block = self.version.blocks[index]
        return block, position - block.offset

    def _local_at(self, position: int) -> LocalBlockReader | None:
        return self._local.get(position // self.version.block_size_bytes) if self._local else None

    async def _source(self, block: BlockInfo) -> Source:
        settings = self._settings
        if self._context.clock() - self._status_at_s > settings.status_expires_s:
            await self._refresh()
            block, _ = self._block_at(block.offset)
        workers = await self._context.answering_workers(self._failed)
        return source_for_block(self.version, block, workers, settings.locality, settings.ufs_read_policy, self._failed)

    def _waiting(self, source: Source, block: BlockInfo) -> AbstractContextManager[None]:
        def can_take_over(other: WorkerAddress) -> bool:
            has_copy = any(location.address == other for location in block.locations)
            return other not in self._failed and (has_copy or is_in_ufs(self.version))

        timeout_s = self._settings.read_timeout_s
        return self._context.silent.waiting(self.version.path, source.address, timeout_s, can_take_over)

    async def _open_local(self, source: Source, block: BlockInfo) -> LocalBlockReader | None:
        """Return the block's file on this host, or None if the block must be streamed."""
        if source.kind is not SourceKind.LOCAL or not self._context.may_short_circuit(source.address, self._settings):
            return None
        promote = self._read_type == "CACHE_PROMOTE"
        folders = self._context.folders
        is_brief = len(self._local) >= LOCAL_BLOCKS_OPEN_MAX
        if is_brief:
            self._turns[block.block_id] += 1
            is_brief = self._turns[block.block_id] % TURNS_MAX != 0
        local = None if promote else folders.open(source.address, block, is_brief=is_brief)
        if local is not None:
            return await self._keep(local, block, is_brief=is_brief)
        try:
            channel = self._context.channel(source.address)
            count, learn = self._context.moved.read, partial(folders.learn, source.address)
            timeout_s = self._settings.read_timeout_s
            with self._waiting(source, block):
                local = await LocalBlockReader.open(channel, block.block_id, promote, timeout_s, count, learn)
        except AlluxioError as error:
            if error.status is Status.NOT_FOUND:  # evicted meanwhile: the stream may fetch it from the under storage
                return None
            raise
        except OSError as error:
            self._context.short_circuit_failed(source.address, error)
            return None
        if local.length_bytes < block.length:  # a power failure may have cut it
            await local.close()
            if is_in_ufs(self.version):
                return None  # the worker streams that copy, and looks after its own
            raise Unavailable(f"The file of block {block.block_id} is shorter than the block.")
        return await self._keep(local, block)

    async def _keep(self, local: LocalBlockReader, block: BlockInfo, *, is_brief: bool = False) -> LocalBlockReader:
        """Keep a block open for later reads, in place of the one that was opened first if there are too many.

        is_brief  it is the next one to be closed: that takes no call, unlike closing one that the worker has locked
        """
        index = block.offset // self.version.block_size_bytes
        raced = self._local.pop(index, None)
        self._local[index] = local
        if raced is not None:
            await raced.close()
        while len(self._local) > LOCAL_BLOCKS_OPEN_MAX:
            await self._local.popitem(last=False)[1].close()
        if is_brief and index in self._local:
            self._local.move_to_end(index, last=False)
        return local

    async def _forget_local(self, index: int) -> None:
        local = self._local.pop(index, None)
        if local is not None:
            await local.close()

    def _range(self, block: BlockInfo, start: int, length: int, *, position_short: bool) -> ReadRange:
        return ReadRange(
            block_id=block.block_id,
            offset=start,
            length=length,
            ufs=self._ufs_block(block),
            promote=self._read_type == "CACHE_PROMOTE",
            position_short=position_short,
            chunk_bytes=self._settings.reader_chunk_bytes,
        )

    def _ufs_block(self, block: BlockInfo) -> UfsBlock | None:
        status = self.version
        concurrency = self._settings.ufs_read_concurrency_max
        no_cache = self._read_type == "NO_CACHE"
        if status.is_persisted:
            return UfsBlock(
                status.ufs_path, block.offset, block.length, status.mount_id, no_cache, concurrency_max=concurrency
            )
        if status.persistence_state == "TO_BE_PERSISTED":
            return UfsBlock("", 0, block.length, status.mount_id, no_cache, True, concurrency)
        return None

    # --- failures ---------------------------------------------------------------------------------------------------

    def _retry(self) -> Retry:
        context = self._context
        # The only copy known here may have been evicted while other workers still have one.
        passing = _PASSING if is_in_ufs(self.version) else _PASSING | {Status.NOT_FOUND}
        return Retry(self._settings.block_read_retry, context.clock, context.chance, passing)

    async def _failed_at(self, retry: Retry, error: AlluxioError, source: Source | None) -> None:
        """Skip a failed worker; if none is left, wait and ask the master again, until the retry policy gives up."""
        if error.status is Status.OUT_OF_RANGE and source is not None:
            await self._explain(error, sync_interval_ms=0)
        if error.status in _FINAL:
            raise error
        if source is not None:
            self._worker_error = error
            if source.address not in self._failed:
                self._failed.add(source.address)
                return
        elif self._failed and self._worker_error is not None and not isinstance(error, BlockHasNoCopy):
            # Every worker has failed: the last one's error says more than that none is left.
            error = self._worker_error
        waited_s, left_s, reason = retry.elapsed_s(), retry.remaining_s(), str(error)
        if self._is_without_copy(error):
            left_s = min(left_s, self._settings.no_copy_wait_ms / 1000 - waited_s)
            reason = "no live worker has the block"
            if self._is_lost_by_now() or left_s <= 0:
                raise self._with_path(error)
        delay_s = retry.delay_s(error)
        if delay_s is None:
            if error.status is Status.NOT_FOUND:  # the file may have been moved or deleted meanwhile
                await self._explain(error)
            raise self._with_path(error) from error
        self._context.report_wait(self.version.path, reason, waited_s, left_s)
        await asyncio.sleep(delay_s)
        self._failed.clear()
        await self._refresh()
        await self._context.workers(fresh=True)

    def _with_path(self, error: AlluxioError) -> AlluxioError:
        """Return a worker's error with the path of the file, since a worker knows only blocks."""
        if error.status not in _PASSING | {Status.NOT_FOUND} or isinstance(error, BlockHasNoCopy):
            return error
        return from_status(error.status, f"Cannot read {self.version.path}: {error}")

    def _is_without_copy(self, error: AlluxioError) -> bool:
        """Return whether no worker has the block, or the one that was known to have it has evicted it."""
        return isinstance(error, BlockHasNoCopy) or (error.status is Status.NOT_FOUND and not is_in_ufs(self.version))

    def _is_lost_by_now(self) -> bool:
        """Return whether the master recently reported the file as lost."""
        age_s = self._context.clock() - self._status_at_s
        return self.version.persistence_state == "LOST" and age_s < LOST_BELIEVED_S

    async def _explain(self, error: AlluxioError, sync_interval_ms: int | None = None) -> None:
        """Raise the reason why a worker did not have the opened file, if the master knows it."""
        try:
            await self._refresh(sync_interval_ms)
        except (OutOfRange, NotFound) as cause:
            raise cause from error
        except AlluxioError:
            return  # without the master, the worker's error has to do

    async def _refresh(self, sync_interval_ms: int | None = None) -> None:
        """Ask the master where the blocks are now.

        Raises:   FileReplaced: the path has other content than when it was opened; the two must never be mixed.
        """
        settings = self._settings
        # Not as an open: a file that is open stays readable when its mode changes.
        status = await self._context.master.get_status(
            self.version.path,
            get_status(settings.defaults, sync_interval_ms=sync_interval_ms),
        )
        if has_other_content(self.version, status):
            raise FileReplaced(self.version, status)
        self._know(status)

    def _know(self, status: FileInfo) -> None:
        self.version = status
        self._status_at_s = self._context.clock()

    def _check_open(self) -> None:
        if self._is_closed:
            raise InvalidArgument(f"{self.version.path} is closed.")

    # --- caching ----------------------------------------------------------------------------------------------------

    def _request_cache(self, block: BlockInfo, source: Source, *, was_read_through: bool) -> None:
        """Ask a worker to keep a block that came from elsewhere, once per block.

        The worker on this host is asked if there is one, else the worker that fetched the block from the under storage,
        unless reading all of it in order has cached it there already.
        """
        status, settings = self.version, self._settings
        if self._read_type == "NO_CACHE" or source.kind is SourceKind.LOCAL or block.block_id in self._cache_requested:
            return
        if 0 < status.replication_max <= len(block.locations):
            return
        local = next(
            (one.address for one in self._context.workers_known if settings.locality.is_local(one.address)), None
        )
        target = local if local is not None and settings.passive_cache else source.address
        if target == source.address and (source.kind is SourceKind.REMOTE or was_read_through):
            return
        self._cache_requested.add(block.block_id)
        self._context.in_background(self._cache(target, source.address, block))

    async def _cache(self, target: WorkerAddress, source: WorkerAddress, block: BlockInfo) -> None:
        from pyalluxio.client.read.block_reader import WORKER
        from pyalluxio.wire.gen import block_worker_pb2
        from pyalluxio.wire.methods import method

        ufs = self._ufs_block(block)
        request = block_worker_pb2.CacheRequest(block_id=block.block_id, length=block.length)
        request.source_host = source.container_host or source.host
        request.source_port = source.data_port
        setattr(request, "async", True)
        if ufs is not None:
            request.open_ufs_block_options.CopyFrom(ufs.message())
        await self._context.channel(target).unary(method(WORKER, "Cache"), request, 30.0)


def has_other_content(opened: FileInfo, now: FileInfo) -> bool:
    """Return whether a path has other content than before.

    The modification time does not count: setting a TTL changes it as well. A fingerprint counts once both are
    known, since a file that was persisted meanwhile has gained one.
    """
    if (opened.file_id, opened.length, opened.block_ids) != (now.file_id, now.length, now.block_ids):
        return True
    before, after = fingerprint.parse(opened.ufs_fingerprint), fingerprint.parse(now.ufs_fingerprint)
    return before is not None and after is not None and not before.matches_content(after)


class _BlockStream:
    """A remote reader with the bytes that were received and not yet returned."""

    __slots__ = ("block", "pending", "position", "reader", "source", "starts_at_zero", "to_receive")

    def __init__(
        self,
        reader: RemoteBlockReader | SmallRange,
        source: Source,
        block: BlockInfo,
        position: int,
        length: int,
        *,
        starts_at_zero: bool,
    ) -> None:
        self.reader = reader
        self.source = source
        self.block = block
        self.position = position  # in the file, of the first pending byte
        self.to_receive = length
        self.pending: memoryview = memoryview(b"")
        self.starts_at_zero = starts_at_zero

    @property
    def is_done(self) -> bool:
        return self.to_receive == 0 and not self.pending

    async def receive(self) -> None:
        """Wait for the next chunk."""
        piece = await self.reader.next_chunk()
        if piece is None:
            raise Unavailable(f"Block {self.block.block_id} ended early.")
        self.pending = piece
        self.to_receive -= len(piece)

    def take(self, size_max: int) -> memoryview:
        """Return pending bytes, at most `size_max`."""
        piece, self.pending = self.pending[:size_max], self.pending[size_max:]
        self.position += len(piece)
        return piece
