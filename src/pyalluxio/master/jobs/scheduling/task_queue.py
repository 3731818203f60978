"""The queue of one job: pieces that are waiting, in progress on workers, or due to be retried.

Each kind of job defines its pieces and handles their results: `load_job` loads blocks, `file_job` copies
files. The scheduler knows only this module.

Rule 1: a job keeps only the pieces that are about to be worked on. Its files come from a cursor, which waits while
        `has_room` is False.
Rule 2: a piece that fails for a reason that may pass is tried again, a bounded number of times. Work that was lost with
        a worker is not a failure of the piece, and is repeated at once.
"""

from __future__ import annotations

import heapq
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Iterable, Sequence
from itertools import count, islice
from typing import Generic, Protocol, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.fairness.token_bucket import TokenBucket

# Pieces that a job has found and not finished; about 300 bytes each.
PIECES_MAX = 2_000
# Pauses before further attempts: together, an under storage may be unavailable for almost a minute.
RETRIES = RetryPolicy.counted(5, 1_000, 30_000, growth=4)
# How many workers may fail while they work on the same piece; it may be the reason.
LOST_MAX = 10
FAILURES_LISTED_MAX = 500
REASON_LENGTH_MAX = 500
# After so many failures without a success, the job as a whole fails.
FAILED_IN_ROW_MAX = 1_000
# Waiting pieces among which a worker's own ones are searched.
LOOKED_AT_MAX = 100


class Piece(Protocol):
    """The unit of work that a worker gets. `key` is unique in its job."""

    @property
    def key(self) -> int: ...
    @property
    def length_bytes(self) -> int: ...


P = TypeVar("P", bound=Piece)


class Task(Struct, Generic[P], eq=False):
    """A piece on its way; `worker_id` is the last one that tried."""

    piece: P
    failure_count: int = 0
    lost_count: int = 0
    worker_id: int = 0


class Candidate(Struct, frozen=True):
    """A live worker that a job may use; `answers` is False if its last call got no answer.

    unusable_mounts  whose storages refuse it; jobs place their pieces anew when these change
    """

    id: int
    host: str
    rpc_port: int
    capacity_bytes: int
    answers: bool = True
    unusable_mounts: frozenset[int] = frozenset()


class Refusal(Struct, frozen=True):
    """Why a worker did not complete a piece; `code` is the number of a gRPC status, 0 for none."""

    reason: str
    code: int = 0
    is_retryable: bool = False


class Failure(Struct, frozen=True):
    """Why a file failed."""

    path: str
    ufs_path: str
    refusal: Refusal


class Work(ABC, Generic[P]):
    """The pieces of one job, without the workers' calls."""

    # Of several pieces, for messages.
    pieces_name = "pieces"
    done_name = "done"

    def __init__(self, job_id: str, user: str, bandwidth: int | None, now_ms: int) -> None:
        self.job_id = job_id
        self.user = user
        self.bandwidth = TokenBucket(bandwidth, now_ms)
        self.problem = ""  # why the job as a whole has failed
        self.failures: list[Failure] = []
        self.failed_file_count = 0
        self._waiting: deque[Task[P]] = deque()
        self._retries: list[tuple[int, int, Task[P]]] = []  # a heap by time
        self._numbers = count()
        self._out_count = 0
        self._failed_in_row = 0
        self._is_read = False

    # --- files -----------------------------------------------------------------------------------------------------

    @property
    def piece_count(self) -> int:
        """The pieces that were found and are neither done nor given up."""
        return len(self._waiting) + len(self._retries) + self._out_count

    @property
    def has_room(self) -> bool:
        """Whether the cursor may continue."""
        return self.piece_count < PIECES_MAX and not self.problem

    def _add(self, pieces: Iterable[P]) -> None:
        for task in map(Task, pieces):
            self._waiting.append(task)
            self._begins_to_wait(task)

    @abstractmethod
    def read_to_end(self) -> None:
        """Note that the cursor has passed the last file."""

    @property
    def is_pass_over(self) -> bool:
        """Whether every file was found, and every piece is done or given up."""
        return bool(self.problem) or (self._is_read and not self.piece_count)

    @property
    def has_failed(self) -> bool:
        """Whether the job as a whole or any of its files failed."""
        return bool(self.problem or self.failed_file_count)

    def _fail_file(self, failure: Failure) -> None:
        self.failed_file_count += 1
        if len(self.failures) < FAILURES_LISTED_MAX:
            self.failures.append(failure)

    # --- pieces ----------------------------------------------------------------------------------------------------

    def take(self, worker_id: int, now_ms: int, count_max: int, bytes_max: int, *, has_others: bool) -> list[Task[P]]:
        """Return the pieces that a worker is to do next; at least one, if any is due, whatever its length.

        has_others  whether other workers could take a piece that failed on this one
        """
        taken: list[Task[P]] = []
        rest_bytes = bytes_max
        passed_over: list[tuple[int, int, Task[P]]] = []
        while len(taken) < count_max and not self.problem and not self.bandwidth.wait_ms(now_ms):
            if self._retries and self._retries[0][0] <= now_ms:
                retry = heapq.heappop(self._retries)
                task = retry[2]
                if has_others and task.worker_id == worker_id and len(passed_over) < count_max:
                    passed_over.append(retry)
                    continue
                if taken and task.piece.length_bytes > rest_bytes:
                    passed_over.append(retry)
                    break
            elif self._waiting:
                place = self._nearest(worker_id)
                if place is None:
                    break
                task = self._waiting[place]
                if taken and task.piece.length_bytes > rest_bytes:
                    break
                del self._waiting[place]
                self._taken(task, worker_id)
            else:
                break
            task.worker_id = worker_id
            rest_bytes -= task.piece.length_bytes
            self.bandwidth.spend(task.piece.length_bytes)
            taken.append(task)
        for retry in passed_over:
            heapq.heappush(self._retries, retry)
        self._out_count += len(taken)
        return taken

    def _nearest(self, worker_id: int) -> int | None:
        """Return the place of the next waiting piece for a worker: one of which it has data, else the first.

        None if it should leave all of them to others.
        """
        near = (
            place for place, task in enumerate(islice(self._waiting, LOOKED_AT_MAX)) if self._is_near(task, worker_id)
        )
        return next(near, 0)

    def _is_near(self, task: Task[P], worker_id: int) -> bool:
        """Return whether a worker should get a piece rather than others."""
        return True

    def _begins_to_wait(self, task: Task[P]) -> None:
        """Note a piece that was found, or that a worker has lost."""

    def _taken(self, task: Task[P], worker_id: int) -> None:
        """Note that a worker gets the piece at the place that `_nearest` returned."""

    def set_workers(self, workers: Sequence[Candidate]) -> None:
        """Note the workers that the job may use, at its start and whenever they change."""

    def waiting_count(self, now_ms: int) -> int:
        """Return how many pieces could be done now, apart from the bandwidth."""
        due = bool(self._retries) and self._retries[0][0] <= now_ms
        return len(self._waiting) + due

    def is_due(self, now_ms: int) -> bool:
        """Return whether `take` may return something now."""
        return self.waiting_count(now_ms) > 0 and not self.problem and not self.bandwidth.wait_ms(now_ms)

    def due_in_ms(self, now_ms: int) -> int | None:
        """Return in how many ms a piece may be done that has to wait now; None if only other events matter."""
        if self.problem or not (self._waiting or self._retries):
            return None
        wait_ms = self.bandwidth.wait_ms(now_ms)
        if not self._waiting:
            wait_ms = max(wait_ms, self._retries[0][0] - now_ms)
        return wait_ms or None

    def done(self, task: Task[P]) -> None:
        """Note that a worker has done a piece."""
        self._out_count -= 1
        if self._is_progress(task):
            self._failed_in_row = 0
        self._succeeded(task)

    def _is_progress(self, task: Task[P]) -> bool:
        """Return whether a piece that is done shows that the job can succeed."""
        return True

    def refused(self, task: Task[P], refusal: Refusal, now_ms: int) -> None:
        """Note that a worker could not do a piece; it is tried again, or given up."""
        self._out_count -= 1
        if refusal.is_retryable and task.failure_count + 1 < RETRIES.attempts_max:
            task.failure_count += 1
            due_ms = now_ms + RETRIES.longest_pause_ms(task.failure_count)
            heapq.heappush(self._retries, (due_ms, next(self._numbers), task))
            return
        self._give_up(task, refusal)

    def lost(self, task: Task[P], reason: str) -> None:
        """Note that a worker failed while it had a piece to do: another one gets it next."""
        self._out_count -= 1
        task.lost_count += 1
        if task.lost_count < LOST_MAX:
            self._waiting.appendleft(task)
            self._begins_to_wait(task)
            return
        self._give_up(task, Refusal(f"{LOST_MAX} workers failed while they processed it; the last error was: {reason}"))

    def _give_up(self, task: Task[P], refusal: Refusal) -> None:
        refusal = replace(refusal, reason=refusal.reason[:REASON_LENGTH_MAX])
        self._given_up(task, refusal)
        self._failed_in_row += 1
        if self._failed_in_row >= FAILED_IN_ROW_MAX:
            self.problem = (
                f"The last {FAILED_IN_ROW_MAX:,} {self.pieces_name} could not be {self.done_name}; the last error was: "
                f"{refusal.reason}"
            )

    @abstractmethod
    def _succeeded(self, task: Task[P]) -> None:
        """Record what follows from a piece that is done."""

    @abstractmethod
    def _given_up(self, task: Task[P], refusal: Refusal) -> None:
        """Record what follows from a piece that is not tried again."""

    def lost_worker(self, worker_id: int) -> None:
        """Note that a worker and its cache are gone."""
