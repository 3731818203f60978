"""Commits and reports overtake each other on their way to an official master, which frees what it does not know."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from pyalluxio.client.masters.leader import LeaderFinder
from pyalluxio.errors import DeadlineExceeded
from pyalluxio.ids import BlockId, block_id
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen import block_master_pb2, common_pb2
from pyalluxio.wire.methods import Method, method
from pyalluxio.worker.masters import heartbeat
from pyalluxio.worker.masters.master_link import BLOCK_CLIENTS, MasterLink
from pyalluxio.worker.masters.reporting import REPORT_WAIT_S, Reporting
from pyalluxio.worker.metrics import WorkerMetrics
from tests.peer import official
from tests.support.waiting import pace, until
from tests.support.worker.reporting import QUICK, in_background, open_blocks, put, reported

pytestmark = [pytest.mark.e2e, pytest.mark.full, pytest.mark.java]

TIMEOUT_S = 60
_numbers = itertools.count(1, 2)


async def _nothing(*given: Any) -> None:
    """Return at once."""


class Worker(MasterLink):
    """A worker's store and reports; a test can hold up its commits and its registrations."""

    def __init__(self, master: official.OfficialMaster, folder: Path) -> None:
        finder = LeaderFinder([f"127.0.0.1:{master.properties['alluxio.master.rpc.port']}"], _nothing)
        super().__init__(finder, ChannelOptions(user="root"))
        self.number = port = next(_numbers)
        address = common_pb2.WorkerNetAddress(host="127.0.0.1", rpcPort=port, dataPort=port, webPort=port + 1)
        self.blocks = open_blocks(folder)
        self.reporting = Reporting(self, self.blocks, WorkerMetrics(), address, replace(QUICK, interval_s=3600))
        self.reporter = self.reporting._reporters[""]
        self.before_commit: Callable[[], Awaitable[None]] = _nothing
        self.before_registration: Callable[[], Awaitable[None]] = _nothing
        self.heartbeats: list[Any] = []
        self.ordered: set[int] = set()

    async def heartbeat(self, request: Any, timeout_s: float) -> Any:
        answer = await super().heartbeat(request, timeout_s)
        self.heartbeats.append(request)
        self.ordered.update(answer.command.data)
        return answer

    async def register(self, messages: Iterable[Any], deadline_s: float, replies: list[Any]) -> None:
        messages = list(messages)
        await self.before_registration()
        await super().register(messages, deadline_s, replies)

    async def once(self, rpc: Method, request: Any, timeout_s: float, *, authenticated: bool = True) -> Any:
        if rpc.name == "CommitBlock":
            await self.before_commit()
        return await super().once(rpc, request, timeout_s, authenticated=authenticated)

    async def report(self) -> None:
        await asyncio.wait_for(self.reporter.report_now(), TIMEOUT_S)

    async def write(self, sequence: int) -> BlockId:
        block = await put(self.blocks, block_id(self.number, sequence), b"data")
        await asyncio.wait_for(self.reporting.commit(block), TIMEOUT_S)
        return block.block_id

    async def require_only(self, *kept: BlockId) -> None:
        """Check store and master, after a block that is never committed has been freed."""
        left_over = (await put(self.blocks, block_id(self.number, 999), b"data")).block_id
        async with asyncio.timeout(TIMEOUT_S):
            while not any(left_over in each.removedBlockIds for each in self.heartbeats):
                await self.report()
        assert {each.block_id for each in self.blocks.store.blocks()} == set(kept)
        for block in kept:
            request = block_master_pb2.GetBlockInfoPRequest(blockId=block)
            known = await self.call(method(BLOCK_CLIENTS, "GetBlockInfo"), request)
            assert [each.workerId for each in known.blockInfo.locations] == [self.reporting.worker_id]


@pytest.fixture(scope="module")
def master(tmp_path_factory: pytest.TempPathFactory) -> Iterator[official.OfficialMaster]:
    with official.official_master(tmp_path_factory.mktemp("official")) as running:
        running.shell("ls", "/")  # it serves
        yield running


@pytest.fixture
async def worker(master: official.OfficialMaster, tmp_path: Path) -> AsyncIterator[Worker]:
    running = Worker(master, tmp_path)
    async with in_background(running.reporting.run()):
        await until(lambda: running.heartbeats, TIMEOUT_S)
        yield running
    await running.reporting.close()
    await running.close()
    running.blocks.close()


@pytest.mark.parametrize("report", ["heartbeat", "registration"])
async def test_a_block_stays_when_a_report_overtakes_its_commit(worker: Worker, report: str) -> None:
    """It was deleted while its writer was told that it is stored."""

    async def overtake() -> None:
        if report == "registration":
            worker.reporter.register_soon()
        await worker.report()
        await worker.report()

    worker.before_commit = overtake
    block = await worker.write(0)
    assert block in worker.ordered
    await worker.require_only(block)


async def test_blocks_stay_when_their_commits_overtake_a_registration(
    worker: Worker, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The master frees what the registration lacks, and the next report does not have room for all of it."""
    monkeypatch.setattr(heartbeat, "CHANGES_PER_REPORT_MAX", 2)
    blocks: list[BlockId] = []

    async def overtake() -> None:
        blocks.extend([await worker.write(sequence) for sequence in range(10)])

    worker.before_registration = overtake
    worker.reporter.register_soon()
    await worker.report()
    assert len(worker.ordered) == 10 - 2
    await worker.require_only(*blocks)


async def test_a_committed_block_is_not_reported_again(worker: Worker) -> None:
    """That withdrew the order of a `free` that followed the write at once."""
    block = await worker.write(0)
    await worker.require_only(block)
    assert block not in reported(worker.heartbeats, "addedBlocks")


async def test_a_write_waits_for_a_slow_report_of_its_block(worker, monkeypatch):
    """Afterwards that report would withdraw the order of a `free`."""
    send = worker.heartbeat

    async def slowly(request, timeout_s):
        monkeypatch.undo()
        await pace(REPORT_WAIT_S / 4)
        return await send(request, timeout_s)

    async def begin_report():
        worker.reporter.wake()
        await until(lambda: worker.heartbeat is not slowly)

    monkeypatch.setattr(worker, "heartbeat", slowly)
    worker.before_commit = begin_report
    block = await worker.write(0)
    assert block in reported(worker.heartbeats, "addedBlocks")
    await worker.require_only(block)


async def test_a_block_is_reported_if_its_eviction_may_arrive_after_its_commit(
    worker: Worker, monkeypatch: pytest.MonkeyPatch
) -> None:
    late: list[Any] = []

    async def time_out(request: Any, timeout_s: float) -> None:
        late.append(request)
        raise DeadlineExceeded("The master is slow.")

    await worker.blocks.remove(await worker.write(0))
    monkeypatch.setattr(worker, "heartbeat", time_out)
    await worker.report()
    monkeypatch.undo()
    block = await worker.write(0)
    await worker.heartbeat(late[0], TIMEOUT_S)
    await worker.require_only(block)
