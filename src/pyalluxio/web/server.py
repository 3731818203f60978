"""An HTTP server inside a process's event loop: the port is bound first, since a worker's is part of its address."""

from __future__ import annotations

import asyncio
import socket
from contextlib import nullcontext
from typing import Any

import uvicorn
from uvicorn.protocols.http.h11_impl import H11Protocol

from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import ConfigurationError
from pyalluxio.proxy.credentials import CERTIFICATE_KEY
from pyalluxio.proxy.refused import RefusedConnection
from pyalluxio.proxy.slow_readers import PatientProtocol
from pyalluxio.web.sources.process_numbers import OF_THIS_PROCESS
from pyalluxio.wire.auth.tls import Tls, server_context
from pyalluxio.wire.server import open_files
from pyalluxio.wire.server.http2.listening import listening_socket, plain_host
from pyalluxio.wire.server.listener import Listener, Slot

BACKLOG = 128
CONNECTIONS_MAX = 1024
DESCRIPTORS_SHARE = 1 / 8
# How long a connection may take to send the head of its next request.
IDLE_S = 30.0
STOP_TIMEOUT_S = 3.0


def bind(host: str, port: int, key: str) -> socket.socket:
    """Return a listening socket; port 0 takes a free one.

    Raises:   ConfigurationError: the address cannot be bound; names the property `key`.
    """
    try:
        listener = listening_socket(host, port, BACKLOG)
    except OSError as error:
        raise ConfigurationError(
            f"Cannot listen on {host}:{port} for web pages: {error.strerror}. Set {key} to another port."
        ) from error
    listener.setblocking(False)
    return listener


class _Connection(PatientProtocol, H11Protocol):
    """A connection that is idle while no request is being answered. h11 limits the size of a request's head.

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
        super().on_response_complete()
        self.on_look(self.progress()[1] > 0)

    def on_look(self, is_waiting: bool) -> None:
        if is_waiting:
            self.slot.busy()
        elif self.cycle is not None and self.cycle.response_complete:  # otherwise a further request has begun
            self.slot.idle()


class _Server(uvicorn.Server):
    """Limits its connections, and leaves signals to its process; setting `is_stopping` stops it."""

    def __init__(self, config: uvicorn.Config, connections_max: int, idle_s: float) -> None:
        super().__init__(config)
        self.capture_signals = nullcontext  # type: ignore[assignment, method-assign]
        self._connections_max = connections_max
        self._idle_s = idle_s
        self.is_stopping = asyncio.Event()

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        assert sockets, "the process binds its ports itself"
        await super().startup([])
        self._listener = Listener(
            sockets,
            self._connection,
            connections_max=self._connections_max,
            idle_s=self._idle_s,
            tls=self.config.ssl,
            refusing=RefusedConnection,
        )

    async def main_loop(self) -> None:
        """Renew the Date header each second. Uvicorn's own loop would wake an idle process ten times as often."""
        while not self.is_stopping.is_set():
            await self.on_tick(0)
            await wait_for_event(self.is_stopping, 1.0)

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        self._listener.close()
        await super().shutdown()

    def _connection(self, slot: Slot) -> asyncio.Protocol:
        protocol_class: Any = self.config.http_protocol_class
        connection: _Connection = protocol_class(
            config=self.config, server_state=self.server_state, app_state=self.lifespan.state
        )
        connection.slot = slot
        return connection


class WebServer:
    """Serve an ASGI application on a bound socket, encrypted if `tls` says how."""

    def __init__(self, application: Any, listener: socket.socket, tls: Tls | None = None) -> None:
        config = uvicorn.Config(
            application,
            http=_Connection,
            ws="none",
            log_config=None,
            access_log=False,
            lifespan="off",
            server_header=False,
            timeout_keep_alive=int(IDLE_S) + 1,  # the listener ends idle connections; the default of 5 s came first
            timeout_graceful_shutdown=int(STOP_TIMEOUT_S),
            ssl_context_factory=None if tls is None else lambda config, default: server_context(tls),
        )
        self._server = _Server(config, min(CONNECTIONS_MAX, open_files.share(DESCRIPTORS_SHARE)), IDLE_S)
        self._listener = listener
        self._task: asyncio.Task[None] | None = None
        self._watching: asyncio.Task[None] | None = None

    @property
    def port(self) -> int:
        return int(self._listener.getsockname()[1])

    def start(self) -> None:
        self._task = asyncio.create_task(self._server.serve(sockets=[self._listener]), name="web-server")
        self._watching = asyncio.create_task(OF_THIS_PROCESS.watch(), name="pauses of the event loop")

    async def stop(self) -> None:
        if self._watching is not None:
            self._watching.cancel()
        self._server.is_stopping.set()
        if self._task is not None:
            done, _ = await asyncio.wait([self._task], timeout=STOP_TIMEOUT_S + 1)
            if not done:
                self._task.cancel()
        self._listener.close()
