"""Which worker loads which of a job's waiting blocks. Pure.

Rule 1: a block goes to its owner among the workers that answer and that the job may use. Readers ask the same worker,
        so a load and a reader share one fetch, and each worker gets a share by its capacity.
Rule 2: hashing fills workers unevenly. When a job has given a worker as much as it holds, further blocks go to the next
        one in their order, so that a load that fits the cluster does not evict its own blocks.
Rule 3: a worker that has not answered lately gets a few blocks that it would own. That shows when it is back.

A group of objects is placed like a block whose owner is the worker of their paths.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Collection, Iterable, Sequence
from itertools import islice
from typing import Any

from pyalluxio.client.ownership import score
from pyalluxio.master.jobs.file_parts import ObjectGroup
from pyalluxio.master.jobs.scheduling.task_queue import LOOKED_AT_MAX, Candidate, Task


class LoadPlacement:
    """The waiting blocks of one load, in a queue for each worker.

    holders_of  if there are to be several copies: the workers that have a block, which get it last
    """

    def __init__(self, holders_of: Callable[[int], Collection[int]] | None) -> None:
        self.holders_of = holders_of
        self._workers: dict[int, Candidate] = {}
        self._answering: list[Candidate] = []
        self._queues: defaultdict[int, deque[Task[Any]]] = defaultdict(deque)
        self._given_bytes: Counter[int] = Counter()  # by worker: what it has taken, and what waits for it
        self._object_bytes: Counter[int] = Counter()  # the part of that from groups that have ended

    @property
    def has_workers(self) -> bool:
        return bool(self._answering)

    def set_workers(self, workers: Sequence[Candidate], waiting: Iterable[Task[Any]]) -> None:
        """Replace the workers, and place all waiting blocks again."""
        for worker_id, queue in self._queues.items():
            self._given_bytes[worker_id] -= sum(task.piece.length_bytes for task in queue)
        self._queues.clear()
        self._workers = {worker.id: worker for worker in workers}
        self._answering = [worker for worker in workers if worker.answers]
        for task in waiting:
            self.add(task)

    def add(self, task: Task[Any]) -> None:
        """Place a block that begins to wait."""
        if self._answering:
            worker_id = self._best(task, self._answering).id
            self._queues[worker_id].append(task)
            self._given_bytes[worker_id] += task.piece.length_bytes

    def next_for(self, worker_id: int) -> Task[Any] | None:
        """Return the block that a worker should load next; None if all are left to others."""
        if queue := self._queues.get(worker_id):
            return queue[0]
        worker = self._workers.get(worker_id)
        if worker is None or worker.answers:
            return None
        for other_id, queue in self._queues.items():
            rivals = [self._workers[other_id], worker]
            for task in islice(queue, 1 + LOOKED_AT_MAX // len(self._queues)):
                if self._best(task, rivals) is worker:
                    return task
        return None

    def taken(self, task: Task[Any], worker_id: int) -> None:
        """Note that a worker got the block that `next_for` returned."""
        if queue := self._queues.get(worker_id):
            queue.popleft()
            return
        for other_id, queue in self._queues.items():
            if task in queue:
                queue.remove(task)
                self._given_bytes[other_id] -= task.piece.length_bytes
                break
        self._given_bytes[worker_id] += task.piece.length_bytes

    def failed(self, task: Task[Any]) -> None:
        """Note that a block takes no space on the worker that got it."""
        self._given_bytes[task.worker_id] -= task.piece.length_bytes

    def group_ended(self, group: ObjectGroup, worker_id: int, cached_bytes: int) -> None:
        """Note how much of a group takes space on the worker that got it."""
        self._given_bytes[worker_id] -= group.length_bytes - cached_bytes
        self._object_bytes[worker_id] += cached_bytes

    def forget_groups(self) -> None:
        """Begin another pass. It places all objects again, also the cached ones."""
        self._given_bytes.subtract(self._object_bytes)
        self._object_bytes.clear()

    def _best(self, task: Task[Any], workers: Sequence[Candidate]) -> Candidate:
        block_id, length_bytes = task.piece.key, task.piece.length_bytes
        holders = () if self.holders_of is None else self.holders_of(block_id)
        owner_id = task.piece.owner_id if isinstance(task.piece, ObjectGroup) else None

        def claim(worker: Candidate) -> tuple[bool, bool, bool, bool, float]:
            return (
                worker.id not in holders,
                length_bytes <= worker.capacity_bytes,
                self._given_bytes[worker.id] + length_bytes <= worker.capacity_bytes,
                worker.id == owner_id,
                score(block_id, worker.host, worker.rpc_port, worker.capacity_bytes),
            )

        return workers[0] if len(workers) == 1 else max(workers, key=claim)
