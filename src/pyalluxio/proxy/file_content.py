"""The bytes of exactly one version of a file, in pieces."""

from __future__ import annotations

from collections.abc import AsyncGenerator

from pyalluxio.client.copy.file_copy import ClusterRange
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.proxy.exchange import Pieces

PIECE_BYTES = 2 << 20


def source(fs: AsyncFileSystem, status: FileInfo, start: int, end: int) -> ClusterRange:
    """Return the bytes from `start` to `end` of a file that the user may read, as the source of a copy."""
    return ClusterRange(fs, status, start, end, PIECE_BYTES)


def pieces(fs: AsyncFileSystem, status: FileInfo, start: int, end: int) -> AsyncGenerator[bytes, None]:
    """Yield these bytes. Raises FileReplaced if they would be those of another version."""
    return source(fs, status, start, end).pieces()


def views(fs: AsyncFileSystem, status: FileInfo, start: int, end: int) -> Pieces:
    """As `pieces`, for a response: each one is valid only until the next is requested.

    Each long response has a buffer of its own, so no mistake can show the bytes of one user to another.
    """
    content = source(fs, status, start, end)
    return content.pieces() if end - start <= PIECE_BYTES else content.views(memoryview(bytearray(PIECE_BYTES)))
