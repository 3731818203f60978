"""Loads under workers that answer, refuse, fail, vanish and return: every block ends once, and no limit is exceeded."""

from __future__ import annotations

from collections import Counter

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from pyalluxio.fairness.token_bucket import SAVED_MS
from pyalluxio.master.jobs.file_parts import Block, FilePart
from pyalluxio.master.jobs.load.load_job import LoadJob
from pyalluxio.master.jobs.scheduling.scheduler import Batch, Limits, Scheduler
from pyalluxio.master.jobs.scheduling.task_queue import RETRIES, Refusal

LIMITS = Limits(batch_blocks=3, batch_bytes=100, batches_per_worker=2, batches=5)
WORKERS = st.integers(1, 4)
JOBS = st.sampled_from(["a1", "a2", "b1"])
BYTES_PER_S = 1_000
LONGEST = 150
AGES_MS = 10 * int(RETRIES.sleep_max_ms)


class Loads(RuleBasedStateMachine):
    """The scheduler beside a plain record of what the test has seen."""

    def __init__(self) -> None:
        super().__init__()
        self.scheduler = Scheduler(LIMITS)
        self.now_ms = 0
        self.live: set[int] = set()
        self.out: list[Batch] = []
        self.jobs: dict[str, LoadJob] = {}
        self.found: Counter[str] = Counter()
        self.loaded: set[int] = set()
        self.refusals: Counter[int] = Counter()
        self.files: Counter[str] = Counter()
        self.sent_bytes = 0
        self.last_id = 0

    @initialize()
    def begin(self) -> None:
        """Two users; one of them has two jobs, of which one has a limited bandwidth."""
        for job_id, user, bandwidth in (("a1", "ann", None), ("a2", "ann", BYTES_PER_S), ("b1", "bob", None)):
            self.jobs[job_id] = LoadJob(job_id, user, bandwidth, verifies=False, now_ms=0)
            self.scheduler.add(self.jobs[job_id])

    @rule(job_id=JOBS, lengths=st.lists(st.integers(1, LONGEST), max_size=4))
    def find(self, job_id: str, lengths: list[int]) -> None:
        self.files[job_id] += 1
        path = f"/{job_id}/{self.files[job_id]}"
        blocks = []
        for length in lengths:
            self.last_id += 1
            blocks.append(Block(self.last_id, length, 0, 1, path, path))
        self.found[job_id] += len(blocks)
        self.jobs[job_id].found(FilePart(path, path, tuple(blocks)))

    @rule(worker_ids=st.sets(WORKERS))
    def workers(self, worker_ids: set[int]) -> None:
        self.live = worker_ids
        ended = self.scheduler.set_workers(worker_ids)
        assert {batch.number for batch in ended} == {
            batch.number for batch in self.out if batch.worker_id not in worker_ids
        }
        self.out = [batch for batch in self.out if batch.worker_id in worker_ids]

    @rule()
    def send(self) -> None:
        for batch in self.scheduler.next(self.now_ms):
            assert batch.worker_id in self.live
            lengths = [task.piece.length_bytes for task in batch.tasks]
            assert 0 < len(lengths) <= LIMITS.batch_blocks
            assert len(lengths) == 1 or sum(lengths) <= LIMITS.batch_bytes
            assert not self.loaded & {task.piece.block_id for task in batch.tasks}, "it is loaded already"
            if batch.job_id == "a2":
                self.sent_bytes += sum(lengths)
            self.out.append(batch)

    @rule(passed_ms=st.integers(1, int(RETRIES.sleep_max_ms)))
    def wait(self, passed_ms: int) -> None:
        self.now_ms += passed_ms

    @precondition(lambda self: self.out)
    @rule(data=st.data())
    def answer(self, data: st.DataObject) -> None:
        batch = self.out.pop(data.draw(st.integers(0, len(self.out) - 1)))
        block_ids = [task.piece.block_id for task in batch.tasks]
        refused = data.draw(st.dictionaries(st.sampled_from(block_ids), st.booleans()))
        self.loaded |= set(block_ids) - refused.keys()
        self.refusals.update(refused)
        answers = {block_id: Refusal("no", 5, is_retryable=retryable) for block_id, retryable in refused.items()}
        self.scheduler.answered(batch, answers, self.now_ms)

    @precondition(lambda self: self.out)
    @rule(data=st.data())
    def fail(self, data: st.DataObject) -> None:
        batch = self.out.pop(data.draw(st.integers(0, len(self.out) - 1)))
        self.scheduler.unanswered(batch, "gone", self.now_ms)
        assert batch.worker_id in self.scheduler.unreachable

    @invariant()
    def limits_hold(self) -> None:
        assert len(self.out) <= LIMITS.batches
        of_workers = Counter(batch.worker_id for batch in self.out)
        assert all(count <= LIMITS.batches_per_worker for count in of_workers.values())
        on_the_way = [task.piece.block_id for batch in self.out for task in batch.tasks]
        assert len(on_the_way) == len(set(on_the_way)), "two workers load the same block"
        assert self.sent_bytes <= BYTES_PER_S * (self.now_ms + SAVED_MS) / 1000 + LONGEST
        assert all(count <= RETRIES.attempts_max for count in self.refusals.values())

    @invariant()
    def every_block_is_accounted_for(self) -> None:
        for job_id, job in self.jobs.items():
            ended = job.counts.loaded_block_count + job.counts.failed_block_count
            assert ended + job.piece_count == self.found[job_id]

    def teardown(self) -> None:
        """With workers that answer, everything comes to its end."""
        self.live = {1, 2}
        self.workers({1, 2})
        for _ in range(20 + 20 * self.last_id):
            self.now_ms += AGES_MS
            self.send()
            while self.out:
                batch = self.out.pop()
                self.loaded |= {task.piece.block_id for task in batch.tasks}
                self.scheduler.answered(batch, {}, self.now_ms)
            if not any(job.piece_count for job in self.jobs.values()):
                break
        for job_id, job in self.jobs.items():
            job.read_to_end()
            assert job.is_pass_over
            assert job.pending_bytes == 0
            assert job.counts.file_count == self.files[job_id]
            assert len(job.failures) == job.failed_file_count
        assert sum(job.counts.loaded_block_count for job in self.jobs.values()) == len(self.loaded)


TestLoads = Loads.TestCase
TestLoads.settings = settings(max_examples=60, stateful_step_count=40, deadline=None)
