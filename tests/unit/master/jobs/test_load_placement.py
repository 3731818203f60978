"""Where a load puts its blocks: with their owners, or a load and a reader both fetch them."""

from __future__ import annotations

from collections import Counter

from pyalluxio.client.file_info import WorkerAddress, WorkerInfo
from pyalluxio.client.ownership import ranked
from pyalluxio.master.jobs.load.load_job import LoadJob
from pyalluxio.master.jobs.scheduling.task_queue import Candidate
from tests.support.master.load_jobs import find, job_with


def candidates(*capacities: int, silent: int = -1) -> list[Candidate]:
    return [Candidate(n, f"w{n}", 29999, capacity, n != silent) for n, capacity in enumerate(capacities)]


def readers_order(block_id: int, workers: list[Candidate]) -> list[int]:
    infos = [
        WorkerInfo(one.id, WorkerAddress(one.host, one.rpc_port, 1), "ACTIVE", one.capacity_bytes, 0) for one in workers
    ]
    return [infos.index(info) for info in ranked(block_id, infos)]


def taken(job: LoadJob, *worker_ids: int) -> dict[int, int]:
    """Let workers take all that they get, one after the other; return the worker of each block."""
    return {task.piece.block_id: n for n in worker_ids for task in job.take(n, 0, 10_000, 1 << 40, has_others=True)}


def test_each_block_goes_to_the_worker_that_readers_ask() -> None:
    job, workers = job_with("a", 200), candidates(10_000, 20_000, 30_000)
    job.set_workers(workers)
    places = taken(job, 0, 1, 2)
    assert len(places) == 200
    assert all(readers_order(block_id, workers)[0] == n for block_id, n in places.items())


def test_a_load_that_just_fits_the_cluster_overfills_no_worker() -> None:
    job = job_with("a", 40, length=10)
    job.set_workers(candidates(100, 100, 100, 100))
    assert Counter(taken(job, 0, 1, 2, 3).values()) == dict.fromkeys(range(4), 10)


def test_the_blocks_of_a_silent_worker_go_to_the_second_choice() -> None:
    job, workers = job_with("a", 100), candidates(10_000, 10_000, 10_000)
    job.set_workers(workers)
    for task in job.take(0, 0, 5, 1 << 40, has_others=True):
        job.lost(task, "no answer")
    job.set_workers(candidates(10_000, 10_000, 10_000, silent=0))
    (probe,) = job.take(0, 0, 1, 1 << 40, has_others=True)
    assert readers_order(probe.piece.block_id, workers)[0] == 0
    places = taken(job, 1, 2)
    assert len(places) == 99
    assert all(next(filter(None, readers_order(block_id, workers))) == n for block_id, n in places.items())


def test_a_further_copy_goes_to_the_next_worker_that_has_none() -> None:
    workers = candidates(10_000, 10_000, 10_000)
    job = LoadJob("a", "ann", None, False, 0, holders_of=lambda block_id: readers_order(block_id, workers)[:1])
    find(job, 50)
    job.set_workers(workers)
    places = taken(job, 0, 1, 2)
    assert len(places) == 50
    assert all(readers_order(block_id, workers)[1] == n for block_id, n in places.items())
