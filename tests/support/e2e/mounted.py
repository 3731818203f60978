"""Real kernel mounts of a cluster, in a mount namespace of their own, so that none is left behind.

Commands run inside the namespace. The test's own process reaches the mounts through /proc/PID/root.
"""

from __future__ import annotations

import contextlib
import io
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from itertools import count
from pathlib import Path
from typing import NamedTuple

import pytest

from pyalluxio.fuse.kernel import mount_point, mount_table
from pyalluxio.processes import mount_launch
from pyalluxio.processes.local import proc
from pyalluxio.runtime import mountinfo
from tests.support.e2e.cluster import COMMAND_TIMEOUT_S, environment
from tests.support.e2e.launching import LAUNCHER

ROOT = Path(__file__).resolve().parents[3]
PROGRAM = shlex.join([sys.executable, "-P", "-m", "pyalluxio"])
Run = Callable[[str], str]
_UNSHARE = ("unshare", "--mount", "--propagation", "private")
# A new namespace has copies of the machine's mounts, which would keep their processes running after an unmount.
HOLDER = (*_UNSHARE, "sh", "-c", f"umount --all --lazy --no-canonicalize --types {mount_table.TYPE}; echo; exec cat")


def why_impossible() -> str | None:
    """Return why nothing can be mounted here; None if it can."""
    try:
        os.close(os.open("/dev/fuse", os.O_RDWR))
        may_mount = subprocess.run([*_UNSHARE, "true"], capture_output=True, timeout=10, check=False).returncode == 0
    except OSError as error:
        return f"FUSE is not usable: {error}"
    return None if may_mount else "FUSE is not usable: a private mount namespace needs root"


_WHY_IMPOSSIBLE = why_impossible()
needs_fuse = pytest.mark.skipif(_WHY_IMPOSSIBLE is not None, reason=_WHY_IMPOSSIBLE or "")


def needs(*programs: str) -> pytest.MarkDecorator:
    """Return the mark that skips a test without these programs."""
    missing = [program for program in programs if shutil.which(program) is None]
    return pytest.mark.skipif(bool(missing), reason=f"not installed: {', '.join(missing)}")


class Mounted(NamedTuple):
    """A mount: `folder` as commands name it, `here` as the test's process does."""

    folder: Path
    here: Path
    process: proc.Identity
    supervisor: proc.Identity | None

    def crash(self) -> None:
        """Kill the supervisor and then the process, which ends the mount."""
        for process in filter(None, (self.supervisor, self.process)):
            process.signal(signal.SIGKILL)
            process.wait(10)


class Host:
    """A mount namespace whose commands are clients of one cluster."""

    def __init__(self, folder: Path, client: Mapping[str, str], holder_pid: int) -> None:
        self.folder = folder
        self._holder_pid = holder_pid
        self.entering = ["nsenter", "-m", "-t", str(holder_pid)]  # the words before a command
        self._numbers = count(1)
        self.environment = environment({**client, "alluxio.home": str(folder)}) | {"HOME": str(folder), "LC_ALL": "C"}

    def start(self, script: str) -> subprocess.Popen[str]:
        """Start a bash script, in which `alluxio` is the program and the first error ends it."""
        prelude = f'alluxio() {{ {PROGRAM} "$@"; }}; cd {shlex.quote(str(self.folder))}'
        return subprocess.Popen(
            [*self.entering, "bash", "-eo", "pipefail", "-c", f"{prelude}\n{script}"],
            env=self.environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run(self, script: str, *, code: int = 0, timeout_s: float = COMMAND_TIMEOUT_S) -> str:
        """Run a script to its end, which must have this exit code; return all that it printed."""
        return finish(self.start(script), code=code, timeout_s=timeout_s)

    def new_folder(self) -> Path:
        folder = self.folder / f"mount{next(self._numbers)}"
        folder.mkdir()
        return folder

    def mount(self, options: str = "rw", path: str = "/") -> Mounted:
        """Mount at a new folder, as a user does."""
        folder = self.new_folder()
        words = shlex.split(f"fuse mount -o {options} {path} {folder}")
        # Only scripts need their own locale, with which the command could not be forked.
        variables = {name: value for name, value in self.environment.items() if name != "LC_ALL"}
        variables |= {name: value for name, value in os.environ.items() if name == "LC_ALL"}
        done = LAUNCHER.run(words, variables, COMMAND_TIMEOUT_S, self.folder, self._holder_pid)
        assert done.returncode == 0, done.stdout + done.stderr
        return self.at(folder)

    def at(self, folder: Path) -> Mounted:
        """Return the running mount at a folder."""
        here = self.seen_here(folder)
        pid = int(os.getxattr(here, mount_table.PID_ATTRIBUTE))
        return Mounted(folder, here, proc.Identity(pid, proc.start_ticks(pid) or 0), mount_launch.supervisor_of(pid))

    def seen_here(self, path: Path) -> Path:
        return Path(f"/proc/{self._holder_pid}/root{path}")

    def folders(self) -> list[Path]:
        """Return where the kernel has mounts that this host has made."""
        table = mountinfo.parse(Path(f"/proc/{self._holder_pid}/mountinfo").read_bytes())
        folders = [Path(mount.point) for mount in table if mount.kind == mount_table.TYPE]
        return [folder for folder in folders if folder.is_relative_to(self.folder)]

    def states(self) -> dict[str, str]:
        """Return what `fuse list` reports of this host's mounts, by folder."""
        rows = json.loads(self.run("alluxio fuse list --json"))
        return {row["mount_point"]: row["state"] for row in rows if self.folder in Path(row["mount_point"]).parents}

    def log_text(self) -> str:
        return "".join(file.read_text() for file in sorted(self.folder.glob("logs/*")))


def open_as_advised(path: Path) -> io.BufferedReader:
    """Open a file with a buffer of its `st_blksize`. From 3.14 on, Python would ask for 128 KiB after each seek."""
    file = io.FileIO(path)
    return io.BufferedReader(file, os.fstat(file.fileno()).st_blksize)


def finish(process: subprocess.Popen[str], *, code: int = 0, timeout_s: float = COMMAND_TIMEOUT_S) -> str:
    """Close a script's input and wait for its end, which must have this exit code; return the rest of its output."""
    try:
        output, _ = process.communicate(timeout=timeout_s)
    except subprocess.TimeoutExpired:
        process.kill()
        raise
    assert process.returncode == code, output
    return output


@contextlib.contextmanager
def host(folder: Path, client: Mapping[str, str]) -> Iterator[Host]:
    """Make the namespace; at the end kill the processes of its mounts, with which it disappears."""
    folder.mkdir(parents=True, exist_ok=True)
    with subprocess.Popen(HOLDER, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None and holder.stdout.readline()
        made = Host(folder.resolve(), client, holder.pid)
        try:
            yield made
        finally:
            for mounted in made.folders():
                with contextlib.suppress(OSError):  # a test has killed it
                    made.at(mounted).crash()
                mount_point.release(str(mounted))  # that of `up` could not be deleted
            print(f"--- mounts\n{made.log_text()[-8000:]}")
        assert "Traceback" not in made.log_text()


@contextlib.contextmanager
def in_pid_namespace(
    host: Host, options: str = "rw", program: str = PROGRAM
) -> Iterator[tuple[Path, subprocess.Popen[str]]]:
    """Mount as a sidecar does: the kernel reports all programs of the test with the id 0."""
    folder = host.new_folder()
    process = host.start(f"exec unshare --pid --fork --kill-child {program} fuse mount -f -o {options} / {folder}")
    try:
        assert process.stdout is not None and "Mounted" in process.stdout.readline()
        yield host.seen_here(folder), process
    finally:
        if folder in host.folders():
            host.run(f"umount --lazy {folder}")
        finish(process)
