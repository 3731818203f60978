"""Files that are only in the cache: they stay there until they are deleted or persisted."""

from __future__ import annotations

import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio import FileSystem
from pyalluxio.errors import ResourceExhausted
from tests.support.e2e.cluster import Cluster, running
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

SIZE = 100_000
ROOM = 10  # files


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    with running(tmp_path / "cluster", worker={"alluxio.worker.ramdisk.size": str(ROOM * SIZE + SIZE // 2)}) as one:
        yield one


def write(fs: FileSystem, path: str, write_type: str) -> bytes:
    data = random.Random(path).randbytes(SIZE)
    with fs.open(path, "wb", write_type=write_type, block_size_bytes=SIZE) as file:
        file.write(data)
    return data


def check(fs: FileSystem, files: dict[str, bytes]) -> None:
    for path, data in files.items():
        with fs.open(path, "rb") as file:
            assert file.read() == data, path


def test_the_only_copy_of_a_file_is_not_evicted(cluster: Cluster) -> None:
    """The result of a job, kept in memory for the next one, was gone when other files needed the room."""
    with cluster.file_system() as fs:
        kept = {f"/kept{number}": write(fs, f"/kept{number}", "MUST_CACHE") for number in range(ROOM - 2)}
        # What can be had again makes room at once, however fast it is written.
        stored = {f"/stored{number}": write(fs, f"/stored{number}", "CACHE_THROUGH") for number in range(2 * ROOM)}
        check(fs, kept | stored)
        cluster.workers[0].stop()
        cluster.workers[0].start()
        check(fs, kept | stored)
        stored = {f"/later{number}": write(fs, f"/later{number}", "CACHE_THROUGH") for number in range(ROOM)}
        check(fs, kept | stored)


def test_a_full_worker_says_what_to_do(cluster: Cluster) -> None:
    """Better a job that stops with a reason than one that reads files of which nothing is left."""
    with cluster.file_system() as fs:
        kept = {f"/kept{number}": write(fs, f"/kept{number}", "MUST_CACHE") for number in range(ROOM)}
        with pytest.raises(ResourceExhausted, match="pinned or have no other copy.*Unpin, persist or delete files"):
            write(fs, "/more", "MUST_CACHE")
        for length in (SIZE - 1, 5 * SIZE):  # small files have a way of their own
            fs.write_bytes(f"/through{length}", bytes(length), write_type="CACHE_THROUGH", block_size_bytes=SIZE)
            assert (cluster.ufs / f"through{length}").read_bytes() == bytes(length)
        check(fs, kept)
        fs.delete("/kept0")
        write(fs, "/more", "MUST_CACHE")
        for pinned in (True, False):
            fs.set_attribute("/kept1", pinned=pinned)
        fs.persist("/kept2", wait_s=30)
        write(fs, "/another", "MUST_CACHE")
        del kept["/kept0"]
        check(fs, kept)


def test_unmounting_reports_what_goes_with_it(cluster: Cluster, tmp_path: Path) -> None:
    """The under storage keeps its files, but the user may unmount the only copy of others without knowing."""
    (tmp_path / "lake").mkdir()
    with cluster.file_system() as fs:
        fs.mount("/lake", str(tmp_path / "lake"))
        write(fs, "/lake/stored", "CACHE_THROUGH")
        write(fs, "/lake/cached", "MUST_CACHE")
    unmounted = cluster.alluxio("fs", "unmount", "/lake")
    assert unmounted.returncode == 0
    assert "A file that was only in the cache was deleted with it: /lake/cached." in unmounted.stderr


def test_the_copy_of_a_reader_stays_when_the_first_worker_goes(tmp_path: Path) -> None:
    """`remove-worker` had said that everything is elsewhere; then the other worker needed the room."""
    size = {"alluxio.worker.ramdisk.size": str(ROOM * SIZE)}
    host = "127.0.0.2"
    with running(tmp_path / "cluster", workers=0) as cluster:
        first = cluster.add_worker(size)
        cluster.add_worker({**size, "alluxio.worker.hostname": host, "alluxio.worker.bind.host": host})
        with (
            cluster.file_system(locality_node="127.0.0.1") as fs,
            cluster.file_system(user_hostname=host, user_file_passive_cache_enabled="true") as other,
        ):
            kept = {"/kept": write(fs, "/kept", "MUST_CACHE")}
            check(other, kept)
            wait_until(
                lambda: {place.address.host for place in fs.get_status("/kept").blocks[0].locations} >= {host},
                what="the copy of the reader",
            )
            port = first.properties["alluxio.worker.rpc.port"]
            assert cluster.alluxio("process", "remove-worker", f"127.0.0.1:{port}").returncode == 0
            first.stop()
            stored = {f"/stored{number}": write(other, f"/stored{number}", "CACHE_THROUGH") for number in range(ROOM)}
            check(other, kept | stored)
