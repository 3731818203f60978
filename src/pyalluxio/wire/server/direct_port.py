"""The server's side of direct calls: the same handlers as on the RPC port, without gRPC and its threads.

Links arrive at the RPC port, which passes them here (`first_bytes.py`), or at a second port if the server has one.

Rule 1: a connection is served after its greeting, which must have the secret of this process's offer. It also names
        a channel that has logged in to the RPC port. The link acts as that channel, and ends with its login.
Rule 2: calls end as on gRPC: they are cancelled when their client cancels them or disconnects, and a stopping server
        refuses new ones and gives the others some time.
Rule 3: a client that does not read its replies is not read from either. Its replies count in the server's
        `Budget`, and it is disconnected if they do not fit.
Rule 4: requests count in the budget until their calls end. While it is full, a link with calls is not read from.
Rule 5: with TLS, the port demands the same certificates as the RPC port. A handshake has the time of the greeting.
Rule 6: with fair queueing, a link is read in the turns of its user. One who has most of the links gets no further one.
Rule 7: a connection that begins with the preface of a read link is passed on (`read_port.py`), and keeps no place here.
"""

from __future__ import annotations

import asyncio
import hmac
import logging
import os
import secrets
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from operator import attrgetter
from typing import Any

from google.protobuf.message import DecodeError

from pyalluxio.errors import AlluxioError, RemoteProtocolError, Status, Unauthenticated, Unavailable
from pyalluxio.fairness.intake import Intake
from pyalluxio.wire.auth.tls import ServerContexts
from pyalluxio.wire.blocks.read_frames import CALL_PREFACE, PREFACE
from pyalluxio.wire.budget import CALL_BYTES, Account, Budget, message_too_large
from pyalluxio.wire.gen import sasl_pb2
from pyalluxio.wire.links import call_frames
from pyalluxio.wire.links.call_frames import FRAMING, frame
from pyalluxio.wire.links.encryption import accept
from pyalluxio.wire.links.frame_socket import FrameSocket
from pyalluxio.wire.links.link_frames import FrameReader
from pyalluxio.wire.server import open_files
from pyalluxio.wire.server.dispatcher import Dispatcher, not_served
from pyalluxio.wire.server.engine import Gate, ServerOptions
from pyalluxio.wire.server.handlers import Call
from pyalluxio.wire.server.http2.listening import listening_sockets, peer_name
from pyalluxio.wire.server.listener import PROBE_EVERY_S, Listener, Slot, has_hung_up

log = logging.getLogger(__name__)

GREETING_TIMEOUT_S = 5.0
GREETING_BYTES_MAX = 4096
# Further clients use gRPC. Each link takes a descriptor, which files and gRPC's connections need more.
# A leader needs two for each worker, whose calls would cost it twice as much over gRPC.
LINKS_MAX = 8192
DESCRIPTORS_SHARE = 1 / 8
CANCELLED_WITHIN_S = 1.0
# What a header takes in memory in addition to its text.
HEADER_BYTES = 160
# Under fair queueing, so many bytes are handled together. That saves a usual call a second look at its prefix.
FEW_FRAMES_BYTES = 384
MANY_FRAMES_BYTES = 4096  # the same while its user is alone
# A link with a backlog gathers its replies for this long: a write in each turn would cost more than its calls.
GATHERED_S = 0.01
_STOPPING = "The server is stopping."


class DirectPort:
    """Serves the unary handlers of a dispatcher."""

    def __init__(self, dispatcher: Dispatcher, gate: Gate, options: ServerOptions, budget: Budget) -> None:
        self.dispatcher = dispatcher
        self.budget = budget
        self.handlers = {
            path: handler
            for path, handler in dispatcher.handlers.items()
            if not (handler.method.client_streaming or handler.method.server_streaming)
        }
        self.options = options
        self.secret = secrets.token_bytes(16)
        self.links: set[_Link] = set()
        self.is_stopping = False
        self.gate = gate
        self.contexts: ServerContexts | None = None
        self.takers: dict[bytes, Callable[[int], None]] = {}  # of links, by preface
        self._listener: Listener | None = None

    async def start(self, host: str, port: int) -> int:
        """Begin to serve, and return the number of the second port, or 0. Raises OSError.

        port  0 if all links come by `adopt`
        """
        if self.options.tls is not None:
            self.contexts = ServerContexts(self.options.tls, is_http2=True)  # the same ciphers, and no resumption
        sockets = listening_sockets(f"{host}:{port}", shares_port=False) if port else []
        self._listener = Listener(
            sockets,
            partial(_Link, self),
            connections_max=min(LINKS_MAX, open_files.share(DESCRIPTORS_SHARE)),
            idle_s=GREETING_TIMEOUT_S,
            is_optional=True,
        )
        return self._listener.port

    def adopt(self, connection: socket.socket) -> None:
        """Serve a link that has arrived at the RPC port, and of which nothing has been read."""
        assert self._listener is not None, "the port has started"
        self._listener.adopt(connection)

    async def stop(self, grace_s: float) -> None:
        """Refuse new calls, give current ones `grace_s`, then end them with UNAVAILABLE and disconnect."""
        self.is_stopping = True
        if self._listener is not None:
            self._listener.close()
        if tasks := [task for link in self.links for task in link.tasks.values()]:
            _, late = await asyncio.wait(tasks, timeout=grace_s)
            for task in late:
                task.cancel(Unavailable(_STOPPING))
            if late:
                await asyncio.wait(late, timeout=CANCELLED_WITHIN_S)
        for link in list(self.links):
            link.close()

    def pass_links(self, take_read_link: Callable[[int], None], take_call_link: Callable[[int], None]) -> None:
        """Have a function called with the descriptor of each link of its kind, which it has to close."""
        assert self._listener is not None, "the port has started"
        self.takers = {PREFACE: take_read_link, CALL_PREFACE: take_call_link}
        self._listener.passing_max = self._listener.connections_max

    def require_place(self) -> None:
        """Raise Unavailable if a further link would take a place that is meant for arriving read links."""
        listener = self._listener
        if listener is not None and len(listener.slots) - len(listener.idle_since_s) >= listener.connections_max:
            raise Unavailable(f"This port has {listener.connections_max} links, the maximum; further clients use gRPC.")


def channel_of(greeting: bytes, secret: bytes) -> str:
    """Return the id of the channel that a greeting names. Raises Unauthenticated."""
    try:
        message = sasl_pb2.SaslMessage.FromString(greeting)
    except DecodeError:
        raise Unauthenticated("The greeting is not a SaslMessage.") from None
    if not hmac.compare_digest(message.directSecret, secret):
        raise Unauthenticated("This port was not offered by this process; authenticate on its RPC port first.")
    return message.clientId


class _Link(asyncio.Protocol):
    """One client's connection; it is also the `Caller` of its calls."""

    def __init__(self, port: DirectPort, slot: Slot) -> None:
        self.tasks: dict[int, asyncio.Task[None]] = {}
        self._held_bytes: dict[int, int] = {}  # what the calls of `tasks` count in the budget
        self._port = port
        self._slot = slot
        self._loop = asyncio.get_running_loop()
        self._reader = FrameReader(FRAMING, GREETING_BYTES_MAX)
        self._channel_id = ""  # until the greeting
        self._leave_login: Callable[[], None] | None = None
        self._is_full = self._is_paused = False
        self._intake: Intake | None = None
        self._handshake: Intake | None = None  # takes the bytes of TLS until it is established
        self._read_bytes = 0  # in the latest read from the socket
        self._first_bytes: bytes | None = b""  # None once they differ from all prefaces

    def peer(self) -> str:
        return self._peer

    def auth_context(self) -> Any:
        return {} if self._socket.session is None else self._socket.session.auth_context

    def close(self) -> None:
        self._socket.flush()
        self._socket.transport.close()

    def drop(self, why: str) -> None:
        """Disconnect at once, which cancels the calls."""
        log.debug("The direct link of %s is dropped: %s.", self._peer, why)
        self._socket.flush()
        self._socket.transport.abort()
        if (session := self._socket.session) is not None and session.handshake is not None:
            session.release()
            self._socket.session = None

    # --- the connection --------------------------------------------------------------------------------------------

    def connection_made(self, transport: Any) -> None:
        port, options = self._port, self._port.options
        self._peer = peer_name(transport.get_extra_info("peername"))
        silence_ms = min(options.keepalive_time_ms, 1000 * PROBE_EVERY_S)
        self._socket = FrameSocket(transport, silence_ms, options.keepalive_timeout_ms)
        if (shares := port.dispatcher.shares) is not None:
            self._intake = Intake(shares.of_host(self), self._take_frame, attrgetter("is_full"), self._follow_intake)
        self._slot.attach(transport.abort)
        self._account = Account(port.budget, lambda error: transport.abort())
        if port.is_stopping:
            transport.abort()
        else:
            port.links.add(self)

    def connection_lost(self, error: Exception | None) -> None:
        self._slot.release()
        self._account.close()
        if self._socket.session is not None:
            self._socket.session.discard()
        self._port.links.discard(self)
        if self._intake is not None:
            self._intake.close()
        if self._leave_login is not None:
            self._leave_login()
        for task in self.tasks.values():
            self._loop.call_soon(task.cancel)

    def pause_writing(self) -> None:
        self._is_full = True
        self._regulate()

    def resume_writing(self) -> None:
        self._is_full = False
        self._account.moved_bytes += self._account.reply_bytes
        self._account.hold_reply(0)
        self._regulate()

    def _regulate(self) -> None:
        """Pause or resume reading, by rules 3, 4 and 6."""
        budget, transport = self._port.budget, self._socket.transport
        must_wait = self._is_full or (bool(self.tasks) and budget.large_bytes > budget.large_bytes_max)
        must_wait = must_wait or (self._intake is not None and self._intake.is_waiting)
        must_wait = must_wait or (self._handshake is not None and self._handshake.is_waiting)
        if must_wait != self._is_paused and not transport.is_closing():
            self._is_paused = must_wait
            (transport.pause_reading if must_wait else transport.resume_reading)()

    def _follow_intake(self) -> None:
        self._socket.flush()  # at the end of a backlog, its client waits for the gathered replies
        self._regulate()

    def _hold_requests(self, more_bytes: int) -> None:
        if not self._socket.transport.is_closing():
            self._account.hold_large(self._account.large_bytes + more_bytes)
            self._regulate()

    def _reply(self, reply: bytes, *, more_may_follow: bool) -> None:
        is_behind = self._intake is not None and self._intake.is_waiting
        self._socket.send(reply, more_may_follow=more_may_follow, within_s=GATHERED_S if is_behind else 0.0)
        transport = self._socket.transport
        is_unsent = self._is_full and not transport.is_closing()
        if is_unsent and not self._account.hold_reply(transport.get_write_buffer_size()):
            transport.abort()

    def _decrypt(self, contexts: ServerContexts, data: bytes) -> bytes:
        socket = self._socket
        if socket.session is None and not socket.transport.is_closing():
            socket.session = accept(contexts, self._port.budget, self.drop)
        try:
            return b"" if socket.session is None or socket.transport.is_closing() else socket.decrypt(data)
        except ssl.SSLError as error:
            self.drop(f"TLS has failed ({error})")
            return b""

    def data_received(self, data: bytes) -> None:
        if self._first_bytes is not None:
            takers = self._port.takers
            data = self._first_bytes = self._first_bytes + data
            if data in takers:
                with suppress(OSError):  # no descriptor is free, and the client uses gRPC
                    takers[data](os.dup(self._socket.transport.get_extra_info("socket").fileno()))
                self._socket.transport.abort()
            if any(preface.startswith(data) for preface in (call_frames.PREFACE, *takers)):
                return
            data, self._first_bytes = data.removeprefix(call_frames.PREFACE), None
        if self._channel_id or self._intake is None or self._port.contexts is None:
            self._receive(data)
        else:
            self._handshake = self._handshake or self._intake.before(self._shake_hands)
            self._handshake.add(memoryview(data))

    def _shake_hands(self, encrypted: memoryview) -> None:
        if has_hung_up(self._socket.transport):
            self.drop("it has left before its handshake")
        else:
            self._receive(bytes(encrypted))

    def _receive(self, data: bytes) -> None:
        if self._port.contexts is not None:
            data = self._decrypt(self._port.contexts, data)
        if self._intake is None or (len(data) <= FEW_FRAMES_BYTES and self._intake.admits_small()):
            self._take(data, is_whole_read=True)
        else:
            self._read_bytes = len(data)
            self._intake.add(memoryview(data))

    def _take_frame(self, data: memoryview) -> int:
        """Handle the first frame of some bytes, or a few small ones; return how many bytes that took."""
        if self._socket.transport.is_closing():
            return len(data)
        count = len(data) if len(data) <= FEW_FRAMES_BYTES else self._reader.first_bytes(data)
        if self._intake is not None and self._intake.share.is_unhindered:
            count = max(count, min(len(data), MANY_FRAMES_BYTES))
        self._take(bytes(data[:count]), is_whole_read=count == self._read_bytes)
        return count

    def _take(self, data: bytes, *, is_whole_read: bool) -> None:
        try:
            frames = self._reader.feed(data)
            for number, code, head, body in frames:
                if self._socket.transport.is_closing():
                    return
                if not self._channel_id:
                    self._greet(code, body)
                elif code == call_frames.CALL and number not in self.tasks:
                    self._begin(number, head, body, is_alone=is_whole_read and len(frames) == 1)
                elif code != call_frames.CANCEL:
                    raise RemoteProtocolError(f"Frame {number} with code {code} is neither a new call nor its end.")
                elif task := self.tasks.get(number):
                    # Not at once: a task that has not begun would end without cleaning up.
                    self._loop.call_soon(task.cancel)
        except AlluxioError as error:
            log.debug("The direct link of %s is closed: %s", self._peer, error)
            self._socket.send(frame(0, error.status, str(error).encode()), more_may_follow=False)
            self.close()

    def _greet(self, code: int, body: bytes) -> None:
        if code != call_frames.GREETING:
            raise Unauthenticated("A direct link must begin with a greeting.")
        channel_id = channel_of(body, self._port.secret)
        self._port.require_place()
        self._leave_login = self._port.gate.registry.when_ended(channel_id, self._login_ended)
        if (shares := self._port.dispatcher.shares) is not None and self._intake is not None:
            identity = self._port.gate.registry.identify(channel_id)
            self._account.user = identity.user
            self._intake.follow(shares.turns.named(identity.user, identity.user))
            if not identity.is_node and not self._slot.claim(identity.user):
                raise Unavailable(f"User {identity.user} has most of the direct links; further clients use gRPC.")
        self._channel_id = channel_id
        self._slot.busy()  # from now on its client closes the link when it is idle
        self._reader.body_bytes_max = call_frames.REQUEST_BYTES_MAX
        self._socket.send(frame(0, call_frames.OK), more_may_follow=False)

    def _login_ended(self, error: AlluxioError) -> None:
        # The logins of a stopping worker end with its serving processes, while these calls still have their time.
        if not self._port.is_stopping:
            self.drop("its login has ended")

    # --- calls -----------------------------------------------------------------------------------------------------

    def _begin(self, number: int, head: bytes, payload: bytes, *, is_alone: bool) -> None:
        port, options, reply = self._port, self._port.options, partial(self._end, number, is_alone)
        path, headers = call_frames.parse_head(head)
        handler = port.handlers.get(path)
        if handler is None or port.is_stopping:
            error = Unavailable(_STOPPING) if port.is_stopping else not_served(path)
            reply(error.status, str(error))
            return
        dispatcher = port.dispatcher
        call = Call(port.gate.identify(handler, self._channel_id), self._channel_id, headers, self)
        dispatcher.times.direct_count += 1
        share = None
        if dispatcher.shares is not None and self._intake is not None:
            share = dispatcher.shares.of_call(path, call)
            if share is not self._intake.share:
                self._intake.follow(share)
        if len(payload) > options.inbound_message_bytes_max:
            dispatcher.refuse(handler, message_too_large(len(payload), options.inbound_message_bytes_max), reply)
        elif len(self.tasks) >= options.concurrent_streams_max:
            text = f"This connection has {len(self.tasks)} calls in progress, the maximum; try again."
            dispatcher.refuse(handler, Unavailable(text), reply)
        elif (rest := dispatcher.answer(handler, call, payload, reply, share)) is not None:
            self.tasks[number] = self._loop.create_task(rest)
            held_bytes = self._held_bytes[number] = CALL_BYTES + len(head) + HEADER_BYTES * len(headers) + len(payload)
            self._hold_requests(held_bytes)

    def _end(self, number: int, is_alone: bool, status: Status, text: str, response: bytes = b"") -> None:
        """Send the reply to a call. is_alone  its request was the only frame of its read"""
        if self.tasks.pop(number, None) is not None:
            self._hold_requests(-self._held_bytes.pop(number))
            is_alone = not self.tasks
        self._reply(frame(number, status, response or text.encode()), more_may_follow=not is_alone)
