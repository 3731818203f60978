"""Open files of asyncio programs: no buffer of their own, since the client has one."""

from __future__ import annotations

from typing import Any, Self

from fsspec.asyn import AbstractAsyncStreamedFile, AsyncFileSystem

from pyalluxio.client.append.files import AppendingFile, PendingBytes
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.fsspec.details import details_of


class AsyncAlluxioFile(AbstractAsyncStreamedFile):  # type: ignore[misc]
    """What `AlluxioFileSystem.open_async` returns; used by one task at a time."""

    closed: bool

    def __init__(self, fs: AsyncFileSystem, path: str, mode: str, core: AsyncFileReader | AsyncFileWriter) -> None:
        self._core = core
        self._details = details_of(core.status)
        super().__init__(fs, path, mode, size=core.status.length, cache_type="none")

    async def read(self, length: int = -1) -> bytes:
        """Return up to `length` bytes, all that is left if negative; fewer only at the end of the file."""
        if not isinstance(self._core, AsyncFileReader):
            raise ValueError(f"{self.path} is open for writing.")
        if self._core.tell() != self.loc:
            self._core.seek(self.loc)
        data = await self._core.read(length)
        self.loc += len(data)
        return data

    async def write(self, data: Any) -> int:
        """Append bytes."""
        if not isinstance(self._core, AsyncFileWriter):
            raise ValueError(f"{self.path} is open for reading.")
        count = await self._core.write(data)
        self.loc += count
        return count

    async def flush(self, force: bool = False) -> None:
        """Do nothing: the client sends what it has when that is worth it."""

    async def close(self) -> None:
        """Complete a file that was written."""
        if not self.closed:
            self.closed = True
            await self._core.close()

    async def discard(self) -> None:
        """Drop what was written; a file that it was to replace stays."""
        if isinstance(self._core, AsyncFileWriter):
            self.closed = True
            await self._core.cancel()

    async def __aenter__(self) -> Self:
        await self._core.__aenter__()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *rest: object) -> None:
        self.closed = True
        await self._core.__aexit__(kind, *rest)

    def __del__(self) -> None:
        return  # the loop may have ended; what was not closed is not completed


class AsyncAppendingFile(AbstractAsyncStreamedFile):  # type: ignore[misc]
    """What `open_async` returns for mode `ab`: `flush` and `close` append what was written, in one piece."""

    closed: bool

    def __init__(self, fs: AsyncFileSystem, log: AppendingFile, pending: PendingBytes) -> None:
        super().__init__(fs, log.path, "ab")
        self._log = log  # flushes `pending` on fsspec's own loop if this file is never closed
        self._pending, self.loc = pending, pending.position

    async def write(self, data: Any) -> int:
        if self.closed:
            raise ValueError(f"{self.path} cannot be written: it is closed.")
        count = self._pending.write(data)
        self.loc += count
        return count

    async def flush(self, force: bool = False) -> None:
        await self._pending.flush()

    async def close(self) -> None:
        try:
            await self.flush()
        finally:
            await self.discard()

    async def discard(self) -> None:
        """Drop what was written since the last `flush`."""
        self.closed = True
        self._log.cancel()

    def __del__(self) -> None:
        return  # the loop may have ended
