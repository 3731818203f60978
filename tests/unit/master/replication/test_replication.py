"""Copies of blocks on a whole master, with workers played by the test."""

from __future__ import annotations

import asyncio
import logging
import time
from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio.master.blocks.workers import Heartbeat
from pyalluxio.master.replication import replication
from pyalluxio.master.state.inode import Inode
from tests.support.master.master_harness import Disk, settle
from tests.support.master.replicated import SECOND_MS, FakeWorkers


async def test_a_minimum_leads_to_copies_within_seconds() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1", "w2", "w3")
        block = await workers.file("/f", ["w1"])
        await workers.pass_time(2)
        assert workers.made == []
        await cluster.set("/f", replicationMin=3)
        await workers.pass_time(1)
        assert workers.holders(block) == {"w1", "w2", "w3"}
    disk.check()


async def test_a_silent_worker_is_replaced_within_a_minute() -> None:
    """It is marked lost after five minutes; the other copy could be gone by then, too."""
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1", "w2", "w3")
        block = await workers.file("/f", ["w1", "w2"], replicationMin=2)
        await workers.pass_time(5)
        workers.by_host["w1"].is_alive = False
        await workers.pass_time(60)
        assert workers.holders(block) == {"w2", "w3"}


async def test_a_restarting_worker_is_waited_for() -> None:
    """Restarting one worker after the other would copy the whole cache otherwise."""
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1", "w2", "w3")
        await workers.file("/f", ["w1", "w2"], replicationMin=2)
        await workers.pass_time(35)
        workers.registry.leave(workers.registry.live(workers.by_host["w1"].id))
        workers.by_host["w1"].is_alive = False
        await workers.pass_time(10)
        await workers.join("w1")
        await workers.pass_time(60)
        assert workers.made == []


async def test_a_worker_that_stops_during_a_look_is_waited_for(monkeypatch: pytest.MonkeyPatch) -> None:
    """A look at a million files takes minutes, so there is nearly always one."""
    monkeypatch.setattr(replication, "PAGE_FILES", 1)
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1", "w2", "w3")
        for path in ("/f1", "/f2", "/f3"):
            await workers.file(path, ["w1", "w2"], replicationMin=2)
        await workers.pass_time(5)
        follow, pages = workers.replication._follow_workers, 0

        def stop_one() -> None:
            nonlocal pages
            pages += 1
            if pages == 1:
                workers.registry.leave(workers.registry.live(workers.by_host["w1"].id))
                workers.by_host["w1"].is_alive = False
                cluster.clock.ms += SECOND_MS
            follow()

        monkeypatch.setattr(workers.replication, "_follow_workers", stop_one)
        while not pages:
            await workers.pass_time(1)
        await workers.pass_time(10)
        assert workers.made == []
        await workers.pass_time(10)
        assert [call[0] for call in workers.made] == ["copy"] * 3


@pytest.mark.parametrize("host", ["w1", "w2"])
async def test_a_maximum_never_removes_the_only_copy(host: str) -> None:
    """The master may still believe in a copy that was lost with a disk."""
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1", "w2")
        block = await workers.file("/f", ["w1", "w2"])
        workers.by_host[host].blocks.clear()
        await cluster.set("/f", replicationMax=1)
        await workers.pass_time(5)
        assert [call[0] for call in workers.made].count("remove") == 1
        assert len(workers.holders(block)) == 1


async def test_a_copy_stays_when_no_other_worker_confirms_its_own() -> None:
    """Workers that have just died still count as alive."""
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1", "w2", "w3")
        block = await workers.file("/f", ["w1", "w2", "w3"])
        await cluster.set("/f", replicationMax=1)
        workers.by_host["w1"].is_alive = workers.by_host["w2"].is_alive = False
        await workers.pass_time(100)
        assert workers.holders(block) == {"w3"}


async def test_a_stored_file_is_loaded_from_the_under_storage() -> None:
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1")
        await cluster.through_file("/stored")
        await cluster.set("/stored", replicationMin=1)
        await workers.pass_time(1)
        assert [call[:2] for call in workers.made] == [("load", "w1")]
        assert workers.made[0][2].endswith("/data/stored")


async def test_a_storage_that_is_down_is_not_flooded_with_requests() -> None:
    """A million pinned files would ask every worker every second."""
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1", "w2", "w3")
        workers.is_storage_up = False
        info = await cluster.through_file("/stored", replicationMin=1)
        await workers.pass_time(300)
        assert 3 <= len(workers.made) <= 5
        workers.is_storage_up = True
        await workers.pass_time(90)
        assert len(workers.holders(info.blockIds[0])) == 1


async def test_a_storage_that_delivers_nothing_is_asked_slowly(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only some thousand blocks are remembered: the others would be requested again and again."""
    monkeypatch.setattr(replication, "FAILED_IN_ROW_MAX", 4)
    monkeypatch.setattr(replication, "FAILED_PAUSE_S", 60.0)
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1")
        workers.is_storage_up = False
        for number in range(40):
            await cluster.through_file(f"/f{number}", replicationMin=1)
        for _ in range(10):
            cluster.clock.ms += SECOND_MS
            await workers.replication.look()
            await settle()
        assert len(workers.made) == replication.SLOTS + 3
        for task in workers.replication._tasks.values():
            task.cancel()


async def test_many_files_without_enough_copies_do_not_block_the_master(monkeypatch: pytest.MonkeyPatch) -> None:
    """With 500 workers, deciding about one block takes a millisecond."""
    now_s = 0.0
    in_row, longest = 0, 0
    monkeypatch.setattr(replication, "time", SimpleNamespace(perf_counter=lambda: now_s, monotonic=time.monotonic))
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1")
        for number in range(40):
            await workers.file(f"/f{number}", ["w1"], replicationMin=2)
        decide = workers.replication._case_of

        def slowly(*arguments: Any) -> Any:
            nonlocal now_s, in_row, longest
            now_s += 0.001
            in_row += 1
            longest = max(longest, in_row)
            return decide(*arguments)

        async def others() -> None:
            nonlocal in_row
            while True:
                in_row = 0
                await asyncio.sleep(0)

        monkeypatch.setattr(workers.replication, "_case_of", slowly)
        other = asyncio.create_task(others())
        await workers.pass_time(1)
        other.cancel()
        assert 1 <= longest <= 5


async def test_what_cannot_be_done_is_reported_once(caplog: pytest.LogCaptureFixture) -> None:
    """A line each minute for each file would hide everything else in the log."""
    caplog.set_level(logging.INFO, "pyalluxio.master.replication")
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1", "w2")
        for number in range(3):
            await workers.file(f"/f{number}", ["w1"], replicationMin=3)
        await workers.pass_time(300)
        (message,) = caplog.messages
        assert message.startswith("/f0 should have at least 3 copies; block ")
        assert message.endswith(" has 2: 3 copies need 3 workers in service, and there are 2.")
        await workers.join("w3")
        await workers.pass_time(200)
        assert len(caplog.messages) == 2


async def test_another_worker_is_tried_when_one_is_full() -> None:
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1", "w2", "w3", "w4")
        for host in ("w2", "w3"):
            workers.by_host[host].is_full = True
        block = await workers.file("/f", ["w1"], replicationMin=2)
        await workers.pass_time(2)
        assert workers.holders(block) == {"w1", "w4"}


async def test_a_lost_copy_is_replaced_at_once() -> None:
    """A disk fails and its worker goes on: among a million files, the next regular look may be minutes away."""
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1", "w2", "w3")
        block = await workers.file("/f", ["w1", "w2"], replicationMin=2)
        await workers.pass_time(5)
        worker = workers.by_host["w1"]
        worker.blocks.clear()
        workers.registry.heartbeat(worker.id, Heartbeat(removed=(block,)), cluster.clock.ms)
        await workers.pass_time(1)
        assert workers.holders(block) == {"w2", "w3"}


@pytest.mark.parametrize("stops", [False, True])
async def test_files_of_a_lost_worker_come_first(monkeypatch: pytest.MonkeyPatch, *, stops: bool) -> None:
    """A look at all files takes minutes if there are ten million."""
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join("w1", "w2", "w3")
        for number in range(20):
            await workers.file(f"/f{number}", ["w1", "w2" if number % 7 else "w3"], replicationMin=2)
        await workers.pass_time(5)
        looked_at: list[str] = []
        look_at = workers.replication._look_at

        async def noted(inode: Inode) -> None:
            looked_at.append(inode.name)
            await look_at(inode)

        monkeypatch.setattr(workers.replication, "_look_at", noted)
        lost = workers.by_host["w3"]
        lost.is_alive = False
        if stops:
            workers.registry.leave(workers.registry.live(lost.id))
            while workers.registry.purge():
                pass
        while not workers.made:
            looked_at.clear()
            await workers.pass_time(1)
        assert looked_at[:3] == ["f0", "f7", "f14"]
        assert workers.made == [("copy", "w1", "w2")] * 3
