"""The bytes of exactly one version of a file, in pieces, and the response that carries them."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing

from pyalluxio.client.copy.file_copy import ClusterRange
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.proxy.exchange import Exchange

PIECE_BYTES = 2 << 20


def source(fs: AsyncFileSystem, status: FileInfo, start: int, end: int) -> ClusterRange:
    """Return the bytes from `start` to `end` of a file that the user may read, as the source of a copy."""
    return ClusterRange(fs, status, start, end, PIECE_BYTES)


def pieces(fs: AsyncFileSystem, status: FileInfo, start: int, end: int) -> AsyncGenerator[bytes, None]:
    """Yield these bytes. Raises FileReplaced if they would be those of another version."""
    return source(fs, status, start, end).pieces()


async def send(
    exchange: Exchange, code: int, headers: Mapping[str, str], content: AsyncGenerator[bytes, None], length: int
) -> None:
    """Answer with `length` bytes. The first piece is read before the head is sent, so most errors can be reported."""
    async with aclosing(content):
        first = await anext(content, b"")
        await exchange.begin(code, {**headers, "content-length": str(length)})
        await exchange.send(first, is_last=len(first) == length)
        if len(first) < length:
            await exchange.send_all(content)
