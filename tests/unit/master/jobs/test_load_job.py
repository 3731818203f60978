"""The decisions about loads: shares, bandwidth, further attempts and passes."""

from __future__ import annotations

import gc
import tracemalloc
from collections import Counter

import pytest

from pyalluxio.fairness.token_bucket import TokenBucket
from pyalluxio.master.jobs.file_parts import Block, FilePart
from pyalluxio.master.jobs.load.load_job import LoadJob
from pyalluxio.master.jobs.scheduling import task_queue
from pyalluxio.master.jobs.scheduling.scheduler import PAUSE_MS, Limits, Scheduler
from pyalluxio.master.jobs.scheduling.task_queue import Refusal
from tests.support.master.load_jobs import find, job_with

LIMITS = Limits(batch_blocks=2, batches_per_worker=1)
REFUSED = Refusal("it is gone", 5)


def load_all(scheduler: Scheduler, now_ms: int = 0, refused: frozenset[int] = frozenset()) -> list[tuple[str, int]]:
    """Let every worker answer until nothing is left; return the job and the worker of each block, in order."""
    done = []
    while batches := scheduler.next(now_ms):
        for batch in batches:
            done += [(batch.job_id, batch.worker_id)] * len(batch.tasks)
            answers = {task.piece.block_id: REFUSED for task in batch.tasks if task.piece.block_id in refused}
            scheduler.answered(batch, answers, now_ms)
    return done


def test_loads_without_work_cost_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """With a hundred workers and loads, every event blocked the master for 30 ms."""
    scheduler = Scheduler(LIMITS)
    limited = LoadJob("limited", "ann", 10, verifies=False, now_ms=0)
    find(limited, 2, length=100)
    scheduler.add(limited)
    scheduler.set_workers({1})
    assert len(scheduler.next(0)) == 1  # this spends its bandwidth for ten seconds
    scheduler.add(job_with("empty", 0))
    scheduler.set_workers({1, 2, 3})
    monkeypatch.setattr(LoadJob, "take", None)
    assert scheduler.next(1) == []


def test_a_small_load_does_not_wait_for_a_large_one() -> None:
    """One user warms a data set for hours; another one needs ten files now."""
    scheduler = Scheduler(LIMITS)
    scheduler.set_workers([1])
    scheduler.add(job_with("large", 200))
    scheduler.add(job_with("large2", 200))
    for batch in scheduler.next(0):
        scheduler.answered(batch, {}, 0)
    scheduler.add(job_with("small", 10, user="bob"))
    order = [job_id for job_id, _ in load_all(scheduler)]
    assert len(order) == 408
    assert Counter(order[: order.index("small") + 20])["small"] >= 10, "bob gets half, whatever ann has submitted"
    of_ann = Counter(order[:200])
    assert abs(of_ann["large"] - of_ann["large2"]) <= 4


def test_little_work_is_spread_over_all_workers() -> None:
    scheduler = Scheduler(Limits())
    scheduler.set_workers([1, 2, 3])
    scheduler.add(job_with("a", 12))
    counts = Counter(worker_id for _, worker_id in load_all(scheduler))
    assert sorted(counts) == [1, 2, 3]
    assert min(counts.values()) >= 3


def test_a_worker_that_does_not_answer_gets_nothing_for_a_while() -> None:
    """A worker that fails at once would otherwise take most of the work."""
    scheduler = Scheduler(LIMITS)
    scheduler.set_workers([1, 2])
    scheduler.add(job_with("a", 8))
    first, second = scheduler.next(0)
    scheduler.unanswered(first, "connection refused", 0)
    scheduler.answered(second, {}, 0)
    assert {worker_id for _, worker_id in load_all(scheduler)} == {second.worker_id}
    assert scheduler.due_in_ms(0) == PAUSE_MS


def test_a_limited_load_has_its_rate() -> None:
    """With the official scheduler, 57 MB took 6 seconds at 10 KB a second."""
    budget = TokenBucket(1000, 0)
    now_ms = sent = 0
    while now_ms < 60_000:
        if wait_ms := budget.wait_ms(now_ms):
            now_ms += wait_ms
        else:
            budget.spend(300)
            sent += 300
    assert 59_000 <= sent <= 61_500
    budget.change(None, now_ms)
    budget.spend(1 << 40)
    assert budget.wait_ms(now_ms) == 0


def test_blocks_that_fail_for_good_do_not_repeat_a_verification_for_ever() -> None:
    """The official scheduler verifies until a pass finds nothing: with one bad file, never."""
    scheduler = Scheduler(LIMITS)
    scheduler.set_workers([1])
    job = job_with("a", 10, verifies=True)
    scheduler.add(job)
    missing = 10
    passes = 0
    while True:
        passes += 1
        load_all(scheduler, refused=frozenset({3}))
        job.read_to_end()
        assert job.is_pass_over
        if not job.begin_next_pass(()):
            break
        missing = 1
        path = "/a/3"
        job.found(FilePart(path, path, (Block(3, 10, 0, 1, path, path),)))
    assert (passes, missing) == (3, 1)
    assert [failure.path for failure in job.failures] == ["/a/3"]
    assert (job.counts.file_count, job.counts.loaded_bytes) == (10, 90)


def test_a_failure_whose_file_is_gone_remains() -> None:
    """A worker dies, so there is another pass; the files that had vanished from the storage are no longer found."""
    scheduler = Scheduler(LIMITS)
    scheduler.set_workers([1])
    job = job_with("a", 10)
    scheduler.add(job)
    load_all(scheduler, refused=frozenset({3, 4}))
    job.read_to_end()
    assert job.begin_next_pass({1})
    assert (job.done_file_count, job.shown_failure_count) == (8, 2)
    path = "/a/4"
    job.found(FilePart(path, path, (Block(4, 10, 0, 1, path, path),)))
    load_all(scheduler)
    job.read_to_end()
    assert not job.begin_next_pass(())
    assert [failure.path for failure in job.failures] == ["/a/3"]
    assert [failure.path for failure in job.settled.take_failures()] == ["/a/3"]
    assert (job.done_file_count, job.shown_failure_count, job.has_failed) == (9, 1, True)


@pytest.mark.parametrize("has_new_leader", [False, True])
@pytest.mark.parametrize("failed_count", [2, task_queue.FAILURES_LISTED_MAX + 2])
def test_the_count_of_files_stands_still_while_failed_ones_are_tried_again(
    failed_count: int, *, has_new_leader: bool
) -> None:
    """Users saw 100,000 processed files, then 99,995, then 100,000 again."""
    count = 20 * failed_count
    refused = frozenset(range(0, count, 20))
    scheduler = Scheduler(LIMITS)
    scheduler.set_workers([1])
    job = job_with("a", count)
    scheduler.add(job)
    load_all(scheduler, refused=refused)
    job.read_to_end()
    assert job.begin_next_pass({1})
    if has_new_leader:
        old, job = job, LoadJob("b", "ann", None, verifies=False, now_ms=0)
        job.resume(old.pass_number, old.settled.cursor, old.settled.counts, old.settled.take_failures())
        scheduler.add(job)
    seen = [(job.done_file_count, job.shown_failure_count)]
    for number in sorted(refused):
        path = f"/a/{number}"
        job.found(FilePart(path, path, (Block(number, 10, 0, 1, path, path),)))
        seen.append((job.done_file_count, job.shown_failure_count))
    assert set(seen) == {seen[0]}
    load_all(scheduler, refused=refused)
    assert (job.done_file_count, job.shown_failure_count) == (count - failed_count, failed_count)
    assert sum(seen[0]) == count


def test_a_cache_that_is_too_small_is_reported() -> None:
    """Each pass evicts what the one before has loaded."""
    scheduler = Scheduler(LIMITS)
    scheduler.set_workers([1])
    job = job_with("a", 10, verifies=True)
    scheduler.add(job)
    for _ in range(2):
        load_all(scheduler)
        job.read_to_end()
        assert job.begin_next_pass(())
        find(job, 5)
    load_all(scheduler)
    job.read_to_end()
    assert not job.begin_next_pass(())
    assert job.has_failed
    assert "5 blocks were missing again after they had been loaded" in job.problem


def test_a_storage_that_refuses_everything_ends_the_load() -> None:
    """Wrong credentials: a million files would each be tried."""
    scheduler = Scheduler(Limits())
    scheduler.set_workers([1])
    job = job_with("a", task_queue.FAILED_IN_ROW_MAX + 500)
    scheduler.add(job)
    load_all(scheduler, refused=frozenset(range(5000)))
    assert job.is_pass_over
    assert job.problem == "The last 1,000 blocks could not be loaded; the last error was: it is gone"
    assert len(job.failures) == task_queue.FAILURES_LISTED_MAX
    assert job.failed_file_count >= task_queue.FAILED_IN_ROW_MAX


def test_memory_does_not_grow_with_the_number_of_files() -> None:
    """A job over a million files keeps a position, not a list."""
    job = LoadJob("a", "ann", None, False, 0)
    scheduler = Scheduler(Limits())
    scheduler.add(job)
    scheduler.set_workers([1])

    def load_files(first: int, last: int) -> int:
        for number in range(first, last):
            path = f"/a/{number}"
            job.found(FilePart(path, path, (Block(number, 10, 0, 1, path, path),)))
            job.settled.read(path, 0)
            if not job.has_room or number == last - 1:
                load_all(scheduler)
        gc.collect()
        return tracemalloc.get_traced_memory()[0]

    tracemalloc.start()
    try:
        before = load_files(0, 3_000)
        after = load_files(3_000, 30_000)
    finally:
        tracemalloc.stop()
    assert after - before < 400_000, "the paths alone would take 1.5 MB"
    assert job.settled.counts[0] == job.done_file_count == 30_000


def load_for(scheduler: Scheduler, duration_ms: int) -> list[tuple[str, int]]:
    """Like `load_all`, waking up only when the scheduler asks for it."""
    done, now_ms = [], 0
    while now_ms < duration_ms:
        done += load_all(scheduler, now_ms)
        now_ms += scheduler.due_in_ms(now_ms) or duration_ms
    return done


def test_all_jobs_share_one_bandwidth() -> None:
    """An operator protects the line to the storage, however many loads users start."""
    scheduler = Scheduler(Limits(bytes_per_s=1000))
    scheduler.set_workers([1, 2])
    for name, user in (("a", "ann"), ("b", "ann"), ("c", "bob")):
        scheduler.add(job_with(name, 200, user=user, length=100))
    assert Counter(job_id for job_id, _ in load_for(scheduler, 10_000)) == {"a": 25, "b": 25, "c": 50}


def test_a_slow_load_fills_all_workers() -> None:
    """With one block at a time all workers are idle; if the first one got each block, it would evict its own."""
    scheduler = Scheduler(Limits())
    scheduler.set_workers([1, 2, 3])
    job = LoadJob("slow", "ann", 100, verifies=False, now_ms=0)
    find(job, 30, length=100)
    scheduler.add(job)
    assert Counter(worker_id for _, worker_id in load_for(scheduler, 30_000)) == {1: 10, 2: 10, 3: 10}
