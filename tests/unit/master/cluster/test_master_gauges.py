"""The metrics of a master's namespace and journal: correct, and available without a scan of all paths."""

from __future__ import annotations

import threading
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from pyalluxio.errors import UfsFileDoesNotExist
from pyalluxio.ids import file_id_of_block
from pyalluxio.journal.entries import LOST, PERSISTED, JobState, UpdateInodeEntry
from pyalluxio.master.blocks import lost_file_watch
from pyalluxio.master.blocks.block_locations import LostBlocks
from pyalluxio.master.blocks.workers import Heartbeat
from pyalluxio.master.jobs.job import JobKind
from pyalluxio.master.jobs.jobs import JobTotals
from pyalluxio.master.metastore import journal_disk
from pyalluxio.master.metastore.durable_state import DurableState
from pyalluxio.master.metastore.journal_disk import JournalDiskWatch
from pyalluxio.master.metastore.store import LmdbStore
from pyalluxio.master.persist import overflowed_blocks
from pyalluxio.master.rpc.metrics_service import cluster_gauges
from pyalluxio.master.state.acl import plain
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import BLOCKS, INODES, PINNED, TTL
from pyalluxio.path import beside
from pyalluxio.processes.master.master_gauges import (
    clear_counters,
    job_counters,
    job_gauges,
    journal_gauges,
    master_gauges,
    own_counters,
    state_counters,
    state_gauges,
    storage_counters,
    storage_timers,
)
from pyalluxio.ufs.call_times import UfsCallTimes, timed
from pyalluxio.ufs.local.local import LocalUfs
from tests.support.master.master_harness import DAY_MS, MUST_CACHE, Disk, Harness
from tests.support.waiting import until
from tests.support.web.cluster_facts import journal


def told(cluster: Harness) -> dict[str, float]:
    return {**master_gauges(cluster.master), **own_counters(cluster.master)}


async def test_pins_times_to_live_and_what_was_persisted() -> None:
    """Panels made for 2.9 ask for these; each follows the namespace."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await cluster.worker()
        await cluster.heartbeat(worker)
        info = await cluster.cached_file("/f", [worker], persist_wait_ms=0)
        await cluster.heartbeat(worker)
        await cluster.ufs.put(cluster.temp_path(info.fileId), b"12345")
        await cluster.heartbeat(worker, [info.fileId])
        await cluster.set("/f", pinned=True)
        await cluster.set("/f", ttl=60_000)
        found = told(cluster)
        assert (found["Master.FilesPinned"], found["Master.TTLInodes"], found["Master.FilesPersisted"]) == (1, 1, 1)
        await cluster.set("/f", pinned=False)
        await cluster.set("/f", ttl=-1)
        found = told(cluster)
        assert (found["Master.FilesPinned"], found["Master.TTLInodes"]) == (0, 0)


async def test_comparisons_with_the_under_storage() -> None:
    """A storage that fails is seen here before users complain of what they miss."""
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put("/data/f")
        await cluster.status("/f", interval_ms=0)
        before = told(cluster)
        disk.ufs.break_down("status")
        await cluster.status("/f", interval_ms=0)
        after = told(cluster)
        assert after["Master.MetadataSyncFail"] == before["Master.MetadataSyncFail"] + 1
        assert after["Master.MetadataSyncSuccess"] == before["Master.MetadataSyncSuccess"] > 0
        assert after["Master.MetadataSyncOpsCount"] == before["Master.MetadataSyncOpsCount"] + 1
        assert after["Master.MetadataSyncPathsSuccess"] == before["Master.MetadataSyncPathsSuccess"] > 0
        disk.ufs.failing = {}
        await cluster.status("/f", interval_ms=0)
        assert told(cluster)["Master.MetadataSyncNoChange"] == after["Master.MetadataSyncNoChange"] + 1
        clear_counters(cluster.master)
        assert {value for name, value in told(cluster).items() if "MetadataSync" in name} == {0}


def test_lost_files_are_counted_with_their_blocks() -> None:
    lost = LostBlocks()
    first, second = 1 << 24, 2 << 24
    for block_id in (first, first + 1, first, second):
        lost.add(block_id)
    assert (len(lost), lost.file_count) == (3, 2)
    lost.difference_update([first, second, 3 << 24])
    assert (lost, lost.file_count) == ({first + 1}, 1)
    lost.difference_update([first + 1])
    assert lost.file_count == 0


@asynccontextmanager
async def watched(disk: Disk, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Harness]:
    """Run a master whose watch of lost files does not wait for workers, storages or its next round."""
    monkeypatch.setattr(lost_file_watch, "INTERVAL_S", 0.001)
    monkeypatch.setattr(lost_file_watch, "PAGE", 2)
    monkeypatch.setattr(overflowed_blocks, "FIRST_AFTER_S", 0.0)
    async with disk.master() as cluster:
        disk.clock.ms += 10_000
        yield cluster


async def until_lost(cluster: Harness, file_count: int) -> None:
    await until(lambda: told(cluster)["Master.LostFileCount"] == file_count, 5, f"{file_count} lost files")
    assert cluster_gauges(cluster.master.metrics, cluster.master.block_master)["Master.LostBlockCount"] == file_count


async def test_evictions_are_not_losses(monkeypatch: pytest.MonkeyPatch) -> None:
    """A cache evicts all day; an alert on lost files that fires for that is switched off."""
    async with watched(Disk(), monkeypatch) as cluster:
        registry, worker = cluster.master.block_master.registry, await cluster.worker()
        stored = [(await cluster.through_file(f"/stored{number}")).blockIds[0] for number in range(5)]
        for block_id in stored:
            registry.commit_block(worker, block_id, "MEM", "MEM", 0, cluster.clock.ms)
        only = [(await cluster.cached_file(f"/only{number}", [worker])).blockIds[0] for number in range(4)]
        await cluster.create("/open", write_type=MUST_CACHE)
        unfinished = await cluster.block("/open", worker, 5)
        await until(lambda: registry.blocks.files_with_losses is not None)
        registry.blocks.remove(worker, [*stored, unfinished, *only])
        await until_lost(cluster, 4)
        await cluster.complete("/open")
        await until_lost(cluster, 5)
        await cluster.delete("/only0")
        await until_lost(cluster, 4)
        await cluster.worker("w2", only[1:2])
        await until_lost(cluster, 3)
        await cluster.rename("/only2", beside("/only2", 7))  # as when it is reverted
        await until_lost(cluster, 2)


async def test_files_of_a_killed_worker_count_long_before_it_is_lost(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its timeout is five minutes, in which jobs fail and the operator would see no reason."""
    async with watched(Disk(), monkeypatch) as cluster:
        registry = cluster.master.block_master.registry
        killed, other = await cluster.worker("w1"), await cluster.worker("w2")
        await cluster.cached_file("/one", [killed])
        await cluster.cached_file("/two", [killed, other])
        registry.live(killed).last_contact_ms -= 31_000
        await until_lost(cluster, 1)
        registry.heartbeat(killed, Heartbeat(), cluster.clock.ms)
        await until_lost(cluster, 0)


async def test_a_new_leader_finds_the_files_that_were_lost_before(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Locations are not journaled: after a restart, no event announces these losses."""
    store = LmdbStore(tmp_path)
    disk = Disk(store)
    async with disk.master() as cluster:
        worker = await cluster.worker()
        for number in range(30):
            await cluster.through_file(f"/stored{number}")
        only = [(await cluster.cached_file(f"/only{number}", [worker])).blockIds[0] for number in range(3)]
        await cluster.cached_file("/waiting", [worker], persist_wait_ms=DAY_MS)
        await cluster.master.file_system.write(None, lambda context: context.emit(marked(only[1])))
    async with watched(disk, monkeypatch) as cluster:
        await cluster.worker("w2", only[:1])
        await until_lost(cluster, 3)
    store.close()


def marked(block_id: int) -> UpdateInodeEntry:
    return UpdateInodeEntry(id=file_id_of_block(block_id), persistence_state=LOST)


def test_rows_are_counted_in_the_store(tmp_path: Path) -> None:
    store = LmdbStore(tmp_path)
    tx = store.begin()
    for number in range(3):
        tx.put(PINNED, number, True)
        tx.put(TTL, (5, number), True)
    tx.delete(PINNED, 1)
    tx.commit()
    with store.read() as view:
        assert (view.count(PINNED), view.count(TTL), view.count(BLOCKS)) == (2, 3, 0)
    store.close()


async def test_the_age_of_the_newest_snapshot(tmp_path: Path) -> None:
    state = DurableState(tmp_path / "state")
    state.open()
    watch = JournalDiskWatch(tmp_path, state.snapshots)
    disk = await watch.read()
    assert disk is not None
    gauges = journal_gauges(journal(), disk)
    assert gauges["Master.JournalLastCheckPointTime"] == 0
    assert gauges["Master.JournalEntriesSinceCheckPoint"] == journal().applied_index + 1
    assert 0 < gauges["Master.JournalFreePercent"] <= 100
    state.take_snapshot()
    disk = await watch.read()
    assert disk is not None
    assert disk.snapshot_ms > 0
    state.close()


async def test_a_disk_that_hangs_holds_up_one_thread(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Pages and scrapes are needed most during a problem; threads that wait forever would stop both."""
    watch = JournalDiskWatch(tmp_path, DurableState(tmp_path).snapshots)
    known = await watch.read()
    assert known is not None
    monkeypatch.setattr(journal_disk, "PATIENCE_S", 0.01)
    looks: list[int] = []
    goes_on = threading.Event()
    look = watch._look

    def hangs() -> journal_disk.JournalDisk:
        looks.append(1)
        goes_on.wait()
        return look()

    monkeypatch.setattr(watch, "_look", hangs)
    assert [await watch.read() for _ in range(3)] == [known] * 3
    await until(lambda: looks)
    assert len(looks) == 1
    goes_on.set()


async def test_a_disk_that_cannot_be_read_has_no_numbers(tmp_path: Path) -> None:
    watch = JournalDiskWatch(tmp_path / "gone", DurableState(tmp_path).snapshots)
    assert await watch.read() is None
    assert journal_gauges(journal(), None) == {}


async def test_the_calls_to_an_under_storage() -> None:
    """A slow or failing storage is seen by its kind of call; and its name holds no password."""
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put("/data/f")
        await cluster.status("/f", interval_ms=0)
        [times] = cluster.master.file_system.under_storages.call_times.values()
        times.uri = "https://ann:hunter2@host/d"
        succeeded = times.called["GetStatus"].count
        assert succeeded > 0
        disk.ufs.break_down("status")
        await cluster.status("/f", interval_ms=0)
        counters, timers = storage_counters([times]), storage_timers([times])
        [name] = [name for name in timers if name.startswith("Master.GetStatus.UFS:")]
        assert "hunter2" not in name
        assert name.endswith(f"@host%2Fd.UFS_TYPE:{disk.ufs.type_name}")
        tag = name.removeprefix("Master.GetStatus")
        assert counters[f"Master.PerUfsOpGetStatus{tag.rpartition('.')[0]}"] == succeeded + 1 == timers[name].count
        assert counters[f"Master.GetStatusFailures{tag}"] == 1
        clear_counters(cluster.master)
        assert storage_counters([times]) == {}


async def test_missing_paths_and_locks() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        for _ in range(3):
            assert not await cluster.exists("/missing")
        found = told(cluster)
        assert (found["Master.AbsentCacheSize"], found["Master.AbsentCacheHits"]) == (1, 2)
        async with cluster.master.file_system.locks.hold(("/a",), 1.0):
            assert told(cluster)["Master.InodeLockPoolSize"] == 1


def test_the_cache_of_inodes_and_snapshots(tmp_path: Path) -> None:
    """The size of the cache is right when most looks are hits."""
    state = DurableState(tmp_path / "state")
    store = state.open()
    tx = store.begin()
    tx.put(INODES, 1, Inode(1, 0, "d", True, 1, 1, 1, plain("ann", "staff", 0o755), PERSISTED))
    tx.commit()
    with store.read() as view:
        for inode_id in (1, 1, 1, 2):
            view.get(INODES, inode_id)
    assert state_gauges(state)["Master.EmbeddedJournalLastSnapshotDurationMs"] == -1
    state.take_snapshot()
    gauges, counters = state_gauges(state), state_counters(state)
    assert (counters["Master.InodeCacheHits"], counters["Master.InodeCacheMisses"]) == (3, 1)
    assert (gauges["Master.InodeCacheHitRatio"], gauges["Master.InodeCacheSize"]) == (0.75, 1)
    assert gauges["Master.EmbeddedJournalLastSnapshotDurationMs"] >= 0
    assert gauges["Master.EmbeddedJournalLastSnapshotEntriesCount"] == store.entry_count() > 0
    state.close()


def test_jobs_by_state_and_kind() -> None:
    found = job_gauges([JobState.CREATED, JobState.FAILED, JobState.CREATED])
    assert (found["Master.JobCount"], found["Master.JobRunning"], found["Master.JobFailed"]) == (3, 2, 1)
    assert found["Master.JobCompleted"] == 0
    totals = {kind: JobTotals(succeeded=number, file_count=10 * number) for number, kind in enumerate(JobKind, start=1)}
    counters = job_counters(totals)
    copied = [totals[kind].succeeded for kind in (JobKind.COPY, JobKind.MOVE)]
    assert (counters["Master.MigrateJobSuccess"], counters["Master.MigrateJobFileCount"]) == (
        sum(copied),
        10 * sum(copied),
    )
    assert counters["Master.JobDistributedLoadSuccess"] == totals[JobKind.LOAD].succeeded


async def test_a_listing_counts_its_pages(tmp_path: Path) -> None:
    """A sync reads folders in pages: without them, the busiest calls would be missing."""
    for number in range(3):
        (tmp_path / str(number)).mkdir()
    times = UfsCallTimes(str(tmp_path), "local")
    ufs = timed(LocalUfs(str(tmp_path)), times)
    pages = [page async for page in ufs.tree(str(tmp_path))]
    assert [name for page in pages for name, _ in page.entries] == ["0/", "1/", "2/"]
    assert times.called["ListStatus"].count == len(pages)
    with pytest.raises(UfsFileDoesNotExist):
        await anext(aiter(ufs.tree(str(tmp_path / "missing"))))
    assert times.failures["ListStatus"] == 1
