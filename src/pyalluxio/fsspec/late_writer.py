"""A file that is opened without a call to the master, so that the worker of its path can store it if it stays small.

Only a folder that has just taken a file of this client allows that. So `open` still reports a missing permission.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from enum import Enum
from typing import TYPE_CHECKING, Any

from pyalluxio.client.write.file_writer import AsyncFileWriter, warn_of_discard
from pyalluxio.client.write.write_order import Change
from pyalluxio.errors import InvalidArgument
from pyalluxio.schemes import is_bucket

if TYPE_CHECKING:
    from pyalluxio.client.file_system import AsyncFileSystem

_PLAIN_OPTIONS = frozenset({"overwrite", "recursive", "write_type"})


async def open_file(fs: AsyncFileSystem, path: str, options: dict[str, Any]) -> AsyncFileWriter | LateWriter:
    """Return the writer of a new file; `options` are those of `create_file`."""
    path = fs._new_path(path)
    is_plain = options.get("overwrite") and options.keys() <= _PLAIN_OPTIONS
    if is_plain and await fs.owned_changes.expects_to_write(path, options.get("write_type")):
        return LateWriter(fs, path, options)
    writer = await fs.create_file(path, **options)
    if is_plain and is_bucket(writer.status.ufs_path):
        fs.owned_changes.note_writable(path)
    return writer


class State(Enum):
    """Of a late writer."""

    WAITING = "waiting"
    CREATED = "created"
    STORED = "closed"
    DROPPED = "cancelled"  # also by an error, after which a part of the file would be missing


class LateWriter:
    """It creates its file with the first `write`. A caller that has all bytes at once calls `write_all` instead."""

    _created: AsyncFileWriter

    def __init__(self, fs: AsyncFileSystem, path: str, options: dict[str, Any]) -> None:
        self.change = Change(fs.context, path)
        self._fs = fs
        self._path = path
        self._options = options
        self._state = State.WAITING

    async def write_all(self, data: memoryview) -> None:
        """Store the file with this content."""
        with self._leaving_for(State.STORED):
            await self._fs.write_bytes(self._path, data, **self._options)

    async def write(self, data: memoryview) -> None:
        if self._state is not State.CREATED:
            with self._leaving_for(State.CREATED):
                self._created = await self._fs.create_file(self._path, **self._options)
        await self._created.write(data)

    async def close(self) -> None:
        if self._state is State.CREATED:
            await self._created.close()
        elif self._state is State.WAITING:
            await self.write_all(memoryview(b""))

    async def cancel(self) -> None:
        if self._state is State.CREATED:
            await self._created.cancel()
        elif self._state is State.WAITING:
            self._state = State.DROPPED

    async def abandon(self) -> None:
        """Discard a file that the program did not close."""
        if self._state is State.CREATED:
            await self._created.abandon()
        elif self._state is State.WAITING:
            self._state = State.DROPPED
            warn_of_discard(self._path)

    @contextmanager
    def _leaving_for(self, state: State) -> Iterator[None]:
        """Surround the one call that ends the waiting."""
        if self._state is not State.WAITING:
            raise InvalidArgument(f"{self._path} cannot be written: it is {self._state.value}.")
        self._state = State.DROPPED
        with self.change.continued():
            yield
        self._state = state
