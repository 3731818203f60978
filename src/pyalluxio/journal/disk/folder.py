"""The folder of one journal: its layout, which is that of Ratis, and the lock against a second process.

<alluxio.master.journal.folder>/raft/<group id>/
    in_use.lock        locked while a process uses the folder; contains "<pid>@<host>"
    current/           raft-meta, raft-meta.conf, the log segments
    sm/                snapshots of the state machine
    tmp/               data that is being received
"""

from __future__ import annotations

import fcntl
import os
import socket
import struct
import tempfile
from contextlib import suppress
from pathlib import Path

from pyalluxio import errors
from pyalluxio.journal.disk.meta_file import HARD_STATE_NAME

# Every Alluxio 2.9 journal has this group id; quorums are distinguished by their addresses.
GROUP_ID = "02511d47-d67c-49a3-9011-abb3109a44c1"
FOLDER_MODE = 0o750
LOCK_NAME = "in_use.lock"

# struct flock of 64-bit Linux: type, whence, start, length, pid.
_FLOCK = struct.Struct("hhxxxxqqixxxx")


class JournalFolder:
    """The paths of one journal, and its lock."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.path = root / "raft" / GROUP_ID
        self.current = self.path / "current"
        self.forced_mark = self.path / "forced"  # exists from `force-quorum` until a leader has completed it
        self._lock_fd: int | None = None
        self._spare_fd: int | None = None

    @property
    def is_formatted(self) -> bool:
        """Whether `journal format` has prepared this folder."""
        return (self.current / HARD_STATE_NAME).is_file()

    def free_bytes(self) -> int:
        """Return the space that this process may still fill on the disk of the folder."""
        stat = os.statvfs(self.path)
        return stat.f_bavail * stat.f_frsize

    def hold_spare(self, size_bytes: int) -> None:
        """Allocate space that no other program can take, in a file without a name; if possible, and only once."""
        if self._spare_fd is None and self._lock_fd is not None:
            with suppress(OSError), tempfile.TemporaryFile(dir=self.path) as file:
                self._spare_fd = os.dup(file.fileno())
                os.posix_fallocate(self._spare_fd, 0, size_bytes)

    def release_spare(self) -> None:
        """Return that space to the disk."""
        if self._spare_fd is not None:
            os.close(self._spare_fd)
            self._spare_fd = None

    def lock(self) -> None:
        """Take the lock. Raises JournalNotFormatted; FailedPrecondition naming the process that holds it."""
        self.require_formatted()
        self.take_lock()

    def require_formatted(self) -> None:
        """Raise JournalNotFormatted, or ConfigurationError: the folder is a file."""
        if self.root.exists() and not self.root.is_dir():
            raise errors.ConfigurationError(
                f"The journal folder {self.root} is a file. Set alluxio.master.journal.folder to a folder."
            )
        if not self.is_formatted:
            raise errors.JournalNotFormatted(
                f"The journal folder {self.root} is not formatted. Run `alluxio journal format` to create an empty one "
                "on this host, or for a new cluster `alluxio init format`."
            )

    def take_lock(self) -> None:
        """Take the lock of a folder that exists, formatted or not. Raises FailedPrecondition.

        An open-file-description lock: it excludes the record locks of Java masters, other processes, and a second user
        in this process. It ends with the process, so a crash leaves nothing to clean up.
        """
        fd = os.open(self.path / LOCK_NAME, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o640)
        try:
            fcntl.fcntl(fd, fcntl.F_OFD_SETLK, _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0))
        except OSError as error:
            holder = os.read(fd, 200).decode(errors="replace").strip()
            os.close(fd)
            if not isinstance(error, BlockingIOError | PermissionError):
                raise
            pid, _, host = holder.partition("@")
            for_other_host = (
                f" If that host no longer exists, delete {LOCK_NAME} in that folder: NFSv3 keeps it locked."
            )
            raise errors.FailedPrecondition(
                f"The journal folder {self.path} is in use by process {pid or 'unknown'}"
                f"{f' on {host}' if host else ''}. Stop that process first."
                + for_other_host
                * (host not in ("", socket.gethostname()))
            ) from None
        os.ftruncate(fd, 0)
        os.pwrite(fd, f"{os.getpid()}@{socket.gethostname()}".encode(), 0)
        self._lock_fd = fd

    def unlock(self) -> None:
        """Release the lock. Idempotent."""
        self.release_spare()
        if self._lock_fd is not None:
            os.close(self._lock_fd)
            self._lock_fd = None


def make_folder(path: Path) -> None:
    """Create a folder, and its missing parents, readable by owner and group only; existing ones are not changed."""
    if path.is_dir():
        return
    make_folder(path.parent)
    path.mkdir(FOLDER_MODE)
    path.chmod(FOLDER_MODE)
