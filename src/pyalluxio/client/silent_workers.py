"""Workers that hang, or whose host is gone: they break no connection, and stay in the master's list for minutes.

Rule 1: a step that takes long asks its worker whether it answers at all. A slow one does, and is waited for.
Rule 2: a silent worker gets no new work while there are others, until it answers again.
Rule 3: a step ends early only if a worker that can do the same answers: the fault may be this host's own line.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import TYPE_CHECKING, Protocol

from pyalluxio.client.quiet_task import quiet_task
from pyalluxio.errors import AlluxioError, Status, Unavailable
from pyalluxio.wire.channel import Channel, ChannelOptions
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.file_info import WorkerAddress, WorkerInfo

VERSIONS = "alluxio.grpc.version.ServiceVersionClientService"

ASK_AFTER_S = 5.0
ANSWERS_WITHIN_S = 5.0
REPORT_BUSY_AFTER_S = 30.0
# A client that was idle for this long stops asking, and starts without suspicion.
IDLE_S = 60.0
SUBSTITUTES_ASKED_MAX = 3

# Whether another worker can do a step instead of the one that it waits for.
CanTakeOver = Callable[["WorkerAddress"], bool]


class Context(Protocol):
    """What this needs of a client's context."""

    clock: Callable[[], float]
    workers_known: list[WorkerInfo]

    def report_wait(self, path: str, reason: str, waited_s: float, left_s: float) -> None: ...


class SilentWorkers:
    """What the readers and writers of one context have found out."""

    def __init__(self, context: Context, options: ChannelOptions) -> None:
        self._context = context
        # gRPC would reuse the connection of the step, where the question could be stuck behind its data.
        self._options = options._replace(extra=(*options.extra, ("grpc.use_local_subchannel_pool", 1)))
        self._silent: dict[WorkerAddress, asyncio.TimerHandle] = {}  # each with the timer of the next question
        self._needed_at_s = context.clock()
        self._questions: dict[WorkerAddress, asyncio.Future[bool]] = {}

    def left_out(self, workers: list[WorkerInfo], failed: Collection[WorkerAddress]) -> list[WorkerInfo]:
        """Return the workers without the silent ones, unless all others have failed."""
        if not self._silent:
            return workers
        self._needed_at_s = self._context.clock()
        others = [worker for worker in workers if worker.address not in self._silent]
        return others if any(worker.address not in failed for worker in others) else workers

    def are_all_silent(self, addresses: Sequence[WorkerAddress]) -> bool:
        """Return whether none of these workers answered when it was last asked."""
        self._needed_at_s = self._context.clock()
        return all(address in self._silent for address in addresses)

    async def none_answers(self, addresses: Sequence[WorkerAddress]) -> bool:
        """Ask the workers that are not known to be silent, all at once; return whether all are."""
        questions = [asyncio.shield(self._question(address)) for address in addresses if address not in self._silent]
        for question in asyncio.as_completed(questions):
            if await question:
                return False
        return True

    @contextlib.contextmanager
    def waiting(
        self,
        path: str,
        address: WorkerAddress,
        timeout_s: float,
        can_take_over: CanTakeOver | None = None,
        *,
        is_replaceable: bool = False,
    ) -> Iterator[None]:
        """Watch a step that waits for one worker, up to `timeout_s`, and report it if it takes long.

        is_replaceable  the caller can do without any worker

        Raises:   Unavailable: the worker is silent, and another one can take over.
        """
        step, watch = asyncio.current_task(), None
        assert step is not None
        cancelled_before, is_given_up = step.cancelling(), False

        async def give_up_if_silent() -> None:
            nonlocal is_given_up
            await self._until_replaceable(path, address, timeout_s, can_take_over, is_replaceable)
            is_given_up = step.cancel()

        def begin_watch() -> None:
            nonlocal watch
            watch = asyncio.create_task(give_up_if_silent())

        timer = asyncio.get_running_loop().call_later(ASK_AFTER_S, begin_watch)
        try:
            yield
        except asyncio.CancelledError:
            if is_given_up and step.cancelling() == cancelled_before + 1:
                raise Unavailable(f"The worker at {address} does not answer: it hangs, or its host is gone.") from None
            raise
        finally:
            timer.cancel()
            if watch is not None:
                watch.cancel()
            if is_given_up:
                step.uncancel()

    async def close(self) -> None:
        """End the questions that are under way."""
        questions = list(self._questions.values())
        for question in questions:
            question.cancel()
        await asyncio.gather(*questions, return_exceptions=True)
        for address in list(self._silent):
            self._forget(address)

    async def _until_replaceable(
        self,
        path: str,
        address: WorkerAddress,
        timeout_s: float,
        can_take_over: CanTakeOver | None,
        is_replaceable: bool,
    ) -> None:
        """Report a worker that does not answer, and much later one that does and has not finished yet."""
        context = self._context
        began_s = context.clock() - ASK_AFTER_S
        while True:
            self._needed_at_s = context.clock()
            answers = await asyncio.shield(self._question(address))
            waited_s = context.clock() - began_s
            if not answers:
                context.report_wait(path, f"{address} does not answer", waited_s, timeout_s - waited_s)
                if is_replaceable:
                    return
                if can_take_over is not None and await self._any_answers(self._substitutes(can_take_over)):
                    return
            elif waited_s >= REPORT_BUSY_AFTER_S:
                why = f"{address} has been busy with it for {waited_s:.0f} s; its disk or the under storage is slow"
                context.report_wait(path, why, waited_s, timeout_s - waited_s)
            await asyncio.sleep(ASK_AFTER_S)

    def _substitutes(self, can_take_over: CanTakeOver) -> list[WorkerAddress]:
        others = (worker.address for worker in self._context.workers_known if worker.address not in self._silent)
        return list(filter(can_take_over, others))[:SUBSTITUTES_ASKED_MAX]

    async def _any_answers(self, addresses: Sequence[WorkerAddress]) -> bool:
        for question in [self._question(address) for address in addresses]:
            if await asyncio.shield(question):
                return True
        return False

    def _question(self, address: WorkerAddress) -> asyncio.Future[bool]:
        """Return the question to a worker; all steps that wait for it share one."""
        question = self._questions.get(address)
        if question is None:
            question = self._questions[address] = quiet_task(self._ask(address))
            question.add_done_callback(lambda _: self._questions.pop(address))
        return question

    async def _ask(self, address: WorkerAddress) -> bool:
        """Ask a worker for the version of its service, over a connection of its own; any answer will do."""
        from pyalluxio.wire.gen import version_pb2

        channel = Channel(address.target, self._options)
        request = version_pb2.GetServiceVersionPRequest(serviceType="BLOCK_WORKER_CLIENT_SERVICE")
        try:
            await channel.unary(method(VERSIONS, "getServiceVersion"), request, ANSWERS_WITHIN_S, authenticated=False)
        except AlluxioError as error:
            if error.status in (Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED):
                self._forget(address)
                self._silent[address] = asyncio.get_running_loop().call_later(ASK_AFTER_S, self._ask_again, address)
                return False
        finally:
            await channel.close()
        self._forget(address)
        return True

    def _ask_again(self, address: WorkerAddress) -> None:
        is_listed = any(worker.address == address for worker in self._context.workers_known)
        if is_listed and self._context.clock() - self._needed_at_s < IDLE_S:
            self._question(address)
        else:
            self._forget(address)

    def _forget(self, address: WorkerAddress) -> None:
        if (timer := self._silent.pop(address, None)) is not None:
            timer.cancel()
