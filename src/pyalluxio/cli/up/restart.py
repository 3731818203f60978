"""The short child by which `supervisor.py` starts one crashed process. Its arguments are the folder and the name."""

from __future__ import annotations

import sys
from pathlib import Path

from pyalluxio.cli.up import environment, supervisor
from pyalluxio.cli.up.host_cache import HostCache


def restart(folder: Path, name: str) -> None:
    """Start a process, unless an `up` or a `down` has dealt with it meanwhile."""
    with HostCache.locked(folder, supervisor.log) as cache:
        for process in cache.processes():
            if process.name == name and supervisor.has_crashed(folder, name) and process.running() is None:
                supervisor.log(f"Started {name} (pid {process.start().pid}).")
                if environment.digest(cache.salt) != cache.credentials:
                    cache.credentials = ""  # the servers differ now, so the next `up` renews all
                    cache.save()


if __name__ == "__main__":
    restart(Path(sys.argv[1]), sys.argv[2])
