"""Reads a block that has overflowed into the under storage, for a worker or for the master that persists its file.

Such a block may be the only copy, so its checksums are stored beside it. Those of official and older workers have none.
"""

from __future__ import annotations

from pyalluxio.errors import NoGoodCopy, UfsFileDoesNotExist
from pyalluxio.ufs.interface import Ufs, UfsReader
from pyalluxio.ufs.reserved_paths import CHECKSUMS_SUFFIX
from pyalluxio.wire.blocks.checksums import Checksums

RECORD_BYTES_MAX = 16 << 20  # enough for a block of nearly 64 GB


async def open_verified(ufs: Ufs, path: str, offset: int, length: int) -> UfsReader | None:
    """Open a range of a block, whose reads raise DataLoss instead of returning damage; None if it has no checksums."""
    try:
        async with await ufs.open_reader(path + CHECKSUMS_SUFFIX) as stored:
            checksums = Checksums.of_record(await stored.read(min(stored.file_bytes, RECORD_BYTES_MAX)))
    except UfsFileDoesNotExist:
        return None
    if checksums is None or offset + length > checksums.length_bytes:
        return None
    begin, end = checksums.pieces_around(offset, offset + length)
    return _VerifiedReader(await ufs.open_reader(path, begin, end - begin), checksums, path, offset, length)


class _VerifiedReader(UfsReader):
    """Reads whole pieces, and keeps the rest of the last one for the next call."""

    def __init__(self, source: UfsReader, checksums: Checksums, path: str, offset: int, length: int) -> None:
        self.file_bytes, self.content_hash = source.file_bytes, source.content_hash
        self._source = source
        self._checksums = checksums
        self._path = path
        self._position, self._end = offset, offset + length
        self._verified_until = checksums.pieces_around(offset, offset)[0]
        self._rest = b""  # the bytes before `_verified_until`

    async def read(self, length: int) -> bytes:
        length = min(length, self._end - self._position)
        begin, end = self._verified_until, self._checksums.pieces_around(0, self._position + length)[1]
        if end > begin:
            data = await self._source.read(end - begin)
            if len(data) < end - begin or not self._checksums.matches(begin, data):
                raise NoGoodCopy(
                    f"Bytes {begin} to {end} of {self._path} do not match their checksums, and {NoGoodCopy.MARKS[0]}. "
                    "Try again; if that recurs, write the file again."
                )
            self._rest, self._verified_until = self._rest + data, end
        start = len(self._rest) - (self._verified_until - self._position)
        data, self._rest = self._rest[start : start + length], self._rest[start + length :]
        self._position += length
        return data

    async def close(self) -> None:
        await self._source.close()
