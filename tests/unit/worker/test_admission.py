"""A full worker over a real connection: what its under storage has to send, and what it keeps."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from pyalluxio.ids import BlockId, block_id
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker.rpc import cache_requests
from tests.support.cache_traces import GOALS, Loads, Use
from tests.support.waiting import until
from tests.support.worker.harness import WorkerUnderTest, running_worker
from tests.support.worker.spare_replicas import DATA, fetched_bytes, load, request_spare, stored

BLOCK_COUNT, READERS = 30, 6
KEPT = [block_id(number, 0) for number in range(1, 4)]
NEW = block_id(9, 0)


@pytest.fixture(autouse=True)
def _stored_file(tmp_path: Path) -> None:
    (tmp_path / "ufs").mkdir()
    (tmp_path / "ufs" / "file").write_bytes(DATA)


@pytest.fixture
async def full(tmp_path: Path) -> AsyncIterator[WorkerUnderTest]:
    """A worker that is full of loaded blocks."""
    async with running_worker(tmp_path, capacity=len(KEPT) * len(DATA), name="full") as worker:
        await load(worker, *KEPT)
        yield worker


async def read(worker: WorkerUnderTest, block: BlockId, begin: int = 0, end: int = len(DATA), **options: bool) -> None:
    assert await worker.read_block(block, begin, end - begin, **stored(worker), **options) == DATA[begin:end]


def cached(worker: WorkerUnderTest) -> set[BlockId]:
    return {block.block_id for part in worker.blocks.store.parts(with_partial=True) for block in part}


@pytest.mark.parametrize("name", GOALS)
async def test_typical_loads_reach_their_goals(tmp_path: Path, name: str) -> None:
    trace = getattr(Loads(BLOCK_COUNT, seed=1), name)()
    async with running_worker(tmp_path, capacity=BLOCK_COUNT * len(DATA)) as worker:

        async def read_all(uses: list[Use]) -> None:
            batch: list[BlockId] = []
            for use in uses:
                if len(batch) == READERS or use.block_id in batch:
                    await asyncio.gather(*(read(worker, block) for block in batch))
                    batch = []
                batch.append(use.block_id)
            await asyncio.gather(*(read(worker, block) for block in batch))

        await read_all(trace.before)
        before_bytes = fetched_bytes(worker)
        await read_all(trace.counted)
        missed_count = (fetched_bytes(worker) - before_bytes) / len(DATA)
    assert 100 * (1 - missed_count / len(trace.counted)) >= GOALS[name]


async def test_a_slow_scan_stays_within_the_trial_share(tmp_path: Path) -> None:
    """A worker measures its disk once a second, and then creates the block again; it must remain on trial."""
    hot = [block_id(number, 0) for number in range(1, 201)]
    async with running_worker(tmp_path, capacity=len(hot) * len(DATA)) as worker:
        await load(worker, *hot)
        for number in range(1000, 1020):
            worker.blocks._measured_s.update(dict.fromkeys(worker.blocks._measured_s, 0.0))
            await read(worker, block_id(number, 0))
        assert 1 <= len(set(hot) - cached(worker)) <= 2


@pytest.mark.parametrize("end", [1000, len(DATA)], ids=["a part", "all of it"])
async def test_a_refused_block_is_not_fetched_again_for_asynchronous_caching(full: WorkerUnderTest, end: int) -> None:
    before_bytes = fetched_bytes(full)
    await read(full, NEW, 0, end)
    request = pb.CacheRequest(block_id=NEW, length=len(DATA), source_host="here", open_ufs_block_options=stored(full))
    setattr(request, "async", True)
    await full.unary("Cache", request)
    await until(lambda: not full.metrics.active_caching)
    assert (fetched_bytes(full) - before_bytes, cached(full)) == (end, set(KEPT))


async def test_a_refused_block_is_not_fetched_again_for_a_copy_on_the_reader_s_host(
    full: WorkerUnderTest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cache_requests, "SPARE_PAUSES_S", (0,))
    before_bytes = fetched_bytes(full)
    await read(full, NEW)
    async with running_worker(tmp_path) as local:
        await request_spare(local, full, NEW, open_ufs_block_options=stored(full))
        assert fetched_bytes(local) + fetched_bytes(full) - before_bytes == len(DATA)
    assert cached(full) == set(KEPT)


async def test_reads_without_caching_do_not_count_towards_admission(full: WorkerUnderTest) -> None:
    for _ in range(3):
        await read(full, NEW, no_cache=True)
    await read(full, NEW)
    assert NEW not in cached(full)
    await read(full, NEW)
    assert NEW in cached(full)


async def test_a_load_caches_a_block_that_was_refused(full: WorkerUnderTest) -> None:
    await read(full, NEW)
    await load(full, NEW)
    assert cached(full) == {*KEPT[1:], NEW}
