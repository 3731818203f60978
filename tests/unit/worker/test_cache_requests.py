"""Requests to cache blocks when one of them fails: the others must not be affected."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import InvariantViolated
from pyalluxio.ids import block_id
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker.store import CommittedBlock
from pyalluxio.worker.ufs.ufs_blocks import UfsBlockReader
from tests.support.waiting import until
from tests.support.worker.harness import MOUNT_ID, TASKS_MAX, WorkerUnderTest, running_worker

A, B = block_id(1, 0), block_id(1, 1)


def load(worker: WorkerUnderTest, block: int) -> pb.LoadRequest:
    (worker.ufs / "file").write_bytes(b"data")
    one = pb.Block(block_id=block, length=4, ufs_path=f"{worker.ufs}/file", offset_in_file=0, mountId=MOUNT_ID)
    return pb.LoadRequest(blocks=[one], options=pb.UfsReadOptions(tag="t", position_short=False))


async def test_unexpected_errors_cost_their_own_request_only(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each one silently ended a task; after as many as there are tasks no block was cached any longer."""
    async with running_worker(tmp_path) as worker:
        with monkeypatch.context() as failing:
            failing.setattr(worker.files, "known_file", {}.__getitem__)
            for _ in range(4):
                reply = await worker.unary("Load", load(worker, A))
                assert "KeyError" in reply.block_status[0].message
        assert (await worker.unary("Load", load(worker, A))).status == pb.SUCCESS


async def test_a_broken_invariant_is_raised_to_the_process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A worker whose store does not add up must end, not answer."""

    async def broken(file_id: int) -> None:
        raise InvariantViolated("the store does not add up")

    async with running_worker(tmp_path) as worker:
        monkeypatch.setattr(worker.files, "known_file", broken)
        watching = asyncio.create_task(worker.caching.watch())
        await worker.unary("Load", load(worker, A))
        with pytest.raises(InvariantViolated):
            await asyncio.wait_for(watching, 30)


async def test_a_cancelled_request_leaves_its_block_to_the_next(tmp_path: Path) -> None:
    """Cancelled while the queue was full, it was waited for by every later request for the block, in vain."""
    async with running_worker(tmp_path, cache_queue_max=1) as worker:
        await worker.caching.close()
        first, second = (asyncio.create_task(worker.caching.load(load(worker, block), None)) for block in (A, B))
        await until(lambda: (B, False) in worker.caching._wanted)
        second.cancel()
        await asyncio.wait([second])
        worker.caching.start()
        assert (await worker.caching.load(load(worker, B), None)).status == pb.SUCCESS
        assert (await first).status == pb.SUCCESS


async def test_the_next_blocks_are_read_while_others_are_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A slow master left the connections to the bucket idle for a fifth of a load."""
    may_report, commit = asyncio.Event(), WorkerUnderTest.commit

    async def slowly(worker: WorkerUnderTest, block: CommittedBlock) -> None:
        await may_report.wait()
        await commit(worker, block)

    monkeypatch.setattr(WorkerUnderTest, "commit", slowly)
    async with running_worker(tmp_path) as worker:
        blocks = [block_id(file, 0) for file in range(1, 7)]
        loads = [asyncio.create_task(worker.unary("Load", load(worker, block))) for block in blocks]
        await until(lambda: all(worker.blocks.store.committed(block) for block in blocks), what="all blocks being here")
        assert not worker.committed
        may_report.set()
        assert [(await one).status for one in loads] == [pb.SUCCESS] * len(blocks)
        assert worker.committed.keys() == set(blocks)


async def test_a_load_uses_all_its_connections_and_no_more(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """One after the other would waste a fast network; a connection for each block would exhaust the storage service."""
    is_open = most_open = 0
    may_read = asyncio.Event()
    copy, close = UfsBlockReader.copy, UfsBlockReader.close

    async def counted(source: UfsBlockReader, *where: Any) -> Any:
        nonlocal is_open, most_open
        is_open += 1
        most_open = max(most_open, is_open)
        await may_read.wait()
        return await copy(source, *where)

    async def ended(source: UfsBlockReader) -> None:
        nonlocal is_open
        is_open -= 1
        await close(source)

    monkeypatch.setattr(UfsBlockReader, "copy", counted)
    monkeypatch.setattr(UfsBlockReader, "close", ended)
    async with running_worker(tmp_path) as worker:
        loads = [asyncio.create_task(worker.unary("Load", load(worker, block_id(file, 0)))) for file in range(1, 13)]
        await until(lambda: is_open == TASKS_MAX, what="all connections being used")
        may_read.set()
        assert [(await one).status for one in loads] == [pb.SUCCESS] * len(loads)
    assert most_open == TASKS_MAX


@pytest.mark.parametrize("takes_long", [False, True])
async def test_the_end_of_a_load_waits_for_a_block_that_is_being_replaced(tmp_path, monkeypatch, takes_long):
    """Its report lacked the block, so the load failed as if the cache were too small."""
    monkeypatch.setattr("pyalluxio.worker.rpc.cache_requests.REPLACING_WAIT_S", 0.01 if takes_long else 60)
    reported = []

    async def report():
        reported.append(worker.blocks.store.block_count)

    async with running_worker(tmp_path) as worker:
        await worker.write_block(A, b"dada")
        await worker.caching.close()
        worker.caching._report_changes = report
        comparing = asyncio.create_task(
            worker.caching.load(pb.LoadRequest(blocksToCompare=load(worker, A).blocks), None)
        )
        await until(lambda: not worker.blocks.store.block_count)
        ending = asyncio.create_task(worker.caching.load(pb.LoadRequest(), None))
        if takes_long:
            await until(ending.done)
        worker.caching.start()
        await asyncio.gather(comparing, ending)
        assert reported == [0 if takes_long else 1] and await worker.read_block(A, 0, 4) == b"data"
