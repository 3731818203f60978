"""Writing: small objects, a checkpoint, and `cp` on a mounted folder."""

from __future__ import annotations

import io
import json
import os
import random
import shutil
import tempfile
import time
import uuid
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from statistics import fmean, median

from tests.support.waiting import wait_until

from pyalluxio.cli.bench.loads import MB
from pyalluxio.cli.bench.trial import REMOTE_CLIENT

from bench import peers
from bench.bucket import BUCKET
from bench.interfaces import (
    INTERFACES,
    LOCAL_CLIENT,
    WRITE_TYPE,
    Client,
    Properties,
    boto,
    drop_pages,
    mount,
    start_as_shipped,
)
from bench.meters import cost_of, in_threads, seconds
from bench.runner import Cell, Tables, Way, benchmark
from bench.site import TIMEOUT_S, Layout, Site, output_of

SMALL_BYTES, SHARDS = 4096, 8
WRITE_TYPES = {"CACHE_THROUGH": "written through", "ASYNC_THROUGH": "asynchronous"}


def until_stored(site: Site, sizes: dict[str, int]) -> None:
    wait_until(lambda: sizes.items() <= site.bucket.sizes().items(), TIMEOUT_S, "all objects in the bucket")


@benchmark({"direct": peers.DIRECT, **INTERFACES}, loads=WRITE_TYPES, rounds=3, settings=Layout())
def small_writes(site: Site, way: Way, load: str, layout: Layout) -> Iterator[Cell]:
    """Objects of 4 kB, one after the other into a new folder, and the requests until all are stored."""
    site.workers = layout.workers
    site.is_read_only = False
    if way is not peers.DIRECT:
        client = site.once(way.start, {**REMOTE_CLIENT, WRITE_TYPE: load, "alluxio.proxy.s3.writetype": load})
    elif load == "CACHE_THROUGH":
        client = site.once(way.start)
    else:
        return
    folder, cell = uuid.uuid4().hex[:8], partial(Cell, way.title, WRITE_TYPES[load])
    names = [f"{folder}/{number}" for number in range(site.scaled(30))]
    site.bucket.counts()
    for name in names:
        yield cell(1000 * seconds(client.write, name, os.urandom(SMALL_BYTES)), "{:.1f} ms")
    until_stored(site, dict.fromkeys(names, SMALL_BYTES))
    yield cell(site.bucket.counts()["requests"] / len(names), "{:.2f}", "requests for an object", fmean)


def uploader(site: Site) -> Client:
    upload = boto(site.bucket.endpoint).upload_fileobj
    return peers.DIRECT.start(site)._replace(write=lambda name, content: upload(io.BytesIO(content), BUCKET, name))


def write_synced(folder: Path, name: str, content: bytes) -> None:
    with (folder / name).open("wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())


def touch_memory(site: Site, size_bytes: int) -> None:
    """Use page cache and free it again: a virtual machine takes five times as long for pages that were long unused."""
    with tempfile.TemporaryFile(dir=site.new_folder()) as file:
        file.truncate(size_bytes)
        while file.read(MB):
            pass


def shipped_mount(site: Site, properties: Properties = REMOTE_CLIENT, options: str = "rw") -> Client:
    start_as_shipped(site)
    return mount(site, properties, options)


CHECKPOINT_WAYS = {
    "disk": peers.DISK,
    "local": Way("mount on a worker's host", partial(shipped_mount, properties=LOCAL_CLIENT)),
    "mount": Way("mount on another host", shipped_mount),
    "unstaged": Way(
        "mount on another host, with `staging_size=0,direct_io`",
        partial(shipped_mount, options="staging_size=0,direct_io"),
    ),
    "rclone": Way("rclone", peers.rclone),
    "direct": Way("boto3, straight to the final keys", uploader),
}
CONTINUES, STORED, FINAL = "the job continues after", "the bucket has it after", "written to its final name"


def against_peers(tables: Tables) -> Iterator[Cell]:
    for table in ("", FINAL):
        rows = tables.values(table)
        for column, peer, heading in ((CONTINUES, "rclone", "job / rclone"), (STORED, "direct", "bucket / boto3")):
            base = rows.get(CHECKPOINT_WAYS[peer].title, {}).get(column)
            for title, cells in rows.items():
                if base and column in cells:
                    yield Cell(title, heading, median(cells[column]) / median(base), "{:.2f}", table)


@benchmark(
    CHECKPOINT_WAYS, loads=("written", "stored", "final"), is_fresh=True, derive=against_peers, settings=Layout()
)
def checkpoint(site: Site, way: Way, load: str, layout: Layout) -> Iterator[Cell]:
    """A checkpoint of 1 GB, written as 8 shards at once and an index, and the rename of its folder.

    Mounts have the write type ASYNC_THROUGH. The load `stored` also waits for the bucket. So does `final`, which
    writes to the final folder, without a rename.
    """
    site.workers = layout.workers
    shards = {f"shard-{number}": random.randbytes(site.scaled(MB)) * (1024 // SHARDS) for number in range(SHARDS)}
    index = json.dumps(list(shards)).encode()
    site.is_read_only, site.cache_bytes = False, site.scaled(8192, 1024) * MB
    client = way.start(site)
    write = partial(write_synced, client.folder) if client.folder else client.write
    folder = "step.tmp" if client.folder and load != "final" else "step"
    cell = partial(Cell, way.title, table=FINAL if load == "final" else "")

    def save() -> None:
        if client.folder:
            (client.folder / folder).mkdir()
        in_threads(SHARDS, lambda name: write(f"{folder}/{name}", shards[name]), shards)
        write(f"{folder}/index.json", index)
        if folder != "step":
            (client.folder / folder).rename(client.folder / "step")

    touch_memory(site, site.scaled(4096) * MB)
    began_s, cost = time.perf_counter(), cost_of(save, client.pids)
    yield cell(CONTINUES, cost.wall_s)
    for role, cpu_s in cost.cpu_s.items():
        yield Cell(way.title, role, cpu_s, table="CPU time until then" + (f", {FINAL}" if load == "final" else ""))
    if load != "written" and way is not peers.DISK:
        until_stored(site, {f"step/{name}": len(content) for name, content in {**shards, "index.json": index}.items()})
        yield cell(STORED, time.perf_counter() - began_s)


def write_originals(site: Site) -> dict[Path, str]:
    folder, size_mb, count = site.new_folder(), site.scaled(1024), site.scaled(1000)
    with (folder / "large").open("wb") as file:
        file.writelines(random.randbytes(MB) for _ in range(size_mb))
    (folder / "small").mkdir()
    for number in range(count):
        (folder / f"small/{number}").write_bytes(random.randbytes(SMALL_BYTES))
    return {folder / "large": f"{size_mb:,} MB", folder / "small": f"{count:,} files of 4 kB"}


MOUNTS = {"official": Way("official", peers.official_mount), "ours": Way("pyalluxio", mount)}


@benchmark(MOUNTS, rounds=3, warms_up=True)
def cp(site: Site, way: Way) -> Iterator[Cell]:
    """`cp` on each cluster's own mount, on the worker's host.

    MUST_CACHE keeps uploads out of the later steps. Files are dropped from the page cache before they are read.
    """
    site.has_bucket = False
    (top := site.once(way.start, {WRITE_TYPE: "MUST_CACHE"}).folder / str(site.round)).mkdir()

    def copy(title: str, source: Path, target: Path) -> Cell:
        drop_pages(top.rglob("*"))
        return Cell(title, way.title, seconds(output_of, "cp", "-r", source, target))

    for original, title in site.once(write_originals).items():
        inside, outside = top / original.name, original.with_name("copy")
        yield copy(f"{title} into the mount", original, inside)
        if original.is_file():
            yield copy(f"{title} to `/dev/null`", inside, Path(os.devnull))
        yield copy(f"{title} to the local disk", inside, outside)
        output_of("diff", "-r", original, outside)
        output_of("rm", "-r", outside)
    shutil.rmtree(top)
