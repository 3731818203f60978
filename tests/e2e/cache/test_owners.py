"""A cluster fetches each byte once, whoever reads it, and makes further replicas only where they help.

The tests share one cluster, and the last ones change it.
"""

from __future__ import annotations

import asyncio
import json
import random
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.client.file_info import BlockInfo
from pyalluxio.client.official_hashes import by_hash
from pyalluxio.client.ownership import ranked
from pyalluxio.client.read.block_reader import UfsBlock
from pyalluxio.wire.blocks.small_blocks import WORKER
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.methods import method
from tests.peer import official
from tests.support.e2e.cluster import HOST, Cluster, running
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("patient")]
needs_java = pytest.mark.skipif(official.jars() is None, reason=official.why_missing())

BLOCK = 256 << 10
ELSEWHERE = "client.invalid"


def add_worker(cluster: Cluster) -> None:
    node = f"node{len(cluster.workers)}"
    cluster.add_worker({"alluxio.locality.node": node, "alluxio.worker.block.hot.read.rate": "2MB"})


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    master = {"alluxio.user.block.size.bytes.default": str(BLOCK), "alluxio.master.worker.connect.wait.time": "1s"}
    with running(tmp_path_factory.mktemp("cluster"), workers=0, master=master) as started:
        for _ in range(3):
            add_worker(started)
        yield started


@pytest.fixture
def fs(cluster: Cluster) -> Iterator[FileSystem]:
    with cluster.file_system(user_hostname=ELSEWHERE) as client:
        yield client


def stored(cluster: Cluster, path: str, block_count: int) -> bytes:
    data = random.Random(path).randbytes(block_count * BLOCK)
    (cluster.ufs / path.lstrip("/")).write_bytes(data)
    return data


def fetched_bytes(cluster: Cluster) -> int:
    """Return how much the running workers have read from the storage so far."""
    total = 0
    for port in (one.properties["alluxio.worker.web.port"] for one in cluster.workers if one.is_running):
        with urllib.request.urlopen(f"http://{HOST}:{port}/metrics/json/", timeout=30) as reply:
            counters = json.load(reply)["counters"]
        total += sum(each["count"] for key, each in counters.items() if key.startswith("Worker.BytesReadPerUfs"))
    return total


def holders(fs: FileSystem, path: str) -> list[set[int]]:
    """Return the ports of the workers that have each block."""
    return [{place.address.rpc_port for place in block.locations} for block in fs.get_status(path).blocks]


def first_ranks(fs: FileSystem, path: str, count: int = 1) -> list[set[int]]:
    """Return the ports of the first workers in each block's order."""
    workers = fs.workers()
    return [{one.address.rpc_port for one in ranked(block, workers)[:count]} for block in fs.get_status(path).block_ids]


def wait_for_holders(fs: FileSystem, path: str, expected: list[set[int]]) -> None:
    wait_until(lambda: holders(fs, path) == expected, what=f"{path} being on the workers {expected}")


def official_copy(cluster: Cluster, path: str, folder: Path) -> bytes:
    """Return a file as the official client reads it, with the masters' defaults."""
    properties = {**cluster.client, "alluxio.user.hostname": ELSEWHERE, "alluxio.user.short.circuit.enabled": "false"}
    official.run(folder, properties, official.SHELL, "copyToLocal", path, str(folder / "copy"))
    return (folder / "copy").read_bytes()


def test_a_crowd_of_readers_and_a_load_fetch_each_byte_once(cluster: Cluster, fs: FileSystem) -> None:
    data, before = stored(cluster, "/model", 24), fetched_bytes(cluster)

    def read(_: int) -> bytes:
        with cluster.file_system(user_hostname=ELSEWHERE) as client:
            return client.read_bytes("/model")

    fs.submit_load("/model")
    with ThreadPoolExecutor(8) as pool:
        assert all(content == data for content in pool.map(read, range(8)))
    wait_for_holders(fs, "/model", first_ranks(fs, "/model"))
    assert fetched_bytes(cluster) - before == len(data)


def test_a_job_on_a_workers_host_gets_replicas_from_the_owners(cluster: Cluster, fs: FileSystem) -> None:
    """At once, if its user has set that. And it writes to that worker."""
    data, before = stored(cluster, "/near", 12), fetched_bytes(cluster)
    near = int(cluster.worker.properties["alluxio.worker.rpc.port"])
    with cluster.file_system(user_hostname="node0", user_file_passive_cache_enabled="true") as job:
        assert job.read_bytes("/near") == data
        job.write_bytes("/written", data, write_type="MUST_CACHE")
    wait_for_holders(fs, "/near", [ports | {near} for ports in first_ranks(fs, "/near")])
    assert fetched_bytes(cluster) - before == len(data)
    assert holders(fs, "/written") == [{near}] * 12

    async def evict(block_id: int) -> None:
        channel = Channel(f"{HOST}:{near}", ChannelOptions())
        await channel.unary(method(WORKER, "RemoveBlock"), pb.RemoveBlockRequest(block_id=block_id), 30)
        await channel.close()

    # A reader that still expects the spare replicas gets their bytes from the owners.
    streaming = cluster.file_system(user_hostname="node0", user_short_circuit_enabled="false")
    with streaming, streaming.open_file("/near") as opened:
        for block_id, owners in zip(opened.status.block_ids, first_ranks(fs, "/near"), strict=True):
            if near not in owners:
                asyncio.run(evict(block_id))
        assert opened.read() == data
    assert fetched_bytes(cluster) - before == len(data)


def test_only_what_a_host_reads_again_and_again_is_copied_to_it(tmp_path: Path) -> None:
    """Each load of a model is a new process. A copy of every sample made an epoch ten times as dear."""
    with running(tmp_path, workers=0) as site:
        for node in ("near", "far"):
            site.add_worker({"alluxio.locality.node": node, "alluxio.worker.block.hot.read.rate": "0"})

        def read(paths: list[str], **settings: str) -> None:
            with site.file_system(user_hostname="near", **settings) as job:
                assert all(job.read_bytes(path) == files[path] for path in paths)

        with site.file_system(user_hostname="far") as far:
            wait_until(lambda: len(far.workers()) == 2)
            small = [f"/small{number}" for number in range(6)]  # their paths belong to either worker
            files = dict.fromkeys(("/model", "/shard"), bytes(16 << 20)) | dict.fromkeys(small, bytes(1 << 20))
            for path, content in files.items():
                far.write_bytes(path, content, write_type="MUST_CACHE")
            read(["/shard", "/model", *small] * 2)
            read(["/shard"] * 2, user_file_passive_cache_enabled="false")
            read(["/model"])
            wait_until(lambda: len(holders(far, "/model")[0]) == 2, what="a copy of the model")
            assert [path for path in files if len(holders(far, path)[0]) == 2] == ["/model"]
            wait_until(lambda: read(small * 35) or all(len(holders(far, path)[0]) == 2 for path in small), 120)


def test_a_hot_block_gets_a_replica_from_its_holder(cluster: Cluster, fs: FileSystem) -> None:
    """Unless its file allows only one."""
    files, before = {path: stored(cluster, path, 1) for path in ("/single", "/hot")}, fetched_bytes(cluster)
    fs.open_file("/single").close()
    fs.set_attribute("/single", replication_max=1)
    for _ in range(100):  # twice what is hot, since a period may end meanwhile
        assert all(fs.read_bytes(path) == data for path, data in files.items())
    (second,) = first_ranks(fs, "/hot", 2)
    wait_until(lambda: second <= holders(fs, "/hot")[0], what="the second worker having a replica")
    assert holders(fs, "/single") == first_ranks(fs, "/single")
    assert fetched_bytes(cluster) - before == 2 * BLOCK


def test_the_worker_that_official_clients_ask_relays_from_the_owner(cluster: Cluster, fs: FileSystem) -> None:
    """They also ask it to cache a block that they have read in part."""
    data, before = stored(cluster, "/relayed", 16), fetched_bytes(cluster)
    with fs.open_file("/relayed") as opened:
        status, workers = opened.status, fs.workers()

    async def read(block: BlockInfo, length: int) -> None:
        (asked,) = (one.address for one in by_hash(block.block_id, BLOCK, workers))
        ufs = UfsBlock(status.ufs_path, block.offset, BLOCK, status.mount_id, no_cache=False).message()
        request = pb.ReadRequest(block_id=block.block_id, length=length, open_ufs_block_options=ufs)
        cache = pb.CacheRequest(block_id=block.block_id, length=BLOCK, open_ufs_block_options=ufs)
        cache.source_host, cache.source_port = asked.host, asked.data_port
        setattr(cache, "async", True)
        channel = Channel(asked.target, ChannelOptions())
        try:
            stream, received = await channel.stream(method(WORKER, "ReadBlock"), 30), b""
            await stream.write(request)
            while (response := await stream.read()) is not None:
                received += response.chunk.data
            assert received == data[block.offset : block.offset + length]
            await channel.unary(method(WORKER, "Cache"), cache, 30)
        finally:
            await channel.close()

    for number, block in enumerate(status.blocks):
        asyncio.run(read(block, BLOCK if number % 2 else 100))
    wait_for_holders(fs, "/relayed", first_ranks(fs, "/relayed"))
    assert fetched_bytes(cluster) - before == len(data)


@needs_java
@pytest.mark.full
def test_official_clients_read_through_the_owners(cluster: Cluster, fs: FileSystem, tmp_path: Path) -> None:
    """A Python reader that has seen the file as cold finds the blocks where it would have put them."""
    data, before = stored(cluster, "/shared", 24), fetched_bytes(cluster)
    with fs.open_file("/shared") as opened:
        assert official_copy(cluster, "/shared", tmp_path) == data
        assert opened.read() == data
    wait_for_holders(fs, "/shared", first_ranks(fs, "/shared"))
    assert fetched_bytes(cluster) - before == len(data)


@pytest.mark.full
def test_a_further_worker_refetches_nothing(cluster: Cluster, fs: FileSystem) -> None:
    data = stored(cluster, "/before", 60)
    assert fs.read_bytes("/before") == data
    owners = first_ranks(fs, "/before")
    wait_for_holders(fs, "/before", owners)
    add_worker(cluster)
    before = fetched_bytes(cluster)
    with cluster.file_system(user_hostname=ELSEWHERE) as later:
        assert first_ranks(later, "/before") != owners
        assert later.read_bytes("/before") == data
    assert (fetched_bytes(cluster), holders(fs, "/before")) == (before, owners)


@needs_java
@pytest.mark.full
def test_official_clients_do_not_need_the_owner(cluster: Cluster, tmp_path: Path) -> None:
    """A killed worker stays in the masters' list for minutes."""
    data = stored(cluster, "/orphan", 60)
    cluster.worker.kill()
    before = fetched_bytes(cluster)
    assert official_copy(cluster, "/orphan", tmp_path) == data
    assert fetched_bytes(cluster) - before == len(data)
