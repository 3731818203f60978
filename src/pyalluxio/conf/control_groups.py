"""The limits of Linux control groups on memory and processors, as set by containers and service managers."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from pyalluxio.runtime.portable import IS_LINUX

_ROOT = Path("/sys/fs/cgroup")


def own_limits_bytes() -> list[int]:
    """Return the memory limits that bind this process; none without control groups."""
    return limits_bytes(_own_membership(), _ROOT)


def own_limits_cpus() -> list[int]:
    """Return the limits on processor time that bind this process, in processors; none without control groups."""
    return limits_cpus(_own_membership(), _ROOT)


def limits_bytes(membership: str, root: Path) -> list[int]:
    """Return the memory limits that bind a process: of its control group and of every group around it.

    membership:  the text of /proc/self/cgroup: lines `0::/path` (version 2) or `4:memory:/path` (version 1).
    root:        where control groups are mounted, /sys/fs/cgroup. Inside a container the path may lead nowhere there;
                 the root itself then has the container's limit.
    """
    return [
        limit
        for folder, is_version_2 in _groups(membership, root, "memory")
        for limit in _numbers_in(folder / ("memory.max" if is_version_2 else "memory.limit_in_bytes"))
    ]


def limits_cpus(membership: str, root: Path) -> list[int]:
    """Return the limits on processor time, rounded up to whole processors; arguments as for `limits_bytes`."""
    limits = []
    for folder, is_version_2 in _groups(membership, root, "cpu"):
        names = ("cpu.max",) if is_version_2 else ("cpu.cfs_quota_us", "cpu.cfs_period_us")
        match [number for name in names for number in _numbers_in(folder / name)]:
            case [quota_us, period_us]:
                limits.append(-(-quota_us // period_us))
    return limits


def _own_membership() -> str:
    try:
        return Path("/proc/self/cgroup").read_text(encoding="utf-8") if IS_LINUX else ""
    except OSError:  # no control groups on this system
        return ""


def _groups(membership: str, root: Path, controller: str) -> Iterator[tuple[Path, bool]]:
    """Yield the folders of a process's group and of those around it, and whether each is of version 2."""
    for line in membership.splitlines():
        _, controllers, path = line.split(":", 2)
        if controllers and controller not in controllers.split(","):
            continue
        top = root / controller if controllers else root
        group = top / path.lstrip("/")
        for folder in (group, *group.parents):
            yield folder, not controllers
            if folder == top:
                break


def _numbers_in(file: Path) -> list[int]:
    try:
        words = file.read_text(encoding="ascii").split()
    except OSError:  # no such group here
        return []
    return [int(word) for word in words if word.isdigit()]  # `max` and -1 stand for no limit
