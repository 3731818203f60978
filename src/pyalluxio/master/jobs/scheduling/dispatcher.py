"""Sends the scheduler's batches to the workers, and reports their results to it."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any

from msgspec import Struct

from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import AlluxioError
from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.blocks.workers import Worker, WorkerState
from pyalluxio.master.jobs.scheduling.scheduler import Batch, Limits, Scheduler
from pyalluxio.master.jobs.scheduling.task_queue import Candidate, Refusal, Work

log = logging.getLogger(__name__)

LOOK_INTERVAL_S = 1.0
ANSWER_TIMEOUT_S = 10.0

# Sends a batch to the worker at an address; returns the pieces that it did not complete, by key.
Send = Callable[[str, Batch], Awaitable[Mapping[int, Refusal]]]


class _Client(Struct, eq=False):
    """A job, with the event that it waits for, and the list of all workers of which it was last notified."""

    work: Work[Any]
    send: Send
    has_changes: asyncio.Event
    may_use: Callable[[int], bool]
    candidates: list[Candidate] | None = None


class Dispatcher:
    """The work of all jobs that need workers."""

    def __init__(self, blocks: BlockMaster, limits: Limits, now_ms: Callable[[], int]) -> None:
        self._blocks = blocks
        self._limits = limits
        self._now_ms = now_ms
        self._scheduler = Scheduler(limits)
        self._clients: dict[str, _Client] = {}
        self._candidates: list[Candidate] = []
        self._calls: dict[int, asyncio.Task[None]] = {}
        self._has_changes = asyncio.Event()

    def add(
        self, work: Work[Any], send: Send, has_changes: asyncio.Event, suits: Callable[[Worker], bool] | None = None
    ) -> None:
        """Let a job take part.

        has_changes  is set whenever a piece of the job has ended
        suits        which workers the job may use
        """
        if not self._clients:
            # Workers that did not answer earlier may have returned since.
            self._scheduler.forget_failures()
        registry = self._blocks.registry

        def may_use(worker_id: int) -> bool:
            worker = registry.worker(worker_id)
            return worker is not None and (suits is None or suits(worker))

        self._clients[work.job_id] = _Client(work, send, has_changes, may_use)
        self._scheduler.add(work, None if suits is None else may_use)
        self.wake()

    def remove(self, work: Work[Any]) -> None:
        """Drop a job and what workers do for it; does nothing if that was done before."""
        client = self._clients.get(work.job_id)
        if client is not None and client.work is work:
            del self._clients[work.job_id]
            self._cancel(self._scheduler.remove(work.job_id))

    def clear(self) -> None:
        """Drop all jobs."""
        for call in self._calls.values():
            call.cancel()
        self._clients, self._scheduler = {}, Scheduler(self._limits)

    def wake(self) -> None:
        """Note that there may be something to do."""
        self._has_changes.set()

    @property
    def unreachable(self) -> set[int]:
        """The workers that did not answer the last call."""
        return self._scheduler.unreachable

    @property
    def bytes_per_s(self) -> int | None:
        """The bandwidth of all jobs together."""
        return self._limits.bytes_per_s

    def refund(self, work: Work[Any], length_bytes: int) -> None:
        """See `Scheduler.refund`."""
        self._scheduler.refund(work, length_bytes)

    async def wait(self) -> None:
        """Wait until there may be something to do, at most for a second."""
        due_ms = self._scheduler.due_in_ms(self._now_ms())
        timeout_s = LOOK_INTERVAL_S if due_ms is None else min(LOOK_INTERVAL_S, due_ms / 1000)
        await wait_for_event(self._has_changes, timeout_s)

    def send_due(self) -> None:
        """Send the workers what they are to do next."""
        self._has_changes.clear()
        if not self._clients:
            return
        live = {worker.id: worker for worker in self._blocks.registry.in_state(WorkerState.LIVE)}
        ended = self._scheduler.set_workers(live)
        self._cancel(ended)
        for batch in ended:
            self._clients[batch.job_id].has_changes.set()  # its last pieces may have been given up
        self._notify_of_workers(live.values())
        for batch in self._scheduler.next(self._now_ms()):
            worker = live[batch.worker_id]  # type: ignore[index]
            call = asyncio.create_task(self._send(batch, address_of(worker)), name="job-batch")
            self._calls[batch.number] = call
            call.add_done_callback(lambda _, number=batch.number: self._calls.pop(number))  # type: ignore[misc]

    def _notify_of_workers(self, live: Iterable[Worker]) -> None:
        """Give each job its workers, if it is new or they have changed."""
        unreachable, unusable = self.unreachable, self._blocks.host_reports.unusable_mounts
        candidates = [_candidate(one, unusable(one.id), answers=one.id not in unreachable) for one in live]
        if candidates != self._candidates:
            self._candidates = candidates
        for client in self._clients.values():
            if client.candidates is not self._candidates:
                client.candidates = self._candidates
                client.work.set_workers([one for one in candidates if client.may_use(one.id)])

    def _cancel(self, batches: Sequence[Batch]) -> None:
        for batch in batches:
            if (call := self._calls.get(batch.number)) is not None:
                call.cancel()

    async def _send(self, batch: Batch, address: str) -> None:
        """Send a batch to a worker, and record the result."""
        client = self._clients[batch.job_id]
        name = client.work.pieces_name
        try:
            self._scheduler.answered(batch, await client.send(address, batch), self._now_ms())
        except AlluxioError as error:
            log.warning(
                "Worker %s did not complete %d %s; reassigning them: %s", address, len(batch.tasks), name, error
            )
            self._scheduler.unanswered(batch, str(error), self._now_ms())
        except Exception as error:
            log.exception("Sending %d %s to worker %s failed.", len(batch.tasks), name, address)
            self._scheduler.unanswered(batch, f"{type(error).__name__}: {error}", self._now_ms())
        client.has_changes.set()
        self.wake()

    async def ask(self, worker_ids: Iterable[int], call: Callable[[str], Awaitable[object]]) -> None:
        """Check which workers answer, because a dead one counts as live for minutes.

        call  asks the worker at an address
        """

        async def ask(worker_id: int) -> None:
            worker = self._blocks.registry.worker(worker_id)
            if worker is None:
                return
            try:
                async with asyncio.timeout(ANSWER_TIMEOUT_S):
                    await call(address_of(worker))
            except (AlluxioError, TimeoutError) as error:
                log.warning("Worker %s does not respond; other workers load its blocks: %s", address_of(worker), error)
                self._scheduler.silent(worker_id, self._now_ms())

        await asyncio.gather(*map(ask, worker_ids))

    def reachable(self, suits: Callable[[Worker], bool]) -> set[int]:
        """Return the live workers that answer and suit a job."""
        unreachable = self.unreachable
        live = self._blocks.registry.in_state(WorkerState.LIVE)
        return {worker.id for worker in live if worker.id not in unreachable and suits(worker)}

    def has_worker(self, suits: Callable[[Worker], bool]) -> bool:
        """Return whether any live worker suits a job."""
        return any(map(suits, self._blocks.registry.in_state(WorkerState.LIVE)))


def _candidate(worker: Worker, unusable_mounts: frozenset[int], *, answers: bool) -> Candidate:
    address = worker.address.message
    return Candidate(worker.id, address.host, address.rpcPort, worker.capacity_bytes, answers, unusable_mounts)


def address_of(worker: Worker) -> str:
    """Return where the calls of a worker go."""
    return f"{worker.address.message.host}:{worker.address.message.rpcPort}"
