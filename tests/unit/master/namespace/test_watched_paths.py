"""Paths that are kept in sync with their under storages: `fs startSync`."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from pyalluxio.errors import AccessDenied, FailedPrecondition, FileDoesNotExist, InvalidPath
from pyalluxio.journal.entries import AddSyncPointEntry
from pyalluxio.master.namespace.sync import loader, path_sync, watched_paths
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import MUST_CACHE, Disk, Harness
from tests.support.scale import sample
from tests.support.waiting import until, until_answered

INTERVAL = "alluxio__master__ufs__active__sync__interval"
FOLDERS = "alluxio__master__ufs__active__sync__folders__max"


async def start(cluster: Harness, path: str, user: str = "root") -> None:
    await cluster.call("start_sync", messages.StartSyncPRequest(path=path), user)


async def stop(cluster: Harness, path: str, user: str = "root") -> None:
    await cluster.call("stop_sync", messages.StopSyncPRequest(path=path), user)


async def points(cluster: Harness) -> dict[str, int]:
    found = await cluster.call("get_sync_path_list", messages.GetSyncPathListPRequest())
    return {point.syncPointUri: point.syncStatus for point in found.syncPaths}


async def until_names(cluster: Harness, path: str, *expected: str) -> None:
    """Wait until the namespace has these paths, without a call that would compare them with the storage."""

    async def are_there() -> bool:
        return await cluster.names(path, recursive=True, load=0) == [f"{path}/{name}" for name in expected]

    await until_answered(are_there)


async def until_first_sync(cluster: Harness, path: str) -> None:
    async def is_done() -> bool:
        return (await points(cluster)).get(path) == messages.Initially_Synced

    await until_answered(is_done)


async def test_rights_and_answers() -> None:
    """Official commands expect these errors; a path that is watched twice would be compared twice."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.mkdir("/d/e")
        with pytest.raises(AccessDenied):
            await start(cluster, "/d", "eve")
        with pytest.raises(FileDoesNotExist):
            await start(cluster, "/missing")
        with pytest.raises(InvalidPath, match="not a sync point"):
            await stop(cluster, "/d")
        await start(cluster, "/d")
        for path in ("/d", "/d/e"):
            with pytest.raises(InvalidPath, match="already"):
                await start(cluster, path)
        await until_first_sync(cluster, "/d")
        with pytest.raises(AccessDenied):
            await stop(cluster, "/d", "eve")
        await stop(cluster, "/d")
        assert await points(cluster) == {}
    disk.check()


async def test_official_masters_meet_no_sync_point_that_stops_them() -> None:
    """They exit when they begin to lead with a sync point in another storage than HDFS."""
    disk = Disk()
    disk.feature_level = 0
    async with disk.master() as cluster:
        await cluster.mkdir("/d")
        with pytest.raises(FailedPrecondition, match="needs feature level 8"):
            await start(cluster, "/d")
        assert await points(cluster) == {}
    disk.feature_level = 8
    async with disk.master() as cluster:
        await start(cluster, "/d")
        assert list(await points(cluster)) == ["/d"]
    disk.check()


def _put(top: Path) -> list[str]:
    (top / "new").write_text("x")
    return ["a", "b", "b/f", "new"]


def _rename_folder(top: Path) -> list[str]:
    (top / "b").rename(top / "c")
    (top / "c" / "later").write_text("x")
    return ["a", "c", "c/f", "c/later"]


def _delete(top: Path) -> list[str]:
    shutil.rmtree(top / "b")
    return ["a"]


def _new_tree(top: Path) -> list[str]:
    (top / "n" / "m").mkdir(parents=True)
    for number in range(300):
        (top / "n" / "m" / f"{number:03}").write_text("x")
    return ["a", "b", "b/f", "n", "n/m", *(f"n/m/{number:03}" for number in range(300))]


CHANGES = {"new file": _put, "renamed folder": _rename_folder, "deleted folder": _delete, "new tree": _new_tree}


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
@pytest.mark.parametrize("folders_max", sample([1000, 1], 1000), ids=["events", "interval"])
async def test_a_local_folder_is_followed(
    tmp_path: Path, change: Callable[[Path], list[str]], folders_max: int
) -> None:
    """Other programs write into the folder; users must see that without a call, and too many folders only delay it."""
    (tmp_path / "b").mkdir()
    (tmp_path / "a").write_text("x")
    (tmp_path / "b" / "f").write_text("x")
    disk = Disk(**{INTERVAL: "1s", FOLDERS: str(folders_max)})
    async with disk.master() as cluster:
        await cluster.mount("/l", f"file://{tmp_path}")
        await start(cluster, "/l")
        await until_names(cluster, "/l", "a", "b", "b/f")
        await until_first_sync(cluster, "/l")
        await until_names(cluster, "/l", *change(tmp_path))
        (tmp_path / "a").write_text("longer")

        async def is_longer() -> bool:
            return (await cluster.status("/l/a", load=0)).length == 6

        await until_answered(is_longer)
    disk.check()


async def test_another_leader_continues() -> None:
    """The list is journaled, and what changed between two leaders is found by the first comparison."""
    disk = Disk(**{INTERVAL: "1s"})
    async with disk.master() as cluster:
        await disk.ufs.put("/data/d/f")
        await start(cluster, "/d")
        await until_names(cluster, "/d", "f")
        cluster.journal.lose()
        await disk.ufs.put("/data/d/g")
        cluster.journal.lead()
        await until(lambda: cluster.master.is_serving)
        await cluster.create("/d/own", write_type=MUST_CACHE)
        await until_names(cluster, "/d", "f", "g", "own")
        await disk.ufs.delete_file("/data/d/f")
        await until_names(cluster, "/d", "g", "own")
    disk.check()


async def test_what_is_gone_is_no_longer_followed(tmp_path: Path) -> None:
    """Otherwise the list would grow for ever, and a new folder of that name would be compared unasked."""
    disk = Disk(**{INTERVAL: "1s"})
    async with disk.master() as cluster:
        await disk.ufs.put("/data/d/f")
        await cluster.new_mount("/m")
        (tmp_path / "b").mkdir()
        await cluster.mount("/l", f"file://{tmp_path}")
        for path in ("/d", "/m", "/l/b"):
            await start(cluster, path)
            await until_first_sync(cluster, path)
        await disk.ufs.delete_directory("/data/d", recursive=True)
        (tmp_path / "b").rmdir()
        await cluster.unmount("/m")

        async def is_empty() -> bool:
            return await points(cluster) == {}

        await until_answered(is_empty)
    disk.check()


@pytest.mark.parametrize("is_link", [False, True])
async def test_a_folder_that_is_exchanged(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_link: bool) -> None:
    """Programs publish a new version by renaming folders, or by changing a link: its files were never followed."""
    monkeypatch.setattr(watched_paths, "LOOK_AGAIN_S", 0.2)
    top, old, new = (tmp_path / name for name in ("top", "old", "new"))
    for folder in (old, new):
        folder.mkdir()
        (folder / folder.name).write_text("x")
    disk = Disk()
    async with disk.master() as cluster:
        if is_link:
            top.symlink_to(old)
        else:
            old.rename(top)
        await cluster.mount("/l", f"file://{tmp_path}")
        await start(cluster, "/l/top")
        await until_first_sync(cluster, "/l/top")
        await until_names(cluster, "/l/top", "old")
        if is_link:
            (tmp_path / "link").symlink_to(new)
            (tmp_path / "link").replace(top)
        else:
            top.rename(old)
            new.rename(top)
        await until_names(cluster, "/l/top", "new")
        (top / "later").write_text("x")
        await until_names(cluster, "/l/top", "later", "new")
    disk.check()


async def test_a_change_that_cannot_be_compared_at_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The kernel reports it only once: a file that was locked for too long did not appear."""
    for module in (loader, path_sync):
        monkeypatch.setattr(module, "LOCK_TIMEOUT_S", 0.1)
    monkeypatch.setattr(watched_paths, "RETRY_S", 0.2)
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.mount("/l", f"file://{tmp_path}")
        await start(cluster, "/l")
        await until_first_sync(cluster, "/l")
        async with cluster.master.file_system.locks.hold(("/l/f",), None):
            (tmp_path / "f").write_text("x")
            await until(lambda: cluster.master.metadata.path_sync.counts.failed > 0)
        await until_names(cluster, "/l", "f")
    disk.check()


async def test_a_path_that_leads_through_a_file_now(monkeypatch: pytest.MonkeyPatch) -> None:
    """It does not exist any more, and was compared again and again."""
    monkeypatch.setattr(watched_paths, "RETRY_S", 0.2)
    disk = Disk(**{INTERVAL: "1s"})
    async with disk.master() as cluster:
        await disk.ufs.put("/data/d/e/f")
        await start(cluster, "/d/e")
        await until_first_sync(cluster, "/d/e")
        await disk.ufs.delete_directory("/data/d", recursive=True)
        await disk.ufs.put("/data/d")
        await cluster.names("/", interval_ms=0)

        async def is_empty() -> bool:
            return await points(cluster) == {}

        await until_answered(is_empty)
    disk.check()


async def test_sync_point_of_an_official_master() -> None:
    """It is in the journal that this master takes over."""
    disk = Disk(**{INTERVAL: "1s"})
    async with disk.master() as cluster:
        await disk.ufs.put("/data/d/f")
        await cluster.mkdir("/d")
        await cluster.master.file_system.write(None, lambda context: context.emit(AddSyncPointEntry("/d", 1)))
        await until_names(cluster, "/d", "f")
        await stop(cluster, "/d")
    disk.check()
