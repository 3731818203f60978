"""Where a load runs: a temporary folder, the bucket, a cluster before it, and all else that must end with them.

The cluster here is on the loopback, for benchmarks that vary one part. Whole jobs run on that of `shared_cluster.py`.
"""

from __future__ import annotations

import multiprocessing
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import cached_property
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, NamedTuple, Self, TypeVar

from tests.support.certificates import Authority
from tests.support.e2e import cluster, mounted, quorum, secure
from tests.support.waiting import wait_until

from pyalluxio.cli.bench.trial import QUOTA
from pyalluxio.wire.auth.tls import SECURE

from bench import bucket
from bench.bucket import BUCKET, Bucket

ROOT = Path(__file__).resolve().parents[1]
START_TIMEOUT_S, STOP_TIMEOUT_S, TIMEOUT_S = 180, 60, 3600

T = TypeVar("T")


class Missing(Exception):
    """This machine lacks what a way needs; the text says how to get it."""


def program(name: str, advice: str, folder: Path | None = None) -> str:
    """Return the path of a program in `folder` or on the PATH. Raises Missing."""
    path = shutil.which(name, path=folder) or shutil.which(name)
    if path is None:
        raise Missing(f"It needs {name}: {advice}")
    return path


def output_of(*words: str | Path, **options: Any) -> str:
    """Run a program, which must succeed, and return what it has printed."""
    done = subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT_S, check=False, **options)
    assert done.returncode == 0, f"{words} has failed:\n{done.stdout[-2000:]}\n{done.stderr[-4000:]}"
    return done.stdout


class Layout(NamedTuple):
    """The settings of a benchmark of the data path. With one worker, no block would ever be on another."""

    workers: int = 2


class Child(NamedTuple):
    """A Python process, and a pipe to it."""

    pid: int
    pipe: Connection

    def receive(self) -> Any:
        assert self.pipe.poll(TIMEOUT_S), f"Process {self.pid} has not replied within {TIMEOUT_S} s."
        return self.pipe.recv()

    def ask(self, request: object) -> Any:
        self.pipe.send(request)
        return self.receive()


class Site:
    """Starts each part at its first use. Until then, a load may change these attributes.

    masters          their number; `cluster.master` is the leader, and the others are `standbys`
    workers, worker  the number of the cluster's workers, and their further properties
    node, client     further properties of the master and the workers, and of all clients
    source           the packages of another version, which the master and the workers run
    cache_bytes      of all workers together
    in_memory        the cluster has its journal and caches in /dev/shm
    has_bucket       the cluster's /data is the bucket; otherwise it is the local folder `data`
    is_read_only     how the cluster mounts the bucket
    keeps_uploads    otherwise the bucket saves its CPU time, and large written objects cannot be read from it
    """

    def __init__(self, scale: float, results: dict[str, object]) -> None:
        self._stack = ExitStack()
        self.scale, self.round = scale, 1
        self.workers, self.cache_bytes, self.in_memory = 1, 4 << 30, False
        self.worker: dict[str, str] = {}
        self.node: dict[str, str] = {}
        self.client: dict[str, str] = {}
        self.source: Path | None = None
        self.has_bucket = self.is_read_only = self.keeps_uploads = True
        self.masters = 1
        self.standbys: list[cluster.ServerProcess] = []
        self.authority: Authority | None = None
        self._results = results
        self._started: dict[object, Any] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *failure: Any) -> None:
        self._stack.__exit__(*failure)

    def close(self) -> None:
        self._stack.close()

    def enter_context(self, part: AbstractContextManager[T]) -> T:
        return self._stack.enter_context(part)

    def callback(self, end: Callable[..., object], *arguments: object, **options: object) -> None:
        self._stack.callback(end, *arguments, **options)

    def scaled(self, amount: int, at_least: int = 1) -> int:
        return max(at_least, int(amount * self.scale))

    def once(self, start: Callable[..., T], *arguments: object) -> T:
        """Return `start(site, *arguments)`, which runs only the first time. Later rounds and other ways share it."""
        key = start, repr(arguments)
        if key not in self._started:
            self._started[key] = start(self, *arguments)
        return self._started[key]

    @contextmanager
    def for_a_while(self) -> Iterator[None]:
        """End all that is started within a block at its end. The bucket and the cluster must be running before."""
        earlier, started = self._stack, dict(self._started)
        try:
            with ExitStack() as self._stack:
                yield
        finally:
            self._stack, self._started = earlier, started

    def require_same(self, load: str, result: object) -> None:
        """Fail unless a load has had this result through all ways and in all rounds."""
        assert self._results.setdefault(load, result) == result, f"The results of {load} differ between its runs."

    def new_folder(self, *, in_memory: bool = False) -> Path:
        parent = "/dev/shm" if in_memory else None
        return Path(self.enter_context(tempfile.TemporaryDirectory(prefix="bench-", dir=parent)))

    @cached_property
    def data(self) -> Path:
        """A local folder, whose files the bucket takes over at its start."""
        (folder := self.new_folder() / BUCKET).mkdir()
        return folder

    def new_file(self, name: str) -> Path:
        """Return the path for a file of `data`."""
        (self.data / name).parent.mkdir(parents=True, exist_ok=True)
        return self.data / name

    @cached_property
    def bucket(self) -> Bucket:
        process = self.child(bucket.serve, self.data, self.keeps_uploads)
        return Bucket(process.receive(), process.ask, process.pid)

    def use_tls(self, *, is_secure: bool) -> None:
        """Give the cluster and its clients certificates of a new `authority`, before they start."""
        self.authority = Authority(self.new_folder())
        self.node = {**secure.node_properties(self.authority), SECURE: str(is_secure).lower()}
        self.node["alluxio.master.security.impersonation.root.users"] = "*"
        self.client = self.authority.issued("root").properties()

    @cached_property
    def cluster(self) -> cluster.Cluster:
        options = self.bucket.options if self.has_bucket else None  # started first, so that it ends last
        master = {} if options else {"alluxio.master.mount.table.root.ufs": str(self.data.parent)}
        worker = {QUOTA: str(self.cache_bytes // self.workers), **self.worker}
        folder = self.new_folder(in_memory=self.in_memory)
        master, worker = self.node | master, self.node | worker
        if self.masters == 1:
            running = cluster.running(folder, workers=self.workers, master=master, worker=worker, source=self.source)
            servers = self.enter_context(running)
            servers.client |= self.client
        else:
            servers = self._start_quorum(folder, master, worker)
        if options:
            with servers.file_system() as fs:
                fs.mount(f"/{BUCKET}", f"s3://{BUCKET}/", read_only=self.is_read_only, properties=options)
        return servers

    def _start_quorum(self, folder: Path, master: Mapping[str, str], worker: Mapping[str, str]) -> cluster.Cluster:
        members = self.enter_context(quorum.running(folder, count=self.masters, properties=master, source=self.source))
        servers = cluster.Cluster(folder, dict(members.client), members.masters[0])
        self.callback(lambda: [each.kill() for each in servers.workers])
        self.callback(servers.tell)
        for _ in range(self.workers):
            servers.add_worker(worker, self.source)
        servers.client |= self.client
        with servers.file_system() as fs:
            servers.master = members.masters[members.addresses.index(fs.leader())]
        self.standbys = [each for each in members.masters if each is not servers.master]
        return servers

    def host(self, client: Mapping[str, str]) -> mounted.Host:
        """Return a new mount namespace, whose mounts disappear with it."""
        if why := mounted.why_impossible():
            raise Missing(why)
        return self.enter_context(mounted.host(self.new_folder(), client))

    def child(self, function: Callable[..., object], *arguments: object, method: str = "spawn") -> Child:
        """Run `function(pipe, *arguments)` in another process."""
        ours, theirs = multiprocessing.Pipe()
        process = multiprocessing.get_context(method).Process(target=function, args=(theirs, *arguments))
        with theirs:
            process.start()
        self.callback(ours.close)
        self.callback(process.join, STOP_TIMEOUT_S)
        self.callback(process.kill)
        return Child(process.pid, ours)

    def server(self, words: Sequence[str], is_ready: Callable[[], object], **variables: str) -> int:
        """Start a program in a new folder, and return its process id once it is ready."""
        log = self.new_folder() / "output"
        variables["TMPDIR"] = str(log.parent)  # SeaweedFS leaves its logs there
        with log.open("wb") as output:
            process = subprocess.Popen(words, stdout=output, stderr=output, cwd=log.parent, env=os.environ | variables)
        return self.supervise(process, is_ready, log)

    def supervise(self, process: subprocess.Popen[Any], is_ready: Callable[[], object], log: Path) -> int:
        """Return the id of a process once it is ready, and kill it at the end."""
        self.callback(process.wait, STOP_TIMEOUT_S)
        self.callback(process.kill)
        wait_until(lambda: process.poll() is not None or is_ready(), START_TIMEOUT_S, f"the start of {process.args}")
        assert process.returncode is None, log.read_text()[-3000:]
        return process.pid
