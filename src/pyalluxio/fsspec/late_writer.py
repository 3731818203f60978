"""A file whose creation waits for a moment, so that the worker of its path can store it if it is small and closed soon.

Rule 1: only a folder that has just taken a file of this client allows that. So a wrong path fails at `open`.
        Files that are opened together with the first one wait for its creation.
Rule 2: the file is created by its first full block, after WAIT_S, or before its file system deletes or moves anything.
        From then on it is a file like any other, which a deletion, a rename or an unmount ends.
"""

from __future__ import annotations

import asyncio
from enum import Enum
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from pyalluxio.client.write.file_writer import AsyncFileWriter, warn_of_discard
from pyalluxio.client.write.whole_file import write_whole
from pyalluxio.client.write.write_order import Change
from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.errors import InvalidArgument
from pyalluxio.schemes import is_bucket

if TYPE_CHECKING:
    from pyalluxio.client.file_system import AsyncFileSystem

WAIT_S = 0.25
_PLAIN_OPTIONS = frozenset({"overwrite", "recursive", "write_type"})

# By client, the writers whose file does not exist yet.
_uncreated: WeakKeyDictionary[AsyncFileSystem, set[LateWriter]] = WeakKeyDictionary()


async def open_file(fs: AsyncFileSystem, path: str, options: dict[str, Any]) -> AsyncFileWriter | LateWriter:
    """Return the writer of a new file; `options` are those of `create_file`."""
    path = fs._new_path(path)
    changes = fs.owned_changes
    is_plain = options.get("overwrite") and options.keys() <= _PLAIN_OPTIONS
    if not (is_plain and await changes.may_write(path, options.get("write_type"))):
        return await fs.create_file(path, **options)
    if not changes.is_writable(path) and not await changes.wait_for_first_write(path):
        with changes.first_write(path):
            return await _create_now(fs, path, options)
    return LateWriter(fs, path, options) if changes.is_writable(path) else await _create_now(fs, path, options)


async def _create_now(fs: AsyncFileSystem, path: str, options: dict[str, Any]) -> AsyncFileWriter:
    """Create a file, and learn from it whether the next ones in its folder may wait."""
    writer = await fs.create_file(path, **options)
    if is_bucket(writer.status.ufs_path):
        fs.owned_changes.note_writable(path)
    else:
        fs.owned_changes.note_unfit(path)
    return writer


async def create_all(fs: AsyncFileSystem) -> None:
    """Create the waiting files of a client. Their own writers report any error."""
    if writers := _uncreated.get(fs):
        await asyncio.wait([writer.creation() for writer in list(writers)])


async def write_all(
    fs: AsyncFileSystem, writer: AsyncFileWriter | LateWriter, data: memoryview, options: dict[str, Any]
) -> None:
    """Store a file that has got no bytes yet. All of it is at hand, so it is written again if a worker fails."""

    async def fill(file: AsyncFileWriter) -> None:
        file.expect(len(data))
        await file.write(data)

    if isinstance(writer, LateWriter) and writer.is_waiting:
        await writer.store(data)
    else:
        await write_whole(fs, await writer.created() if isinstance(writer, LateWriter) else writer, fill, **options)


class State(Enum):
    """Of a late writer; the values are the words of its error message."""

    WAITING = "waiting"
    CREATED = "created"  # or about to be
    STORED = "closed"
    CANCELLED = "cancelled"


class LateWriter:
    """It has the methods of a writer that an open file needs. Call them on the client's event loop."""

    _creation: asyncio.Future[AsyncFileWriter]

    def __init__(self, fs: AsyncFileSystem, path: str, options: dict[str, Any]) -> None:
        self.change = Change(fs.context, path)
        self._fs = fs
        self._path = path
        self._options = options
        self._state = State.WAITING
        self._timer = asyncio.get_running_loop().call_later(WAIT_S, self.creation)
        self._uncreated = _uncreated.setdefault(fs, set())
        self._uncreated.add(self)

    @property
    def is_waiting(self) -> bool:
        return self._state is State.WAITING

    def creation(self) -> asyncio.Future[AsyncFileWriter]:
        """Begin to create the file, unless that has begun. Raises InvalidArgument: the file has ended."""
        if self.is_waiting:
            self._state = State.CREATED
            self._timer.cancel()
            self._creation = quiet_task(self._create())
        if self._state is not State.CREATED:
            raise InvalidArgument(f"{self._path} cannot be written: it is {self._state.value}.")
        return self._creation

    async def created(self) -> AsyncFileWriter:
        """Return the writer of the created file. Raises the error of its creation, also in later calls."""
        return await shield(self.creation())

    async def store(self, data: memoryview) -> None:
        """Store a waiting file with this content."""
        self._end(State.STORED)
        with self.change.continued():
            await self._fs.write_bytes(self._path, data, **self._options)

    async def write(self, data: memoryview) -> None:
        await (await self.created()).write(data)

    async def close(self) -> None:
        if self._state in (State.WAITING, State.CREATED):
            await (await self.created()).close()

    async def cancel(self) -> None:
        if self.is_waiting:
            self._end(State.CANCELLED)
        elif (writer := await self._existing()) is not None:
            await writer.cancel()

    async def abandon(self) -> None:
        """Discard a file that the program did not close."""
        if self.is_waiting:
            self._end(State.CANCELLED)
            warn_of_discard(self._path)
        elif (writer := await self._existing()) is not None:
            await writer.abandon()

    async def _create(self) -> AsyncFileWriter:
        try:
            with self.change.continued():
                return await self._fs.create_file(self._path, **self._options)
        finally:
            self._uncreated.discard(self)

    async def _existing(self) -> AsyncFileWriter | None:
        if self._state is not State.CREATED:
            return None
        await asyncio.wait([self._creation])
        return None if self._creation.cancelled() or self._creation.exception() else self._creation.result()

    def _end(self, state: State) -> None:
        self._state = state
        self._timer.cancel()
        self._uncreated.discard(self)
