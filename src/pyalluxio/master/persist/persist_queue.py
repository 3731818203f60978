"""Decides which file is persisted next, and by which worker. Pure: the time is passed in with each call.

A file waits until it is due. It is then assigned to a worker that has all its blocks and can persist, or to the master
itself if there is none, and leaves the queue when it is done. An assignment that is not completed in time is given
again, to a worker that has the blocks then. The queue is in memory only: a new leader fills it with the files to be
persisted.

A million files may wait while an under storage is down, so no call visits all of them. Files are checked in turn; one
that the asking worker cannot write is offered to a worker that can.

An append gives its file a new id, and the task follows it, with its turn and its time. So appends share an upload.
An upload that has begun goes on with the version that it was ordered for, and the rest is uploaded later.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from itertools import islice

from msgspec import Struct

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.master.id_map import IdMap
from pyalluxio.master.number_queue import NumberQueue

ORDER_TIMEOUT_MS = 60_000
# Extra time per byte for an assignment: 10 MB/s. A worker whose bucket is slower renews the assignment.
ORDER_MS_PER_BYTE = 1 / 10_000
PATIENCE_MAX = 64
RETRIES = RetryPolicy.endless(1_000, 60_000)
# A storage that is full or read-only also refuses the next attempt, and each attempt writes the whole file.
REFUSED_RETRIES = RetryPolicy.endless(60_000, 600_000)
# Files for which `wants` is asked in one call: each reads the namespace, up to 50 us.
EXAMINED_MAX = 200
# Files that are skipped in one call, since they are being written or pause.
PASSED_MAX = 10_000
OFFERS_MAX = 1_000
GLANCED_MAX = 64  # files that are looked at for the news of one worker
EXPIRED_MAX = 1_000  # files that are checked for expiry in one call


class PersistTask(Struct, gc=False):
    """One file to persist; `ordered_until_ms` is 0 while it is not being written."""

    file_id: int
    due_ms: int
    since_ms: int
    failures: int = 0
    is_final: bool = False  # the storage has refused the last attempt, and no caller has asked again since
    refusals: int = 0  # in a row
    ordered_until_ms: int = 0
    ordered_from: int | None = None  # a worker; None is the master itself
    turn: int = 0  # its position in the queue of turns
    key: int = 0  # the id with which it was queued
    ordered_id: int = 0  # the version of the latest assignment, and its length
    ordered_bytes: int = 0
    patience: int = 1  # a factor for the time of an assignment

    def is_free(self, now_ms: int) -> bool:
        return self.due_ms <= now_ms and self.ordered_until_ms <= now_ms


class PersistQueue:
    """The files to be persisted, the longest waiting first."""

    def __init__(self, wait_ms_max: int) -> None:
        """wait_ms_max  after this time a file is given up (`alluxio.master.persistence.max.total.wait.time`)"""
        self._tasks: IdMap[PersistTask] = IdMap()
        # The order in which files are checked. A turn is valid if its task names it: others are dropped when reached.
        self._turns = NumberQueue()
        self._ordered: dict[int, PersistTask] = {}  # by key, like `_tasks`
        self._grown: dict[int, PersistTask] = {}  # by their `file_id` and `ordered_id`, once these have changed
        self._offers: dict[int, deque[PersistTask]] = {}
        self._checked = 0  # how many of the tasks `expired` has checked in this round
        self._wait_ms_max = wait_ms_max

    def __len__(self) -> int:
        return len(self._tasks)

    def __contains__(self, file_id: int) -> bool:
        return self._task(file_id) is not None

    def _task(self, file_id: int) -> PersistTask | None:
        """Return the task of a file, or of the version that was assigned for it."""
        task = self._grown.get(file_id) or self._tasks.get(file_id)
        return task if task is not None and file_id in (task.file_id, task.ordered_id) else None

    def outgrown(self, file_id: int) -> PersistTask | None:
        """Return the task of an assigned version that appends have replaced."""
        task = self._task(file_id)
        return None if task is None or task.file_id == file_id else task

    def follow(self, old_id: int, file_id: int, now_ms: int, wait_ms: int) -> None:
        """Queue a file in the place of the one that it has grown from. Its oldest unstored byte waits `wait_ms`."""
        if (task := self._task(old_id)) is None:
            self.add(file_id, now_ms, wait_ms)
            return
        if task.ordered_id != old_id:
            self._grown.pop(old_id, None)
        elif task.ordered_until_ms:
            task.due_ms = now_ms + wait_ms
        task.file_id, self._grown[file_id] = file_id, task

    def stored_part(self, file_id: int, now_ms: int) -> None:
        """Record that an outgrown version is stored. Its task stays for the rest, and counts as new."""
        if (task := self.outgrown(file_id)) is not None:
            self.withdraw(file_id)
            self._grown.pop(file_id, None)
            task.since_ms, task.ordered_id, task.failures, task.refusals, task.is_final = now_ms, 0, 0, 0, False

    def add(self, file_id: int, now_ms: int, wait_ms: int = 0) -> None:
        """Queue a file; one that is queued already keeps its assignment and becomes due no later."""
        task = self._grown.get(file_id) or self._tasks.get(file_id)
        due_ms = now_ms + max(0, wait_ms)
        if task is None:
            task = PersistTask(file_id, due_ms, now_ms, key=file_id)
            self._tasks[file_id] = task
            task.turn = self._turns.put(file_id)
        else:
            task.due_ms, task.is_final = min(task.due_ms, due_ms), False

    def is_final(self, file_id: int) -> bool:
        task = self._task(file_id)
        return task is not None and task.is_final

    def is_due(self, file_id: int, at_ms: int) -> bool:
        task = self._task(file_id)
        return task is not None and task.due_ms <= at_ms

    def may_have_free(self, now_ms: int) -> bool:
        """Return whether `take` may find a file. Of a long queue, only the length is looked at."""
        if len(self._tasks) > GLANCED_MAX:
            return True
        tasks = map(self._tasks.get, self._tasks.some(0, GLANCED_MAX))
        return any(task is not None and task.is_free(now_ms) for task in tasks)

    def is_unassigned(self, file_id: int) -> bool:
        """Return whether a file is queued, and is not being written."""
        return (task := self._task(file_id)) is not None and task.key not in self._ordered

    def ordered(self, now_ms: int) -> list[PersistTask]:
        """Return the files that are being written."""
        return [task for task in self._ordered.values() if task.ordered_until_ms > now_ms]

    def remove(self, file_id: int) -> None:
        """Remove a file, unless it has grown into another one."""
        if (task := self._task(file_id)) is None or task.file_id != file_id:
            return
        self._tasks.pop(task.key)
        self._ordered.pop(task.key, None)
        self._grown.pop(file_id, None)
        self._grown.pop(task.ordered_id, None)
        if len(self._turns) > 2 * len(self._tasks):
            # Most turns are for removed files: dropping two turns per removal keeps the queue from growing.
            for _ in range(min(2, len(self._turns))):
                self._next_turn()

    def _next_turn(self) -> PersistTask | None:
        """Take the next turn, and move its file to the end; None: the file has left the queue."""
        file_id, turn = self._turns.take()
        task = self._tasks.get(file_id)
        if task is None or task.turn != turn:
            return None
        task.turn = self._turns.put(file_id)
        return task

    def clear(self) -> None:
        self._tasks.clear()
        self._turns.clear()
        self._ordered.clear()
        self._grown.clear()
        self._offers.clear()

    def take(
        self, now_ms: int, count_max: int, wants: Callable[[int], int | None], worker_id: int | None = None
    ) -> list[int]:
        """Assign up to `count_max` due files for which `wants` returns a length in bytes, the longest waiting first.

        worker_id  the worker that gets them; None is the master itself
        Cost:     at most `EXAMINED_MAX` files are checked; they move to the end, so that a later call checks the
                  others.
        """
        ordered: list[int] = []
        examined = 0
        for task in self._candidates(worker_id):
            if task.is_free(now_ms):
                examined += 1
                length_bytes = wants(task.file_id)
                if length_bytes is not None:
                    self._assign(task, worker_id, length_bytes, now_ms)
                    ordered.append(task.file_id)
            if len(ordered) >= count_max or examined >= EXAMINED_MAX:
                break
        return ordered

    def _assign(self, task: PersistTask, worker_id: int | None, length_bytes: int, now_ms: int) -> None:
        if task.ordered_id != task.file_id:
            self._grown.pop(task.ordered_id, None)
            if task.ordered_until_ms:  # that upload no longer counts, and in a slow storage none would ever end
                task.patience = min(2 * task.patience, PATIENCE_MAX)
        task.ordered_until_ms = now_ms + task.patience * (ORDER_TIMEOUT_MS + int(length_bytes * ORDER_MS_PER_BYTE))
        task.ordered_from, task.ordered_id, task.ordered_bytes = worker_id, task.file_id, length_bytes
        self._ordered.pop(task.key, None)
        self._ordered[task.key] = task

    def renew(self, file_id: int, worker_id: int, now_ms: int) -> None:
        """Prolong an assignment on which its worker is still working, or a second one would send the same bytes."""
        task = self._task(file_id)
        if task and task.ordered_until_ms > now_ms and (task.ordered_from, task.ordered_id) == (worker_id, file_id):
            task.ordered_until_ms = max(task.ordered_until_ms, now_ms + ORDER_TIMEOUT_MS)

    def _candidates(self, worker_id: int | None) -> Iterator[PersistTask]:
        """Yield the files offered to a worker, then those whose turn it is, each at most once."""
        offers = None if worker_id is None else self._offers.get(worker_id)
        while offers:
            task = offers.popleft()
            if self._tasks.get(task.key) is task:
                yield task
        for _ in range(min(PASSED_MAX, len(self._turns))):
            if not self._turns:
                return  # the caller has removed files meanwhile
            turn = self._next_turn()
            if turn is not None:
                yield turn

    def last_worker_of(self, file_id: int) -> int | None:
        """Return the worker to which a file was assigned last."""
        task = self._task(file_id)
        return None if task is None else task.ordered_from

    def offer(self, file_id: int, worker_id: int) -> None:
        """Offer a file to a worker that can write it, at its next call."""
        task = self._task(file_id)
        if task is not None:
            self._offers.setdefault(worker_id, deque(maxlen=OFFERS_MAX)).append(task)

    def release(self, worker_id: int) -> None:
        """Release a worker's assignments, which it has forgotten, so that they can be given again at once."""
        self._offers.pop(worker_id, None)
        for file_id, task in list(self._ordered.items()):
            if task.ordered_from == worker_id:
                task.ordered_until_ms = 0
                del self._ordered[file_id]

    def withdraw(self, file_id: int) -> None:
        """End the assignment of a file, so that it can be given again at once."""
        if (task := self._task(file_id)) is not None and self._ordered.pop(task.key, None) is not None:
            task.ordered_until_ms = 0

    def failed(self, file_id: int, now_ms: int, *, is_refused: bool = False, is_final: bool = False) -> None:
        """Record a failed attempt: the file is due again after a pause that doubles.

        is_refused  the storage is full or read-only: the first pause is a minute
        """
        task = self._task(file_id)
        if task is not None:
            task.ordered_until_ms = 0
            self._ordered.pop(task.key, None)
            task.failures += 1
            task.is_final = is_final
            task.refusals = task.refusals + 1 if is_refused else 0
            retries, count = (REFUSED_RETRIES, task.refusals) if is_refused else (RETRIES, task.failures)
            task.due_ms = now_ms + retries.longest_pause_ms(count)

    def expired(self, now_ms: int) -> list[int]:
        """Remove and return files that have waited too long and are not being written, up to `EXPIRED_MAX`.

        Each call checks the next few, so one of a million files may stay some minutes longer.
        """
        found: list[int] = []
        looked_at = self._tasks.some(self._checked, EXPIRED_MAX)
        self._checked = self._checked + EXPIRED_MAX if len(looked_at) == EXPIRED_MAX else 0
        for file_id in looked_at:
            task = self._tasks.get(file_id)
            if task is None or now_ms - task.since_ms < self._wait_ms_max or task.ordered_until_ms > now_ms:
                continue
            found.append(task.file_id)
        # Those behind them have moved up.
        self._checked = max(0, self._checked - len(found))
        for file_id in found:
            self.remove(file_id)
        for file_id, task in list(islice(self._ordered.items(), PASSED_MAX)):
            if task.ordered_until_ms <= now_ms:
                del self._ordered[file_id]
        return found
