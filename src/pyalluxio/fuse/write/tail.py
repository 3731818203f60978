"""The appended bytes that the cluster lacks, in a file without a name which the supervisor can keep open."""

from __future__ import annotations

import errno
import io
import os
import tempfile
from typing import Any

from pyalluxio.fuse.write.content import FILE_BYTES_MAX, Budget
from pyalluxio.fuse.write.staging import NoRoom
from pyalluxio.runtime import system_calls


class Tail:
    """Such a file, in memory or in the staging folder. Its `Log` says how many of the bytes are valid."""

    def __init__(self, budget: Budget, descriptor: int, *, is_staged: bool) -> None:
        self._budget = budget
        self._reserved_bytes = 0
        self.descriptor = descriptor
        self.is_staged = is_staged

    @classmethod
    def create(cls, budget: Budget, *, is_staged: bool = False) -> Tail:
        """Return an empty one."""
        if not is_staged:
            return cls(budget, system_calls.memfd_create("alluxio-tail"), is_staged=False)
        with tempfile.TemporaryFile(dir=budget.staging.folder) as file:
            return cls(budget, os.dup(file.fileno()), is_staged=True)

    @classmethod
    def taken_over(cls, budget: Budget, descriptor: int, length: int) -> Tail:
        """Return that of an earlier process. The descriptor stays the caller's."""
        tail = cls(budget, os.dup(descriptor), is_staged=length > FILE_BYTES_MAX)
        tail.reserve(length)
        return tail

    def has_room(self, length: int) -> bool:
        """Return whether the mount's limits allow this length."""
        if self.is_staged:
            return self._budget.staging.refusal(length - self._reserved_bytes, is_spare=True) is None
        return self._budget.allows(self._reserved_bytes, length)

    def reserve(self, length: int) -> None:
        """Count this length against the mount's limits."""
        (self._budget.staging if self.is_staged else self._budget).used_bytes += length - self._reserved_bytes
        self._reserved_bytes = length

    def read(self, offset: int, count: int) -> bytes:
        return os.pread(self.descriptor, count, offset)

    def write(self, offset: int, data: bytes | memoryview) -> None:
        if os.pwrite(self.descriptor, data, offset) != len(data):
            raise NoRoom(errno.ENOSPC, f"This host has no space for {len(data)} appended bytes. Free some.")

    def copy(self, descriptor: int, offset: int, count: int) -> None:
        """Fill it with a range of another file."""
        for done in range(0, count, FILE_BYTES_MAX):
            self.write(done, os.pread(descriptor, min(FILE_BYTES_MAX, count - done), offset + done))

    def first(self, count: int) -> bytes | io.BufferedReader:
        """Return the first bytes; many of them as a file."""
        return self.read(0, count) if count <= FILE_BYTES_MAX else io.BufferedReader(_Start(self, count))

    def close(self) -> None:
        self.reserve(0)
        os.close(self.descriptor)


class _Start(io.RawIOBase):
    """The first bytes of a tail, as a file that ends with them."""

    def __init__(self, tail: Tail, length: int) -> None:
        self._tail, self._length, self._position = tail, length, 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        self._position = offset + (0, self._position, self._length)[whence]
        return self._position

    def readinto(self, buffer: Any) -> int:
        part = memoryview(buffer)[: max(0, self._length - self._position)]
        count = os.preadv(self._tail.descriptor, [part], self._position)
        self._position += count
        return count
