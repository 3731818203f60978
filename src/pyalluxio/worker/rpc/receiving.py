"""The stream of WriteBlock, whatever the target of its bytes.

    command{type, id, …}   chunk   chunk   command{offset, flush}   chunk   …   half-close = commit

After any other end the data is discarded. Backpressure: the next message is read from the stream after the last one was
written, so HTTP/2 flow control slows the sender. The commands of Python clients carry the checksum of all chunks so
far, and one follows the last chunk.

A file that is written through would travel twice, as a file and as blocks. So its stream can carry the blocks along:

    command{UFS_FILE}   command{beginsBlock}   chunk   chunk   command{endsBlock}   command{beginsBlock}   …

Such a file does not need the cache. If a block fails, the stream goes on, and its next response has the reason.

The S3 endpoint sends a file no faster than it leaves for its bucket. It asks with `command{pacedBytes}`, and the
response says how much it may send before it asks again; see `ufs/objects/pacing.py`.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, aclosing
from typing import Any, Protocol, runtime_checkable

from google.protobuf.message import DecodeError

from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.errors import AlluxioError, InvalidArgument, RemoteProtocolError
from pyalluxio.ufs.digest import Digest
from pyalluxio.ufs.objects.pacing import AnnouncedBody
from pyalluxio.ufs.objects.passed_parts import KnownSums
from pyalluxio.wire.blocks.checksums import Checksums, crc32c, require_sent
from pyalluxio.wire.blocks.frames import data_of_write_request
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker.rpc.stream_calls import for_stream


class Target(Protocol):
    """The target of one stream."""

    @property
    def position(self) -> int:
        """Bytes received so far."""

    async def write(self, data: memoryview) -> None: ...

    async def flush(self) -> None: ...

    async def commit(self) -> str | None:
        """Make the data visible and report it to the master; return its content hash, if there is one."""


@runtime_checkable
class FileTarget(Protocol):
    """A file of the under storage."""

    @property
    def digest(self) -> Digest | None:
        """Of the bytes that it was given, if its storage needs one."""

    async def copy_stored(self, file_id: int, length_bytes: int) -> None:
        """Begin with as much of the file that this one extends as the storage can copy."""

    def use_sums(self, sums: KnownSums) -> None:
        """Take the sums that the client has computed of all bytes."""

    async def credit(self, body: AnnouncedBody) -> int:
        """See `PacedWriter.credit`."""


@runtime_checkable
class BlockTarget(Protocol):
    """A target that computes the checksums of its bytes, as long as they go to a block's file."""

    @property
    def checksums(self) -> Checksums: ...


class _StreamChecksum:
    """The checksum of all chunks so far. It reads only those that their target has not summed."""

    def __init__(self, target: Target, file: FileTarget | None) -> None:
        self._file = file
        self._of_target = target.checksums if file is None and isinstance(target, BlockTarget) else Checksums()
        self._length_bytes = 0
        self._crc: int | None = None

    def add(self, written: memoryview) -> None:
        self._length_bytes += len(written)
        if self._file is not None and (digest := self._file.digest) is not None:
            self._crc = digest.crc32c
        elif self._length_bytes > self._of_target.length_bytes:
            self._crc = crc32c(written, self.value())

    def value(self) -> int:
        return self._of_target.of_block() if self._crc is None else self._crc


class _CarriedBlock:
    """The block that the chunks of a file also go to, if any; `error` is why the latest one has failed.

    The disk takes one chunk while the next one is received and summed.
    """

    def __init__(self, opened: Callable[[Any], AbstractAsyncContextManager[Target]]) -> None:
        self.error: str | None = None
        self._opened = opened
        self._target: Target | None = None
        self._stack = AsyncExitStack()
        self._writing: asyncio.Task[None] | None = None

    async def follow(self, command: pb.WriteRequestCommand) -> None:
        """End or begin a block, if a command says so."""
        await self._written()
        if command.endsBlock and self._target is not None:
            await self._attempt(self._target.commit())
            await self.aclose()
        if command.HasField("beginsBlock"):
            if command.beginsBlock.type != pb.ALLUXIO_BLOCK or command.beginsBlock.pin_on_create:
                raise InvalidArgument("The stream of a file can only carry an ALLUXIO_BLOCK without pin_on_create.")
            await self.aclose()
            self.error, command.beginsBlock.isCarried = None, True
            await self._attempt(self._begin(command.beginsBlock))

    async def write(self, data: memoryview) -> None:
        await self._written()
        if self._target is not None:
            self._writing = asyncio.create_task(self._target.write(data))

    async def _written(self) -> None:
        if self._writing is not None:
            await self._attempt(self._writing)
            self._writing = None

    async def aclose(self) -> None:
        """Discard the block, unless it is committed."""
        self._target, writing, self._writing = None, self._writing, None
        try:
            await cancel_and_wait(writing)  # a thread may be using the file
        finally:
            await self._stack.aclose()

    async def _begin(self, command: pb.WriteRequestCommand) -> None:
        self._target = await self._stack.enter_async_context(self._opened(command))

    async def _attempt(self, step: Awaitable[object]) -> None:
        try:
            await step
        except AlluxioError as error:
            self.error = str(error)
            await self.aclose()


async def receive_block(
    requests: AsyncIterator[bytes],
    opened: Callable[[Any], AbstractAsyncContextManager[Target]],
    count: Callable[[int], None],
) -> AsyncIterator[Any]:
    """Yield the responses to a stream of serialized WriteRequest messages.

    opened  gives the target for the first command, and for each carried block
    count   is called with the length of each chunk that was written
    """
    try:
        first = await anext(aiter(requests), None)
        if first is None:
            return
        opened_by = first_command(first)
        is_summed = opened_by.HasField("crc32c")
        async with opened(opened_by) as target, aclosing(_CarriedBlock(opened)) as carried:
            file = target if isinstance(target, FileTarget) else None
            checksum = _StreamChecksum(target, file)
            async for payload in requests:
                command, data = parse_request(payload)
                if command is None:
                    if not data:
                        raise InvalidArgument("WriteBlock got an empty chunk.")
                    await target.write(data)
                    await carried.write(data)
                    if is_summed:
                        checksum.add(data)
                    count(len(data))
                else:
                    _check_same(command, opened_by)
                    _check_position(command, target.position)
                    if is_summed and command.HasField("crc32c"):
                        require_sent(command.crc32c, checksum.value(), "a WriteBlock stream")
                    if file is not None and command.pacedBytes > 0:
                        credit = await file.credit(_announced_in(command))
                        yield pb.WriteResponse(
                            offset=target.position,
                            comparesChecksums=is_summed or None,
                            carriesBlocks=is_summed or None,
                            creditBytes=credit,
                        )
                        continue
                    if file is not None:
                        await carried.follow(command)
                        if command.partMd5:
                            file.use_sums(_sums_in(command))
                        if command.HasField("fromBlock") and not target.position:
                            await file.copy_stored(command.fromBlock.block_id, command.fromBlock.length)
                    if command.flush:
                        await target.flush()
                        yield pb.WriteResponse(
                            offset=target.position,
                            comparesChecksums=is_summed or None,
                            carriesBlocks=(is_summed and file is not None) or None,
                            blockError=carried.error,
                        )
                del payload, data  # a stream that waits for its client holds no chunk
            content_hash = await target.commit()
            if content_hash:
                yield pb.WriteResponse(offset=target.position, contentHash=content_hash)
    except AlluxioError as error:
        raise for_stream(error) from error


def first_command(payload: bytes) -> Any:
    """Return the command in the first message of a stream. Raises InvalidArgument: it has none."""
    command, _ = parse_request(payload)
    if command is None:
        raise InvalidArgument("WriteBlock got data before the command that names the block or file.")
    return command


def parse_request(payload: bytes) -> tuple[Any | None, memoryview]:
    """Return (command, nothing) or (None, data) of a message in any valid form."""
    data = data_of_write_request(payload)
    if data is not None:
        return None, data
    try:
        request = pb.WriteRequest.FromString(payload)
    except DecodeError as error:
        raise RemoteProtocolError(f"WriteBlock got {len(payload)} bytes that are not a WriteRequest.") from error
    kind = request.WhichOneof("value")
    if kind is None:
        raise InvalidArgument("WriteBlock got a message with neither a command nor a chunk.")
    return (request.command, memoryview(b"")) if kind == "command" else (None, memoryview(request.chunk.data))


def _sums_in(command: pb.WriteRequestCommand) -> KnownSums:
    if not re.fullmatch(r"([0-9a-f]{32})? ([0-9a-f]{64})?", f"{command.partMd5} {command.partSha256}"):
        raise InvalidArgument("WriteBlock got an invalid partMd5 or partSha256: send them in lower-case hex.")
    return KnownSums(command.partMd5, command.partSha256)


def _announced_in(command: pb.WriteRequestCommand) -> AnnouncedBody:
    options = command.create_ufs_file_options
    may_replace = bool(options.target_ufs_path) and not options.only_new
    return AnnouncedBody(command.pacedBytes, *_sums_in(command), may_replace=may_replace)


def _check_same(command: Any, opened_by: Any) -> None:
    if (command.type, command.id) != (opened_by.type, opened_by.id):
        raise InvalidArgument(
            f"WriteBlock writes one block or file per stream: it began with id {opened_by.id}, and a later command "
            f"has id {command.id}, type {command.type}."
        )


def _check_position(command: Any, position: int) -> None:
    if command.HasField("offset") and command.offset != position:
        raise InvalidArgument(
            f"WriteBlock is at {position}, but the client sent offset {command.offset}; data was lost."
        )
