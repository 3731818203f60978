"""The three charts of Performance: hits, misses and writes, beside the bucket alone and beside other caches."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import NamedTuple

from tests.support.waiting import wait_until

from bench import peers
from bench.charts import BLUE, GREY, ORANGE, Chart
from bench.interfaces import Client, drop_pages
from bench.loads import pass_costs
from bench.loads.pass_costs import Access, Pass, Settings, passes_of
from bench.loads.writes import touch_memory
from bench.runner import Cell, Way, benchmark
from bench.site import START_TIMEOUT_S, Site

HIT, MISS, WRITE = "Hit: reading again", "Miss: reading for the first time", "Write: until the bucket has it"
# By default rclone uploads after 5 s, four files at a time, and reads a file on one connection.
PARALLEL_RCLONE = (
    "--vfs-write-back=0s --transfers=16 --s3-upload-concurrency=16 --s3-chunk-size=8M "
    "--vfs-read-chunk-streams=16 --vfs-read-chunk-size=4M"
)


class Sizes(NamedTuple):
    """What `--set` changes, as in `pass_costs.Settings`."""

    files: int = 320
    large_mb: int = 256
    passes: int = 3
    workers: int = 2


def mounted_peer(title: str, start: Callable[[Site], Client]) -> Way:
    return Way(title, lambda site: pass_costs.by_mount(site, start(site), {}))


def titled(form: str, *names: str) -> dict[str, Way]:
    return {name: Way(form.format(pass_costs.WAYS[name].title), pass_costs.WAYS[name].start) for name in names}


OURS = titled("pyalluxio, {}", "python", "endpoint", "mount")
CACHES = {
    "rclone": mounted_peer("rclone mount, tuned", partial(peers.rclone, flags=PARALLEL_RCLONE)),
    "mountpoint": mounted_peer("Mountpoint", peers.mountpoint),
}
DIRECT = titled("no cache, {}", "obstore", "boto3")
COLOURS = {way.title: hue for ways, hue in ((OURS, BLUE), (CACHES, ORANGE), (DIRECT, GREY)) for way in ways.values()}
CHARTS = [Chart(name, table, COLOURS) for name, table in (("hit", HIT), ("miss", MISS), ("write", WRITE))]


def timed(site: Site, access: Access, threads: ThreadPoolExecutor, table: str, files: Mapping[str, bytes]) -> float:
    """Return the seconds until the reader or the bucket has all files."""
    if table == HIT and access.folder:  # hits of the page cache must not count as those of the cache
        drop_pages(access.folder / key for key in files)
    os.sync()
    if table != HIT:
        touch_memory(site, 2 * sum(map(len, files.values())))
    began_s = time.perf_counter()
    list(threads.map(access.write if table == WRITE else partial(pass_costs.read, access), files, files.values()))
    if table == WRITE:
        wait_until(lambda: files.keys() <= site.bucket.sizes().keys(), START_TIMEOUT_S, "all objects in the bucket")
    return time.perf_counter() - began_s


def column_of(each: Pass) -> str:
    return f"MB/s, a file of {each.units:,} MB" if each.title.startswith("MB") else "files/s, 100 kB each"


@benchmark(OURS | CACHES | DIRECT, settings=Sizes(), is_fresh=True, charts=CHARTS)
def rates(site: Site, way: Way, sizes: Sizes) -> Iterator[Cell]:
    """The rates of hits, first reads and writes through to the bucket, from another host.

    Small files are moved by 16 threads, in a shuffled order. A hit is the second read of a file.
    """
    settings = Settings(**sizes._asdict())
    reads, writes = (list(passes_of(site, load, settings)) for load in ("reads", "writes"))
    pass_costs.prepare(site, settings, reads, writes)
    access = way.start(site)
    pass_costs.make_folders(site, access, settings)
    steps = [(table, each) for each in reads for table in (MISS, HIT)] + [(WRITE, each) for each in writes]
    with ThreadPoolExecutor(settings.threads) as threads:
        for table, each in steps:
            if table != HIT or way not in DIRECT.values():  # without a cache, each read is like the first
                wall_s = timed(site, access, threads, table, files := each.files())
                pass_costs.until_resting(access.pids, 0)
            if table == WRITE:
                pass_costs.require_stored(files, site.bucket.checksums(list(files)))
            if each.units:
                cell = partial(Cell, way.title, column_of(each), each.units / wall_s, "{:,.0f}")
                yield from (cell(table), cell(f"{table}; slowest", min), cell(f"{table}; fastest", max))
