"""Open files of asyncio programs: no buffer of their own, since the client has one."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextvars import Context
from typing import Any, Self

from fsspec.asyn import AbstractAsyncStreamedFile, AsyncFileSystem

from pyalluxio.client.append.files import AppendingFile, PendingBytes
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.client.write.discard_on_error import DiscardOnError
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.client.write.unclosed import Unclosed, end_unclosed, report_not_stored
from pyalluxio.fsspec.details import details_of
from pyalluxio.runtime.portable import at_fork

# A file is often dropped as the main coroutine returns, and `asyncio.run` would then cancel the task that stores it.
STORE_AFTER_S = 0.05


class _NewFile:
    """A writer as `unclosed.py` needs it: only its file holds this, so both are freed together."""

    def __init__(self, fs: AsyncFileSystem, writer: AsyncFileWriter) -> None:
        self._store = _LateStore(fs, writer, asyncio.get_running_loop())
        client = fs._clients.connected(self._store.loop)
        # Nothing here waits, so no thread has to be avoided.
        path = writer.status.path
        self.unclosed = Unclosed(path, writer.change, DiscardOnError(path), loop=self._store, owner=client)
        self.unclosed.follow(self, self._store)

    def close(self) -> None:
        self._store.schedule()

    def abandon(self) -> None:
        if not self._store.loop.is_closed():
            self._store.loop.call_soon_threadsafe(self._store.start, self._store.writer.abandon)

    def __del__(self) -> None:
        self.unclosed.dropped(self)


class _LateStore:
    """Completes a file that was not closed, on its loop: soon, or before that loop ends."""

    def __init__(self, fs: AsyncFileSystem, writer: AsyncFileWriter, loop: asyncio.AbstractEventLoop) -> None:
        self._fs = fs  # its client is closed when it is freed
        self.writer, self.loop = writer, loop
        self._task: asyncio.Task[None] | None = None

    def schedule(self) -> None:
        self.loop.call_soon_threadsafe(self.loop.call_later, STORE_AFTER_S, self.start, self.complete)
        _LATE[self] = None

    def start(self, work: Callable[[], Coroutine[Any, Any, None]]) -> asyncio.Task[None]:
        # With the caller's context, the deadline and the fallback of an unrelated call would apply.
        self._task = self._task or self.loop.create_task(work(), context=Context())
        return self._task

    async def complete(self) -> None:
        try:
            async with self.writer:
                pass
        except (Exception, asyncio.CancelledError) as error:
            report_not_stored(self.writer.status.path, error)
        finally:
            _LATE.pop(self, None)

    async def finish(self) -> None:
        await asyncio.wait([self.start(self.complete)])


_LATE: dict[_LateStore, None] = {}
at_fork(after_in_child=_LATE.clear)


async def store_before_loop_ends(client: object) -> None:
    """End the unclosed files of a client of the running loop."""
    end_unclosed(client)
    for store in list(_LATE):
        if store.loop is asyncio.get_running_loop():
            await store.finish()


def store_before_exit() -> None:
    """Wait for the unclosed files of loops that `asyncio.run` has not ended."""
    for store in list(_LATE):
        if store.loop.is_closed():
            report_not_stored(store.writer.status.path, RuntimeError("Its event loop is closed."))
        elif store.loop.is_running():
            asyncio.run_coroutine_threadsafe(store.finish(), store.loop).result()
        else:
            store.loop.run_until_complete(store.finish())


class AsyncAlluxioFile(AbstractAsyncStreamedFile):  # type: ignore[misc]
    """What `AlluxioFileSystem.open_async` returns; used by one task at a time."""

    closed: bool

    def __init__(self, fs: AsyncFileSystem, path: str, mode: str, core: AsyncFileReader | AsyncFileWriter) -> None:
        self._core = core
        self._details = details_of(core.status)
        super().__init__(fs, path, mode, size=core.status.length, cache_type="none")
        self._new = _NewFile(fs, core) if isinstance(core, AsyncFileWriter) else None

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
        try:
            count = await self._core.write(data)
        except BaseException:
            self._end()  # an error ends the writer
            raise
        self.loc += count
        return count

    async def flush(self, force: bool = False) -> None:
        """Do nothing: the client sends what it has when that is worth it."""

    async def close(self) -> None:
        """Complete a file that was written."""
        if not self.closed:
            self.closed = True
            self._end()
            await self._core.close()

    def _end(self) -> None:
        if self._new is not None:
            self._new.unclosed.closed()

    async def discard(self) -> None:
        """Drop what was written; a file that it was to replace stays."""
        if isinstance(self._core, AsyncFileWriter):
            self.closed = True
            self._end()
            await self._core.cancel()

    async def __aenter__(self) -> Self:
        await self._core.__aenter__()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *rest: object) -> None:
        self.closed = True
        self._end()
        await self._core.__aexit__(kind, *rest)

    def __del__(self) -> None:
        return  # fsspec would call `close` without awaiting it; `_NewFile` ends a file that was not closed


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
