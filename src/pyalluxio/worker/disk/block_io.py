"""Reads and writes the open file of a block, in whichever process of the worker has its descriptor."""

from __future__ import annotations

import errno
import io
import os
from collections.abc import Awaitable, Callable
from typing import TypeVar

from pyalluxio.errors import AlluxioError, DiskFull, InvariantViolated, OutOfRange, Unavailable
from pyalluxio.wire.frames import read_response, read_response_header
from pyalluxio.worker.disk.disk import Disk

# Up to this size, reading from the kernel's cache is faster than starting a thread.
CACHED_BYTES_MAX = 64 << 10
# Another program may take the space that an eviction has freed.
FULL_DISK_ATTEMPTS_MAX = 4

_T = TypeVar("_T")


class ReadFile:
    """A block's file that is open for reading; it owns the descriptor."""

    def __init__(self, disk: Disk, descriptor: int, path: str) -> None:
        self.disk = disk
        self.descriptor = descriptor
        self.path = path
        self._response = io.BytesIO()
        self._data_bytes = 0  # in `_response`

    async def read(self, offset: int, length: int) -> bytes:
        """Return exactly `length` bytes from `offset`. Raises Unavailable if the disk cannot read them."""
        if length <= CACHED_BYTES_MAX and not self.disk.is_in_memory:
            cached = _cached(self.descriptor, length, offset)
            if cached is not None:
                return cached
        try:
            data = await self.disk.transfer(os.pread, self.descriptor, length, offset)
        except OSError as error:
            raise failed(error, self.path) from error
        self._require_all(offset, length, len(data))
        return data

    async def response(self, offset: int, length: int) -> bytes:
        """Return a ReadResponse with exactly `length` bytes from `offset`; raises as `read`.

        gRPC only accepts `bytes`, and a BytesIO is the way to let the kernel fill them. It uses the same memory for the
        next response if the caller has dropped this one, and else makes a copy first.
        """
        if length <= CACHED_BYTES_MAX:
            return read_response(await self.read(offset, length))
        if length != self._data_bytes:
            header = read_response_header(length)
            self._response, self._data_bytes = io.BytesIO(bytes(len(header) + length)), length
            self._response.write(header)
        if self.disk.is_in_memory or not self._fill_from_cache(offset, length):
            try:
                count = await self.disk.transfer(self._fill, offset, length)
            except OSError as error:
                raise failed(error, self.path) from error
            self._require_all(offset, length, count)
        return self._response.getvalue()

    def close(self) -> None:
        # At once: closing a file that was only read does not access its disk. But a thread may still be reading from a
        # disk that was given up.
        if self.descriptor >= 0 and self.disk.is_usable:
            os.close(self.descriptor)
        self.descriptor = -1

    def _fill(self, offset: int, length: int, flags: int = 0) -> int:
        return os.preadv(self.descriptor, [self._response.getbuffer()[-length:]], offset, flags)

    def _fill_from_cache(self, offset: int, length: int) -> bool:
        """Return whether the kernel had all bytes in memory, which saves the way to a thread and back."""
        try:
            return self.disk.is_usable and self._fill(offset, length, os.RWF_NOWAIT) == length
        except OSError:
            return False

    def _require_all(self, offset: int, length: int, count: int) -> None:
        if count != length:
            raise OutOfRange(f"{self.path} ended at {offset + count}; {offset + length} bytes were expected.")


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
    if error.errno == errno.EMFILE:
        return Unavailable(f"Block file {path}: this worker has too many open files; raise `ulimit -n`.")
    return Unavailable(f"Block file {path}: {error.strerror or error}.")


def _cached(descriptor: int, length: int, offset: int) -> bytes | None:
    """Return bytes from the kernel's cache; None if they have to be read from the disk."""
    buffer = bytearray(length)
    try:
        return bytes(buffer) if os.preadv(descriptor, [buffer], offset, os.RWF_NOWAIT) == length else None
    except OSError:
        return None
