"""Only the changes of the list of workers travel, or 2,000 readers of 100 workers would fill the leader."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from pyalluxio.client.context import Context
from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.client.policy import LocalFirstWithRoom, MostAvailable, Owner, Policy
from pyalluxio.client.silent_workers import SilentWorkers
from pyalluxio.master.blocks import worker_changes
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen import block_master_pb2 as pb
from tests.support.configuration import conf_of
from tests.support.master.block_master_fakes import CALL, Fixture
from tests.support.waiting import until


class Client(MasterClient):
    """Calls a block master directly, and counts the workers in each reply."""

    def __init__(self, master: Fixture) -> None:
        self.master, self.is_master_old, self.now_s = master, False, 0.0
        self.counts: list[int] = []
        self.context = Context(self, ChannelOptions(), conf_of({}), clock=lambda: self.now_s)

    async def call(self, rpc: Any, request: Any) -> Any:
        reply = await self.master.client.get_worker_info_list(type(request)() if self.is_master_old else request, CALL)
        self.counts.append(len(reply.workerInfos) + len(reply.leftIds))
        return reply

    async def close(self) -> None:
        """There is no connection."""

    async def refresh(self) -> int:
        """Check the client's list against the whole one, and return how many workers have travelled for it."""
        known, whole = await self.context.workers(fresh=True), await self.workers()
        assert sorted(each[:4] for each in known) == sorted(each[:4] for each in whole)
        return self.counts[-2]


async def with_workers(count: int) -> tuple[Fixture, list[int]]:
    master = Fixture()
    return master, [await master.registered(f"w{number}") for number in range(count)]


async def test_each_change_travels_alone() -> None:
    master, ids = await with_workers(100)
    client, registry = Client(master), master.blocks.registry
    assert await client.refresh() == 100
    await master.worker.block_heartbeat(pb.BlockHeartbeatPRequest(workerId=ids[0], usedBytesOnTiers={"MEM": 7}), CALL)
    assert await client.refresh() == 0
    smaller = pb.BlockHeartbeatPRequest(workerId=ids[0], options={"capacityBytesOnTiers": {"MEM": 500}})
    await master.worker.block_heartbeat(smaller, CALL)
    assert await client.refresh() == 1
    await master.registered("new")
    assert await client.refresh() == 1
    registry.leave(registry.worker(ids[1]))
    assert await client.refresh() == 1
    await master.client.decommission_worker(pb.DecommissionWorkerPOptions(workerHostname="w2"), CALL)
    assert await client.refresh() == 1
    await master.registered("w1")
    assert await client.refresh() == 1


async def test_whole_list_comes_from_another_leader_and_after_many_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker_changes, "WORKERS_MAX", 2)
    client = Client((await with_workers(3))[0])
    assert await client.refresh() == 3
    client.master, _ = await with_workers(4)
    assert await client.refresh() == 4
    for host in "abc":
        await client.master.registered(host)
    assert [await client.refresh(), await client.refresh()] == [7, 0]
    client.is_master_old = True
    assert [await client.refresh(), await client.refresh()] == [7, 7]


async def beat_for(master: Fixture, seconds: int, *worker_ids: int) -> None:
    """Let time pass in which only these workers send heartbeats."""
    for _ in range(seconds):
        master.clock.ms += 1000
        for worker_id in worker_ids:
            await master.worker.block_heartbeat(pb.BlockHeartbeatPRequest(workerId=worker_id), CALL)
        list(master.blocks.upkeep())


async def usable_hosts(client: Client) -> list[str]:
    return [each.address.host for each in await client.context.answering_workers((), Owner(), fresh=True)]


@pytest.mark.parametrize(("interval_ms", "silent_s"), [(1000, 5), (10_000, 32)])
async def test_a_client_leaves_out_a_worker_while_its_heartbeats_are_missing(
    monkeypatch: pytest.MonkeyPatch, interval_ms: int, silent_s: int
) -> None:
    """Each new process of a data loader would wait ten seconds for it. It stays listed, and so keeps its paths."""
    monkeypatch.setattr(SilentWorkers, "_answers", lambda *_: asyncio.Future())
    master = Fixture(heartbeat_interval_ms=interval_ms)
    first, second = [await master.registered(host) for host in ("w0", "w1")]
    running, new = Client(master), Client(master)
    await beat_for(master, silent_s, second)
    assert await usable_hosts(running) == ["w0", "w1"]
    await beat_for(master, 1, second)
    for client in (running, new):
        assert await usable_hosts(client) == ["w1"] and len(client.context.workers_known) == 2
    await beat_for(master, 1, first, second)
    for client in (running, new):
        assert await usable_hosts(client) == ["w0", "w1"]
        await client.context.close()
    assert running.counts == [2, 1, 1]


async def test_a_worker_that_answers_is_used_although_the_leader_misses_it(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its heartbeats may only be late. Reading its files from the storage would cache them a second time."""
    monkeypatch.setattr(SilentWorkers, "_answers", lambda *_: asyncio.sleep(0, True))
    master, (_, second) = await with_workers(2)
    client = Client(master)
    await beat_for(master, 6, second)
    [late, _] = await client.context.workers()
    assert late.is_silent
    await until(lambda: not client.context.silent.is_suspect(late.address))
    assert await usable_hosts(client) == ["w0", "w1"]
    await client.context.close()


async def test_unchanged_list_is_not_walked_by_the_client() -> None:
    client = Client((await with_workers(1000))[0])
    hits = client.context.hits
    workers = await client.context.workers()
    await hits.follow_workers()
    live = hits.live
    client.now_s += 60
    await hits.follow_workers()
    await until(lambda: client.counts == [1000, 0])
    await hits.follow_workers()
    assert client.context.workers_known is workers
    assert hits.live is live
    await client.context.close()


@pytest.mark.parametrize("policy", [MostAvailable(), LocalFirstWithRoom()])
async def test_policy_that_looks_at_free_space_gets_current_values(policy: Policy) -> None:
    master, (worker_id,) = await with_workers(1)
    client = Client(master)
    for used_bytes in (300, 900):
        report = pb.BlockHeartbeatPRequest(workerId=worker_id, usedBytesOnTiers={"MEM": used_bytes})
        await master.worker.block_heartbeat(report, CALL)
        client.now_s += 60
        for each in (Owner(), policy, Owner(), policy):
            (worker,) = await client.context.answering_workers((), each)
        assert worker.used_bytes == used_bytes
    assert client.counts == [1, 1, 0, 1]
    await client.context.close()
