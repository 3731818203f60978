"""Workers that are late, hang, or whose host is gone: they break no connection, and stay in the master's list.

Every wait for a worker is watched, and the longer it takes, the more is done about it. A probe is a small call on a
connection of its own, which a worker answers at once, however slow its disk or the storage is.

Rule 1: a late read is hedged: another replica is asked, too, and the first answer counts. `hedging/policy.py` says what
        is late, and has the budget.
Rule 2: without another replica, the hedge reads the storage through another worker, but only while the first worker
        answers no probe. One that answers is probably waiting for the same storage, and hedges that request itself.
        If it has the block, its disk may hang, so the hedge follows much later.
Rule 3: readers avoid a worker that has lost a hedge, until a probe finds it fast again.
Rule 4: a worker that answers no probe for seconds is silent. It gets no new work, not even writes, while there are
        others, until it answers again. A slow one answers, and is waited for. A worker whose heartbeats the leader
        misses counts as silent before its first probe, or each new process would have to wait for it once.
Rule 5: a wait ends early only if a worker that can do the same answers: the fault may be this host's own line.
Rule 6: a step ends when its worker has been silent for the step's timeout. That is the only short limit of a step that
        waits for a bucket (`wire/bucket_waits.py`); others have a timer of their own as well.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Collection, Hashable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from pyalluxio.concurrency.shielding import cancel_and_wait, quiet_task, shield, wait_for
from pyalluxio.errors import AlluxioError, DeadlineExceeded, Unavailable
from pyalluxio.hedging.policy import REPLICA_AFTER_S, SAMPLES_MAX, STORAGE_AFTER_S, Hedges, stuck_after_s
from pyalluxio.hedging.waits import Wait, Watchdog
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.client.worker_probe import answers_probe

if TYPE_CHECKING:
    from pyalluxio.client.file_info import WorkerAddress, WorkerInfo


ASK_AFTER_S = 5.0
ANSWERS_WITHIN_S = 5.0
ASK_AGAIN_AFTER_S = 1.0
REPORT_BUSY_AFTER_S = 30.0
# A client that was idle for this long stops asking, and starts without suspicion.
IDLE_S = 60.0
SUBSTITUTES_ASKED_MAX = 3

# A new client has saved no hedges yet, and all its threads may be waiting for the same worker.
HEDGES_IN_ADVANCE = 16
# A worker with a slow disk answers probes quickly. So one that soon loses again is avoided for twice as long.
AVOIDED_S, AVOIDED_MAX_S = 0.1, 5.0
LOSES_AGAIN_WITHIN_S = 1.0

# Whether another worker can do a step instead of the one that it waits for.
CanTakeOver = Callable[["WorkerAddress"], bool]
LookAgain = Callable[[], Awaitable[object]]


class Counts(Protocol):
    """Where hedges are counted."""

    def hedged(self, *, has_won: bool) -> None: ...


class Context(Protocol):
    """What this needs of a client's context."""

    clock: Callable[[], float]

    @property
    def workers_known(self) -> list[WorkerInfo]: ...

    @property
    def moved(self) -> Counts: ...

    def report_wait(self, path: str, reason: str, waited_s: float, left_s: float | None) -> None: ...


class Detour(NamedTuple):
    """Another way to the bytes of a late read.

    stored_bytes  how many would come from the storage; None if the worker at `address` has a replica
    attempt       returns the first bytes, and `discard` releases its result; None: the wait only ends with Unavailable
    """

    address: WorkerAddress
    stored_bytes: int | None
    attempt: Callable[[], Awaitable[Any]] | None = None
    discard: Callable[[Any], object] = lambda _: None


@dataclass(slots=True)
class _Worker:
    """What is known of one worker; times are those of the event loop."""

    address: WorkerAddress
    heard_at_s: float = -math.inf
    question: asyncio.Future[bool] | None = None  # the probe that is under way; all who wait for one share it
    asking: Wait | None = None  # its wait
    next_question: asyncio.TimerHandle | None = None
    lost_at_s: float = -math.inf
    avoided_s: float = AVOIDED_S
    fast_s: float = 0.0  # a probe that is answered within this time ends the avoidance
    recovered_at_s: float = -math.inf

    def unanswered_s(self, now_s: float) -> float:
        """Return how long it has answered neither the current probe nor anything else."""
        return 0.0 if self.asking is None else min(self.asking.waited_s, now_s - self.heard_at_s)


class SilentWorkers:
    """What the readers and writers of one context have found out. `avoided` has the workers of rule 3."""

    def __init__(self, context: Context, options: ChannelOptions, *, is_hedging: bool) -> None:
        self._context = context
        # gRPC would reuse the connection of the step, where the question could be stuck behind its data.
        self._options = options._replace(extra=(*options.extra, ("grpc.use_local_subchannel_pool", 1)))
        self._is_hedging = is_hedging
        self.hedges = Hedges(HEDGES_IN_ADVANCE)
        self._watchdog = Watchdog(self.hedges)
        self._workers: dict[WorkerAddress, _Worker] = {}
        self._silent: set[WorkerAddress] = set()
        self._missed: set[WorkerAddress] = set()  # by the leader; those that have answered here are not in `_silent`
        self.avoided: set[WorkerAddress] = set()
        # Replies that came too soon to be watched. Any thread counts them, and `_settle_hits` tells `hedges`.
        self.hit_count = self._paid_hit_count = 0
        self._sampled_hit_counts: dict[Hashable, int] = {}  # by kind
        self._needed_at_s = context.clock()

    # --- choosing workers -------------------------------------------------------------------------------------------

    def follow_leader(self, workers: list[WorkerInfo]) -> None:
        """Take over from a new list of workers which ones have fallen silent, and which ones are heard again."""
        missed = {worker.address for worker in workers if worker.is_silent}
        self._silent -= self._missed - missed
        for address in missed - self._missed:
            self._needed_at_s = self._context.clock()
            self._silent.add(address)
            self._question(address)  # it may only be cut off from the leader, or late with its heartbeats
        self._missed = missed

    def left_out(self, workers: list[WorkerInfo], failed: Collection[WorkerAddress]) -> list[WorkerInfo]:
        """Return the workers without the silent ones, unless all others have failed."""
        if not self._silent:
            return workers
        self._needed_at_s = self._context.clock()
        others = [worker for worker in workers if worker.address not in self._silent]
        return others if any(worker.address not in failed for worker in others) else workers

    def is_avoided(self, address: WorkerAddress) -> bool:
        """Return whether a worker has lost a hedge, and no probe has found it fast since."""
        if address not in self.avoided:
            return False
        self._needed_at_s = self._context.clock()
        return True

    def is_suspect(self, address: WorkerAddress) -> bool:
        """Return whether a worker is silent or avoided; from any thread."""
        if not (self.avoided or self._silent) or (address not in self.avoided and address not in self._silent):
            return False
        self._needed_at_s = self._context.clock()
        return True

    def has_stalled(self, address: WorkerAddress) -> bool:
        """Return whether a suspect has not been heard since it lost its hedge; from any thread."""
        worker = self._workers.get(address)
        return address in self._silent or (worker is not None and worker.heard_at_s <= worker.lost_at_s)

    def is_worth_the_storage(self, address: WorkerAddress, size_bytes: int, *, is_cold: bool) -> bool:
        """Return whether an avoided worker has not answered for so long that a read this large goes to the storage."""
        now_s = asyncio.get_running_loop().time()
        cost_s = self.hedges.storage_cost_s(size_bytes, now_s, is_cold=is_cold)
        return self._worker(address).unanswered_s(now_s) >= cost_s / 2

    def are_all_silent(self, addresses: Sequence[WorkerAddress]) -> bool:
        """Return whether none of these workers answered when it was last asked."""
        self._needed_at_s = self._context.clock()
        return all(address in self._silent for address in addresses)

    async def none_answers(self, addresses: Sequence[WorkerAddress]) -> bool:
        """Ask the workers that are not known to be silent, all at once; return whether all are."""
        questions = [shield(self._question(address)) for address in addresses if address not in self._silent]
        for question in asyncio.as_completed(questions):
            if await question:
                return False
        return True

    # --- watching a step --------------------------------------------------------------------------------------------

    def waiting(
        self,
        path: str,
        address: WorkerAddress,
        timeout_s: float,
        can_take_over: CanTakeOver | None = None,
        *,
        is_replaceable: bool = False,
        look_again: LookAgain | None = None,
    ) -> WorkerWait:
        """Return a context manager that watches a step, and reports it if it takes long.

        is_replaceable  the caller can do without any worker
        look_again      renews what `can_take_over` knows, while the worker is silent and no other one can

        Raises:   Unavailable, from the `with` statement: the worker is silent, and another one can take over.
                  DeadlineExceeded: it has been silent for `timeout_s`.
        """
        watch = partial(self._until_given_up, path, address, timeout_s, can_take_over, is_replaceable, look_again)
        return WorkerWait(self, self._worker(address), watch)

    def leaving(
        self,
        path: str,
        address: WorkerAddress,
        timeout_s: float,
        kind: Hashable,
        size_bytes: int = 0,
        *,
        is_cold: bool = False,
        is_repeated: bool = True,
    ) -> WorkerWait:
        """Like `waiting`, for a step that the caller can skip, or do in another way: it ends when rule 2 would hedge.

        size_bytes   that may be read from the storage instead
        is_repeated  the caller then sends other requests, so the budget has to pay
        """

        def detour() -> Detour | None:
            others = self._substitutes(lambda other: other != address and other not in self.avoided)
            return Detour(others[0], size_bytes) if others else None

        return self.waiting(path, address, timeout_s).hedged(kind, detour, is_cold=is_cold, is_request=is_repeated)

    def _settle_hits(self, kind: Hashable, *, is_cold: bool) -> None:
        """Let the hits so far pay for hedges, and count as quick answers for a wait that asks for cached bytes."""
        count = self.hit_count
        self.hedges.earn(count - self._paid_hit_count)
        self._paid_hit_count = count
        if not is_cold:
            for _ in range(min(count - self._sampled_hit_counts.get(kind, 0), SAMPLES_MAX)):
                self.hedges.record(kind, 0.0)
            self._sampled_hit_counts[kind] = count

    async def close(self) -> None:
        """End the questions that are under way."""
        questions = [worker.question for worker in self._workers.values() if worker.question is not None]
        await cancel_and_wait(*questions)
        for worker in self._workers.values():
            self._forget(worker)
        self._watchdog.close()

    async def _until_given_up(
        self,
        path: str,
        address: WorkerAddress,
        timeout_s: float,
        can_take_over: CanTakeOver | None,
        is_replaceable: bool,
        look_again: LookAgain | None,
    ) -> AlluxioError:
        """Probe the worker of a step, and report the wait. Return the step's error if it has to end."""
        context = self._context
        began_s, waited_s, silent_s = context.clock() - ASK_AFTER_S, 0.0, 0.0
        while True:
            self._needed_at_s = context.clock()
            answers = await shield(self._question(address))
            before_s, waited_s = waited_s, context.clock() - began_s
            # A round that takes longer than this includes a pause of this process.
            silent_s = 0.0 if answers else silent_s + min(waited_s - before_s, ASK_AFTER_S + ANSWERS_WITHIN_S)
            if not answers:
                context.report_wait(path, f"{address} does not answer", waited_s, max(0.0, timeout_s - silent_s))
                if look_again and can_take_over and not (is_replaceable or self._substitutes(can_take_over)):
                    with suppress(AlluxioError, TimeoutError):  # the worker may still have a file that was renamed
                        await wait_for(look_again(), ANSWERS_WITHIN_S)
                if is_replaceable or (can_take_over and await self._any_answers(self._substitutes(can_take_over))):
                    return Unavailable(f"The worker at {address} does not answer: it hangs, or its host is gone.")
                if silent_s >= timeout_s:
                    return DeadlineExceeded(
                        f"The worker at {address} has not answered for {timeout_s:g} s: it hangs, or its host is gone."
                    )
            elif waited_s >= REPORT_BUSY_AFTER_S:
                why = f"{address} has been busy with it for {waited_s:.0f} s; its disk or the under storage is slow"
                context.report_wait(path, why, waited_s, None)
            await asyncio.sleep(ASK_AFTER_S)

    def _substitutes(self, can_take_over: CanTakeOver) -> list[WorkerAddress]:
        others = (worker.address for worker in self._context.workers_known if worker.address not in self._silent)
        return list(filter(can_take_over, others))[:SUBSTITUTES_ASKED_MAX]

    async def _any_answers(self, addresses: Sequence[WorkerAddress]) -> bool:
        for question in [self._question(address) for address in addresses]:
            if await shield(question):
                return True
        return False

    # --- probes -----------------------------------------------------------------------------------------------------

    def _worker(self, address: WorkerAddress) -> _Worker:
        worker = self._workers.get(address)
        if worker is None:
            worker = self._workers[address] = _Worker(address)
        return worker

    def _avoid(self, worker: _Worker, fast_s: float) -> None:
        """Note that a worker has lost a hedge."""
        self._needed_at_s = self._context.clock()
        if worker.address in self.avoided:
            return
        self.avoided.add(worker.address)
        worker.lost_at_s, worker.fast_s = asyncio.get_running_loop().time(), fast_s
        is_again = worker.lost_at_s - worker.recovered_at_s < LOSES_AGAIN_WITHIN_S
        worker.avoided_s = min(2 * worker.avoided_s, AVOIDED_MAX_S) if is_again else AVOIDED_S
        self._question(worker.address)

    def _question(self, address: WorkerAddress) -> asyncio.Future[bool]:
        worker = self._worker(address)
        if worker.question is None:
            worker.question = quiet_task(self._ask(worker))
        return worker.question

    async def _ask(self, worker: _Worker) -> bool:
        """Probe a worker and return whether it answers. Plan the next probe if it is still silent or avoided."""
        loop, address = asyncio.get_running_loop(), worker.address
        try:
            with Wait(self._watchdog) as worker.asking:
                answers = await self._answers(address)
            now_s, waited_s = loop.time(), worker.asking.waited_s
        finally:
            worker.question = worker.asking = None
        if worker.next_question is not None:
            worker.next_question.cancel()
        if not answers:
            self._silent.add(address)
            worker.next_question = loop.call_later(ASK_AGAIN_AFTER_S, self._ask_again, worker)
            return False
        worker.heard_at_s = now_s
        self._silent.discard(address)
        self.hedges.note_stall(waited_s, now_s)
        if address in self.avoided:
            left_s = worker.lost_at_s + worker.avoided_s - now_s
            if left_s > 0 or waited_s > worker.fast_s:
                worker.next_question = loop.call_later(max(left_s, AVOIDED_S), self._ask_again, worker)
            else:
                worker.recovered_at_s = now_s
                self._forget(worker)
        return True

    async def _answers(self, address: WorkerAddress) -> bool:
        """Probe a worker over a connection of its own."""
        async with Channel(address.target, self._options) as channel:
            return await answers_probe(channel, ANSWERS_WITHIN_S)

    def _ask_again(self, worker: _Worker) -> None:
        is_listed = any(listed.address == worker.address for listed in self._context.workers_known)
        if is_listed and self._context.clock() - self._needed_at_s < IDLE_S:
            self._question(worker.address)
        else:
            self._missed.discard(worker.address)
            self._forget(worker)

    def _forget(self, worker: _Worker) -> None:
        self._silent.discard(worker.address)
        self.avoided.discard(worker.address)
        if worker.next_question is not None:
            worker.next_question.cancel()
            worker.next_question = None


class WorkerWait(Wait):
    """One step that waits for a worker."""

    _kind: Hashable = None  # of a step that may be hedged
    _find_detour: Callable[[], Detour | None] | None = None
    _detour: Detour | None = None
    _is_cold = False
    _is_request = False
    _is_watched = False
    _unwatched_s = 0.0

    def __init__(
        self, workers: SilentWorkers, worker: _Worker, until_given_up: Callable[[], Awaitable[AlluxioError]]
    ) -> None:
        super().__init__(workers._watchdog)
        self._workers = workers
        self._worker = worker
        self._until_given_up = until_given_up

    def hedged(
        self, kind: Hashable, find_detour: Callable[[], Detour | None], *, is_cold: bool, is_request: bool = True
    ) -> WorkerWait:
        """Hedge this step if it is late; the `with` statement raises `Overtaken` if the detour answers first.

        kind         equal for steps that usually take equally long
        find_detour  is called if the step takes a while, and again if the detour's worker turns out to be silent
        is_cold      the worker fetches the bytes from the storage
        is_request   False for a step that only prepares or ends a request, and does not pay into the budget
        """
        if self._workers._is_hedging:
            self._kind, self._find_detour, self._is_cold, self._is_request = kind, find_detour, is_cold, is_request
            self._workers._settle_hits(kind, is_cold=is_cold)
        return self

    def after(self, waited_s: float) -> WorkerWait:
        """Note that the step has been waiting for a while before it is watched."""
        self.waited_s = self._unwatched_s = waited_s
        return self

    def answered(self, now_s: float) -> None:
        if self._kind is not None:
            hedges = self.watchdog.hedges
            hedges.record(self._kind, now_s - self.began_s + self._unwatched_s)
            if self._is_request:
                hedges.earn()
                self._worker.heard_at_s = now_s

    def check(self, now_s: float) -> None:
        if not self._is_watched and now_s - self.began_s >= ASK_AFTER_S:
            self._is_watched = True
            self.spawn(self._give_up_if_silent())
        if self.waited_s < min(REPLICA_AFTER_S, STORAGE_AFTER_S / 2):
            return
        if self._find_detour is None or self._is_usual_fetch():
            return
        if self._detour is None or self._detour.address in self._workers._silent:
            self._detour = self._find_detour()
        if self._detour is None or (self._is_due(self._detour, now_s) and self._take(self._detour)):
            self._detour = self._find_detour = None

    def _is_usual_fetch(self) -> bool:
        """Return whether a worker that is not in doubt is fetching, and it is too early even for a probe."""
        worker = self._worker
        is_trusted = worker.asking is None and worker.address not in self._workers._silent
        return self._is_cold and self.waited_s < STORAGE_AFTER_S and is_trusted

    def _is_due(self, detour: Detour, now_s: float) -> bool:
        """Return whether it is time for a detour. Half-way to one into the storage, probe both workers."""
        workers, worker = self._workers, self._worker
        if detour.stored_bytes is None:
            return self.waited_s >= workers.hedges.replica_after_s(self._kind)
        after_s = workers.hedges.storage_after_s(self._kind, detour.stored_bytes, now_s, is_cold=self._is_cold)
        if self.waited_s >= stuck_after_s(after_s) and detour.attempt is not None and not self._is_cold:
            return True
        if worker.address in workers._silent:
            unanswered_s, asked_at_s = math.inf, self.began_s
        elif worker.asking is not None:
            unanswered_s, asked_at_s = worker.unanswered_s(now_s), worker.asking.began_s
        else:
            # The longer a worker is busy with a step, the less often it is probed.
            if self.waited_s >= after_s / 2 and now_s - worker.heard_at_s >= max(after_s, self.waited_s) / 2:
                workers._question(worker.address)
            return False
        if workers._worker(detour.address).heard_at_s < asked_at_s:
            if unanswered_s >= after_s / 4 and detour.address not in workers._silent:
                workers._question(detour.address)
            return False
        return unanswered_s >= after_s / 2

    def _take(self, detour: Detour) -> bool:
        """Take a detour; return False if the budget does not allow it yet."""
        is_paid = detour.attempt is not None or self._is_request
        if is_paid and not self.watchdog.hedges.spend():
            return False
        if is_paid:
            self._workers._context.moved.hedged(has_won=False)
        if detour.attempt is not None:
            self.race(detour.attempt, detour.discard)
        elif self.end(Unavailable(f"The worker at {self._worker.address} is late, and answers no probe.")):
            if is_paid:
                self.overtaken()
            else:
                self._avoid_worker()
        return True

    def overtaken(self) -> None:
        super().overtaken()
        self._workers._context.moved.hedged(has_won=True)
        self._avoid_worker()

    def _avoid_worker(self) -> None:
        self._workers._avoid(self._worker, self.watchdog.hedges.replica_after_s(self._kind))

    async def _give_up_if_silent(self) -> None:
        self.end(await self._until_given_up())
