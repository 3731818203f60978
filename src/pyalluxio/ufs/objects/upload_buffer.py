"""Holds the bytes of uploads to object stores until they are sent, within one memory limit for the whole process.

A part can only be sent when it is complete, and its writer may take hours to complete it. So a writer never waits for
memory that other writers hold: one program that writes many files in turns would wait for itself. Instead, a buffer
that finds no memory continues in a temporary file. A quarter of the limit is kept for reading such buffers back while
they are sent; that memory is worth waiting for, because only the network holds it.
"""

from __future__ import annotations

import asyncio
import hashlib
import itertools
import tempfile
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from io import BytesIO
from typing import BinaryIO, Final

from pyalluxio.errors import ResourceExhausted
from pyalluxio.ufs.interface import ConditionFailed

PROPERTY: Final = "alluxio.underfs.object.store.upload.memory.max"
FOLDERS: Final = "alluxio.tmp.dirs"
BYTES_MAX: Final = 512 << 20
HASHED_AT_ONCE_BYTES = 64 << 10  # quicker than a switch to a thread


class UploadMemory:
    """The limit, and what the buffers hold of it."""

    def __init__(self) -> None:
        self.buffered_bytes = self.loaded_bytes = 0
        self.spare_bytes = 0
        self.spares: dict[SpareParts, None] = {}  # oldest first
        self._waiting: deque[asyncio.Event] = deque()
        self.configure(BYTES_MAX, ())

    def configure(self, bytes_max: int, folders: Sequence[str]) -> None:
        """Set the limit, and the folders that take the temporary files in turn; without any, the system's."""
        self.loaded_bytes_max = bytes_max // 4
        self.buffered_bytes_max = bytes_max - self.loaded_bytes_max
        self.folders: Iterator[str | None] = itertools.cycle(list(folders) or [None])

    @asynccontextmanager
    async def loading(self, length: int) -> AsyncIterator[None]:
        """Hold memory for a buffer that is read back, after those that asked earlier. An oversized one goes alone."""
        turn = asyncio.Event()
        self._waiting.append(turn)
        try:
            while self._waiting[0] is not turn or 0 < self.loaded_bytes > self.loaded_bytes_max - length:
                turn.clear()
                await turn.wait()
        finally:
            self._waiting.remove(turn)
            self._wake()
        self.loaded_bytes += length
        try:
            yield
        finally:
            self.loaded_bytes -= length
            self._wake()

    def drop_spares(self) -> None:
        """Free spare parts until they only use memory that no buffer needs."""
        while self.spares and self.buffered_bytes + self.spare_bytes > self.buffered_bytes_max:
            next(iter(self.spares)).discard()

    def _wake(self) -> None:
        if self._waiting:
            self._waiting[0].set()


OF_THIS_PROCESS: Final = UploadMemory()


class UploadBuffer:
    """The bytes of one request. Errors of its temporary file are raised as ResourceExhausted."""

    def __init__(self) -> None:
        self.length = 0
        self._memory = OF_THIS_PROCESS
        self._file: BinaryIO = BytesIO()
        self._held_bytes = 0
        self._folder: str | None = None

    def __del__(self) -> None:
        self.discard()

    async def write(self, data: memoryview) -> None:
        memory, file = self._memory, self._file
        if isinstance(file, BytesIO) and memory.buffered_bytes + len(data) <= memory.buffered_bytes_max:
            memory.buffered_bytes += len(data)
            self._held_bytes += len(data)
            memory.drop_spares()
            file.write(data)
        else:
            with self._explained():
                if isinstance(file, BytesIO):
                    self._folder = next(memory.folders)
                    self._file = await asyncio.to_thread(_spilled, file.getvalue(), self._folder)
                    self._release()
                await asyncio.to_thread(_append, self._file, data)
        self.length += len(data)

    def rewound(self) -> BinaryIO:
        """Return the content as a file, for a library that sends it in pieces. Nothing more may be written."""
        self._file.seek(0)
        return self._file

    async def md5(self) -> str:
        """Return the MD5 of the content. Nothing more may be written."""
        digest = hashlib.md5(usedforsecurity=False)
        await self.add_to(digest.update)
        return digest.hexdigest()

    async def add_to(self, update: Callable[[bytes], object]) -> None:
        """Give the content to a checksum, in pieces and perhaps in a thread. Nothing more may be written."""
        if isinstance(self._file, BytesIO) and self.length <= HASHED_AT_ONCE_BYTES:
            _feed(self.rewound(), update)
            return
        with self._explained():
            await asyncio.to_thread(_feed, self.rewound(), update)

    @asynccontextmanager
    async def loaded(self) -> AsyncIterator[bytes]:
        """Give the content in one piece, and discard the buffer afterwards, unless a condition has failed."""
        is_kept = False
        try:
            if isinstance(self._file, BytesIO):
                yield self._file.getvalue()
                return
            async with self._memory.loading(self.length):
                with self._explained():
                    data = await asyncio.to_thread(self.rewound().read, self.length)
                yield data
        except ConditionFailed:
            is_kept = True
            raise
        finally:
            if not is_kept:
                self.discard()

    def discard(self) -> None:
        """Free the memory or the file; may be repeated."""
        file, self._file, self.length = self._file, BytesIO(), 0
        self._release()
        if not isinstance(file, BytesIO):
            with suppress(OSError):  # it repeats a write that has failed
                file.close()

    def _release(self) -> None:
        self._memory.buffered_bytes -= self._held_bytes
        self._held_bytes = 0

    @contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise ResourceExhausted(
                f"Other uploads hold the {self._memory.buffered_bytes_max} bytes of memory for parts, and this one "
                f"cannot use {self._folder or 'the temporary folder'} instead: {error.strerror}. Make room there, set "
                f"{FOLDERS} to another folder, or raise {PROPERTY}."
            ) from error


class SpareParts:
    """The sent parts of one upload, in case it has to start again. They are kept while no buffer needs their memory.

    parts  by number; None once any of them is lost
    """

    def __init__(self) -> None:
        self.parts: dict[int, bytes] | None = {}
        self._memory = OF_THIS_PROCESS

    def keep(self, number: int, buffer: UploadBuffer) -> None:
        """Take over the content of a buffer, and discard that."""
        file = buffer.rewound()
        buffer.discard()
        if self.parts is None or not isinstance(file, BytesIO):
            self.discard()
            return
        self.parts[number] = file.getvalue()
        self._memory.spare_bytes += len(self.parts[number])
        self._memory.spares[self] = None

    def discard(self) -> None:
        """Free all parts, and keep no further ones; may be repeated."""
        parts, self.parts = self.parts or {}, None
        self._memory.spare_bytes -= sum(map(len, parts.values()))
        self._memory.spares.pop(self, None)


def _feed(file: BinaryIO, update: Callable[[bytes], object]) -> None:
    while piece := file.read(1 << 20):
        update(piece)


def _spilled(content: bytes, folder: str | None) -> BinaryIO:
    """Return a file without a name, which therefore disappears with its process, that begins with `content`."""
    file = tempfile.TemporaryFile(prefix="alluxio-upload-", dir=folder)  # noqa: SIM115 - closed by `discard`
    try:
        _append(file, content)
    except OSError:
        with suppress(OSError):
            file.close()
        raise
    return file


def _append(file: BinaryIO, data: bytes | memoryview) -> None:
    file.write(data)
    file.flush()
