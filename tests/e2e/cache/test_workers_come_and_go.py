"""Workers that join, leave, are killed and restarted, with real processes and readers that must not notice."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from tests.peer.shells import OfficialShells
from tests.support.e2e import quorum
from tests.support.e2e.cluster import HOST, Cluster, ServerProcess
from tests.support.e2e.quorum import Quorum
from tests.support.waiting import until, wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

TIMEOUT_S, DETECTION_S = 4, 1
PROPERTIES = {
    "alluxio.master.worker.timeout": f"{TIMEOUT_S}s",
    "alluxio.master.lost.worker.detection.interval": f"{DETECTION_S}s",
}
# What is promised, and what a busy machine needs to ask for the report.
GONE_WITHIN_S = TIMEOUT_S + DETECTION_S + 1
ASKING_S = 6
SIZE = (5 << 20) + 1
BLOCK_SIZE = 1 << 20


@contextmanager
def cluster_of(
    folder: Path, workers: int, properties: Mapping[str, str] = PROPERTIES
) -> Iterator[tuple[Quorum, Cluster]]:
    with quorum.running(folder / "masters", properties=properties) as masters:
        around = Cluster(folder, masters.client, masters.masters[0])
        try:
            for _ in range(workers):
                around.add_worker()
            yield masters, around
        finally:
            for worker in around.workers:
                print(f"--- {worker.home.name}\n{worker.last_words(30)}")
                if worker.is_running:
                    worker.stop()


def counts(around: Cluster) -> tuple[int, int] | None:
    """Return the live and the lost workers of `info report`; None while no master leads."""
    reported = around.alluxio("info", "report")
    if reported.returncode:
        return None
    summary = json.loads(reported.stdout)
    return summary["liveWorkers"], summary["lostWorkers"]


def wait_for_counts(around: Cluster, expected: tuple[int, int], timeout_s: float) -> float:
    """Wait for a report with these numbers; return how long it took."""
    began_s = time.monotonic()
    wait_until(lambda: counts(around) == expected, timeout_s, f"{expected} live and lost workers")
    return time.monotonic() - began_s


def name_of(worker: ServerProcess) -> str:
    return f"{HOST}:{worker.properties['alluxio.worker.web.port']}"


async def test_a_worker_that_goes_is_reported_as_lost_by_every_leader(tmp_path: Path) -> None:
    """`info report` is where an operator looks first; a dead worker that counts as live hides the trouble."""
    with cluster_of(tmp_path, 2) as (masters, around):
        leaving = around.workers[1]
        await asyncio.to_thread(wait_for_counts, around, (2, 0), ASKING_S)
        assert leaving.stop() == 0
        await asyncio.to_thread(wait_for_counts, around, (1, 1), GONE_WITHIN_S + ASKING_S)
        leaving.start()
        await asyncio.to_thread(wait_for_counts, around, (2, 0), ASKING_S)
        leaving.kill()
        took_s = await asyncio.to_thread(wait_for_counts, around, (1, 1), GONE_WITHIN_S + ASKING_S)
        print(f"lost {took_s:.1f} s after it was killed")
        leaving.start()
        await asyncio.to_thread(wait_for_counts, around, (2, 0), ASKING_S)
        leader = await masters.leader()
        leaving.kill()
        leader.kill()
        await asyncio.to_thread(wait_for_counts, around, (1, 1), GONE_WITHIN_S + ASKING_S + 5)


async def test_what_only_a_leaving_worker_has_is_elsewhere_before_it_may_stop(tmp_path: Path) -> None:
    """A fail-over in the middle must neither lose a block nor put the worker back into service."""
    with cluster_of(tmp_path, 2, {}) as (masters, around), around.file_system() as fs:
        contents = {f"/f{number}": bytes([number]) * SIZE for number in range(8)}
        for path, content in contents.items():
            fs.write_bytes(path, content, write_type="MUST_CACHE", block_size_bytes=BLOCK_SIZE)
        leaving, staying = around.workers
        removing = asyncio.create_task(
            asyncio.to_thread(around.alluxio, "process", "remove-worker", name_of(leaving), "--wait", "90s")
        )
        leader = await masters.leader()
        await until(lambda: any("is out of service" in m.log_text() for m in masters.masters), 30, "the order")
        leader.kill()
        removed = await removing
        assert removed.returncode == 0, removed.stderr
        leaving.kill()
        for path, content in contents.items():
            assert await asyncio.to_thread(fs.read_bytes, path) == content
        leaving.start()
        await asyncio.to_thread(wait_for_counts, around, (2, 0), 30)
        assert staying.is_running


@pytest.mark.java
async def test_official_readers_do_not_notice(tmp_path: Path, shells: OfficialShells) -> None:
    """A job reads for hours while machines are exchanged; one failed read costs all of it."""
    with cluster_of(tmp_path, 2, {}) as (_, around), around.file_system() as fs:
        contents = {"/cached": b"only in memory" * 300_000, "/stored": b"in the storage" * 300_000}
        for path, write_type in (("/cached", "MUST_CACHE"), ("/stored", "CACHE_THROUGH")):
            fs.write_bytes(path, contents[path], write_type=write_type, block_size_bytes=BLOCK_SIZE)
        reads = 0
        is_over = False

        def read_on() -> None:
            nonlocal reads
            while not is_over:
                for path, content in contents.items():
                    outcome = shells.fs(around.client, "cat", path)
                    assert (outcome.code, outcome.output == content) == (0, True), outcome.output[-2000:]
                reads += 1

        def more_reads(than: int) -> bool:
            return reading.done() or reads > than

        reading = asyncio.create_task(asyncio.to_thread(read_on))
        try:
            for worker in list(around.workers):
                await until(partial(more_reads, reads), 60, "a read while all is well")
                removed = await asyncio.to_thread(
                    around.alluxio, "process", "remove-worker", name_of(worker), "--wait", "90s"
                )
                assert removed.returncode == 0, removed.stderr
                assert await asyncio.to_thread(worker.stop) == 0
                await until(partial(more_reads, reads + 1), 60, "reads without it")
                await asyncio.to_thread(worker.start)
                await asyncio.to_thread(wait_for_counts, around, (2, 0), 30)
        finally:
            is_over = True
            await reading
        print(f"{reads} rounds of reads")
