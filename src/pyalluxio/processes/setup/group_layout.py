"""Where the workers are, if a large host divides the one worker that its configuration describes into a group.

The first worker has the configured ports and directories. Each further one has the next two ports, and a subfolder in
every directory:

    <dirs.path>/alluxioworker/                   the first worker, ports 29999 and 30000
    <dirs.path>/worker-group-2/alluxioworker/    the second one, ports 30001 and 30002

These subfolders are also the record of the group's size. It is chosen once, while the directories are empty: clients
find data by a hash over the workers, and a worker that did not start again would take its unstored files with it.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from pyalluxio.client import worker_groups
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.local import worker_shares
from pyalluxio.processes.local.worker_shares import SIZE_MAX, WORKERS_MAX
from pyalluxio.ufs.local.host_mounts import file_system_type
from pyalluxio.worker.disk.blocks import IDENTITY_FILE
from pyalluxio.worker.disk.tier_config import tier_directories

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

RPC_PORT, WEB_PORT, DIRECT_PORT = "alluxio.worker.rpc.port", "alluxio.worker.web.port", "alluxio.worker.rpc.direct.port"
PORT_MAX: Final = 65_535


class Directory(NamedTuple):
    """A configured directory.

    path     as in `dirs.path`
    storage  the first worker's folder in it
    """

    path: Path
    storage: Path
    quota_bytes: int


class Content(NamedTuple):
    """What a directory says about the group.

    size             of the group; 1 if it cannot be divided, and None if any size is still possible
    in_memory_bytes  its quota, if it is on a file system in memory
    is_unreadable    its disk fails, so it may have the folders of any number of workers
    """

    size: int | None
    in_memory_bytes: int = 0
    is_unreadable: bool = False


UNREADABLE: Final = Content(None, is_unreadable=True)


def name_of(number: int) -> str:
    """Return the name of a worker's subfolders; the numbers of further workers begin with 2."""
    return f"worker-group-{number}"


def directories(conf: Configuration) -> list[Directory]:
    """Return the directories of all tiers. Raises ConfigurationError."""
    tiers = tier_directories(conf)
    keys = dict.fromkeys(f"alluxio.worker.tieredstore.level{each.spec.tier}.dirs.path" for each in tiers)
    paths = [Path(path) for key in keys for path in conf.items(key)]
    return [Directory(path, Path(tier.path), tier.spec.capacity_bytes) for path, tier in zip(paths, tiers, strict=True)]


def numbers_in(path: Path, storage: Path) -> list[int]:
    """Return the numbers of the workers that have a subfolder in a directory. Raises OSError if its disk fails.

    A directory may be open to all users, who must not be able to add a worker with blocks of their own. So a subfolder
    counts only if it belongs to this user, or to the owner of the first worker's `storage`: a pod's id may change.
    """
    owners = {os.geteuid()}
    with suppress(FileNotFoundError):
        owners.add(storage.stat().st_uid)
    numbers = []
    for number in range(2, WORKERS_MAX + 1):
        with suppress(FileNotFoundError):
            folder = (path / name_of(number)).lstat()
            if stat.S_ISDIR(folder.st_mode) and folder.st_uid in owners:
                numbers.append(number)
    return numbers


def examine(directory: Directory) -> Content:
    """Return what a directory holds. The call waits for its disk; one that fails may hold anything."""
    try:
        if numbers := numbers_in(directory.path, directory.storage):
            return Content(max(numbers))
        existing = next(each for each in (directory.path, *directory.path.parents) if each.exists())
        # A worker deletes all that is not a block in its own folder, so that must not be the directory itself.
        has_room_for_subfolders = directory.storage != directory.path and os.access(existing, os.W_OK | os.X_OK)
        if not has_room_for_subfolders or _was_used(directory.storage):
            return Content(1)
        return Content(None, directory.quota_bytes if file_system_type(str(existing)) in ("tmpfs", "ramfs") else 0)
    except OSError:
        return UNREADABLE


def _was_used(storage: Path) -> bool:
    """Return whether a worker has registered with this folder. Official workers leave only blocks."""
    try:
        with os.scandir(storage) as entries:
            return any(entry.name == IDENTITY_FILE or entry.name.isdigit() for entry in entries)
    except FileNotFoundError:
        return False


def kept_size(contents: Sequence[Content]) -> int | None:
    """Return the number of workers that the directories were used with; None for an empty cache."""
    return max((each.size for each in contents if each.size is not None), default=None)


def size_max(conf: Configuration) -> int:
    """Return the most workers for an empty cache. Raises ConfigurationError."""
    count = conf.integer(SIZE_MAX)
    if not 1 <= count <= WORKERS_MAX:
        raise ConfigurationError(f"{SIZE_MAX} is {count}; set a number from 1 to {WORKERS_MAX}.")
    is_divided_already = conf.boolean(worker_groups.ENABLED)
    has_fixed_ports = bool(conf.integer(RPC_PORT) and conf.integer(WEB_PORT))
    return 1 if is_divided_already or not has_fixed_ports or ports_of(conf, count)[1] > PORT_MAX else count


def fitting_size(conf: Configuration, contents: Sequence[Content]) -> int:
    """Return the number of workers that suits an empty cache on this machine. Raises ConfigurationError."""
    count = worker_shares.worker_count(
        conf.machine.cpus,
        conf.machine.memory_bytes,
        directory_bytes=min(each.quota_bytes for each in directories(conf)),
        in_memory_bytes=sum(each.in_memory_bytes for each in contents),
    )
    return min(count, size_max(conf))


def ports_of(conf: Configuration, number: int) -> tuple[int, int]:
    """Return the ports of a further worker, for calls and for its pages. They follow the highest of the first one."""
    web_port = max(map(conf.integer, (RPC_PORT, WEB_PORT, DIRECT_PORT))) + 2 * (number - 1)
    return web_port - 1, web_port


def shares(conf: Configuration, size: int) -> list[dict[str, str]]:
    """Return the properties in which each worker of a group differs from the configuration of its host."""
    machine = conf.machine
    budgets = worker_shares.budgets(machine.cpus, machine.memory_bytes, size, conf.integer(worker_shares.PROCESSES))
    of_host = worker_shares.sizes_in(conf) | {
        key: text for key, text in budgets.items() if not conf.is_set_by_user(key)
    }
    found = [worker_shares.share_of(of_host, name_of(1), size, is_first=True)]
    for number in range(2, size + 1):
        rpc_port, web_port = ports_of(conf, number)
        own = {RPC_PORT: str(rpc_port), WEB_PORT: str(web_port), DIRECT_PORT: "0"}
        own["alluxio.logs.dir"] = f"{conf.text('alluxio.logs.dir')}/{name_of(number)}"
        found.append(worker_shares.share_of(of_host, name_of(number), size, is_first=False) | own)
    return found


def record(path: Path, size: int) -> None:
    """Create the subfolders of a new group. The last one comes first, so that a crash cannot leave a smaller group."""
    for number in range(size, 1, -1):
        folder = path / name_of(number)
        folder.mkdir()
        folder.chmod(stat.S_IMODE(path.stat().st_mode))  # for the same users: local clients open block files
