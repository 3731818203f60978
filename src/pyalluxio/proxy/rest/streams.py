"""The open files of REST clients in one process. A stream's id names that process; see `other_processes.py`."""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from typing import Protocol

from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import AlluxioError, FailedPrecondition, Internal, ResourceExhausted
from pyalluxio.proxy.file_content import PIECE_BYTES
from pyalluxio.proxy.users import Account, Users
from pyalluxio.wire.auth.users import text_of

log = logging.getLogger(__name__)

PROCESSES_MAX = 64
STREAMS_MAX = 1024
# In secure mode. A stream may also keep a client open, so this is well below `users.CLIENTS_MAX`.
STREAMS_OF_USER_MAX = 256
_ID_MAX = (1 << 31) - 1  # Java clients take an int

File = AsyncFileReader | AsyncFileWriter


class Calls(Protocol):
    """The streams of one process: this one, or another. `user` is the result of `owner_of`."""

    def read(self, stream_id: int, user: str) -> AsyncGenerator[bytes, None]: ...
    async def write(self, stream_id: int, user: str, pieces: AsyncIterator[bytes]) -> int: ...
    async def close(self, stream_id: int, user: str) -> None: ...


def process_of(stream_id: int) -> int:
    """Return the number of the process that has a stream."""
    return stream_id % PROCESSES_MAX


def owner_of(account: Account) -> str:
    """Return to whom a stream belongs: to a user, with the limits of the credential that has opened it."""
    return text_of(account.user)


def missing(stream_id: int) -> AlluxioError:
    """Return the error for an unknown stream, which begins like that of 2.9."""
    return Internal(
        f"stream does not exist: {stream_id} was closed, idle for too long, or is of another user or proxy."
    )


@dataclass(slots=True)
class _Stream:
    file: File
    account: Account
    client: AsyncExitStack  # keeps the user's client open
    is_busy: bool = False
    expiry: asyncio.TimerHandle | None = field(default=None)


class Streams:
    """A file that is written is complete after `close`. If its stream ends in any other way, it is discarded."""

    def __init__(self, users: Users, process: int, idle_s: float) -> None:
        self.process = process
        self._users = users
        self._idle_s = idle_s
        self._streams: dict[int, _Stream] = {}
        self._ending = BackgroundTasks()

    async def open(self, account: Account, opening: Callable[[AsyncFileSystem], Awaitable[File]]) -> int:
        """Return the id of a new stream."""
        if len(self._streams) >= STREAMS_MAX:
            raise ResourceExhausted(f"This process of the proxy has {STREAMS_MAX} open streams, its limit: close some.")
        own = (each for each in self._streams.values() if each.account.user == account.user)
        if account.identity.method and sum(1 for _ in own) >= STREAMS_OF_USER_MAX:
            raise ResourceExhausted(f"{account.user} has {STREAMS_OF_USER_MAX} open streams, the limit: close some.")
        async with AsyncExitStack() as client:
            file = await opening(await client.enter_async_context(self._users.client(account)))
            stream_id = 0
            while not stream_id or stream_id in self._streams:
                stream_id = secrets.randbelow(_ID_MAX // PROCESSES_MAX) * PROCESSES_MAX + self.process
            stream = self._streams[stream_id] = _Stream(file, account, client.pop_all())
        self._expire_later(stream_id, stream)
        return stream_id

    async def read(self, stream_id: int, user: str) -> AsyncGenerator[bytes, None]:
        """Yield the rest of a file. If that is interrupted, the stream ends: a second read would skip bytes."""
        async with self._used(stream_id, user, AsyncFileReader) as file:
            assert isinstance(file, AsyncFileReader)
            while data := await file.read(PIECE_BYTES):
                yield data

    async def write(self, stream_id: int, user: str, pieces: AsyncIterator[bytes]) -> int:
        """Append to a file, and return the number of bytes. If that is interrupted, the file is discarded."""
        count = 0
        async with self._used(stream_id, user, AsyncFileWriter) as file:
            assert isinstance(file, AsyncFileWriter)
            async for piece in pieces:
                count += await file.write(piece)
        return count

    async def close(self, stream_id: int, user: str) -> None:
        async with self._used(stream_id, user, object) as file:
            async with file:
                pass
            self._end(stream_id)

    async def close_all(self) -> None:
        """Discard what is open."""
        for stream_id in list(self._streams):
            self._end(stream_id)
        await asyncio.gather(*self._ending)

    @asynccontextmanager
    async def _used(self, stream_id: int, user: str, kind: type) -> AsyncIterator[File]:
        stream = self._streams.get(stream_id)
        if stream is None or owner_of(stream.account) != user or not isinstance(stream.file, kind):
            raise missing(stream_id)
        if stream.is_busy:
            raise FailedPrecondition(f"Stream {stream_id} is in another call: wait for its answer.")
        stream.is_busy = True
        if stream.expiry is not None:
            stream.expiry.cancel()
        try:
            yield stream.file
        except BaseException:
            self._end(stream_id)
            raise
        stream.is_busy = False
        if stream_id in self._streams:
            self._expire_later(stream_id, stream)

    def _expire_later(self, stream_id: int, stream: _Stream) -> None:
        def expire() -> None:
            log.warning("The stream of %s was idle for %g s, and is dropped", stream.file.status.path, self._idle_s)
            self._end(stream_id)

        stream.expiry = asyncio.get_running_loop().call_later(self._idle_s, expire)

    def _end(self, stream_id: int) -> None:
        stream = self._streams.pop(stream_id, None)
        if stream is not None:
            if stream.expiry is not None:
                stream.expiry.cancel()
            self._ending.start(_discard(stream), "discard-stream")


async def _discard(stream: _Stream) -> None:
    async with stream.client:
        try:
            await (stream.file.cancel() if isinstance(stream.file, AsyncFileWriter) else stream.file.close())
        except AlluxioError as error:
            log.warning("The stream of %s did not end cleanly: %s", stream.file.status.path, error)
