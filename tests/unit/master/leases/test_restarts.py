"""A worker that restarts keeps its table, except for what has changed meanwhile."""

from __future__ import annotations

import math
from pathlib import Path

import pytest

from pyalluxio.master.leases import parking
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.wire.gen import lease_pb2
from pyalluxio.worker.disk.saved_folder import SavedFolder
from pyalluxio.worker.leases import saved_table
from tests.support.master.leased_files import CHANGES, FILE, cached, journaled
from tests.support.master.leasing import leasing
from tests.support.master.master_harness import Disk, Harness
from tests.support.waiting import until


@pytest.fixture
def folder(tmp_path: Path) -> SavedFolder:
    return SavedFolder(str(tmp_path))


async def fail_over(cluster: Harness) -> None:
    cluster.journal.lose()
    cluster.journal.lead()
    await until(lambda: cluster.master.is_serving)


@pytest.mark.parametrize("change", CHANGES)
async def test_what_has_changed_meanwhile_is_not_served(change: str, folder: SavedFolder) -> None:
    """Readers would get a deleted file, or one that is closed to them. The clock stands still, so nothing may wait."""
    async with leasing(disk := Disk()) as (cluster, [holder]):
        await holder.read(await cached(cluster, holder))
        await holder.stop(folder)
        await CHANGES[change](cluster)
        if change == "free":  # it commits nothing
            cluster.clock.ms += 1001
            await until(lambda: not cluster.master.recalls.ledger.parked.unjournaled)
        await fail_over(cluster)
        await holder.start_again(folder)
        assert holder.find(FILE) is None
    disk.check()


@pytest.mark.parametrize("finds_leader", [True, False])
async def test_the_rest_is_served_without_a_new_status(finds_leader: bool, folder: SavedFolder) -> None:
    """Each upgrade, and each `down` and `up`, would cost the leader minutes."""
    async with leasing(Disk()) as (cluster, [holder]):
        await holder.read(paths := await cached(cluster, holder))
        holder.is_cut_off = not finds_leader
        await holder.stop(folder)
        await fail_over(cluster)
        if finds_leader:
            await cluster.delete(paths.pop())
            await until(lambda: not cluster.master.leases._changed)  # or its folder would get a new status
        count = cluster.master.recalls.counts.statuses
        await holder.start_again(folder)
        assert all(map(holder.find, paths))
        assert cluster.master.recalls.counts.statuses == count
        await cluster.delete(FILE)
        assert holder.find(FILE) is None
        assert journaled(cluster) == ["/m/set"]


@pytest.mark.parametrize("why", ["damaged", "writable", "used", "too late", "too many changes", "moved", "format"])
async def test_a_doubtful_table_is_discarded(
    why: str, folder: SavedFolder, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """It would crash the worker, or give old or forged answers."""
    async with leasing(Disk()) as (cluster, [holder]):
        await holder.read(paths := await cached(cluster, holder, **{MAX_AGE: "immutable"}))
        await holder.stop(folder)
        content = (file := Path(folder.path, "leases")).read_bytes()
        if why == "damaged":
            file.write_bytes(content.replace(b"/m/set/0", b"/m/set/9"))
        elif why == "writable":
            file.chmod(0o666)
        elif why == "used":  # as from a backup of the disk
            await holder.start_again(folder)
            await cluster.delete(paths.pop())
            await holder.stop(folder)
            file.write_bytes(content)
        elif why == "too late":
            cluster.clock.ms += int(1000 * parking.PARKED_S) + 1
            cluster.master.recalls.end_overdue()
        elif why == "too many changes":
            monkeypatch.setattr(parking, "RECORDED_BYTES_MAX", 50)
            await cluster.delete(paths.pop())
            assert journaled(cluster) == []
        elif why == "format":
            monkeypatch.setattr(saved_table, "FORMAT", 2)
        await holder.start_again(folder, "another address" if why == "moved" else "")
        assert not any(map(holder.find, paths))
        assert "Discarding the saved table" in caplog.text
        if why != "too late":
            await holder.read(paths)


@pytest.mark.parametrize("age", ["1h", "immutable"])
async def test_a_reboot_ends_all_ages(age: str, folder: SavedFolder, monkeypatch: pytest.MonkeyPatch) -> None:
    """Times count from the boot, so a status would stay fresh for as long as the host had been up."""
    monkeypatch.setattr(saved_table, "STEP_KEYS", 2)
    async with leasing(Disk()) as (cluster, [holder]):
        await holder.read(paths := await cached(cluster, holder, **{MAX_AGE: age}))
        await holder.stop(folder)
        monkeypatch.setattr(saved_table, "this_boot", lambda: ("another one", 0.0))
        await holder.start_again(folder)
        assert {holder.find(path) is not None for path in paths} == {age == "immutable"}


async def test_neither_the_key_nor_permits_reach_the_disk(folder: SavedFolder) -> None:
    """The key signs grants for any file."""
    async with leasing(Disk()) as (cluster, [holder]):
        await holder.read(await cached(cluster, holder))
        reply = lease_pb2.RenewResponse(grantKey=b"secret" * 5, permits=[{"user": "ann", "untilS": 123456.5}])
        for _ in range(3):
            holder.renewals._writer.apply(reply, 0, math.inf)
        await holder.stop(folder)
        content = Path(folder.path, "leases").read_bytes()
        assert FILE.encode() in content and b"secret" not in content and b"123456.5" not in content


@pytest.mark.parametrize("is_shared", [True, False])
async def test_another_root_ends_leases_except_in_a_shared_cache(is_shared: bool) -> None:
    """There the root is in each master's own folder."""
    settings = set()
    for folder in ("/home/a", "/home/b"):
        disk = Disk(alluxio__master__share__folder=folder) if is_shared else Disk()
        async with leasing(disk) as (_, [holder]):
            settings.add(holder._service._settings)
    assert len(settings) == (1 if is_shared else 2)
