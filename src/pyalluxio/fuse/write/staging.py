"""The local disk, where a mount keeps the copies of large files that are being written, or were deleted while open."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import shutil
import sys
import tempfile
from collections.abc import Iterator
from typing import IO

from pyalluxio.fuse.kernel.options import MountOptions
from pyalluxio.fuse.kernel.refusals import Refused

DEFAULT_BYTES_MAX = 32 << 30
# The copies of files that are streamed anyway fill only this share, so one large `cp` does not make a database fail.
SPARE_SHARE = 0.75
# Bytes at the end of a file are gathered in memory, since each step on a thread costs more than a small write.
GATHERED_BYTES = 1 << 20


class NoRoom(Refused):
    """A file cannot be staged, or cannot grow there."""


class Staging:
    """The folder, and the space that all files of a mount use in it."""

    def __init__(self, options: MountOptions) -> None:
        self.folder = options.staging or options.temporary
        self.used_bytes = 0
        self.is_off = self.folder is None or options.staging_size == 0
        self._size_bytes = sys.maxsize if options.staging and options.staging_size is None else options.staging_size
        self._free_without_files_bytes = 0

    def _limit_bytes(self) -> int:
        """Return the size in the options, or else half of the space that other programs and mounts leave now."""
        if self.folder is None or self._size_bytes is not None:
            return 0 if self.is_off else self._size_bytes or 0
        try:
            free_bytes = shutil.disk_usage(self.folder).free
        except OSError:
            return DEFAULT_BYTES_MAX  # the write reports what is wrong with the folder
        if not self.used_bytes or free_bytes > self._free_without_files_bytes:
            self._free_without_files_bytes = free_bytes
        # Holes count as used and take no space yet, so the sum alone would grow with each of them.
        return min(DEFAULT_BYTES_MAX, min(self._free_without_files_bytes, free_bytes + self.used_bytes) // 2)

    def refusal(self, more_bytes: int, *, is_spare: bool = False) -> NoRoom | None:
        """Return why there is no room for more bytes; None if there is."""
        limit = self._limit_bytes()
        if self.used_bytes + more_bytes <= (limit * SPARE_SHARE if is_spare else limit):
            return None
        if self.is_off:
            return NoRoom(errno.EOPNOTSUPP, "Staging is off. Mount with -o staging=FOLDER and no staging_size=0.")
        share = f", and {SPARE_SHARE:.0%} of that for files that are written from start to end" if is_spare else ""
        return NoRoom(
            errno.ENOSPC,
            f"Open files would need {self.used_bytes + more_bytes} bytes in {self.folder}; the limit is {limit}"
            f"{share}. Mount with a larger -o staging_size=SIZE, or with -o staging=FOLDER.",
        )


class Staged:
    """A file without a name in the staging folder, so that a crash leaves nothing behind. Holes count as used."""

    def __init__(self, staging: Staging) -> None:
        self._staging = staging
        self._file: IO[bytes] | None = None
        # The last bytes, which the file may lack. A view is shared with a writer or a reader, and never changes.
        self._gathered: bytearray | memoryview = bytearray()
        self._reserved_bytes = 0
        self.length = 0

    @classmethod
    def taken_over(cls, staging: Staging, descriptor: int, length: int) -> Staged:
        """Return the file of an earlier process. It takes its space whatever the limit is now."""
        staged = cls(staging)
        staged._file, staged.length = os.fdopen(descriptor, "r+b", buffering=0), length
        staged._set_reserved(length)
        return staged

    @contextlib.contextmanager
    def as_file(self) -> Iterator[int]:
        """Give the descriptor of the file, with all its bytes. Raises NoRoom."""
        self._write_to_disk(self._gathered_from, self._gathered)
        assert self._file is not None
        yield self._file.fileno()

    @property
    def has_gathered_enough(self) -> bool:
        """Whether the next write has to wait for the disk, unless `write_out` is called first."""
        return len(self._gathered) >= GATHERED_BYTES

    def reserve(self, length: int, *, is_spare: bool = False) -> None:
        """Take the space for a length. Raises NoRoom."""
        if length > self._reserved_bytes:
            if refusal := self._staging.refusal(length - self._reserved_bytes, is_spare=is_spare):
                raise refusal
            self._set_reserved(length)

    async def read(self, offset: int, count: int) -> bytes:
        start, end = self._gathered_from, offset + count
        last = bytes(memoryview(self._gathered)[max(0, offset - start) : max(0, end - start)])
        if offset >= start:
            return last
        assert self._file is not None
        return await asyncio.to_thread(os.pread, self._file.fileno(), min(end, start) - offset, offset) + last

    def view(self, offset: int, count: int) -> memoryview | None:
        """Return a range without a copy, if all of it is in memory. Later changes do not show in it."""
        start = offset - self._gathered_from
        if start < 0 or offset + count > self.length:
            return None
        self._gathered = memoryview(self._gathered).toreadonly()
        return self._gathered[start : start + count]

    async def write(self, offset: int, data: bytes | memoryview) -> None:
        """Write bytes that the caller does not change afterwards: a large write at the end is kept without a copy."""
        if not data:
            return
        self.reserve(offset + len(data))
        if self.has_gathered_enough or not self._gathered_from <= offset <= self.length:
            await self.write_out()
        if offset == self.length and not self._gathered and len(data) >= GATHERED_BYTES:
            self._gathered = memoryview(data)
        elif self._gathered_from <= offset <= self.length:
            if isinstance(self._gathered, memoryview):
                self._gathered = bytearray(self._gathered)
            start = offset - self._gathered_from
            self._gathered[start : start + len(data)] = data
        else:
            await asyncio.to_thread(self._write_to_disk, offset, data)
        self.length = max(self.length, offset + len(data))

    async def write_out(self) -> None:
        """Move the gathered bytes to the disk. Raises NoRoom, after which all bytes can still be read."""
        if self._gathered:
            await asyncio.to_thread(self._write_to_disk, self._gathered_from, self._gathered)
            self._gathered = bytearray()

    async def cut(self, length: int) -> None:
        start = self._gathered_from
        if self._file is not None:  # after `as_file` it has the gathered bytes, too
            await asyncio.to_thread(self._file.truncate, min(length, start))
        self._gathered = self._gathered[: max(0, length - start)]
        self.length = length
        self._set_reserved(length)

    async def discard(self) -> None:
        file, self._file, self._gathered = self._file, None, bytearray()
        self._set_reserved(0)
        if file is not None:
            await asyncio.to_thread(file.close)

    @property
    def _gathered_from(self) -> int:
        return self.length - len(self._gathered)

    def _set_reserved(self, length: int) -> None:
        self._staging.used_bytes += length - self._reserved_bytes
        self._reserved_bytes = length

    def _write_to_disk(self, offset: int, data: bytes | bytearray | memoryview) -> None:
        folder, done = self._staging.folder, 0
        try:
            self._file = self._file or tempfile.TemporaryFile(dir=folder, buffering=0)  # noqa: SIM115 - see `discard`
            while done < len(data):
                done += os.pwrite(self._file.fileno(), memoryview(data)[done:], offset + done)
        except OSError as error:
            number = errno.ENOSPC if error.errno in (errno.ENOSPC, errno.EDQUOT) else errno.EIO
            reason = f"Cannot write in {folder}: {error.strerror}. Free space there, or mount with -o staging=FOLDER."
            raise NoRoom(number, reason) from error
