"""Where the bytes of a file are while it is being written: in memory, staged on disk, or on their way to workers.

Each kind has the bytes from 0 to `length`. A gap before a write reads as zeros.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Iterator
from typing import TYPE_CHECKING

from pyalluxio.fuse.write.staging import Staged, Staging
from pyalluxio.runtime import system_calls

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.write.file_writer import AsyncFileWriter

FILE_BYTES_MAX = 8 << 20  # in memory
MOUNT_BYTES_MAX = 256 << 20
CHUNK_BYTES = 1 << 20


class Budget:
    """The memory that all files of a mount use, and their space on the local disk."""

    def __init__(self, staging: Staging) -> None:
        self.staging = staging
        self.used_bytes = 0

    def allows(self, length: int, new_length: int) -> bool:
        """Return whether a file in memory may have a new length."""
        if new_length <= length:
            return True
        return new_length <= FILE_BYTES_MAX and self.used_bytes + new_length - length <= MOUNT_BYTES_MAX


class InMemory:
    """A small file."""

    def __init__(self, budget: Budget) -> None:
        self._budget = budget
        self._data = bytearray()

    @property
    def length(self) -> int:
        return len(self._data)

    async def read(self, offset: int, count: int) -> bytes:
        return bytes(memoryview(self._data)[offset : offset + count])

    async def write(self, offset: int, data: bytes | memoryview) -> None:
        before = len(self._data)
        if offset > before:
            self._data += bytes(offset - before)
        self._data[offset : offset + len(data)] = data
        self._budget.used_bytes += len(self._data) - before

    async def cut(self, length: int) -> None:
        self._budget.used_bytes -= len(self._data) - length
        del self._data[length:]

    async def discard(self) -> None:
        await self.cut(0)

    @contextlib.contextmanager
    def as_file(self) -> Iterator[int]:
        """Give the descriptor of a file with these bytes."""
        with os.fdopen(system_calls.memfd_create("alluxio-copy"), "wb") as file:
            file.write(self._data)
            file.flush()
            yield file.fileno()


class Streamed:
    """A file that goes to the workers as it is written; it can only grow. Without a writer the bytes are dropped.

    One chunk is sent while the program produces the next, so an error is raised by a later write or by `complete`.
    """

    def __init__(self, writer: AsyncFileWriter | None) -> None:
        self._writer = writer
        self._gathered = bytearray()
        self._sending: asyncio.Task[int] | None = None
        self.length = 0

    async def write(self, offset: int, data: bytes | memoryview) -> None:
        if self._writer is None:
            self.length = max(self.length, offset + len(data))
            return
        assert offset >= self.length
        while self.length < offset:
            await self._append(bytes(min(CHUNK_BYTES, offset - self.length)))
        await self._append(data)

    async def catch_up(self, content: Local, end: int) -> None:
        """Send the bytes of local content that the stream lacks, up to `end`."""
        async for chunk in chunks(content, self.length, end):
            await self.write(self.length, chunk)

    async def make_room(self, offset: int, count: int) -> None:
        """Wait for the workers now, so that a write of `count` bytes at this offset will not have to."""
        if offset > self.length:
            await self.write(offset, b"")
        if len(self._gathered) + count >= CHUNK_BYTES:
            await self._sent()

    @property
    def file_id(self) -> int | None:
        """The id of the file that is being written."""
        return None if self._writer is None else self._writer.status.file_id

    async def flush(self) -> None:
        """Wait until the workers have everything; the file stays incomplete."""
        await (await self._drained()).flush()

    async def complete(self, length: int) -> FileInfo:
        """Complete the file with this length; return the status with which it was created."""
        await self.write(length, b"")
        async with await self._drained() as writer:
            return writer.status

    async def discard(self) -> None:
        sending, self._sending = self._sending, None
        writer, self._writer = self._writer, None
        if sending is not None:
            await asyncio.gather(sending, return_exceptions=True)  # its result no longer matters
        if writer is not None:
            await writer.cancel()

    async def _append(self, data: bytes | memoryview) -> None:
        assert self._writer is not None
        self.length += len(data)
        chunk: bytes | bytearray | memoryview = data
        if self._gathered or len(data) < CHUNK_BYTES:
            self._gathered += data
            if len(self._gathered) < CHUNK_BYTES:
                return
            chunk, self._gathered = self._gathered, bytearray()
        await self._sent()
        self._sending = asyncio.create_task(self._writer.write(chunk))

    async def _drained(self) -> AsyncFileWriter:
        assert self._writer is not None
        await self._sent()
        gathered, self._gathered = self._gathered, bytearray()
        await self._writer.write(gathered)
        return self._writer

    async def _sent(self) -> None:
        sending, self._sending = self._sending, None
        if sending is not None:
            await sending


Local = InMemory | Staged
Content = Local | Streamed


async def taken_over(budget: Budget, descriptor: int, length: int) -> Local:
    """Return the content of a file that `as_file` has given an earlier process. The descriptor stays the caller's."""
    if length > FILE_BYTES_MAX:
        return Staged.taken_over(budget.staging, os.dup(descriptor), length)
    content = InMemory(budget)
    await content.write(0, (await asyncio.to_thread(os.pread, descriptor, length, 0)).ljust(length, b"\0"))
    return content


async def chunks(content: Local, start: int, end: int) -> AsyncIterator[bytes | memoryview]:
    """Yield a range of bytes in parts; beyond the content's length they are zeros."""
    for offset in range(start, end, CHUNK_BYTES):
        count = min(CHUNK_BYTES, end - offset)
        view = content.view(offset, count) if isinstance(content, Staged) else None
        yield view or (await content.read(offset, count)).ljust(count, b"\0")
