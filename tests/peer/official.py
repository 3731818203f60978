"""Official 2.9.6 programs for tests: where their jars are, a master of theirs, their shells."""

from __future__ import annotations

import contextlib
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.support.ports import free_port
from tests.support.waiting import wait_until

HERE = Path(__file__).parent
JARS_VARIABLE = "PYALLUXIO_PEER_JARS"
SHELL = "alluxio.cli.fs.FileSystemShell"
ADMIN_SHELL = "alluxio.cli.fsadmin.FileSystemAdminShell"
TEST_RUNNER = "alluxio.cli.TestRunner"
TLS_PROVIDER = HERE.parents[1] / "docs/operate/PemSslContextProvider.java"
JAVA_TIMEOUT_S = 180
# For programs that run for seconds: compiling their code thoroughly would take longer than running it.
BRIEF = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")


def jars() -> Path | None:
    """Return the folder of the official jars, or None where they or Java are missing."""
    folder = Path(os.environ.get(JARS_VARIABLE) or HERE.parents[1] / ".peer" / "jars")
    return folder if shutil.which("java") and (folder / ".complete").exists() else None


def why_missing() -> str:
    return f"needs Java and the official jars: sh tests/peer/fetch.sh .peer/jars, or {JARS_VARIABLE}"


def command(home: Path, main: str, *words: str) -> list[str]:
    folder = jars()
    assert folder is not None, why_missing()
    return ["sh", str(HERE / "java.sh"), str(folder), str(home), main, *words]


def environment(properties: Mapping[str, str], heap: str) -> dict[str, str]:
    options = " ".join(f"-D{name}={value}" for name, value in properties.items())
    return {**os.environ, "EXTRA": options, "MEM": " ".join((f"-Xmx{heap}", *BRIEF))}


def run(home: Path, properties: Mapping[str, str], main: str, *words: str) -> str:
    """Run an official program to its end; return what it printed. AssertionError: it failed."""
    code, printed = outcome(home, properties, main, *words)
    assert code == 0, f"{main} {' '.join(words)} gave {code}:\n{printed}"
    return printed


def outcome(home: Path, properties: Mapping[str, str], main: str, *words: str) -> tuple[int, str]:
    """Run an official program to its end; return its exit code and what it printed, errors of a failed one included."""
    done = subprocess.run(
        command(home, main, *words),
        env=environment(properties, "1g"),
        capture_output=True,
        text=True,
        timeout=JAVA_TIMEOUT_S,
        check=False,
    )
    return done.returncode, done.stdout if done.returncode == 0 else f"{done.stdout}\n{done.stderr}"


@dataclass(frozen=True, slots=True)
class OfficialMaster:
    """One running official master."""

    folder: Path
    properties: dict[str, str]  # what clients and workers need
    ufs: Path

    def shell(self, *words: str, **properties: str) -> str:
        return self.run(SHELL, *words, **properties)

    def run(self, main: str, *words: str, **properties: str) -> str:
        """Run an official client; `properties` are named with `_` for `.`, without `alluxio.`."""
        extra = {f"alluxio.{name.replace('_', '.')}": value for name, value in properties.items()}
        return run(self.folder / "client", {**self.properties, **extra}, main, *words)


@contextlib.contextmanager
def official_master(
    folder: Path, ufs: Path | None = None, properties: Mapping[str, str] | None = None
) -> Iterator[OfficialMaster]:
    """Format and start an official master on free ports; stop it at the end.

    ufs         the root's under storage; None: a new one
    properties  for the master, over ours
    """
    if ufs is None:
        ufs = folder / "ufs"
        ufs.mkdir(parents=True)
    rpc, web, journal = int((properties or {}).get("alluxio.master.rpc.port", free_port())), free_port(), free_port()
    client = {
        "alluxio.master.hostname": "127.0.0.1",
        "alluxio.master.rpc.port": str(rpc),
        "alluxio.security.login.username": "root",
    }
    server = {
        **client,
        "alluxio.master.web.port": str(web),
        "alluxio.master.journal.type": "EMBEDDED",
        "alluxio.master.embedded.journal.port": str(journal),
        "alluxio.master.embedded.journal.addresses": f"127.0.0.1:{journal}",
        "alluxio.master.mount.table.root.ufs": str(ufs),
        # Its default. Python clients follow only a type that is set, and tests compare them with official ones.
        "alluxio.user.file.writetype.default": "ASYNC_THROUGH",
        **(properties or {}),
    }
    home = folder / "master"
    run(home, server, "alluxio.cli.Format", "master")
    with (folder / "master.out").open("w") as output:
        process = subprocess.Popen(
            command(home, "alluxio.master.AlluxioMaster"),
            env=environment(server, "1g"),
            stdout=output,
            stderr=subprocess.STDOUT,
        )
    try:
        wait_until(lambda: answers(rpc) or process.poll() is not None, 90, "the official master's port")
        assert process.poll() is None, (folder / "master.out").read_text()
        yield OfficialMaster(folder, client, ufs)
    finally:
        process.terminate()
        try:
            process.wait(20)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


@contextlib.contextmanager
def official_worker(folder: Path, client: Mapping[str, str]) -> Iterator[None]:
    """Start an official worker on free ports; stop it at the end. It registers a little after its port opens.

    client  the properties with which clients find the master, of either kind
    """
    rpc, web = free_port(), free_port()
    properties = {
        **client,
        "alluxio.worker.rpc.port": str(rpc),
        "alluxio.worker.web.port": str(web),
        "alluxio.worker.tieredstore.level0.dirs.path": str(folder / "tier"),
        "alluxio.worker.ramdisk.size": "1GB",
    }
    (folder / "tier").mkdir()
    with (folder / "worker.out").open("w") as output:
        process = subprocess.Popen(
            command(folder / "worker", "alluxio.worker.AlluxioWorker"),
            env=environment(properties, "1g"),
            stdout=output,
            stderr=subprocess.STDOUT,
        )
    try:
        wait_until(lambda: answers(rpc) or process.poll() is not None, 90, "the official worker's port")
        assert process.poll() is None, (folder / "worker.out").read_text()
        yield
    finally:
        process.terminate()
        try:
            process.wait(20)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


@contextlib.contextmanager
def official_job_service(folder: Path, client: Mapping[str, str]) -> Iterator[dict[str, str]]:
    """Start an official job master and a job worker on free ports; yield the properties with which clients find them.

    client  the properties with which clients find the master, of either kind
    """
    rpc, web, journal = free_port(), free_port(), free_port()
    found = {**client, "alluxio.job.master.hostname": "127.0.0.1", "alluxio.job.master.rpc.port": str(rpc)}
    master = {
        **found,
        "alluxio.job.master.web.port": str(web),
        "alluxio.job.master.embedded.journal.port": str(journal),
        "alluxio.master.journal.type": "NOOP",
    }
    worker = {**found, **{f"alluxio.job.worker.{name}.port": str(free_port()) for name in ("rpc", "data", "web")}}
    with (
        official_process(folder / "job_master", "alluxio.master.AlluxioJobMaster", master, rpc),
        official_process(
            folder / "job_worker", "alluxio.worker.AlluxioJobWorker", worker, int(worker["alluxio.job.worker.rpc.port"])
        ),
    ):
        yield found


@contextlib.contextmanager
def official_process(home: Path, main: str, properties: Mapping[str, str], port: int) -> Iterator[None]:
    """Start an official server and wait for its port; stop it at the end."""
    home.mkdir()
    log = home / "out"
    with log.open("w") as output:
        process = subprocess.Popen(
            command(home, main), env=environment(properties, "512m"), stdout=output, stderr=subprocess.STDOUT
        )
    try:
        wait_until(lambda: answers(port) or process.poll() is not None, 90, f"the port of {main}")
        assert process.poll() is None, log.read_text()
        yield
    finally:
        process.terminate()
        try:
            process.wait(20)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def answers(port: int) -> bool:
    with socket.socket() as probe:
        probe.settimeout(1)
        return probe.connect_ex(("127.0.0.1", port)) == 0
