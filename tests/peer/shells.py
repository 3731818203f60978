"""The official shells in one JVM: every command is the official class's `run`, without a start of Java each."""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import shutil
import subprocess
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from tests.peer import official

COMMAND_TIMEOUT_S = 120.0
START_TIMEOUT_S = 60.0
CORE_SITE = """<configuration>
  <property><name>fs.alluxio.impl</name><value>alluxio.hadoop.FileSystem</value></property>
  <property>
    <name>fs.AbstractFileSystem.alluxio.impl</name><value>alluxio.hadoop.AlluxioFileSystem</value>
  </property>
  <property><name>fs.alluxio.impl.disable.cache</name><value>true</value></property>
</configuration>
"""


@dataclass(frozen=True, slots=True)
class Outcome:
    """How a command ended: what a shell would see as its exit code, and what it printed."""

    code: int
    output: bytes

    @property
    def text(self) -> str:
        return self.output.decode()


class OfficialShells:
    """Runs `FileSystemShell`, `FileSystemAdminShell`, `JobShell` and Hadoop's `FsShell`, one command at a time."""

    def __init__(self, start: Callable[[], subprocess.Popen[bytes]], output: Path) -> None:
        self._start = start
        self._process = start()
        self._output = output

    def fs(self, properties: Mapping[str, str], *words: str) -> Outcome:
        """Run `alluxio fs` with `words`."""
        return self._run("fs", properties, words)

    def fsadmin(self, properties: Mapping[str, str], *words: str) -> Outcome:
        """Run `alluxio fsadmin` with `words`."""
        return self._run("fsadmin", properties, words)

    def job(self, properties: Mapping[str, str], *words: str) -> Outcome:
        """Run `alluxio job` with `words`."""
        return self._run("job", properties, words)

    def hadoop(self, properties: Mapping[str, str], *words: str) -> Outcome:
        """Run `hadoop fs` with `words`; a property is what `core-site.xml` would hold."""
        return self._run("hadoop", properties, words)

    def _run(self, program: str, properties: Mapping[str, str], words: tuple[str, ...]) -> Outcome:
        line = [program, *(f"-D{name}={value}" for name, value in properties.items()), *words]
        if self._process.poll() is not None:
            # A command that did not end took it along; that was one test's failure, and is not the next one's.
            self.close()
            self._process = self._start()
        process = self._process
        assert process.stdin is not None and process.stdout is not None
        watchdog = threading.Timer(COMMAND_TIMEOUT_S, self._give_up, (process,))
        watchdog.start()
        try:
            process.stdin.write((" ".join(quote(word, safe="") for word in line) + "\n").encode())
            process.stdin.flush()
            head = process.stdout.readline()
            assert head, f"{' '.join(words)} did not end:\n{self._output.read_text(errors='replace')[-20000:]}"
            code, length = map(int, head.split())
            return Outcome(code, process.stdout.read(length))
        finally:
            watchdog.cancel()

    def _give_up(self, process: subprocess.Popen[bytes]) -> None:
        """Write down where each thread of the JVM stands, and end it."""
        with self._output.open("ab") as output, contextlib.suppress(subprocess.TimeoutExpired):
            subprocess.run(["jstack", str(process.pid)], stdout=output, stderr=output, timeout=10, check=False)
        process.kill()

    def close(self) -> None:
        """End the JVM."""
        self._process.kill()
        self._process.wait()
        for pipe in (self._process.stdin, self._process.stdout):
            if pipe is not None:
                with contextlib.suppress(BrokenPipeError):
                    pipe.close()


def _compiled(*sources: Path) -> Path:
    """Return a folder with the classes of these sources. All processes of a run share it, since compiling takes 4 s."""
    jars = official.jars()
    assert jars is not None, official.why_missing()
    digest = hashlib.sha256(b"".join([CORE_SITE.encode(), *map(Path.read_bytes, sources)])).hexdigest()
    classes = official.HERE.parents[1] / "build/classes" / digest[:16]
    classes.mkdir(parents=True, exist_ok=True)
    with (classes / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (last := classes / "core-site.xml").exists():
            assert shutil.which("javac"), "needs javac, which a Java development kit brings: openjdk-17-jdk-headless"
            options = [*(f"-J{option}" for option in official.BRIEF), "-proc:none", "-d", classes, "-cp", f"{jars}/*"]
            compiled = subprocess.run(
                ["javac", *options, *sources], capture_output=True, text=True, timeout=START_TIMEOUT_S, check=False
            )
            assert compiled.returncode == 0, compiled.stderr
            last.write_text(CORE_SITE)
    return classes


@contextlib.contextmanager
def official_shells(folder: Path, conf: Path | None = None) -> Iterator[OfficialShells]:
    """Start the JVM; end it at the end. `conf` is the folder of `auth certificate create`."""
    classes = _compiled(official.HERE / "ShellServer.java", official.TLS_PROVIDER)
    output = folder / "shells.err"
    properties = {"alluxio.security.login.username": "root"}
    environ = official.environment(properties, "1g") | {"OWN_CLASSES": str(classes)}
    if conf is not None:
        environ |= {"SITE_CONF": str(conf), "EXTRA": f"-Dalluxio.conf.dir={conf}"}

    def start() -> subprocess.Popen[bytes]:
        with output.open("a") as errors:
            return subprocess.Popen(
                official.command(folder / "home", "ShellServer"),
                cwd=folder,  # `distributedCp` writes the names of failed files there
                env=environ,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
            )

    shells = OfficialShells(start, output)
    try:
        yield shells
    finally:
        shells.close()
