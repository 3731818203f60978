"""A quick digest of a file's bytes, by which the leader recognizes an object whose hash cannot be predicted.

A CRC alone would not do: all files of one length that end with their own CRC32C, as chunks of Zarr may, have the same.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable

import google_crc32c

from pyalluxio.runtime.crc import joined
from pyalluxio.ufs.interface import Condition, Ufs, UfsReader, UfsWriter

READ_BYTES = 1 << 20
_ADLER_MODULUS = 65521


class Digest(UfsWriter):
    """CRC32C and Adler-32 of the bytes that are written to it; it passes them on to `writer`, if there is one.

    start  the position of the first of them in a file whose earlier bytes the storage has copied
    """

    def __init__(self, writer: UfsWriter | None = None, *, start: int = 0) -> None:
        self._writer = writer
        self.start = self.end = start
        self.crc32c, self._adler = 0, 1

    @classmethod
    def parse(cls, text: str, length_bytes: int) -> Digest:
        """Return the digest with this text, of a whole file."""
        digest = cls()
        digest.crc32c, digest._adler, digest.end = int(text[:8], 16), int(text[8:], 16), length_bytes
        return digest

    @classmethod
    def of_bytes(cls, data: bytes) -> Digest:
        """Return the digest of a whole file."""
        digest = cls()
        digest._add(data)
        return digest

    @classmethod
    def of_all(cls, parts: Iterable[Digest]) -> Digest:
        """Return the digest of several whole files, one after the other."""
        whole, low, high = cls(), 1, 0
        for part in parts:
            # The low half of an Adler-32 is one more than the sum of all bytes, and the high half sums its values.
            high = (high + (part._adler >> 16) + part.end * (low - 1)) % _ADLER_MODULUS
            low = (low + (part._adler & 0xFFFF) - 1) % _ADLER_MODULUS
            whole.crc32c, whole.end = joined(whole.crc32c, part.crc32c, part.end), whole.end + part.end
        whole._adler = high << 16 | low
        return whole

    def __str__(self) -> str:
        return f"{self.crc32c:08x}{self._adler:08x}" + (f"@{self.start}" if self.start else "")

    def _add(self, data: bytes | memoryview) -> None:
        self.crc32c, self._adler = google_crc32c.extend(self.crc32c, data), zlib.adler32(data, self._adler)
        self.end += len(data)

    async def write(self, data: bytes | memoryview) -> None:
        self._add(data)
        if self._writer is not None:
            await self._writer.write(data)

    async def close(self, *, condition: Condition | None = None) -> None:
        """Do nothing: the writer belongs to the caller."""

    async def abort(self) -> None:
        """Do nothing."""


def start_of(digest: str) -> int:
    """Return the position from which a digest describes its file."""
    return int(digest.partition("@")[2] or 0)


async def digest_of(ufs: Ufs, path: str, start: int = 0) -> tuple[str, str | None]:
    """Read a stored file; return its digest, and the content hash of the version that was read."""
    return await digest_from(await ufs.open_reader(path, start), start)


async def digest_from(reader: UfsReader, start: int) -> tuple[str, str | None]:
    """Like `digest_of`, for a reader at `start`, which it closes."""
    digest = Digest(start=start)
    async with reader:
        while data := await reader.read(READ_BYTES):
            await digest.write(data)
        return str(digest), reader.content_hash
