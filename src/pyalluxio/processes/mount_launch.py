"""Putting a mount under a supervisor, finding that supervisor, and asking it for an upgrade."""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import signal
import socket
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

from pyalluxio import conf
from pyalluxio import path as paths
from pyalluxio.conf.addresses import master_rpc_addresses
from pyalluxio.errors import AlluxioError, DeadlineExceeded, FailedPrecondition
from pyalluxio.fuse.kernel import shared_memory
from pyalluxio.processes import mount_supervisor as supervisor
from pyalluxio.processes.local import proc
from pyalluxio.runtime import system_calls

# After a crash, a new process waits at least so long for a leading master, as the calls of programs would.
RESTART_CONNECT_S = 120.0
ANSWER_POLL_S = 0.05
_LAUNCH = "alluxio-launch"
# The variables by which bin/alluxio selects an installation, and those that name files of the configuration.
_OF_INSTALLATION = ("PYTHONPATH", "PYTHONHOME", "PYTHONPYCACHEPREFIX", "PYALLUXIO_ROOT")
_OF_CONFIGURATION = ("ALLUXIO_HOME", "ALLUXIO_CONF_DIR")


class Launch(NamedTuple):
    """What the user has asked for. It may hold secrets, so it is passed on in memory, not in a command line."""

    path: str
    folder: str
    words: list[str]
    overrides: dict[str, str]
    log_file: str


class Supervised(NamedTuple):
    """What a serving process has of its supervisor: a channel to it, and the descriptors that outlive a crash."""

    channel: socket.socket
    memory: Sequence[int]


def fork_supervised(launch: Launch, kept: Sequence[int], saved_format: int, start_timeout_s: float) -> Supervised:
    """Turn this process into the supervisor, and return in its child. The caller must not have imported gRPC.

    kept  the descriptors that it passes to each new process
    """
    for name in _OF_CONFIGURATION:
        if os.environ.get(name):
            os.environ[name] = str(Path(os.environ[name]).absolute())
    program, script = _this_program(), str(Path(supervisor.__file__).absolute())
    os.chdir("/")  # or the processes would keep the user's folder from being unmounted
    memory = [system_calls.memfd_create(_LAUNCH), *kept]
    os.write(memory[0], json.dumps({"format": saved_format, **launch._asdict()}).encode())
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    for stream in (sys.stdout, sys.stderr):
        stream.flush()
    blocked = signal.pthread_sigmask(signal.SIG_BLOCK, supervisor.SIGNALS)  # until the supervisor handles them
    if pid := os.fork():
        mailbox = system_calls.memfd_create(supervisor.MAILBOX)
        for descriptor in (ours.fileno(), mailbox, *memory):
            os.set_inheritable(descriptor, True)
        settings = {"folder": launch.folder, "pid": pid, "channel": ours.fileno(), "memory": memory, "mailbox": mailbox}
        more = {"log": launch.log_file, "program": program, "start_timeout_s": start_timeout_s + RESTART_CONNECT_S}
        os.execv(sys.executable, [sys.executable, "-I", "-S", script, json.dumps(settings | more)])
    signal.pthread_sigmask(signal.SIG_SETMASK, blocked)
    ours.close()
    return Supervised(theirs, memory[1:])


def read_launch(descriptor: int) -> Launch:
    """Return what `fork_supervised` has saved. Raises FailedPrecondition if it has another format."""
    saved = json.loads(os.pread(descriptor, os.fstat(descriptor).st_size, 0))
    shared_memory.require_format(saved["format"])
    return Launch(*(saved[name] for name in Launch._fields))


def launch_of(process: proc.Identity) -> Launch | None:
    """Return what a supervisor was started with; None if this user or this version cannot read it."""
    if (file := _memory_file_of(process.pid, _LAUNCH)) is not None:
        with contextlib.suppress(AlluxioError, OSError), file.open("rb") as opened:
            return read_launch(opened.fileno())
    return None


def masters_of(pid: int) -> list[str]:
    """Return the masters that a serving process is configured for; none if this user cannot find that out."""
    import psutil

    if (parent := supervisor_of(pid)) is None or (launch := launch_of(parent)) is None:
        return []
    try:
        configuration = conf.load("fuse", launch.overrides, psutil.Process(parent.pid).environ(), check=False)
        return master_rpc_addresses(configuration, paths.authority(launch.path))
    except (AlluxioError, OSError, psutil.Error):
        return []


def supervisor_of(pid: int) -> proc.Identity | None:
    """Return the supervisor of a serving process; None if it has none, or this user cannot see it."""
    with contextlib.suppress(OSError):
        parent = int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[1])
        if (ticks := proc.start_ticks(parent)) is not None and _mailbox_of(parent) is not None:
            return proc.Identity(parent, ticks)
    return None


def upgrade(process: proc.Identity, device: str, wait_s: float, timeout_s: float, *, force: bool) -> int:
    """Let this installation serve the mount of a supervisor; return the id of the new process.

    Raises:   FailedPrecondition: with the supervisor's reason. DeadlineExceeded: it has not answered.
    """
    if (path := _mailbox_of(process.pid)) is None:
        raise FailedPrecondition("Its supervisor has ended.")
    with path.open("r+b", buffering=0) as file:
        mailbox, request_id = file.fileno(), os.urandom(8).hex()
        try:
            fcntl.flock(mailbox, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise FailedPrecondition("Another upgrade is in progress. Wait for its end.") from None
        request = {"id": request_id, "device": device, "program": _this_program(), "wait_s": wait_s, "force": force}
        supervisor.post(mailbox, supervisor.REQUEST_OFFSET, request)
        process.signal(signal.SIGUSR1)
        ends_s = time.monotonic() + timeout_s
        while (answer := supervisor.posted(mailbox, supervisor.ANSWER_OFFSET)).get("id") != request_id:
            if process.wait(ANSWER_POLL_S):
                raise FailedPrecondition("It has ended meanwhile; see its log.")
            if time.monotonic() > ends_s:
                raise DeadlineExceeded(f"The supervisor {process.pid} did not answer in {timeout_s:g} s; see the log.")
    if "error" in answer:
        raise FailedPrecondition(answer["error"])
    return int(answer["pid"])


def _this_program() -> dict[str, Any]:
    """Return how the supervisor, whose working directory is /, runs this installation."""
    variables = {name: os.environ.get(name) or None for name in _OF_INSTALLATION}
    for name, value in variables.items():
        if value is not None:
            variables[name] = os.pathsep.join(str(Path(each).absolute()) for each in value.split(os.pathsep))
    return {"command": [sys.executable, "-P", "-m", "pyalluxio"], "variables": variables}


def _mailbox_of(pid: int) -> Path | None:
    return _memory_file_of(pid, supervisor.MAILBOX)


def _memory_file_of(pid: int, name: str) -> Path | None:
    with contextlib.suppress(OSError):
        for link in Path(f"/proc/{pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):  # closed meanwhile
                if str(link.readlink()) == f"/memfd:{name} (deleted)":
                    return link
    return None
