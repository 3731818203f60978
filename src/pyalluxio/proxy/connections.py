"""The proxy's HTTP/1.1 server: httptools parses, and one task for each connection answers its requests in order.

An ASGI server costs more for a request than a cached object does, and does not say when it has finished with a buffer.

Rule 1: a connection is idle while no request is being answered. So the idle time limits how long a head may take, and
        the rest of a body that was refused. It does not begin while the end of a response waits for a slow client.
Rule 2: nothing is read while a request waits for its turn, or much of a body for its operation.
Rule 3: a response that is not complete ends its connection, so the client never takes it for a short one.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from collections import deque
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

import httptools

from pyalluxio.proxy.exchange import Exchange, last_response
from pyalluxio.proxy.receive_buffer import NARROW_BYTES, ReceiveBuffer, SmallSegments
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.refused import RefusedConnection
from pyalluxio.proxy.s3 import documents
from pyalluxio.proxy.slow_readers import PatientProtocol
from pyalluxio.proxy.spreading import Inbox
from pyalluxio.wire.auth.tls import Tls, server_context
from pyalluxio.wire.server import open_files
from pyalluxio.wire.server.listener import Listener, Slot

log = logging.getLogger(__name__)

UNREAD_BYTES_MAX = 256 << 10
HEAD_BYTES_MAX = 64 << 10
CONNECTIONS_MAX = 4096  # of one process; further ones get 503
# Connections that are held beyond those, in order to send them the 503.
EXTRA_CONNECTIONS = 1024
DESCRIPTORS_SHARE = 1 / 2  # the rest is for connections to workers, and their files
# Clients keep idle connections for up to a minute, and fail if the server closes one just as they use it.
IDLE_S = 120
STOP_GRACE_S = 20


class Server:
    """The server of one of the proxy's processes. It serves on the running event loop until `close`."""

    def __init__(
        self,
        answer: Callable[[Exchange], Awaitable[None]],
        listening: socket.socket,
        tls: Tls | None,
        inbox: Inbox | None = None,
    ) -> None:
        """inbox  brings the connections, if another process accepts them"""
        self.answer = answer
        self.connections: dict[_Connection, asyncio.Task[None]] = {}
        self.is_stopping = False
        self.segments = SmallSegments(listening) if inbox is None else inbox.segments
        self._listening = listening
        self._inbox = inbox
        self._listener = Listener(
            [listening] if inbox is None else [],
            partial(_Connection, self),
            connections_max=min(CONNECTIONS_MAX + EXTRA_CONNECTIONS, open_files.share(DESCRIPTORS_SHARE)),
            idle_s=IDLE_S,
            tls=None if tls is None else server_context(tls),
            refusing=_refused,
        )
        if inbox is not None:
            self.segments.lift_when_due()
            asyncio.get_running_loop().add_reader(inbox.end.fileno(), self._take_connections, inbox)

    def _take_connections(self, inbox: Inbox) -> None:
        for connection in inbox.connections():
            self._listener.admit(connection)

    async def close(self) -> None:
        """Stop serving; requests in progress get STOP_GRACE_S more."""
        self.is_stopping = True
        self._listener.close()
        if self._inbox is not None:
            asyncio.get_running_loop().remove_reader(self._inbox.end.fileno())
            self._inbox.end.close()
            self._listening.close()
        for connection in self.connections:
            connection.close_after_response()
        if self.connections:
            await asyncio.wait(self.connections.values(), timeout=STOP_GRACE_S)
        if unfinished := [task for task in self.connections.values() if task.cancel()]:
            await asyncio.wait(unfinished, timeout=STOP_GRACE_S / 4)


def _refused(slot: Slot, why: str) -> RefusedConnection:
    """S3 clients show a reason only if it is in the document of an error."""
    document = documents.DECLARATION + documents.of_refusal(Refusal("AccessDenied", why), "", "")
    return RefusedConnection(slot, document.decode())


class _Connection(PatientProtocol):
    """Turns bytes into exchanges, and is their `Line`."""

    def __init__(self, server: Server, slot: Slot) -> None:
        self.loop = asyncio.get_running_loop()
        self._server = server
        self._slot = slot
        self._parser: Any = httptools.HttpRequestParser(self)
        self._url = b""
        self._headers: dict[str, str] = {}
        self._held_bytes = 0  # since the parser last passed something on: it keeps heads and trailers in memory
        self._exchanges: deque[Exchange] = deque()  # the first is being answered, and the last gets the body
        self._waiters: list[asyncio.Future[None]] = []
        self._is_read_paused = False
        self.lost: asyncio.Future[None] = self.loop.create_future()

    # --- answering --------------------------------------------------------------------------------------------------

    async def _serve(self) -> None:
        server, exchanges = self._server, self._exchanges
        try:
            while not self.lost.done():
                if not exchanges or self.transport.is_closing():
                    await self.next_event()
                    continue
                if len(server.connections) >= CONNECTIONS_MAX:
                    self._refuse(503, f"This process has {CONNECTIONS_MAX} connections, the most it serves: try again.")
                    continue
                exchange = exchanges[0]
                await server.answer(exchange)
                exchanges.popleft()
                if not (exchange.is_complete and exchange.keeps_alive):
                    self.transport.close()
                if self._is_read_paused:
                    self.regulate_reading()
                if exchanges:
                    await asyncio.sleep(0)  # a client that sends many requests at once must not delay other clients
                elif not (self.is_encrypted and self.progress()[1]):  # without TLS, the kernel has all of the response
                    self._slot.idle()
        except Exception:
            log.exception("The connection of %s failed because of a bug", self.client)
        finally:
            del server.connections[self]
            if not self.lost.done():
                self.transport.abort()

    def close_after_response(self) -> None:
        if self._exchanges:
            self._exchanges[0].keeps_alive = False
        else:
            self.transport.close()

    def _refuse(self, status: int, sentence: str) -> None:
        if not self.transport.is_closing():
            if not (self._exchanges and self._exchanges[0].has_answered):
                self.transport.write(last_response(status, sentence))
            self.transport.close()

    def next_event(self) -> asyncio.Future[None]:
        waiter = self.loop.create_future()
        self._waiters.append(waiter)
        return waiter

    def _wake(self) -> None:
        while self._waiters:
            if not (waiter := self._waiters.pop()).done():
                waiter.set_result(None)

    def regulate_reading(self) -> None:
        exchanges = self._exchanges
        unread_bytes_max = NARROW_BYTES if self.receive_buffer.is_narrow else UNREAD_BYTES_MAX
        is_full = len(exchanges) > 1 or (bool(exchanges) and exchanges[0].unread_bytes > unread_bytes_max)
        if is_full != self._is_read_paused and not self.transport.is_closing():
            self._is_read_paused = is_full
            (self.transport.pause_reading if is_full else self.transport.resume_reading)()

    # --- called by the event loop -----------------------------------------------------------------------------------

    def connection_made(self, transport: Any) -> None:
        self.transport = transport
        self.client = transport.get_extra_info("peername")
        self.certificate = transport.get_extra_info("peercert") or None
        self.receive_buffer = ReceiveBuffer(transport.get_extra_info("socket"), self._server.segments)
        super().connection_made(transport)
        # Writing is paused while the transport holds a single byte. With TLS it pauses at the limit, not above it.
        transport.set_write_buffer_limits(high=int(self.is_encrypted), low=0)
        self._server.connections[self] = self.loop.create_task(self._serve(), name="http-connection")
        self._slot.attach(transport.abort)
        if self._server.is_stopping:
            self.transport.close()

    def connection_lost(self, exc: Exception | None) -> None:
        self._slot.release()
        self.receive_buffer.close()
        super().connection_lost(exc)
        self._parser = None
        if not self.lost.done():
            self.lost.set_result(None)
        self.transport.close()  # with TLS, only this makes `is_closing` true
        self._wake()

    def data_received(self, data: bytes) -> None:
        self._held_bytes += len(data)
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserUpgrade:
            # The request is answered in HTTP/1.1. The parser would take its body for the next request.
            if self._exchanges and self._exchanges[-1].content_length != 0:
                self._exchanges[-1].keeps_alive = False
        except httptools.HttpParserError:
            # What follows the last request of a connection is ignored.
            if not any(each.has_arrived and not each.keeps_alive for each in self._exchanges):
                self._refuse(400, "Invalid HTTP request received.")
        if self._held_bytes > HEAD_BYTES_MAX:
            self._refuse(400, f"The headers of a request may have {HEAD_BYTES_MAX} bytes.")
        self._wake()

    def resume_writing(self) -> None:
        super().resume_writing()
        self._wake()

    def on_look(self, is_waiting: bool) -> None:
        if is_waiting:
            self._slot.busy()
        elif not self._exchanges:
            self._slot.idle()

    # --- called by the parser ---------------------------------------------------------------------------------------

    def on_url(self, part: bytes) -> None:
        self._url += part

    def on_header(self, raw_name: bytes, raw_value: bytes) -> None:
        headers, name = self._headers, raw_name.decode().lower()
        value = raw_value.decode("latin-1").strip(" \t")
        headers[name] = f"{headers[name]},{value}" if name in headers else value

    def on_headers_complete(self) -> None:
        parser, headers, target = self._parser, self._headers, self._url.decode("latin-1")
        if target[0] != "/" or "#" in target or not target.isascii():
            url = httptools.parse_url(self._url)
            target = f"{url.path.decode('ascii')}?{(url.query or b'').decode('latin-1')}"
        path, _, query = target.partition("?")
        exchange = Exchange(self, parser.get_method().decode(), path, query, headers)
        if not parser.should_keep_alive() or ("connection" in headers and parser.get_http_version() == "1.0"):
            exchange.keeps_alive = False
        self._url, self._headers, self._held_bytes = b"", {}, 0
        self._exchanges.append(exchange)
        self._slot.busy()
        if len(self._exchanges) > 1:
            self.regulate_reading()

    def on_body(self, data: bytes) -> None:
        self._held_bytes = 0
        if self._exchanges:  # otherwise the request has been answered without it
            self._exchanges[-1].add_to_body(data)
            self.regulate_reading()

    def on_message_complete(self) -> None:
        self._headers.clear()  # trailers are headers of neither this request nor the next
        if self._exchanges:
            self._exchanges[-1].has_arrived = True
