"""Workers that never return, or return at another address."""

from __future__ import annotations

import pytest

from pyalluxio.master.blocks import lost_file_watch
from pyalluxio.master.blocks.workers import MOVED_AFTER_MS, Heartbeat, WorkerAddress, WorkerState
from tests.support.master.master_harness import DAY_MS, Disk, Harness
from tests.support.master.overwrites import lose
from tests.support.waiting import until


def known_after(cluster: Harness, passed_ms: int, *running: int) -> set[str]:
    registry = cluster.master.block_master.registry
    cluster.clock.ms += passed_ms
    for worker_id in running:
        registry.heartbeat(worker_id, Heartbeat(), cluster.clock.ms)
    registry.detect_lost(cluster.clock.ms)
    return {each.address.host for each in registry.in_state(*WorkerState)}


@pytest.mark.parametrize("is_given_up", [False, True])
async def test_a_lost_worker_is_forgotten_unless_a_file_needs_it(is_given_up: bool, monkeypatch) -> None:
    """One lost file made `leave` refuse every vanished spot worker, and the name of the one to start was forgotten."""
    monkeypatch.setattr(lost_file_watch, "INTERVAL_S", 0.01)
    async with Disk().master() as cluster:
        blocks, watch = cluster.master.block_master, cluster.master.lost_files
        staying, spot, needed = [await cluster.worker(host) for host in ("staying", "spot", "needed")]
        await cluster.cached_file("/twice", [spot, staying])
        await cluster.cached_file("/only", [needed])
        assert (await watch.lost_without("spot"), await watch.lost_without("needed")) == (None, "/only")
        for worker_id in (spot, needed):
            lose(cluster, worker_id)
        known_after(cluster, 0, staying)
        await until(lambda: blocks.registry.named("needed", None).holds_only_copies)
        assert (await watch.lost_without("spot"), await watch.lost_without("needed")) == (None, "/only")
        assert await watch.lost_without("unknown") == "/only"
        assert known_after(cluster, DAY_MS, staying) == {"staying", "needed"}
        if is_given_up:
            await blocks.remove_worker("needed", None, is_disabled=False)
        else:
            await cluster.delete("/only")
            await until(lambda: not blocks.registry.named("needed", None).holds_only_copies)
        assert known_after(cluster, DAY_MS, staying) == {"staying"}


@pytest.mark.parametrize("is_in_doubt", [False, True])
async def test_a_lost_worker_is_needed_although_as_many_blocks_are_missing_as_before(is_in_doubt, monkeypatch) -> None:
    """Another block has come back in the same second. The worker to start would be forgotten."""
    monkeypatch.setattr(lost_file_watch, "INTERVAL_S", 0.01)
    async with Disk().master() as cluster:
        registry, watch = cluster.master.block_master.registry, cluster.master.lost_files
        monkeypatch.setattr(watch._stored, "may_have", lambda block_id: is_in_doubt)
        staying, spot, needed = [await cluster.worker(host) for host in ("staying", "spot", "needed")]
        await cluster.cached_file("/twice", [spot, staying])
        await cluster.cached_file("/only", [needed])
        twice, only = ([*registry.named(host, None).block_ids] for host in ("spot", "needed"))
        for worker_id in (spot, needed):
            lose(cluster, worker_id)
        known_after(cluster, 0, staying)
        await until(lambda: any(watch._judged[0]) and registry.named("needed", None).holds_only_copies)
        registry.heartbeat(staying, Heartbeat(added=[("MEM", "MEM", only)], removed=twice), cluster.clock.ms)
        await until(lambda: registry.named("spot", None).holds_only_copies)
        await until(lambda: not registry.named("needed", None).holds_only_copies)
        assert known_after(cluster, DAY_MS, staying) == {"staying", "spot"}


async def test_a_new_leader_may_lack_the_last_blocks_of_a_lost_worker(monkeypatch) -> None:
    """The host of leader and worker has died. `leave` would give up the only copy of a file without `--force`."""
    monkeypatch.setattr(lost_file_watch, "INTERVAL_S", 0.01)
    disk = Disk()
    async with disk.master() as old:
        await old.cached_file("/last", [await old.worker("dead")])
    async with disk.master() as new:
        blocks, staying, dead = new.master.block_master, await new.worker("staying"), await new.worker("dead", [])
        blocks.registry.doubt_blocks()  # its report came while this master was a standby
        lose(new, dead)
        known_after(new, 0, staying)
        await until(lambda: blocks.registry.named("dead", None).holds_only_copies)
        assert await new.master.lost_files.lost_without("dead") == "/last"
        assert known_after(new, DAY_MS, staying) == {"staying", "dead"}


@pytest.mark.parametrize("is_clone", [False, True])
async def test_a_worker_whose_disk_reports_from_another_address(is_clone: bool) -> None:
    """One that has moved would be reported as a problem for 35 minutes; the original of a clone has to stay."""
    async with Disk().master() as cluster:
        old = await cluster.worker("old")
        address = WorkerAddress(host="new", rpc_port=29999, web_port=30000)
        assert cluster.master.block_master.registry.worker_id_for(address, cluster.clock.ms, old) != old
        assert "old" in known_after(cluster, 1000, *[old] * is_clone)
        assert ("old" in known_after(cluster, MOVED_AFTER_MS + 1)) == is_clone
