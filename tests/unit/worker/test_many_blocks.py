"""With very many blocks no step of the worker's event loop may be long: heartbeats and clients wait for it.

The steps are counted: whatever has to do with all blocks must let others run again and again meanwhile. `make full`
has a million blocks, and also measures the processor time of the steps.
"""

from __future__ import annotations

import asyncio
import gc
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest

from pyalluxio.ids import SessionId, block_id
from pyalluxio.wire.gen import block_master_pb2 as pb
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.methods import Method
from pyalluxio.worker.disk.blocks import BlockFiles
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.storage_check import StorageCheck
from pyalluxio.worker.masters import heartbeat
from pyalluxio.worker.masters.heartbeat import MasterReporter, ReportSettings
from pyalluxio.worker.masters.report_calls import ReportCalls
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.rpc.freeing import free_all
from pyalluxio.worker.store import BlockStore, DirectorySpec
from tests.support.scale import rounds
from tests.support.worker.local_blocks import Cluster, adding_to

USUAL_BLOCKS = 5000
BLOCKS = rounds("PYALLUXIO_WORKER_BLOCKS", USUAL_BLOCKS, 1_000_000)
IS_FULL = BLOCKS > USUAL_BLOCKS
pytestmark = [pytest.mark.alone] if IS_FULL else []

BLOCK_BYTES = 1000
STEP_S_MAX = 0.05


class Stream:
    """A registration that is acknowledged message by message."""

    def __init__(self, messages: list[Any]) -> None:
        self._messages = messages
        self._has_ended = False

    async def write(self, message: Any) -> None:
        message.SerializeToString()
        self._messages.append(message)
        await asyncio.sleep(0)

    async def read(self) -> Any:
        return None if self._has_ended else pb.RegisterWorkerPResponse()

    async def done_writing(self) -> None:
        self._has_ended = True

    def cancel(self) -> None:
        """Nothing is under way."""


class Master(ReportCalls):
    """Takes every report as a Python master does."""

    def __init__(self) -> None:
        self.messages: list[Any] = []
        self.reports: list[Any] = []
        self.to_free: list[int] = []

    async def once(self, rpc: Method, request: Any, timeout_s: float, *, authenticated: bool = True) -> Any:
        request.SerializeToString()
        await asyncio.sleep(0)
        if rpc.name != "BlockHeartbeat":
            return rpc.response_class(**({"workerId": 7} if rpc.name == "GetWorkerId" else {"allowed": True}))
        self.reports.append(request)
        kind = common_pb2.Free if self.to_free else common_pb2.Nothing
        command = common_pb2.Command(commandType=kind, data=self.to_free)
        self.to_free = []
        return pb.BlockHeartbeatPResponse(command=command, term=1, leads=True, acknowledgedReport=request.reportNumber)

    async def open_stream(self, rpc: Method, deadline_s: float) -> Any:
        return Stream(self.messages)


class Turns:
    """Counts how often others run, and how much processor time the longest wait for that took."""

    def __init__(self) -> None:
        self.count = 0
        self.longest_s = 0.0

    async def run(self) -> None:
        while True:
            before_s = time.thread_time()
            await asyncio.sleep(0)
            self.longest_s = max(self.longest_s, time.thread_time() - before_s)
            self.count += 1


@asynccontextmanager
async def full_worker() -> AsyncIterator[tuple[LocalBlocks, MasterReporter, Master]]:
    """A worker whose blocks have no files: what is done about them is the same, and a million are made in seconds."""
    with tempfile.TemporaryDirectory(prefix="alluxio-test-", dir="/dev/shm") as folder:
        store = BlockStore([DirectorySpec(0, "MEM", "MEM", BLOCKS * BLOCK_BYTES)])
        (where,) = store.locations
        for number in range(BLOCKS):
            store.adopt(block_id(number + 1, 0), BLOCK_BYTES, where)
        files = BlockFiles({where: folder})
        files.open(where, 0)
        blocks, master = LocalBlocks(store, files), Master()
        address = common_pb2.WorkerNetAddress(host="w", rpcPort=1)
        reporter = MasterReporter(master, blocks, WorkerMetrics(), address, ReportSettings())
        gc.freeze()
        yield blocks, reporter, master
        gc.unfreeze()
        await reporter.close()
        blocks.close()


async def reported(reporter: MasterReporter) -> None:
    while await reporter._beat():
        pass


async def registered(blocks: LocalBlocks, reporter: MasterReporter, master: Master) -> None:
    await reporter.register()
    told = {number for each in master.messages for entry in each.currentBlocks for number in entry.value.blockId}
    assert len(told) == BLOCKS


async def evicted_for_a_large_block(blocks: LocalBlocks, reporter: MasterReporter, master: Master) -> None:
    await adding_to(blocks).create(SessionId(5), block_id(BLOCKS + 1, 0), BLOCKS * BLOCK_BYTES)
    assert blocks.store.block_count == 0


async def freed(blocks: LocalBlocks, reporter: MasterReporter, master: Master) -> None:
    await reporter.register()
    while blocks.store.block_count:
        master.to_free = [block.block_id for _, block in zip(range(10_000), blocks.store.blocks(), strict=False)]
        await reporter._beat()
        await asyncio.wait(reporter._orders._tasks)


async def emptied(blocks: LocalBlocks, reporter: MasterReporter, master: Master) -> None:
    await free_all(blocks, Cluster().stored_files)
    assert blocks.store.block_count == 0


async def wiped(blocks: LocalBlocks, reporter: MasterReporter, master: Master) -> None:
    await reporter.register()
    (where,) = blocks.store.locations
    await StorageCheck(blocks).find_missing(where)
    assert blocks.store.block_count == 0
    await reported(reporter)
    removed = sum(len(report.removedBlockIds) for report in master.reports)
    assert removed == BLOCKS or len(master.messages) > 1, "a registration tells more at once"
    report = reporter._report(reporter._state(), set(), set(), {})
    assert report.digestTiers == ["MEM"], "compared again when nothing is left to report"


async def lost(blocks: LocalBlocks, reporter: MasterReporter, master: Master) -> None:
    (where,) = blocks.store.locations
    await blocks.lose(where, "it failed")
    assert blocks.store.block_count == 0


@pytest.mark.parametrize("act", [registered, evicted_for_a_large_block, freed, emptied, wiped, lost])
async def test_others_run_while_all_blocks_are_dealt_with(
    act: Callable[[LocalBlocks, MasterReporter, Master], Awaitable[None]], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A worker with a million blocks did not answer for seconds at each change of the leader."""
    if not IS_FULL:
        monkeypatch.setattr(heartbeat, "BLOCKS_PER_MESSAGE_MAX", 250)
        monkeypatch.setattr(heartbeat, "CHANGES_PER_REPORT_MAX", 250)
    async with full_worker() as (blocks, reporter, master):
        turns = Turns()
        others = asyncio.create_task(turns.run())
        await asyncio.sleep(0)
        await act(blocks, reporter, master)
        others.cancel()
        assert turns.count >= BLOCKS / 10_000 if IS_FULL else turns.count >= BLOCKS / 250
        blocks.store.validate()
        if IS_FULL:
            print(f"{act.__name__}: {turns.count} turns, the longest {turns.longest_s * 1000:.1f} ms")
            assert turns.longest_s < STEP_S_MAX
