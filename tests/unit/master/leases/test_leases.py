"""A worker's answers under a lease are those that the leader would give, whatever changes."""

from __future__ import annotations

import asyncio
import itertools
from typing import Any

import pytest

from pyalluxio.errors import NotLeader
from pyalluxio.journal.entries import ForgetEntry, UpdateInodeEntry
from pyalluxio.master import master
from pyalluxio.master.leases import demand, supply
from pyalluxio.master.leases.ledger import BUSY_COUNT
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.master.namespace.storage.storage_findings import Wanted
from pyalluxio.master.ops import object_attributes
from pyalluxio.master.ops.sync_tree import Area
from pyalluxio.master.rpc.files import lease_service
from pyalluxio.master.state.tx import INODES
from pyalluxio.ufs.attributes import AS_OF
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks.read_frames import FOLDERS, KEEPS_ACCESS_TIME, OPENS
from pyalluxio.worker.leases import table_writer
from tests.support.master.leased_files import CHANGES, FILE, cached, journaled, undeclared_chmod
from tests.support.master.leasing import leasing
from tests.support.master.master_harness import DAY_MS, GROUPS, Disk, Harness, eventually, settle
from tests.support.master.memory_bucket import MemoryBucket
from tests.support.waiting import until


async def renewed(cluster: Harness) -> None:
    """Wait until the workers have reported what they have noted so far, and have applied the reply."""
    holders = cluster.master.recalls.ledger.holders

    def have_called() -> bool:
        for holder in holders:
            cluster.master.recalls.wake(holder)
        return all(state.heard_s == cluster.clock.monotonic_s() for state in holders.values())

    for _ in range(5):
        cluster.clock.ms += 1
        await until(have_called)


@pytest.mark.parametrize("change", CHANGES)
async def test_change_returns_only_when_the_old_answer_is_gone(change: str) -> None:
    """Readers would get a deleted file, or one that they may no longer read."""
    async with leasing(disk := Disk()) as (cluster, [holder]):
        await holder.read(await cached(cluster, holder))
        assert holder.find(FILE) == await cluster.status(FILE)
        await CHANGES[change](cluster)
        assert holder.find(FILE) is None
    disk.check()


async def test_cut_off_worker_delays_only_its_trees_and_only_once() -> None:
    """One dead worker would stop all writers, or a change would overtake its lease."""
    async with leasing(Disk()) as (cluster, [holder]):
        await cluster.cached_file("/other/a", [holder.id])
        await holder.read(await cached(cluster, holder))
        holder.is_cut_off = True
        changes = asyncio.gather(cluster.set(FILE, mode=0o600), cluster.set("/m", mode=0o750))
        await settle()
        cluster.clock.ms += 2700
        await cluster.rename("/other", "/another")
        await cluster.cached_file("/another/b", [holder.id])
        assert not changes.done()
        assert holder.find(FILE) == await cluster.status(FILE)
        cluster.clock.ms += 300
        await changes
        assert (holder.find(FILE), journaled(cluster)) == (None, [])
        await cluster.delete("/m/set/1")
        holder.is_cut_off = False
        cluster.clock.ms += 1000
        await holder.read([FILE])
        assert (holder.find(FILE).mode, holder.find("/m/set/1")) == (0o600, None)
        assert cluster.master.recalls.counts.expiries == 1


async def test_stopped_worker_delays_nothing() -> None:
    """Each step of a rolling restart would stall the writers. The clock stands still here."""
    async with leasing(Disk(), 2) as (cluster, [holder, other]):
        await holder.read(paths := await cached(cluster, holder))
        await other.read(paths)
        await holder.stop()
        assert journaled(cluster) == ["/m/set"]
        assert all(map(other.find, paths))
        await cluster.delete(FILE)


async def test_table_outlives_the_leadership() -> None:
    """A fail-over would cause a wave of refills, or the new leader would not know what to recall."""
    async with leasing(Disk()) as (cluster, [holder]):
        await holder.read(paths := await cached(cluster, holder))
        cluster.journal.lose()
        count = cluster.master.recalls.counts.statuses
        assert all(map(holder.find, paths))
        cluster.journal.lead()
        await until(lambda: cluster.master.is_serving)
        await cluster.set(FILE, mode=0o600)
        assert [path for path in paths if not holder.find(path)] == [FILE]
        assert cluster.master.recalls.counts.statuses == count


async def test_unfinished_change_does_not_prolong_a_fail_over(monkeypatch: pytest.MonkeyPatch) -> None:
    """The new leader would wait for the change, the change for the workers, and they for a leader that serves."""
    monkeypatch.setattr(master, "COMPLETE_WAIT_S", 3600)
    async with leasing(Disk()) as (cluster, [holder]):
        await holder.read(paths := await cached(cluster, holder))
        cluster.journal.is_held = True
        rename = asyncio.gather(cluster.rename(FILE, "/m/other"), return_exceptions=True)
        await until(lambda: cluster.journal.pending)
        cluster.journal.lose(survives=True)
        cluster.journal.is_held = False
        cluster.journal.lead()
        await rename
        await until(lambda: cluster.master.is_serving)
        await eventually(lambda: cluster.exists(FILE), False)
        assert [path for path in paths if not holder.find(path)] == [FILE]


@pytest.mark.parametrize("loss", ["none", "fail-over", "reply", "CHANGED_MAX", "QUEUED_MAX", "other owner"])
async def test_time_of_a_folder_does_not_stay_old(loss: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Python's imports and `make` would never notice a new file in a mounted folder."""
    async with leasing(Disk()) as (cluster, [holder]):
        await holder.read([*await cached(cluster, holder), "/m/set"], flags=FOLDERS)
        leases, worker = cluster.master.leases, cluster.master.block_master.registry.live(holder.id)
        await until(lambda: not leases._is_collecting)
        await renewed(cluster)
        old = holder.find("/m/set", flags=FOLDERS)
        entry = UpdateInodeEntry(id=old.fileId, last_modification_time_ms=old.lastModificationTimeMs + 1000)
        with monkeypatch.context() as meanwhile:
            if loss.endswith("_MAX"):
                meanwhile.setattr(supply, loss, 0)
            elif loss == "reply":
                meanwhile.setattr(holder, "loses_statuses", True)
            elif loss == "other owner":
                meanwhile.setattr(worker, "holds_leases", False)
                await leases._upkeep()
            await cluster.master.pipeline.submit(lambda batch: batch.emit(entry))
            if loss == "fail-over":
                cluster.journal.lose()
                cluster.journal.lead()
            await until(lambda: not leases._is_collecting)
            await renewed(cluster)
        assert holder.find(FILE)
        if loss != "none":
            await holder.read(["/m/set"], flags=FOLDERS)
        assert holder.find("/m/set", flags=FOLDERS).lastModificationTimeMs == entry.last_modification_time_ms


async def test_waiting_changes_end_with_the_leadership() -> None:
    """A batch that waits for a worker would keep its transaction open on a standby."""
    async with leasing(disk := Disk()) as (cluster, [holder]):
        await holder.read(await cached(cluster, holder))
        holder.is_cut_off = True
        changes = asyncio.gather(cluster.delete("/m/set/1"), undeclared_chmod(cluster), return_exceptions=True)
        await until(lambda: cluster.master.recalls.counts.recalls == 2)
        cluster.journal.lose()
        assert [type(error) for error in await changes] == [NotLeader, NotLeader]
        cluster.journal.lead()
        await until(lambda: cluster.master.is_serving)
        assert (await cluster.status(FILE)).mode != 0o600
    disk.check()


async def test_writers_cause_few_recalls() -> None:
    """Each write near a data set would wait for all workers."""
    async with leasing(Disk()) as (cluster, [holder]):
        paths, counts = await cached(cluster, holder, 40), cluster.master.recalls.counts
        await cluster.cached_file("/m/set/sub/a", [holder.id])
        await holder.read([*paths, "/m/set/sub/a"])
        await cluster.cached_file("/m/set/new", [holder.id])
        await cluster.rename("/m/set/new", "/m/set/newer")
        with cluster.store.read() as tx:
            inode: Any = tx.get(INODES, holder.find(FILE).fileId)
        await cluster.master.file_system.write(None, lambda it: object_attributes.record(it, inode, {AS_OF: b"1"}))
        assert counts.recalls == 0
        for path in paths:
            await cluster.set(path, mode=0o640)
            assert holder.find(path) is None
        assert counts.recalls == BUSY_COUNT
        assert holder.find("/m/set/sub/a")
        cluster.clock.ms += 300
        await holder.read(paths)


async def test_large_recall_hides_what_is_not_deleted_yet(monkeypatch: pytest.MonkeyPatch) -> None:
    """A recall of millions of files is acknowledged long before the last one has left the table."""
    monkeypatch.setattr(table_writer, "STEP_KEYS", 1)
    async with leasing(Disk()) as (cluster, [holder]):
        await holder.read(paths := await cached(cluster, holder, 60))
        await cluster.set("/m/set", mode=0o750)
        assert not any(map(holder.find, paths))
        cluster.clock.ms += 300
        await holder.read(paths)


@pytest.mark.parametrize("pause_s", [0.01, 3600])
async def test_a_long_walk_pauses_for_calls(monkeypatch: pytest.MonkeyPatch, pause_s: float) -> None:
    monkeypatch.setattr(supply, "STEP_PATHS", 5)
    async with leasing(Disk()) as (cluster, [holder]):
        monkeypatch.setattr(cluster.master.file_system.spare_time, "spend", lambda began_s: pause_s)
        paths, counts = await cached(cluster, holder, 60), cluster.master.recalls.counts
        await holder.read(paths[:4])
        await until(lambda: counts.statuses > 10)
        await holder.read(paths[-1:])  # what is asked for does not wait
        if pause_s < 1:
            await until(lambda: counts.statuses >= len(paths))
        else:
            assert not holder.find(paths[30])


async def test_permissions_groups_and_limits_hold(monkeypatch: pytest.MonkeyPatch) -> None:
    """A worker would serve what the leader refuses."""
    async with leasing(Disk()) as (cluster, [holder]):
        paths = await cached(cluster, holder)
        await cluster.set("/m", mode=0o750, owner="ann", group="staff")
        await cluster.set("/m/set/1", mode=0o600, owner="ann")
        await holder.read(paths, "ann")
        for _ in range(2):  # the second time, the leader has answered the questions
            assert not holder.find(FILE, "eve")
            assert not holder.find("/m/set/1", "bob")
            assert not holder.find(FILE, "ann", paths=("/m/set/1",))
            await holder.read([FILE], "bob")
            await holder.read([FILE], "eve", groups=("staff",))
            await holder.read(["/m/set/1"], "ann", paths=("/m/set/1",))
        monkeypatch.setitem(GROUPS, "bob", ())
        cluster.clock.ms += 30_000
        await renewed(cluster)
        cluster.clock.ms += 30_000
        await renewed(cluster)
        assert not holder.find(FILE, "bob")
        await holder.read([FILE], "ann")
        assert not holder.find(FILE, "bob")


async def test_only_readers_get_the_user_metadata_of_a_folder() -> None:
    """A worker answers for a folder to all who may pass it, and has one status for all of them."""
    async with leasing(Disk()) as (cluster, [holder]):
        paths = [*await cached(cluster, holder), "/m/set"]
        await cluster.set("/m/set", mode=0o711, owner="ann", xattr={"user.patient": b"Jane"})
        await holder.read(paths, "ann", flags=FOLDERS)
        for _ in range(2):  # the second time, the leader has answered the question
            assert not holder.find("/m/set", "eve", flags=FOLDERS)
            await holder.read([FILE], "eve")
        assert holder.find("/m/set", "ann", flags=FOLDERS).xattr["user.patient"] == b"Jane"


async def test_only_a_listing_renews_freshness() -> None:
    """Another program's overwrite would stay unseen, or each file would cost a status in each maximum age."""
    async with leasing(Disk()) as (cluster, [holder]):
        paths = await cached(cluster, holder, **{MAX_AGE: "60s"})
        await holder.read(paths)
        cluster.clock.ms += 53_000
        await renewed(cluster)
        assert not holder.find(FILE).isVolatile
        cluster.clock.ms += 1000  # clients may keep a status for the rest
        await renewed(cluster)
        assert holder.find(FILE) is None
        storage: Any = cluster.master.file_system.under_storages.of_mount((await cluster.status("/m")).mountId)
        await storage.put("/top/set/1", b"another version")
        await cluster.infos("/m/set")
        await renewed(cluster)
        assert holder.find("/m/set/1") is None
        assert all(map(holder.find, paths[2:-1]))  # at the first request


@pytest.mark.parametrize("has_new_leader", [False, True])
async def test_hits_keep_their_tree_revalidated(has_new_leader: bool) -> None:
    """The leader would see no use of a data set, and check its files one by one when they have expired."""
    async with leasing(Disk()) as (cluster, [holder]):
        await holder.read(paths := await cached(cluster, holder, 40, **{MAX_AGE: "60s"}))
        counts = cluster.master.metadata.revalidation.counts
        check_count = counts.checks
        if has_new_leader:
            cluster.journal.lose()
            cluster.journal.lead()
        cluster.clock.ms += 50_000
        await renewed(cluster)
        await until(lambda: all(map(holder.find, paths)) and counts.ahead_pages)
        cluster.clock.ms += 20_000
        await renewed(cluster)
        assert all(map(holder.find, paths[:-1]))
        assert counts.checks == check_count


async def test_names_without_inodes_confirm_no_old_file() -> None:
    """A page that loads nothing, or an inode that is forgotten, would leave a replaced object leased."""
    bucket = MemoryBucket(f"d/{number}" for number in range(8))
    async with leasing(disk := bucket.disk()) as (cluster, [holder]):
        infos, registry = await cluster.infos("/d"), cluster.master.block_master.registry
        for info in infos:
            registry.commit_block(holder.id, info.blockIds[0], "MEM", "MEM", 0, cluster.clock.ms)
        await holder.read(paths := [info.path for info in infos])
        await cluster.master.pipeline.submit(lambda batch: batch.emit(ForgetEntry(infos[0].fileId)))
        assert holder.find("/d/0") is None
        for key in ("d/1", "d/new"):
            bucket.store(key)
        revalidation = cluster.master.metadata.revalidation
        for only_new, answered in ((True, []), (False, paths[2:])):
            cluster.clock.ms += 55_000
            area = Area("/d", recursive=False, only_new=only_new, loads=False)
            await revalidation.list_page(area, "", Wanted(), cluster.master.metadata.freshness.now_s())
            await renewed(cluster)
            assert list(filter(holder.find, paths)) == answered
    disk.check()


async def test_short_age_is_volatile() -> None:
    """Clients would keep a status for longer than its maximum age."""
    async with leasing(Disk()) as (cluster, [holder]):
        await holder.read(await cached(cluster, holder, **{MAX_AGE: "10s"}))
        assert holder.find(FILE).isVolatile


async def test_idle_worker_keeps_its_table_until_the_tree_is_unused(monkeypatch: pytest.MonkeyPatch) -> None:
    """A slow epoch would find no status; or writers would pay for ever for one read."""
    async with leasing(Disk()) as (cluster, [holder]):
        await holder.read(paths := await cached(cluster, holder))
        for _ in range(12):
            cluster.clock.ms += 50_000
            await renewed(cluster)
        cluster.clock.ms += 10_000
        await holder.read([FILE])
        assert all(map(holder.find, paths))
        monkeypatch.setattr(demand, "UNUSED_S", 100)
        for _ in range(50):
            if journaled(cluster):
                cluster.clock.ms += 50_000
                cluster.master.leases.resume()
                await renewed(cluster)
        assert (journaled(cluster), holder.find(FILE)) == ([], None)


async def test_opens_change_the_access_time() -> None:
    """Files that are read every day would look unused."""
    async with leasing(Disk()) as (cluster, [holder]):
        paths = await cached(cluster, holder)
        cluster.clock.ms = max(cluster.clock.ms, (await cluster.status(FILE)).lastAccessTimeMs) + 2 * DAY_MS
        await holder.read(paths, flags=OPENS | KEEPS_ACCESS_TIME)
        assert holder.find("/m/set/1", flags=0)
        assert holder.find(FILE)

        async def accessed() -> list[str]:
            return [path for path in paths if (await cluster.status(path)).lastAccessTimeMs == cluster.clock.ms]

        await eventually(accessed, [FILE])
        assert cluster.master.recalls.counts.recalls == 0


@pytest.mark.parametrize(("holder_count", "saved_ms", "count"), [(1000, 100_000, 2), (1, 40, 5)])
async def test_an_epoch_changes_only_some_access_times(
    holder_count: int, saved_ms: int, count: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first epoch of each day would cost the leader a journal entry and a status for every hit."""
    monkeypatch.setattr(lease_service, "ACCESS_TIMES_SAVED_MS", saved_ms)
    async with leasing(Disk()) as (cluster, [holder]):
        paths = await cached(cluster, holder, 30)
        cluster.clock.ms = max(cluster.clock.ms, (await cluster.status(FILE)).lastAccessTimeMs) + 2 * DAY_MS
        for number in range(1, holder_count):
            cluster.master.recalls.ledger.join(number, cluster.clock.monotonic_s())
        await holder.read(paths, flags=0)
        assert all(map(holder.find, paths))

        async def accessed_count() -> int:
            return sum(info.lastAccessTimeMs == cluster.clock.ms for info in await cluster.infos("/m/set"))

        await eventually(accessed_count, count)


async def test_statuses_follow_blocks_and_pages() -> None:
    """Readers would miss the replicas of a hot file, and the columns of a table would always ask the leader."""
    async with leasing(Disk()) as (cluster, [holder]):
        await holder.read(await cached(cluster, holder))
        registry, block_id = cluster.master.block_master.registry, holder.find(FILE).blockIds[0]
        other = await cluster.worker("other", [block_id])
        await until(lambda: len(holder.find(FILE).fileBlockInfos[0].blockInfo.locations) == 2)
        for worker_id in (holder.id, other):
            registry.blocks.remove(worker_id, [block_id])
        await until(lambda: holder.find(FILE) is None)
        registry.partial.report(other, [(block_id, "MEM", 2)])  # type: ignore[arg-type]
        await holder.read([FILE])


async def test_any_worker_answers_and_all_are_recalled() -> None:
    """A client with an older list of workers would get no answer, or an old one."""
    async with leasing(Disk(), 3) as (cluster, holders):
        paths = await cached(cluster, holders[0])
        for holder in holders:
            await holder.read(paths)
        await cluster.delete(FILE)
        assert not any(holder.find(FILE) for holder in holders)


async def test_folders_and_odd_paths() -> None:
    """A folder would be read as an empty file, or a client's bytes would end the renewals."""
    async with leasing(Disk()) as (cluster, [holder]):
        for odd in (b"", b"#", b"/\xff", b"//m", b"/m/../m", b"/m/set/0/x", b"/\0", b"/" + b"a" * 70_000) * 5:
            assert holder.table.find(odd, Identity("ann", "ann"), OPENS) is None
        await holder.read(await cached(cluster, holder))
        await holder.read(["/m/set"], flags=FOLDERS)
        assert holder.find("/m/set") is None
        await cluster.set("/m/set", xattr={"user.a": b"b"})
        assert holder.find("/m/set", flags=FOLDERS) is None


@pytest.mark.parametrize("why", ["property", "audit log", "older master", "age 0", "full table"])
async def test_no_answers(why: str, tmp_path: Any) -> None:
    """Opens would be missing in the audit log, and an official leader would change files without a recall."""
    disk = Disk(
        alluxio__master__read__leases__enabled=str(why != "property"),
        alluxio__master__audit__logging__enabled=str(why == "audit log"),
        alluxio__logs__dir=str(tmp_path),
    )
    if why == "older master":
        disk.feature_level = 0
    async with leasing(disk, size_bytes=1 if why == "full table" else 1 << 20) as (cluster, [holder]):
        paths = await cached(cluster, holder, **({MAX_AGE: "0"} if why == "age 0" else {}))
        for _ in range(5):
            assert not any(map(holder.find, paths * 20))
            await renewed(cluster)
        assert bool(journaled(cluster)) == (why in ("age 0", "full table"))


async def test_workers_get_their_statuses_in_turn(monkeypatch: pytest.MonkeyPatch) -> None:
    """A thousand replies that are filled in one turn of the event loop would cost the master its leadership."""
    monkeypatch.setattr(lease_service, "STEP_BYTES", 1)
    async with leasing(Disk(), count=4) as (cluster, holders):
        service, filled = holders[0]._service, []
        fill = service._fill
        service._fill = lambda status, context, worker_id, *rest: (
            filled.append(worker_id),
            fill(status, context, worker_id, *rest),
        )
        for holder in holders:
            holder._service = service
        paths = await cached(cluster, holders[0])
        await renewed(cluster)
        cluster.master.leases.demand.want("/m/set", cluster.clock.monotonic_s())
        for holder, path in itertools.product(holders, paths):
            cluster.master.leases.offer(holder.id, path)
        await until(lambda: len(filled) >= len(holders) * len(paths))
        assert len(list(itertools.groupby(filled[: len(holders) * len(paths)]))) == len(holders)
