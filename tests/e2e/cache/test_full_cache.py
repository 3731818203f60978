"""A full cache is not a broken one: writers wait for the under storage, or go on there."""

from __future__ import annotations

import random
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from pyalluxio import FileSystem
from pyalluxio.errors import ResourceExhausted
from tests.support.e2e.cluster import Cluster, running
from tests.support.e2e.own_mounts import call, mount, needs_mounts
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

MB = 1 << 20
CACHE, BLOCK = 16 * MB, 4 * MB
DATA = random.Random(41).randbytes(CACHE + 2 * BLOCK + 5)
SMALL_BLOCKS = {"user_block_size_bytes_default": str(BLOCK)}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running(tmp_path_factory.mktemp("full") / "cluster", worker={"alluxio.worker.ramdisk.size": str(CACHE)}) as it:
        yield it


@pytest.fixture(params=["true", "false"], ids=["same host", "other host"])
def fs(cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[FileSystem]:
    """A client with the folder /t, and an empty cache."""
    with cluster.file_system(user_short_circuit_enabled=request.param, **SMALL_BLOCKS) as client:
        client.create_directory("/t")
        wait_until(lambda: not list(cluster.tier.glob("[0-9]*")), 30, "an empty cache")
        yield client
        client.delete("/t", recursive=True, unchecked=True)


def stream(fs: FileSystem, path: str, data: bytes, **options: object) -> None:
    """Write a file whose length the client does not know."""
    with fs.open(path, "wb", **options) as file:
        for start in range(0, len(data), MB):
            file.write(data[start : start + MB])


def check_stored(cluster: Cluster, fs: FileSystem, files: dict[str, bytes]) -> None:
    wait_until(lambda: all(fs.get_status(path).is_persisted for path in files), 60, "the files being persisted")
    for path, data in files.items():
        assert (cluster.ufs / path[1:]).read_bytes() == data, path


def overflowed(cluster: Cluster, fs: FileSystem, path: str) -> int:
    """Return how many blocks of a file are stored on their own in the under storage."""
    names = {file.name for file in cluster.ufs.glob(".alluxio_ufs_blocks*/*")}
    return len(names & set(map(str, fs.get_status(path).block_ids)))


def fill_with_stored_files(fs: FileSystem) -> list[str]:
    paths = [f"/t/warm{number}" for number in range(CACHE // MB)]
    for path in paths:
        fs.write_bytes(path, DATA[:MB], write_type="CACHE_THROUGH")
    return paths


def test_writers_wait_until_earlier_files_are_persisted(cluster: Cluster, fs: FileSystem) -> None:
    """A job that was faster than its bucket failed as soon as the cache was full."""
    files = {f"/t/f{number}": DATA[number : number + 3 * MB] for number in range(9)}
    with ThreadPoolExecutor(3) as threads:
        list(threads.map(lambda path: fs.write_bytes(path, files[path], persistence_wait_ms=1000), files))
    assert not any(overflowed(cluster, fs, path) for path in files), "they would go to the storage twice"
    check_stored(cluster, fs, files)


@pytest.mark.parametrize("fs", ["true"], indirect=True)
def test_a_full_worker_ends_the_delay_of_temporary_folders(fs: FileSystem, s3: S3Server) -> None:
    """A quarter of the cluster's cache can be all of one worker's, whose writers failed or uploaded twice."""
    bucket = s3.new_bucket()
    fs.mount("/bucket", f"s3://{bucket}/", properties=s3.options)
    fs.write_bytes("/t/kept", DATA[: CACHE - 5 * MB], write_type="MUST_CACHE")
    fs.write_bytes("/bucket/step.tmp/shard", DATA[: 3 * MB], recursive=True)
    fs.write_bytes("/t/next", DATA[: 3 * MB], write_type="MUST_CACHE")
    assert s3.keys(bucket) == ["step.tmp/shard"]
    fs.unmount("/bucket")


@pytest.mark.parametrize("fs", ["true"], indirect=True)
def test_a_file_known_to_exceed_the_cache_evicts_nothing(cluster: Cluster, fs: FileSystem) -> None:
    """It evicted everything, and then failed."""
    warm = fill_with_stored_files(fs)
    fs.write_bytes("/t/large", DATA)
    assert (cluster.ufs / "t/large").read_bytes() == DATA
    assert all((cluster.tier / str(fs.get_status(path).block_ids[0])).exists() for path in warm)


def test_a_stream_that_exceeds_the_cache_leaves_half_of_it(cluster: Cluster, fs: FileSystem) -> None:
    """The length of a file on the mount, or of one from pandas, is not known until it is closed."""
    warm = fill_with_stored_files(fs)
    stream(fs, "/t/large", DATA, persistence_wait_ms=-1)
    assert fs.read_bytes("/t/large") == DATA  # this must not cache the overflowed blocks
    kept = [path for path in warm if (cluster.tier / str(fs.get_status(path).block_ids[0])).exists()]
    assert len(kept) == len(warm) // 2
    assert overflowed(cluster, fs, "/t/large") == 5
    fs.persist("/t/large", wait_s=30)
    check_stored(cluster, fs, {"/t/large": DATA})


def test_files_overflow_from_a_cache_that_cannot_evict(cluster: Cluster, fs: FileSystem) -> None:
    """Waiting cannot help, whether the space ends within a block, before it, or before a small file."""
    fs.write_bytes("/t/kept", DATA[: CACHE - 2 * MB], write_type="MUST_CACHE")
    files = {"/t/within": DATA[: 3 * MB], "/t/before": DATA[: BLOCK + 1], "/t/small": DATA[:100]}
    stream(fs, "/t/within", files["/t/within"], persistence_wait_ms=-1)
    fs.write_bytes("/t/rest", DATA[: 2 * MB], write_type="MUST_CACHE")
    for path in ("/t/before", "/t/small"):
        fs.write_bytes(path, files[path], persistence_wait_ms=-1)
    assert [overflowed(cluster, fs, path) for path in files] == [1, 2, 1]
    with pytest.raises(ResourceExhausted, match="pinned or have no other copy"):
        stream(fs, "/t/refused", DATA[: 2 * MB], write_type="MUST_CACHE")
    assert all(fs.read_bytes(path) == data for path, data in files.items())
    assert fs.read_bytes("/t/kept") == DATA[: CACHE - 2 * MB]


def test_streams_reserve_what_they_need(fs: FileSystem) -> None:
    """Each open file reserved a whole block, so an empty worker refused the fifth."""
    paths = [f"/t/f{number}" for number in range(7)]
    with ExitStack() as stack:
        for path in paths:
            file = stack.enter_context(fs.open(path, "wb", write_type="MUST_CACHE"))
            file.write(DATA[: MB + 1])
            file.flush()
    assert all(fs.read_bytes(path) == DATA[: MB + 1] for path in paths)


def test_a_file_that_has_overflowed_is_never_given_up(tmp_path: Path) -> None:
    """Readers only look for overflowed blocks while their file waits to be persisted."""
    master = {"alluxio.master.persistence.max.total.wait.time": "1s"}
    with (
        running(tmp_path, master=master, worker={"alluxio.worker.ramdisk.size": str(CACHE)}) as cluster,
        cluster.file_system(**SMALL_BLOCKS) as fs,
    ):
        stream(fs, "/large", DATA, persistence_wait_ms=3_600_000)
        fs.write_bytes("/empty", b"", persistence_wait_ms=3_600_000)
        wait_until(lambda: fs.get_status("/empty").persistence_state == "NOT_PERSISTED", 30, "a file being given up")
        assert fs.get_status("/large").persistence_state in ("TO_BE_PERSISTED", "PERSISTED")
        assert fs.read_bytes("/large") == DATA


def is_cached_by_reading(fs: FileSystem, path: str) -> bool:
    assert fs.read_bytes(path) == DATA[:MB]
    return bool(fs.get_status(path).blocks[0].locations)


def write_to_a_small_disk(folder: Path) -> None:
    """Use a disk of which another program has taken a part of the quota, and then takes all that is free."""
    disk = folder / "disk"
    disk.mkdir()
    mount(disk, "16m")
    (disk / "other").write_bytes(bytes(4 * MB))
    worker = {"alluxio.worker.tieredstore.level0.dirs.path": str(disk), "alluxio.worker.ramdisk.size": str(CACHE)}
    with running(folder / "cluster", worker=worker) as cluster:
        for number, is_local in enumerate(("true", "false")):
            with cluster.file_system(user_short_circuit_enabled=is_local, **SMALL_BLOCKS) as fs:
                fs.write_bytes(f"/only{number}", DATA[:MB], write_type="MUST_CACHE")
                for path in (f"/stored{number}-{more}" for more in range(9)):
                    stream(fs, path, DATA[: 2 * MB], write_type="CACHE_THROUGH")
                    assert fs.get_status(path).blocks[0].locations, f"{path} is not cached"
                with fs.open(f"/surprised{number}", "wb", write_type="MUST_CACHE", length_bytes=3 * MB) as file:
                    file.write(DATA[:MB])
                    file.flush()
                    with (disk / f"other{number}").open("wb", buffering=0) as other:
                        other.write(bytes(CACHE))  # as much as fits
                    file.write(DATA[MB : 3 * MB])
                assert fs.read_bytes(f"/surprised{number}") == DATA[: 3 * MB]
                assert fs.read_bytes(f"/only{number}") == DATA[:MB]
                fs.delete(f"/surprised{number}")
                (cluster.ufs / f"read{number}").write_bytes(DATA[:MB])
                wait_until(partial(is_cached_by_reading, fs, f"/read{number}"), 30, "a read being cached")
                (disk / f"other{number}").unlink()


@pytest.mark.full
@needs_mounts
def test_a_disk_that_fills_below_the_quota_makes_the_worker_evict(tmp_path: Path) -> None:
    """The cache kept its first files forever, and took no new ones."""
    call(write_to_a_small_disk, tmp_path)
