"""The stream of WriteBlock, whatever the target of its bytes.

    command{type, id, …}   chunk   chunk   command{offset, flush}   chunk   …   half-close = commit

After any other end the data is discarded. Backpressure: the next message is read from the stream after the last one was
written, so HTTP/2 flow control slows the sender. In the stream of a file, a command may stand for bytes of a block
(`block_source`). The commands of Python clients carry the checksum of all chunks so far, and one follows the last
chunk.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager
from typing import Any, Protocol, runtime_checkable

from google.protobuf.message import DecodeError

from pyalluxio.errors import AlluxioError, InvalidArgument, RemoteProtocolError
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
    """A target that can get its bytes from a block, too."""

    async def copy(self, part: Any) -> None:
        """Append a part of a block that is being written; do nothing if the block is not here."""


@runtime_checkable
class BlockTarget(Protocol):
    """A target that computes the checksums of its bytes, as long as they go to a block's file."""

    @property
    def checksums(self) -> Checksums: ...


class _StreamChecksum:
    """The checksum of all chunks so far. It reads only those that their target has not summed."""

    def __init__(self, target: Target) -> None:
        self._of_target = target.checksums if isinstance(target, BlockTarget) else Checksums()
        self._length_bytes = 0
        self._crc: int | None = None

    def add(self, written: memoryview) -> None:
        self._length_bytes += len(written)
        if self._length_bytes > self._of_target.length_bytes:
            self._crc = crc32c(written, self.value())

    def value(self) -> int:
        return self._of_target.of_block() if self._crc is None else self._crc


async def receive_block(
    requests: AsyncIterator[bytes],
    opened: Callable[[Any], AbstractAsyncContextManager[Target]],
    count: Callable[[int], None],
) -> AsyncIterator[Any]:
    """Yield the responses to a stream of serialized WriteRequest messages.

    opened  gives the target for the first command
    count   is called with the length of each chunk that was written
    """
    try:
        first = await anext(aiter(requests), None)
        if first is None:
            return
        opened_by = first_command(first)
        is_summed = opened_by.HasField("crc32c")
        async with opened(opened_by) as target:
            checksum = _StreamChecksum(target)
            async for payload in requests:
                command, data = _parse(payload)
                if command is None:
                    if not data:
                        raise InvalidArgument("WriteBlock got an empty chunk.")
                    await target.write(data)
                    if is_summed:
                        checksum.add(data)
                    count(len(data))
                else:
                    _check_same(command, opened_by)
                    _check_position(command, target.position)
                    if is_summed and command.HasField("crc32c"):
                        require_sent(command.crc32c, checksum.value(), "a WriteBlock stream")
                    if command.HasField("fromBlock") and isinstance(target, FileTarget):
                        await target.copy(command.fromBlock)
                    if command.flush:
                        await target.flush()
                        yield pb.WriteResponse(offset=target.position, comparesChecksums=is_summed or None)
                del payload, data  # a stream that waits for its client holds no chunk
            content_hash = await target.commit()
            if content_hash:
                yield pb.WriteResponse(offset=target.position, contentHash=content_hash)
    except AlluxioError as error:
        raise for_stream(error) from error


def first_command(payload: bytes) -> Any:
    """Return the command in the first message of a stream. Raises InvalidArgument: it has none."""
    command, _ = _parse(payload)
    if command is None:
        raise InvalidArgument("WriteBlock got data before the command that names the block or file.")
    return command


def _parse(payload: bytes) -> tuple[Any | None, memoryview]:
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
