"""Blocks that only a leaving worker has get elsewhere; whole masters, workers played by the test."""

from __future__ import annotations

import random
from typing import Any

import pytest

from pyalluxio.errors import AccessDenied, Unavailable
from pyalluxio.master.blocks.worker_drain import WorkerDrain
from pyalluxio.master.blocks.workers import Heartbeat
from pyalluxio.master.rpc.block_service import BlockMasterClientService
from pyalluxio.wire.auth.sasl import ANONYMOUS, Identity
from pyalluxio.wire.gen import block_master_pb2 as pb
from pyalluxio.wire.server.handlers import Call
from tests.support.master.master_harness import ASYNC_THROUGH, OWNER, Disk, Harness

CALL = Call(Identity(OWNER, OWNER))


class Fetches:
    """Notes who was to fetch which block from whom, and lets the master know that it is there."""

    def __init__(self, cluster: Harness) -> None:
        self.cluster = cluster
        self.made: list[tuple[str, str, int]] = []
        self.error: Unavailable | None = None

    async def __call__(self, target: Any, source: Any, block_id: int, length_bytes: int) -> None:
        if self.error is not None:
            raise self.error
        self.made.append((target.host, source.host, block_id))
        registry = self.cluster.master.block_master.registry
        worker = registry.named(target.host, None)
        registry.commit_block(worker.id, block_id, "MEM", "MEM", length_bytes, self.cluster.clock.ms)


def drain_of(cluster: Harness) -> tuple[WorkerDrain, Fetches]:
    fetches = Fetches(cluster)
    master = cluster.master
    return WorkerDrain(master.file_system, master.block_master, fetches, master.persistence), fetches


def client_of(cluster: Harness) -> BlockMasterClientService:
    return BlockMasterClientService(cluster.master.block_master, cluster.master.file_system.check_superuser)


async def decommission(cluster: Harness, host: str, *, again: bool = True, call: Call = CALL) -> None:
    request = pb.DecommissionWorkerPOptions(workerHostname=host, workerWebPort=30000, canRegisterAgain=again)
    await client_of(cluster).decommission_worker(request, call)


async def one_round(cluster: Harness, drain: WorkerDrain, host: str = "w1") -> int | None:
    """Do what the leader does every second; return how many blocks were found on the worker alone."""
    worker = cluster.master.block_master.registry.named(host, None)
    await drain.look_after(worker, drain.room())
    return worker.only_there


async def test_the_only_copies_are_fetched_by_others() -> None:
    """A MUST_CACHE file is nowhere else: stopping its worker would be the end of it."""
    disk = Disk()
    async with disk.master() as cluster:
        leaving, staying = await cluster.worker("w1"), await cluster.worker("w2")
        only = await cluster.cached_file("/only", [leaving])
        twice = await cluster.cached_file("/twice", [leaving, staying])
        stored = await cluster.through_file("/stored")
        await cluster.blocks.commit_block(_commit(leaving, stored.blockIds[0]), CALL)
        drain, fetches = drain_of(cluster)
        await decommission(cluster, "w1")
        assert await one_round(cluster, drain) == 2
        # The second one is there already, and might be evicted until its worker is asked for it.
        assert sorted(fetches.made) == [("w2", "w1", info.blockIds[0]) for info in (only, twice)]
        assert await one_round(cluster, drain) == 0
        places = {info.path: _hosts(info) for info in await cluster.infos("/")}
        assert places == {"/only": ["w2"], "/twice": ["w2"], "/stored": []}
    disk.check()


async def test_without_room_elsewhere_the_file_is_written_to_the_under_storage() -> None:
    """Otherwise another worker would evict the only copy of another file for it."""
    disk = Disk()
    async with disk.master() as cluster:
        leaving = await cluster.worker("w1")
        await cluster.worker("w2")
        info = await cluster.cached_file("/large", [leaving], length=901)
        drain, fetches = drain_of(cluster)
        await decommission(cluster, "w1")
        assert await one_round(cluster, drain) == 1
        assert fetches.made == []
        assert list(await cluster.heartbeat(leaving)) == [info.fileId], "the leaving worker writes it itself"
        await cluster.ufs.put(cluster.temp_path(info.fileId), b"x" * 901)
        await cluster.heartbeat(leaving, persisted=[info.fileId])
        assert await one_round(cluster, drain) == 0
        assert (await cluster.status("/large")).persistenceState == "PERSISTED"
    disk.check()


async def test_what_is_to_be_persisted_anyhow_is_copied_only_when_that_takes_long() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        leaving = await cluster.worker("w1")
        await cluster.worker("w2")
        await cluster.cached_file("/f", [leaving], persist_wait_ms=0)
        drain, fetches = drain_of(cluster)
        await decommission(cluster, "w1")
        assert await one_round(cluster, drain) == 1
        assert fetches.made == []
        disk.clock.ms += 31_000
        await one_round(cluster, drain)
        assert len(fetches.made) == 1
    disk.check()


@pytest.mark.parametrize("wait_ms", [3_600_000, None], ids=["in an hour", "never by itself"])
async def test_the_last_worker_does_not_wait_for_a_late_persistence(wait_ms: int | None) -> None:
    """Its host is shutting down, and no other worker can take the blocks."""
    disk = Disk()
    async with disk.master() as cluster:
        leaving = await cluster.worker("w1")
        info = await cluster.cached_file("/f", [leaving], persist_wait_ms=wait_ms, write_type=ASYNC_THROUGH)
        drain, _ = drain_of(cluster)
        assert list(await cluster.heartbeat(leaving)) == []
        await decommission(cluster, "w1")
        await one_round(cluster, drain)
        if wait_ms is None:
            disk.clock.ms += 31_000
            await one_round(cluster, drain)
        assert list(await cluster.heartbeat(leaving)) == [info.fileId]
    disk.check()


async def test_a_copy_that_fails_is_tried_again_and_counted_until_then() -> None:
    """The operator must not get the answer that the worker can be stopped."""
    disk = Disk()
    async with disk.master() as cluster:
        leaving = await cluster.worker("w1")
        await cluster.worker("w2")
        info = await cluster.cached_file("/f", [leaving])
        drain, fetches = drain_of(cluster)
        await decommission(cluster, "w1")
        fetches.error = Unavailable("no route")
        assert await one_round(cluster, drain) == 1
        assert await one_round(cluster, drain) == 1
        assert _hosts(await cluster.status("/f")) == ["w1"], "it is read there until then"
        fetches.error = None
        await one_round(cluster, drain)
        assert fetches.made == [("w2", "w1", info.blockIds[0])]
    disk.check()


@pytest.mark.parametrize("seed", range(12))
async def test_a_worker_may_only_go_once_running_ones_have_its_files(seed: int) -> None:
    """A host without power counts as live for minutes, but neither keeps a copy nor takes one."""
    draw, disk = random.Random(seed), Disk()
    async with disk.master() as cluster:
        registry = cluster.master.block_master.registry
        leaving, *others = [await cluster.worker(f"w{number}") for number in range(1, 5)]
        running, block_ids = set(draw.sample(others, draw.randint(1, 2))), []
        for number in range(6):
            holders = [leaving, *draw.sample(others, draw.randint(0, 2))]
            info = await cluster.cached_file(f"/{number}", holders, persist_wait_ms=draw.choice([None, 0]))
            block_ids += info.blockIds
        drain, _ = drain_of(cluster)
        await decommission(cluster, "w1")
        for pause_ms in (draw.randint(1, 3_000), 31_000, 31_000, 31_000):  # at first, the others have only just died
            disk.clock.ms += pause_ms
            for worker_id in (leaving, *running):
                registry.heartbeat(worker_id, Heartbeat(), disk.clock.ms)
            at_risk = sum(running.isdisjoint(registry.blocks.workers_of(each)) for each in block_ids)
            if pause_ms > 3_000:
                assert bool(await cluster.master.lost_files.lost_without("w1")) == bool(at_risk)
            count = await one_round(cluster, drain)
            assert count is not None
            assert count >= at_risk
        assert count == 0
    disk.check()


async def test_the_next_leader_knows_who_is_out_of_service() -> None:
    """A fail-over in the middle of a decommissioning would send new blocks to a worker that is about to stop."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.worker("w1")
        await cluster.worker("w2")
        await decommission(cluster, "w1", again=False)
    async with disk.master() as cluster:
        await cluster.worker("w1")
        await cluster.worker("w2")
        client = client_of(cluster)
        listed = await client.get_worker_info_list(pb.GetWorkerInfoListPOptions(), CALL)
        assert [info.address.host for info in listed.workerInfos] == ["w2"]
        assert not (await cluster.status("/")).xattr, "the order is nobody's business but the master's"
        await client.remove_disabled_worker(
            pb.RemoveDisabledWorkerPOptions(workerHostname="w1", workerWebPort=30000), CALL
        )
        listed = await client.get_worker_info_list(pb.GetWorkerInfoListPOptions(), CALL)
        assert [info.address.host for info in listed.workerInfos] == ["w1", "w2"]
    disk.check()


async def test_only_a_superuser_takes_workers_out_of_service() -> None:
    """Otherwise any user could write the whole cache to the under storage."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.worker("w1")
        with pytest.raises(AccessDenied):
            await decommission(cluster, "w1", call=Call(ANONYMOUS))


def _commit(worker_id: int, block_id: int) -> pb.CommitBlockPRequest:
    return pb.CommitBlockPRequest(workerId=worker_id, tierAlias="MEM", mediumType="MEM", blockId=block_id, length=5)


def _hosts(info: Any) -> list[str]:
    return [place.workerAddress.host for block in info.fileBlockInfos for place in block.blockInfo.locations]
