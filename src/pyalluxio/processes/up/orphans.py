"""Finds the processes and mounts of a cache whose folder was deleted while it ran. Their environment still names it."""

from __future__ import annotations

import os
import shlex
from pathlib import Path

from pyalluxio.errors import FailedPrecondition
from pyalluxio.fuse.kernel import mount_table
from pyalluxio.processes.local import proc
from pyalluxio.processes.local.local_process import LocalProcess, running_among
from pyalluxio.processes.local.worker_shares import WORKERS_MAX
from pyalluxio.processes.local_cluster import CLUSTER_FILE
from pyalluxio.processes.up import supervisor

# In the order of stopping.
_NAMES = (supervisor.NAME, "proxy", *(f"worker{1 + number}" for number in range(WORKERS_MAX)), "master1")
MOUNT_VARIABLE, MOUNT_LOGS = "ALLUXIO_LOGS_DIR", "mount"


def processes(folder: Path) -> list[LocalProcess]:
    """Return the running ones, each before those that it calls."""
    return running_among([LocalProcess(name.rstrip("0123456789"), name, folder / "run", folder) for name in _NAMES])


def mounted_folders(folder: Path) -> list[str]:
    pids = {identity.pid for identity in proc.with_variable(MOUNT_VARIABLE, str(folder / MOUNT_LOGS))}
    return [mount.folder for mount in mount_table.mounts() if pids and mount_table.state_of(mount)[1] in pids]


def require_none(folder: Path) -> None:
    """Raise FailedPrecondition if a folder without a cache still has processes."""
    if not os.access(folder / CLUSTER_FILE, os.F_OK) and processes(folder):
        raise FailedPrecondition(
            f"{folder} was deleted while its cache ran. Stop what is left with "
            f"`alluxio down --dir {shlex.quote(str(folder))}`, then run `alluxio up` again."
        )
