"""Runs a Python program, and shows where each of its processes is if it hangs."""

from __future__ import annotations

import os
import resource
import signal
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from pyalluxio.processes.local.proc import start_ticks
from tests.support.waiting import wait_until

DUMP_TIMEOUT_S = 30.0


def run_python(
    *words: str | Path, timeout_s: float, env: Mapping[str, str] | None = None, cwd: Path | None = None
) -> str:
    """Return what the program prints, and leave none of its processes. AssertionError: it has failed or timed out."""
    command = [sys.executable, "-X", "faulthandler", *words]
    with (
        tempfile.TemporaryFile("a+", errors="replace") as errors,
        subprocess.Popen(
            command, env=env, cwd=cwd, stdout=subprocess.PIPE, stderr=errors, text=True, start_new_session=True
        ) as program,
    ):
        try:
            printed = program.communicate(timeout=timeout_s)[0]
            if program.returncode == 0:
                return printed
            failure = f"ended with status {program.returncode}"
        except subprocess.TimeoutExpired:
            failure = f"did not end within {timeout_s:g} s"
            for pid in _session_of(program.pid):
                print(f"--- process {pid}", file=errors, flush=True)
                _abort(pid)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(program.pid, signal.SIGKILL)
        errors.seek(0)
        raise AssertionError(f"The program {failure}:\n{errors.read()}")


def _session_of(leader: int) -> list[int]:
    """Return the processes of a session. The leader comes first, since a pool ends all its workers when one dies."""
    members = []
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(ProcessLookupError):
            if os.getsid(pid := int(entry.name)) == leader:
                members.append(pid)
    return sorted(members, key=lambda pid: pid != leader)


def _abort(pid: int) -> None:
    """Have `faulthandler` print the stacks of a process, and wait for its end."""
    with suppress(ProcessLookupError):
        resource.prlimit(pid, resource.RLIMIT_CORE, (0, 0))
        os.kill(pid, signal.SIGABRT)
    wait_until(lambda: start_ticks(pid) is None, DUMP_TIMEOUT_S, f"the end of process {pid}")
