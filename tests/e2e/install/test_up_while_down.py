"""Between the end of a cache of `up` and its next start, no write may go astray, and no unstored file be lost."""

from __future__ import annotations

import contextlib
import fcntl
import os
import random
import re
import shlex
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.processes.local import proc
from pyalluxio.processes.up import systemd
from tests.support.e2e import mounted
from tests.support.e2e.up import PROGRAM, TIMEOUT_S, User, user_in
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

FEW_PROCESSES = ("-Dalluxio.proxy.processes=1", "-Dalluxio.worker.serving.processes=1")
# It connects to the cache, and then writes by that connection and in each way that finds the cache anew.
JOB = """
import fsspec, pickle, pyalluxio
from pyalluxio.errors import AlluxioError

def outcome(write):
    try:
        write()
    except (AlluxioError, OSError) as error:
        return str(error).splitlines()[0]
    return "written"

running = pyalluxio.FileSystem()
running.write_bytes("/lake/before", b"x")
print(pyalluxio.storage_options("polars")["aws_endpoint"], flush=True)
master_port = input()
print(outcome(lambda: running.write_bytes("/lake/running", b"x")))
print(outcome(lambda: pyalluxio.FileSystem().write_bytes("/lake/new", b"x")))
print(outcome(lambda: fsspec.filesystem("alluxio").pipe("alluxio:///lake/fsspec", b"x")))
print(outcome(lambda: pickle.loads(pickle.dumps(running)).write_bytes("/lake/pickled", b"x")))
address, meant = f"localhost:{master_port}", {"alluxio.up.id": "any"}
print(outcome(lambda: pyalluxio.FileSystem(address).write_bytes("/lake/address", b"x")))
print(outcome(lambda: pyalluxio.storage_options("polars")))
print(outcome(lambda: pyalluxio.FileSystem(address, properties=meant).write_bytes("/lake/named", b"x")))
"""


@pytest.fixture
def service(s3: S3Server) -> Iterator[OddService]:
    with odd_service(s3.endpoint) as found:
        yield found


@pytest.fixture
def user(service: OddService, tmp_path: Path) -> Iterator[User]:
    with user_in(tmp_path / "home", service.endpoint) as found:
        yield found


def processes_of(user: User) -> list[proc.Identity]:
    """Return all processes of a cache, first the one that would start the others again."""
    supervisor = user.cache().supervisor.running()
    return [*filter(None, [supervisor]), *proc.with_variable("ALLUXIO_CONF_DIR", str(user.folder / "conf"))]


def kill(processes: list[proc.Identity]) -> None:
    for each in processes:
        each.signal(signal.SIGKILL)
    assert all(each.wait(TIMEOUT_S) for each in processes)


@mounted.needs_fuse
def test_the_folder_takes_no_writes_and_hides_no_files(user: User) -> None:
    """A job that starts before its cache would put its results on the local disk, where the next `up` covers them."""
    up = shlex.join(["alluxio", *user.up_words, *FEW_PROCESSES])
    refused = "touch result; if mkdir -p lake/out || cp result lake || mv result lake; then exit 1; fi"
    with mounted.host(user.home, {}) as host:
        host.environment = user.variables
        host.run(f"mkdir data; {up} data --mount lake")
        host.at(user.home / "lake").crash()
        host.run(f"{refused}; umount lake")  # what a power cut leaves
        if "lake" in host.run("touch flag; if chattr +i flag; then chattr -i flag; echo lake; fi"):
            host.run(f"{refused}; chattr -i lake")

        host.run("echo mine > lake/stray")
        assert "which a mount would hide: 'stray'" in host.run("alluxio up", code=1)
        assert len(user.pids()) == 3, "the cache has files to store, and other hosts may need it"
        host.run("mv lake/stray .; alluxio up; mv stray lake")
        assert (user.home / "data/stray").read_text() == "mine\n"

        host.run(f"alluxio down; {refused}")
        assert not host.folders()


def test_another_cluster_on_its_ports_is_refused(user: User, tmp_path: Path) -> None:
    """After a reboot or a crash, a trial cluster takes the same ports, and would acknowledge the writes of jobs."""
    with user_in(tmp_path / "other") as other:
        for each in (user, other):
            (each.home / "lake").mkdir()
        user.up("lake", *FEW_PROCESSES)
        address, pipe = user.cache().existing.masters[0].address("rpc"), subprocess.PIPE
        with subprocess.Popen([sys.executable, "-P", "-c", JOB], env=user.variables, stdin=pipe, stdout=pipe) as job:
            assert job.stdout is not None and job.stdout.readline().decode().strip() == user.endpoint
            kill(processes_of(user))
            other.alluxio(*user.up_words, "lake", *FEW_PROCESSES)
            *writes, endpoint, named = (
                job.communicate(address.partition(":")[2].encode(), TIMEOUT_S)[0].decode().splitlines()
            )
        writes.append(user.alluxio("fs", "touch", "/lake/command", code=1))
        refusal = f"Another cluster has taken the port of your cache, {address}"
        assert all(refusal in each.replace("localhost:", "127.0.0.1:") for each in writes), writes
        assert "does not answer as the S3 endpoint of your cache" in endpoint
        assert (named, [each.name for each in other.home.glob("lake/[a-z]*")]) == ("written", ["named"])


class Shutdown:
    """A cache with unstored files, whose processes are all killed during the command that its unit has for the stop."""

    def __init__(self, user: User, s3: S3Server, service: OddService) -> None:
        self.user, self.s3, self.service, self.bucket = user, s3, service, s3.new_bucket()
        self.files: dict[str, bytes] = {}
        self.refuses_writes, self.holds_replies = False, False
        self.has_held_reply, self.is_killed = threading.Event(), threading.Event()
        service.serve(lambda request: request.method not in ("GET", "HEAD"), self._answer)
        s3.put(self.bucket, "latest", b"first")
        user.up(f"s3://{self.bucket}", *FEW_PROCESSES)

    def _answer(self, request: Request) -> Answer:
        if self.refuses_writes:
            return s3_error(403, "AccessDenied")
        answer = self.service.forwarded(request)
        if self.holds_replies and ".alluxio" not in request.path:  # not the test of conditions
            self.has_held_reply.set()
            self.is_killed.wait(TIMEOUT_S)
        return answer

    def write(self) -> None:
        """Write files that wait for the stop: a new one, a large one, and a new version of a stored one."""
        sizes = {f"new-{len(self.files)}": 100, f"large-{len(self.files)}": 3 << 20, "latest": 100}
        waits = {"alluxio.user.file.persistence.initial.wait.time": "1h"}
        with FileSystem(properties=self.user.cache().existing.client_properties() | waits) as fs:
            for key, size in sizes.items():
                self.files[key] = os.urandom(size)
                fs.write_bytes(f"/{self.bucket}/{key}", self.files[key], overwrite=True, write_type="ASYNC_THROUGH")
        assert self.stored() != self.files

    def stop_until(self, moment: Callable[[], object], *more_words: str) -> None:
        (line,) = re.findall(r"^ExecStop=\{program\} (.*)", systemd.UNIT, re.MULTILINE)
        words = [self.user.folder if word == "{folder}" else word for word in line.split()]
        if more_words:
            del words[words.index("--wait") : words.index("--wait") + 2]
        processes = processes_of(self.user)
        with self.user.start([*PROGRAM, *map(str, words), *more_words]) as down:
            wait_until(lambda: moment() or down.poll() is not None, TIMEOUT_S)
            down.kill()
            kill(processes)
        self.refuses_writes = self.holds_replies = False
        self.is_killed.set()

    def stored(self) -> dict[str, bytes]:
        keys = (key for key in self.s3.keys(self.bucket) if not key.startswith(".alluxio"))
        return {key: self.s3.client.get_object(Bucket=self.bucket, Key=key)["Body"].read() for key in keys}

    def check_next_start(self, start: Callable[[], object]) -> None:
        start()
        wait_until(lambda: self.files.items() <= self.stored().items(), TIMEOUT_S, "the files in the bucket")


def locked_files(folder: Path) -> list[Path]:
    inodes = {int(line.split()[5].rpartition(":")[2]) for line in Path("/proc/locks").read_text().splitlines()}
    return [file for file in folder.rglob("*") if file.is_file() and file.stat().st_ino in inodes]


def test_a_successor_stores_the_files_of_a_host_that_was_killed_while_it_stopped(
    user: User, s3: S3Server, service: OddService
) -> None:
    """Ubuntu kills a user's processes 5 s into the shutdown. If the machine is then deleted, NFSv3 keeps its locks."""
    shutdown = Shutdown(user, s3, service)
    shutdown.write()
    locked = locked_files(user.folder)
    assert {".hosts", "in_use.lock", "lock.mdb"} <= {file.name for file in locked}
    shutdown.holds_replies = True  # the bucket has a file, and the cache does not know that
    shutdown.stop_until(shutdown.has_held_reply.is_set)
    assert shutdown.has_held_reply.is_set()
    with contextlib.ExitStack() as vanished_host:
        files = [vanished_host.enter_context(file.open("rb")) for file in locked]
        for file in files:
            fcntl.lockf(file, fcntl.LOCK_SH)
        (advice,) = re.findall(r"`(\(cd .*)`", user.alluxio("up", "--dir", user.folder, code=1))
        script = f'alluxio() {{ {shlex.join(PROGRAM)} "$@"; }}; {advice}'
        shutdown.check_next_start(lambda: user.run(["sh", "-c", script]))
        assert not [file.name for file in files if os.fstat(file.fileno()).st_nlink]


@pytest.mark.full
@pytest.mark.timeout(900)
def test_unstored_files_survive_a_kill_at_any_moment_of_the_stop(user: User, s3: S3Server, service: OddService) -> None:
    """systemd does not wait for the unit's own time limit, and the servers may be saving their state just then."""
    seed = int(os.environ.get("SEED") or random.randrange(1 << 32))
    print(f"SEED={seed}")
    chance, shutdown = random.Random(seed), Shutdown(user, s3, service)

    def soon_after(event: Callable[[], object]) -> Callable[[], bool]:
        delay_s, times_s = chance.uniform(0.0, 0.2), list[float]()

        def has_come() -> bool:
            if not times_s and event():
                times_s.append(time.monotonic())
            return bool(times_s) and time.monotonic() >= times_s[0] + delay_s

        return has_come

    for _ in range(2):
        shutdown.write()
        shutdown.stop_until(soon_after(lambda: shutdown.stored().get("latest") == shutdown.files["latest"]))
        shutdown.check_next_start(lambda: user.alluxio("up"))
        for stopped in ("supervisor", "proxy", "worker1", "master1"):  # in this order
            shutdown.write()
            shutdown.refuses_writes = True
            pid_file = user.folder / f"run/{stopped}.pid"
            shutdown.stop_until(soon_after(lambda file=pid_file: not file.exists()), "--wait", "1")
            shutdown.check_next_start(lambda: user.alluxio("up"))
    assert "rm -r" in user.alluxio("down")
    assert shutdown.stored() == shutdown.files
