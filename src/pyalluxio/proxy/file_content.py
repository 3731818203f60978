"""The bytes of exactly one version of a file, in pieces, and the response that carries them."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.read.file_reader import AsyncFileReader, FileReplaced, has_other_content
from pyalluxio.proxy.exchange import Exchange

PIECE_BYTES = 2 << 20
# Up to this length, a range is requested exactly. For a longer one, workers read ahead to the end of each block.
EXACT_BYTES_MAX = 16 << 20


async def pieces(fs: AsyncFileSystem, status: FileInfo, start: int, end: int) -> AsyncGenerator[bytes, None]:
    """Yield the bytes from `start` to `end` of a file that the user may read.

    Raises:   FileReplaced: they would be those of another version.
    """
    if start >= end:
        return
    async with await fs.open_file(status.path, status=status, is_checked=True) as reader:
        if len(status.blocks) == 1:
            reader.open_now()
        is_exact = end - start <= EXACT_BYTES_MAX and end < status.length
        reader.seek(start)
        for at in range(start, end, PIECE_BYTES):
            size = min(PIECE_BYTES, end - at)
            data = await (reader.pread(at, size) if is_exact else reader.read(size))
            _require_same(status, reader)
            yield data


def _require_same(status: FileInfo, reader: AsyncFileReader) -> None:
    """A reader that has returned nothing yet goes on with a new version by itself."""
    if reader.version is not status and has_other_content(status, reader.version):
        raise FileReplaced(status, reader.version)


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
