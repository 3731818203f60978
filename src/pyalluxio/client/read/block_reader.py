"""The gRPC calls that read one block: OpenLocalBlock for its file, and ReadBlock if there is no read link.

A remote stream: the first request names block, offset and length; the worker answers with chunks and waits once too
many are not acknowledged; the client half-closes when it has enough, and the worker then ends the call with OK.
When a block is read from its start through the under storage, the worker commits its cached copy before that OK.
Our workers send a checksum with each chunk, and a chunk that fails it is not returned.
"""

from __future__ import annotations

import asyncio
import logging
import os
import threading
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from pyalluxio.errors import (
    AlluxioError,
    BlockDoesNotExist,
    DeadlineExceeded,
    OutOfRange,
    Status,
    Unavailable,
)
from pyalluxio.wire.blocks import frames
from pyalluxio.wire.blocks.checksums import STEP_BYTES, Checksums, Mismatch, chunk_checksum, stored_checksums
from pyalluxio.wire.blocks.small_blocks import BATCH_BLOCKS_MAX, INLINE_BYTES_MAX, SMALL_BLOCKS, WORKER
from pyalluxio.wire.client.channel import Channel, Stream
from pyalluxio.wire.gen import block_worker_pb2, dataserver_protocol_pb2
from pyalluxio.wire.methods import method
from pyalluxio.wire.threads import in_thread

if TYPE_CHECKING:
    from pyalluxio.wire.links.descriptor_socket import Received

log = logging.getLogger(__name__)

# An official worker stops at 4 MB not acknowledged; saying so every 2 MB keeps it going at half the messages. Ours,
# which send checksums, are paced by HTTP/2 alone.
ACKNOWLEDGE_BYTES = 2 << 20

CLOSE_TIMEOUT_S = 5.0


_T = TypeVar("_T")


class UfsBlock(NamedTuple):
    """Where the under storage has a block, for a worker that has not."""

    ufs_path: str  # empty for a file that is still to be persisted
    offset_in_file: int
    block_size: int
    mount_id: int
    no_cache: bool
    in_ufs_tier: bool = False
    concurrency_max: int = (1 << 31) - 1
    content_hash: str = ""  # saves the worker a call to the master

    def message(self) -> dataserver_protocol_pb2.OpenUfsBlockOptions:
        """Return the options as they travel."""
        options = dataserver_protocol_pb2.OpenUfsBlockOptions(
            offset_in_file=self.offset_in_file,
            block_size=self.block_size,
            maxUfsReadConcurrency=self.concurrency_max,
            mountId=self.mount_id,
            no_cache=self.no_cache,
        )
        if self.ufs_path:
            options.ufs_path = self.ufs_path
        if self.content_hash:
            options.contentHash = self.content_hash
        if self.in_ufs_tier:
            options.block_in_ufs_tier = True
        return options


class ReadRange(NamedTuple):
    """What to read of a block; `ufs` is None when only a worker's own copy will do."""

    block_id: int
    offset: int
    length: int
    ufs: UfsBlock | None = None
    promote: bool = False
    position_short: bool = False
    chunk_bytes: int = 1 << 20
    # For the worker's figures: a server reads for itself, or passes on the read of a user.
    is_for_server: bool = False
    for_user: str | None = None
    grant: bytes = b""  # of the file's status
    fetches_whole: bool = False  # see `whole_reads.py`
    open_for_ms: int | None = None  # see `FileSources.must_ask`

    def message(self) -> block_worker_pb2.ReadRequest:
        """Return the request as it travels."""
        return block_worker_pb2.ReadRequest(
            block_id=self.block_id,
            offset=self.offset,
            length=self.length,
            promote=self.promote,
            chunk_size=self.chunk_bytes,
            position_short=self.position_short,
            wantsChunkChecksums=True,
            fetchesWhole=self.fetches_whole or None,
            openForMs=self.open_for_ms,
            isForServer=self.is_for_server or None,
            forUser=self.for_user,
            grant=self.grant or None,
            open_ufs_block_options=(
                self.ufs.message() if self.ufs is not None else dataserver_protocol_pb2.OpenUfsBlockOptions()
            ),
        )


async def fetch_ahead(channel: Channel, ranges: list[ReadRange], timeout_s: float, *, into_cache: bool = False) -> None:
    """Have a worker fetch ranges that will be read soon. With `into_cache`, wait until it has them or has declined."""
    from pyalluxio.wire.gen import small_block_pb2

    for first in range(0, len(ranges), BATCH_BLOCKS_MAX):
        blocks = [what.message() for what in ranges[first : first + BATCH_BLOCKS_MAX]]
        request = small_block_pb2.BlockRanges(blocks=blocks, intoCache=into_cache or None)
        await channel.unary(method(SMALL_BLOCKS, "FetchAhead"), request, timeout_s)


def _require_intact(what: ReadRange, at: int, data: bytes | memoryview, checksum: int) -> None:
    if chunk_checksum(data) != checksum:
        raise damaged_on_the_way(what, at, at + len(data))


def damaged_on_the_way(what: ReadRange, begin: int, end: int) -> Unavailable:
    """Log and return the error for bytes that were right when they left their worker."""
    message = (
        f"Bytes {begin} to {end} of block {what.block_id} were damaged on their way from the worker. "
        "If this recurs, check the network and the memory of both hosts."
    )
    log.warning("%s", message)  # the caller reads them again, and would hide it
    return Unavailable(message)


def ended_early(what: ReadRange, at: int) -> OutOfRange:
    return OutOfRange(
        f"Block {what.block_id} ended at byte {at}, before {what.offset + what.length}: the file changed meanwhile, or "
        "the worker's replica is damaged."
    )


class RemoteBlockReader:
    """The chunks of one ReadBlock stream, in order."""

    def __init__(self, stream: Stream, first_request: bytes, what: ReadRange, timeout_s: float) -> None:
        self._stream = stream
        self._first = first_request
        self._what = what
        self._timeout_s = timeout_s
        self._received = what.offset
        self._acknowledged = what.offset
        self._is_ended = False

    @classmethod
    async def open(cls, channel: Channel, what: ReadRange, timeout_s: float) -> RemoteBlockReader:
        """Start reading; errors of the worker arrive with the first chunk."""
        request = what.message().SerializeToString()
        stream = await channel.stream(method(WORKER, "ReadBlock"), raw=True)
        try:
            await stream.write(request)
        except BaseException:
            stream.cancel()
            raise
        return cls(stream, request, what, timeout_s)

    @property
    def is_complete(self) -> bool:
        """Whether all bytes of the range have been returned."""
        return self._received >= self._what.offset + self._what.length

    async def next_chunk(self) -> memoryview | None:
        """Return the next bytes, or None after the last; the buffer belongs to the caller.

        Raises:   OutOfRange: the worker ended before `length` bytes.  DeadlineExceeded: nothing came in time.
                  Unavailable: the bytes were damaged on their way.
        """
        end = self._what.offset + self._what.length
        if self._received >= end:
            return None
        try:
            async with asyncio.timeout(self._timeout_s):
                while (frame := await self._stream.read()) is not None:
                    data, checksum = frames.data_and_checksum(frame)
                    if checksum is not None:
                        _require_intact(self._what, self._received, data, checksum)
                    if data:  # an empty chunk is not the end of the block
                        break
        except AlluxioError as error:
            self.cancel()
            if error.status is Status.CANCELLED:
                raise Unavailable(str(error)) from error
            raise
        except TimeoutError:
            self.cancel()
            raise DeadlineExceeded(f"No data of block {self._what.block_id} came for {self._timeout_s:g} s.") from None
        if frame is None:
            self._is_ended = True
            raise ended_early(self._what, self._received)
        self._received += len(data)
        if checksum is None and self._received < end and self._received - self._acknowledged >= ACKNOWLEDGE_BYTES:
            self._acknowledged = self._received
            # The worker may have sent everything and ended; then it needs no acknowledgement.
            await self._stream.write_unless_ended(frames.acknowledgement(self._first, self._received))
        return data

    async def close(self) -> None:
        """Half-close and wait, briefly, for the worker to end: it commits a cached copy before that."""
        if self._is_ended:
            return
        self._is_ended = True
        try:
            async with asyncio.timeout(CLOSE_TIMEOUT_S):
                await self._stream.done_writing()
                while await self._stream.read() is not None:
                    pass
        except (AlluxioError, TimeoutError):
            self._stream.cancel()
        except BaseException:
            self._stream.cancel()
            raise

    def cancel(self) -> None:
        """End at once; a half-cached copy is dropped by the worker."""
        self._is_ended = True
        self._stream.cancel()


class LocalBlockReader:
    """A block in a worker's file on this host.

    A read of bytes that fail their checksums returns none. The caller then reads them from the worker, which finds the
    same damage, counts it and mends it.
    """

    def __init__(
        self,
        stream: Stream | None,
        path: str,
        block_id: int,
        on_close: Callable[[LocalBlockReader], None],
        received: Received | None = None,
    ) -> None:
        """Open a block's file, or take over the one that was `received` from its worker. Raises OSError.

        stream    keeps the worker from evicting the block until `close`; None: see `block_folders`
        on_close  is called once, in the thread that closes the file
        """
        self._stream = stream
        self.path = path
        self._descriptor = descriptor = received.descriptor if received else os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        try:
            self.length_bytes = os.fstat(descriptor).st_size
            self._checksums = (
                Checksums.of_record(received.checksums) if received else stored_checksums(descriptor, path)
            )
            if self._checksums is None and not received:
                os.stat(path)  # noqa: PTH116 - they may be missing because the block was evicted just now
        except OSError:
            os.close(descriptor)
            raise
        self.block_id = block_id
        self._on_close = on_close
        self._read_bytes = 0
        self._lock = threading.Lock()
        self._users = 0
        self.is_closed = False

    @staticmethod
    async def open(
        channel: Channel,
        block_id: int,
        promote: bool,
        grant: bytes,
        timeout_s: float,
        open_file: Callable[[Stream, Any], Awaitable[LocalBlockReader]],
    ) -> LocalBlockReader:
        """Lock the block on the worker, and let `open_file` open the file that its OpenLocalBlockResponse describes.

        Raises:   NotFound: the worker has no such block.  OSError: the file cannot be opened from here.
        """
        stream = await channel.stream(method(WORKER, "OpenLocalBlock"))
        try:
            async with asyncio.timeout(timeout_s):
                await stream.write(
                    block_worker_pb2.OpenLocalBlockRequest(
                        block_id=block_id,
                        promote=promote,
                        reportsReadBytes=True,
                        takesDescriptor=True,
                        grant=grant or None,
                    )
                )
                reply = await stream.read()
                if reply is None:
                    raise BlockDoesNotExist(f"The worker ended OpenLocalBlock of block {block_id} without a path.")
                reader = await open_file(stream, reply)
        except AlluxioError:
            stream.cancel()
            raise
        except TimeoutError:
            stream.cancel()
            raise DeadlineExceeded(f"The worker did not open block {block_id} within {timeout_s:g} s.") from None
        except BaseException:
            stream.cancel()
            raise
        return reader

    def pread_now(self, buffer: memoryview, offset: int) -> int:
        """Read into `buffer` from byte `offset` of the block; blocks for as long as the device does; 0 once closed.

        Any thread may call it: the descriptor is closed when its last reader is through, since a number closed under a
        reader may be another file by then.
        """
        return self._read_into(buffer, offset) if self._enter() else 0

    def _read_into(self, buffer: memoryview, offset: int) -> int:
        read_bytes = 0
        try:
            if self._checksums is None:
                read_bytes = os.preadv(self._descriptor, [buffer], offset)
            else:
                read_bytes = self._checksums.pread_into(self._descriptor, buffer, offset)
        except Mismatch as mismatch:
            self._log(mismatch)
        finally:
            self._leave(read_bytes)
        return read_bytes

    def read_now(self, offset: int, count: int) -> bytes:
        """Return up to `count` bytes from byte `offset` of the block, otherwise like `pread_now`.

        The kernel writes into new memory, which need not be cleared first: that would take as long as the read.
        """
        return self._read(offset, count) if self._enter() else b""

    def _read(self, offset: int, count: int) -> bytes:
        data = b""
        try:
            data = (os.pread if self._checksums is None else self._checksums.pread)(self._descriptor, count, offset)
        except Mismatch as mismatch:
            self._log(mismatch)
        finally:
            self._leave(len(data))
        return data

    def _log(self, mismatch: Mismatch) -> None:
        log.info("Bytes %d to %d of %s are damaged; asking its worker", mismatch.begin, mismatch.end, self.path)

    def _enter(self) -> bool:
        with self._lock:
            self._users += not self.is_closed
            return not self.is_closed

    def _leave(self, read_bytes: int) -> None:
        with self._lock:
            self._read_bytes += read_bytes
            self._users -= 1
            if self.is_closed and self._users == 0:
                os.close(self._descriptor)

    async def pread(self, buffer: memoryview, offset: int) -> int:
        """Like `pread_now`, on another thread when it is worth it."""
        if len(buffer) <= INLINE_BYTES_MAX:
            return self.pread_now(buffer, offset)
        return await self._on_thread(self._read_into, buffer, offset) if self._enter() else 0

    async def read(self, offset: int, count: int) -> bytes:
        """Like `read_now`, on another thread when it is worth it."""
        if count <= INLINE_BYTES_MAX:
            return self.read_now(offset, count)
        return await self._on_thread(self._read, offset, count) if self._enter() else b""

    @property
    def descriptor(self) -> int:
        """That of the block's file, until it is closed. What is read from it is neither verified nor counted."""
        return self._descriptor

    async def is_intact(self) -> bool:
        """Read the whole block, and return whether it matches its checksums."""

        def read_all() -> bool:
            view = memoryview(bytearray(min(self.length_bytes, STEP_BYTES)))
            starts = range(0, self.length_bytes, STEP_BYTES)
            return all(self.pread_now(view, start) == min(STEP_BYTES, self.length_bytes - start) for start in starts)

        try:
            return await in_thread(read_all)
        except OSError:
            return False

    async def _on_thread(self, read: Callable[..., _T], *arguments: object) -> _T:
        """Run a read for which `_enter` was called: a parallel read may close the file before the thread begins."""
        turn = threading.Lock()  # taken by the thread, or by a caller that was cancelled before

        def read_unless_cancelled() -> _T:
            if not turn.acquire(blocking=False):
                raise asyncio.CancelledError
            return read(*arguments)

        try:
            return await in_thread(read_unless_cancelled)
        finally:
            if turn.acquire(blocking=False):
                self._leave(0)

    def take_read_bytes(self) -> int:
        """Return how many bytes were read since the last call."""
        with self._lock:
            read_bytes, self._read_bytes = self._read_bytes, 0
        return read_bytes

    def close_now(self) -> bool:
        """Close the file; return whether it was open. The worker keeps the block until `close`."""
        with self._lock:
            if self.is_closed:
                return False
            self.is_closed = True
            if self._users == 0:
                os.close(self._descriptor)
        self._on_close(self)
        return True

    async def close(self) -> None:
        """Close the file and let the worker unlock the block."""
        if not self.close_now() or self._stream is None:
            return
        try:
            async with asyncio.timeout(CLOSE_TIMEOUT_S):
                await self._stream.done_writing()
                await self._stream.read()
        except (AlluxioError, TimeoutError):
            self._stream.cancel()
        except BaseException:
            self._stream.cancel()
            raise
