"""The work of the short child by which `supervisor.py` starts one crashed process."""

from __future__ import annotations

from pathlib import Path

from pyalluxio.processes.up import environment, supervisor
from pyalluxio.processes.up.host_cache import HostCache


def restart(folder: Path, name: str) -> None:
    """Start a process, unless an `up` or a `down` has dealt with it meanwhile."""
    with HostCache.locked(folder, supervisor.log) as cache:
        for process in cache.processes():
            if process.name == name and supervisor.has_crashed(folder, name) and process.running() is None:
                supervisor.log(f"Started {name} (pid {process.start().pid}).")
                if environment.digest(cache.salt) != cache.credentials:
                    cache.credentials = ""  # the servers differ now, so the next `up` renews all
                    cache.save()
