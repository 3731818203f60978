"""What a hit costs in CPU time, beside nginx, which does the least that a server of files can do.

Rates on a shared machine say little about a cluster. The reader's time is what a job pays, the servers' time decides
how many cores fill a network, and the masters' time limits the whole cluster.
"""

from __future__ import annotations

import os
import random
import socket
import ssl
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, partial
from multiprocessing.connection import Connection
from statistics import fmean, median
from typing import Any, NamedTuple

import pytest
from tests.support.e2e import older_program, proxy, worker_processes
from tests.support.e2e.cluster import HOST, PROCESSES
from tests.support.waiting import wait_until

from pyalluxio import FileSystem
from pyalluxio.cli.bench.loads import MB
from pyalluxio.cli.bench.trial import REMOTE_CLIENT

from bench import interfaces, peers
from bench.bucket import BUCKET
from bench.loads.hits import fingerprint
from bench.meters import Pids, children_of, cost_of, in_threads
from bench.runner import Cell, Tables, Way, benchmark
from bench.site import START_TIMEOUT_S, TIMEOUT_S, Child, Missing, Site

PASSES, WARM_UPS_MAX, CHUNK_BYTES = 3, 3, 8 * MB
CALLS_WHEN_WARM_MAX = 0.02
HEARTBEATS = ("Heartbeat", "GetPinnedFileIds", "SyncShares")  # ends of the names of calls that an idle cluster has, too
SIDES = {"reader": ("reader", "mount"), "servers": ("worker", "endpoint"), "masters": ("master",)}


class Variant(NamedTuple):
    """The conditions of one table. The readers are processes, which share the files, ranges and bytes of a pass."""

    files: int = 300
    file_bytes: int = 100_000
    ranges: int = 500
    range_bytes: int = 64 << 10
    stream_mb: int = 128
    readers: int = 1
    workers: int = 1
    has_tls: bool = False
    is_secure: bool = False
    is_renamed: bool = False
    is_upgraded: bool = False
    keeps_pages: bool = False


VARIANTS = {
    "default": Variant(),
    "readers": Variant(readers=16, files=480),
    "tls": Variant(has_tls=True, stream_mb=96),
    "secure": Variant(has_tls=True, is_secure=True, stream_mb=96),
    "smaller": Variant(file_bytes=4000, range_bytes=4 << 10, stream_mb=16),
    "larger": Variant(files=32, file_bytes=2_000_000, ranges=64, range_bytes=MB, stream_mb=192),
    "workers": Variant(workers=4),
    "renamed": Variant(workers=4, is_renamed=True),
    "upgraded": Variant(workers=4, is_upgraded=True),
    "page-cache": Variant(keeps_pages=True),
}


class Stage(Site):
    """A variant's cluster, which has cached all data: small files, and a large one for each reader."""

    def fill(self, variant: Variant) -> None:
        self.variant, self.workers, self.is_read_only = variant, variant.workers, not variant.is_renamed
        self.small = [f"set/{number % 10}/{number}.jpg" for number in range(self.scaled(variant.files, 16))]
        self.large = [f"set/{number}.bin" for number in range(variant.readers)]
        self.large_bytes = self.scaled(variant.stream_mb // variant.readers) * MB
        for name in (*self.small, *self.large):
            self.new_file(name).write_bytes(os.urandom(self.large_bytes if name in self.large else variant.file_bytes))
        top = (self.data / "set").rename(self.data / ("old" if variant.is_renamed else "set"))
        self.bucket.set_delays(0, 0)
        self._configure()
        loaded = self.cluster.alluxio("fs", "load", f"/{BUCKET}/{top.name}")
        assert loaded.returncode == 0, loaded.stderr
        if variant.is_upgraded:
            self._upgrade()
        interfaces.start_as_shipped(self)
        with self.cluster.file_system() as fs:
            if variant.is_renamed:
                fs.rename(f"/{BUCKET}/old", f"/{BUCKET}/set")
                top.rename(self.data / "set")
            wait_until(partial(self._is_cached, fs), START_TIMEOUT_S, "the data in the cache")

    def _configure(self) -> None:
        self.worker = {PROCESSES: interfaces.default_of(PROCESSES)}
        if self.variant.has_tls:
            self.use_tls(is_secure=self.variant.is_secure)
        if self.variant.is_upgraded:
            try:
                self.source = older_program.source_of(older_program.LAST, self.new_folder())
            except pytest.skip.Exception as why:
                raise Missing(f"It needs the last release: {why}") from None

    def _upgrade(self) -> None:
        self.cluster.master.properties["alluxio.master.feature.level.rise.delay"] = "0s"
        for server in self.cluster.processes:
            server.stop()
        for server in reversed(self.cluster.processes):
            server.source = None
            server.start()

    def _is_cached(self, fs: FileSystem) -> bool:
        statuses = fs.list_status(f"/{BUCKET}/set", recursive=True)
        return all(each.is_directory or each.in_alluxio_percentage == 100 for each in statuses)


def stage_of(site: Site, load: str) -> Stage:
    """Return a variant's stage. That of the previous variant ends, since even idle servers take CPU time."""
    current: dict[str, Stage] = site.once(_no_stages)
    if load not in current:
        while current:
            current.popitem()[1].close()
        stage = site.enter_context(Stage(site.scale, {}))
        stage.fill(VARIANTS[load])
        current[load] = stage
    return current[load]


def _no_stages(site: Site) -> dict[str, Stage]:
    return {}


# --- ways -------------------------------------------------------------------------------------------------------------


class Reader(NamedTuple):
    """The three kinds of reads; each takes a name first. `part` takes offset and length, `open` returns a file."""

    whole: Callable[[str], bytes]
    part: Callable[[str, int, int], bytes]
    open: Callable[[str], Any]


class Access(NamedTuple):
    """A running way. Each reading process calls `connect`."""

    connect: Callable[[], Reader]
    pids: Pids
    mount: interfaces.Client | None = None


class HttpReader:
    """One connection without a library, which would cost more than any of the servers. It is its own open file."""

    def __init__(self, stage: Stage, port: int, headers_for: Callable[[str], Mapping[str, str]]) -> None:
        self._port, self._headers_for = port, headers_for
        self._socket = socket.create_connection((HOST, port))
        if stage.authority:
            context = ssl.create_default_context(cafile=stage.authority.file)
            self._socket = context.wrap_socket(self._socket, server_hostname=HOST)
        self._replies, self._left_bytes = self._socket.makefile("rb"), 0
        self._head_for = cache(self._head)  # so requests are signed before the measurement

    def _head(self, name: str) -> bytes:
        headers = {"Host": f"{HOST}:{self._port}", **self._headers_for(f"/{BUCKET}/{name}")}
        return "\r\n".join([f"GET /{BUCKET}/{name} HTTP/1.1", *map(": ".join, headers.items()), ""]).encode()

    def open(self, name: str, more: bytes = b"") -> HttpReader:
        self._socket.sendall(self._head_for(name) + more + b"\r\n")
        status = self._replies.readline()
        while line := self._replies.readline().strip():
            header, _, value = line.partition(b":")
            if header.lower() == b"content-length":
                self._left_bytes = int(value)
        assert status.startswith(b"HTTP/1.1 20"), status + self._replies.read(self._left_bytes)
        return self

    def whole(self, name: str, more: bytes = b"") -> bytes:
        self.open(name, more)
        return self._replies.read(self._left_bytes)

    def part(self, name: str, offset: int, length: int) -> bytes:
        return self.whole(name, b"Range: bytes=%d-%d\r\n" % (offset, offset + length - 1))

    def readinto(self, buffer: memoryview) -> int:
        count = self._replies.readinto(buffer[: self._left_bytes])
        self._left_bytes -= count
        return count

    def close(self) -> None:
        assert not self._left_bytes, "A response has ended early."


def over_http(stage: Stage, port: int, headers_for: Callable[[str], Mapping[str, str]], pids: Pids) -> Access:
    def connect() -> Reader:
        reader = HttpReader(stage, port, headers_for)
        return Reader(reader.whole, reader.part, reader.open)

    return Access(connect, pids)


def nginx(stage: Stage) -> Access:
    port, pid = peers.nginx(stage, stage.authority and stage.authority.issue("nginx", HOST))
    return over_http(stage, port, lambda target: {}, {"endpoint": [pid]})


def endpoint(stage: Stage, *, is_signed: bool = False) -> Access:
    """Without signatures the requests are anonymous, or in secure mode have a token."""
    count = interfaces.default_of("alluxio.proxy.processes")
    own = {**stage.node, **REMOTE_CLIENT, "alluxio.proxy.processes": count}
    own |= {"alluxio.proxy.web.bind.host": HOST, "alluxio.proxy.web.hostname": HOST}
    running = proxy.running(stage.new_folder(), stage.cluster.client, with_keys=is_signed, properties=own)
    server, headers = stage.enter_context(running), {}
    if stage.variant.is_secure and not is_signed:
        with stage.cluster.file_system() as fs:
            headers["Authorization"] = f"Bearer {fs.auth.create_token(user='root').secret}"
    pids = {**interfaces.pids_of(stage.cluster), "endpoint": [server.process.pid, *children_of(server.process.pid)]}
    return over_http(stage, server.port, partial(server.signed, "GET") if is_signed else lambda target: headers, pids)


def python(stage: Stage) -> Access:
    client = interfaces.python(stage)
    fs = client.library

    def connect() -> Reader:
        kept = cache(client.open)
        return Reader(
            client.read,
            lambda name, offset, length: kept(name).pread(offset, length),
            lambda name: fs.open(f"/{BUCKET}/{name}", "rb"),
        )

    return Access(connect, client.pids)


def fsspec(stage: Stage) -> Access:
    def connect() -> Reader:
        client = interfaces.fsspec(stage)

        def whole(name: str) -> bytes:
            with client.open(name) as file:
                return file.read()

        def part(name: str, offset: int, length: int) -> bytes:
            return client.library.cat_file(f"/{BUCKET}/{name}", offset, offset + length)

        return Reader(whole, part, client.open)

    return Access(connect, interfaces.pids_of(stage.cluster))


def mounted(stage: Stage, start: Callable[[Site], interfaces.Client]) -> Access:
    client = start(stage)
    in_threads(8, lambda name: len(client.read(name)), [*stage.large, *stage.small])  # rclone's cache is its own

    def connect() -> Reader:
        os.chdir(client.top)  # the path into the mount's namespace is much longer than a user's
        opened = partial(open, mode="rb", buffering=0)
        kept = cache(opened)

        def whole(name: str) -> bytes:
            with opened(name) as file:
                return file.read()

        return Reader(whole, lambda name, offset, length: os.pread(kept(name).fileno(), length, offset), opened)

    return Access(connect, client.pids, client)


WAYS = {
    "nginx": Way("nginx", nginx),
    "python": Way("Python client", python),
    "fsspec": Way("fsspec", fsspec),
    "endpoint": Way("S3 endpoint", endpoint),
    "signed": Way("S3 endpoint, signed", partial(endpoint, is_signed=True)),
    "mount": Way("mounted folder", partial(mounted, start=interfaces.mount)),
    "rclone": Way("rclone mount", partial(mounted, start=peers.rclone)),
}

# --- passes -----------------------------------------------------------------------------------------------------------

Read = tuple[str, int, int]  # name, offset, length


def read_on_demand(parent: Connection, access: Access) -> None:
    """Carry out lists of reads, and reply with the fingerprints of what they have returned."""
    reader, buffer = access.connect(), memoryview(bytearray(CHUNK_BYTES))

    def stream(name: str) -> tuple[int, int]:
        file, total, end = reader.open(name), 0, b""
        while count := file.readinto(buffer):
            total, end = total + count, end[-1024:] + buffer[:count][-1024:]
        file.close()
        return total, fingerprint(end)[1]

    while parent.poll(TIMEOUT_S):
        kind, reads = parent.recv()
        if kind == "file":
            parent.send([fingerprint(reader.whole(name)) for name, _, _ in reads])
        elif kind == "range":
            parent.send([fingerprint(reader.part(*read)) for read in reads])
        else:
            parent.send([stream(name) for name, _, _ in reads])


def share_of(stage: Stage, kind: str, number: int) -> list[Read]:
    """Return one reader's reads for a pass, in a new order; none of them overlap."""
    variant, large = stage.variant, stage.large[number]
    if kind == "file":
        names = stage.small[number :: variant.readers]
        return [(name, 0, variant.file_bytes) for name in random.sample(names, len(names))]
    if kind == "range":
        offsets = range(0, stage.large_bytes, variant.range_bytes)
        count = min(len(offsets), stage.scaled(variant.ranges // variant.readers))
        return [(large, offset, variant.range_bytes) for offset in random.sample(offsets, count)]
    return [(large, 0, stage.large_bytes)]


def expected(stage: Stage, name: str, offset: int, length: int) -> tuple[int, int]:
    with (stage.data / name).open("rb") as file:
        return length, fingerprint(os.pread(file.fileno(), 1024, offset + length - 1024))[1]


def one_pass(stage: Stage, access: Access, readers: Sequence[Child], kind: str) -> tuple[dict[str, float], float]:
    """Return the microseconds by side, and the calls to masters, for one read or one MB of a stream."""
    shares = [share_of(stage, kind, number) for number in range(len(readers))]
    if access.mount and not stage.variant.keeps_pages:
        interfaces.drop_pages(access.mount.folder / name for name in (stage.small if kind == "file" else stage.large))

    def read() -> list[object]:
        for reader, share in zip(readers, shares, strict=True):
            reader.pipe.send((kind, share))
        return [reader.receive() for reader in readers]

    def calls() -> int:
        by_rpc = worker_processes.calls(stage.cluster.master) if "master" in access.pids else {}
        return sum(count for rpc, count in by_rpc.items() if not rpc.endswith(HEARTBEATS))

    before = calls()
    cost = cost_of(read, {**access.pids, "reader": [reader.pid for reader in readers]})
    called = calls() - before
    assert cost.result == [[expected(stage, *each) for each in share] for share in shares], "A read was wrong."
    count = len(readers) * stage.large_bytes // MB if kind == "stream" else sum(map(len, shares))
    micros = {side: 1e6 * sum(cost.cpu_s[role] for role in roles) / count for side, roles in SIDES.items()}
    return {**micros, "all": sum(micros.values())}, called / count


def against_nginx(tables: Tables) -> Iterator[Cell]:
    for load in VARIANTS:
        totals = {tuple(row.split(": ")): median(cells["all"]) for row, cells in tables.values(load).items()}
        for (title, read), total in totals.items():
            if title != "nginx" and (peer := totals.get(("nginx", read))):
                yield Cell(title, read, total / peer, "{:.1f}", f"{load}: CPU time against nginx")


@benchmark(WAYS, loads=VARIANTS, derive=against_nginx)
def hit_costs(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """The CPU time of all processes for a cached read from another host; the median of three passes.

    Files are opened by name, in a shuffled order. The calls to masters include those for leases, but no heartbeats.
    """
    stage, variant = stage_of(site, load), VARIANTS[load]
    titles = {
        "file": f"file of {variant.file_bytes // 1000:,} kB",
        "range": f"range of {variant.range_bytes >> 10:,} kB",
    }
    with stage.for_a_while():
        access = way.start(stage)
        readers = [stage.child(read_on_demand, access, method="fork") for _ in range(variant.readers)]
        for kind, title in {**titles, "stream": "MB of a stream"}.items():
            row, run = f"{way.title}: {title}", partial(one_pass, stage, access, readers, kind)
            for _ in range(WARM_UPS_MAX):  # readers log in, and workers ask for leases
                if run()[1] <= CALLS_WHEN_WARM_MAX:
                    break
            for micros, calls in [run() for _ in range(PASSES)]:
                yield from (Cell(row, side, value, "{:,.0f} us", load) for side, value in micros.items())
                yield Cell(row, "calls to masters", calls, "{:.3f}", load, fmean)
