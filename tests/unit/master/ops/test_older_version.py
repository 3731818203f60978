"""A stored file is replaced by one that is written in the background: until that is stored, the old one is."""

from __future__ import annotations

import asyncio
import logging

import pytest

from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import ASYNC_THROUGH, CACHE_THROUGH, MUST_CACHE, Disk, Harness, settle
from tests.support.master.overwrites import NEW, OLD, STORED, files, replace_again, replaced, stored, take_place


async def publish(cluster: Harness, worker: int, file_id: int) -> None:
    """Let the worker store the new version, and the master give it its name."""
    await cluster.ufs.put(cluster.temp_path(file_id), NEW)
    await cluster.heartbeat(worker, [file_id])


async def test_the_stored_version_stays_until_the_new_one_is_stored() -> None:
    """A model is saved to one path again and again; a worker that fails must not cost both versions."""
    disk = Disk()
    async with disk.master() as cluster:
        worker, file_id = await replaced(cluster)
        info = await cluster.status("/d/f", load=messages.NEVER)
        assert (info.fileId, info.persistenceState, dict(info.xattr)) == (file_id, "TO_BE_PERSISTED", {})
        assert await disk.ufs.read(STORED, 0, 99) == OLD
        await publish(cluster, worker, file_id)
        assert (await cluster.status("/d/f")).persisted
        assert await disk.ufs.read(STORED, 0, 99) == NEW
        assert (await cluster.status("/d/f", interval_ms=0)).fileId == file_id, "the fingerprint does not match"
        await cluster.delete("/d/f")
        assert files(disk) == ["/data/d"]
    disk.check()


async def test_it_does_not_stay_beside_masters_of_older_versions() -> None:
    """The next leader may be one: it would take the stored version for an unknown file, and never store the new one."""
    disk = Disk()
    disk.feature_level = 0
    async with disk.master() as cluster:
        worker, file_id = await replaced(cluster)
        assert files(disk) == ["/data/d"]
        await publish(cluster, worker, file_id)
        assert (await cluster.status("/d/f")).persisted
        assert await disk.ufs.read(STORED, 0, 99) == NEW
    disk.check()


async def test_a_lost_file_leaves_its_older_version() -> None:
    """The only worker is gone for good: the user takes the version that is stored."""
    disk = Disk()
    async with disk.master() as cluster:
        await replaced(cluster)
        await cluster.delete("/d/f", alluxioOnly=True)
        found = await cluster.status("/d/f", load=messages.ALWAYS)
        assert (found.persisted, found.length) == (True, len(OLD))
        assert await disk.ufs.read(STORED, 0, 99) == OLD
    disk.check()


@pytest.mark.parametrize("path", ["/d/f", "/d"])
async def test_a_deleted_file_does_not_come_back(path: str) -> None:
    disk = Disk()
    async with disk.master() as cluster:
        await replaced(cluster)
        await cluster.delete(path, recursive=path == "/d")
        assert not await cluster.exists("/d/f", load=messages.ALWAYS)
        assert STORED not in disk.ufs.paths()
    disk.check()


@pytest.mark.parametrize(("source", "target", "renamed"), [("/d/f", "/e/g", "/e/g"), ("/d", "/h", "/h/f")])
async def test_a_renamed_file_takes_its_older_version_along(source: str, target: str, renamed: str) -> None:
    """Left behind, the older version would appear as a file at the old path."""
    disk = Disk()
    async with disk.master() as cluster:
        worker, file_id = await replaced(cluster)
        await cluster.mkdir("/e")
        await cluster.rename(source, target)
        assert await disk.ufs.read(f"/data{renamed}", 0, 99) == OLD
        assert STORED not in disk.ufs.paths()
        await publish(cluster, worker, file_id)
        assert (await cluster.status(renamed)).persisted
        assert await disk.ufs.read(f"/data{renamed}", 0, 99) == NEW
    disk.check()


async def test_a_file_whose_older_version_was_deleted_can_be_renamed() -> None:
    """Another program cleans up the bucket: the file itself is still only on a worker, and not affected."""
    disk = Disk()
    async with disk.master() as cluster:
        worker, file_id = await replaced(cluster)
        await disk.ufs.delete_file(STORED)
        await cluster.rename("/d/f", "/d/g")
        await publish(cluster, worker, file_id)
        assert (await cluster.status("/d/g")).persisted
        assert files(disk) == ["/data/d", "/data/d/g"]
        assert await disk.ufs.read("/data/d/g", 0, 99) == NEW
    disk.check()


async def test_replaced_twice() -> None:
    """A training loop saves faster than the storage stores."""
    disk = Disk()
    async with disk.master() as cluster:
        worker, first = await replaced(cluster)
        second = await replace_again(cluster, worker)
        assert await disk.ufs.read(STORED, 0, 99) == OLD
        await publish(cluster, worker, first)
        assert await disk.ufs.read(STORED, 0, 99) == OLD, "the version in between was replaced"
        await publish(cluster, worker, second)
        assert await disk.ufs.read(STORED, 0, 99) == NEW
    disk.check()


@pytest.mark.parametrize("beside", [False, True], ids=["official", "python"])
@pytest.mark.parametrize("write_type", [MUST_CACHE, CACHE_THROUGH])
async def test_replaced_by_a_file_of_another_type(write_type: int, beside: bool) -> None:
    disk = Disk()
    async with disk.master() as cluster:
        await replaced(cluster)
        new = await cluster.create("/d/f", write_type=write_type, overwrite=True, replaceWhenComplete=beside)
        if write_type == CACHE_THROUGH:
            await stored(cluster, new, b"last")
        else:
            await cluster.complete(new.path, fileId=new.fileId)
        if beside:
            await take_place(cluster, new.path, "/d/f")
        assert files(disk) == ["/data/d", *([STORED] if write_type == CACHE_THROUGH else [])]
        if write_type == CACHE_THROUGH:
            assert await disk.ufs.read(STORED, 0, 99) == b"last"
    disk.check()


async def test_metadata_sync_leaves_both_alone(caplog: pytest.LogCaptureFixture) -> None:
    """The older version is neither a new file of another program, nor a conflict with one."""
    disk = Disk()
    async with disk.master() as cluster:
        _, file_id = await replaced(cluster)
        assert (await cluster.status("/d/f", interval_ms=0)).fileId == file_id
        await cluster.names("/d", interval_ms=0)
        assert (await cluster.status("/d/f", load=messages.NEVER)).persistenceState == "TO_BE_PERSISTED"
        assert await disk.ufs.read(STORED, 0, 99) == OLD
        assert [record for record in caplog.records if record.levelno >= logging.WARNING] == []
    disk.check()


async def test_the_next_leader_does_not_take_the_older_version_for_the_new_one() -> None:
    """It publishes again what its predecessor had begun, and finds a file of the right length."""
    disk = Disk()
    async with disk.master() as cluster:
        _, file_id = await replaced(cluster)
        disk.ufs.break_down("rename_file")
        await cluster.ufs.put(cluster.temp_path(file_id), NEW)
        await cluster.heartbeat(await cluster.worker(), [file_id])
        await disk.ufs.delete_file(cluster.temp_path(file_id))
        disk.ufs.failing.clear()
    async with disk.master() as cluster:
        await cluster.rename("/d/f", "/d/g")
        assert (await cluster.status("/d/g", load=messages.NEVER)).persistenceState == "TO_BE_PERSISTED"
        assert await disk.ufs.read("/data/d/g", 0, 99) == OLD
    disk.check()


@pytest.mark.parametrize("beside", [False, True], ids=["official", "python"])
@pytest.mark.parametrize("known", ["never listed", "replaced since", "new since the listing"])
async def test_a_stored_version_that_is_unknown_here(known: str, beside: bool) -> None:
    """A job overwrites its results in a data lake: they stayed in the cache, and were lost with their worker."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await cluster.worker()
        if known == "replaced since":
            await cluster.through_file("/d/f", OLD)
        elif known == "new since the listing":
            await cluster.through_file("/d/g", OLD)
            assert await cluster.names("/d") == ["/d/g"]
        await disk.ufs.put(STORED, b"unknown")
        file_id = await replace_again(cluster, worker, beside=beside)
        await settle()
        await publish(cluster, worker, file_id)
        assert (await cluster.status("/d/f")).persisted
        assert await disk.ufs.read(STORED, 0, 99) == NEW
    disk.check()


@pytest.mark.parametrize("write_type", [MUST_CACHE, ASYNC_THROUGH])
async def test_an_unknown_version_does_not_come_back(write_type: int) -> None:
    """Overwritten and deleted, a file of a directory that was never listed was there again, with its old content."""
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put(STORED, b"unknown")
        new = await cluster.create("/d/f", write_type=write_type, overwrite=True, replaceWhenComplete=True)
        await cluster.complete(new.path, fileId=new.fileId)
        await settle()
        await cluster.delete("/d/f")
        assert not await cluster.exists("/d/f", load=messages.ALWAYS)
        assert STORED not in disk.ufs.paths()
    disk.check()


async def test_a_version_that_was_stored_while_the_next_was_written() -> None:
    """The last of two overlapping writers replaces the file of the first one, not the one that it began with."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await cluster.worker()
        await disk.ufs.put(STORED, b"unknown")
        await cluster.names("/d")
        await disk.ufs.put(STORED, b"changed since")
        new = await cluster.create("/d/f", write_type=ASYNC_THROUGH, overwrite=True, replaceWhenComplete=True)
        other = await cluster.create("/d/f", write_type=CACHE_THROUGH, overwrite=True, replaceWhenComplete=True)
        await stored(cluster, other, b"between")
        await take_place(cluster, other.path, "/d/f")
        await cluster.block(new.path, worker, len(NEW))
        soon = messages.ScheduleAsyncPersistencePOptions(persistenceWaitTime=0)
        await cluster.complete(new.path, fileId=new.fileId, asyncPersistOptions=soon)
        await take_place(cluster, new.path, "/d/f")
        await settle()
        await publish(cluster, worker, new.fileId)
        assert await disk.ufs.read(STORED, 0, 99) == NEW
    disk.check()


async def test_another_programs_file_is_kept() -> None:
    """It replaced the older version meanwhile: the cluster must not replace what it has never seen."""
    disk = Disk()
    async with disk.master() as cluster:
        worker, file_id = await replaced(cluster)
        await disk.ufs.put(STORED, b"theirs")
        await publish(cluster, worker, file_id)
        assert await disk.ufs.read(STORED, 0, 99) == b"theirs"
        assert (await cluster.status("/d/f", load=messages.NEVER)).length == len(b"theirs")
        assert await disk.ufs.read(f"/data/.alluxio_conflicts/root/{file_id}-d__f.conflict", 0, 99) == NEW
    disk.check()


@pytest.mark.parametrize("skew_ms", [-3_600_000, 3_600_000], ids=["slow clock", "fast clock"])
@pytest.mark.parametrize("age_ms", [30_000, 0], ids=["before the write", "after the write"])
async def test_a_late_answer_of_the_storage_replaces_no_later_version(
    age_ms: int, skew_ms: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The storage is asked what an overwrite replaces, and answers only after another program has stored its own."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/d/f", OLD)
        worker = await cluster.worker()
        await cluster.heartbeat(worker)
        disk.ufs.waiting["status"] = answers = asyncio.Event()
        file_id = await replace_again(cluster, worker)
        monkeypatch.setattr(disk.ufs, "_now_ms", lambda: cluster.clock.ms + skew_ms - age_ms)
        await disk.ufs.put(STORED, b"theirs")
        monkeypatch.setattr(disk.ufs, "_now_ms", lambda: cluster.clock.ms + skew_ms)
        answers.set()
        await publish(cluster, worker, file_id)
        assert await disk.ufs.read(STORED, 0, 99) == (NEW if age_ms else b"theirs")
