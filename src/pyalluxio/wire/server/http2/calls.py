"""Runs the call of one stream in a task: gives the dispatcher its requests, and sends its responses and its status."""

from __future__ import annotations

import asyncio
from typing import NamedTuple, Protocol

from pyalluxio.errors import AlluxioError, Status
from pyalluxio.fairness.turns import Share, current_share
from pyalluxio.wire.auth.callers import Caller
from pyalluxio.wire.auth.sasl import ANONYMOUS
from pyalluxio.wire.budget import CALL_BYTES, SMALL_CHUNK_BYTES, Budget
from pyalluxio.wire.server.dispatcher import CANCELLED_TEXT, Dispatcher, not_served
from pyalluxio.wire.server.handlers import Call
from pyalluxio.wire.server.http2 import headers
from pyalluxio.wire.server.http2.connection import Connection, Stream
from pyalluxio.wire.server.http2.messages import PREFIX_BYTES

# How much of a message is handed to the socket in one turn: a usual chunk with its prefixes.
PORTION_BYTES_MAX = (1 << 20) + 1024
# A stream whose client is fast never has to wait, so it lets the loop do other work after sending so much.
STEP_BYTES = 512 << 10


class Services(NamedTuple):
    """What all calls of a server share; `open_paths` need no login."""

    dispatcher: Dispatcher
    open_paths: frozenset[str]
    budget: Budget


class Socket(Caller, Protocol):
    """The connection of a call.

    turn      held while a call sends; calls get it in the order in which they asked, so a slow network starves none
    has_room  not set while the kernel takes no more bytes
    """

    connection: Connection
    turn: asyncio.Lock
    has_room: asyncio.Event

    def flush(self) -> None:
        """Send the connection's output."""

    def flush_soon(self, added_bytes: int) -> None:
        """Send it in the loop's next step, or now if it is large."""

    def drop(self, why: str) -> None:
        """Disconnect at once."""

    def note_user(self, share: Share) -> None:
        """Note whose call it carries, under fair queueing. Raises Unavailable: he has too many connections."""


class ServedCall:
    """One stream and its task; the dispatcher's `CallStream`."""

    __slots__ = (
        "_call",
        "_deadline",
        "_is_login",
        "_is_open_rpc",
        "_loop",
        "_services",
        "_socket",
        "_step_bytes",
        "_stream",
        "_waiters",
        "task",
    )

    def __init__(self, services: Services, socket: Socket, stream: Stream, loop: asyncio.AbstractEventLoop) -> None:
        self._services = services
        self._socket = socket
        self._stream = stream
        self._loop = loop
        self._waiters: list[asyncio.Future[None]] = []  # a handler may read its requests in a second task
        self._step_bytes = 0
        self._call: Call | None = None  # under fair queueing, until its user is known
        timeout_s = stream.headers.timeout_s
        self._deadline = None if timeout_s is None else loop.call_later(timeout_s, self._expire, timeout_s)
        self.task = loop.create_task(self._run())
        self._is_login, self._is_open_rpc = False, stream.headers.path in services.open_paths
        if self._is_open_rpc:
            stream.account.set_anonymous(True)

    def wake(self) -> None:
        """Let the call look at its stream again."""
        waiters, self._waiters = self._waiters, []
        for waiter in waiters:
            if not waiter.done():
                waiter.set_result(None)

    def fail(self, status: Status, text: str) -> None:
        """Send an error at once, whatever the handler waits for, and end the handler."""
        self.end(status, text)
        # Also if the stream was reset: a violation in the same read hides that news.
        if not self.task.cancelling():
            self.task.cancel()

    def close(self) -> None:
        """Clean up after the task, which may have been cancelled before its first step."""
        if self._deadline is not None:
            self._deadline.cancel()
        self.end(Status.CANCELLED, CANCELLED_TEXT)
        self.wake()

    def evict(self, error: AlluxioError) -> None:
        is_in_socket = self._stream.account.reply_bytes and not self._socket.has_room.is_set()
        self.fail(error.status, str(error))
        if is_in_socket:  # which would keep the response in memory
            self._socket.drop("it does not read its responses, and their memory is needed")

    def _expire(self, timeout_s: float) -> None:
        self.fail(Status.DEADLINE_EXCEEDED, f"The call was not answered within its deadline of {timeout_s:.3g} s.")

    def end(self, status: Status, text: str) -> None:
        if self._stream.is_open:
            self._socket.connection.end(self._stream, headers.failure(status, text) if status else headers.OK)
            self._socket.flush()

    async def _run(self) -> None:
        request, dispatcher = self._stream.headers, self._services.dispatcher
        handler = dispatcher.handlers.get(request.path)
        if handler is None:
            error = not_served(request.path)
            self.end(error.status, str(error))
            return
        # The only RPC without a login that takes a stream of requests is the login itself.
        self._is_login = handler.method.client_streaming and not handler.authenticated
        call = Call(ANONYMOUS, request.channel_id, request.metadata, self._socket)
        if self._services.budget.wants_small_chunks:
            call.chunk_bytes_max = SMALL_CHUNK_BYTES
        if dispatcher.shares is not None:
            self._call = call
        await dispatcher.serve(handler, call, self)

    def _note_user(self, call: Call) -> None:
        """Count the call's memory and its connection for its user; a login has one when it sends its response."""
        shares, share, identity = self._services.dispatcher.shares, current_share.get(), call.identity
        if shares is None or share is None or not identity.user:
            return
        self._call = None
        if self._is_login:
            if identity.is_node:
                return
            share = shares.turns.of_user(identity.user)
        self._stream.account.user = share.name
        self._socket.note_user(share)

    # --- requests ---------------------------------------------------------------------------------------------------

    async def receive(self) -> bytes | None:
        """Return the next message; None if the client has half-closed the stream."""
        stream = self._stream
        if self._call is not None:
            self._note_user(self._call)
        while stream.is_open:
            if stream.requests.complete:
                payload = self._socket.connection.take_request(stream)
                self._socket.flush()
                if not stream.is_open:  # it did not fit into the budget
                    break
                return payload
            if stream.requests.failure is not None:
                raise stream.requests.failure
            if stream.is_half_closed:
                return None
            self._socket.connection.expect_request(stream)
            self._socket.flush()
            if stream.is_open:
                await self._news()
        raise asyncio.CancelledError

    def _news(self) -> asyncio.Future[None]:
        waiter = self._loop.create_future()
        self._waiters.append(waiter)
        return waiter

    # --- responses --------------------------------------------------------------------------------------------------

    async def until_room(self) -> None:
        """Wait for this stream's turn while the pool of replies is full; the small replies of logins never wait."""
        while not self._is_open_rpc and not self._stream.account.may_reply():
            await self._news()

    async def send(self, message: bytes) -> None:
        """Return when the kernel has the message, or a small message is on its way there."""
        socket, stream = self._socket, self._stream
        if not stream.is_open:
            raise asyncio.CancelledError
        if self._is_login:  # a response means that it has succeeded
            stream.account.set_anonymous(False)
            if self._call is not None:
                self._note_user(self._call)
        if len(message) > CALL_BYTES and not stream.account.hold_reply(len(message)):
            raise self._services.budget.error("The response of this call does not fit")
        sent_bytes, length = 0, PREFIX_BYTES + len(message)
        while sent_bytes < length:
            before = sent_bytes
            async with socket.turn:
                await socket.has_room.wait()
                if not stream.is_open:
                    raise asyncio.CancelledError
                sent_bytes = socket.connection.send(stream, message, sent_bytes, PORTION_BYTES_MAX)
                socket.flush_soon(sent_bytes - before)
                if sent_bytes > before:
                    await socket.has_room.wait()
            if sent_bytes == before:
                await self._news()
        if stream.account.reply_bytes:
            stream.account.hold_reply(0)
        self._step_bytes += max(length, 4096)
        if self._step_bytes >= STEP_BYTES:
            self._step_bytes = 0
            await asyncio.sleep(0)
