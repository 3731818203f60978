"""Reads a whole file, and compares it with the checksum that its storage has.

It is for a server that passes the bytes on without caching them. If the checksum itself may be wrong, the file is read
again after a mismatch. Other bytes prove that a transfer was damaged; the same bytes are what the storage has.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial

from pyalluxio.errors import UfsError
from pyalluxio.obs.log import once
from pyalluxio.ufs.checksums import Checksum, RunningSum
from pyalluxio.ufs.interface import Ufs, UfsReader

log = logging.getLogger(__name__)

READ_BYTES = 1 << 20

Reopen = Callable[[], Awaitable[UfsReader | None]]


async def open_checked(ufs: Ufs, path: str) -> UfsReader:
    """Open a file at its start. If it arrives damaged, the read of its last bytes raises UfsError instead.

    In a bucket this takes one more request than `open_reader`.
    """
    stored = await ufs.checksums(path)
    reader = await ufs.open_reader(path)
    if stored is None or stored.best is None or stored.content_hash != reader.content_hash:
        return reader
    return CheckedReader(path, reader, stored.best, partial(ufs.open_reader, path))


class CheckedReader(UfsReader):
    """A reader of a whole file, which raises UfsError in place of its last bytes if the file has arrived damaged.

    reopen  opens the file for a second read; None if a mismatch is final
    """

    def __init__(self, path: str, reader: UfsReader, expected: Checksum, reopen: Reopen | None) -> None:
        self.file_bytes, self.content_hash = reader.file_bytes, reader.content_hash
        self.is_own_hash = reader.is_own_hash
        self._reopen = reopen
        self._path = path
        self._reader = reader
        self._expected = expected
        self._running = RunningSum(expected.algorithm)
        self._left_bytes = reader.file_bytes

    async def read(self, length: int) -> bytes:
        data = await self._reader.read(length)
        await asyncio.to_thread(self._running.add, data)
        self._left_bytes -= len(data)
        if data and not self._left_bytes and self._running.value != self._expected.value:
            await self._require_same_again()
        return data

    async def _require_same_again(self) -> None:
        if await self._value_of_second_read() != self._running.value:
            raise UfsError(
                f"{self._path} was damaged on its way from the under storage. Try again; if that recurs, check the "
                "network, and any proxy before the storage."
            )
        once(log, logging.WARNING, "An under storage reports checksums that are not those of its files.")

    async def _value_of_second_read(self) -> str | None:
        if self._reopen is None or (reader := await self._reopen()) is None:
            return None
        again = RunningSum(self._expected.algorithm)
        async with reader:
            while data := await reader.read(READ_BYTES):
                await asyncio.to_thread(again.add, data)
        return again.value

    async def close(self) -> None:
        await self._reader.close()
