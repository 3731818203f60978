"""What `status` says about a mount whose readers wait for its one core, and the line that gives them several."""

from __future__ import annotations

import os
import shlex
from typing import TYPE_CHECKING, Any

from pyalluxio.conf.host import Machine
from pyalluxio.fuse.kernel import mount_table, options
from pyalluxio.processes import mount_group, mount_launch

if TYPE_CHECKING:
    from pyalluxio.processes.up.host_cache import HostCache


def facts(mount: mount_table.Mount, pid: int | None, cache: HostCache | None, up: str) -> dict[str, Any] | None:
    """Return how busy readers keep a mount with one process; None if that is not their limit.

    `command` mounts the same path read-only beside it, with `processes`. It is None if this host affords only one.

    pid  None if the mount does not answer
    up   the command `up` for the cache
    """
    if pid is None or not (percent := _busy_percent(mount)):
        return None
    count = mount_group.affordable_count(Machine(), mount_table.read_only_count())
    return {"percent": percent, "processes": count, "command": _command(mount, pid, cache, up) if count > 1 else None}


def text(busy: dict[str, Any]) -> str:
    """Return the words for the row of the mount."""
    limit = f"its one core limits its readers ({busy['percent']} % busy)"
    return f"{limit}; `{busy['command']}` gives them {busy['processes']}" if busy["command"] else limit


def _busy_percent(mount: mount_table.Mount) -> int:
    try:
        return int(os.getxattr(mount.folder, mount_table.BUSY_ATTRIBUTE))
    except OSError:  # a process of an older version
        return 0


def _command(mount: mount_table.Mount, pid: int, cache: HostCache | None, up: str) -> str:
    folder = f"{mount.folder}-ro"
    path = mount_table.path_of(mount, mount_table.RUNNING)
    # Without a storage, `up` mounts the only one, or all those of a shared cache.
    if (
        cache is not None
        and mount.folder in cache.folders
        and (len(cache.storages) == 1 or (cache.share and path == "/"))
    ):
        own = cache.settings.get(mount.folder)
        return f"{up} {shlex.join(['--mount', folder, '-o', options.for_reading([own.options] if own else [])])}"
    supervisor = mount_launch.supervisor_of(pid)
    launch = None if supervisor is None else mount_launch.launch_of(supervisor)
    words = options.for_reading(launch.words if launch else [])
    return f"mkdir {shlex.quote(folder)} && {shlex.join(['alluxio', 'fuse', 'mount', '-o', words, path, folder])}"
