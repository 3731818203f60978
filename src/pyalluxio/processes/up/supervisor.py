"""Restarts the crashed processes of `alluxio up`, which has no service manager to do so.

A process has crashed if it has ended and its pid file is still there: commands that stop one also delete that file. The
supervisor never gives up, since the cause may be a full disk that is freed hours later. It ends with the last pid file.

It has the environment of the servers, and thus their credentials. It imports little and only watches. Each restart is
the work of a short child, which reads the current settings, and waits for a running `up` or `down`.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

from pyalluxio.processes.local import folder_claim, proc, ready
from pyalluxio.processes.local.crashes import CRASHES_FILE, Crashes

NAME = "supervisor"
COMMAND = (sys.executable, "-P", "-m", "pyalluxio.processes.up.supervisor")
_RESTART = (sys.executable, "-P", "-m", "pyalluxio.cli.up.restart")
POLL_S = 0.5
RESTART_TIMEOUT_S = 60.0


def has_crashed(folder: Path, name: str) -> bool:
    """Return whether a process has ended unasked. A master that was removed from the quorum has to stay away."""
    identity = proc.recorded(folder / f"run/{name}.pid")
    if identity is None or identity.is_alive():
        return False
    return _last_report(folder, name).get("kind") != "RemovedFromQuorum"


def _last_report(folder: Path, name: str) -> dict[str, str]:
    return ready.read(folder / f"run/{name}.ready") or {}


def supervise(folder: Path) -> None:
    """Watch the processes of a cache until all of them have been stopped."""
    crashes: dict[str, Crashes] = {}
    due_s: dict[str, float] = {}
    _save(folder, crashes)
    while names := sorted({file.stem for file in folder.glob("run/*.pid")} - {NAME}):
        crashed = [name for name in names if has_crashed(folder, name)]
        due_s = {name: at_s for name, at_s in due_s.items() if name in crashed}
        for name in crashed:
            if name not in due_s:
                record = crashes.setdefault(name, Crashes())
                record.add(int(time.time() * 1000), _last_report(folder, name).get("error", ""))
                due_s[name] = time.monotonic() + record.pause_s
                _save(folder, crashes)
                log(f"{name} has crashed, and starts again in {record.pause_s:g} s. {record.reason}")
            elif time.monotonic() >= due_s[name]:
                del due_s[name]
                _restart_in_child(folder, name)
        time.sleep(POLL_S)


def _restart_in_child(folder: Path, name: str) -> None:
    # With this variable the child would pass for the supervisor.
    environ = {key: value for key, value in os.environ.items() if key != ready.READY_FILE_VARIABLE}
    try:
        subprocess.run([*_RESTART, str(folder), name], env=environ, timeout=RESTART_TIMEOUT_S, check=True)
    except (OSError, subprocess.SubprocessError) as error:
        log(f"{name} was not started: {error}")


def _save(folder: Path, crashes: dict[str, Crashes]) -> None:
    with suppress(OSError):  # the disk may be full
        temporary = folder / f"{CRASHES_FILE}.new"
        temporary.write_text(json.dumps({name: asdict(each) for name, each in crashes.items()}))
        temporary.replace(folder / CRASHES_FILE)


def log(text: str) -> None:
    with suppress(OSError):
        os.write(sys.stderr.fileno(), os.fsencode(f"{time.strftime('%Y-%m-%d %H:%M:%S')} {text.rstrip()}\n"))


if __name__ == "__main__":
    with folder_claim.held(Path(sys.argv[1])):
        supervise(Path(sys.argv[1]))
