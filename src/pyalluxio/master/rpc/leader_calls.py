"""Calls that only the leader answers: refused by standbys, ended with the leadership, confirmed before the reply.

Rule 1: a master that does not serve replies UNAVAILABLE at once, in its first step, so that official clients try the
        next one.
Rule 2: results that were read are sent after checking the lease, errors included: a deposed leader must not send
        outdated data. Replies to changes follow the commit, which is sufficient proof.
Rule 3: when the leadership ends, every call in progress ends with UNAVAILABLE at once, whatever it waits for, except
        those whose change is already proposed: they get its outcome from the pipeline, within a bounded time.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import AsyncIterator, Callable, Collection, Coroutine, Iterable
from dataclasses import replace
from typing import Any

from pyalluxio.errors import AlluxioError, InvariantViolated, NotLeader
from pyalluxio.master.commit.confirmation import Confirmation
from pyalluxio.master.rpc.calls_under_way import CallsUnderWay
from pyalluxio.wire.methods import Method
from pyalluxio.wire.server.handlers import Call, Handler

# Replies to these calls are sent after the commit of their changes. If there was nothing to change, the pipeline has
# confirmed the leadership.
CHANGING = frozenset(
    {
        "CompleteFile",
        "CreateDirectory",
        "CreateFile",
        "Free",
        "GetNewBlockIdForFile",
        "Mount",
        "Remove",
        "RemovePathConfiguration",
        "Rename",
        "ScheduleAsyncPersistence",
        "SetAcl",
        "SetAttribute",
        "SetPathConfiguration",
        "StartSync",
        "StopJob",
        "StopSync",
        "Unmount",
        "UpdateMount",
        "UpdateUfsMode",
        "submitJob",
    }
)


class LeaderCalls:
    """Wraps handlers, and tracks calls in progress."""

    def __init__(self, check: Callable[[], None], confirmation: Confirmation, under_way: CallsUnderWay) -> None:
        """check   raises NotLeader while this master does not serve clients"""
        self._check = check
        self._confirmation = confirmation
        self.under_way = under_way

    def __len__(self) -> int:
        return len(self.under_way.by_task)

    def end(self, reason: NotLeader, spared: Collection[asyncio.Task[Any]] = ()) -> None:
        """End every call in progress with `reason`, except for the `spared` tasks."""
        for task in list(self.under_way.by_task):
            if task not in spared:
                task.cancel(reason)

    def guarded(self, handlers: Iterable[Handler]) -> list[Handler]:
        """Return handlers that only the leader answers."""
        return [self._guarded(handler) for handler in handlers]

    def _guarded(self, handler: Handler) -> Handler:
        if handler.method.client_streaming:
            raise InvariantViolated(f"{handler.method.name} streams requests; only single requests can be guarded.")
        if handler.method.server_streaming:
            return replace(handler, function=self._streaming(handler.function, handler.method))
        return replace(handler, function=self._unary(handler.function, handler.method))

    def _unary(self, function: Callable[..., Any], method: Method) -> Callable[[Any, Call], Any]:
        check, holds = self._check, self._confirmation.holds
        is_changing = method.name in CHANGING

        def answer(request: Any, call: Call) -> Any:
            check()
            self.under_way.has_arrivals = True
            try:
                response = function(request, call)
            except AlluxioError as error:
                if holds():
                    raise
                return self._later(None, error, method, request, call)
            if type(response) is bytes or not inspect.isawaitable(response):
                return response if holds() else self._later(response, None, method, request, call)
            return self._awaited(response, is_changing, method, request, call)  # type: ignore[arg-type]

        return answer

    async def _later(self, response: Any, error: AlluxioError | None, method: Method, request: Any, call: Call) -> Any:
        """Return a known result, once it is confirmed that this master still leads."""
        task = self.under_way.enter(method, request, call)
        try:
            await self._confirmation.wait()
        finally:
            self.under_way.leave(task)
        if error is not None:
            raise error
        return response

    async def _awaited(
        self, work: Coroutine[Any, Any, Any], is_changing: bool, method: Method, request: Any, call: Call
    ) -> Any:
        task = self.under_way.enter(method, request, call)
        try:
            try:
                response = await work
            except NotLeader:
                raise
            except AlluxioError:
                if not self._confirmation.holds():
                    await self._confirmation.wait()
                raise
            if not is_changing and not self._confirmation.holds():
                await self._confirmation.wait()
            return response
        finally:
            self.under_way.leave(task)

    def _streaming(
        self, function: Callable[..., AsyncIterator[Any]], method: Method
    ) -> Callable[[Any, Call], AsyncIterator[Any]]:
        async def answer(request: Any, call: Call) -> AsyncIterator[Any]:
            self._check()
            self.under_way.has_arrivals = True
            task = self.under_way.enter(method, request, call)
            responses = function(request, call)
            try:
                async for response in responses:
                    if not self._confirmation.holds():
                        await self._confirmation.wait()
                    yield response
                if not self._confirmation.holds():  # an empty result, or the end of one, needs confirmation, too
                    await self._confirmation.wait()
            except NotLeader:
                raise
            except AlluxioError:
                if not self._confirmation.holds():
                    await self._confirmation.wait()
                raise
            finally:
                self.under_way.leave(task)
                await responses.aclose()  # type: ignore[attr-defined]

        return answer
