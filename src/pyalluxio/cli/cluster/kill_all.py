"""`alluxio killAll`: kill masters and workers whose command line contains a word, in any installation."""

from __future__ import annotations

import signal
import socket
import time
from pathlib import Path

import click

from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.errors import InvalidArgument, Unavailable
from pyalluxio.processes.local import proc, ready
from pyalluxio.processes.local.proc import Identity

TERM_TIMEOUT_S = 30.0
KILL_TIMEOUT_S = 10.0
# The names that 2.9's processes have on the command line.
NAMES_OF_2_9 = {"master": "alluxio.master.AlluxioMaster", "worker": "alluxio.worker.AlluxioWorker"}


@click.command("killAll", context_settings=HELP_NAMES)
@click.argument("word")
def command(word: str) -> None:
    """Kill your masters and workers on this host whose command line contains WORD, such as `master`.

    They get SIGTERM, and SIGKILL after 30 seconds. `alluxio process stop` stops those of one installation.

    \b
    Example:
      alluxio killAll worker
    """
    if not word.strip():
        raise InvalidArgument("Expected a word from the command lines of the processes, such as master or worker.")
    found = [identity for identity in proc.with_variable(ready.READY_FILE_VARIABLE) if word in command_line(identity)]
    for identity in found:
        identity.signal(signal.SIGTERM)
    _wait(found, TERM_TIMEOUT_S)
    for identity in found:
        identity.signal(signal.SIGKILL)
    left = _wait(found, KILL_TIMEOUT_S)
    if left:
        pids = ", ".join(str(identity.pid) for identity in left)
        raise Unavailable(f"Still running after SIGKILL: {pids}. The kernel may be waiting for a device; see `dmesg`.")
    click.echo(f"Killed {len(found)} processes on {socket.gethostname()}")


def command_line(identity: Identity) -> str:
    """Return the command line of a server, with the name of its counterpart in 2.9; "" for other processes."""
    try:
        words = Path(f"/proc/{identity.pid}/cmdline").read_bytes().decode(errors="replace").split("\0")
    except OSError:
        return ""
    line = " ".join(words)
    role = next((role for role in NAMES_OF_2_9 if f" process run {role}" in line), None)
    return "" if role is None else f"{line} {NAMES_OF_2_9[role]}"


def _wait(processes: list[Identity], timeout_s: float) -> list[Identity]:
    """Wait until the processes have ended; return those that are still running."""
    ends_s = time.monotonic() + timeout_s
    return [identity for identity in processes if not identity.wait(ends_s - time.monotonic())]
