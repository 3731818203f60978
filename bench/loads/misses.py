"""How caches fill: what they fetch from the bucket, and how fast."""

from __future__ import annotations

import os
from collections.abc import Iterator
from functools import partial
from random import Random
from statistics import fmean
from typing import Any

import numpy
import pyarrow
from pyarrow import parquet

from pyalluxio.cli.bench.loads import COLUMNS, LOADS, MB, READS_MIN, WANTED_COLUMNS, File, Pass, Plan, Read, bytes_in

from bench import peers
from bench.bucket import BUCKET, CONNECTION_BYTES_PER_S
from bench.interfaces import INTERFACES, Client, boto, python
from bench.meters import in_threads, seconds
from bench.runner import Cell, Way, benchmark
from bench.site import Layout, Site

# For each load of `alluxio bench`: the number of files, and their length.
FILES = {
    "epochs": (192, MB // 2),
    "loop": (192, MB // 2),
    "scan": (300, MB // 2),
    "shift": (180, MB // 2),
    "first_read": (1000, 100_000),
    "in_order": (200, 100_000),
    "columns": (2, 128 * MB),
    "crowd": (2, 64 * MB),
}
OTHER_FILES = [f"other/{number}" for number in range(8)]


def write_files(site: Site, load: str, chance: Random) -> list[File]:
    count, length_bytes = FILES[load]
    count = site.scaled(count, READS_MIN if count > READS_MIN else 1)
    names = sorted(f"files/{number % 20:02}/{number:06}" for number in range(count))
    numbers = numpy.random.default_rng(chance.getrandbits(32))
    for file in map(site.new_file, names):
        if load == "columns":
            rows = length_bytes // COLUMNS // 8
            table = pyarrow.table({f"c{column}": numbers.random(rows) for column in range(COLUMNS)})
            parquet.write_table(table, file, row_group_size=rows // 2 + 1, use_dictionary=False)
        else:
            file.write_bytes(numbers.bytes(length_bytes))
    return [File(name, (site.data / name).stat().st_size) for name in names]


def plan_for(load: str, files: list[File], chance: Random) -> Plan:
    """Return the plan of `alluxio bench`, with one read for a file where that has ranges: programs choose their own."""
    plan = LOADS[load](files, 2 * sum(file.length_bytes for file in files), chance)
    if load not in ("columns", "crowd"):
        return plan
    share = WANTED_COLUMNS / COLUMNS if load == "columns" else 1
    return plan._replace(measured=[[Read(file, 0, int(share * file.length_bytes)) for file in files]])


def make_read(client: Client, columns: list[str], read: Read) -> None:
    if not read.is_whole:
        with client.open(read.file.name) as file:
            assert parquet.read_table(file, columns=columns).num_columns == len(columns)
    elif client.folder:  # hits of the page cache must not count as those of the cache
        with (client.folder / read.file.name).open("rb") as file:
            assert len(file.read()) == read.length_bytes
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    else:
        assert len(client.read(read.file.name)) == read.length_bytes


def limited_rclone(site: Site) -> Client:
    """Return rclone with a cache as large as ours. It evicts every second here, not every minute."""
    return peers.rclone(site, f"--vfs-cache-max-size={site.cache_bytes}B --vfs-cache-poll-interval=1s")


CACHES = {**INTERFACES, "rclone": Way("rclone", limited_rclone), "blockcache": Way("`blockcache`", peers.blockcache)}


@benchmark({"direct": peers.DIRECT, **CACHES}, loads=FILES, is_fresh=True)
def caches(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """The loads of `alluxio bench` through each interface, and through other caches."""
    chance = Random(1)
    plan = plan_for(load, write_files(site, load, chance), chance)
    if way is peers.DIRECT:
        plan = plan._replace(before=(), measured=plan.measured[:1])
    columns = [f"c{column}" for column in chance.sample(range(COLUMNS), WANTED_COLUMNS)]
    site.workers, site.cache_bytes = max(plan.workers, 2), plan.cache_bytes or 2048 * MB
    site.bucket.generate(OTHER_FILES, 1)
    clients = [way.start(site) for _ in range(plan.readers)]

    def run(reads: Pass) -> None:
        in_threads(plan.readers, lambda one: in_threads(plan.at_once, partial(make_read, one, columns), reads), clients)

    for client in clients:  # a cache that has been running has its libraries loaded, and its connections
        for name in OTHER_FILES * plan.workers:
            client.read(name)
    if plan.is_listed:
        for folder in sorted({read.file.name.rpartition("/")[0] for read in plan.measured[0]}):
            clients[0].list(folder)
    for reads in plan.before:
        run(reads)
    site.bucket.settled_counts()
    pass_s = fmean(seconds(run, reads) for reads in plan.measured)
    counts, cell = site.bucket.settled_counts(), partial(Cell, f"`{load}`", way.title, form="{:.2f}")
    yield cell(counts["bytes"] / sum(map(bytes_in, plan.measured)), table="bytes sent / bytes needed")
    yield cell(pass_s, table="seconds for a pass")
    yield cell(counts["requests"] / sum(map(len, plan.measured)), table="requests for a read")


def drain(file: Any) -> int:
    """Read a file in pieces of 8 MB, close it, and return its length."""
    with file:
        return sum(map(len, iter(partial(file.read, 8 * MB), b"")))


def one_connection(site: Site) -> Client:
    s3 = boto(site.bucket.endpoint)
    return peers.DIRECT.start(site)._replace(open=lambda name: s3.get_object(Bucket=BUCKET, Key=name)["Body"])


def python_stream(site: Site) -> Client:
    client = python(site)
    return client._replace(open=lambda name: client.library.open(f"{client.top}/{name}"))


@benchmark(
    {"python": Way("Python client", python_stream), "direct": Way("botocore", one_connection)},
    rounds=3,
    settings=Layout(),
)
def large_file(site: Site, way: Way, layout: Layout) -> Iterator[Cell]:
    """The first read of a large file, beside one connection to the bucket."""
    site.workers = layout.workers
    size_mb = site.scaled(512)
    site.in_memory, site.cache_bytes = True, site.workers * max(size_mb, 64) * MB
    site.bucket.generate([name := f"large/{site.round}"], size_mb * MB)
    site.bucket.generate(OTHER_FILES, 1)
    client = site.once(way.start)
    client.read(OTHER_FILES[0])  # connects
    yield Cell(f"first read of {size_mb:,} MB", way.title, seconds(lambda: drain(client.open(name))))


# By connections of a worker: the number of files, and the MB of its cache, which is filled again and again.
LOADED = {"4": (188, 400), "8": (234, 600)}


@benchmark({"ours": Way("`fs load`", lambda site: site.cluster)}, loads=LOADED, is_fresh=True)
def loading(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """How much of their connections' speed three workers use to load files of 64 MB.

    The bucket answers without delay, and the caches are in memory.
    """
    count, cache_mb = LOADED[load]
    site.workers, site.cache_bytes, site.in_memory = 3, 3 * cache_mb * MB, True
    site.worker["alluxio.worker.network.async.cache.manager.threads.max"] = load
    site.bucket.set_delays(0, 0)
    site.bucket.generate([f"large/{number:06}" for number in range(site.scaled(count))], 64_000_000)
    for command in ("fs ls -R", "fs load"):
        done = way.start(site).alluxio(*command.split(), f"/{BUCKET}/large")
        assert done.returncode == 0 or "were evicted before the load ended" in done.stderr, done.stderr
    counts, cell = site.bucket.counts(), partial(Cell, load, form="{:,.0f} MB/s", table="connections of a worker")
    assert counts["bytes"] >= sum(site.bucket.sizes().values()), "Not all files were loaded."
    yield cell(way.title, counts["bytes"] / counts["span_s"] / 1e6)
    yield cell("the connections allow", counts["connections"] * CONNECTION_BYTES_PER_S / 1e6)
