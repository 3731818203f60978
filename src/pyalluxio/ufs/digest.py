"""A quick digest of a file's bytes, by which the leader recognizes an object whose hash cannot be predicted.

A CRC alone would not do: all files of one length that end with their own CRC32C, as chunks of Zarr may, have the same.
"""

from __future__ import annotations

import zlib

import google_crc32c

from pyalluxio.ufs.interface import Condition, Ufs, UfsWriter

READ_BYTES = 1 << 20


class Digest(UfsWriter):
    """CRC32C and Adler-32 of the bytes that are written to it; it passes them on to `writer`, if there is one."""

    def __init__(self, writer: UfsWriter | None = None) -> None:
        self._writer = writer
        self._crc, self._adler = 0, 1

    def __str__(self) -> str:
        return f"{self._crc:08x}{self._adler:08x}"

    async def write(self, data: bytes | memoryview) -> None:
        self._crc, self._adler = google_crc32c.extend(self._crc, data), zlib.adler32(data, self._adler)
        if self._writer is not None:
            await self._writer.write(data)

    async def close(self, *, condition: Condition | None = None) -> None:
        """Do nothing: the writer belongs to the caller."""

    async def abort(self) -> None:
        """Do nothing."""


async def digest_of(ufs: Ufs, path: str) -> tuple[str, str | None]:
    """Read a stored file; return its digest, and the content hash of the version that was read."""
    digest = Digest()
    async with await ufs.open_reader(path) as reader:
        while data := await reader.read(READ_BYTES):
            await digest.write(data)
        return str(digest), reader.content_hash
