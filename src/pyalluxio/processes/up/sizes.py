"""How much of this machine the cache takes; pure.

The blocks are files on a disk, so they survive a restart of the host. The kernel keeps those that are read in whatever
memory is free, and gives it back to the user's jobs when they need it.
"""

from __future__ import annotations

from typing import NamedTuple

from pyalluxio.conf.computed import affordable_processes, worker_processes
from pyalluxio.errors import InvalidArgument, ResourceExhausted
from pyalluxio.processes.local.worker_shares import PROCESSES, UPLOAD_MEMORY, WORKERS_MAX

MB, GB = 1 << 20, 1 << 30
QUOTA = "alluxio.worker.tieredstore.level0.dirs.quota"
CACHE_BYTES_MIN = 64 * MB  # one block
PROXY_PROCESSES = "alluxio.proxy.processes"
UPLOADS_BYTES_MIN, UPLOADS_BYTES_MAX = 64 * MB, 512 * MB  # the latter for each worker
# A worker's first reads fill one core, so a large host runs several workers.
LARGE_HOST_CPUS_MIN, CPUS_FOR_A_WORKER = 16, 4
MEMORY_FOR_A_WORKER_BYTES = 16 * GB  # of which its full buffers take a sixth
MEMORY_FOR_A_PROCESS_BYTES = MEMORY_FOR_A_WORKER_BYTES // CPUS_FOR_A_WORKER
# A hash fills workers unevenly, and the more so the fewer blocks they hold.
CACHE_FOR_A_WORKER_BYTES = GB
# Each process of a job pays for each worker of the cluster. Beyond this number, a host joins with one.
CLUSTER_WORKERS_MAX = 128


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


def worker_count(room: Room, directory_bytes: int) -> int:
    """Return how many workers a new cache runs; `directory_bytes` is the size of its smallest storage directory."""
    if room.cpus < LARGE_HOST_CPUS_MIN:
        return 1
    by_cpus = room.cpus // CPUS_FOR_A_WORKER
    by_memory = room.memory_bytes // MEMORY_FOR_A_WORKER_BYTES
    return max(1, min(by_cpus, by_memory, directory_bytes // CACHE_FOR_A_WORKER_BYTES, WORKERS_MAX))


def workers_beside(other_count: int) -> int:
    """Return the most workers with which a host joins a cache that has so many already."""
    return max(1, CLUSTER_WORKERS_MAX - other_count)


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
    if workers > 1:  # one upload, or one block, stays with one worker, and still needs several cores
        fitting = min(room.cpus, room.memory_bytes // MEMORY_FOR_A_PROCESS_BYTES)
        processes = max(processes, min(workers * CPUS_FOR_A_WORKER, fitting))
    uploads_bytes = max(UPLOADS_BYTES_MIN, min(room.memory_bytes // 16, workers * UPLOADS_BYTES_MAX))
    return {
        "alluxio.worker.tieredstore.level0.alias": "MEM" if room.is_in_memory else "SSD",
        PROCESSES: str(processes),
        UPLOAD_MEMORY: str(uploads_bytes),
    }


def shown(size_bytes: int) -> str:
    return f"{size_bytes / GB:,.1f} GB".replace(".0 ", " ") if size_bytes >= GB else f"{size_bytes // MB} MB"
