"""Which worker gets which blocks next. Pure: the caller passes events and the time, and carries out what is returned.

Rule 1: a worker gets a few blocks at a time, and a second batch before the first one ends, so that it never waits for
        the master. Fast workers get more.
Rule 2: users take turns by what they were served, and so do the jobs of one user.
Rule 3: a worker that does not answer gets nothing for a while. Its blocks go to other workers.
Rule 4: all jobs together keep to one bandwidth, and each job to its own. Workers take turns while a limit applies.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Any

from msgspec import Struct, field

from pyalluxio.errors import InvariantViolated
from pyalluxio.fairness.token_bucket import TokenBucket
from pyalluxio.master.jobs.scheduling.shares import Shares
from pyalluxio.master.jobs.scheduling.task_queue import Refusal, Task, Work

# Small files cost mostly the requests for them: as much as reading so many bytes.
BLOCK_COST_BYTES = 1 << 20
PAUSE_MS = 500
PAUSE_MAX_MS = 15_000
# Under a common bandwidth, a batch uses this part of a second at most, so that other jobs soon have their turn.
BATCHES_PER_S = 10


class Limits(Struct, frozen=True):
    """Bounds of the work on its way to workers, for all jobs together.

    Official workers keep all blocks of a call in memory until they are written, so a batch is bounded by bytes, too.
    """

    batch_blocks: int = 20
    batch_bytes: int = 256 << 20
    batches_per_worker: int = 2
    batches: int = 256
    bytes_per_s: int | None = None


class Batch(Struct, frozen=True, eq=False):
    """Blocks that one worker is to load now."""

    number: int
    job_id: str
    worker_id: int
    tasks: tuple[Task[Any], ...]


class _Worker(Struct, eq=False):
    batches: set[int] = field(default_factory=set)
    failure_count: int = 0  # calls in a row that got no answer
    paused_until_ms: int = 0
    last_batch: int = 0


class Scheduler:
    """The jobs that run, the workers, and the batches on their way."""

    def __init__(self, limits: Limits) -> None:
        self.limits = limits
        self._jobs: dict[str, Work[Any]] = {}
        self._may_use: dict[str, Callable[[int], bool]] = {}
        self._users = Shares()
        self._jobs_of: dict[str, Shares] = {}
        self._workers: dict[int, _Worker] = {}
        self._batches: dict[int, Batch] = {}
        self._last_number = 0
        self._bandwidth = TokenBucket(limits.bytes_per_s, 0)
        self._batch_bytes = limits.batch_bytes
        if limits.bytes_per_s is not None:
            self._batch_bytes = min(limits.batch_bytes, limits.bytes_per_s // BATCHES_PER_S)

    # --- jobs ------------------------------------------------------------------------------------------------------

    def add(self, job: Work[Any], may_use: Callable[[int], bool] | None = None) -> None:
        """Let a job take part.

        may_use  whether it may use a worker; None: all of them
        """
        if job.job_id in self._jobs:
            raise InvariantViolated(f"Job {job.job_id} runs already.")
        self._jobs[job.job_id] = job
        if may_use is not None:
            self._may_use[job.job_id] = may_use
        self._users.join(job.user)
        self._jobs_of.setdefault(job.user, Shares()).join(job.job_id)

    def remove(self, job_id: str) -> list[Batch]:
        """Drop a job; return its batches on their way, which are to be cancelled."""
        job = self._jobs.pop(job_id)
        self._may_use.pop(job_id, None)
        shares = self._jobs_of[job.user]
        shares.leave(job_id)
        if not len(shares):
            del self._jobs_of[job.user]
            self._users.leave(job.user)
        return [self._forget(batch) for batch in list(self._batches.values()) if batch.job_id == job_id]

    def _forget(self, batch: Batch) -> Batch:
        del self._batches[batch.number]
        worker = self._workers.get(batch.worker_id)
        if worker is not None:
            worker.batches.discard(batch.number)
        return batch

    # --- workers ---------------------------------------------------------------------------------------------------

    def forget_failures(self) -> None:
        """Try all workers again, whether or not they answered the last call."""
        for worker in self._workers.values():
            worker.failure_count = worker.paused_until_ms = 0

    @property
    def unreachable(self) -> set[int]:
        """The workers that did not answer the last call."""
        return {worker_id for worker_id, worker in self._workers.items() if worker.failure_count}

    def set_workers(self, worker_ids: Collection[int]) -> list[Batch]:
        """Replace the list of live workers; return the batches of those that are gone, which are to be cancelled."""
        for worker_id in worker_ids:
            self._workers.setdefault(worker_id, _Worker())
        gone = self._workers.keys() - set(worker_ids)
        if not gone:
            return []
        ended = [batch for batch in self._batches.values() if batch.worker_id in gone]
        for batch in ended:
            self._return(batch, "the master has lost the worker")
        for worker_id in gone:
            del self._workers[worker_id]
            for job in self._jobs.values():
                job.lost_worker(worker_id)
        return ended

    # --- batches ---------------------------------------------------------------------------------------------------

    def next(self, now_ms: int) -> list[Batch]:
        """Return the batches to send now."""
        free = [
            (len(worker.batches), worker.last_batch, worker_id)
            for worker_id, worker in self._workers.items()
            if len(worker.batches) < self.limits.batches_per_worker and worker.paused_until_ms <= now_ms
        ]
        batches: list[Batch] = []
        able = [worker_id for _, _, worker_id in sorted(free)]
        # One batch for each worker in turn: little work is spread over all.
        while able and len(self._batches) < self.limits.batches:
            again = []
            for worker_id in able:
                if len(self._batches) == self.limits.batches:
                    break
                # Asking every job for every worker takes 30 ms with a hundred of each, and this runs at every event.
                if self._bandwidth.wait_ms(now_ms) or not any(job.is_due(now_ms) for job in self._jobs.values()):
                    return batches
                batch = self._batch_for(worker_id, now_ms)
                if batch is None:
                    continue
                batches.append(batch)
                if len(self._workers[worker_id].batches) < self.limits.batches_per_worker:
                    again.append(worker_id)
            able = again
        return batches

    def _batch_for(self, worker_id: int, now_ms: int) -> Batch | None:
        reachable = sum(not worker.failure_count for worker in self._workers.values())
        for user in self._users.in_turn():
            shares = self._jobs_of[user]
            for job_id in shares.in_turn():
                job = self._jobs[job_id]
                may_use = self._may_use.get(job_id)
                if may_use is not None and not may_use(worker_id):
                    continue
                share = -(-job.waiting_count(now_ms) // max(1, reachable))
                count_max = max(1, min(self.limits.batch_blocks, share))
                tasks = job.take(worker_id, now_ms, count_max, self._batch_bytes, has_others=reachable > 1)
                if not tasks:
                    continue
                length_bytes = sum(task.piece.length_bytes for task in tasks)
                self._bandwidth.spend(length_bytes)
                cost = length_bytes + len(tasks) * BLOCK_COST_BYTES
                shares.serve(job_id, cost)
                self._users.serve(user, cost)
                self._last_number += 1
                batch = Batch(self._last_number, job_id, worker_id, tuple(tasks))
                self._batches[batch.number] = batch
                self._workers[worker_id].batches.add(batch.number)
                self._workers[worker_id].last_batch = batch.number
                return batch
        return None

    def answered(self, batch: Batch, refused: Mapping[int, Refusal], now_ms: int) -> None:
        """Record a worker's answer; `refused` has the blocks that it did not load, by id."""
        if batch.number not in self._batches:
            return  # its job was stopped, or the worker was lost meanwhile
        self._forget(batch)
        worker = self._workers[batch.worker_id]
        worker.failure_count = worker.paused_until_ms = 0
        job = self._jobs[batch.job_id]
        for task in batch.tasks:
            refusal = refused.get(task.piece.key)
            if refusal is None:
                job.done(task)
            else:
                job.refused(task, refusal, now_ms)

    def refund(self, job: Work[Any], length_bytes: int) -> None:
        """Give back the bandwidth for bytes of a batch that were not transferred."""
        job.bandwidth.spend(-length_bytes)
        self._bandwidth.spend(-length_bytes)

    def unanswered(self, batch: Batch, reason: str, now_ms: int) -> None:
        """Record that a worker did not answer: others get its blocks, and it gets nothing for a while."""
        if batch.number not in self._batches:
            return
        self._return(batch, reason)
        self.silent(batch.worker_id, now_ms)

    def silent(self, worker_id: int, now_ms: int) -> None:
        """Record that a worker did not answer a call."""
        worker = self._workers.get(worker_id)
        if worker is None:
            return
        # Batches that were sent together fail together.
        if worker.paused_until_ms <= now_ms:
            worker.paused_until_ms = now_ms + min(PAUSE_MS << worker.failure_count, PAUSE_MAX_MS)
            worker.failure_count = min(worker.failure_count + 1, 10)

    def _return(self, batch: Batch, reason: str) -> None:
        self._forget(batch)
        for task in reversed(batch.tasks):
            self._jobs[batch.job_id].lost(task, reason)

    def due_in_ms(self, now_ms: int) -> int | None:
        """Return after how many ms `next` may return more without another event; None if never."""
        waits = [wait for job in self._jobs.values() if (wait := job.due_in_ms(now_ms)) is not None]
        waits += [
            worker.paused_until_ms - now_ms for worker in self._workers.values() if worker.paused_until_ms > now_ms
        ]
        return self._bandwidth.wait_ms(now_ms) or min(waits, default=None)
