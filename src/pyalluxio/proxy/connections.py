"""uvicorn's HTTP server with the limits that it lacks: the number of connections, and the size and time of a head.

The proxy uses it with the fast parser, and the pages of masters and workers with h11.
"""

from __future__ import annotations

import asyncio
import socket
from contextlib import nullcontext
from typing import Any

import uvicorn
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from pyalluxio.proxy.credentials import CERTIFICATE_KEY
from pyalluxio.proxy.slow_readers import PatientProtocol
from pyalluxio.wire.auth.tls import Tls, server_context
from pyalluxio.wire.server import open_files
from pyalluxio.wire.server.http2.listening import plain_host
from pyalluxio.wire.server.listener import Listener, Slot

HEAD_BYTES_MAX = 64 << 10
CONNECTIONS_MAX = 4096  # of one process; further ones get 503
# Connections that are held beyond those, in order to send them the 503.
EXTRA_CONNECTIONS = 1024
DESCRIPTORS_SHARE = 1 / 2  # the rest is for connections to workers, and their files
# Clients keep idle connections for up to a minute, and fail if the server closes one just as they use it.
IDLE_S = 120
STOP_GRACE_S = 20


class CountedConnection(PatientProtocol):
    """A base class, before one of uvicorn's protocols: the connection is idle while no request is being answered.

    The idle time therefore limits how long a request's head may take, and the rest of a body that was refused. It
    does not begin while the end of a response waits for a slow client.
    """

    slot: Slot
    cycle: Any
    app_state: dict[str, Any]  # each request gets a copy as the `state` of its scope

    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        if self.client is not None:
            self.client = plain_host(self.client[0]), self.client[1]
        self.slot.attach(transport.abort)
        if certificate := transport.get_extra_info("peercert"):
            self.app_state = {**self.app_state, CERTIFICATE_KEY: certificate}  # other connections share the old one

    def connection_lost(self, exc: Exception | None) -> None:
        self.slot.release()
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        super().data_received(data)
        if self.cycle is not None and not self.cycle.response_complete:
            self.slot.busy()

    def on_response_complete(self) -> None:
        super().on_response_complete()  # type: ignore[misc]  # uvicorn's protocol has it
        self.on_look(self.progress()[1] > 0)

    def on_look(self, is_waiting: bool) -> None:
        if is_waiting:
            self.slot.busy()
        elif self.cycle is not None and self.cycle.response_complete:  # otherwise a further request has begun
            self.slot.idle()


class HttpServer(uvicorn.Server):
    """Serves a `CountedConnection`, and leaves signals to its process; setting `should_exit` stops it."""

    def __init__(self, config: uvicorn.Config, connections_max: int, idle_s: float) -> None:
        super().__init__(config)
        self.capture_signals = nullcontext  # type: ignore[assignment, method-assign]
        self._connections_max = connections_max
        self._idle_s = idle_s

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        assert sockets, "the process binds its ports itself"
        await super().startup([])
        self._listener = Listener(
            sockets, self._connection, connections_max=self._connections_max, idle_s=self._idle_s, tls=self.config.ssl
        )

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        self._listener.close()
        await super().shutdown()

    def _connection(self, slot: Slot) -> asyncio.Protocol:
        protocol_class: Any = self.config.http_protocol_class
        connection: CountedConnection = protocol_class(
            config=self.config, server_state=self.server_state, app_state=self.lifespan.state
        )
        connection.slot = slot
        return connection


class _Connection(CountedConnection, HttpToolsProtocol):
    _held_bytes = 0  # since the parser last passed something on: it keeps heads and trailers in memory

    def data_received(self, data: bytes) -> None:
        self._held_bytes += len(data)
        super().data_received(data)
        if self._held_bytes > HEAD_BYTES_MAX and not self.transport.is_closing():
            self.send_400_response(f"The headers of a request may have {HEAD_BYTES_MAX} bytes.")

    def on_headers_complete(self) -> None:
        self._held_bytes = 0
        super().on_headers_complete()

    def on_body(self, body: bytes) -> None:
        self._held_bytes = 0
        super().on_body(body)


def server_of(application: Any, tls: Tls | None) -> uvicorn.Server:
    """Return the server of one of the proxy's processes."""
    config = uvicorn.Config(
        application,
        interface="asgi3",
        http=_Connection,
        ws="none",
        lifespan="off",
        log_config=None,
        access_log=False,
        server_header=False,
        proxy_headers=False,
        limit_concurrency=CONNECTIONS_MAX,
        timeout_keep_alive=IDLE_S,
        timeout_graceful_shutdown=STOP_GRACE_S,
        ssl_context_factory=None if tls is None else lambda config, default: server_context(tls),
    )
    return HttpServer(config, min(CONNECTIONS_MAX + EXTRA_CONNECTIONS, open_files.share(DESCRIPTORS_SHARE)), IDLE_S)
