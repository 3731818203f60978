"""The client's side of direct calls: a link beside one authenticated channel.

Rule 1: no call waits for a link. It is opened in the background once a channel has made some calls, and until then, or
        if a firewall blocks it, calls use gRPC.
Rule 2: a call is sent one way only. If the link breaks, its calls fail as on a broken gRPC connection, and the caller
        decides whether to repeat them.
Rule 3: a link ends with the authentication of its channel, so gRPC's keepalive also detects a server that hangs.
Rule 4: a link is closed while it is not used, since a server has a limited number of them.
Rule 5: a link has the TLS settings of its channel, and uses the files that are on disk when it is opened.
"""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]  # `signal` converts each result to an enum, which takes far longer
import asyncio
import contextlib
import logging
import os
import socket
import ssl
from collections.abc import Iterable
from typing import Any, NamedTuple

from pyalluxio.errors import (
    AlluxioError,
    DeadlineExceeded,
    ResourceExhausted,
    Status,
    Unavailable,
    from_status,
    unreachable,
)
from pyalluxio.runtime.portable import IS_WINDOWS
from pyalluxio.wire.auth.tls import Tls, files_of
from pyalluxio.wire.links import call_frames
from pyalluxio.wire.links.call_frames import FRAMING, Offer, frame
from pyalluxio.wire.links.encryption import TlsSession
from pyalluxio.wire.links.frame_socket import FrameSocket
from pyalluxio.wire.links.link_frames import FrameReader
from pyalluxio.wire.methods import Method
from pyalluxio.wire.threads import in_thread

log = logging.getLogger(__name__)

# A short command gains nothing from a link.
CALLS_BEFORE_LINK = 8
OPEN_TIMEOUT_S = 3.0
OPEN_AGAIN_AFTER_S = 60.0
IDLE_S = 120.0
# A serving process forgets a channel that gRPC has not used for days.
GRPC_CALL_EVERY_S = 3600.0
# Further calls use gRPC.
CALLS_MAX = 256
# Longer than a stopping server gives its calls.
LAST_CALLS_S = 10.0


class LinkLimits(NamedTuple):
    """Those of the channel."""

    reply_bytes_max: int
    keepalive_time_ms: int
    keepalive_timeout_ms: int


class DirectLink:
    """The offer of the server at `address` ("host:port"), and the connection that is made from it."""

    def __init__(self, address: str, offer: Offer, greeting: bytes, limits: LinkLimits, tls: Tls | None) -> None:
        self._address = address
        self._tls = tls
        self._offer = offer
        self._greeting = greeting
        self._limits = limits
        self._loop = asyncio.get_running_loop()
        self._calls_until_open = CALLS_BEFORE_LINK
        self._open_at_s = 0.0
        self._grpc_at_s = self._loop.time() + GRPC_CALL_EVERY_S
        self._process_id = os.getpid()
        self._opening: asyncio.Task[None] | None = None
        self._connection: Connection | None = None
        self._is_ended = False
        self._has_failed = False

    def connection_for(self, request_bytes: int) -> Connection | None:
        """Return the connection for a call; None if the call has to use gRPC."""
        connection, now_s = self._connection, self._loop.time()
        # gRPC suppresses SIGPIPE for its own sockets; an event loop cannot, and the program would end with its server.
        if self._is_ended or (not IS_WINDOWS and _signal.getsignal(_signal.SIGPIPE) == _signal.SIG_DFL):
            return None
        if now_s >= self._grpc_at_s:
            self._grpc_at_s = now_s + GRPC_CALL_EVERY_S
            return None
        if connection is not None and connection.is_open:
            return connection if connection.has_room and request_bytes <= call_frames.REQUEST_BYTES_MAX else None
        self._calls_until_open -= 1
        if self._calls_until_open <= 0 and self._opening is None and now_s >= self._open_at_s:
            self._opening = self._loop.create_task(self._open(), name="direct-link")
        return None

    async def _open(self) -> None:
        host, port = self._address.rpartition(":")[0].strip("[]"), self._offer.port
        connection = Connection(self._address, self._limits)
        try:
            async with asyncio.timeout(OPEN_TIMEOUT_S):
                await self._connect(connection, host, port)
                preface = call_frames.PREFACE if port == self._offer.rpc_port else b""
                await connection.greet(self._greeting, self._session_for(host), preface)
            self._connection, self._has_failed = connection, False
        except (OSError, AlluxioError) as error:
            self._open_at_s = self._loop.time() + OPEN_AGAIN_AFTER_S
            if not self._has_failed:
                self._has_failed, why = True, str(error) or "no answer"
                log.info(
                    "Calls to %s use gRPC, which is slower: cannot use its port %d (%s).", self._address, port, why
                )
        finally:
            self._opening, self._calls_until_open = None, CALLS_BEFORE_LINK
            if self._connection is not connection:
                connection.close(Unavailable("The link was not opened."))

    def _session_for(self, host: str) -> TlsSession | None:
        return None if self._tls is None else TlsSession(files_of(self._tls).read().client, host.removesuffix("."))

    async def _connect(self, connection: Connection, host: str, port: int) -> None:
        # Not by the loop: uvloop would start threads whose absence crashes a forked child when it exits.
        *others, last = await in_thread(socket.getaddrinfo, host, port, 0, socket.SOCK_STREAM)
        for *_, address in others:
            with contextlib.suppress(OSError):
                await self._loop.create_connection(lambda: connection, str(address[0]), port)
                return
        await self._loop.create_connection(lambda: connection, str(last[-1][0]), port)

    def end_soon(self) -> None:
        """Like `end`, for finalizers: they run on any thread, in forked children, and after the loop was closed."""
        self._is_ended = True
        if self._process_id == os.getpid():
            with contextlib.suppress(RuntimeError):
                self._loop.call_soon_threadsafe(self.end)

    def end(self, error: AlluxioError | None = None) -> None:
        """Take no further calls. Those in progress fail with `error`; without one they get some time to end."""
        self._is_ended = True
        if self._loop.is_closed():
            return
        if self._opening is not None:
            self._opening.cancel()
        if self._connection is not None and error is not None:
            self._connection.close(error)
        elif self._connection is not None:
            self._connection.close_after_calls()


class Connection(asyncio.Protocol):
    """The socket of a link, and the calls that wait for their replies."""

    def __init__(self, address: str, limits: LinkLimits) -> None:
        self.is_open = False
        self._address = address
        self._limits = limits
        self._loop = asyncio.get_running_loop()
        self._reader = FrameReader(FRAMING, 2**31 - 1)  # a reply that is too large must only fail its own call
        self._waiting: dict[int, asyncio.Future[bytes]] = {}
        self._number = 0
        self._is_full = self._is_encrypted = False
        self._closing: asyncio.TimerHandle | None = None
        self._idle_check: asyncio.TimerHandle | None = None

    @property
    def has_room(self) -> bool:
        return len(self._waiting) < CALLS_MAX and not self._is_full

    async def greet(self, greeting: bytes, session: TlsSession | None, preface: bytes = b"") -> None:
        """Join the channel's login, after the handshake of `session`. Raises the server's refusal; Unavailable."""
        if not self.is_open:
            raise self._broken("the connection was closed")
        if preface:
            self._socket.transport.write(preface)
        self._socket.session, self._is_encrypted = session, session is not None
        accepted = self._waiting[0] = self._loop.create_future()
        self._socket.send(frame(0, call_frames.GREETING, greeting), more_may_follow=False)
        await accepted

    async def call(
        self, rpc: Method, request: bytes, headers: Iterable[tuple[str, str]], timeout_s: float | None
    ) -> bytes:
        """Return the bytes of the response. Raises the server's error; Unavailable; DeadlineExceeded."""
        number = self._number = self._number % call_frames.NUMBER_MAX + 1
        sent = frame(number, call_frames.CALL, request, call_frames.head_of(rpc.path, headers))
        reply: asyncio.Future[bytes] = self._loop.create_future()
        self._waiting[number] = reply
        timer = None if timeout_s is None else self._loop.call_later(timeout_s, self._expire, reply, rpc, timeout_s)
        try:
            self._socket.send(sent, more_may_follow=len(self._waiting) > 1)
            return await reply
        finally:
            if timer is not None:
                timer.cancel()
            if not self._loop.is_closed():
                self._end_call(number)

    def _end_call(self, number: int) -> None:
        if self._waiting.pop(number, None) is not None:
            self._socket.send(frame(number, call_frames.CANCEL), more_may_follow=False)
        if self._closing is not None and not self._waiting:
            self.close(self._broken("the connection was closed"))

    def _expire(self, reply: asyncio.Future[bytes], rpc: Method, timeout_s: float) -> None:
        if not reply.done():
            reply.set_exception(DeadlineExceeded(f"{self._address} did not answer {rpc.name} within {timeout_s:g} s."))

    def _check_idle(self, number_before: int | None) -> None:
        if self._number == number_before and not self._waiting:
            self.close(self._broken("the connection was closed"))
        else:
            self._idle_check = self._loop.call_later(IDLE_S, self._check_idle, self._number)

    def close_after_calls(self) -> None:
        """Close after the last call, at the latest after `LAST_CALLS_S`."""
        error = self._broken("it does not answer")
        if not self._waiting:
            self.close(error)
        elif self._closing is None:
            self._closing = self._loop.call_later(LAST_CALLS_S, self.close, error)

    def close(self, error: AlluxioError) -> None:
        """Disconnect; calls in progress fail with `error`."""
        for timer in filter(None, (self._closing, self._idle_check)):
            timer.cancel()
        waiting, self._waiting = self._waiting, {}
        for reply in waiting.values():
            if not reply.done():
                reply.set_exception(from_status(error.status, str(error)))
        if self.is_open:
            self.is_open = False
            transport = self._socket.transport
            if not transport.is_closing():
                with contextlib.suppress(OSError, RuntimeError):  # uvloop has closed it if its opening was cancelled
                    transport.write_eof()  # a forked child may keep the descriptor open
            transport.abort()

    def _broken(self, why: str) -> Unavailable:
        return unreachable(self._address, why)

    # --- the socket ------------------------------------------------------------------------------------------------

    def connection_made(self, transport: Any) -> None:
        self._socket = FrameSocket(transport, self._limits.keepalive_time_ms, self._limits.keepalive_timeout_ms)
        self.is_open = True
        self._check_idle(None)

    def connection_lost(self, error: Exception | None) -> None:
        self.is_open = False
        self.close(self._broken(getattr(error, "strerror", None) or "the connection was closed"))

    def pause_writing(self) -> None:
        self._is_full = True

    def resume_writing(self) -> None:
        self._is_full = False

    def data_received(self, data: bytes) -> None:
        try:
            if self._is_encrypted:
                data = self._socket.decrypt(data)
            frames = [(number, code and Status(code), body) for number, code, _, body in self._reader.feed(data)]
        except ssl.SSLError as error:
            self.close(self._broken(f"TLS has failed ({error})"))
            return
        except (AlluxioError, ValueError) as error:
            self.close(self._broken(f"its reply is invalid ({error})"))
            return
        limit = self._limits.reply_bytes_max
        for number, status, body in frames:
            reply = self._waiting.pop(number, None)
            if reply is None or reply.done():
                continue
            if status:
                reply.set_exception(from_status(Status(status), body.decode(errors="replace")))
            elif len(body) > limit:
                reply.set_exception(ResourceExhausted(f"The reply of {len(body)} bytes is larger than {limit} bytes."))
            else:
                reply.set_result(body)
