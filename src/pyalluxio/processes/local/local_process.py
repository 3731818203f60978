"""One server process on this host: start it detached, identify it, check its health, stop it.

A process is identified by two files in its run folder and by its environment:

    <run>/<name>.pid      {"pid": 1, "start_ticks": 2}, written by the starter
    <run>/<name>.ready    written by the process itself (pyalluxio.processes.local.ready)

and, if a crash deleted the first one, by the path of its ready file in its environment. Its name is not used.
Properties are passed in the environment, never on the command line, which every user of the host can read.
"""

from __future__ import annotations

import asyncio
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pyalluxio.errors import (
    AlluxioError,
    ConfigurationError,
    DeadlineExceeded,
    RemovedFromQuorum,
    TlsRefused,
    Unavailable,
)
from pyalluxio.processes.local import handover, proc, ready
from pyalluxio.processes.local.proc import Identity
from pyalluxio.wire.auth.tls import Tls, client_context
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import version_pb2
from pyalluxio.wire.methods import method

FOLDER_MODE = 0o750
START_TIMEOUT_S = 60.0
STOP_TIMEOUT_S = 120.0
KILL_TIMEOUT_S = 10.0
HEALTH_TIMEOUT_S = 5.0
POLL_INTERVAL_S = 0.02
LAST_LINE_BYTES_MAX = 4096

VERSION_SERVICE = "alluxio.grpc.version.ServiceVersionClientService"
SERVICE_OF_ROLE = {"master": "META_MASTER_CLIENT_SERVICE", "worker": "BLOCK_WORKER_CLIENT_SERVICE"}


class StartFailed(AlluxioError):
    """A process did not start to serve; the text has the reason or the path of its output."""


class WasRemoved(StartFailed):
    """A master ended at once, since it was removed from the quorum."""


@dataclass(slots=True)
class LocalProcess:
    """A master, a worker or a proxy of this host, running or not.

    role       "master", "worker" or "proxy"
    name       of its files; several workers of one folder have several names
    run, logs  folders of its files and of its output
    overrides  its properties
    environ    its additional environment variables
    command    what is run, if not the server of `role`
    stopping   the command that stops it, for messages
    rpc        "host:port" at which it will answer, if known
    tls        for health checks; None: its ports are not encrypted
    """

    role: str
    name: str
    run: Path
    logs: Path
    overrides: dict[str, str] = field(default_factory=dict)
    environ: dict[str, str] = field(default_factory=dict)
    command: list[str] = field(default_factory=list)
    stopping: str = ""
    rpc: str = ""
    tls: Tls | None = None
    _output_begins: int | None = None  # of a process started here: earlier lines are from earlier ones

    def __post_init__(self) -> None:
        self.stopping = self.stopping or f"process stop {self.role}"

    @property
    def output(self) -> Path:
        """The output of the process, including tracebacks."""
        return self.logs / f"{self.role}.out"

    @property
    def log(self) -> Path:
        return self.logs / f"{self.role}.log"

    @property
    def ready_file(self) -> Path:
        return self.run / f"{self.name}.ready"

    @property
    def _pid_file(self) -> Path:
        return self.run / f"{self.name}.pid"

    def running(self) -> Identity | None:
        """Return the running process, or None."""
        return identities_of([self])[0]

    def recorded(self) -> Identity | None:
        """Return the process that its pid file names, if that runs."""
        identity = proc.recorded(self._pid_file)
        return identity if identity is not None and identity.is_alive() else None

    def facts(self, identity: Identity) -> dict[str, Any] | None:
        """Return what the running process announced (`rpc`, `web`, `journal`, or `error`); None before that."""
        content = ready.read(self.ready_file)
        if content and (content.get("pid"), content.get("start_ticks")) == (identity.pid, identity.start_ticks):
            return content
        return None

    def why_unhealthy(self, identity: Identity, timeout_s: float = HEALTH_TIMEOUT_S) -> str | None:
        """Return None when the running process serves, else the reason in a few words."""
        facts = self.facts(identity)
        if facts is None:
            # Its own file may be missing, but its port is still open.
            if self.rpc and proc.listens(identity.pid, int(self.rpc.rpartition(":")[2])):
                return why_unhealthy(self.role, self.rpc, timeout_s, self.tls)
            return f"it does not serve yet (see {self.log})"
        if "error" in facts:
            return str(facts["error"])
        return why_unhealthy(self.role, str(facts["rpc"]), timeout_s, self.tls)

    def start(self) -> Identity:
        """Start the process detached from this terminal and return at once; `wait_until_ready` comes next."""
        for folder in (self.run, self.logs):
            make_folder(folder)
        self.ready_file.unlink(missing_ok=True)
        environ = {**os.environ, **self.environ, **handover.environment_of(self.overrides)}
        environ[ready.READY_FILE_VARIABLE] = str(self.ready_file)
        with self.output.open("ab") as output:
            self._output_begins = output.tell()
            started = subprocess.Popen(
                self.command or [sys.executable, "-P", "-m", "pyalluxio", "process", "run", self.role],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                env=environ,
                cwd=self.run,
                # Its own session: it does not get Ctrl-C or the hangup of this terminal.
                start_new_session=True,
            )
        ticks = proc.start_ticks(started.pid)
        if ticks is None:
            started.wait(KILL_TIMEOUT_S)
            facts = ready.read(self.ready_file) or {}
            raise self._failure(facts if facts.get("pid") == started.pid else {}, started.returncode)
        identity = Identity(started.pid, ticks)
        self.record(identity)
        # The starter ends before the process does; without this, Popen's destructor would warn about that.
        started.returncode = 0
        return identity

    def record(self, identity: Identity) -> None:
        """Remember which process this is."""
        make_folder(self.run)
        temporary = self._pid_file.with_suffix(".pid.new")
        temporary.write_text(json.dumps({"pid": identity.pid, "start_ticks": identity.start_ticks}))
        temporary.replace(self._pid_file)

    def wait_until_ready(self, identity: Identity, timeout_s: float = START_TIMEOUT_S) -> dict[str, Any]:
        """Wait until the process serves; return what it announced.

        Raises:  StartFailed: it ended, or did not serve in time (then it keeps running).  WasRemoved.
        """
        deadline = time.monotonic() + timeout_s
        while True:
            facts = self.facts(identity)
            if facts is not None and "error" not in facts:
                return facts
            if identity.wait(POLL_INTERVAL_S):
                # It may have written its reason since the last check.
                raise self._failure(self.facts(identity) or {}, None)
            if time.monotonic() > deadline:
                raise StartFailed(
                    f"The {self.name} process (pid {identity.pid}) does not serve after {timeout_s:.0f} s; it is left "
                    f"running. The last line of its log {self.log}: {last_line(self.log) or 'none'}"
                )

    def _failure(self, facts: dict[str, Any], code: int | None) -> StartFailed:
        """Return the reason of a process that has ended: its own, or else its last line."""
        failure = WasRemoved if facts.get("kind") == RemovedFromQuorum.__name__ else StartFailed
        return failure(str(facts["error"]) if "error" in facts else self._why_ended(code))

    def _why_ended(self, code: int | None) -> str:
        line = "" if self._output_begins is None else last_line(self.output, self._output_begins)
        last = f": {line}" if line else ""
        ended = "ended" if code is None else f"ended with exit code {code}"
        return f"The {self.name} process {ended}{last} (its output is in {self.output})."

    def stop(self, *, soft: bool = False, timeout_s: float = STOP_TIMEOUT_S) -> Identity | None:
        """Stop the process with SIGTERM, then SIGKILL after `timeout_s`; return it, None if none ran.

        Raises:  Unavailable: it still runs; with `soft`, SIGKILL is never sent.
        """
        identity = self.running()
        if identity is None:
            self._forget()
            return None
        identity.signal(signal.SIGTERM)
        if not identity.wait(timeout_s):
            if soft:
                raise Unavailable(
                    f"The {self.name} process (pid {identity.pid}) did not end within {timeout_s:.0f} seconds; "
                    "without --soft it would be killed now (SIGKILL)."
                )
            # The kernel kills these with the process, but they have its port a moment longer.
            serving = proc.with_variable(ready.SERVES_FOR_VARIABLE, str(identity.pid))
            identity.signal(signal.SIGKILL)
            if not all(each.wait(KILL_TIMEOUT_S) for each in (identity, *serving)):
                raise Unavailable(
                    f"The {self.name} process (pid {identity.pid}) does not end after SIGKILL: the kernel waits for a "
                    "device, see `dmesg`."
                )
        self._forget()
        return identity

    def _forget(self) -> None:
        for path in (self._pid_file, self.ready_file):
            with suppress(OSError):  # a read-only disk must not keep the next process from being stopped
                path.unlink()


def identities_of(processes: Sequence[LocalProcess]) -> list[Identity | None]:
    """Return `running` for each process, with at most one search through the processes of the host."""
    recorded = [process.recorded() for process in processes]
    # A process's own children inherit its environment and are younger: the eldest is the process.
    found = [] if all(recorded) else proc.values_of(ready.READY_FILE_VARIABLE)
    eldest = {file: identity for identity, file in reversed(found)}
    return [each or eldest.get(str(process.ready_file)) for process, each in zip(processes, recorded, strict=True)]


def running_among(processes: Sequence[LocalProcess]) -> list[LocalProcess]:
    return [process for process, identity in zip(processes, identities_of(processes), strict=True) if identity]


def stop_together(processes: Sequence[LocalProcess]) -> None:
    """Stop processes that do not depend on each other. A host that shuts down has no time for one after the other."""
    if len(processes) == 1:
        processes[0].stop()
    elif processes:
        with ThreadPoolExecutor(len(processes)) as threads:
            list(threads.map(LocalProcess.stop, processes))


def last_line(path: Path, begin: int = 0) -> str:
    """Return the last non-empty line after byte `begin` of a text file; "" if there is no file."""
    try:
        with path.open("rb") as file:
            size = file.seek(0, os.SEEK_END)
            file.seek(max(begin, size - LAST_LINE_BYTES_MAX))
            lines = file.read().decode(errors="replace").strip().splitlines()
    except FileNotFoundError:
        return ""
    return lines[-1] if lines else ""


def make_folder(path: Path) -> None:
    """Make a folder that only its user may write and only its group may read; an existing one is left as it is."""
    if path.is_dir():
        return
    if not path.parent.is_dir():
        make_folder(path.parent)
    try:
        path.mkdir(exist_ok=True)
        path.chmod(FOLDER_MODE)
    except FileExistsError:
        raise StartFailed(f"{path} is a file, not a folder: remove it, or choose another folder.") from None
    except OSError as error:
        raise StartFailed(
            f"Cannot create the folder {path} ({error.strerror}): let this user write to {path.parent}, or choose "
            "another folder."
        ) from error


def why_unhealthy(role: str, address: str, timeout_s: float, tls: Tls | None = None) -> str | None:
    """Return None when the process at `address` ("host:port") answers; else the reason. A standby master is healthy."""
    if role == "proxy":
        return _why_proxy_unhealthy(address, timeout_s, tls)
    try:
        asyncio.run(_ask(SERVICE_OF_ROLE[role], address, timeout_s, tls))
    except DeadlineExceeded:
        return f"no answer from {address} within {timeout_s:g} s"
    except (TlsRefused, ConfigurationError) as error:
        return str(error)
    except AlluxioError as error:
        return f"{address} answers: {error}"
    return None


def _why_proxy_unhealthy(address: str, timeout_s: float, tls: Tls | None) -> str | None:
    """A proxy that answers is healthy, also while it waits for a leader."""
    import http.client

    host, _, port = address.rpartition(":")
    try:
        if tls is None:
            connection = http.client.HTTPConnection(host, int(port), timeout=timeout_s)
        else:
            context = client_context(tls)
            context.check_hostname = False  # it is asked by its address, and nothing is sent to it
            connection = http.client.HTTPSConnection(host, int(port), timeout=timeout_s, context=context)
        with closing(connection):
            connection.request("GET", "/health/live")
            status = connection.getresponse().status
    except (OSError, http.client.HTTPException, ConfigurationError) as error:
        return f"no answer from {address}: {error}"
    return None if status == 200 else f"{address} answers with the status {status}"


async def _ask(service: str, address: str, timeout_s: float, tls: Tls | None) -> None:
    async with Channel(address, ChannelOptions(tls=tls)) as channel:
        rpc = method(VERSION_SERVICE, "getServiceVersion")
        request = version_pb2.GetServiceVersionPRequest(serviceType=service, allowedOnStandbyMasters=True)
        await channel.unary(rpc, request, timeout_s, authenticated=False)
