"""The caches of all hosts add up for written data, too."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

import pytest

from pyalluxio import FileSystem
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.storage.s3_server import s3_server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

MB = 1 << 20
NEAR_MB, WRITTEN_MB = 32, 40
WRITER = {"user_hostname": "near", "user_block_size_bytes_default": "2MB"}


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    near = {"alluxio.locality.node": "near", "alluxio.worker.ramdisk.size": f"{NEAR_MB}MB"}
    with s3_server() as service, cluster.running(tmp_path_factory.mktemp("cluster"), worker=near) as servers:
        servers.add_worker({"alluxio.locality.node": "far"})
        with servers.file_system() as fs:
            fs.mount("/bucket", f"s3://{service.new_bucket()}/", properties=service.options)
            fs.create_directory("/folder")
        yield servers


def write_and_count(fs: FileSystem, folder: str) -> Counter[str]:
    """Write a data set into empty caches, and return how many MB of it each host has."""
    paths = [f"{folder}/{number}" for number in range(WRITTEN_MB)]
    for path in paths:
        with fs.create_file(path, write_type="CACHE_THROUGH") as file:
            file.write(bytes(MB))
    cached = Counter[str]()
    for block in (block for path in paths for block in fs.get_status(path).blocks):
        cached.update({dict(each.address.tiers)["node"]: block.length // MB for each in block.locations})
    for path in paths:
        fs.delete(path)
    wait_until(lambda: not any(worker.used_bytes for worker in fs.workers()), 60, "empty caches")
    return cached


@pytest.mark.parametrize("folder", ["/bucket", "/folder"])
def test_a_full_host_leaves_further_files_to_another_one(shared: Cluster, folder: str) -> None:
    """The writer's host would evict its own output while the other cache is empty."""
    with shared.file_system(**WRITER) as fs:
        cached = write_and_count(fs, folder)
    assert cached.total() == WRITTEN_MB
    assert NEAR_MB * 3 // 4 <= cached["near"] <= NEAR_MB
