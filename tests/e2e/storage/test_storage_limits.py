"""The limits of mounts, with two workers, before a bucket that records its requests and before a folder.

The times here are lower bounds that a limit enforces, so a busy machine cannot fail them.
"""

from __future__ import annotations

import asyncio
import os
import re
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.client.official_hashes import by_hash
from pyalluxio.client.ownership import owner
from pyalluxio.client.read.block_reader import UfsBlock
from pyalluxio.errors import AlluxioError
from pyalluxio.ufs.limits import BANDWIDTH_KEY, MASTER_REQUESTS_KEY, REQUESTS_KEY, WAITED
from pyalluxio.wire.client.channel import Channel
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.worker.rpc.owner_relay import STALL_S
from tests.support.e2e import cluster
from tests.support.storage.odd_service import OddService, odd_service
from tests.support.storage.s3_server import S3Server, s3_server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

MB = 1 << 20
SAVED_S = 1.15  # an unused limit allows one second's worth at once; the rest is granted ahead


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[cluster.Cluster]:
    with cluster.running(tmp_path_factory.mktemp("storage-limits"), workers=2) as running:
        yield running


@pytest.fixture(scope="module")
def fs(servers: cluster.Cluster) -> Iterator[FileSystem]:
    with servers.file_system() as client:
        yield client


@pytest.fixture(scope="module")
def bucket() -> Iterator[tuple[S3Server, OddService]]:
    with s3_server() as service, odd_service(service.endpoint) as recorder:
        yield service, recorder


def mount(fs: FileSystem, bucket: tuple[S3Server, OddService], limits: dict[str, str]) -> str:
    service, recorder = bucket
    name = service.new_bucket()
    options = service.options | {"alluxio.underfs.s3.endpoint": recorder.endpoint} | limits
    fs.mount(f"/{name}", f"s3://{name}/", properties=options)
    return name


def read_all(fs: FileSystem, paths: list[str]) -> list[bytes]:
    with ThreadPoolExecutor(8) as threads:
        return list(threads.map(fs.read_bytes, paths))


def waited_s(server: cluster.ServerProcess) -> float:
    port = server.properties[f"alluxio.{server.role}.web.port"]
    with urllib.request.urlopen(f"http://{cluster.HOST}:{port}/metrics/prometheus/", timeout=30) as page:
        return float(re.findall(rf"^{WAITED} (.*)", page.read().decode(), re.MULTILINE)[0])


def test_requests_of_all_servers_keep_to_one_limit(
    servers: cluster.Cluster, fs: FileSystem, bucket: tuple[S3Server, OddService]
) -> None:
    """With a limit for each process, a bucket would get three times what its owner has allowed."""
    service, recorder = bucket
    name = mount(fs, bucket, {REQUESTS_KEY: "10"})
    service.put_many(name, [f"d/{number}" for number in range(24)])
    recorder.requests.clear()
    began_s = time.monotonic()
    assert len(fs.list_status(f"/{name}/d")) == 24
    assert all(read_all(fs, [f"/{name}/d/{number}" for number in range(24)]))
    for number in range(5):
        fs.write_bytes(f"/{name}/{number}", b"x", write_type="THROUGH")
    count, elapsed_s = len(recorder.requests), time.monotonic() - began_s
    assert 30 <= count <= 10 * (elapsed_s + SAVED_S)
    assert sum(each.method == "GET" and "/d/" in each.path for each in recorder.requests) == 24
    assert all(waited_s(server) > 0 for server in servers.processes)
    assert "is unavailable" not in servers.master.log_text()


def test_bandwidth_of_a_bucket_counts_both_directions(fs: FileSystem, bucket: tuple[S3Server, OddService]) -> None:
    """Readers and uploads would each fill the line to a distant bucket."""
    name, data = mount(fs, bucket, {BANDWIDTH_KEY: "4MB"}), os.urandom(6 * MB)
    bucket[0].put(name, "stored", data)
    began_s = time.monotonic()
    assert fs.read_bytes(f"/{name}/stored") == data
    fs.write_bytes(f"/{name}/written", data, write_type="THROUGH")
    assert time.monotonic() - began_s >= 12 / 4 - SAVED_S


def test_folder_is_limited_for_reads_loads_and_persisting(fs: FileSystem, tmp_path: Path) -> None:
    """Background work would bypass the limit of a NAS; a limit that is set later must apply without a restart."""
    data = os.urandom(MB)
    (tmp_path / "loaded").mkdir()
    for name in ("a", "b", "c", "d", "loaded/a", "loaded/b", "loaded/c", "loaded/d"):
        (tmp_path / name).write_bytes(data)
    fs.mount("/nas", str(tmp_path))
    fs.update_mount("/nas", properties={BANDWIDTH_KEY: "4MB"})
    began_s = time.monotonic()
    fs.submit_load("/nas/loaded")
    assert read_all(fs, [f"/nas/{name}" for name in "abcd"]) == [data] * 4
    fs.write_bytes("/nas/written", data * 4, write_type="ASYNC_THROUGH")
    wait_until(lambda: fs.get_status("/nas/written").is_persisted)
    wait_until(lambda: [each.in_alluxio_percentage for each in fs.list_status("/nas/loaded")] == [100] * 4)
    assert time.monotonic() - began_s >= 12 / 4 - SAVED_S


def test_throttled_owner_is_not_given_up(servers: cluster.Cluster, fs: FileSystem, tmp_path: Path) -> None:
    """The worker that official clients ask would fetch the block a second time, under the same limit."""
    data, workers = os.urandom(MB), fs.workers()
    for number in range(40):
        (tmp_path / str(number)).write_bytes(data)
    fs.mount("/slow", str(tmp_path), properties={BANDWIDTH_KEY: "128KB"})
    status, (asked,) = next(
        (each, first)
        for each in fs.list_status("/slow")
        if (first := list(by_hash(each.block_ids[0], MB, workers))) != [owner(each.block_ids[0], workers)]
    )

    async def read() -> bytes:
        ufs = UfsBlock(status.ufs_path, 0, MB, status.mount_id, no_cache=False).message()
        channel, received = Channel(asked.address.target), b""
        try:
            stream = await channel.stream(method("alluxio.grpc.block.BlockWorker", "ReadBlock"), 60)
            await stream.write(pb.ReadRequest(block_id=status.block_ids[0], length=MB, open_ufs_block_options=ufs))
            while (response := await stream.read()) is not None:
                received += response.chunk.data
            return received
        finally:
            await channel.close()

    began_s = time.monotonic()
    assert asyncio.run(read()) == data
    assert time.monotonic() - began_s > STALL_S
    with fs.open_file(status.path) as opened:
        holders = [place.worker_id for place in opened.status.blocks[0].locations]
    assert holders == [owner(status.block_ids[0], workers).worker_id]
    assert not any("without its owner" in worker.log_text() for worker in servers.workers)


def test_limit_of_2_9_applies_to_the_master(fs: FileSystem, tmp_path: Path) -> None:
    """A site that has protected its storage from metadata syncs would lose that with the migration."""
    fs.mount("/synced", str(tmp_path), properties={MASTER_REQUESTS_KEY: "20"})
    began_s = time.monotonic()
    assert not any(fs.exists(f"/synced/{number}", load_metadata_type="ALWAYS") for number in range(40))
    assert time.monotonic() - began_s >= 40 / 20 - SAVED_S


@pytest.mark.parametrize(("key", "value"), [(REQUESTS_KEY, "-1"), (REQUESTS_KEY, "many"), (BANDWIDTH_KEY, "fast")])
def test_invalid_limit_is_refused(fs: FileSystem, tmp_path: Path, key: str, value: str) -> None:
    """A typing error would leave a storage without its limit, or make its mount unusable."""
    with pytest.raises(AlluxioError, match=key):
        fs.mount("/invalid", str(tmp_path), properties={key: value})
    assert not fs.exists("/invalid")
