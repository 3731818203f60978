"""Fits the cache of `up` to its machine: measures the room, and lets `sizes.py` decide.

The number of workers is chosen once, with the folder. Clients find an object by a hash over the workers, so with
another number most of the cached data would be at the wrong one. Only `--workers` changes it, which accepts that loss.
"""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from typing import Literal, NamedTuple

from pyalluxio import conf
from pyalluxio.errors import FailedPrecondition
from pyalluxio.processes.local import worker_shares
from pyalluxio.processes.local_cluster import LOCAL_DEFAULTS
from pyalluxio.processes.setup import format as formatting
from pyalluxio.processes.up import host_cache, shared_cluster, sizes
from pyalluxio.processes.up.host_cache import HostCache

AUTO: Literal["auto"] = "auto"
DRAIN_WAIT_S = 300.0

Workers = int | Literal["auto"] | None  # as an option gives them; None: as before, and in a new folder `AUTO`


class Fit(NamedTuple):
    """The properties that fit a cache to this machine, apart from those that it remembers; and its workers."""

    properties: dict[str, str]
    worker_count: int


def fit(cache: HostCache, size_bytes: int | None, workers: Workers, given: Mapping[str, str]) -> Fit:
    """Return what a command makes of a cache. Raises InvalidArgument, ResourceExhausted: the size does not fit.

    given  the properties of the command
    """
    kept = cache.properties
    before = None if cache.cluster is None else len(cache.cluster.workers)
    is_sized = sizes.QUOTA in kept and size_bytes is None
    if is_sized and workers is None and sizes.QUOTA not in given:
        return Fit({}, before or 0)
    room = _room(cache, is_measured=not is_sized)
    quota = {} if is_sized else {sizes.QUOTA: str(sizes.cache_bytes(room, size_bytes, str(cache.folder)))}
    directories = worker_shares.quotas_bytes({**LOCAL_DEFAULTS["worker"], **kept, **quota, **given})
    smallest_bytes = min(map(min, directories.values()), default=0)
    if before is not None and (workers is None or not before):  # a client never gets any
        count = before
    elif isinstance(workers, int):
        count = workers
    else:
        in_memory_bytes = sum(directories.get(sizes.QUOTA, ())) if room.is_in_memory else 0
        count = worker_shares.worker_count(
            room.cpus, room.memory_bytes, directory_bytes=smallest_bytes, in_memory_bytes=in_memory_bytes
        )
    sizes.require_room_for(count, smallest_bytes)
    former = sizes.properties(room, before or 1)
    properties = {
        key: value
        for key, value in (host_cache.PROPERTIES | sizes.properties(room, count)).items()
        if key not in kept or (count != before and kept[key] == former.get(key))
    }
    return Fit(properties | quota, count)


def _room(cache: HostCache, *, is_measured: bool) -> sizes.Room:
    """is_measured  with the room of its folder, which takes a walk over the whole cache"""
    machine = conf.Machine()
    kind = host_cache.file_system_of(cache.folder)
    folder_bytes = 0
    if is_measured:
        names = ["worker1"] if cache.cluster is None else [each.name for each in cache.cluster.workers] or ["worker1"]
        first, *others = (machine.room_bytes(str(cache.folder / name / "tier")) for name in names)
        free_bytes = shutil.disk_usage(host_cache.nearest_existing(cache.folder)).free  # which each includes
        folder_bytes = first + sum(max(0, each - free_bytes) for each in others)
    return sizes.Room(machine.cpus, machine.memory_bytes, folder_bytes, kind in ("tmpfs", "ramfs"))


def change_workers(cache: HostCache, count: int) -> None:
    """Stop the workers of a running cache, and prepare it for another number. No file is lost.

    Raises:   FailedPrecondition: they have the only copy of a file that cannot be stored; nothing is changed then.
    """
    cluster = cache.existing
    cache.report(f"Changing from {len(cluster.workers)} to {count} worker(s); most cached data will be fetched again.")
    try:
        cache.drain(DRAIN_WAIT_S)
    except shared_cluster.StillNeeded as error:
        raise FailedPrecondition(
            f"{error.reason}, so the workers stay as they are. Store the files with `alluxio fs persist /`, or delete "
            "them, and repeat this command."
        ) from None
    cache.stop(("worker",))
    for member in cluster.workers[count:]:  # first, so that a worker of that name never finds outdated blocks
        formatting.format_worker(cluster.configuration_of(member), cluster.process_of(member))
        shutil.rmtree(cache.folder / member.name, ignore_errors=True)
    cluster.set_group(count)
    cluster.write()
