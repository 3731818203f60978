"""Three whole jobs, with and without the cache."""

from __future__ import annotations

import io
import zlib
from collections.abc import Callable, Iterator
from functools import partial
from random import Random
from statistics import median
from typing import NamedTuple

import numpy
import pandas
import safetensors.numpy
from obstore.store import S3Store

from bench.bucket import BUCKET, KEY_ID, REGION, SECRET
from bench.interfaces import Client, boto, fsspec, python
from bench.meters import cost_of, in_threads
from bench.peers import DIRECT
from bench.runner import Cell, Tables, Way, benchmark
from bench.site import Layout, Site

PART_BYTES, COLUMNS, QUERIED = 16_000_000, 40, ["group", "c7", "c19", "c33"]
SHARDS, TENSORS = 4, 32
OTHER_FILE = "other/file.parquet"
DIRECTLY, FIRST_TIME, CACHED = "directly from the bucket", "first time through the cache", "from the cache"


class Readers(NamedTuple):
    """The library that a program would choose for each kind of file."""

    small: Callable[[str], bytes]
    large: Callable[[str], bytes]
    table: Callable[[str, list[str]], pandas.DataFrame]


# Its title, and a function whose small result depends on what it has read.
Job = tuple[str, Callable[[Readers], object]]


def epoch(site: Site) -> Job:
    numbers, chance = numpy.random.default_rng(1), Random(1)
    names = [f"samples/{number % 20:02}/{number:06}" for number in range(site.scaled(2000))]
    for name in names:
        site.new_file(name).write_bytes(numbers.bytes(100_000))

    def run(read: Readers) -> object:
        return sum(in_threads(16, lambda name: zlib.crc32(read.small(name)), chance.sample(names, len(names))))

    return f"epoch over {len(names):,} files of 100 kB", run


def query(site: Site) -> Job:
    numbers, parts, rows = numpy.random.default_rng(2), site.scaled(32), PART_BYTES // COLUMNS // 8
    for part in range(parts):
        table = pandas.DataFrame({f"c{column}": numbers.random(rows) for column in range(1, COLUMNS)})
        table["group"] = numbers.integers(100, size=rows)
        table.to_parquet(site.new_file(f"table/{part:03}.parquet"), use_dictionary=["group"])
    title = f"query of {len(QUERIED)} of {COLUMNS} columns in {parts * PART_BYTES / 1e6:,.0f} MB of Parquet"
    return title, lambda read: read.table("table", QUERIED).groupby("group").sum().to_dict()


def model(site: Site) -> Job:
    numbers, weights = numpy.random.default_rng(3), site.scaled(10**9 // SHARDS // TENSORS // 4)
    names = [f"model/{shard}.safetensors" for shard in range(SHARDS)]
    for name in names:
        tensors = {f"{name}/{number}": numbers.random(weights, numpy.float32) for number in range(TENSORS)}
        safetensors.numpy.save_file(tensors, site.new_file(name))

    def run(read: Readers) -> object:
        shards = [safetensors.numpy.load(read.large(name)) for name in names]
        return {name: tensor[::1024].sum() for shard in shards for name, tensor in shard.items()}

    return f"loading a model of {site.scale:g} GB", run


def read_table(client: Client, name: str, columns: list[str]) -> pandas.DataFrame:
    return pandas.read_parquet(f"{client.top}/{name}", columns=columns, filesystem=client.library)


def direct(site: Site) -> Readers:
    url, keys = site.bucket.endpoint, {"access_key_id": KEY_ID, "secret_access_key": SECRET}
    store, s3 = S3Store(BUCKET, endpoint=url, region=REGION, client_options={"allow_http": True}, **keys), boto(url)

    def download(name: str) -> bytes:
        s3.download_fileobj(BUCKET, name, buffer := io.BytesIO())
        return buffer.getvalue()

    return Readers(lambda name: store.get(name).bytes().to_bytes(), download, partial(read_table, DIRECT.start(site)))


def on_disk(site: Site) -> Readers:
    """The files are in the page cache, so this is the time of the job's own work."""

    def read(name: str) -> bytes:
        return (site.data / name).read_bytes()

    return Readers(read, read, lambda name, columns: pandas.read_parquet(site.data / name, columns=columns))


def cached(site: Site) -> Readers:
    read = python(site).read
    return Readers(read, read, partial(read_table, fsspec(site)))


def speed_ups(tables: Tables) -> Iterator[Cell]:
    for job, times_s in tables.values("job").items():
        if {DIRECTLY, CACHED} <= times_s.keys():
            yield Cell(job, "times as fast", median(times_s[DIRECTLY]) / median(times_s[CACHED]), "{:.1f}", "job")


JOBS = {job.__name__: job for job in (epoch, query, model)}
WAYS = {"direct": Way(DIRECTLY, direct), "cache": Way(CACHED, cached), "disk": Way("from a local disk", on_disk)}


@benchmark(WAYS, loads=JOBS, rounds=3, is_fresh=True, derive=speed_ups, settings=Layout())
def jobs(site: Site, way: Way, load: str, layout: Layout) -> Iterator[Cell]:
    """What the cache saves an epoch, a query, and the loading of a model.

    Each run has a new client, which has loaded its libraries and is connected.
    """
    site.workers = layout.workers
    title, run = JOBS[load](site)
    pandas.DataFrame({"id": [1]}).to_parquet(site.new_file(OTHER_FILE))
    for column in (FIRST_TIME, CACHED) if way.start is cached else (way.title,):
        read = way.start(site)
        read.small(OTHER_FILE)
        read.large(OTHER_FILE)
        read.table(OTHER_FILE, ["id"])
        cost = cost_of(partial(run, read))
        site.require_same(load, cost.result)
        yield Cell(title, column, cost.wall_s, table="job")
