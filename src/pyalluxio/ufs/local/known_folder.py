"""Checks whether a folder is still the one that was used before, or an empty one that its file system hid until now.

When a disk or a network share is not mounted, the folder below its mount point accepts every file, and all of them are
hidden as soon as it is mounted again. So the mount point of a folder's file system is remembered. A mount is considered
missing if nothing is mounted there now, and the folder has another inode on the same disk as the tree above. New disks
at the old path, a copy at another path, and another inode number from the same network file system do not count as
missing.
"""

from __future__ import annotations

import json
import os
import socket
from pathlib import Path

from msgspec import Struct

from pyalluxio.path import is_below
from pyalluxio.ufs.local.host_mounts import is_mount_point, listed_type, mount_of
from pyalluxio.ufs.local.shared_folder import OWN_DISKS, give_mark

# The disks of a host, and the file system of a container. They may be below a mount point.
HOST_DISKS = OWN_DISKS | {"overlay"}
LINKS_MAX = 40  # as in the kernel


class KnownFolder(Struct, frozen=True):
    """A folder as a host saw it."""

    path: str
    inode: int
    mount_point: str  # of its file system
    kind: str  # of that file system, such as `nfs4`

    def text(self) -> str:
        """Return the folder as text for the journal."""
        return json.dumps([self.path, self.inode, self.mount_point, self.kind], ensure_ascii=False)

    @classmethod
    def of(cls, text: str) -> KnownFolder | None:
        """Parse a folder's record, None if it cannot be parsed."""
        try:
            path, inode, mount_point, kind = json.loads(text)
            return cls(str(path), int(inode), str(mount_point), str(kind))
        except (ValueError, TypeError):
            return None


class FolderWatch:
    """Detects that the file system of a folder was unmounted while this process runs."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._number: tuple[int, int] | None = None
        self._seen: KnownFolder | None = None

    def missing_mount(self, right_inode: int | None) -> str | None:
        """Return where the folder's file system was mounted before, None if it still is. Blocks.

        right_inode  of the expected folder, None if unknown: it may become visible when a wrong mount is removed

        Raises:  OSError: that cannot be found out now.
        Cost:    one `stat` while nothing changes.
        """
        try:
            number = number_of(self._path)
            if number == self._number:
                return None
            now = look_at(self._path)
        except (FileNotFoundError, NotADirectoryError, PermissionError):
            return None  # opening a file in it reports the error
        if self._seen is not None and now.inode != right_inode and is_unmounted(self._seen, now):
            return self._seen.mount_point
        self._number, self._seen = number, now
        return None


def number_of(path: str) -> tuple[int, int]:
    """Return device and inode of a folder: they identify it. Blocks.

    Raises:  OSError.
    """
    # The dot triggers an automount.
    found = os.stat(f"{path}/.")  # noqa: PTH116
    return found.st_dev, found.st_ino


def look_at(path: str) -> KnownFolder:
    """Return the current record of a folder. Blocks.

    Raises:  OSError: it does not exist, or its file system does not answer.
    """
    _, inode = number_of(path)
    mount = mount_of(f"{path}/.")
    return KnownFolder(path, inode, mount.point, mount.kind)


def mark_of(path: str) -> str:
    """Return the random mark of a folder, which gets one if it has none. Blocks.

    Numbers do not tell the folders of two hosts apart: the top of each ext4 disk is inode 2, and the copies of one
    image have equal disks. Nor do the names of the hosts, since containers can share a volume. But a folder that takes
    no mark has to count as this host's own.
    """
    return give_mark(path) or f"host {socket.gethostname()}"


def is_on_host_disk(path: Path) -> bool:
    """Return whether a path leads to one of HOST_DISKS. Blocks, but asks no other file system, which might hang.

    Raises:  OSError.
    """
    for _ in range(LINKS_MAX):
        on_disks = (each for each in (*reversed(path.parents), path) if listed_type(str(each)) in HOST_DISKS)
        link = next(filter(Path.is_symlink, on_disks), None)
        if link is None:
            return listed_type(str(path)) in HOST_DISKS
        path = Path(os.path.normpath(link.parent / link.readlink() / path.relative_to(link)))
    return False


def is_unmounted(known: KnownFolder, now: KnownFolder) -> bool:
    """Return whether `now` shows that the mount of the known folder is missing. Blocks."""
    return (
        known.path == now.path
        and known.inode != now.inode
        and now.kind in HOST_DISKS
        and is_below(known.mount_point, now.mount_point)
        and not is_mount_point(known.mount_point)
    )
