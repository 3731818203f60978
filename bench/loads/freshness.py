"""What it costs to keep up with a bucket that other programs may change."""

from __future__ import annotations

import gc
import os
import random
import time
from collections.abc import Iterator
from functools import partial
from typing import Any

import uvloop
from tests.support.master.master_harness import Disk

from pyalluxio.cli.bench.loads import MB
from pyalluxio.cli.cluster.process_run import GC_THRESHOLD
from pyalluxio.master.metastore.store import LmdbStore

from bench.bucket import BUCKET, DELAY_S
from bench.interfaces import LOCAL_CLIENT, Client, boto, python
from bench.meters import cost_of, in_threads, memory_bytes
from bench.runner import Cell, Way, benchmark
from bench.site import Site

THREADS = 4


def immutable(site: Site) -> Client:
    setting = "alluxio.underfs.metadata.max.age=immutable"
    done = site.cluster.alluxio("fsadmin", "pathConf", "add", "--property", setting, f"/{BUCKET}")
    assert done.returncode == 0, done.stderr
    return python(site, LOCAL_CLIENT)


AGES = {
    "default": Way("default age", partial(python, properties=LOCAL_CLIENT)),
    "immutable": Way("`immutable`", immutable),
}


@benchmark(AGES, is_fresh=True)
def max_age(site: Site, way: Way) -> Iterator[Cell]:
    """Shuffled epochs over 100,000 cached files for 70 s; a page of a listing takes the bucket 100 ms."""
    names = [f"train/d{number // 100:03}/f{number:06}" for number in range(site.scaled(100_000, THREADS))]
    site.bucket.generate(names, 1024)
    site.bucket.set_delays(DELAY_S, 0.1)
    client, duration_s = way.start(site), site.scaled(70)
    list_tree = partial(client.library.list_status, f"{client.top}/train", recursive=True)
    list_tree()
    in_threads(32, lambda name: len(client.read(name)), names)
    list_tree()
    site.bucket.counts()
    end_s = time.monotonic() + duration_s

    def read_share(first: int) -> int:
        share, count = names[first::THREADS], 0
        while time.monotonic() < end_s:
            if count % len(share) == 0:
                random.shuffle(share)
            client.read(share[count % len(share)])
            count += 1
        return count

    cost = cost_of(lambda: sum(in_threads(THREADS, read_share, range(THREADS))), client.pids)
    per_minute = site.bucket.counts()["requests"] * 60 / duration_s
    yield Cell(way.title, "rate", cost.result / duration_s, "{:,.0f} files/s")
    yield Cell(way.title, "the master's CPU time for a file", 1e6 * cost.cpu_s["master"] / cost.result, "{:,.0f} us")
    yield Cell(way.title, "requests a minute for 500 files", per_minute * 500 / len(names), "{:.2f}")


class CountingLog(list[Any]):
    """A journal in memory that forgets its entries, since a real one has them on disk."""

    def append(self, entry: Any) -> None:
        super().append(None)


async def compare_thrice(site: Site, keys: list[str]) -> list[Cell]:
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLD)  # as in a master's process
    root = {"alluxio.master.mount.table.root.ufs": f"s3://{BUCKET}/tables"}
    disk, cells = Disk(LmdbStore(site.new_folder()), **root, **site.bucket.options), []
    disk.log = CountingLog()
    steps = {"first comparison": [], "without changes": [], "with a thousandth replaced": keys[::1000]}
    async with disk.master() as harness:
        idle_bytes = memory_bytes(os.getpid(), "RssAnon")
        for title, replaced in steps.items():
            site.bucket.generate(replaced, MB)
            began_s, cursor, change_count, peak_bytes = time.perf_counter(), "", 0, 0
            while cursor is not None:
                portion = await harness.master.metadata.path_sync.sync_some("/", cursor)
                cursor, change_count = portion.cursor, change_count + portion.change_count
                peak_bytes = max(peak_bytes, memory_bytes(os.getpid(), "RssAnon"))
            cells.append(Cell(title, "time", time.perf_counter() - began_s))
            cells.append(Cell(title, "changes", change_count, "{:,.0f}"))
            cells.append(Cell(title, "additional memory", (peak_bytes - idle_bytes) / MB, "{:.0f} MB"))
    return cells


def list_with_boto(site: Site, keys: list[str]) -> list[Cell]:
    pages = boto(site.bucket.endpoint).get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
    cost = cost_of(lambda: sum(len(page["Contents"]) for page in pages))
    assert cost.result == len(keys)
    return [Cell("a listing by boto3", "time", cost.wall_s)]


LISTERS = {
    "ours": Way("pyalluxio", lambda site, keys: uvloop.run(compare_thrice(site, keys))),
    "direct": Way("boto3", list_with_boto),
}


@benchmark(LISTERS, is_fresh=True)
def sync(site: Site, way: Way) -> Iterator[Cell]:
    """The comparison of a bucket with a million objects, beside a listing by boto3.

    The bucket answers without delay. The master runs in this process on a real LMDB, and commits in memory.
    """
    keys = [f"tables/{number // 1000:05}/part-{number % 1000:05}.parquet" for number in range(site.scaled(10**6))]
    site.bucket.generate(keys, MB)
    site.bucket.set_delays(0, 0)
    yield from way.start(site, keys)
