"""Files that killed workers left in the storage are deleted, but no file that is still needed."""

from __future__ import annotations

import pytest

from pyalluxio.errors import UfsError
from pyalluxio.master.persist import persist_leftovers
from pyalluxio.master.persist.persist_leftovers import UNTOUCHED_MS, UNWANTED_MS, Leftovers
from pyalluxio.ufs import Ufs
from pyalluxio.ufs.reserved_paths import persist_path
from tests.support.master.master_harness import Disk, Harness
from tests.support.waiting import until

FOLDER = "/data/.alluxio_ufs_persistence"
HALF = ".alluxio.0x00000000DEADBEEF.tmp"  # a store's own temporary name


@pytest.fixture(autouse=True)
def soon(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a new leader look at once."""
    monkeypatch.setattr(persist_leftovers, "FIRST_AFTER_S", 0.0)


@pytest.fixture
def soon_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a leader that found something look again at once."""
    monkeypatch.setattr(persist_leftovers, "SOON_S", 0.01)


def left(disk: Disk) -> list[str]:
    return [path for path in disk.ufs.paths() if path.startswith(f"{FOLDER}/")]


async def waiting_file(cluster: Harness, path: str) -> int:
    worker = await cluster.worker()
    info = await cluster.cached_file(path, [worker], persist_wait_ms=3_600_000)
    return int(info.fileId)


async def test_a_new_leader_removes_what_no_one_waits_for(soon_again: None) -> None:
    """Workers that are killed while writing would fill the storage with files that no listing shows."""
    disk = Disk()
    async with disk.master() as cluster:
        waiting = cluster.temp_path(await waiting_file(cluster, "/waits"))
        for path in (waiting, cluster.temp_path(5), cluster.temp_path(5) + HALF, cluster.temp_path(7) + HALF):
            await disk.ufs.put(path, b"x")
    async with disk.master():
        await seen(disk)
        disk.clock.ms += UNWANTED_MS
        await until_left(disk, [waiting])
    disk.check()


async def test_content_of_a_file_that_is_deleted_later(soon_again: None) -> None:
    """A master wrote it and died before it could publish it: no worker knows it, so none reports it."""
    disk = Disk()
    async with disk.master() as cluster:
        content = cluster.temp_path(await waiting_file(cluster, "/waits"))
        await disk.ufs.put(content, b"x")
    async with disk.master() as cluster:
        await seen(disk)
        disk.clock.ms += UNWANTED_MS
        await seen(disk)
        assert left(disk) == [content]
        await cluster.delete("/waits")
        await until_left(disk, [])
    disk.check()


@pytest.mark.parametrize("skew_ms", [0, -10 * UNTOUCHED_MS, 10 * UNTOUCHED_MS])
async def test_half_of_a_file_that_waits_stays_while_somebody_may_write_it(skew_ms: int) -> None:
    """Slow storage may take minutes for a part of a file, and its clock may be wrong."""
    disk = Disk()
    disk.ufs._now_ms = lambda: disk.clock.now_ms() + skew_ms
    async with disk.master() as cluster:
        leftovers = Leftovers(cluster.master.file_system)
        half = cluster.temp_path(await waiting_file(cluster, "/waits")) + HALF
        await disk.ufs.put(half, b"x")
        assert await leftovers.remove() == 1
        disk.clock.ms += UNTOUCHED_MS - 1
        assert await leftovers.remove() == 1
        await disk.ufs.put(half, b"xy")
        disk.clock.ms += 1
        assert await leftovers.remove() == 1, "it grew"
        disk.clock.ms += UNTOUCHED_MS
        assert await leftovers.remove() == 0
        assert left(disk) == []


async def test_what_another_cluster_has_just_written_stays() -> None:
    """A cluster that was made from a backup of this one has its mark, and files of which this one knows nothing."""
    disk = Disk()
    async with disk.master() as cluster:
        leftovers = Leftovers(cluster.master.file_system)
        await disk.ufs.put(cluster.temp_path(5), b"x")
        assert await leftovers.remove() == 1
        disk.clock.ms += UNWANTED_MS - 1
        assert await leftovers.remove() == 1
        assert left(disk) == [cluster.temp_path(5)]


async def test_foreign_names_stay() -> None:
    """Two clusters that share a bucket have files with the same ids; what others wrote is not ours to delete."""
    disk = Disk()
    foreign = [
        f"{FOLDER}/notes.txt",
        persist_path("/data", "another cluster", 5),
        persist_path("/data", "another cluster", 5) + HALF,
    ]
    async with disk.master() as cluster:
        leftovers = Leftovers(cluster.master.file_system)
        own = cluster.temp_path(5)
        foreign += [f"{own}.bak", f"{FOLDER}/directory/{own.rpartition('/')[2]}"]
        for path in (*foreign, own):
            await disk.ufs.put(path, b"x")
        assert await leftovers.remove() == 1
        disk.clock.ms += UNTOUCHED_MS
        assert await leftovers.remove() == 0
        assert [path for path in foreign if path not in left(disk)] == []
        assert own not in left(disk)


async def test_a_worker_that_comes_back_is_reason_to_look(monkeypatch: pytest.MonkeyPatch) -> None:
    """What it was writing when it was killed has no other witness."""
    disk = Disk()
    async with disk.master() as cluster:
        await until(lambda: ("list", FOLDER) in disk.ufs.calls, what="the first look")
        monkeypatch.setattr(persist_leftovers, "SOON_S", 0.01)
        await disk.ufs.put(cluster.temp_path(5) + HALF, b"x")
        await cluster.heartbeat(await cluster.worker())
        await seen(disk)
        disk.clock.ms += UNWANTED_MS
        await until_left(disk, [])


async def test_a_storage_that_is_away_is_looked_at_later(monkeypatch: pytest.MonkeyPatch) -> None:
    """A bucket without answer must not keep the master from persisting, nor its leftovers for an hour."""
    monkeypatch.setattr(persist_leftovers, "SOON_S", 0.01)
    disk = Disk()
    async with disk.master() as cluster:
        content = cluster.temp_path(5)
        await disk.ufs.put(content, b"x")
        disk.ufs.failing[f"list {FOLDER}"] = UfsError("away")
    async with disk.master():
        await seen(disk)
        assert left(disk) == [content]
        disk.ufs.failing.clear()
        await seen(disk)
        disk.clock.ms += UNWANTED_MS
        await until_left(disk, [])


async def test_a_storage_that_cannot_be_opened_ends_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """One mount with wrong credentials must not prevent the check of the other mounts' folders."""
    disk = Disk()
    async with disk.master() as cluster:

        def refuse(mount_id: int) -> Ufs:
            raise UfsError("wrong credentials")

        monkeypatch.setattr(cluster.master.file_system.under_storages, "of_mount", refuse)
        assert await Leftovers(cluster.master.file_system).remove() == 0


async def seen(disk: Disk) -> None:
    """Wait for a look that begins from now on, and ends."""
    for _ in range(2):
        count = disk.ufs.calls.count(("list", FOLDER))
        await until(lambda count=count: disk.ufs.calls.count(("list", FOLDER)) > count, what="a look")


async def until_left(disk: Disk, paths: list[str]) -> None:
    await until(lambda: left(disk) == paths, what=f"only {paths} being left")
