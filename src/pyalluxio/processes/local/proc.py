"""Information about processes and ports on Linux.

Processes are never identified by name, since names repeat, nor by id alone, since ids are reused. Process id and start
time (in clock ticks since boot) together are an identity. psutil has that time only by the wall clock, which may be set
meanwhile, so it is read from /proc. psutil answers all other questions; short commands need not import it.
"""

from __future__ import annotations

import contextlib
import errno
import json
import os
import select
import signal
import socket
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pyalluxio.runtime import system_calls

POLL_S = 0.02
_PR_SET_PDEATHSIG = 1
_STATE, _THREADS, _START_TICKS = 0, 17, 19  # in the result of `_stat`


@dataclass(frozen=True, slots=True)
class Identity:
    """The identity of a process, unique until the host restarts."""

    pid: int
    start_ticks: int

    def is_alive(self) -> bool:
        """Return whether this very process still runs; a zombie does not."""
        return start_ticks(self.pid) == self.start_ticks

    def since_ms(self) -> int:
        """Return when it started, in milliseconds since the epoch."""
        import psutil

        return int((psutil.boot_time() + self.start_ticks / os.sysconf("SC_CLK_TCK")) * 1000)

    def age_s(self) -> float:
        """Return for how long it has been running."""
        return time.clock_gettime(time.CLOCK_BOOTTIME) - self.start_ticks / os.sysconf("SC_CLK_TCK")

    def signal(self, number: signal.Signals) -> bool:
        """Send a signal to this very process; return False when it has ended."""
        with contextlib.suppress(ProcessLookupError), self._descriptor() as descriptor:
            if descriptor is None:
                os.kill(self.pid, number)
            else:
                system_calls.pidfd_send_signal(descriptor, number)
            return True
        return False

    def wait(self, timeout_s: float) -> bool:
        """Return whether it has ended; waits that long for it."""
        deadline_s = time.monotonic() + timeout_s
        with contextlib.suppress(ProcessLookupError), self._descriptor() as descriptor:
            if descriptor is not None:
                poll = select.poll()
                poll.register(descriptor, select.POLLIN)
                return bool(poll.poll(max(0, timeout_s) * 1000))
            while self._has_threads():
                if time.monotonic() >= deadline_s:
                    return False
                time.sleep(POLL_S)
        return True

    def _has_threads(self) -> bool:
        """Return whether any thread is left. Others may hold ports and locks when the main one is already a zombie."""
        fields = _stat(self.pid)
        if not fields or int(fields[_START_TICKS]) != self.start_ticks:
            return False
        return fields[_STATE] not in "ZX" or int(fields[_THREADS]) > 1

    @contextlib.contextmanager
    def _descriptor(self) -> Iterator[int | None]:
        """Provide a descriptor of the process, or None if the system has none: before Linux 5.3, and in sandboxes.

        Raises:   ProcessLookupError: it has ended.
        """
        try:
            descriptor = system_calls.pidfd_open(self.pid)
        except OSError:
            descriptor = None
        try:
            # The descriptor stays with the process even when its id is used again, so the check follows the opening.
            if not self.is_alive():
                raise ProcessLookupError
            yield descriptor
        finally:
            if descriptor is not None:
                os.close(descriptor)


def start_ticks(pid: int) -> int | None:
    """Return when process `pid` started, in clock ticks since boot; None when it does not run."""
    fields = _stat(pid)
    return int(fields[_START_TICKS]) if fields and fields[_STATE] not in "ZX" else None


def _stat(pid: int) -> list[str]:
    """Return the fields of /proc/PID/stat from the state on; none if there is no such process."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return []
    # The name in parentheses may hold anything, blanks and parentheses too; the fields begin after the last one.
    return stat.rpartition(")")[2].split()


def recorded(pid_file: Path) -> Identity | None:
    """Return the process that a pid file names, running or not; None if the file is missing or damaged."""
    try:
        known = json.loads(pid_file.read_text())
        return Identity(int(known["pid"]), int(known["start_ticks"]))
    except (OSError, ValueError, KeyError, TypeError):
        return None


def current() -> Identity:
    """Return the identity of this process."""
    ticks = start_ticks(os.getpid())
    assert ticks is not None, "this process is alive"
    return Identity(os.getpid(), ticks)


def end_with_parent() -> None:
    """Let the kernel kill this process when the thread that has started it ends."""
    import ctypes

    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, int(signal.SIGKILL), 0, 0, 0)


def name_of(pid: int) -> str:
    """Return a short name of a process for people, such as `java` or `python3.11`."""
    import psutil

    try:
        return str(psutil.Process(pid).name())
    except psutil.Error:
        return "unknown"


def with_variable(name: str, value: str | None = None) -> list[Identity]:
    """Return the processes of this user that were started with an environment variable; None: with any value."""
    return [identity for identity, actual in values_of(name) if value in (None, actual)]


def values_of(name: str) -> list[tuple[Identity, str]]:
    """Return the processes of this user that have an environment variable, the eldest first, each with its value.

    Cost:  it reads the environment of every process of the host.
    """
    import psutil

    found = []
    for pid in psutil.pids():
        with contextlib.suppress(psutil.Error, OSError):
            process = psutil.Process(pid)
            actual = process.environ().get(name)
            if actual is None or process.uids().effective != os.geteuid():
                continue
            if (ticks := start_ticks(pid)) is not None:
                found.append((Identity(pid, ticks), actual))
    return sorted(found, key=lambda each: each[0].start_ticks)


def is_free(host: str, port: int) -> bool:
    """Return whether a server could listen there now."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, port))
            # Two sockets may be bound to one port with SO_REUSEADDR; only one of them may listen.
            probe.listen(1)
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                return False
            raise
    return True


def holder_of(port: int) -> str:
    """Return the process that listens on `port`, for messages: `process 1234 (java)`."""
    import psutil

    pids = [each.pid for each in psutil.net_connections("tcp") if _is_listener(each, port)]
    if pid := next(filter(None, pids), None):
        return f"process {pid} ({name_of(pid)})"
    return "a process of another user" if pids else "another program"


def listens(pid: int, port: int) -> bool:
    """Return whether a process of this user listens on `port`."""
    import psutil

    try:
        return any(_is_listener(each, port) for each in psutil.Process(pid).net_connections("tcp"))
    except psutil.Error:
        return False


def _is_listener(connection: Any, port: int) -> bool:
    return bool(connection.status == "LISTEN" and connection.laddr.port == port)
