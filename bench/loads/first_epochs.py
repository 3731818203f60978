"""First epochs over small objects, which workers own: how much they still need the leader."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator, Sequence
from functools import partial

from tests.support.e2e import cluster
from tests.support.e2e.worker_processes import metric
from tests.support.slow_line import Line

from pyalluxio.cli.bench.trial import QUOTA, REMOTE_CLIENT
from pyalluxio.client import FileSystem

from bench.interfaces import connect
from bench.loads.many_files import FILE_BYTES, needed_bytes, path_of
from bench.meters import cost_of, cpu_s_of, in_threads, memory_bytes, seconds
from bench.runner import Cell, Way, benchmark
from bench.site import TIMEOUT_S, Site

THREADS = 16
OBJECT_S = 0.025
STEPS = 5
SAMPLE_FILES = 20_000


def read_all(fs: FileSystem, numbers: Sequence[int]) -> None:
    def read(first: int) -> None:
        for number in numbers[first::THREADS]:
            assert fs.read_bytes(path_of(number)) == bytes(FILE_BYTES), path_of(number)

    in_threads(THREADS, read, range(THREADS))


def shuffled_objects(site: Site, count: int, object_s: float) -> list[int]:
    site.bucket.compute(count, FILE_BYTES)
    site.bucket.set_delays(object_s, object_s)
    return random.Random(1).sample(range(count), count)


DISTANCES = {"near": Way("beside the workers", lambda: 0.0), "far": Way("200 ms away", lambda: 0.2)}


@benchmark(DISTANCES, is_fresh=True)
def distant_leader(site: Site, way: Way) -> Iterator[Cell]:
    """A first epoch of about a minute, with the leader near and far.

    Sixteen threads read shuffled files of 4 kB from a bucket that takes 25 ms. The client and two workers reach the
    leader through a relay with that round trip.
    """
    numbers, servers = shuffled_objects(site, site.scaled(30_000), OBJECT_S), site.cluster
    servers.worker.stop()
    # At another address, so that no direct link can pass it by.
    port = servers.client["alluxio.master.rpc.port"]
    line = site.enter_context(Line(f"tcp://{cluster.HOST}:{port}", round_trip_s=way.start(), host="127.0.0.2"))
    relayed = {"alluxio.master.hostname": line.host, "alluxio.master.rpc.port": str(line.port)}
    for _ in range(2):
        servers.add_worker({QUOTA: "1GB", **relayed})
    fs = connect(site, {**servers.client, **REMOTE_CLIENT, **relayed})
    fs.get_status("/")
    cell, sent_bytes = partial(Cell, way.title, table="the leader is"), line.uplink.carried_bytes
    yield cell("a call to it", 1000 * seconds(fs.get_status, "/"), "{:.0f} ms")
    yield cell("the epoch", seconds(read_all, fs, numbers), "{:.1f} s")
    yield cell("sent to it", (line.uplink.carried_bytes - sent_bytes) / 1000, "{:,.0f} kB")
    yield cell("inodes", metric(servers.master, "Master_TotalPaths"), "{:,.0f}")


@benchmark({"ours": Way("pyalluxio", lambda site: site.cluster)}, is_long=True)
def million_objects(site: Site, way: Way) -> Iterator[Cell]:
    """A million objects through one worker, and its start after a crash.

    Sixteen threads read shuffled files of 4 kB, which all stay cached. That needs 9 GB in $TMPDIR.
    """
    numbers = shuffled_objects(site, site.scaled(1_000_000), 0)
    site.cache_bytes, cluster.READY_TIMEOUT_S, cluster.STOP_TIMEOUT_S = 1 << 40, TIMEOUT_S, TIMEOUT_S
    site.worker = {"alluxio.worker.block.scrub.rate": "0", "alluxio.worker.serving.processes": "1"}
    servers = way.start(site)
    fs, master, worker = connect(site, {**servers.client, **REMOTE_CLIENT}), servers.master, servers.worker

    def epoch(row: str, part: Sequence[int]) -> Iterator[Cell]:
        site.bucket.counts()
        cost = cost_of(partial(read_all, fs, part), {"leader": [master.pid], "worker": [worker.pid]})
        counts, cell = site.bucket.counts(), partial(Cell, row, table="files read")
        for role in ("leader", "worker"):
            yield cell(f"{role}, for a file", 1e6 * cost.cpu_s[role] / len(part), "{:,.0f} us")
        yield cell("GETs", counts["reads"], "{:,.0f}")
        yield cell("other requests", counts["requests"] - counts["reads"], "{:,.0f}")
        yield cell("inodes", metric(master, "Master_TotalPaths"), "{:,.0f}")
        yield cell("journal", metric(master, "alluxio_journal_log_bytes") / 1000, "{:,.0f} kB")
        yield cell("the master's memory", memory_bytes(master.pid, "RssAnon") / 1e6, "{:,.0f} MB")
        yield cell("the worker's", needed_bytes(worker.pid) / 1e6, "{:,.0f} MB")

    for step in range(STEPS):
        yield from epoch(f"{(step + 1) * len(numbers) // STEPS:,}", numbers[step::STEPS])
    time.sleep(2)  # a crash loses the objects of its last second
    worker.kill()
    cell, cost = partial(Cell, "a crash", table="a start after"), cost_of(worker.start, {"leader": [master.pid]})
    yield cell("the worker serves after", cost.wall_s)
    yield cell("its CPU time", cpu_s_of(worker.pid))
    yield cell("the leader's", cost.cpu_s["leader"])
    fs = connect(site, {**servers.client, **REMOTE_CLIENT})
    sample = [number for number in numbers if number < SAMPLE_FILES]
    yield from epoch(f"{len(sample):,} again, after the crash", sample)
