"""A serving process answers ReadBlock from the cache by itself, and is not in the way of other calls."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import NotFound
from pyalluxio.ids import block_id
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker import metrics as counters
from tests.support.worker.harness import WorkerUnderTest, running_worker

A, B = block_id(1, 0), block_id(2, 0)
DATA = bytes(range(251)) * 4000


@pytest.fixture
async def worker(tmp_path: Path) -> AsyncIterator[WorkerUnderTest]:
    """With room for one block, which it has and may evict."""
    async with running_worker(tmp_path, capacity=len(DATA), is_lent=True) as running:
        await running.write_block(A, DATA)
        running.blocks.release_creation_pins(running.blocks.store.take_new_pins())
        yield running


async def test_positioned_reads_need_no_main_process(worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Readers at the same time must not get each other's bytes."""
    monkeypatch.setattr(worker.blocks, "open_reader", None)
    offsets = range(5, len(DATA), 90_001)
    parts = await asyncio.gather(*(worker.read_block(A, offset, 200_000) for offset in offsets))
    assert parts == [DATA[offset : offset + 200_000] for offset in offsets]
    worker.metrics.count_hits()
    assert worker.metrics.active_reads == 0


async def test_reads_are_counted_at_once(worker: WorkerUnderTest) -> None:
    for offset in range(5):
        await worker.read_block(A, offset, 100)
    assert worker.metrics.value(counters.BYTES_READ_REMOTE) == 500
    assert worker.metrics.value(counters.BLOCKS_READ_REMOTE) == 5


async def test_a_writer_gets_the_space(worker: WorkerUnderTest) -> None:
    """The block is not being read, so the worker is not full."""
    await worker.read_block(A, 0, 10)
    await worker.write_block(B, DATA)
    assert worker.blocks.store.committed(A) is None


async def test_a_copy_from_the_under_storage_gets_the_space(worker: WorkerUnderTest) -> None:
    worker.blocks.store.policy.is_lru = True  # so that the first read is admitted
    (worker.ufs / "file").write_bytes(DATA)
    await worker.read_block(A, 0, 10)
    await worker.read_block(B, 0, len(DATA), ufs_path=str(worker.ufs / "file"), block_size=len(DATA))
    assert B in worker.committed


@pytest.mark.parametrize(
    ("call", "message"), [("RemoveBlock", pb.RemoveBlockRequest(block_id=A)), ("FreeWorker", pb.FreeWorkerRequest())]
)
async def test_the_block_can_be_deleted(worker: WorkerUnderTest, call: str, message: Any) -> None:
    await worker.read_block(A, 0, 10)
    await worker.unary(call, message)
    with pytest.raises(NotFound):
        await worker.read_block(A, 0, 10)


async def test_a_block_that_is_too_short_is_not_read(worker: WorkerUnderTest) -> None:
    """After a crash it may have lost its end; the reader that knows its length must get the stored bytes."""
    stored = bytes(len(DATA) + 1)
    (worker.ufs / "file").write_bytes(stored)
    await worker.read_block(A, 0, 10)
    assert await worker.read_block(A, 0, 10, ufs_path=str(worker.ufs / "file"), block_size=len(stored)) == bytes(10)
