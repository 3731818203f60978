"""A user who runs `alluxio up`: a home folder, a shell with credentials, and ports of the test's own."""

from __future__ import annotations

import contextlib
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

from pyalluxio.fuse.kernel import mount_point
from pyalluxio.processes.local_cluster import PORT_KEYS
from pyalluxio.processes.up.host_cache import HostCache
from tests.support.e2e.cluster import environment
from tests.support.e2e.launching import LAUNCHER
from tests.support.ports import free_port
from tests.support.storage.s3_server import KEY_ID, SECRET

TIMEOUT_S = 300.0
PROGRAM = [sys.executable, "-P", "-m", "pyalluxio"]
_OF_THIS_MACHINE = ("AWS_", "AZURE_", "GOOGLE_", "HADOOP_", "XDG_", "PYALLUXIO_")


def shell_of(home: Path, endpoint: str) -> dict[str, str]:
    """Return the variables of a user with keys for an S3 service. No library may ask a machine's metadata address."""
    inherited = {name: value for name, value in environment({}).items() if not name.startswith(_OF_THIS_MACHINE)}
    keys = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_EC2_METADATA_DISABLED": "true"}
    return {**inherited, **keys, "HOME": str(home), "AWS_ENDPOINT_URL": endpoint, "NO_PROXY": "127.0.0.1"}


class User:
    """`variables` is the environment of the commands; a value None in a call unsets a variable.

    program  the words that call `alluxio`
    """

    def __init__(self, home: Path, endpoint: str) -> None:
        self.home = home
        self.program = PROGRAM
        self.folder = home / ".local/state/pyalluxio/up"
        self.variables = shell_of(home, endpoint)
        self.port = free_port()
        self.endpoint = f"http://127.0.0.1:{self.port}"
        ports = [f"-D{key}={free_port()}" for keys in PORT_KEYS.values() for key in keys.values()]
        self.up_words = ["up", "--port", str(self.port), *ports]

    def _environment(self, changes: Mapping[str, str | None]) -> dict[str, str]:
        return {name: value for name, value in {**self.variables, **changes}.items() if value is not None}

    def start(self, command: list[str], **variables: str | None) -> subprocess.Popen[str]:
        environ, pipe = self._environment(variables), subprocess.PIPE
        return subprocess.Popen(
            command, env=environ, cwd=self.home, stdin=subprocess.DEVNULL, stdout=pipe, stderr=pipe, text=True
        )

    def run(self, command: list[str], *, code: int = 0, **variables: str | None) -> str:
        """Run a command, which must have this exit code; return its errors, and then its output."""
        with self.start(command, **variables) as process:
            try:
                out, err = process.communicate(timeout=TIMEOUT_S)
            finally:
                process.kill()
        assert process.returncode == code, err + out
        return err + out

    def alluxio(self, *words: str | Path, code: int = 0, **variables: str | None) -> str:
        if self.program != PROGRAM:
            return self.run([*self.program, *map(str, words)], code=code, **variables)
        done = LAUNCHER.run([*map(str, words)], self._environment(variables), TIMEOUT_S, self.home)
        assert done.returncode == code, done.stderr + done.stdout
        return done.stderr + done.stdout

    def up(self, *words: str | Path, code: int = 0, **variables: str | None) -> str:
        return self.alluxio(*self.up_words, *words, code=code, **variables)

    def python(self, text: str) -> str:
        """Run a program without any credentials."""
        return self.run([sys.executable, "-P", "-c", text], AWS_ACCESS_KEY_ID=None, AWS_SECRET_ACCESS_KEY=None)

    def paste(self, printed: str) -> Mapping[str, str]:
        """Run the three lines that `up` has printed; return the output of each."""
        lines = dict(re.findall(r"^(pandas|Python|boto3|shell) +(.+)$", printed, re.MULTILINE))
        assert len(lines) == 3, printed
        program, *words = shlex.split(lines.pop("shell"))
        assert program == "alluxio"
        return {**{name: self.python(line) for name, line in lines.items()}, "shell": self.alluxio(*words)}

    def cache(self) -> HostCache:
        return HostCache.at(self.folder, print)

    def pids(self) -> dict[str, int]:
        """Return the ids of the running processes, by role."""
        found = {process.role: process.running() for process in self.cache().processes()}
        return {role: identity.pid for role, identity in found.items() if identity is not None}


@contextlib.contextmanager
def user_in(home: Path, endpoint: str = "http://127.0.0.1:1") -> Iterator[User]:
    """Provide a user, and stop that user's cache at the end."""
    home.mkdir(exist_ok=True)
    user = User(home.resolve(), endpoint)
    try:
        yield user
    finally:
        user.cache().stop()
        for folder in user.cache().folders:
            mount_point.release(folder)
