"""Single calls of the Python client: on three masters, in a new program, and with TLS or in secure mode."""

from __future__ import annotations

import os
import random
import sys
from collections.abc import Iterator
from functools import partial

from tests.support.certificates import Authority
from tests.support.e2e import cluster, quorum, secure
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.waiting import wait_until

from pyalluxio import FileSystem
from pyalluxio.cli.bench.loads import MB
from pyalluxio.cli.bench.trial import QUOTA, REMOTE_CLIENT
from pyalluxio.wire.auth.tls import CA, ENABLED

from bench.interfaces import LOCAL_CLIENT, NO_SHORT_CIRCUIT, WRITE_TYPE, Properties, connect, pids_of
from bench.loads.installations import local_cluster
from bench.meters import cost_of, median_ms, seconds
from bench.runner import Cell, Tables, Way, benchmark
from bench.site import TIMEOUT_S, Site, output_of

SMALL, CHUNK = os.urandom(4096), os.urandom(MB)
WORKER = {QUOTA: "6GB"}
FIRST_READ = """
import time
began_s, began_cpu_s = time.perf_counter(), time.process_time()
from pyalluxio import FileSystem
with FileSystem() as fs:
    assert len(fs.read_bytes("/file")) == 1 << 20
    print(time.perf_counter() - began_s, time.process_time() - began_cpu_s, open("/proc/self/statm").read().split()[1])
"""


def write_large(fs: FileSystem, path: str, size_mb: int) -> None:
    with fs.open(path, "wb", write_type="MUST_CACHE") as file:
        for _ in range(size_mb):
            file.write(CHUNK)


def three_masters(site: Site, properties: Properties) -> FileSystem:
    masters = site.enter_context(quorum.running(site.new_folder()))
    site.callback(Cluster(site.new_folder(in_memory=True), masters.client, masters.masters[0]).add_worker(WORKER).stop)
    return connect(site, {**masters.client, **properties})


PLACES = {
    "local": Way("on the worker's host", partial(three_masters, properties=LOCAL_CLIENT)),
    "remote": Way("as from another host", partial(three_masters, properties=NO_SHORT_CIRCUIT)),
}


@benchmark(PLACES, is_fresh=True)
def calls(site: Site, way: Way) -> Iterator[Cell]:
    """Calls of the Python client, one at a time, with three masters and a cache in memory."""
    fs, paths = way.start(site), [f"/few/{number}" for number in range(site.scaled(500))]

    def cell(title: str, value: float, form: str = "{:.2f} ms") -> Cell:
        return Cell(title, way.title, value, form, "call")

    def until_persisted() -> None:
        wait_until(lambda: all(file.is_persisted for file in fs.find("/")), TIMEOUT_S, "persisting")

    fs.create_directory("/few")
    yield cell("get a status", median_ms(fs.get_status, ["/few"] * len(paths)))
    yield cell("create a folder", median_ms(fs.create_directory, (f"{path}.d" for path in paths)))
    yield cell("write a file of 4 kB", median_ms(lambda path: fs.write_bytes(path, SMALL), paths))
    until_persisted()
    yield cell("read it from the cache", median_ms(fs.read_bytes, paths))

    fs.create_directory("/many")
    files = {f"/many/{number}": SMALL for number in range(site.scaled(10_000))}
    yield cell(f"`write_many` of {len(files):,} files of 4 kB", seconds(fs.write_many, files), "{:.2f} s")
    until_persisted()
    yield cell("`read_many` of them", seconds(lambda: list(fs.read_many(files))), "{:.2f} s")

    write_large(fs, "/large", size_mb := site.scaled(4096))
    offsets = random.Random(0).choices(range(size_mb * MB), k=len(paths))
    with fs.open_file("/large") as file:
        took_ms = median_ms(lambda offset: file.pread(offset, len(SMALL)), offsets)
    yield cell(f"`pread` of 4 kB at random in a file of {size_mb:,} MB", took_ms)


@benchmark({"python": Way("Python client", local_cluster)}, rounds=9, warms_up=True)
def new_program(site: Site, way: Way) -> Iterator[Cell]:
    """What a new Python process needs until it has read its first file, of 1 MB."""
    servers = site.once(way.start)
    if site.round == 0:
        connect(site, servers.client).write_bytes("/file", CHUNK)
    variables = cluster.environment({}) | {"ALLUXIO_CONF_DIR": str(servers.folder / "conf")}
    wall_s, cpu_s, pages = map(float, output_of(sys.executable, "-c", FIRST_READ, env=variables).split())
    yield Cell(way.title, "time", wall_s)
    yield Cell(way.title, "CPU time", cpu_s)
    yield Cell(way.title, "memory", pages * os.sysconf("SC_PAGE_SIZE") / 1e6, "{:.0f} MB")


class User:
    """An ordinary user on no worker's host, who has a home folder with a large file."""

    def __init__(self, site: Site, servers: Cluster, name: str, as_root: Properties, as_user: Properties) -> None:
        common = {**servers.client, WRITE_TYPE: "MUST_CACHE", **REMOTE_CLIENT}
        self.root = connect(site, {**common, **as_root})
        self.fs = connect(site, {**common, **as_user, "alluxio.security.login.username": name})
        self.pids, self.home, self.size_mb = pids_of(servers), f"/{name}", site.scaled(128)
        self.root.create_directory(self.home)
        self.root.set_attribute(self.home, owner=name)
        write_large(self.fs, f"{self.home}/large", self.size_mb)
        self._large = site.enter_context(self.fs.open_file(f"{self.home}/large"))

    def status(self, path: str) -> None:
        self.fs.get_status(path)

    def create(self, path: str) -> None:
        self.fs.write_bytes(path, SMALL)

    def small(self, path: str) -> None:
        assert self.fs.read_bytes(path) == SMALL

    def pread(self, path: str) -> None:
        self._large.pread(random.randrange(self.size_mb * MB - len(SMALL)), len(SMALL))

    def read(self, path: str) -> None:
        with self.fs.open(f"{self.home}/large") as file:
            for _ in range(self.size_mb):
                assert len(file.read(MB)) == MB

    def write(self, path: str) -> None:
        write_large(self.fs, path, self.size_mb)


def plain(site: Site) -> User:
    servers = site.enter_context(cluster.running(site.new_folder(in_memory=True), worker=WORKER))
    return User(site, servers, "alice", {}, {})


def encrypted(site: Site) -> User:
    node = Authority(site.new_folder()).issue("node", HOST, "localhost")
    trusting, tls = {ENABLED: "true", CA: str(node.authority)}, node.properties()
    servers = site.enter_context(cluster.running(site.new_folder(in_memory=True), master=tls, worker=WORKER | tls))
    return User(site, servers, "alice", trusting, trusting)


def secure_cluster(site: Site) -> secure.SecureCluster:
    return site.enter_context(secure.running(site.new_folder(in_memory=True), worker=WORKER))


def with_certificate(site: Site) -> User:
    it = site.once(secure_cluster)
    return User(site, it.cluster, "alice", it.certified("root"), it.certified("alice"))


def with_token(site: Site) -> User:
    it = site.once(secure_cluster)
    return User(site, it.cluster, "bob", it.certified("root"), it.with_token(it.token("bob").secret))


MODES = {
    "plain": Way("plain", plain),
    "tls": Way("TLS", encrypted),
    "certificate": Way("secure, certificate", with_certificate),
    "token": Way("secure, token", with_token),
}
# By the methods of `User`.
SMALL_CALLS = {
    "status": "time of a status",
    "create": "time to write a file of 4 kB",
    "small": "time to read one from the cache",
    "pread": "time of a `pread` of 4 kB",
}
STREAMS = {"read": "rate of a sequential read", "write": "rate of a write"}


def ratios_to_plain(tables: Tables) -> Iterator[Cell]:
    for table, prefix in (("", ""), ("CPU time", "CPU time, ")):
        for row, modes in tables.values(table).items():
            plains, form = modes.pop("plain", []), "{:.0%}" if row in STREAMS.values() and not table else "{:.2f}"
            for mode, values in modes.items():
                for value, of_plain in zip(values, plains, strict=False):
                    yield Cell(row, prefix + mode, value / of_plain, form, "compared with plain")


@benchmark(MODES, loads=SMALL_CALLS | STREAMS, rounds=15, warms_up=True, derive=ratios_to_plain)
def security(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """What TLS and secure mode cost. A round has 30 calls, or a stream of 128 MB."""
    user = site.once(way.start)
    paths = [f"{user.home}/{load}-{site.round}-{number}" for number in range(1 if load in STREAMS else 30)]
    if load in ("status", "small"):  # by another user, so that no cache of permissions knows a file before its read
        user.root.write_many(dict.fromkeys(paths, SMALL))
    cost = cost_of(lambda: list(map(getattr(user, load), paths)), user.pids)
    if load == "write":
        user.fs.delete(paths[0])
    if load in STREAMS:
        gigabytes = user.size_mb * MB / 1e9
        yield Cell(STREAMS[load], way.title, 1000 * gigabytes / cost.wall_s, "{:,.0f} MB/s")
        yield Cell(STREAMS[load], way.title, cost.cpu_s.total() / gigabytes, "{:.2f} s/GB", "CPU time")
    else:
        yield Cell(SMALL_CALLS[load], way.title, 1e6 * cost.wall_s / len(paths), "{:,.0f} us")
        yield Cell(SMALL_CALLS[load], way.title, 1e6 * cost.cpu_s.total() / len(paths), "{:,.0f} us", "CPU time")
