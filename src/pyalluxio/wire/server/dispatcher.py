"""Calls the handlers of a server, whatever carries the calls: an engine, the direct port, or another process.

Rule 1: every call ends exactly once, with a status. An error of `pyalluxio.errors` gives its own status, also when it
        is the reason of `task.cancel(error)`. Any other error is a bug, and gives INTERNAL.
Rule 2: a call that is cancelled without a reason was given up by its client. It does not count as a failure, and the
        cancellation reaches the owner of its task.
Rule 3: every call counts in `CallTimes` with its duration, and a failed one also with its status.
Rule 4: a broken invariant stops the process, after the client has been given the error.
Rule 5: with fair queueing, a call runs in the turns of its user as soon as that is known.

There are no sockets here. A transport wraps each call in a `CallStream` and runs `serve` in a task. If it has the whole
request of a unary call and knows the user, it can call `answer`, which needs no task for a plain function.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from contextlib import aclosing, nullcontext
from typing import Any, Final, NamedTuple, Protocol

from pyalluxio.errors import (
    AlluxioError,
    InvariantViolated,
    PermissionDenied,
    RemoteProtocolError,
    Status,
    Unauthenticated,
    Unimplemented,
)
from pyalluxio.fairness.turns import Share, current_share
from pyalluxio.obs.request_id import current_request
from pyalluxio.wire.server.call_shares import CallShares
from pyalluxio.wire.server.call_times import CallTimes, now_s
from pyalluxio.wire.server.engine import Gate
from pyalluxio.wire.server.handlers import Call, Handler, ended_by_server, serialize
from pyalluxio.wire.status import clip, describe

CANCELLED_TEXT: Final = "The call was cancelled."
_OK: Final = Status.OK

# Is called when a handler has found an invariant broken.
Fatal = Callable[[InvariantViolated], None] | None
# Is called with the name of the RPC when a call or a login is refused for its credentials or its permissions.
OnRefused = Callable[[str, Call, AlluxioError], None]
# Sends the status of a call, and the text of its error. It does not wait, and does nothing if the client has left.
End = Callable[[Status, str], None]


class Reply(Protocol):
    """The `End` of a unary call, which also carries the response."""

    def __call__(self, status: Status, text: str, response: bytes = b"", /) -> None: ...


class CallStream(Protocol):
    """The messages of one call. Each wait raises CancelledError when the client gives the call up."""

    async def receive(self) -> bytes | None:
        """Return the next request; None if the client has sent all of them."""

    async def until_room(self) -> None:
        """Wait until the handler of a stream may make a further response."""

    async def send(self, response: bytes) -> None:
        """Send a response."""

    def end(self, status: Status, text: str) -> None:
        """See `End`."""


def not_served(path: str) -> Unimplemented:
    """Return the error for a path without a handler. Such calls are not counted, because clients choose their names."""
    return Unimplemented(clip(f"{path.removeprefix('/')} is not served here."))


class Dispatcher:
    """A table of handlers by the paths of their RPCs; used from one event loop."""

    def __init__(
        self,
        handlers: Iterable[Handler],
        *,
        times: CallTimes | None = None,
        on_fatal: Fatal = None,
        gate: Gate | None = None,
        shares: CallShares | None = None,
        on_refused: OnRefused | None = None,
    ) -> None:
        """
        gate    finds the users of the calls to `serve` by their channels; without it, calls bring their identities
        shares  None without fair queueing
        """
        self.handlers = {handler.method.path: handler for handler in handlers}
        self.times = times or CallTimes()
        self._on_fatal = on_fatal
        self._gate = gate
        self.shares = shares
        self._on_refused = on_refused

    async def serve(self, handler: Handler, call: Call, stream: CallStream, *, has_login: bool = False) -> None:
        """Carry out a call of any kind, and end it.

        has_login  its transport has given it its identity, and ends it with that login
        """
        current_request.set(call)
        work = self._exchange(handler, call, stream, None if has_login else self._gate)
        await self.run(handler.method.path, handler.method.name, work, stream.end)

    def in_turns(self, path: str, call: Call, work: Awaitable[None], *, has_turn: bool = False) -> Awaitable[None]:
        """Return the work of a call that has its identity, for the current task, by rule 5."""
        if self.shares is None:
            return work
        share = self.shares.of_call(path, call)
        current_share.set(share)
        return share.paced(work, has_turn=has_turn)

    async def run(self, path: str, name: str, work: Awaitable[None], end: End) -> None:
        """Await the work of a call, and end the call by the rules above; it is logged by `path`, counted by `name`."""
        began_s = now_s()
        try:
            await work
        except (Exception, asyncio.CancelledError) as error:
            if not self._fail(path, name, error, end):
                raise
        else:
            end(_OK, "")
        finally:
            self.times.of(name).observe(now_s() - began_s)

    def answer(
        self, handler: Handler, call: Call, request: bytes, reply: Reply, share: Share | None = None
    ) -> Coroutine[Any, Any, None] | None:
        """Carry out a unary call that has its identity. If its handler has to wait, return the rest for a task.

        share  whose turn it is; the transport charges the time until this returns
        """
        if share is not None:
            current_share.set(share)
        method, began_s = handler.method, now_s()
        current_request.set(call)
        try:
            response = handler.function(handler.parse(request), call)
            if type(response) is not bytes and inspect.isawaitable(response):
                if share is not None:
                    response = share.begin(response)
                return self._answer_later(handler, response, reply, began_s, share)
            response = serialize(response)
        except Exception as error:
            self._fail(method.path, method.name, error, reply)
        else:
            reply(_OK, "", response)
        self.times.of(method.name).observe(now_s() - began_s)
        return None

    def refuse(self, handler: Handler, error: Exception, end: End) -> None:
        """End a call that exceeds a limit of its transport, and count it as failed."""
        self._fail(handler.method.path, handler.method.name, error, end)
        self.times.of(handler.method.name).observe(0.0)

    async def _answer_later(
        self, handler: Handler, pending: Awaitable[Any], reply: Reply, began_s: float, share: Share | None
    ) -> None:
        method = handler.method
        try:
            response = serialize(await pending)
        except (Exception, asyncio.CancelledError) as error:
            if not self._fail(method.path, method.name, error, reply):
                raise
        else:
            reply(_OK, "", response)
        finally:
            if share is not None:
                share.leave()
            self.times.of(method.name).observe(now_s() - began_s)

    def _fail(self, path: str, name: str, error: BaseException, end: End) -> bool:
        """End a call that has raised an error; return False if it has not failed, but was given up by its client."""
        if isinstance(error, asyncio.CancelledError):
            if (reason := ended_by_server(error)) is None:
                end(Status.CANCELLED, CANCELLED_TEXT)
                return False
            error = reason
        status, text = describe(error, path)
        self.times.failed(name, status)
        end(status, text)
        if self._on_refused is not None and isinstance(error, (Unauthenticated, PermissionDenied)):
            call = current_request.get()
            if isinstance(call, Call):
                self._on_refused(name, call, error)
        if isinstance(error, InvariantViolated) and self._on_fatal is not None:
            self._on_fatal(error)
        return True

    async def _exchange(self, handler: Handler, call: Call, stream: CallStream, gate: Gate | None) -> None:
        method = handler.method
        if gate is not None:
            if gate.must_look_up(handler, call.channel_id):
                await gate.look_up(call.channel_id)
            call.identity = gate.identify(handler, call.channel_id)
            if gate.is_secure and handler.authenticated and (method.client_streaming or method.server_streaming):
                gate.end_with_login(call.channel_id or "")
        await self.in_turns(method.path, call, self._carry_out(handler, call, stream, gate))

    async def _carry_out(self, handler: Handler, call: Call, stream: CallStream, gate: Gate | None) -> None:
        method = handler.method
        if method.client_streaming:
            with nullcontext() if gate is None else gate.stream_open(handler):
                await _send_all(handler, handler.function(_Requests(stream, handler, gate, call), call), stream)
            return
        request = await stream.receive()
        if request is None:
            raise RemoteProtocolError(f"{method.name} was called without a request.")
        share = None if self.shares is None or method.server_streaming else current_share.get()
        if share is not None:
            await share.enter()
        try:
            response = handler.function(handler.parse(request), call)
            del request  # only the parsed request stays in memory
            if not method.server_streaming and inspect.isawaitable(response):
                response = await response
        finally:
            # Before the response is sent, which may need a window from a connection that waits for this place.
            if share is not None:
                share.leave()
        if method.server_streaming:
            await _send_all(handler, response, stream)
        else:
            response = serialize(response)
            await stream.send(response)


async def _send_all(handler: Handler, responses: Any, stream: CallStream) -> None:
    async with aclosing(responses):
        if not handler.method.server_streaming:
            collected = [response async for response in responses]
            if len(collected) != 1:
                raise InvariantViolated(f"{handler.method.path} gave {len(collected)} responses to one call.")
            await stream.send(serialize(collected[0]))
            return
        await stream.until_room()
        async for response in responses:
            await stream.send(serialize(response))
            del response  # the handler may use its memory for the next one
            await stream.until_room()


class _Requests(NamedTuple):
    """The messages of a stream; the channel must be authenticated at its start and at its end.

    This is not a generator: a read leaves its requests unfinished, and the loop would close each in a further task.
    """

    stream: CallStream
    handler: Handler
    gate: Gate | None
    call: Call

    def __aiter__(self) -> AsyncIterator[Any]:
        return self

    async def __anext__(self) -> Any:
        request = await self.stream.receive()
        if request is not None:
            return self.handler.parse(request)
        if self.gate is not None:
            self.gate.identify(self.handler, self.call.channel_id)
        raise StopAsyncIteration
