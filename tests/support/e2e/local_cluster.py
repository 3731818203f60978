"""The commands for a local cluster, as real processes."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from pyalluxio.processes.local import proc, ready
from tests.support.waiting import wait_until

TIMEOUT_S = 120.0


def alluxio(*words: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run the program as a user does, from a folder that is not the project's."""
    return subprocess.run(
        command(*words),
        env=environment(**variables),
        cwd="/",
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )


def command(*words: str | Path) -> list[str]:
    return [sys.executable, "-P", "-m", "pyalluxio", *map(str, words)]


def environment(**variables: str) -> dict[str, str]:
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("ALLUXIO_", "PYALLUXIO_"))}
    return {**inherited, **variables}


def processes_of(folder: Path) -> list[int]:
    """Return the server processes that were started for `folder`, however they were started."""
    found = []
    for role in ("master", "worker"):
        for number in ("1", "2", "3", "4", "5", ""):
            found += proc.with_variable(ready.READY_FILE_VARIABLE, str(folder / "run" / f"{role}{number}.ready"))
    return [identity.pid for identity in found]


@contextlib.contextmanager
def stopped_at_the_end(folder: Path) -> Iterator[None]:
    try:
        yield
    finally:
        wait_until(lambda: not killed(folder), 30, "no process of the cluster is left")


def killed(folder: Path) -> list[int]:
    """Kill the processes of a cluster that are there; return them: a command cut short may be starting more."""
    found = processes_of(folder)
    for pid in found:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    return found
