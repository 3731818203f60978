"""What exists only in the cluster survives whatever disappears from, or appears in, the under storage."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from pyalluxio.errors import FileAlreadyExists, FileDoesNotExist
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import CACHE_THROUGH, DAY_MS, Disk, Harness
from tests.support.waiting import until


async def vanished(cluster: Harness) -> int:
    """Store `/d/e/old`, and delete `/d` in the storage; returns a worker."""
    worker = await cluster.worker()
    await cluster.through_file("/d/e/old")
    await cluster.ufs.delete_directory("/data/d", recursive=True)
    return worker


@pytest.mark.parametrize("by", ["status", "listing", "listing of the parent", "recursive listing"])
async def test_files_below_a_vanished_directory_stay(by: str) -> None:
    """They were acknowledged, and exist nowhere else; what was stored is gone, as its owner wanted."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await vanished(cluster)
        await cluster.cached_file("/d/e/new", [worker])
        await cluster.cached_file("/d/waiting", [worker], persist_wait_ms=DAY_MS)
        await cluster.cached_file("/elsewhere", [worker])
        await cluster.rename("/elsewhere", "/d/moved")
        await cluster.mkdir("/d/made")
        await cluster.mkdir("/d/through", write_type=CACHE_THROUGH)
        await cluster.ufs.delete_directory("/data/d", recursive=True)
        if by == "status":
            await cluster.status("/d", interval_ms=0)
        elif by == "listing":
            await cluster.names("/d", interval_ms=0)
        elif by == "listing of the parent":
            await cluster.names("/", interval_ms=0)
        else:
            await cluster.names("/", interval_ms=0, recursive=True)
        expected = ["/d/e", "/d/e/new", "/d/made", "/d/moved", "/d/waiting"]
        assert await cluster.names("/d", recursive=True) == expected
        assert await cluster.names("/d", interval_ms=0, recursive=True) == expected
        assert not (await cluster.status("/d")).persisted
    disk.check()


async def test_a_file_that_is_being_written_through_stays() -> None:
    """Its writer gets a success: the directory must still exist in the storage when it ends."""
    disk = Disk()
    async with disk.master() as cluster:
        await vanished(cluster)
        await cluster.create("/d/e/f", write_type=CACHE_THROUGH)
        assert await cluster.names("/", interval_ms=0, recursive=True) == ["/d", "/d/e", "/d/e/f"]
        await disk.ufs.put("/data/d/e/f", b"12345")
        await cluster.complete("/d/e/f", ufsLength=5)
        await cluster.rename("/d/e", "/moved")
        assert "/data/moved/f" in disk.ufs.paths()
    disk.check()


@pytest.mark.parametrize("is_synced", [True, False])
async def test_directories_are_created_again_when_a_file_is_persisted(is_synced: bool) -> None:
    """Without them the file would fail to be stored, again and again, and end in the cluster only."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.mkdir("/d", write_type=CACHE_THROUGH, mode=0o700)
        worker = await vanished(cluster)
        await cluster.cached_file("/d/e/new", [worker], persist_wait_ms=0)
        if is_synced:
            await cluster.names("/", interval_ms=0, recursive=True)
        await cluster.persist("/d/e/new", worker)
        assert (await cluster.status("/d/e/new")).persisted
        assert disk.ufs.paths()[-3:] == ["/data/d", "/data/d/e", "/data/d/e/new"]
        found = await disk.ufs.status("/data/d")
        assert found is not None
        assert found.mode == 0o700, "a private directory came back open to everybody"
        assert await cluster.names("/d", interval_ms=0, recursive=True) == ["/d/e", "/d/e/new"]
    disk.check()


@pytest.mark.parametrize("call", ["mkdir", "rename file", "rename directory"])
async def test_a_vanished_directory_still_takes_what_is_stored_at_once(call: str) -> None:
    """The namespace shows the directory: a call that writes to it must not fail for want of it elsewhere."""
    disk = Disk()
    async with disk.master() as cluster:
        await vanished(cluster)
        if call == "mkdir":
            await cluster.mkdir("/d/e/new", write_type=CACHE_THROUGH)
        elif call == "rename file":
            await cluster.through_file("/f")
            await cluster.rename("/f", "/d/e/new")
        else:
            await cluster.through_file("/g/f")
            await cluster.rename("/g", "/d/e/new")
        assert (await cluster.status("/d/e/new")).persisted
        assert "/data/d/e/new" in disk.ufs.paths()
    disk.check()


@pytest.mark.parametrize("path", ["/d", "/d/e"])
async def test_a_vanished_directory_moves_with_what_exists_only_here(path: str) -> None:
    """The last stored file of a job's folder was deleted in a bucket: its new output could not be renamed."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await vanished(cluster)
        await cluster.cached_file(f"{path}/new", [worker])
        await cluster.rename(path, "/moved")
        assert await cluster.names("/moved", recursive=True) == ["/moved/new"]
        assert not await cluster.exists(path, load=messages.ALWAYS)
        assert not any("moved" in stored for stored in disk.ufs.paths())
        with pytest.raises(FileDoesNotExist):
            await cluster.rename(path, "/again")
    disk.check()


@pytest.mark.parametrize("gone", ["/data/d", "/data/d/e"])
@pytest.mark.parametrize("change", ["chmod", "chmod -R", "chown"])
async def test_permissions_of_a_vanished_directory(change: str, gone: str) -> None:
    """A job protects its output before it is stored: it failed, although the output was there."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await cluster.worker()
        await cluster.through_file("/d/e/old")
        await cluster.cached_file("/d/e/new", [worker], persist_wait_ms=0)
        await disk.ufs.delete_directory(gone, recursive=True)
        if change == "chown":
            await cluster.set("/d", owner="ann", group="staff")
        else:
            await cluster.set("/d", mode=0o700, recursive=change == "chmod -R")
        await cluster.persist("/d/e/new", worker)
        for path in ("/d", "/d/e"):
            assert await permissions_there(disk, path) == permissions(await cluster.status(path))
        assert permissions(await cluster.status("/d")) == (
            ("ann", "staff", 0o755) if change == "chown" else ("root", "root", 0o700)
        )
    disk.check()


async def test_the_acl_of_a_vanished_directory() -> None:
    """Its mode, which includes the group's entry, is what the under storage gets."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await vanished(cluster)
        await cluster.cached_file("/d/new", [worker], persist_wait_ms=0)
        group = messages.PAclEntry(type=messages.OwningGroup)
        await cluster.call("set_acl", messages.SetAclPRequest(path="/d", action=messages.MODIFY, entries=[group]))
        await cluster.persist("/d/new", worker)
        assert await permissions_there(disk, "/d") == ("root", "root", 0o705)
    disk.check()


async def test_a_file_that_vanished_does_not_stop_a_change_of_its_directory() -> None:
    """Another program deleted one of a thousand files: `chmod -R` ended there."""
    disk = Disk()
    async with disk.master() as cluster:
        for name in ("a", "b", "c"):
            await cluster.through_file(f"/d/{name}")
        await disk.ufs.delete_file("/data/d/b")
        await cluster.set("/d", mode=0o700, recursive=True)
        assert await cluster.names("/d") == ["/d/a", "/d/c"]
        for path in ("/d", "/d/a", "/d/c"):
            found = await disk.ufs.status(f"/data{path}")
            assert found is not None
            assert (found.mode, (await cluster.status(path)).mode) == (0o700, 0o700)
    disk.check()


def permissions(info: Any) -> tuple[str, str, int]:
    return info.owner, info.group, info.mode


async def permissions_there(disk: Disk, path: str) -> tuple[str, str, int]:
    found = await disk.ufs.status(f"/data{path}")
    assert found is not None, f"{path} is not in the under storage"
    return permissions(found)


async def test_permissions_of_a_directory_that_exists_nowhere() -> None:
    """The storage was the only one to have its content: there is nothing left to change."""
    disk = Disk()
    async with disk.master() as cluster:
        await vanished(cluster)
        with pytest.raises(FileDoesNotExist):
            await cluster.set("/d", mode=0o700)
        assert await cluster.names("/") == []
    disk.check()


async def test_two_files_of_one_name(caplog: pytest.LogCaptureFixture) -> None:
    """The cluster's exists nowhere else: it must not give way, and its owner has to learn of the other one."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await cluster.worker()
        await cluster.cached_file("/f", [worker], 5)
        await disk.ufs.put("/data/f", b"22")
        for _ in range(3):
            assert (await cluster.status("/f", interval_ms=0)).length == 5
            assert await cluster.names("/", interval_ms=0) == ["/f"]
        assert caplog.text.count("/f exists only in Alluxio, and its under storage has another file") == 1
        await cluster.rename("/f", "/mine")
        assert {info.name: info.length for info in await cluster.infos("/", interval_ms=0)} == {"f": 2, "mine": 5}
    disk.check()


async def test_a_file_takes_the_place_of_a_directory(caplog: pytest.LogCaptureFixture) -> None:
    """What was stored in the directory is gone, and what was not stays, although the storage has a file there."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await vanished(cluster)
        await cluster.cached_file("/d/new", [worker])
        await disk.ufs.put("/data/d", b"22")
        assert await cluster.names("/", interval_ms=0, recursive=True) == ["/d", "/d/new"]
        assert "/d exists only in Alluxio, and its under storage has another file" in caplog.text
        await cluster.delete("/d", recursive=True)
        assert (await cluster.status("/d", interval_ms=0)).length == 2
    disk.check()


async def test_a_directory_that_comes_back_is_listed_again() -> None:
    """A storage that was away for a while must not leave its files hidden behind what was written meanwhile."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await vanished(cluster)
        await cluster.cached_file("/d/new", [worker])
        assert await cluster.names("/d", interval_ms=0) == ["/d/new"]
        await disk.ufs.put("/data/d/old", b"1")
        assert await cluster.names("/d") == ["/d/new", "/d/old"]
    disk.check()


@pytest.mark.parametrize("load", ["listing", "path"])
async def test_a_directory_with_stored_files_moves_in_the_storage_too(load: str) -> None:
    """Made in the cluster and in the storage: renamed here only, its stored files would be lost under the old name."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.mkdir("/d/e")
        await disk.ufs.put("/data/d/e/f", b"1")
        if load == "listing":
            await cluster.names("/d/e")
        else:
            await cluster.status("/d/e/f")
        await cluster.rename("/d", "/moved")
        assert (await cluster.status("/moved/e/f")).length == 1
        assert disk.ufs.paths() == ["/data", "/data/moved", "/data/moved/e", "/data/moved/e/f"]
    disk.check()


async def test_a_large_directory_vanishes_in_parts() -> None:
    """Other calls run in between, and each part leaves what exists only here."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await cluster.worker()
        for number in range(150):
            await disk.ufs.put(f"/data/d/f{number:03}")
        await cluster.names("/d")
        await cluster.cached_file("/d/f0755", [worker])
        await disk.ufs.delete_directory("/data/d", recursive=True)
        listing = asyncio.create_task(cluster.names("/", interval_ms=0, recursive=True))
        await until(listing.done)
        assert await listing == ["/d", "/d/f0755"]
    disk.check()


async def test_a_nested_mount_point_holds_no_ghosts() -> None:
    """Its parents stay although their storage lost them; files that were stored beside it can no longer be read."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await vanished(cluster)
        await cluster.through_file("/d/old")
        inner = await cluster.new_mount("/d/e/m")
        await inner.put("/top/f")
        await cluster.names("/d", recursive=True)
        await cluster.cached_file("/d/new", [worker])
        await cluster.ufs.delete_directory("/data/d", recursive=True)
        expected = ["/d", "/d/e", "/d/e/m", "/d/e/m/f", "/d/new"]
        assert await cluster.names("/", interval_ms=0, recursive=True) == expected
        await cluster.through_file("/d/e/again")
        assert "/data/d/e/again" in disk.ufs.paths()
    disk.check()


async def test_a_rename_does_not_replace_an_unknown_file() -> None:
    """Another program has written it since its directory was listed: it would be lost silently."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/f")
        await disk.ufs.put("/data/theirs", b"precious")
        with pytest.raises(FileAlreadyExists, match="has another file at .*/data/theirs, which is unknown here"):
            await cluster.rename("/f", "/theirs")
        assert (await cluster.status("/theirs")).length == 8
        assert (await cluster.status("/f")).length == 5
        assert disk.ufs.paths() == ["/data", "/data/f", "/data/theirs"]
    disk.check()


async def test_a_rename_goes_on_that_an_earlier_leader_half_did() -> None:
    """A bucket copies the file and then deletes the old one: in between there are two of the same content."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/f")
        await disk.ufs.put("/data/g", b"12345")
        await cluster.rename("/f", "/g")
        assert disk.ufs.paths() == ["/data", "/data/g"]
    disk.check()
