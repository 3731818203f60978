"""How much of this machine the cache takes; pure.

The blocks are files on a disk, so they survive a restart of the host. The kernel keeps those that are read in whatever
memory is free, and gives it back to the user's jobs when they need it.
"""

from __future__ import annotations

from typing import NamedTuple

from pyalluxio.conf.computed import affordable_processes, worker_processes
from pyalluxio.errors import InvalidArgument, ResourceExhausted
from pyalluxio.processes.local import worker_shares

MB, GB = 1 << 20, 1 << 30
QUOTA = "alluxio.worker.tieredstore.level0.dirs.quota"
CACHE_BYTES_MIN = 64 * MB  # one block
PROXY_PROCESSES = "alluxio.proxy.processes"


class Room(NamedTuple):
    """What a machine has, within the limits of this process's control group.

    folder_bytes  free for the cache, including what it holds already
    is_in_memory  whether its folder is on a file system in memory
    """

    cpus: int
    memory_bytes: int
    folder_bytes: int
    is_in_memory: bool


def cache_bytes(room: Room, wanted_bytes: int | None, folder: str) -> int:
    """Return the size of the cache: as wanted, else half of the free space, or at most a quarter of the memory.

    Raises:   InvalidArgument: the wanted size is too small or too large.  ResourceExhausted: the disk is full.
    """
    if wanted_bytes is None:
        size_bytes = min(room.folder_bytes // 2, room.memory_bytes // 4 if room.is_in_memory else room.folder_bytes)
        if size_bytes < CACHE_BYTES_MIN:
            raise ResourceExhausted(
                f"{folder} has room for a cache of {shown(size_bytes)}, which needs at least {shown(CACHE_BYTES_MIN)}: "
                "name a folder on another disk with --dir."
            )
        return size_bytes - size_bytes % (GB if size_bytes >= 10 * GB else MB)
    limit_bytes = min(room.folder_bytes, room.memory_bytes) if room.is_in_memory else room.folder_bytes
    if not CACHE_BYTES_MIN <= wanted_bytes <= limit_bytes:
        raise InvalidArgument(
            f"--cache-size is {shown(wanted_bytes)}: choose at least {shown(CACHE_BYTES_MIN)}, and at most the "
            f"{shown(limit_bytes)} that {folder} has room for."
        )
    return wanted_bytes


def require_room_for(count: int, directory_bytes: int) -> None:
    """Raise InvalidArgument unless each of several workers gets a block's worth of a storage directory."""
    if count > 1 and directory_bytes < count * CACHE_BYTES_MIN:
        raise InvalidArgument(
            f"A cache of {shown(directory_bytes)} is too small for {count} workers, which need "
            f"{shown(count * CACHE_BYTES_MIN)}: choose a larger one, or add `--workers auto`."
        )


def properties(room: Room, workers: int = 1) -> dict[str, str]:
    """Return the properties that bound the servers' own memory, for all workers of the host together."""
    affordable = affordable_processes(room.cpus, room.memory_bytes)
    processes = worker_processes(affordable, room.memory_bytes)
    alias = {"alluxio.worker.tieredstore.level0.alias": "MEM" if room.is_in_memory else "SSD"}
    return alias | worker_shares.budgets(room.cpus, room.memory_bytes, workers, processes)


def shown(size_bytes: int) -> str:
    return f"{size_bytes / GB:,.1f} GB".replace(".0 ", " ") if size_bytes >= GB else f"{size_bytes // MB} MB"
