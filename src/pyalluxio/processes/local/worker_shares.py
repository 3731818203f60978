"""What each worker of a group (`client/worker_groups.py`) gets of the sizes that were set for their host."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from pyalluxio.client import worker_groups
from pyalluxio.conf import Configuration

WORKERS_MAX: Final = 16
PROCESSES: Final = "alluxio.worker.serving.processes"
UPLOAD_MEMORY: Final = "alluxio.underfs.object.store.upload.memory.max"
_SIZES: Final = (UPLOAD_MEMORY, "alluxio.worker.lease.table.size", "alluxio.worker.block.scrub.rate")
_FOLDERS: Final = re.compile(r"alluxio\.worker\.tieredstore\.level\d\.dirs\.path")


def quotas_bytes(of_host: Mapping[str, str]) -> dict[str, list[int]]:
    """Return the sizes of all storage directories, by the property of their tier. Raises ConfigurationError."""
    conf = _configuration(of_host)
    levels = range(min(3, conf.integer("alluxio.worker.tieredstore.levels")))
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
