"""Starts the servers and commands of tests: as children of a fork server if that makes no difference, else as users do.

A server of a test spends most of its processor time on imports. A child of `fork_server.py` has them already. It is a
process like any other, which a test can pause, kill and limit. But it has the modules of all roles in its memory, and
on some kernels /proc shows the command line of its parent. Tests that look at these have the marker `unforked`.

Programs outside pytest, such as benchmarks, always get the real command.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from tests.support.e2e.fork_server import PROGRAM, read_at_start
from tests.support.waiting import wait_until

PATIENT = Path(__file__).with_name("patient")
# Children share their parent's hash seed. Parents take turns, so that a cluster cannot rely on equal orders of sets.
PARENT_COUNT = 2
WAIT_MAX_S = 300.0


class ForkServer:
    """One running `fork_server.py`; any thread may ask it."""

    def __init__(self, variables: Mapping[str, str]) -> None:
        command, pipe = [sys.executable, "-P", Path(__file__).with_name("fork_server.py")], subprocess.PIPE
        self._process = subprocess.Popen(command, env=variables, cwd="/", stdin=pipe, stdout=pipe, text=True)
        self._numbers = itertools.count()
        self._lock = threading.Lock()

    def ask(self, **request: object) -> Any:
        with self._lock:
            number = next(self._numbers)
            print(json.dumps({"number": number, **request}), file=self._process.stdin, flush=True)
            for answered, answer in map(json.loads, self._process.stdout):
                if answered == number:  # the timeout of an earlier test may have left an answer unread
                    return answer
        raise ChildProcessError("The fork server has ended; its error is in the output of the first test that failed.")

    def close(self) -> None:
        with self._process:
            self._process.kill()


class Forked:
    """A child of a fork server, with the methods of `subprocess.Popen`. It keeps its id until `poll` sees its end."""

    def __init__(self, parent: ForkServer, pid: int) -> None:
        self.pid = pid
        self.returncode: int | None = None
        self._parent = parent
        self._lock = threading.RLock()

    def poll(self) -> int | None:
        with self._lock:
            if self.returncode is None:
                self.returncode = self._parent.ask(poll=self.pid)
            return self.returncode

    def wait(self, timeout: float = WAIT_MAX_S) -> int:
        try:
            wait_until(lambda: self.poll() is not None, timeout)
        except AssertionError:
            raise subprocess.TimeoutExpired(f"process {self.pid}", timeout) from None
        return self.returncode

    def send_signal(self, number: int) -> None:
        with self._lock:
            if self.returncode is None:
                os.kill(self.pid, number)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


class Launcher:
    """Starts `alluxio`, and keeps the fork servers for that."""

    def __init__(self) -> None:
        self._may_fork = False
        self._variables = dict(os.environ)
        self._parents: dict[tuple[str | None, int], ForkServer] = {}  # by PYTHONPATH and turn
        self._turns = itertools.cycle(range(PARENT_COUNT))
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def forking(self, is_allowed: bool) -> Iterator[None]:
        """Allow or forbid forks during the block."""
        before, self._may_fork = self._may_fork, is_allowed
        try:
            yield
        finally:
            self._may_fork = before

    def start(
        self, words: Sequence[str], variables: Mapping[str, str], folder: Path, output: Path
    ) -> Forked | subprocess.Popen[bytes]:
        """Start a command without input, which appends all that it prints to `output`."""
        if self._can_fork(variables):
            return self._fork(words, variables, folder, output, output)
        with output.open("ab") as file:
            return subprocess.Popen(
                [*PROGRAM, *words], env=variables, cwd=folder, stdin=subprocess.DEVNULL, stdout=file, stderr=file
            )

    def run(
        self,
        words: Sequence[str],
        variables: Mapping[str, str],
        timeout_s: float,
        folder: Path = Path("/"),
        mounts_of: int | None = None,
    ) -> subprocess.CompletedProcess[str]:
        """Run a command without input to its end; `mounts_of` is a process whose mount namespace it enters."""
        entering = ["nsenter", "-m", "-t", str(mounts_of), "env", "-C", str(folder)] if mounts_of else []
        command = [*entering, *PROGRAM, *words]
        if not self._can_fork(variables):
            options = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True}
            return subprocess.run(command, env=variables, cwd=folder, timeout=timeout_s, check=False, **options)
        with tempfile.TemporaryDirectory() as scratch:
            stdout, stderr = Path(scratch, "stdout"), Path(scratch, "stderr")
            child = self._fork(words, variables, folder, stdout, stderr, mounts_of)
            try:
                code = child.wait(timeout_s)
            finally:
                child.kill()
            return subprocess.CompletedProcess(command, code, stdout.read_text(), stderr.read_text())

    def close(self) -> None:
        while self._parents:
            self._parents.popitem()[1].close()

    def _can_fork(self, variables: Mapping[str, str]) -> bool:
        usual = read_at_start(self._variables)
        patient = usual | {"PYTHONPATH": os.pathsep.join(filter(None, [str(PATIENT), usual.get("PYTHONPATH")]))}
        return self._may_fork and read_at_start(variables) in (usual, patient)

    def _fork(
        self,
        words: Sequence[str],
        variables: Mapping[str, str],
        folder: Path,
        stdout: Path,
        stderr: Path,
        mounts_of: int | None = None,
    ) -> Forked:
        with self._lock:
            key = variables.get("PYTHONPATH"), next(self._turns)
            if key not in self._parents:
                self._parents[key] = ForkServer(self._variables | read_at_start(variables))
            parent = self._parents[key]
        stdout.touch()
        stderr.touch()
        paths = {"folder": str(folder.absolute()), "stdout": str(stdout.absolute()), "stderr": str(stderr.absolute())}
        return Forked(parent, parent.ask(words=list(words), variables=dict(variables), mounts_of=mounts_of, **paths))


LAUNCHER = Launcher()
