"""The inode number and the mark by which a worker checks that its folder is the same as the master's."""

from __future__ import annotations

import errno
import os
from contextlib import suppress
from pathlib import Path
from uuid import uuid4

from pyalluxio.ufs.local.host_mounts import file_system_type

# File systems of one host.
OWN_DISKS = frozenset({"bcachefs", "btrfs", "ext2", "ext3", "ext4", "f2fs", "jfs", "reiserfs", "tmpfs", "xfs", "zfs"})
# With others, the number may differ between hosts: FUSE, SMB, overlays.
SAME_FOR_ALL = OWN_DISKS | {"nfs", "nfs4"}
MARK_XATTR = "user.pyalluxio.folder"


def inode_for_others(folder: str) -> int | None:
    """Return the folder's inode number if it is the same on all hosts that mount it, else None."""
    try:
        inode = _inode(folder)
        return inode if file_system_type(folder) in SAME_FOR_ALL else None
    except OSError:
        return None


def give_mark(folder: str) -> str:
    """Return the random mark of a folder, which gets one if it has none; "" if it takes none."""
    with suppress(OSError):
        os.setxattr(folder, MARK_XATTR, uuid4().hex.encode(), os.XATTR_CREATE)
    with suppress(OSError):
        return os.getxattr(folder, MARK_XATTR).decode(errors="replace")
    return ""


def mark_for_others(folder: str) -> str:
    """Return the mark of a folder on a disk of this host, whose inode number that of another host may have, too."""
    with suppress(OSError):
        return give_mark(folder) if file_system_type(folder) in OWN_DISKS else ""
    return ""


def is_own_folder(root: str, path: str, inode: int, mark: str) -> bool:
    """Return whether `path` would be on a local disk of this host, not in the shared folder with this inode and mark.

    root  the mounted folder; file systems that are mounted below it may be shared
    """
    try:
        if _inode(root) == inode and not (mark and _lacks_mark(root, mark)):
            return False
        parent = next(folder for folder in Path(path).parents if folder.is_dir())
        return file_system_type(str(parent)) in OWN_DISKS
    except OSError:
        return False  # opening the file raises the error


def _lacks_mark(folder: str, mark: str) -> bool:
    try:
        return os.getxattr(folder, MARK_XATTR) != mark.encode()
    except OSError as error:
        return error.errno == errno.ENODATA


def _inode(folder: str) -> int:
    # The dot, which a Path would drop, triggers an automount.
    return os.stat(f"{folder}/.").st_ino  # noqa: PTH116
