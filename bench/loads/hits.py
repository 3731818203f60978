"""Reads of data that is cached already."""

from __future__ import annotations

import random
import zlib
from collections.abc import Iterator
from functools import partial
from multiprocessing.connection import Connection

import numpy
import pandas
from tests.support.waiting import wait_until

from pyalluxio.cli.bench.loads import MB

from bench import peers
from bench.interfaces import INTERFACES, LOCAL_CLIENT, Client, drop_pages, fsspec, mount, python
from bench.loads.misses import drain
from bench.loads.writes import shipped_mount
from bench.meters import Cost, cost_of
from bench.runner import Cell, Way, benchmark
from bench.site import TIMEOUT_S, Layout, Site

TRAINING = "ro,open_timeout=600"
TABLE_ROWS, SMALL_BYTES, RANGE_BYTES = 50_000, 10_000, 64 << 10

Fingerprint = tuple[int, int]


def fingerprint(content: bytes) -> Fingerprint:
    return len(content), zlib.crc32(content[-1024:])  # checking all would take longer than reading it


def write_samples(site: Site, count: int, size_bytes: int) -> dict[str, Fingerprint]:
    samples = {}
    for number in range(site.scaled(count)):
        name, content = f"{size_bytes}/{number // 250:04}/{number:07}.jpg", random.randbytes(size_bytes)
        site.new_file(name).write_bytes(content)
        samples[name] = fingerprint(content)
    return samples


def read_shares(parent: Connection, client: Client) -> None:
    while parent.poll(TIMEOUT_S):
        parent.send([fingerprint(client.read(name)) for name in parent.recv()])


class DataLoader:
    """Forked processes, as PyTorch has them, each of which reads its share of a shuffled order."""

    def __init__(self, site: Site, way: Way, processes: int, count: int, size_bytes: int) -> None:
        self.samples = site.once(write_samples, count, size_bytes)
        self._client: Client = site.once(way.start)
        self._readers = [site.child(read_shares, self._client, method="fork") for _ in range(processes)]
        self._epoch(drops_pages=False)  # fills the cache

    def epochs(self) -> dict[str, Cost]:
        """Return the costs of two epochs. Only mounted files leave the page cache, not the cache's own."""
        empty = self._epoch(drops_pages=True)
        return {"files in the page cache": self._epoch(drops_pages=False), "empty page cache": empty}

    def _epoch(self, *, drops_pages: bool) -> Cost:
        client, names = self._client, random.sample(list(self.samples), len(self.samples))
        for folder in sorted({name.rpartition("/")[0] for name in names}):
            client.list(folder)
        if drops_pages and client.folder:
            drop_pages(client.folder / name for name in names)
        shares = {reader: names[number :: len(self._readers)] for number, reader in enumerate(self._readers)}

        def read() -> None:
            for reader, share in shares.items():
                reader.pipe.send(share)
            for reader, share in shares.items():
                assert reader.receive() == [self.samples[name] for name in share], "A reader has got wrong bytes."

        return cost_of(read, {**client.pids, "client": [reader.pid for reader in shares]})


EPOCH_WAYS = {
    "training": Way(f"mount with `{TRAINING}`", partial(shipped_mount, options=TRAINING)),
    "mount": Way("mount with default options", shipped_mount),
    "rclone": Way("rclone", partial(peers.rclone, flags="--read-only --dir-cache-time=10m --attr-timeout=10m")),
    "python": INTERFACES["python"],
}


@benchmark(EPOCH_WAYS, rounds=3, settings=Layout())
def epoch(site: Site, way: Way, layout: Layout) -> Iterator[Cell]:
    """An epoch over 2,000 cached files of 100 kB, by 16 processes."""
    site.workers = layout.workers
    loader = site.once(DataLoader, way, 16, 2000, 100_000)
    for column, cost in loader.epochs().items():
        count = len(loader.samples)
        yield Cell(way.title, column, count / cost.wall_s, "{:,.0f} files/s")
        yield Cell(way.title, column, 1e6 * cost.cpu_s.total() / count, "{:,.0f} us", "CPU time for a file")


SHARDS = {"1MB": (200, 1_100_000), "16MB": (32, 16_000_000)}
PASSTHROUGH_WAYS = {
    "with": Way("with `passthrough`", partial(mount, properties=LOCAL_CLIENT, options=f"{TRAINING},passthrough")),
    "without": Way("without", partial(mount, properties=LOCAL_CLIENT, options=TRAINING)),
}


@benchmark(PASSTHROUGH_WAYS, loads=SHARDS, rounds=3)
def passthrough(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """The CPU time for a cached shard on a worker's host, with 4 readers and a cache in memory."""
    site.in_memory = True
    for sizes in SHARDS.values():  # before the bucket starts
        site.once(write_samples, *sizes)
    loader = site.once(DataLoader, way, 4, *SHARDS[load])
    for pages, cost in loader.epochs().items():
        yield Cell(f"{way.title}, {pages}", load, 1000 * cost.cpu_s.total() / len(loader.samples), "{:.1f} ms")


def write_mixed_data(site: Site) -> None:
    numbers = numpy.random.default_rng(1)
    for number in range(site.scaled(200)):
        table = pandas.DataFrame({"id": numpy.arange(TABLE_ROWS), "value": numbers.random(TABLE_ROWS)})
        table.to_parquet(site.new_file(f"table/{number:03}.parquet"))
    with site.new_file("large").open("wb") as file:
        file.writelines(numbers.bytes(MB) for _ in range(site.scaled(1024)))
    for number in range(site.scaled(10_000)):
        site.new_file(f"small/{number:05}").write_bytes(numbers.bytes(SMALL_BYTES))


def filled_fsspec(site: Site) -> Client:
    site.has_bucket = False
    client, fs = fsspec(site, LOCAL_CLIENT), python(site).library

    def is_cached() -> bool:
        files = [each for each in fs.list_status(client.top, recursive=True) if not each.is_directory]
        if absent := [file.path for file in files if file.in_alluxio_percentage < 100]:
            client.library.cat(absent)
        return not absent

    wait_until(is_cached, TIMEOUT_S, "the data in the cache")
    return client


def read_parquet(site: Site, client: Client) -> int:
    return len(pandas.read_parquet(f"{client.top}/table", filesystem=client.library)) // TABLE_ROWS


def read_large(site: Site, client: Client) -> int:
    return drain(client.library.open(f"{client.top}/large")) // MB


def read_small(site: Site, client: Client) -> int:
    return sum(map(len, client.library.cat(client.library.find(f"{client.top}/small")).values())) // SMALL_BYTES


def read_ranges(site: Site, client: Client) -> int:
    chance, count = random.Random(3), site.scaled(2000)
    with client.library.open(f"{client.top}/large", cache_type="none") as file:
        for _ in range(count):
            file.seek(chance.randrange(file.size - RANGE_BYTES))
            assert len(file.read(RANGE_BYTES)) == RANGE_BYTES
    return count


FSSPEC_WAYS = {"disk": peers.DISK, "fsspec": Way("pyalluxio", filled_fsspec), "s3fs": Way("s3fs", peers.s3fs)}
FSSPEC_LOADS = {
    "parquet": (read_parquet, "{:,} Parquet files into pandas", "{:,.0f} files/s"),
    "large": (read_large, "a file of {:,} MB", "{:,.0f} MB/s"),
    "small": (read_small, "{:,} files of 10 kB", "{:,.0f} files/s"),
    "ranges": (read_ranges, "{:,} random reads of 64 kB", "{:,.0f}/s"),
}


@benchmark(FSSPEC_WAYS, loads=FSSPEC_LOADS, rounds=2)
def fsspec_reads(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """Cached data by fsspec on the worker's host, beside s3fs with a SeaweedFS; the best round."""
    site.once(write_mixed_data)
    read, title, form = FSSPEC_LOADS[load]
    cost = cost_of(partial(read, site, site.once(way.start)))
    site.require_same(load, cost.result)
    yield Cell(title.format(cost.result), way.title, cost.result / cost.wall_s, form, summary=max)
