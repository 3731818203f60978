"""Reads of parts of files cost the storage little more than their own bytes, at every interface, and only once."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import io
import mmap
import os
import random
import re
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import numpy as np
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from pyalluxio import AsyncFileSystem, FileSystem
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.client.read.read_ahead import RUNS_MAX
from pyalluxio.fsspec import AlluxioFileSystem
from tests.support.e2e import cluster, mounted, proxy
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.scale import IS_FULL
from tests.support.storage.generated_bucket import Folder, content, generated_bucket
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

MB = 1 << 20
COLUMNS, ROWS = ["c3", "c14"], 200_000
COLUMNS_BYTES = len(COLUMNS) * ROWS * 8
TABLE, MODEL = "/tables/t.parquet", "/bucket/models/d000/f000000"
# Like a safetensors file: a header, and then tensors that begin at no round offset.
HEADER_BYTES, LAYER_BYTES = 100_008, 18 * MB
MODEL_BYTES = HEADER_BYTES + 4 * LAYER_BYTES
LAYER_AT = HEADER_BYTES + LAYER_BYTES
LARGE, LARGE_BYTES, TENSOR_BYTES = "/bucket/large/d000/f000000", 140 * MB, 7 * MB
# Five layers of four tensors; a loader takes both in another order than the file has them.
TENSORS_AT = [(4 * layer + tensor) * TENSOR_BYTES for layer in (0, 1, 4, 2, 3) for tensor in (3, 2, 0, 1)]
BLOCKS = {"alluxio.user.block.size.bytes.default": "28MB"}

IN_MOUNT = pytest.param("mount", marks=mounted.needs_fuse)

Opener = Callable[..., Any]


class Site:
    """A cluster with a table in its root storage, and a model in a bucket."""

    def __init__(self, running: Cluster, fs: FileSystem, table: pa.Table) -> None:
        self.cluster = running
        self.fs = fs
        self.columns = table.select(COLUMNS)
        self.model = content(MODEL.removeprefix("/bucket/"), MODEL_BYTES)

    def fetched_by(self, work: Callable[[], object]) -> int:
        """Return the bytes that the worker takes from the storages for some work, also in the background."""
        before = self._metric("BytesReadPerUfs")
        work()
        wait_until(lambda: not self._metric("ActiveOperations"), 30, "the end of all reads")
        return self._metric("BytesReadPerUfs") - before

    def page_files(self) -> list[str]:
        return [file.name for file in self.cluster.tier.glob(".partial/*")]

    def free(self) -> None:
        def is_empty() -> bool:
            for path in (TABLE, MODEL, LARGE):
                self.fs.free(path)
            return not self.page_files() and not any(map(self.percentage, (TABLE, MODEL, LARGE)))

        wait_until(is_empty, 30, "an empty cache")

    def percentage(self, path: str) -> int:
        return int(self.fs.get_status(path).in_alluxio_percentage)

    def _metric(self, word: str) -> int:
        port = self.cluster.worker.properties["alluxio.worker.web.port"]
        with urllib.request.urlopen(f"http://{HOST}:{port}/metrics/prometheus/", timeout=30) as page:
            found = re.findall(rf"^\w*{word}\S* (\S+)$", page.read().decode(), re.MULTILINE)
        return round(sum(map(float, found)))


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    numbers = np.random.default_rng(44)
    table = pa.table({f"c{column}": numbers.random(ROWS) for column in range(20)})
    quick = {"alluxio.worker.block.heartbeat.interval": "50ms"}
    with (
        generated_bucket([Folder("models", 1, MODEL_BYTES), Folder("large", 1, LARGE_BYTES)]) as bucket,
        cluster.running(tmp_path_factory.mktemp("pages"), master=BLOCKS, worker=quick) as running,
        running.file_system() as fs,
    ):
        (running.ufs / "tables").mkdir()
        options = {"row_group_size": ROWS // 2, "use_dictionary": False, "compression": "none"}
        pq.write_table(table, running.ufs / TABLE[1:], **options)
        for_all = {"alluxio.underfs.s3.inherit.acl": "false", "alluxio.underfs.s3.default.mode": "0755"}
        fs.mount("/bucket", bucket.address, read_only=True, properties=bucket.options | for_all)
        assert (len(fs.get_status(MODEL).blocks), len(fs.get_status(TABLE).blocks)) == (3, 2)
        assert len(fs.get_status(LARGE).blocks) == 5
        yield Site(running, fs, table)


@pytest.fixture
def site(started: Site) -> Site:
    started.free()
    return started


@pytest.fixture(params=["python", "fsspec", IN_MOUNT])
def opener(request: pytest.FixtureRequest, site: Site) -> Iterator[Opener]:
    """Opens a file for reading; `read_type` as in the Python client."""
    if request.param == "python":
        yield lambda path, **options: site.fs.open(path, "rb", **options)
    elif request.param == "fsspec":
        yield AlluxioFileSystem(site.cluster.address, properties=site.cluster.client).open
    else:
        yield request.getfixturevalue("in_mount")


@pytest.fixture(scope="module")
def in_mount(started: Site, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Opener]:
    with mounted.host(tmp_path_factory.mktemp("host"), started.cluster.client) as host:
        options = {"CACHE": "ro", "NO_CACHE": "ro,alluxio.user.file.readtype.default=NO_CACHE"}
        options["remote"] = "ro,alluxio.user.short.circuit.enabled=false"
        folder_for = functools.cache(lambda read_type: host.mount(options[read_type]).here)

        def open_file(path: str, read_type: str = "CACHE") -> io.BufferedReader:
            file = mounted.open_as_advised(folder_for(read_type) / path[1:])
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # or the kernel would answer
            return file

        yield open_file


def test_parts_of_files_cost_their_own_bytes_once(site: Site, opener: Opener) -> None:
    def columns() -> None:
        with opener(TABLE) as file:
            assert pq.read_table(file, columns=COLUMNS).equals(site.columns)

    def header() -> None:
        with opener(MODEL) as file:
            assert file.read(8) + file.read(HEADER_BYTES - 8) == site.model[:HEADER_BYTES]

    def layer() -> None:
        with opener(MODEL) as file:
            file.seek(LAYER_AT)
            is_right = file.read(LAYER_BYTES) == site.model[LAYER_AT:][:LAYER_BYTES]
            assert is_right

    def seeks() -> None:
        with opener(MODEL, read_type="NO_CACHE") as file:
            for offset in range(777, MODEL_BYTES, 13 * MB):
                file.seek(offset)
                assert file.read(100) == site.model[offset : offset + 100]

    assert 500 <= site.fetched_by(seeks) <= 512 << 10 and not site.page_files()
    assert COLUMNS_BYTES <= site.fetched_by(columns) <= 1.5 * COLUMNS_BYTES
    assert HEADER_BYTES <= site.fetched_by(header) <= MB
    assert LAYER_BYTES <= site.fetched_by(layer) <= 1.5 * LAYER_BYTES
    assert site.fetched_by(lambda: (columns(), header(), layer())) == 0


@pytest.mark.parametrize("opener", ["python", *(["fsspec", IN_MOUNT] if IS_FULL else [])], indirect=True)
def test_a_whole_file_is_fetched_once_by_many_readers(site: Site, opener: Opener) -> None:
    """They read in steps of different sizes, so their requests overlap in every way."""

    def read(step_bytes: int) -> None:
        with opener(MODEL) as file:
            for offset in range(0, MODEL_BYTES, step_bytes):
                is_right = file.read(step_bytes) == site.model[offset : offset + step_bytes]
                assert is_right

    with ThreadPoolExecutor() as pool:
        assert site.fetched_by(lambda: list(pool.map(read, (700_000, 30 * MB)))) == MODEL_BYTES
    wait_until(lambda: all(block.locations for block in site.fs.get_status(MODEL).blocks), 30, "ordinary blocks")
    assert not site.page_files()


@pytest.mark.parametrize("read_type", ["CACHE", "NO_CACHE"] if IS_FULL else ["CACHE"])
def test_any_order_of_reads_returns_the_right_bytes(site: Site, read_type: str) -> None:
    """Seeks land before, in and between the ranges that are requested ahead, and in blocks that are whole by now."""
    seed = int(os.environ.get("SEED", random.getrandbits(32)))
    print(f"SEED={seed}")
    chance, model = random.Random(seed), site.model
    fsspec = AlluxioFileSystem(site.cluster.address, properties=site.cluster.client)
    for file in (site.fs.open(MODEL, "rb", read_type=read_type), fsspec.open(MODEL, read_type=read_type)):
        with file:
            at = 0
            for _ in range(60):
                if chance.random() < 0.25:
                    near = at + chance.choice([-1, 1, 1]) * chance.choice([10, 200_000, 3 * MB])
                    at = file.seek(chance.choice([max(0, near), max(0, near), 27 * MB, MODEL_BYTES - MB]))
                if chance.random() < 0.2:
                    data, expected = file.readline(), io.BytesIO(model[at : at + MB]).readline()
                else:
                    count = chance.choice([1, 5000, 200_000, MB + 1])
                    data, expected = file.read(count), model[at : at + count]
                is_right = data == expected
                assert is_right, at
                at += len(data)
    site.fetched_by(lambda: None)  # a close does not wait until the worker has seen its cancellations
    assert site.fetched_by(lambda: None) == 0, "closed files have no requests left"


async def test_runs_at_many_places_with_cancelled_reads(site: Site) -> None:
    """Threads fault at more places than there are streams, and some are killed. No stream may be mixed up or leak."""
    seed = int(os.environ.get("SEED", random.getrandbits(32)))
    print(f"SEED={seed}")
    chance, model = random.Random(seed), site.model
    remote = site.cluster.client | {"alluxio.user.short.circuit.enabled": "false"}

    async def read(file: AsyncFileReader, at: int, count: int) -> None:
        is_right = bytes(await file.pread_in_run(at, count)) == model[at : at + count]
        assert is_right, at

    async def thread(file: AsyncFileReader, at: int) -> None:
        for _ in range(3):
            reads = []
            for count in chance.choices([MB, MB, 4096, 300_000], k=2):
                reads.append(asyncio.create_task(read(file, at, count)))
                at += count
            if chance.random() < 0.3:
                for _ in range(chance.randrange(40)):
                    await asyncio.sleep(0)
                chance.choice(reads).cancel()
            await asyncio.wait(reads)
            await asyncio.gather(*(each for each in reads if not each.cancelled()))

    async with await AsyncFileSystem.connect(properties=remote) as fs:
        async with await fs.open_file(MODEL) as file:
            await file.pread(0, 28 * MB)  # the first block is cached
        async with await fs.open_file(MODEL) as file:
            starts = [0, 26 * MB + 1, MODEL_BYTES - MB, *(chance.randrange(40 * MB) for _ in range(RUNS_MAX))]
            await asyncio.gather(*(thread(file, at) for at in starts))
        await asyncio.to_thread(site.fetched_by, lambda: None)  # it waits for the end of all reads


@pytest.mark.full
@mounted.needs_fuse
def test_a_mapped_model(site: Site, in_mount: Opener) -> None:
    def load(*layers: int) -> None:
        with in_mount(MODEL) as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
            assert mapped[:HEADER_BYTES] == site.model[:HEADER_BYTES]
            os.pread(file.fileno(), 1, 4 * MB - 1)  # waits for the rest of that fault's reads
            for begin in (HEADER_BYTES + layer * LAYER_BYTES for layer in layers):
                is_right = mapped[begin : begin + LAYER_BYTES] == site.model[begin : begin + LAYER_BYTES]
                assert is_right

    header_bytes, layer_bytes = site.fetched_by(load), site.fetched_by(lambda: load(2))
    # The kernel reads 4 MB around a page fault, and the next 4 MB whenever the program enters a window. So it asks for
    # 2 MB before the layer and for 8 MB after it. The client adds nothing, and the worker rounds to its pages.
    assert header_bytes <= 4 * MB and LAYER_BYTES <= layer_bytes <= LAYER_BYTES + 10 * MB + (128 << 10)
    # A seek abandons the requests ahead, and with them a part of a page each.
    assert header_bytes + layer_bytes + site.fetched_by(lambda: load(3, 0, 2, 1)) <= 1.02 * MODEL_BYTES


@pytest.mark.full
@pytest.mark.parametrize("interface", [*(["python"] if IS_FULL else []), IN_MOUNT])
def test_a_model_in_the_order_of_its_layers(site: Site, interface: str, request: pytest.FixtureRequest) -> None:
    """Its loader jumps every few MB. It would wait for the bucket each time."""
    expected = memoryview(content(LARGE.removeprefix("/bucket/"), LARGE_BYTES))

    @contextlib.contextmanager
    def loader() -> Iterator[Callable[[int], bytes]]:
        if interface == "python":
            with site.fs.open_file(LARGE) as file:
                yield lambda at: file.pread(at, TENSOR_BYTES)
            return
        in_mount = request.getfixturevalue("in_mount")
        with in_mount(LARGE, "remote") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
            yield lambda at: mapped[at : at + TENSOR_BYTES]

    def load(read: Callable[[int], bytes], offsets: list[int]) -> None:
        for at in offsets:
            is_right = read(at) == bytes(expected[at : at + TENSOR_BYTES])
            assert is_right, at

    before = site._metric("BytesReadPerUfs")
    with loader() as read:
        load(read, TENSORS_AT[:9])
        # The kernel reads up to 8 MB after the first two layers, and 2 MB before the last tensor of the file.
        ahead_of = before + 9 * TENSOR_BYTES + 10 * MB
        wait_until(lambda: site._metric("BytesReadPerUfs") >= ahead_of + 8 * MB, 60, "a fetch ahead of the loader")
        assert site._metric("BytesReadPerUfs") - before <= 1.5 * (ahead_of - before)
        load(read, TENSORS_AT[9:])
    wait_until(lambda: all(block.locations for block in site.fs.get_status(LARGE).blocks), 60, "ordinary blocks")
    assert site.fetched_by(lambda: None) == 0
    assert LARGE_BYTES <= site._metric("BytesReadPerUfs") - before <= 1.02 * LARGE_BYTES
    if interface == "python":
        return
    sent_bytes, calls = site._metric("BytesReadRemote"), site._metric("BlocksReadRemote")
    with loader() as read:
        load(read, TENSORS_AT)
    assert site.fetched_by(lambda: None) == 0
    sent_bytes, calls = site._metric("BytesReadRemote") - sent_bytes, site._metric("BlocksReadRemote") - calls
    # Each of the kernel's requests for cached bytes is one hit, with nothing sent ahead.
    assert LARGE_BYTES <= sent_bytes <= 1.02 * LARGE_BYTES and calls <= LARGE_BYTES // MB + 2 * len(TENSORS_AT)


def test_polars_through_the_endpoint(site: Site, tmp_path: Path) -> None:
    key, secret = proxy.KEYS["root"]
    with proxy.running(tmp_path, site.cluster.client) as endpoint:
        options = {"aws_access_key_id": key, "aws_secret_access_key": secret, "aws_region": "us-east-1"}
        options |= {"aws_endpoint_url": endpoint.url, "aws_allow_http": "true"}

        def columns() -> None:
            frame = pl.scan_parquet(f"s3:/{TABLE}", storage_options=options).select(COLUMNS).collect()
            assert frame.to_arrow().equals(site.columns)

        assert COLUMNS_BYTES <= site.fetched_by(columns) <= 1.5 * COLUMNS_BYTES
        assert site.fetched_by(columns) == 0
        # A long range that crosses a block is fetched without any read-ahead beyond its last page.
        wanted = f"bytes={20 * MB}-{40 * MB - 1}"
        got = site.fetched_by(lambda: proxy.content(endpoint.s3(), "bucket", MODEL[len("/bucket/") :], Range=wanted))
        assert got == 20 * MB


def test_pages_are_shown_survive_a_kill_and_are_completed_by_a_load(site: Site) -> None:
    def half_a_block() -> None:
        with site.fs.open_file(MODEL) as file:
            is_right = file.pread(4 * MB, 12 * MB) == site.model[4 * MB : 16 * MB]
            assert is_right

    assert site.fetched_by(half_a_block) == 12 * MB
    wait_until(lambda: site.percentage(MODEL) == 16, 30, "the pages in the percentage")
    assert not any(block.locations for block in site.fs.get_status(MODEL).blocks)
    site.cluster.worker.kill()
    site.cluster.worker.start()
    wait_until(lambda: site.percentage(MODEL) == 16, 30, "the pages of the restarted worker")
    assert site.fetched_by(half_a_block) == 0
    port = site.cluster.master.properties["alluxio.master.web.port"]
    with urllib.request.urlopen(f"http://{HOST}:{port}/browse?path={MODEL}", timeout=30) as page:
        assert "0 of 3 blocks, and 12 MB of the others" in page.read().decode().replace("<wbr>", "")

    assert (
        site.fetched_by(lambda: site.cluster.alluxio("fs", "load", MODEL).check_returncode()) == MODEL_BYTES - 12 * MB
    )
    assert site.percentage(MODEL) == 100 and not site.page_files()


@pytest.mark.full
@pytest.mark.parametrize("interface", ["python", "fsspec"])
def test_parts_of_cached_blocks_count_as_little_more_than_their_bytes(site: Site, interface: str) -> None:
    """What a worker sends ahead in vain also counts as read, as a hit and as saved."""
    site.fs.read_bytes(TABLE)
    wait_until(lambda: site.percentage(TABLE) == 100, 30, "the table in the cache")
    remote = site.cluster.client | {"alluxio.user.short.circuit.enabled": "false"}
    before = site._metric("BytesReadRemote")
    with FileSystem(properties=remote) as fs:
        open_file = (
            fs.open if interface == "python" else AlluxioFileSystem(site.cluster.address, properties=remote).open
        )
        with open_file(TABLE, "rb") as file:
            assert pq.read_table(file, columns=COLUMNS).equals(site.columns)
    assert site.fetched_by(lambda: None) == 0
    assert COLUMNS_BYTES <= site._metric("BytesReadRemote") - before <= 1.5 * COLUMNS_BYTES


@pytest.mark.parametrize("end", ["deleted", "replaced"])
def test_pages_end_with_their_file(site: Site, end: str) -> None:
    """No block of such a file is in the journal, so its deletion names none."""
    stored = site.cluster.ufs / end
    stored.write_bytes(bytes(2 * MB))
    with site.fs.open_file(f"/{end}") as file:
        assert file.pread(MB, 10) == bytes(10)
    wait_until(lambda: site.percentage(f"/{end}") == 6, 30, "the page")
    if end == "deleted":
        site.fs.delete(f"/{end}")
    else:
        stored.write_bytes(b"new")
        assert site.fs.get_status(f"/{end}", sync_interval_ms=0).length == 3
    wait_until(lambda: not site.page_files(), 30, "the deletion of the page")
