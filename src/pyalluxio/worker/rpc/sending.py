"""The stream of ReadBlock, whatever the source of its bytes.

Rules of the stream (client = official or Python):

1. The first message is the request; later ones are acknowledgements, which are received and ignored.
2. Chunks are never empty and never exceed the request in sum. HTTP/2 flow control paces them: one chunk is in flight
   here, the window holds the rest, so a client that stops reading holds back its own stream only.
3. A client may half-close early: the stream then ends with OK and the block is unlocked.
4. A worker that makes a replica asks for the checksum of all chunks, which follows the last one.
5. A Python reader passes each chunk on at once, so it asks for a checksum with each of them.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager
from typing import Any, Protocol

from pyalluxio.errors import AlluxioError, InvalidArgument
from pyalluxio.wire.blocks.checksums import crc32c
from pyalluxio.wire.blocks.frames import data_and_checksum
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker.disk.block_io import ReadFile
from pyalluxio.worker.rpc.stream_calls import check_block_id, for_stream

CHUNK_BYTES_DEFAULT = 1 << 20


class Source(Protocol):
    """The bytes of one request."""

    async def response(self, length_max: int, *, is_summed: bool) -> bytes:
        """Return a ReadResponse with the next bytes, and their checksum if `is_summed`; b"" at the end."""

    async def finish(self) -> None:
        """Do what is due after the last byte was sent."""


class FileRange:
    """A source in the file of a block."""

    def __init__(self, file: ReadFile, begin: int, end: int) -> None:
        self.file = file
        self.begin = begin
        self.end = end
        self.sent_bytes = 0

    async def response(self, length_max: int, *, is_summed: bool) -> bytes:
        position = self.begin + self.sent_bytes
        length = min(length_max, self.end - position)
        if length <= 0:
            return b""
        response = await self.file.response(position, length, is_summed=is_summed)
        self.sent_bytes += length
        return response

    async def finish(self) -> None:
        """Do nothing: the block is here already."""


async def send_block(
    requests: AsyncIterator[Any],
    opened: Callable[[Any], AbstractAsyncContextManager[Source]],
    chunk_bytes_max: int,
    at_once: Callable[[Any], bytes | None],
) -> AsyncIterator[bytes]:
    """Yield the responses of a stream; `opened` gives the source for its request.

    at_once  returns the response to a request for one chunk, if that is a hit which needs no wait
    """
    first = await anext(aiter(requests), None)
    if first is None:
        return
    client_is_done: asyncio.Task[None] | None = None
    try:
        check_request(first)
        chunk = chunk_bytes(first, chunk_bytes_max)
        if first.length > chunk:  # a reply of one chunk is sent before the client could cancel it
            client_is_done = asyncio.create_task(_take_acknowledgements(requests))
        elif (hit := at_once(first)) is not None:
            yield hit
            return
        crc = 0 if first.wantsChecksum else None
        async with opened(first) as source:
            while response := await source.response(chunk, is_summed=first.wantsChunkChecksums):
                if client_is_done is not None and client_is_done.done():
                    client_is_done.result()  # an error of the request stream ends this one too
                    return
                if crc is not None:
                    crc = crc32c(data_and_checksum(response)[0], crc)
                yield response
                del response  # the next one uses its memory
            if crc is not None:
                yield pb.ReadResponse(crc32c=crc).SerializeToString()
            await source.finish()
    except AlluxioError as error:
        raise for_stream(error) from error
    finally:
        if client_is_done is not None:
            client_is_done.cancel()


def chunk_bytes(request: Any, chunk_bytes_max: int) -> int:
    """Return the size of the chunks that answer a request."""
    return int(min(request.chunk_size if request.chunk_size > 0 else CHUNK_BYTES_DEFAULT, chunk_bytes_max))


def check_request(request: Any) -> None:
    """Raise InvalidArgument unless a ReadRequest names a valid range."""
    check_block_id(request.block_id, "ReadBlock")
    if request.offset < 0 or request.length <= 0 or request.open_ufs_block_options.offset_in_file < 0:
        raise InvalidArgument(
            f"ReadBlock requests block {request.block_id}, offset {request.offset}, length {request.length}; "
            f"{request.open_ufs_block_options.offset_in_file} in the file; the length must be above 0, and offsets not "
            "negative."
        )


async def _take_acknowledgements(requests: AsyncIterator[Any]) -> None:
    async for _ in requests:
        pass
