"""Finds the file system of a path on this host, and its mount point, in the kernel's mount table."""

from __future__ import annotations

import os
import select
import time
from collections.abc import Mapping
from pathlib import Path
from threading import Lock
from typing import NamedTuple

from pyalluxio.path import parent
from pyalluxio.runtime import mountinfo

# Errors of a host without /proc. Others are raised: after a wrong "unknown", an unmounted disk looks like an empty one.
_NO_TABLE = (FileNotFoundError, PermissionError)


class HostMount(NamedTuple):
    """A file system in this host's tree; both parts are "" if unknown."""

    point: str = ""
    kind: str = ""  # `ext4`, `nfs4`, `tmpfs`, …


def file_system_type(path: str) -> str:
    """Return `ext4`, `nfs4`, `tmpfs`, … for the file system of `path`, or "" if that is unknown."""
    return mount_of(path).kind


def device_type(device: int) -> str:
    """Like `file_system_type`, for the device number of a status."""
    number = f"{os.major(device)}:{os.minor(device)}"
    try:
        return next((each.kind for each in mountinfo.read() if each.device == number), "")
    except OSError:
        return ""


def mount_of(path: str) -> HostMount:
    """Return the mounted file system that contains `path`."""
    # By the mount's id: on btrfs, the device number from `stat` differs from the table's.
    descriptor = os.open(path, os.O_PATH | os.O_CLOEXEC)
    try:
        facts = Path(f"/proc/self/fdinfo/{descriptor}").read_text()
        mounts = _table()
    except _NO_TABLE:
        return HostMount()
    finally:
        os.close(descriptor)
    mount_id = next((line.split()[1] for line in facts.splitlines() if line.startswith("mnt_id:")), "")
    return mounts.get(mount_id, HostMount())


def is_mount_point(path: str) -> bool:
    """Return whether a file system is mounted at exactly this path; False without /proc. Raises OSError."""
    try:
        return any(mount.point == path for mount in _table().values())
    except _NO_TABLE:
        return False


# Renaming a folder moves the mounts below it, which the kernel does not report.
READ_AGAIN_S = 10.0


class _MountPoints:
    """The table of mounts, read again when the kernel reports a change, and periodically."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._changes: select.poll | None = None
        self._read_at: float | None = None
        self._kinds: Mapping[str, str] = {}

    def kinds(self) -> Mapping[str, str]:
        with self._lock:
            try:
                if self._has_changed():
                    self._read_at = None
                if self._read_at is None or time.monotonic() - self._read_at > READ_AGAIN_S:
                    kinds = {mount.point: mount.kind for mount in _table().values()}
                    self._kinds = self._kinds if kinds == self._kinds else kinds
                    self._read_at = time.monotonic()
            except OSError:
                pass  # too many open files, for example: the last table is used until it can be read
            return self._kinds

    def _has_changed(self) -> bool:
        if self._changes is not None:
            return bool(self._changes.poll(0))
        # Stays open: the kernel reports changes since the file was opened, or last polled.
        descriptor = os.open(mountinfo.FILE, os.O_RDONLY | os.O_CLOEXEC)
        self._changes = select.poll()
        self._changes.register(descriptor, select.POLLPRI)
        return True


_mount_points = _MountPoints()


def mount_points() -> Mapping[str, str]:
    """Return the kinds of this host's file systems by their mount points, the topmost if there are several at one path.

    The same object is returned until something changes; the check is cheaper than a `stat`.
    """
    return _mount_points.kinds()


def listed_type(path: str) -> str:
    """Like `file_system_type`, but from the table alone: it follows no links, and never waits for a file system."""
    return mount_points().get(_mount_point_of(path), "")


def is_same_mount(path: str, other: str) -> bool:
    """Return whether two paths lead into one mount; two bind mounts of one disk are different ones."""
    return _mount_point_of(os.path.realpath(path)) == _mount_point_of(os.path.realpath(other))


def _mount_point_of(path: str) -> str:
    kinds = mount_points()
    while path not in kinds and path != "/":
        path = parent(path)
    return path


def _table() -> dict[str, HostMount]:
    """Return the mounts of this process by their ids."""
    return {each.id: HostMount(each.point, each.kind) for each in mountinfo.read()}
