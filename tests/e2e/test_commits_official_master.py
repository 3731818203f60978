"""A new block stays when a report to an official master overtakes its commit, so that the master orders it freed."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.client.leader import LeaderFinder
from pyalluxio.ids import block_id
from pyalluxio.wire.channel import ChannelOptions
from pyalluxio.wire.gen import block_master_pb2, common_pb2
from pyalluxio.wire.methods import Method, method
from pyalluxio.worker.master_link import BLOCK_CLIENTS, MasterLink
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.reporting import Reporting
from tests.peer import official
from tests.unit.worker.test_reports import QUICK, in_background, open_blocks, put
from tests.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.java]


class LateCommits(MasterLink):
    """Holds each commit back until the master has ordered its block freed twice."""

    def __init__(self, address: str) -> None:
        async def probe(address: str) -> None:
            """There is only one master."""

        super().__init__(LeaderFinder([address], probe), ChannelOptions(user="root"))
        self.orders: list[list[int]] = []  # of each heartbeat

    async def heartbeat(self, request: Any, timeout_s: float) -> Any:
        answer = await super().heartbeat(request, timeout_s)
        self.orders.append(list(answer.command.data))
        return answer

    async def once(self, rpc: Method, request: Any, timeout_s: float, *, authenticated: bool = True) -> Any:
        if rpc.name == "CommitBlock":
            await until(lambda: self.orders.count([request.blockId]) >= 2 or self.is_over(request.blockId), 60)
        return await super().once(rpc, request, timeout_s, authenticated=authenticated)

    def is_over(self, block: int) -> bool:
        return [block] in self.orders and not self.orders[-1]


@pytest.fixture(scope="module")
def master(tmp_path_factory: pytest.TempPathFactory) -> Iterator[official.OfficialMaster]:
    with official.official_master(tmp_path_factory.mktemp("official")) as running:
        yield running


@pytest.mark.parametrize("report", ["heartbeat", "registration"])
async def test_a_block_stays_when_a_report_overtakes_its_commit(
    master: official.OfficialMaster, tmp_path: Path, report: str
) -> None:
    """It was deleted while its writer was told that it is stored."""
    port = 1 if report == "heartbeat" else 3  # each case is another worker
    written, left_over = block_id(port, 0), block_id(port, 1)
    address = common_pb2.WorkerNetAddress(host="127.0.0.1", rpcPort=port, dataPort=port, webPort=port + 1)
    link, blocks = LateCommits(f"127.0.0.1:{master.properties['alluxio.master.rpc.port']}"), open_blocks(tmp_path)
    reporting = Reporting(link, blocks, WorkerMetrics(), address, QUICK)
    try:
        if report == "registration":
            block = await put(blocks, written, b"data")
        async with in_background(reporting.run()):
            if report == "heartbeat":
                await until(lambda: link.orders, 60)
                block = await put(blocks, written, b"data")
            async with asyncio.timeout(60):
                await reporting.commit(block)
            # A block that is never committed is freed as before, and no order is left afterwards.
            await put(blocks, left_over, b"data")
            await until(lambda: link.is_over(left_over), 30)
        assert [each.block_id for each in blocks.store.blocks()] == [written]
        request = block_master_pb2.GetBlockInfoPRequest(blockId=written)
        known = await link.call(method(BLOCK_CLIENTS, "GetBlockInfo"), request)
        assert [each.workerId for each in known.blockInfo.locations] == [reporting.worker_id]
    finally:
        await reporting.close()
        await link.close()
        blocks.close()
