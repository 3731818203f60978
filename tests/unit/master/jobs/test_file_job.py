"""The decisions about copies and moves: who copies what, what counts, and when a source's directories are deleted."""

from __future__ import annotations

import random

import pytest

from pyalluxio.master.jobs.copy.file_job import LEFTOVERS_KEY, File, FileJob, PieceKind
from pyalluxio.master.jobs.scheduling.scheduler import Limits, Scheduler
from pyalluxio.master.jobs.scheduling.task_queue import RETRIES, Refusal

GONE = Refusal("the source has changed", 9)
BUSY = Refusal("the storage is busy", 14, is_retryable=True)


def job_of(*, moves: bool = False) -> FileJob:
    return FileJob("7", "ann", None, 0, source="/a", target="/b", moves=moves)


def file(number: int, length: int = 10, **more: object) -> File:
    return File(f"/a/{number}", f"/b/{number}", number, length, **more)  # type: ignore[arg-type]


@pytest.mark.parametrize("seed", range(20))
def test_every_file_ends_once_whatever_workers_do(seed: int) -> None:
    """A file that is counted twice, or never, would make a job end early or run for ever."""
    chance = random.Random(seed)
    scheduler, job = Scheduler(Limits(batch_blocks=4, batch_bytes=200)), job_of(moves=chance.random() < 0.5)
    scheduler.add(job)
    scheduler.set_workers({1, 2, 3})
    total, now_ms, out = chance.randrange(1, 60), 0, []
    for number in range(total):
        job.found(file(number, chance.randrange(100), worker_ids=(chance.randrange(1, 5),)))
    job.read_to_end()
    while not job.is_pass_over:
        out += scheduler.next(now_ms)
        if not out:
            now_ms += scheduler.due_in_ms(now_ms) or 1
            continue
        batch = out.pop(chance.randrange(len(out)))
        keys = {task.piece.key for task in batch.tasks}
        assert LEFTOVERS_KEY not in keys or job.counts.file_count + job.failed_file_count == total, (
            "directories come last"
        )
        match chance.randrange(4):
            case 0:
                scheduler.unanswered(batch, "it was killed", now_ms)
            case 1:
                scheduler.answered(batch, {key: chance.choice((GONE, BUSY)) for key in keys if key > 0}, now_ms)
            case _:
                scheduler.answered(batch, {}, now_ms)
    assert job.counts.file_count + job.failed_file_count == total
    assert job.pending_bytes == 0


def test_a_worker_gets_the_files_that_it_has() -> None:
    """Otherwise every byte would cross the network twice."""
    job = job_of()
    for number in range(6):
        job.found(file(number, worker_ids=(number % 2 + 1,)))
    assert [task.piece.key for task in job.take(2, 0, 3, 1000, has_others=True)] == [1, 3, 5]
    assert [task.piece.key for task in job.take(2, 0, 3, 1000, has_others=True)] == [0, 2, 4], "it does not stay idle"


def test_a_new_leader_continues_where_everything_before_has_ended() -> None:
    """Files that a move has deleted are not found again, so their count has to come from the journal."""
    job = job_of(moves=True)
    job.found(file(1))
    job.found(file(2, problem="it is still being written"))
    job.settled.read("/a/2", 0)
    job.found(file(3))
    job.found(file(4))
    job.settled.read("/a/4", 0)
    taken = job.take(1, 0, 9, 1000, has_others=False)
    job.done(taken[0])
    job.done(taken[2])
    later = job_of(moves=True)
    later.resume(job.settled.cursor, job.settled.counts, job.settled.take_failures())
    assert (later.settled.cursor, later.counts.file_count, later.counts.done_bytes) == (("/a/2", 0), 1, 10)
    assert [failure.path for failure in later.failures] == ["/a/2"]
    later.found(file(3))
    later.read_to_end()
    (task,) = later.take(1, 0, 9, 1000, has_others=False)
    later.done(task)
    (last,) = later.take(1, 0, 9, 1000, has_others=False)
    assert (last.piece.kind, last.piece.path) == (PieceKind.LEFTOVERS, "/a")
    later.done(last)
    assert later.is_pass_over
    assert later.counts.file_count == 2


def test_directories_that_stay_after_a_failure_are_not_another_failure() -> None:
    job = job_of(moves=True)
    job.found(file(1))
    job.read_to_end()
    (task,) = job.take(1, 0, 9, 1000, has_others=False)
    job.refused(task, BUSY, 0)
    assert job.due_in_ms(0) == RETRIES.longest_pause_ms(1)
    (task,) = job.take(1, RETRIES.longest_pause_ms(1), 9, 1000, has_others=False)
    job.refused(task, GONE, 0)
    (last,) = job.take(1, 0, 9, 1000, has_others=False)
    job.refused(last, Refusal("/a/1 is still there", 9), 0)
    assert [failure.path for failure in job.failures] == ["/a/1"]
    assert job.is_pass_over


def test_a_file_that_is_renamed_and_found_again_ends_twice() -> None:
    """Its second result was an error, so that the job never ended."""
    scheduler, job = Scheduler(Limits()), job_of()
    scheduler.add(job)
    scheduler.set_workers({1})
    job.found(file(5))
    job.settled.read("/a/5", 0)
    job.found(File("/a/z", "/b/z", 5, 10))
    job.read_to_end()
    (batch,) = scheduler.next(0)
    scheduler.answered(batch, {}, 0)
    assert job.is_pass_over
    assert (job.counts.file_count, job.settled.cursor) == (2, ("/a/5", 0))
