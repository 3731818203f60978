"""A file that overwrote a stored one is lost with its worker: the stored version is the last good one."""

from __future__ import annotations

import logging
from typing import Any

import pytest

from pyalluxio.errors import AccessDenied, FailedPrecondition, SafeMode, Unavailable
from pyalluxio.master.blocks import lost_file_watch
from pyalluxio.master.blocks.report_order import Numbering
from pyalluxio.master.blocks.workers import Heartbeat
from pyalluxio.master.ops import block_records
from pyalluxio.path import beside
from pyalluxio.processes.master.master_gauges import own_counters
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import ASYNC_THROUGH, DAY_MS, Disk, Harness
from tests.support.master.overwrites import OLD, STORED, files, lose, replace_again, replaced, take_place
from tests.support.master.periodic_checks import checks
from tests.support.waiting import until

NEVER = messages.NEVER


async def replaced_until_tomorrow(cluster: Harness, worker: int | None) -> None:
    """Replace a stored file with one that waits a day to be persisted; without a worker, its block overflows."""
    await cluster.through_file("/d/f", OLD)
    new = await cluster.create("/d/f", write_type=ASYNC_THROUGH, overwrite=True, replaceWhenComplete=True)
    if worker is None:
        block = await cluster.call("get_new_block_id_for_file", messages.GetNewBlockIdForFilePRequest(path=new.path))
        await cluster.master.commit_block_in_ufs(block.id, 5)
    else:
        await cluster.block(new.path, worker, 5)
    later = messages.ScheduleAsyncPersistencePOptions(persistenceWaitTime=DAY_MS)
    await cluster.complete(new.path, fileId=new.fileId, asyncPersistOptions=later)
    await take_place(cluster, new.path, "/d/f")
    assert STORED in cluster.ufs.paths()


async def lost_under_an_earlier_master(disk: Disk) -> Any:
    """Leave a LOST file that is not reverted, as release 0.2.0 does; return its status."""
    async with disk.master() as cluster:
        worker, _ = await replaced(cluster)
        lost = await cluster.status("/d/f")
        lose(cluster, worker)
        await cluster.master.file_system.write(None, lambda context: block_records.mark_lost(context, lost.blockIds))
    return lost


async def test_the_stored_version_becomes_readable_and_the_loss_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    """Yesterday's checkpoint is better than none, and its user has to learn that it is yesterday's."""
    disk = Disk()
    async with disk.master() as cluster:
        worker, file_id = await replaced(cluster)
        await cluster.set("/d/f", owner="ann", mode=0o600, pinned=True, replicationMax=3, ttl=30 * DAY_MS)
        before = await cluster.status("/d/f")
        lose(cluster, worker)
        with caplog.at_level(logging.WARNING):
            await checks(cluster).mark_lost_files()
        (info,) = await cluster.infos("/d", load=NEVER)
        assert (info.path, info.persistenceState, info.length) == ("/d/f", "PERSISTED", len(OLD))
        assert not set(info.blockIds) & set(before.blockIds), "a cached block of the lost version would be read"
        kept = ("owner", "mode", "pinned", "replicationMin", "replicationMax", "ttl", "ttlAction", "creationTimeMs")
        assert [getattr(info, name) for name in kept] == [getattr(before, name) for name in kept]
        assert (await cluster.status("/d/f", interval_ms=0)).fileId == info.fileId
        assert await disk.ufs.read(STORED, 0, 99) == OLD
        assert "The newest version of /d/f was lost" in caplog.text
        assert beside("/d/f", file_id) in caplog.text
        await checks(cluster).mark_lost_files()
        assert own_counters(cluster.master)["Master.FilesReverted"] == 1
    disk.check()


async def test_a_worker_that_returns_late_still_has_the_newest_version() -> None:
    """A host is repaired over the weekend: its blocks are the only copy, and must not be deleted as orphans."""
    disk = Disk()
    async with disk.master() as cluster:
        worker, file_id = await replaced(cluster)
        block_ids = list((await cluster.status("/d/f")).blockIds)
        lose(cluster, worker)
        await checks(cluster).mark_lost_files()
        disk.clock.ms += 6 * DAY_MS
        await checks(cluster).expire_ttl()
        await cluster.worker(block_ids=block_ids)
        hidden = await cluster.status(beside("/d/f", file_id), accessMode=common_pb2.READ)
        assert (list(hidden.blockIds), hidden.inAlluxioPercentage) == (block_ids, 100)
        disk.clock.ms += DAY_MS
        await checks(cluster).expire_ttl()
        assert not await cluster.exists(hidden.path, load=NEVER)
        assert files(disk) == ["/data/d", STORED]
    disk.check()


async def test_a_lost_version_that_is_renamed_does_not_expire() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        worker, file_id = await replaced(cluster)
        lose(cluster, worker)
        await checks(cluster).mark_lost_files()
        await cluster.rename(beside("/d/f", file_id), "/d/rescued")
        disk.clock.ms += 8 * DAY_MS
        await checks(cluster).expire_ttl()
        assert (await cluster.status("/d/rescued")).fileId == file_id
    disk.check()


async def test_the_next_leader_reports_the_loss_until_the_lost_version_is_deleted(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(lost_file_watch, "INTERVAL_S", 0.01)
    disk = Disk()
    async with disk.master() as cluster:
        worker, file_id = await replaced(cluster)
        lose(cluster, worker)
        await checks(cluster).mark_lost_files()
        await until(lambda: file_id in cluster.master.lost_files.lost_versions)
    async with disk.master() as cluster:
        disk.clock.ms += 60_000
        await until(lambda: file_id in cluster.master.lost_files.lost_versions)
        await cluster.delete(beside("/d/f", file_id))
        await until(lambda: not cluster.master.lost_files.lost_versions)


async def test_the_hidden_version_does_not_keep_its_folder() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        worker, _ = await replaced(cluster)
        lose(cluster, worker)
        await checks(cluster).mark_lost_files()
        await cluster.delete("/d/f")
        await cluster.delete("/d")
        assert files(disk) == []
    disk.check()


async def test_a_storage_that_is_down_delays_it() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        worker, _ = await replaced(cluster)
        lose(cluster, worker)
        disk.ufs.break_down("status")
        await checks(cluster).mark_lost_files()
        assert (await cluster.status("/d/f")).persistenceState == "LOST"
        with pytest.raises(Unavailable, match="was lost"):
            await cluster.delete("/d/f")
        disk.ufs.failing = {}
        await checks(cluster).mark_lost_files()
        assert (await cluster.status("/d/f")).persisted
    disk.check()


async def test_deleting_a_lost_file_keeps_the_stored_version() -> None:
    """A user removes a file that cannot be read, and does not know that the bucket has a good version of it."""
    disk = Disk()
    await lost_under_an_earlier_master(disk)
    async with disk.master() as cluster:
        disk.clock.ms += 60_000
        with pytest.raises(AccessDenied):
            await cluster.delete("/d/f", user="eve")
        assert (await cluster.status("/d/f")).persistenceState == "LOST", "`fs rm` asks for the status first"
        with pytest.raises(FailedPrecondition, match="was not deleted"):
            await cluster.delete("/d/f")
        assert (await cluster.status("/d/f")).persisted
        assert await disk.ufs.read(STORED, 0, 99) == OLD
        await cluster.delete("/d/f")
        assert files(disk) == ["/data/d"]
    disk.check()


@pytest.mark.parametrize("interval_ms", [-1, 0])
async def test_opening_a_lost_file_reverts_it(interval_ms: int) -> None:
    """The reader need not wait for the next periodic check."""
    disk = Disk()
    await lost_under_an_earlier_master(disk)
    async with disk.master() as cluster:
        disk.clock.ms += 60_000
        assert (await cluster.status("/d/f", accessMode=common_pb2.READ, interval_ms=interval_ms)).persisted
    disk.check()


async def test_a_lost_file_whose_worker_is_back_is_not_reverted() -> None:
    disk = Disk()
    lost = await lost_under_an_earlier_master(disk)
    async with disk.master() as cluster:
        await cluster.worker(block_ids=lost.blockIds)
        disk.clock.ms += 60_000
        assert (await cluster.status("/d/f", accessMode=common_pb2.READ)).fileId == lost.fileId


@pytest.mark.parametrize(("option", "left"), [("alluxioOnly", ["/data/d", STORED]), ("unchecked", ["/data/d"])])
async def test_before_it_is_lost_a_deletion_has_to_say_which_version_it_means(option: str, left: list[str]) -> None:
    """`info doctor` names an unreadable file minutes before it is marked LOST."""
    disk = Disk()
    async with disk.master() as cluster:
        worker, file_id = await replaced(cluster)
        lose(cluster, worker)
        with pytest.raises(FailedPrecondition, match="no live worker has its newest version"):
            await cluster.delete("/d/f")
        assert (await cluster.status("/d/f")).fileId == file_id
        await cluster.delete("/d/f", **{option: True})
        assert files(disk) == left
        assert await cluster.exists("/d/f") == (STORED in left)
    disk.check()


async def test_the_stored_version_is_kept_as_soon_as_the_file_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    """A killed worker keeps its blocks' locations for five minutes, but its files are reported after 30 s."""
    monkeypatch.setattr(lost_file_watch, "INTERVAL_S", 0.01)
    disk = Disk()
    async with disk.master() as cluster:
        await replaced_until_tomorrow(cluster, await cluster.worker())
        disk.clock.ms += 3_000
        with pytest.raises(Unavailable, match="silent for 3 s"):  # the client repeats it until there is a verdict
            await cluster.delete("/d/f")
        disk.clock.ms += 60_000
        await until(lambda: len(cluster.master.block_master.registry.blocks.missing) > 0)
        assert (await cluster.status("/d/f")).inAlluxioPercentage == 100
        with pytest.raises(FailedPrecondition, match="has its newest version"):
            await cluster.delete("/d/f")
        assert await disk.ufs.read(STORED, 0, 99) == OLD
    disk.check()


async def test_a_file_whose_blocks_have_overflowed_is_deleted_like_any_other() -> None:
    """No worker has its blocks, but nothing is lost."""
    disk = Disk()
    async with disk.master() as cluster:
        await replaced_until_tomorrow(cluster, None)
        await cluster.delete("/d/f")
        assert STORED not in files(disk)


async def test_a_new_leader_deletes_no_stored_version_before_workers_have_reported() -> None:
    disk = Disk()
    await lost_under_an_earlier_master(disk)
    disk.properties["alluxio.master.worker.connect.wait.time"] = "5s"
    async with disk.master() as cluster:
        with pytest.raises(SafeMode):
            await cluster.delete("/d/f")
        assert await disk.ufs.read(STORED, 0, 99) == OLD
    disk.check()


async def test_a_master_that_starts_after_the_loss_reverts_once_other_workers_serve(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """One host had the master and the worker's memory. Workers that only start late must not cost a version."""
    monkeypatch.setattr(lost_file_watch, "INTERVAL_S", 0.01)
    disk = Disk()
    async with disk.master() as cluster:
        worker, _ = await replaced(cluster)
        await cluster.cached_file("/d/new", [worker], persist_wait_ms=0)

    async def states() -> list[str]:
        await periodic.mark_lost_files()
        return [info.persistenceState for info in await cluster.infos("/d", load=NEVER)]

    async with disk.master() as cluster:
        periodic = checks(cluster)
        disk.clock.ms += 300_001
        await until(lambda: len(cluster.master.block_master.registry.blocks.missing) == 2)
        assert await states() == ["TO_BE_PERSISTED", "TO_BE_PERSISTED"], "no worker has started yet"
        await cluster.worker()
        periodic = checks(cluster)
        assert await states() == ["TO_BE_PERSISTED", "TO_BE_PERSISTED"], "it has only begun to lead"
        disk.clock.ms += 300_001
        assert await states() == ["PERSISTED", "TO_BE_PERSISTED"]
    disk.check()


async def test_without_a_stored_version_it_stays_lost_and_can_be_deleted() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        worker, _ = await replaced(cluster)
        await disk.ufs.delete_file(STORED)
        lose(cluster, worker)
        await checks(cluster).mark_lost_files()
        assert (await cluster.status("/d/f", accessMode=common_pb2.READ)).persistenceState == "LOST"
        await cluster.delete("/d/f")
        assert not await cluster.exists("/d/f")
    disk.check()


async def test_the_only_copy_on_a_stopped_worker_is_missing_at_once() -> None:
    """Its locations are only parked, so no report would name the file for five minutes."""
    async with Disk().master() as cluster:
        worker, _ = await replaced(cluster)
        registry, status = cluster.master.block_master.registry, await cluster.status("/d/f")
        cluster.clock.ms += 5001
        await until(lambda: registry.blocks.files_with_losses is not None)
        registry.heartbeat(worker, Heartbeat(numbering=Numbering(0, 1, 0), leaving=True), cluster.clock.ms)
        await until(lambda: registry.blocks.missing.has_file(status.fileId))
        assert worker in registry.parked and not registry.blocks.lost


async def test_a_new_file_is_stored_however_late_its_worker_returns() -> None:
    """A shutdown has killed the uploads. As LOST, the file was never stored, and its only copy could be evicted."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await cluster.worker()
        await cluster.heartbeat(worker)
        file_id = await replace_again(cluster, worker, "/new", beside=False)
        block_ids = list((await cluster.status("/new")).blockIds)
        lose(cluster, worker)
        disk.clock.ms += 3 * DAY_MS
        await checks(cluster).mark_lost_files()
        assert (await cluster.status("/new")).persistenceState == "TO_BE_PERSISTED"
        worker = await cluster.worker(block_ids=block_ids)
        assert await cluster.heartbeat(worker) == {file_id: block_ids}
    disk.check()
