"""Reads from a worker that is late: where the hedge goes, what it leaves behind, and when there is none."""

from __future__ import annotations

import asyncio
import contextlib
import random
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.client import silent_workers
from pyalluxio.client.ownership import owner
from pyalluxio.client.read import file_sources
from pyalluxio.errors import OutOfRange
from pyalluxio.hedging import policy
from tests.support.client.small_cluster import BLOCK, CHUNK, SmallCluster, SmallWorker, small_cluster
from tests.support.waiting import until

DATA = random.Random(7).randbytes(BLOCK)
WITHIN_S = 30


class Stalls:
    """Makes the streams of one worker stop after some chunks, until `goes_on` is set; counts the open ones."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.worker: SmallWorker | None = None
        self.after_chunks = 0
        self.goes_on = asyncio.Event()
        self.open_count = 0
        real = SmallWorker.read_block

        async def read_block(worker: SmallWorker, requests: Any, call: Any) -> AsyncIterator[Any]:
            self.open_count += 1
            try:
                sent = 0
                async for response in real(worker, requests, call):
                    if worker is self.worker and sent == self.after_chunks:
                        await self.goes_on.wait()
                    sent += 1
                    yield response
            finally:
                self.open_count -= 1

        monkeypatch.setattr(SmallWorker, "read_block", read_block)


@pytest.fixture
def stalls(monkeypatch: pytest.MonkeyPatch) -> Stalls:
    monkeypatch.setattr(silent_workers, "ASK_AFTER_S", 10 * WITHIN_S)  # only hedges help
    for name in ("UNKNOWN_STORAGE_AFTER_S", "UNKNOWN_COLD_AFTER_S"):
        monkeypatch.setattr(policy, name, 1.0)
    return Stalls(monkeypatch)


@contextlib.asynccontextmanager
async def cluster_with(replicas: int, write_type: str = "CACHE_THROUGH", **options: Any) -> AsyncIterator[SmallCluster]:
    """Run two workers, of which the first `replicas` have the block of /f."""
    async with small_cluster(workers=2, read_timeout_s=10 * WITHIN_S, **options) as cluster:
        await cluster.fs.write_bytes("/f", DATA, write_type=write_type, block_size_bytes=BLOCK)
        [block_id] = cluster.names.files["/f"].blockIds
        for number, worker in enumerate(cluster.workers):
            worker.blocks = {block_id: DATA} if number < replicas else {}
        async with asyncio.timeout(WITHIN_S):
            yield cluster


def has_waited(cluster: SmallCluster, seconds: float) -> bool:
    return any(wait.waited_s > seconds for wait in cluster.fs.context.silent._watchdog.waits)


@pytest.mark.parametrize("after_chunks", [0, 2])
async def test_another_replica_continues_where_a_stream_stalls(
    stalls: Stalls, monkeypatch: pytest.MonkeyPatch, after_chunks: int
) -> None:
    """The worker answers probes, as one with a slow disk does."""
    async with cluster_with(replicas=2) as cluster:
        stalls.worker, stalls.after_chunks = cluster.workers[0], after_chunks
        async with await cluster.fs.open_file("/f") as file:
            with monkeypatch.context() as patient:
                patient.setattr(policy, "UNKNOWN_REPLICA_AFTER_S", 10 * WITHIN_S)
                first = await file.read(after_chunks * CHUNK)
            assert first + await file.read() == DATA
        assert cluster.workers[1].reads[-1].offset == after_chunks * CHUNK
        assert cluster.fs.context.silent.hedges.won == 1
        await until(lambda: stalls.open_count == 0, WITHIN_S, "the end of the loser's stream")


async def test_the_loser_is_avoided_until_a_probe_finds_it_fast(monkeypatch: pytest.MonkeyPatch) -> None:
    # This worker never answers a probe that came while it was silent.
    monkeypatch.setattr(silent_workers, "ANSWERS_WITHIN_S", 1.0)
    monkeypatch.setattr(silent_workers, "ASK_AFTER_S", 0.5)
    monkeypatch.setattr(policy, "UNKNOWN_REPLICA_AFTER_S", 0.05)
    async with cluster_with(replicas=2) as cluster:
        late, silent = cluster.workers[0], cluster.fs.context.silent
        late.is_silent = True
        for _ in range(5):
            assert await cluster.fs.read_bytes("/f") == DATA
        assert len(late.reads) <= 1
        assert len(silent.avoided) == 1
        late.is_silent = False
        await until(lambda: not silent.avoided, WITHIN_S)
        monkeypatch.setattr(policy, "UNKNOWN_REPLICA_AFTER_S", WITHIN_S)
        late.reads.clear()
        assert await cluster.fs.read_bytes("/f") == DATA
        assert late.reads


async def test_the_storage_stands_in_for_an_only_replica_and_is_not_cached_again(
    stalls: Stalls, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(file_sources, "DETOUR_BYTES_MAX", BLOCK // 2)
    async with cluster_with(replicas=1) as cluster:
        late, other = cluster.workers
        late.is_silent = True
        assert await cluster.fs.read_bytes("/f") == DATA
        async with await cluster.fs.open_file("/f") as file:
            assert await file.pread(5, 10) == DATA[5:15]
        asked = [(read.offset, read.length, read.open_ufs_block_options.no_cache) for read in other.reads]
        assert asked == [(0, BLOCK // 2, True), (BLOCK // 2, BLOCK // 2, True), (5, 10, True)]
    assert not other.cached


@pytest.mark.parametrize("reason", ["it answers probes", "no worker does", "not stored", "no budget"])
async def test_a_late_read_that_stays_with_its_worker(
    stalls: Stalls, monkeypatch: pytest.MonkeyPatch, reason: str
) -> None:
    """A slow bucket, or a bad line of this host, would otherwise have every byte fetched twice."""
    write_type = "MUST_CACHE" if reason == "not stored" else "THROUGH"
    async with cluster_with(int(reason != "it answers probes"), write_type) as cluster:
        late, other = cluster.workers
        if reason == "it answers probes":
            [block_id] = cluster.names.files["/f"].blockIds
            if owner(block_id, await cluster.fs.context.workers()).address.rpc_port == other.port:
                late, other = other, late
            monkeypatch.setattr(policy, "STUCK_FACTOR", 1)  # which must not apply to a block that is being fetched
        stalls.worker = late
        late.is_silent, other.is_silent = reason != "it answers probes", reason == "no worker does"
        while reason == "no budget" and cluster.fs.context.silent.hedges.spend():
            continue
        reading = asyncio.ensure_future(cluster.fs.read_bytes("/f"))
        await until(lambda: has_waited(cluster, 1.5), WITHIN_S)
        assert (other.reads, reading.done()) == ([], False)
        reading.cancel()
        await asyncio.wait({reading})


async def test_the_storage_stands_in_for_a_disk_that_hangs(stalls: Stalls, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its worker answers every probe."""
    monkeypatch.setattr(policy, "STUCK_FACTOR", 1)
    async with cluster_with(replicas=1) as cluster:
        stalls.worker = cluster.workers[0]
        assert await cluster.fs.read_bytes("/f") == DATA


async def test_a_hedge_that_finds_another_version_does_not_end_the_read(stalls: Stalls) -> None:
    """The late worker still has the version that was opened."""
    async with cluster_with(replicas=2) as cluster:
        late, other = cluster.workers
        stalls.worker, stalls.after_chunks = late, 1
        other.read_errors = [OutOfRange("It was replaced.")]
        reading = asyncio.ensure_future(cluster.fs.read_bytes("/f"))
        await until(lambda: other.reads and stalls.open_count == 1, WITHIN_S)
        stalls.goes_on.set()
        assert await reading == DATA
        assert not cluster.fs.context.silent.avoided


async def test_an_avoided_worker_is_asked_if_the_detour_fails(stalls: Stalls) -> None:
    async with cluster_with(replicas=2) as cluster:
        context = cluster.fs.context
        context.silent.avoided.add((await context.workers())[0].address)
        cluster.workers[1].read_errors = [OutOfRange("It was replaced.")]
        assert await cluster.fs.read_bytes("/f") == DATA
        assert not cluster.workers[1].read_errors


@pytest.mark.parametrize("step", ["open", "close"])
async def test_a_reader_of_local_files_does_not_wait_for_its_worker(
    stalls: Stalls, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, step: str
) -> None:
    real = SmallWorker.open_local_block

    async def open_local_block(worker: SmallWorker, requests: Any, call: Any) -> AsyncIterator[Any]:
        if step == "close":
            async for response in real(worker, requests, call):
                yield response
        worker.is_silent = True
        await asyncio.Future()

    monkeypatch.setattr(SmallWorker, "open_local_block", open_local_block)
    monkeypatch.setattr("pyalluxio.client.read.block_reader.CLOSE_TIMEOUT_S", 10 * WITHIN_S)
    async with cluster_with(replicas=1, own_host="127.0.0.1") as cluster:
        local, other = cluster.workers
        (tmp_path / "block").write_bytes(DATA)
        local.local_files = dict.fromkeys(local.blocks, tmp_path / "block")
        assert await cluster.fs.read_bytes("/f") == DATA
        assert (local.is_silent, len(other.reads)) == (True, step == "open")
