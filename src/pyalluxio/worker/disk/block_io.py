"""Reads and writes the open file of a block, in whichever process of the worker has its descriptor."""

from __future__ import annotations

import asyncio
import errno
import io
import os
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from contextlib import closing
from typing import NamedTuple, TypeVar

from pyalluxio.errors import (
    AlluxioError,
    DataLoss,
    DiskFull,
    InvariantViolated,
    OutOfRange,
    OutOfSpace,
    TooManyOpenFiles,
    Unavailable,
)
from pyalluxio.runtime import system_calls
from pyalluxio.wire.blocks.buffers import blank
from pyalluxio.wire.blocks.checksums import Checksums, Mismatch, chunk_checksum
from pyalluxio.wire.blocks.frames import TRAILER_BYTES, read_response, read_response_header, read_response_trailer
from pyalluxio.worker.disk.disk import Disk

# Up to this size, reading from the kernel's cache is faster than starting a thread.
CACHED_BYTES_MAX = 64 << 10
# Another program may take the space that an eviction has freed.
FULL_DISK_ATTEMPTS_MAX = 4
_SUMMED_AT_ONCE_BYTES = 512 << 10

_T = TypeVar("_T")

# Returns when the pieces from a start to an end match their checksums again, or raises the error for the reader.
Mend = Callable[[int, int], Awaitable[None]]


class ReadFile:
    """A block's file that is open for reading; it owns the descriptor. It returns no byte that fails its checksum."""

    def __init__(
        self, disk: Disk, descriptor: int, path: str, checksums: Checksums | None = None, mend: Mend | None = None
    ) -> None:
        """checksums  None for a block that an older worker has stored, until it is adopted"""
        self.disk = disk
        self.descriptor = descriptor
        self.path = path
        self.checksums = checksums
        self._mend = mend
        self.is_mended = False  # a read has found damage, and then the right bytes
        self._response = io.BytesIO()
        self._layout = 0, 0  # of `_response`: the bytes of its data and of its trailer

    @property
    def is_unverifiable(self) -> bool:
        """Whether its checksums are lost, so that no read succeeds."""
        return self.checksums is not None and self.checksums.are_lost

    async def read(self, offset: int, length: int) -> bytes:
        """Return exactly `length` bytes from `offset`.

        Raises:   Unavailable: the disk cannot read them.  DataLoss: they are damaged, and cannot be mended.
        """
        if length <= CACHED_BYTES_MAX and not self.disk.is_in_memory:
            buffer = bytearray(length)
            if self._fill_from_cache(memoryview(buffer), offset):
                return bytes(buffer)
        pread = os.pread if self.checksums is None else self.checksums.pread
        data = await self._transfer(pread, self.descriptor, length, offset)
        self._require_all(offset, length, len(data))
        return data

    async def response(self, offset: int, length: int, *, is_summed: bool = False) -> bytes:
        """Return a ReadResponse with exactly `length` bytes from `offset`; raises as `read`.

        gRPC only accepts `bytes`, and a BytesIO is the way to let the kernel fill them. It uses the same memory for the
        next response if the caller has dropped this one, and else makes a copy first.

        is_summed  whether it has the checksum of its chunk
        """
        if length <= CACHED_BYTES_MAX:
            return response_with(await self.read(offset, length), is_summed=is_summed)
        header, layout = read_response_header(length), (length, TRAILER_BYTES if is_summed else 0)
        if layout != self._layout:
            self._response, self._layout = blank(len(header) + sum(layout)), layout
            self._response.write(header)
        view = self._response.getbuffer()[len(header) : len(header) + length]
        if self.disk.is_in_memory or not self._fill_from_cache(view, offset):
            self._require_all(offset, length, await self._transfer(self._fill, view, offset))
        if is_summed:
            checksum = chunk_checksum(view) if self.checksums is None else self.checksums.of_chunk(offset, view)
            self._response.getbuffer()[-TRAILER_BYTES:] = read_response_trailer(checksum)
        view.release()  # or `getvalue` would copy
        return self._response.getvalue()

    def close(self) -> None:
        # At once: closing a file that was only read does not access its disk. But a thread may still be reading from a
        # disk that was given up.
        if self.descriptor >= 0 and self.disk.is_usable:
            os.close(self.descriptor)
        elif self.descriptor >= 0:
            self.disk.post_close(os.close, self.descriptor)
        self.descriptor = -1

    async def _transfer(self, read: Callable[..., _T], *arguments: object) -> _T:
        """Return the result of a read; have each damaged range mended once, and repeat the read."""
        mended_to = 0
        while True:
            try:
                return await self.disk.transfer(read, *arguments)
            except Mismatch as mismatch:
                begin, end = mismatch.begin, mismatch.end
            except AlluxioError:
                raise
            except OSError as error:
                raise failed(error, self.path) from error
            if self._mend is None or end <= mended_to:
                raise DataLoss(f"Bytes {begin} to {end} of {self.path} do not match their checksums. Check its disk.")
            await self._mend(begin, end)
            mended_to, self.is_mended = end, True

    def _fill(self, view: memoryview, offset: int, flags: int = 0) -> int:
        if self.checksums is None:
            return system_calls.pread_into(self.descriptor, view, offset, flags)
        return self.checksums.pread_into(self.descriptor, view, offset, flags)

    def _fill_from_cache(self, view: memoryview, offset: int) -> bool:
        """Return whether the kernel had all bytes in memory, which saves the way to a thread and back."""
        try:
            return self.disk.is_usable and self._fill(view, offset, system_calls.RWF_NOWAIT) == len(view)
        except (OSError, Mismatch):
            return False

    def _require_all(self, offset: int, length: int, count: int) -> None:
        if count != length:
            size = offset + count if self.checksums is None else f"or after {offset + count}"
            raise OutOfRange(f"{self.path} ended at {size}; {offset + length} bytes were expected.")


class Extent(NamedTuple):
    """A range of an open file, whose checksums are known."""

    file: ReadFile
    begin: int
    end: int


class FetchedSource(ABC):
    """A `sending.Source` whose bytes arrive in files. Its caller may send them from there, instead of a `response`."""

    @abstractmethod
    async def extent(self, length: int) -> Extent | None:
        """Wait for about `length` further bytes, and return all that are ready; None if only `response` has them.

        They are not verified. Their file stays open until the next call of this method, or of `response`.
        """

    @abstractmethod
    def advance(self, length: int) -> None:
        """Note that so many bytes of the last extent were sent."""


def response_with(data: bytes | memoryview, *, is_summed: bool) -> bytes:
    """Return a ReadResponse with `data`, and with its checksum if `is_summed`."""
    return read_response(data, read_response_trailer(chunk_checksum(data)) if is_summed else b"")


async def checksums_of(disk: Disk, path: str) -> Checksums:
    """Compute the checksums of a file that another program has written. Raises Unavailable: it cannot be read."""
    checksums = Checksums()
    try:
        descriptor = await disk.transfer(os.open, path, os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW, unclaimed=os.close)
        with closing(ReadFile(disk, descriptor, path)):
            while data := await disk.transfer(os.pread, descriptor, _SUMMED_AT_ONCE_BYTES, checksums.length_bytes):
                checksums.append(data)
                await asyncio.sleep(0)  # reading from memory does not let other calls run
    except OSError as error:
        raise failed(error, path) from error
    return checksums


def write_all(descriptor: int, data: bytes | memoryview, offset: int) -> None:
    """Write all of `data`; may wait for the disk."""
    written = os.pwrite(descriptor, data, offset)
    while written < len(data):
        view = memoryview(data)[written:]
        more = os.pwrite(descriptor, view, offset + written)
        if more <= 0:
            raise InvariantViolated(f"pwrite of {len(view)} bytes wrote {more}.")
        written += more


async def despite_full_disk(
    write: Callable[[], Awaitable[_T]], clear_disk: Callable[[], Awaitable[object]], path: str
) -> _T:
    """Return the result of a write to a block's file; each time that the disk is full, evict blocks and repeat it."""
    attempts_left = FULL_DISK_ATTEMPTS_MAX
    while True:
        attempts_left -= 1
        try:
            return await write()
        except DiskFull:
            if not attempts_left:
                raise
        except AlluxioError:
            raise
        except OSError as error:
            refusal = failed(error, path)
            if not attempts_left or not isinstance(refusal, DiskFull):
                raise refusal from error
        await clear_disk()


def failed(error: OSError, path: str) -> AlluxioError:
    """Convert the error of a failed system call on a block's file."""
    if error.errno in (errno.ENOSPC, errno.EDQUOT):
        return DiskFull(
            f"The file system of {path} is full, though the quota is not used up: other files take its space. "
            "Free some or lower alluxio.worker.ramdisk.size."
        )
    if error.errno == errno.EROFS:
        return OutOfSpace(f"The file system of {path} is read-only. Repair it, or write with CACHE_THROUGH.")
    if error.errno == errno.EMFILE:
        return TooManyOpenFiles(f"Block file {path}: this worker has too many open files; raise `ulimit -n`.")
    return Unavailable(f"Block file {path}: {error.strerror or error}.")
