"""The folders of this host at which a cluster is mounted. The kernel's table is the only record of them."""

from __future__ import annotations

import contextlib
import errno
import os
import threading
from pathlib import Path
from typing import NamedTuple

from pyalluxio.runtime import mountinfo
from pyalluxio.wire.releases import UNSTATED

TYPE = "fuse.alluxio"
# The mount's process answers this extended attribute with its id, without a call to the cluster.
PID_ATTRIBUTE = b"system.alluxio.pid"
# And this one with the mounted path, in whose place the table may have the option `fsname`.
PATH_ATTRIBUTE = b"system.alluxio.path"
# And this one with its version, from 0.7 on.
RELEASE_ATTRIBUTE = b"system.alluxio.release"
# And this one with the percentage of the last seconds in which readers kept its only process busy; 0 if that was low.
BUSY_ATTRIBUTE = b"system.alluxio.busy"
ANSWER_TIMEOUT_S = 5.0
# The target of a link that stands in for a folder (`mount_point.py`). Linux keeps it, always empty, for old programs.
PLACEHOLDER = "/proc/tty/ldisc"

RUNNING, CRASHED, SILENT, FOREIGN = "running", "crashed", "not responding", "of another user"


class Mount(NamedTuple):
    """One line of the table; `device` is `major:minor`."""

    source: str
    folder: str
    device: str


def mounts() -> list[Mount]:
    """Return the mounts of clusters, the oldest first."""
    return [Mount(each.source, each.point, each.device) for each in mountinfo.read() if each.kind == TYPE]


def read_only_count() -> int:
    """Return how many read-only mounts of clusters this process sees. One that is bound to several folders is one."""
    return len({each.device for each in mountinfo.read() if each.kind == TYPE and each.is_read_only})


def at(folder: str) -> Mount | None:
    """Return the topmost mount at a `canonical` folder."""
    return next((mount for mount in reversed(mounts()) if mount.folder == folder), None)


def canonical(folder: str) -> str:
    """Return a folder as the table names it, without asking a mount there, which may not answer."""
    given = Path(os.path.abspath(folder))  # noqa: PTH100 - pathlib would keep `..`
    plain = str(_resolved(given.parent) / given.name)
    return plain if at(plain) is not None else str(_resolved(Path(plain)))


def is_placeholder(folder: str | Path) -> bool:
    """Return whether a link stands in for a folder while its cache is down."""
    try:
        return str(Path(folder).readlink()) == PLACEHOLDER
    except OSError:
        return False


def _resolved(path: Path) -> Path:
    """Follow all links in a path, except for placeholders."""
    real = Path(os.path.realpath(path))
    if not real.is_relative_to(PLACEHOLDER):
        return real
    last = _resolved(path.parent) / path.name
    return _resolved(last.parent / last.readlink()) if last.is_symlink() and not is_placeholder(last) else last


def state_of(mount: Mount) -> tuple[str, int | None]:
    """Return the state of a mount, and the id of its process if that answers."""
    answers: list[tuple[str, int | None]] = []

    def ask() -> None:
        try:
            answers.append((RUNNING, int(os.getxattr(mount.folder, PID_ATTRIBUTE))))
        except OSError as error:
            is_dead = error.errno in (errno.ENOTCONN, errno.ECONNABORTED)
            answers.append((CRASHED if is_dead else FOREIGN, None))

    thread = threading.Thread(target=ask, daemon=True)
    thread.start()
    thread.join(ANSWER_TIMEOUT_S)
    return answers[0] if answers else (SILENT, None)


def path_of(mount: Mount, state: str) -> str:
    """Return the path or URI of the cluster that is mounted; the table's name for it if the process does not say."""
    if state == RUNNING:
        with contextlib.suppress(OSError):  # a process of an older version
            return os.fsdecode(os.getxattr(mount.folder, PATH_ATTRIBUTE))
    return mount.source


def release_of(mount: Mount, state: str) -> str | None:
    """Return the version of a mount's process; None if it does not answer."""
    if state != RUNNING:
        return None
    try:
        return os.fsdecode(os.getxattr(mount.folder, RELEASE_ATTRIBUTE))
    except OSError as error:
        return UNSTATED if error.errno in (errno.EOPNOTSUPP, errno.ENODATA) else None
