"""The engine on the event loop: it serves its sockets itself, without threads, and supports every kind of RPC.

Rule 1: a connection that is lost cancels its calls. One that is silent gets a ping, and is lost if it stays silent
        beyond the keepalive timeout and its `Grace`.
Rule 2: calls wait while the socket is full. A client that causes further answers and does not read them is dropped.
Rule 3: a TLS handshake is bounded like a silent connection and like a call without a login. It has a place at the port
        and memory of the budget, loses both to newer clients, and must end within the time for the first settings.
Rule 4: with fair queueing, a connection is read in the turns of its latest call's user, or before that of its host.
Rule 5: a connection that is not admitted gets the reason as the status of each call, and no handler runs.
"""

from __future__ import annotations

import asyncio
import fcntl
import logging
import ssl
import sys
import termios
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from operator import attrgetter
from typing import Any, cast

from pyalluxio.errors import Status, Unavailable
from pyalluxio.fairness.intake import Intake
from pyalluxio.fairness.turns import Share
from pyalluxio.wire.auth.tls import ServerContexts
from pyalluxio.wire.budget import Account, Budget
from pyalluxio.wire.links.encryption import RECORD_BYTES, TlsSession, accept
from pyalluxio.wire.server.dispatcher import Dispatcher
from pyalluxio.wire.server.engine import HANDSHAKE_TIMEOUT_MS, Grace, ServerOptions
from pyalluxio.wire.server.first_bytes import TakeLink
from pyalluxio.wire.server.http2 import headers
from pyalluxio.wire.server.http2.calls import ServedCall, Services
from pyalluxio.wire.server.http2.connection import Connection
from pyalluxio.wire.server.http2.frames import Violation
from pyalluxio.wire.server.http2.listening import listening_sockets, peer_name
from pyalluxio.wire.server.listener import Listener, Slot, has_hung_up

log = logging.getLogger(__name__)

RECEIVE_BYTES = 512 << 10
# Less than this waits for the loop's next step, so that a small reply and its trailers leave together.
GATHERED_BYTES = 512 << 10
FULL_BYTES = 64 << 10
UNSENT_BYTES_MAX = 8 << 20
WRITE_BYTES = 256
# By rule 4; a small call has two or three frames.
FRAMES_AT_ONCE, TAKES_PER_STEP = 8, 16
SETTINGS_TIMEOUT_S = HANDSHAKE_TIMEOUT_MS / 1000
CANCELLED_WITHIN_S = 1.0
# How long the last bytes of a connection may take to leave.
LAST_BYTES_S = 0.25
TIMER_MIN_S = 0.01


class AsyncioEngine:
    """Serves the handlers of a dispatcher on the running event loop."""

    def __init__(
        self,
        address: str,
        dispatcher: Dispatcher,
        options: ServerOptions,
        budget: Budget,
        grace: Grace,
        take_link: TakeLink | None = None,
    ) -> None:
        self.options = options
        self.grace = grace
        open_paths = frozenset(path for path, handler in dispatcher.handlers.items() if not handler.authenticated)
        self.services = Services(dispatcher, open_paths, budget)
        self.clients: set[_Client] = set()
        self.tasks: set[asyncio.Task[None]] = set()
        self.is_stopping = False
        # For all connections: each reads it completely in the step in which it was filled.
        self.buffer = memoryview(bytearray(RECEIVE_BYTES))
        self.contexts = None if options.tls is None else ServerContexts(options.tls, is_http2=True)
        # The same for decrypted bytes, which include the rest of a record from the previous read.
        self.plain_buffer = memoryview(bytearray(0 if options.tls is None else RECEIVE_BYTES + 2 * RECORD_BYTES))
        self._address = address
        self._take_link = take_link
        self._listener: Listener | None = None

    async def start(self) -> int:
        """Bind and serve; return the port."""
        client = partial(_Client if self.contexts is None else _TlsClient, self, asyncio.get_running_loop())
        self._listener = Listener(
            listening_sockets(self._address, shares_port=self.options.shares_port),
            client,
            connections_max=self.options.connections_max,
            idle_s=self.options.idle_ms / 1000,
            take_link=self._take_link,
            refusing=client,
        )
        return self._listener.port

    async def stop(self, grace_s: float) -> None:
        """Stop accepting calls, give current ones `grace_s`, then end them with UNAVAILABLE or CANCELLED."""
        self.is_stopping = True
        loop = asyncio.get_running_loop()
        end_s = loop.time() + grace_s
        if self._listener is not None:
            self._listener.close()
        for client in list(self.clients):
            client.go_away()
        if self.tasks:
            await asyncio.wait(self.tasks, timeout=grace_s)
        clients = list(self.clients)
        for client in clients:
            client.close(Status.UNAVAILABLE, "The server is stopping.", end_s)
        if waits := [*self.tasks, *(client.is_lost for client in clients)]:
            await asyncio.wait(waits, timeout=max(0.0, end_s - loop.time()) + CANCELLED_WITHIN_S)


class _Client(asyncio.BufferedProtocol):
    """One connection: the `Socket` of its calls, and their `Caller`."""

    _transport: asyncio.Transport
    _timer: asyncio.TimerHandle

    def __init__(self, engine: AsyncioEngine, loop: asyncio.AbstractEventLoop, slot: Slot, refusal: str = "") -> None:
        options, services = engine.options, engine.services
        self._calls: dict[int, ServedCall] = {}
        self.connection = Connection(
            options.inbound_message_bytes_max,
            options.concurrent_streams_max,
            services.budget,
            self._calls,
            services.open_paths,
        )
        self.turn = asyncio.Lock()
        self.has_room = asyncio.Event()
        self.has_room.set()
        self.is_lost: asyncio.Future[None] = loop.create_future()
        self._engine = engine
        self._loop = loop
        self._slot = slot
        self._refusal = refusal
        self._peer = ""
        self._gathered_bytes = 0
        self._flushing: asyncio.Handle | None = None
        self._is_closing = False
        self._heard_s = 0.0
        self._grace: asyncio.Task[None] | None = None  # while a ping is overdue
        self._answers: Account | None = None  # of what the client has caused while it did not read
        self._intake: Intake | None = None
        self._handshake: Intake | None = None  # takes the bytes of TLS until it is established

    def peer(self) -> str:
        return self._peer

    def auth_context(self) -> Any:
        return {}

    def note_user(self, share: Share) -> None:
        assert self._intake is not None, "calls have shares only under fair queueing"
        self._intake.follow(share)
        self.connection.user = share.name
        if share is not share.turns.nodes and not self._slot.claim(share.name):
            raise Unavailable(
                f"User {share.name} has most of the {self._engine.options.connections_max} connections of this server, "
                "and the rest is kept for other users. Close some clients, or raise the server's limit of open files."
            )

    # --- the socket -------------------------------------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._transport.set_write_buffer_limits(FULL_BYTES, 0)
        self._peer = peer_name(transport.get_extra_info("peername"))
        self._timer = self._loop.call_later(SETTINGS_TIMEOUT_S, self.drop, "it has not begun to speak HTTP/2")
        if (shares := self._engine.services.dispatcher.shares) is not None:
            take = partial(self._take, FRAMES_AT_ONCE)
            self._intake = Intake(
                shares.of_host(self), take, attrgetter("is_backed_up"), self._regulate, TAKES_PER_STEP
            )
        self._slot.attach(self._dismiss)
        self._engine.clients.add(self)
        self.flush()
        if self._engine.is_stopping:
            self.go_away()
            self.close(Status.UNAVAILABLE, "The server is stopping.")

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._engine.buffer

    def buffer_updated(self, nbytes: int) -> None:
        if not self._is_closing:
            self._receive(self._engine.buffer[:nbytes])

    def _receive(self, data: memoryview) -> None:
        intake = self._intake
        if intake is None or not data:
            self._take(sys.maxsize, data)
            return
        if len(data) > RECORD_BYTES and not (intake.is_waiting or intake.share.may_run):
            # The rest of a chunk begins no call, and keeping a copy of it for later would cost as much as taking it.
            data = data[self._take(0, data) :]
        intake.add(data)

    def _regulate(self) -> None:
        if not self._transport.is_closing():
            must_wait = any(each is not None and each.is_waiting for each in (self._intake, self._handshake))
            (self._transport.pause_reading if must_wait else self._transport.resume_reading)()

    def _take(self, frames_max: int, data: memoryview) -> int:
        """Handle the first frames of some bytes; return how many bytes that took."""
        if self._is_closing:
            return len(data)
        self._heard_s, had_settings = self._loop.time(), self.connection.has_settings
        try:
            streams, taken_bytes = self.connection.receive_some(data, frames_max)
        except Violation as violation:
            # Port scans and health checks do not even begin with settings.
            level = logging.WARNING if self.connection.has_settings else logging.DEBUG
            log.log(level, "The connection from %s is closed. %s", self._peer, violation)
            self.connection.go_away(violation.code, str(violation))
            self.close(Status.INTERNAL, str(violation))
            return len(data)
        if self._grace is not None or (not had_settings and self.connection.has_settings):
            self._check()
        for stream in streams:
            call = self._calls.get(stream.id)
            if call is None:
                if self._refusal:
                    self.connection.end(stream, headers.failure(Status.PERMISSION_DENIED, self._refusal))
                elif stream.is_open:
                    call = self._calls[stream.id] = ServedCall(self._engine.services, self, stream, self._loop)
                    self._slot.busy()
                    self._engine.tasks.add(call.task)
                    call.task.add_done_callback(partial(self._ended, stream.id))
            elif stream.is_open:
                call.wake()
            else:
                call.task.cancel()
        if not self._gathered_bytes and len(output := self.connection.output) > 1:
            output[:] = [b"".join(output)]  # many small answers take less memory in one piece
        answer_bytes = 0 if self._gathered_bytes else sum(map(len, self.connection.output))
        self.flush()
        if not self.has_room.is_set():
            self._hold_answers(answer_bytes)
        return taken_bytes

    def _hold_answers(self, answer_bytes: int) -> None:
        if self._answers is None:
            self._answers = Account(self._engine.services.budget, lambda error: self.drop(str(error)))
        unsent_bytes = self._transport.get_write_buffer_size()
        # Each write that waits has objects of its own.
        held_bytes = self._answers.small_bytes + (answer_bytes and answer_bytes + WRITE_BYTES)
        if unsent_bytes > UNSENT_BYTES_MAX or not self._answers.hold_small(held_bytes):
            self.drop(f"it does not read the {unsent_bytes} bytes that wait for it")

    def _ended(self, stream_id: int, task: asyncio.Task[None]) -> None:
        self._engine.tasks.discard(task)
        self._calls.pop(stream_id).close()
        if not self._calls:
            self._slot.idle()

    def flush_soon(self, added_bytes: int) -> None:
        self._gathered_bytes += added_bytes
        if self._gathered_bytes >= GATHERED_BYTES:
            self.flush()
        elif self._flushing is None:
            self._flushing = self._loop.call_soon(self.flush)

    def flush(self) -> None:
        if self._flushing is not None:
            self._flushing.cancel()
            self._flushing = None
        output = self.connection.output
        if output:
            self.connection.output, self._gathered_bytes = [], 0
            if not self._is_closing and not self._transport.is_closing():
                self._write(output)

    def _write(self, output: Sequence[bytes | memoryview]) -> None:
        self._transport.writelines(output)

    def _write_eof(self) -> None:
        self._transport.write_eof()

    def pause_writing(self) -> None:
        self.has_room.clear()

    def resume_writing(self) -> None:
        self.has_room.set()
        if self._answers is not None:
            self._answers.close()
            self._answers = None

    def connection_lost(self, exc: Exception | None) -> None:
        self._is_closing = True
        self.resume_writing()
        self._timer.cancel()
        self._end_grace()
        self._slot.release()
        self._engine.clients.discard(self)
        if self._intake is not None:
            self._intake.close()
        self._end_calls(Status.CANCELLED, "The connection is lost.")
        self.is_lost.set_result(None)

    def eof_received(self) -> None:
        self._transport.abort()  # closing would wait for a client that reads nothing more

    # --- ending it --------------------------------------------------------------------------------------------------

    def go_away(self) -> None:
        self.connection.go_away()
        self.flush()

    def _dismiss(self) -> None:
        """Close a connection without calls; its client connects again when it has one."""
        self.go_away()
        if self._transport.get_write_buffer_size():  # older versions of uvloop write at the end of the loop's turn
            self._loop.call_later(0.001, self._transport.abort)
        else:
            self._transport.abort()

    def close(self, status: Status, text: str, end_s: float = 0.0) -> None:
        """End the calls with an error, and disconnect; a slow client has until `end_s` to get the last replies."""
        self._end_calls(status, text)
        self.flush()
        if not self._is_closing and not self._transport.is_closing():
            self._is_closing = True
            # Closing a socket with unread bytes would discard the unsent ones.
            with suppress(OSError):  # the client has disconnected already
                self._write_eof()
            self._abort_when_sent(end_s)

    def _abort_when_sent(self, end_s: float) -> None:
        is_waiting = self._loop.time() < end_s and not self._transport.is_closing() and _has_unsent(self._transport)
        self._set_timer(LAST_BYTES_S, partial(self._abort_when_sent, end_s) if is_waiting else self._transport.abort)

    def _end_calls(self, status: Status, text: str) -> None:
        for call in self._calls.values():
            call.fail(status, text)
        self.connection.close()

    def drop(self, why: str) -> None:
        log.log(logging.INFO if self._calls else logging.DEBUG, "The client at %s is dropped: %s.", self._peer, why)
        self._transport.abort()

    def _check(self) -> None:
        """Send a ping if nothing has arrived for the keepalive time."""
        self._end_grace()
        options = self._engine.options
        left_s = self._heard_s + options.keepalive_time_ms / 1000 - self._loop.time()
        if left_s > 0:
            self._set_timer(max(left_s, TIMER_MIN_S), self._check)
        else:
            self.connection.ping()
            self.flush()
            self._set_timer(options.keepalive_timeout_ms / 1000, partial(self._check_answer, self._heard_s))

    def _check_answer(self, heard_before_s: float, *, is_last: bool = False) -> None:
        if self._intake is not None and self._intake.is_waiting:  # the answer may be among the unread bytes
            self._heard_s = self._loop.time()
        if self._heard_s > heard_before_s:
            self._check()
        elif is_last:
            self._grace = self._loop.create_task(self._drop_after_grace(), name="silent-client")
        else:
            # If this process was paused, the answer has arrived and was not read yet.
            self._set_timer(LAST_BYTES_S, partial(self._check_answer, heard_before_s, is_last=True))

    async def _drop_after_grace(self) -> None:
        await self._engine.grace(self)
        self.drop(f"it has not answered a ping, and was silent for {self._loop.time() - self._heard_s:.0f} s")

    def _end_grace(self) -> None:
        if self._grace is not None:
            self._grace.cancel()
            self._grace = None

    def _set_timer(self, delay_s: float, callback: Callable[[], None]) -> None:
        self._timer.cancel()
        self._timer = self._loop.call_later(delay_s, callback)


class _TlsClient(_Client):
    """A connection whose bytes pass through a `TlsSession`."""

    def __init__(self, engine: AsyncioEngine, loop: asyncio.AbstractEventLoop, slot: Slot, refusal: str = "") -> None:
        super().__init__(engine, loop, slot, refusal)
        self._session: TlsSession | None = None  # from the first byte on, so a silent connection has none

    def auth_context(self) -> Any:
        return {} if self._session is None else self._session.auth_context

    def buffer_updated(self, nbytes: int) -> None:
        data = self._engine.buffer[:nbytes]
        if self._intake is None or (self._session is not None and self._session.is_established):
            self._decrypt(data)
        else:
            self._handshake = self._handshake or self._intake.before(self._shake_hands)
            self._handshake.add(data)

    def _shake_hands(self, encrypted: memoryview) -> None:
        if has_hung_up(self._transport):
            self.drop("it has left before its handshake")
        else:
            self._decrypt(encrypted)

    def _decrypt(self, encrypted: memoryview) -> None:
        if self._session is None and not self._is_closing:
            assert self._engine.contexts is not None, "only an engine with TLS has such clients"
            self._session = accept(self._engine.contexts, self._engine.services.budget, self.drop)
        if self._is_closing or (session := self._session) is None:
            return
        try:
            data = session.decrypt(encrypted, self._engine.plain_buffer)
        except ssl.SSLError as error:
            # Port scans and clients with wrong settings would fill the log. Our clients find the reason themselves.
            level = logging.WARNING if self.connection.has_settings else logging.DEBUG
            log.log(level, "The connection from %s is closed, because TLS has failed: %s", self._peer, error)
            self.close(Status.INTERNAL, "TLS has failed.")
            return
        if answers := session.take_output():
            self._transport.write(answer := b"".join(answers))
            if not self.has_room.is_set():
                self._hold_answers(len(answer))
        if session.is_established:
            self._receive(data)
        if session.has_ended:
            self.eof_received()

    def flush(self) -> None:
        # The server's settings wait for the end of the handshake.
        if self._session is not None and self._session.is_established:
            super().flush()

    def _write(self, output: Sequence[bytes | memoryview]) -> None:
        assert self._session is not None, "`flush` has checked it"
        self._session.encrypt(output)
        super()._write(self._session.take_output())

    def _write_eof(self) -> None:
        if self._session is not None and self._session.is_established:
            self._session.close()
            super()._write(self._session.take_output())
        super()._write_eof()

    def connection_lost(self, exc: Exception | None) -> None:
        if self._session is not None:
            self._session.discard()
        super().connection_lost(exc)

    def drop(self, why: str) -> None:
        if self._session is not None and self._session.handshake is not None:
            self._session.release()
            self._session, self._is_closing = None, True
        super().drop(why)


def _has_unsent(transport: asyncio.Transport) -> bool:
    """Return whether there are bytes that the client's host has not confirmed."""
    with suppress(OSError):
        in_kernel = fcntl.ioctl(transport.get_extra_info("socket").fileno(), termios.TIOCOUTQ, bytes(4))
        return transport.get_write_buffer_size() > 0 or any(in_kernel)
    return False
