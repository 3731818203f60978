"""`python tests/hiccups.py COMMAND...` runs a command, and often pauses its processes, as a busy machine would.

A test that fails under this will fail in the gate one day. It usually counts requests, and needs the fixture `patient`.
Tests that judge durations, or pause servers themselves, can fail without a fault.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import random
import signal
import subprocess
import sys
import threading
from pathlib import Path

TICK_S = 0.1
CHANCE_IN_A_TICK, PAUSE_TICKS = 0.06, (1, 2, 3)
PR_SET_CHILD_SUBREAPER = 36


def python_descendants() -> list[int]:
    """Return the running Python processes below this one. `nsenter` would stop with its child, and never go on."""
    pids, found, spared = [os.getpid()], [], {os.getpid()}
    for pid in pids:
        with contextlib.suppress(OSError):
            pids += (children := [*map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())])
            name, _, state = Path(f"/proc/{pid}/stat").read_text().rpartition(") ")
            if "(nsenter" in name:
                spared.update(children)
            elif "(python" in name and state[0] in "RS" and pid not in spared:
                found.append(pid)
    return found


def send(pid: int, number: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


def main() -> int:
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)  # servers that detach stay below this process
    command, paused = subprocess.Popen(sys.argv[1:]), dict[int, int]()
    try:
        while (ended := os.waitpid(-1, os.WNOHANG))[0] != command.pid:
            if ended[0]:
                continue
            for pid in [pid for pid, ticks in paused.items() if ticks == 1]:
                send(pid, signal.SIGCONT)
            paused = {pid: ticks - 1 for pid, ticks in paused.items() if ticks > 1}
            for pid in python_descendants():
                if random.random() < CHANCE_IN_A_TICK:
                    paused[pid] = random.choice(PAUSE_TICKS)
                    send(pid, signal.SIGSTOP)
            threading.Event().wait(TICK_S)
    finally:
        for pid in paused:
            send(pid, signal.SIGCONT)
    return os.waitstatus_to_exitcode(ended[1])


if __name__ == "__main__":
    sys.exit(main())
