"""The folder `.saved` in a storage directory, where a worker leaves files for its next process.

Any local user may write to a storage directory, but these files decide what readers get and what is evicted. So folder
and files count only if they belong to the worker's user and are closed to all others. Each file ends with a checksum,
since none is synced. Official and older workers delete the folder when they start.

Every method may wait for the disk, and raises OSError.
"""

from __future__ import annotations

import os
import shutil
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import reduce
from pathlib import Path
from typing import Final

from google_crc32c import extend

from pyalluxio.errors import DataLoss

FOLDER: Final = ".saved"
INDEX, SEAL, LEASES = "index", "seal", "leases"
OBJECTS, OBJECT_LOG = "objects", "object-log"

_FOLDER_MODE, _FILE_MODE = stat.S_IFDIR | 0o700, stat.S_IFREG | 0o600
_CHUNK_BYTES, _CRC_BYTES = 256 << 10, 4


class SavedFolder:
    """A file is written by `begin`, then `append` or `appending`, and `publish`."""

    def __init__(self, directory: str) -> None:
        self.path = f"{directory}/{FOLDER}"

    def begin(self, name: str) -> None:
        """Create the empty draft of a file, and the folder unless a private one exists."""
        with suppress(FileNotFoundError):
            if not _is_own(os.lstat(self.path), _FOLDER_MODE) or Path(self.path, name).is_dir():
                shutil.rmtree(self.path)
        with suppress(FileExistsError):
            os.mkdir(self.path, 0o700)  # noqa: PTH102
        self.abandon(name)
        with self._file(f"{name}.new", os.O_WRONLY | os.O_CREAT | os.O_EXCL):
            pass

    @contextmanager
    def appending(self, name: str) -> Iterator[int]:
        """Give the descriptor of a draft."""
        with self._file(f"{name}.new", os.O_RDWR | os.O_APPEND) as descriptor:
            yield descriptor

    def append(self, name: str, data: bytes) -> None:
        with self.appending(name) as descriptor, open(descriptor, "ab", closefd=False) as file:
            file.write(data)

    def publish(self, name: str) -> None:
        """Replace a file by its draft."""
        with self.appending(name) as descriptor:
            crc = reduce(extend, _chunks(descriptor, os.fstat(descriptor).st_size), 0)
        self.append(name, crc.to_bytes(_CRC_BYTES))
        with self._folder() as folder:
            os.rename(f"{name}.new", name, src_dir_fd=folder, dst_dir_fd=folder)

    def abandon(self, name: str) -> None:
        """Delete the draft of a file, if possible."""
        self.delete(f"{name}.new")

    def delete(self, name: str) -> None:
        """Delete a file, if possible."""
        with suppress(OSError), self._folder() as folder:
            os.unlink(name, dir_fd=folder)

    def modified_ns(self, name: str) -> int:
        with self._file(name, os.O_RDONLY) as descriptor:
            return os.fstat(descriptor).st_mtime_ns

    def chunks(self, name: str, *, once: bool = False) -> Iterator[bytes]:
        """Yield the content of a file. Raises DataLoss after the last chunk if it is damaged.

        once  delete the file first, so that no later process finds it; on a read-only disk it cannot be used
        """
        with self._file(name, os.O_RDONLY) as descriptor:
            if once:
                with self._folder() as folder:
                    os.unlink(name, dir_fd=folder)
            length, crc = max(0, os.fstat(descriptor).st_size - _CRC_BYTES), 0
            for chunk in _chunks(descriptor, length):
                crc = extend(crc, chunk)
                yield chunk
            if not length or os.pread(descriptor, _CRC_BYTES, length) != crc.to_bytes(_CRC_BYTES):
                raise DataLoss("its checksum is wrong")

    @contextmanager
    def _folder(self) -> Iterator[int]:
        with _opened(self.path, os.O_RDONLY, _FOLDER_MODE, None) as folder:
            yield folder

    @contextmanager
    def _file(self, name: str, flags: int) -> Iterator[int]:
        with self._folder() as folder, _opened(name, flags, _FILE_MODE, folder) as descriptor:
            yield descriptor


@contextmanager
def _opened(path: str, flags: int, mode: int, folder: int | None) -> Iterator[int]:
    descriptor = os.open(path, flags | os.O_NOFOLLOW | os.O_NONBLOCK, stat.S_IMODE(mode), dir_fd=folder)
    try:
        if not _is_own(os.fstat(descriptor), mode):
            raise PermissionError(f"{path} must belong to the worker's user, and have the mode {stat.filemode(mode)}")
        yield descriptor
    finally:
        os.close(descriptor)


def _is_own(status: os.stat_result, mode: int) -> bool:
    return status.st_uid == os.geteuid() and status.st_mode & ~stat.S_ISGID == mode  # a folder inherits that bit


def _chunks(descriptor: int, length: int) -> Iterator[bytes]:
    for position in range(0, length, _CHUNK_BYTES):
        yield os.pread(descriptor, min(_CHUNK_BYTES, length - position), position)
