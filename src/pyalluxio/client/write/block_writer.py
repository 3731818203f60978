"""Writing one block, or one file of the under storage: as a stream to a worker, or straight into the worker's file.

A stream begins with a command that says what is written. Once the worker has confirmed it, chunks follow without
acknowledgement. A half-close commits, and a cancel drops everything. For a local block, the worker makes an empty file
and says where it is; the client writes it, and asks for more space before it needs it.

Either way the checksums are computed here, from the caller's bytes, so they also cover the way to the worker.
"""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from pyalluxio.concurrency.retry import RunningTimeout
from pyalluxio.errors import AlluxioError, DeadlineExceeded, DiskFull, Internal, Status, Unavailable
from pyalluxio.wire.blocks import frames
from pyalluxio.wire.blocks.checksums import STEP_BYTES, Checksums, crc32c
from pyalluxio.wire.blocks.small_blocks import INLINE_BYTES_MAX, SMALL_BLOCKS, WORKER
from pyalluxio.wire.client.channel import Channel, Stream
from pyalluxio.wire.gen import block_worker_pb2, small_block_pb2, version_pb2
from pyalluxio.wire.methods import Method, method
from pyalluxio.wire.server import version_service
from pyalluxio.wire.threads import in_thread

if TYPE_CHECKING:
    from pyalluxio.wire.links.link_stream import LinkStream

# A local writer that does not know its length reserves this much, and doubles that by steps of up to the second size.
RESERVE_BYTES_MIN, RESERVE_MORE_BYTES_MAX = 1 << 20, 8 << 20
# Another program may take the space that the worker has freed on a full disk.
FULL_DISK_ATTEMPTS_MAX = 4


class WriteLimits(NamedTuple):
    """Bounds of a writer's messages and waits."""

    chunk_bytes: int = 1 << 20
    data_timeout_s: float = 180.0
    flush_timeout_s: float = 1_800.0
    close_timeout_s: float = 1_800.0


class Space(NamedTuple):
    """What a block needs on its worker.

    planned_bytes  its length if `file_bytes` is known, else what it probably will not exceed
    file_bytes     the length of its file, if that is known
    full_bytes     the block size of its file
    """

    planned_bytes: int
    file_bytes: int | None = None
    full_bytes: int = sys.maxsize


class BlockWriter(Protocol):
    """What a file needs of either kind of writer; `position` counts the bytes written."""

    position: int

    async def write(self, data: memoryview) -> None: ...
    async def flush(self) -> None: ...
    async def close(self) -> None: ...
    def cancel(self) -> None: ...


class RemoteWriter:
    """A WriteBlock stream: a block (`block_command`) or a file of the under storage (`ufs_file_command`).

    `content_hash` is set by `close` when the under storage reports one.
    """

    def __init__(self, stream: Stream | LinkStream, command: Any, limits: WriteLimits) -> None:
        self._stream = stream
        self._command = command
        self._limits = limits
        self.position = 0
        self.content_hash: str | None = None
        self.carries_blocks = False  # see `worker/rpc/receiving.py`
        self.block_error = ""  # of the latest carried block, as of the latest `confirm`
        self._credit_bytes = 0
        self._crc = 0  # of all chunks
        self._is_compared = False  # official and older workers ignore it

    @classmethod
    async def open(cls, channel: Channel, command: Any, limits: WriteLimits) -> RemoteWriter:
        """Send the command, and wait until the worker has accepted it.

        So a worker that is full or out of descriptors refuses before any byte is sent, and the caller loses nothing.
        """
        async with _within(limits.data_timeout_s, "accept a stream"):
            stream = await channel.bulk_stream(method(WORKER, "WriteBlock"))
        writer = cls(stream, command, limits)
        try:
            async with writer._sending():
                await stream.write(writer._repeated_command())
            await writer.confirm(limits.data_timeout_s)
        except BaseException:
            stream.cancel()
            raise
        return writer

    async def write(self, data: memoryview) -> None:
        """Send bytes; returns once flow control has taken them."""
        size = self._limits.chunk_bytes
        async with self._sending():
            for start in range(0, len(data), size):
                part = data[start : start + size]
                if self._is_compared:
                    self._crc = crc32c(part, self._crc)
                await self._stream.write(frames.write_request_header(len(part)), part)
                self.position += len(part)

    async def copy_stored(self, file_id: int, length_bytes: int) -> int:
        """Begin with as much of the file that this one extends as the storage can copy; return how much that is."""
        whole = block_worker_pb2.Block(block_id=file_id, length=length_bytes)
        async with self._sending():
            await self._stream.write(self._repeated_command(offset=0, flush=True, fromBlock=whole))
            self.position = await self._written_to()
        return self.position

    def _sending(self) -> AbstractAsyncContextManager[None]:
        return _within(self._limits.data_timeout_s, f"take the data after byte {self.position}", self._stream)

    async def _written_to(self) -> int:
        """Return the position in the worker's next reply."""
        reply = await self._stream.read()
        if reply is None:
            raise Unavailable(f"The worker ended the stream at byte {self.position}, before it was closed.")
        self._is_compared = reply.comparesChecksums
        self.carries_blocks, self.block_error = reply.carriesBlocks, reply.blockError
        self._credit_bytes = reply.creditBytes
        return int(reply.offset)

    def _repeated_command(self, **changes: Any) -> Any:
        """Return a request with the stream's command, and the checksum of the chunks so far."""
        request = block_worker_pb2.WriteRequest(command=self._command)
        request.command.MergeFrom(block_worker_pb2.WriteRequestCommand(crc32c=self._crc, **changes))
        return request

    async def flush(self) -> None:
        """Wait until the worker has written everything sent so far."""
        if self.position:
            await self.confirm(self._limits.flush_timeout_s)

    async def confirm(self, timeout_s: float, **fields: Any) -> None:
        """Flush, and wait for the worker's answer also if nothing was sent. `fields` go into that command."""
        async with _within(timeout_s, f"confirm byte {self.position}", self._stream):
            await self._stream.write(self._repeated_command(offset=self.position, flush=True, **fields))
            while await self._written_to() != self.position:
                pass

    async def credit(self, length_bytes: int, md5: str, sha256: str) -> int:
        """Wait until the bucket has taken most bytes so far, and return how many may follow; 0 for all the rest.

        The arguments describe the whole file. Its sums are in hex, or "" if they are unknown.
        """
        await self.confirm(
            self._limits.flush_timeout_s, pacedBytes=length_bytes, partMd5=md5 or None, partSha256=sha256 or None
        )
        return self._credit_bytes

    async def close(self) -> None:
        """Commit; when this returns, the worker has reported the block or file to the master."""
        async with _within(self._limits.close_timeout_s, f"commit {self.position} bytes", self._stream):
            if self._is_compared:
                await self._stream.write(self._repeated_command(offset=self.position))
            await self._stream.done_writing()
            while True:
                reply = await self._stream.read()
                if reply is None:
                    return
                if reply.HasField("contentHash"):
                    self.content_hash = reply.contentHash

    def cancel(self) -> None:
        """Drop what was written."""
        self._stream.cancel()


async def greet(channel: Channel, limits: WriteLimits) -> None:
    """Return when a worker has answered a call that changes nothing."""
    request = version_pb2.GetServiceVersionPRequest(serviceType="BLOCK_WORKER_CLIENT_SERVICE")
    try:
        await _call(channel, method(version_service.SERVICE, "getServiceVersion"), request, limits.data_timeout_s)
    except AlluxioError as error:
        if error.status not in (Status.UNIMPLEMENTED, Status.NOT_FOUND):  # these are answers, too
            raise


async def put_block(channel: Channel, block: Any, data: bytes, limits: WriteLimits) -> None:
    """Write and commit a whole block by one call; `block` is a PutBlockRequest without data.

    Raises:   Unimplemented: the worker is an official or an older one.
    """
    block.data, block.crc32c = data, crc32c(data)
    await _call(channel, method(SMALL_BLOCKS, "PutBlock"), block, limits.data_timeout_s)


async def put_file(channel: Channel, command: Any, data: bytes, limits: WriteLimits, block: Any = None) -> Any:
    """Write a whole file of the under storage by one call, and cache it as `block`; return the WriteResponse.

    Raises:   Unimplemented: the worker is an official or an older one.
    """
    request = small_block_pb2.PutFileRequest(command=command, data=data, crc32c=crc32c(data), block=block)
    try:
        return await channel.unary(method(SMALL_BLOCKS, "PutFile"), request, limits.close_timeout_s)
    except AlluxioError as error:
        raise _not_cancelled(error) from error


async def _call(channel: Channel, rpc: Method, request: Any, timeout_s: float) -> None:
    try:
        async with RunningTimeout(timeout_s):
            await channel.unary(rpc, request, None)
    except AlluxioError as error:
        raise _not_cancelled(error) from error
    except TimeoutError:
        raise DeadlineExceeded(f"{channel.address} did not answer {rpc.name} within {timeout_s:g} s.") from None


@asynccontextmanager
async def _within(timeout_s: float, action: str, stream: Stream | LinkStream | None = None) -> AsyncIterator[None]:
    """Raise DeadlineExceeded unless the worker does `action` in time, and then cancel the `stream` that it has open."""
    try:
        async with RunningTimeout(timeout_s):
            yield
    except AlluxioError as error:
        if stream is None:
            raise
        raise _not_cancelled(error) from error
    except TimeoutError:
        if stream is not None:
            stream.cancel()
        raise DeadlineExceeded(f"The worker did not {action} within {timeout_s:g} s.") from None


def _not_cancelled(error: AlluxioError) -> AlluxioError:
    """Return Unavailable for a call that the worker cancelled, because it has stopped."""
    return Unavailable(str(error)) if error.status is Status.CANCELLED else error


def block_command(block_id: int, *, tier: int, medium: str, pin: bool, space: Space) -> Any:
    """Return the command that opens a block."""
    return block_worker_pb2.WriteRequestCommand(
        type=block_worker_pb2.ALLUXIO_BLOCK,
        id=block_id,
        tier=tier,
        medium_type=medium,
        pin_on_create=pin,
        space_to_reserve=space.planned_bytes,
        fileBytes=space.file_bytes,
    )


def ufs_file_command(
    *,
    ufs_path: str,
    mount_id: int,
    owner: str,
    group: str,
    mode: int,
    file_id: int | None = None,
    xattr: Mapping[str, bytes] | None = None,
) -> Any:
    """Return the command that opens a file of the under storage; `file_id` is that of the master."""
    command = block_worker_pb2.WriteRequestCommand(type=block_worker_pb2.UFS_FILE, id=-1, tier=0, medium_type="")
    options = command.create_ufs_file_options
    options.ufs_path, options.mount_id = ufs_path, mount_id
    options.owner, options.group, options.mode = owner, group, mode
    if file_id is not None:
        options.file_id = file_id
    if xattr:
        from pyalluxio.ufs.attributes import of_object

        options.xattr.update(of_object(xattr))
    return command


class LocalBlockWriter:
    """A block written straight into the worker's temporary file on this host."""

    def __init__(
        self, stream: Stream, request: Any, descriptor: int, limits: WriteLimits, count: Callable[[int], None]
    ) -> None:
        """count   is called with the number of bytes written, once the block is committed"""
        self._stream = stream
        self._request = request
        self._descriptor = descriptor
        self._reserved_bytes: int = request.space_to_reserve
        self._full_bytes = sys.maxsize
        self._limits = limits
        self._count = count
        self.position = 0
        self.is_refused = False  # the worker has no more space and has dropped the block; see `pass_to`
        self._checksums: Checksums | None = None  # official and older workers take none

    @classmethod
    async def open(
        cls,
        channel: Channel,
        block_id: int,
        *,
        tier: int,
        medium: str,
        pin: bool,
        space: Space,
        limits: WriteLimits,
        count: Callable[[int], None],
    ) -> LocalBlockWriter:
        """Let the worker make the file, and open it.

        Raises:   OSError: the file cannot be opened from here; the worker has dropped the block again.
        """
        request = block_worker_pb2.CreateLocalBlockRequest(
            block_id=block_id,
            tier=tier,
            space_to_reserve=space.planned_bytes if space.file_bytes else min(space.planned_bytes, RESERVE_BYTES_MIN),
            plannedBytes=space.planned_bytes,
            fileBytes=space.file_bytes,
            medium_type=medium,
            pin_on_create=pin,
        )
        stream = await channel.stream(method(WORKER, "CreateLocalBlock"))
        try:
            async with _within(limits.data_timeout_s, f"create block {block_id}"):
                await stream.write(request)
                reply = await stream.read()
            if reply is None or not reply.path:
                raise Internal(f"The worker answered CreateLocalBlock of block {block_id} without a path.")
            descriptor = os.open(reply.path, os.O_RDWR | os.O_CLOEXEC)
        except BaseException:
            stream.cancel()
            raise
        writer = cls(stream, request, descriptor, limits, count)
        writer._full_bytes = space.full_bytes
        writer._checksums = Checksums() if reply.takesChecksums else None
        return writer

    async def write(self, data: memoryview) -> None:
        """Append bytes, reserving space first."""
        missing = self.position + len(data) - self._reserved_bytes
        if missing > 0:
            planned_rest = self._request.plannedBytes - self._reserved_bytes
            step = min(self._reserved_bytes, RESERVE_MORE_BYTES_MAX, self._full_bytes - self._reserved_bytes)
            await self._reserve(max(missing, min(step, planned_rest) if planned_rest > 0 else step))
        for attempts_left in reversed(range(FULL_DISK_ATTEMPTS_MAX)):
            try:
                if len(data) <= INLINE_BYTES_MAX:
                    self._write_all(data)
                else:
                    await in_thread(self._write_all, data)
                break
            except DiskFull:
                if not attempts_left:
                    raise
                await self._reserve(0, refused_bytes=len(data))
        self.position += len(data)

    async def pass_to(self, writer: RemoteWriter) -> None:
        """Send the bytes written so far to a stream; the open file still has them after the worker has deleted it."""
        while writer.position < self.position:
            count = min(RESERVE_MORE_BYTES_MAX, self.position - writer.position)
            pread = os.pread if self._checksums is None else self._checksums.pread
            try:
                data = await in_thread(pread, self._descriptor, count, writer.position)
            except OSError as error:
                raise Unavailable(f"Cannot read block {self._request.block_id} again: {error.strerror}.") from error
            if not data:
                raise self._cut()
            await writer.write(memoryview(data))

    def _cut(self) -> Unavailable:
        return Unavailable(
            f"The file of block {self._request.block_id} has fewer than the {self.position} bytes that were written: "
            "another program has cut it. Write the file again."
        )

    def _write_all(self, data: memoryview) -> None:
        done = 0
        try:
            if os.fstat(self._descriptor).st_size < self.position:  # writing on would fill the gap with zeros
                raise self._cut()
            while done < len(data):
                done += os.pwrite(self._descriptor, data[done : done + STEP_BYTES], self.position + done)
                if self._checksums is not None:  # a repeated call skips the bytes that it has summed
                    self._checksums.append(data[self._checksums.length_bytes - self.position : done])
        except OSError as error:
            kind = DiskFull if error.errno in (errno.ENOSPC, errno.EDQUOT) else Unavailable
            raise kind(
                f"Cannot write block {self._request.block_id} into the worker's file: {error.strerror}."
            ) from error

    async def _reserve(self, more_bytes: int, refused_bytes: int = 0) -> None:
        request = block_worker_pb2.CreateLocalBlockRequest()
        request.CopyFrom(self._request)
        request.only_reserve_space, request.space_to_reserve = True, more_bytes
        if refused_bytes:
            request.refusedBytes = refused_bytes
        try:
            async with _within(self._limits.data_timeout_s, f"reserve {more_bytes} bytes"):
                await self._stream.write(request)
                reply = await self._stream.read()
        except AlluxioError as error:
            self.is_refused = error.status is Status.RESOURCE_EXHAUSTED
            raise
        if reply is None:
            raise Unavailable(f"The worker ended block {self._request.block_id} before it was written.")
        self._reserved_bytes += more_bytes

    async def flush(self) -> None:
        """Nothing is held back: the bytes are in the worker's file already."""

    async def close(self) -> None:
        """Commit."""
        self._close_file()
        async with _within(self._limits.close_timeout_s, f"commit {self.position} bytes", self._stream):
            if self._checksums is not None:
                last = block_worker_pb2.CreateLocalBlockRequest(block_id=self._request.block_id)
                last.checksums = self._checksums.record()
                await self._stream.write(last)
            await self._stream.done_writing()
            while await self._stream.read() is not None:
                pass
        self._count(self.position)

    def cancel(self) -> None:
        """Drop the block."""
        self._close_file()
        self._stream.cancel()

    def _close_file(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
