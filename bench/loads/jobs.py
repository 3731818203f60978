"""Four whole jobs, with and without the cache."""

from __future__ import annotations

import io
import os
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

from bench.bucket import BUCKET, KEY_ID, REGION, SECRET, seeded_content
from bench.interfaces import Client, boto, fsspec, python, start_as_shipped
from bench.loads.pass_costs import WRITING_THROUGH, require_stored
from bench.loads.writes import touch_memory, uploader
from bench.meters import cost_of, in_threads
from bench.runner import Cell, Tables, Way, benchmark
from bench.site import Layout, Site

PART_BYTES, COLUMNS, QUERIED = 16_000_000, 40, ["group", "c7", "c19", "c33"]
SHARDS, TENSORS = 4, 32
OTHER_FILE = "other/file.parquet"
OTHER_SMALL, OTHER_LARGE = [f"other/{number}" for number in range(32)], ["other/a", "other/b", "other/c"]
DIRECTLY, FIRST_TIME, CACHED = "directly from the bucket", "first time through the cache", "from the cache"


class Libraries(NamedTuple):
    """The library that a program would choose for each kind of file."""

    small: Callable[[str], bytes]
    large: Callable[[str], bytes]
    table: Callable[[str, list[str]], pandas.DataFrame]
    write: Callable[[str, bytes], object]


class Job(NamedTuple):
    """The small result of `run` depends on what it has read. When it returns, the bucket has the files `written`."""

    title: str
    run: Callable[[Libraries], object]
    written: dict[str, bytes] | None = None


def epoch(site: Site) -> Job:
    numbers, chance = numpy.random.default_rng(1), Random(1)
    names = [f"samples/{number % 20:02}/{number:06}" for number in range(site.scaled(2000))]
    for name in names:
        site.new_file(name).write_bytes(numbers.bytes(100_000))

    def run(read: Libraries) -> object:
        return sum(in_threads(16, lambda name: zlib.crc32(read.small(name)), chance.sample(names, len(names))))

    return Job(f"epoch over {len(names):,} files of 100 kB", run)


def query(site: Site) -> Job:
    numbers, parts, rows = numpy.random.default_rng(2), site.scaled(32), PART_BYTES // COLUMNS // 8
    for part in range(parts):
        table = pandas.DataFrame({f"c{column}": numbers.random(rows) for column in range(1, COLUMNS)})
        table["group"] = numbers.integers(100, size=rows)
        table.to_parquet(site.new_file(f"table/{part:03}.parquet"), use_dictionary=["group"])
    title = f"query of {len(QUERIED)} of {COLUMNS} columns in {parts * PART_BYTES / 1e6:,.0f} MB of Parquet"
    return Job(title, lambda read: read.table("table", QUERIED).groupby("group").sum().to_dict())


def model(site: Site) -> Job:
    numbers, weights = numpy.random.default_rng(3), site.scaled(10**9 // SHARDS // TENSORS // 4)
    names = [f"model/{shard}.safetensors" for shard in range(SHARDS)]
    for name in names:
        tensors = {f"{name}/{number}": numbers.random(weights, numpy.float32) for number in range(TENSORS)}
        safetensors.numpy.save_file(tensors, site.new_file(name))

    def run(read: Libraries) -> object:
        shards = [safetensors.numpy.load(read.large(name)) for name in names]
        return {name: tensor[::1024].sum() for shard in shards for name, tensor in shard.items()}

    return Job(f"loading a model of {site.scale:g} GB", run)


def save(site: Site) -> Job:
    site.is_read_only, site.keeps_uploads = False, False
    shards = {f"other/{shard}.bin": seeded_content(shard, site.scaled(10**9 // SHARDS)) for shard in range(SHARDS)}

    def run(use: Libraries) -> None:
        for name, content in shards.items():
            use.write(name, content)

    return Job(f"saving a model of {site.scale:g} GB", run, shards)


def read_table(client: Client, name: str, columns: list[str]) -> pandas.DataFrame:
    return pandas.read_parquet(f"{client.top}/{name}", columns=columns, filesystem=client.library)


def direct(site: Site) -> Libraries:
    url, keys = site.bucket.endpoint, {"access_key_id": KEY_ID, "secret_access_key": SECRET}
    store, s3 = S3Store(BUCKET, endpoint=url, region=REGION, client_options={"allow_http": True}, **keys), boto(url)

    def download(name: str) -> bytes:
        s3.download_fileobj(BUCKET, name, buffer := io.BytesIO())
        return buffer.getvalue()

    client = uploader(site)
    return Libraries(
        lambda name: store.get(name).bytes().to_bytes(), download, partial(read_table, client), client.write
    )


def on_disk(site: Site) -> Libraries:
    """The files are in the page cache, so this is the time of the job's own work."""

    def read(name: str) -> bytes:
        return (site.data / name).read_bytes()

    def table(name: str, columns: list[str]) -> pandas.DataFrame:
        return pandas.read_parquet(site.data / name, columns=columns)

    return Libraries(read, read, table, lambda name, content: site.new_file(name).write_bytes(content))


def cached(site: Site) -> Libraries:
    start_as_shipped(site)
    client = python(site, WRITING_THROUGH)
    return Libraries(client.read, client.read, partial(read_table, fsspec(site)), client.write)


def speed_ups(tables: Tables) -> Iterator[Cell]:
    for job, times_s in tables.values("job").items():
        if {DIRECTLY, CACHED} <= times_s.keys():
            yield Cell(job, "times as fast", median(times_s[DIRECTLY]) / median(times_s[CACHED]), "{:.1f}", "job")


JOBS = {job.__name__: job for job in (epoch, query, model, save)}
WAYS = {"direct": Way(DIRECTLY, direct), "cache": Way(CACHED, cached), "disk": Way("from a local disk", on_disk)}


@benchmark(WAYS, loads=JOBS, rounds=3, is_fresh=True, derive=speed_ups, settings=Layout())
def jobs(site: Site, way: Way, load: str, layout: Layout) -> Iterator[Cell]:
    """What the cache saves an epoch, a query, and the loading of a model, and what it adds to saving one.

    Each run has a new client. It first uses other files, so that it and the servers have their libraries and
    connections, as in a cache that has been running.
    """
    site.workers = layout.workers
    title, run, written = JOBS[load](site)
    pandas.DataFrame({"id": [1]}).to_parquet(site.new_file(OTHER_FILE))
    for name in OTHER_SMALL + OTHER_LARGE:
        site.new_file(name).write_bytes(bytes(site.scaled(2 * PART_BYTES) if name in OTHER_LARGE else 1))
    for column in (FIRST_TIME, CACHED) if way.start is cached else (way.title,):
        read = way.start(site)
        in_threads(16, read.small, OTHER_SMALL)
        in_threads(1, read.large, OTHER_LARGE)
        if written:
            in_threads(1, lambda name, use=read: use.write(f"{name}.new", bytes(2 * PART_BYTES)), OTHER_LARGE)
        read.table(OTHER_FILE, ["id"])
        os.sync()
        if load in ("model", "save"):
            touch_memory(site, site.scaled(2 * 10**9))
        cost = cost_of(partial(run, read))
        site.require_same(load, cost.result)
        yield Cell(title, column, cost.wall_s, table="job")
        if written and way.start is not on_disk:
            require_stored(written, site.bucket.checksums(list(written)))
            return  # a write has no later, cached run
