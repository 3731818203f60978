"""How many workers a large host runs as a group (`client/worker_groups.py`), and what each gets of its sizes; pure.

`up` and `join` apply these rules to their folder, and any other worker to its own directories.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from pyalluxio.client import worker_groups
from pyalluxio.conf import Configuration

MB, GB = 1 << 20, 1 << 30
WORKERS_MAX: Final = 16
# A worker's first reads fill one core, so a large host runs several workers.
LARGE_HOST_CPUS_MIN, CPUS_FOR_A_WORKER = 16, 4
MEMORY_FOR_A_WORKER_BYTES: Final = 16 * GB
MEMORY_FOR_A_PROCESS_BYTES: Final = MEMORY_FOR_A_WORKER_BYTES // CPUS_FOR_A_WORKER
# The full buffers of a worker take 3 GB. They have to fit beside a cache in memory.
BUFFERS_OF_A_WORKER_BYTES: Final = 4 * GB
UPLOADS_BYTES_MIN, UPLOADS_BYTES_MAX = 64 * MB, 512 * MB  # the latter for each worker
# A hash fills workers unevenly, and the more so the fewer blocks they hold.
CACHE_FOR_A_WORKER_BYTES: Final = GB
# Each process of a job pays for each worker of the cluster. Beyond this number, a host joins with one.
CLUSTER_WORKERS_MAX: Final = 128

SIZE_MAX: Final = "alluxio.worker.group.size.max"
PROCESSES: Final = "alluxio.worker.serving.processes"
UPLOAD_MEMORY: Final = "alluxio.underfs.object.store.upload.memory.max"
_SIZES: Final = (UPLOAD_MEMORY, "alluxio.worker.lease.table.size", "alluxio.worker.block.scrub.rate")
_LEVELS: Final = "alluxio.worker.tieredstore.levels"
_FOLDERS: Final = re.compile(r"alluxio\.worker\.tieredstore\.level\d\.dirs\.path")


def worker_count(cpus: int, memory_bytes: int, *, directory_bytes: int, in_memory_bytes: int) -> int:
    """Return how many workers a new cache runs.

    directory_bytes  the size of its smallest storage directory
    in_memory_bytes  the size of all that are on a file system in memory
    """
    if cpus < LARGE_HOST_CPUS_MIN:
        return 1
    by_cpus = cpus // CPUS_FOR_A_WORKER
    by_memory = memory_bytes // MEMORY_FOR_A_WORKER_BYTES
    by_buffers = (memory_bytes - in_memory_bytes) // BUFFERS_OF_A_WORKER_BYTES
    by_cache = directory_bytes // CACHE_FOR_A_WORKER_BYTES
    return max(1, min(by_cpus, by_memory, by_buffers, by_cache, WORKERS_MAX))


def workers_beside(other_count: int) -> int:
    """Return the most workers with which a host joins a cache that has so many already."""
    return max(1, CLUSTER_WORKERS_MAX - other_count)


def budgets(cpus: int, memory_bytes: int, count: int, processes_of_one: int) -> dict[str, str]:
    """Return the processes and the memory for uploads of `count` workers together.

    processes_of_one  how many a single worker would run on this host
    """
    processes = processes_of_one
    if count > 1:  # one upload, or one block, stays with one worker, and still needs several cores
        fitting = min(cpus, memory_bytes // MEMORY_FOR_A_PROCESS_BYTES)
        processes = max(processes, min(count * CPUS_FOR_A_WORKER, fitting))
    uploads_bytes = max(UPLOADS_BYTES_MIN, min(memory_bytes // 16, count * UPLOADS_BYTES_MAX))
    return {PROCESSES: str(processes), UPLOAD_MEMORY: str(uploads_bytes)}


def sizes_in(conf: Configuration) -> dict[str, str]:
    """Return all that `share_of` divides, as a configuration has it, with its defaults."""
    levels = range(conf.integer(_LEVELS))
    tiers = [f"alluxio.worker.tieredstore.level{level}.dirs.{name}" for level in levels for name in ("path", "quota")]
    return {key: conf.text(key) for key in (_LEVELS, PROCESSES, *_SIZES, *tiers)}


def quotas_bytes(of_host: Mapping[str, str]) -> dict[str, list[int]]:
    """Return the sizes of all storage directories, by the property of their tier. Raises ConfigurationError."""
    conf = _configuration(of_host)
    levels = range(min(3, conf.integer(_LEVELS)))
    keys = (f"alluxio.worker.tieredstore.level{level}.dirs.quota" for level in levels)
    return {key: sizes for key in keys if (sizes := conf.sizes_bytes(key))}


def share_of(of_host: Mapping[str, str], name: str, count: int, *, is_first: bool) -> dict[str, str]:
    """Return the properties in which one of `count` workers differs from its host. Raises ConfigurationError.

    In the storage directories that the user has named, each worker but the first gets a subfolder with its name.
    """
    conf = _configuration(of_host)
    own = {worker_groups.ENABLED: "true", PROCESSES: str(max(1, round(conf.integer(PROCESSES) / count)))}
    for key, sizes in quotas_bytes(of_host).items():
        own[key] = ",".join(str(size_bytes // count) for size_bytes in sizes)
    for key in _SIZES:
        own[key] = str(-(-conf.size_bytes(key) // count))  # rounded up, since 0 turns some things off
    for key, value in of_host.items():
        if value and not is_first and _FOLDERS.fullmatch(key):
            own[key] = ",".join(f"{folder.rstrip('/')}/{name}" for folder in conf.items(key))
    return own


def _configuration(of_host: Mapping[str, str]) -> Configuration:
    return Configuration().with_overrides({key: value for key, value in of_host.items() if value})
