"""A recursive delete whose step in the under storage fails: what is gone there goes here, and the rest stays."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from pyalluxio.errors import FailedPrecondition, UfsError
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import Disk, Harness

FILES = ("/d/a/x", "/d/a/z", "/d/b/x")


async def tree(cluster: Harness) -> None:
    """Make files that are stored, and one beside them that only the cluster has."""
    for path in FILES:
        await cluster.ufs.make_directory(f"/data{path[:4]}")
        await cluster.ufs.put(f"/data{path}", b"stored")
        await cluster.status(path)
    await cluster.mkdir("/d/a/c")
    await cluster.create("/d/a/y")
    await cluster.complete("/d/a/y")


async def left(cluster: Harness, *paths: str) -> list[str]:
    return [path for path in paths if await cluster.exists(path, load=messages.NEVER)]


def failing_after(cluster: Harness, monkeypatch: pytest.MonkeyPatch, *gone: str, appears: Sequence[str] = ()) -> None:
    """Let the storage fail once it has deleted a part."""

    async def delete_directory(path: str, **options: object) -> bool:
        for one in gone:
            await cluster.ufs.delete_file(f"/data{one}")
        for one in appears:
            await cluster.ufs.put(f"/data{one}")
        raise UfsError("Device or resource busy.")

    monkeypatch.setattr(cluster.ufs, "delete_directory", delete_directory)


async def test_nothing_changes_if_the_storage_does_not_say_what_is_left() -> None:
    """A file that only the cluster had was lost by a call that was refused, and one stored for long had "appeared"."""
    disk = Disk()
    async with disk.master() as cluster:
        await tree(cluster)
        cluster.ufs.waiting.clear()
        cluster.ufs.failing = {"delete_directory": UfsError("The disk is gone.")}
        status = cluster.ufs.status

        async def silent(path: str) -> object:
            if cluster.ufs.asked("delete_directory"):
                raise UfsError("The disk is gone.")
            return await status(path)

        cluster.ufs.status = silent  # type: ignore[method-assign,assignment]
        with pytest.raises(FailedPrecondition) as raised:
            await cluster.delete("/d", recursive=True)
        assert str(raised.value) == (
            "Failed to delete 1 paths: /d (The disk is gone. Nothing below it was deleted in Alluxio, since the under "
            "storage does not report what is left)"
        )
        every = [*FILES, "/d/a/c", "/d/a/y"]
        assert await left(cluster, *every) == every
    disk.check()


async def test_what_is_gone_there_goes_here_and_the_rest_stays(monkeypatch: pytest.MonkeyPatch) -> None:
    """Files deleted in the storage were listed as persisted for good, and each was said to have just appeared."""
    disk = Disk()
    async with disk.master() as cluster:
        await tree(cluster)
        failing_after(cluster, monkeypatch, "/d/a/x", "/d/b/x")
        with pytest.raises(FailedPrecondition) as raised:
            await cluster.delete("/d", recursive=True)
        assert str(raised.value) == "Failed to delete 1 paths: /d (Device or resource busy.)"
        assert await left(cluster, *FILES, "/d/a/c", "/d/a/y", "/d/b") == ["/d/a/z", "/d/a/c", "/d/a/y", "/d/b"]
        monkeypatch.undo()
        await cluster.delete("/d", recursive=True)
        assert await left(cluster, "/d") == []
    disk.check()


async def test_what_appears_meanwhile_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    """The cause is another program that keeps writing there, not the storage."""
    async with Disk().master() as cluster:
        await tree(cluster)
        failing_after(cluster, monkeypatch, *FILES, appears=["/d/a/new"])
        with pytest.raises(FailedPrecondition, match="busy. /d/a/new appeared there while it was being deleted"):
            await cluster.delete("/d", recursive=True)


async def test_a_lost_answer_is_no_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    """The directory is gone; kept here, it would fail every later call."""
    async with Disk().master() as cluster:
        await tree(cluster)
        delete = cluster.ufs.delete_directory

        async def answer_is_lost(path: str, **options: bool) -> bool:
            await delete(path, recursive=True)
            raise UfsError("Connection reset by peer.")

        monkeypatch.setattr(cluster.ufs, "delete_directory", answer_is_lost)
        await cluster.delete("/d", recursive=True)
        assert await left(cluster, "/d") == []
