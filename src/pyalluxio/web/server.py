"""An HTTP server inside a process's event loop: the port is bound first, since a worker's is part of its address."""

from __future__ import annotations

import asyncio
import socket
from typing import Any

import uvicorn
from uvicorn.protocols.http.h11_impl import H11Protocol

from pyalluxio.errors import ConfigurationError
from pyalluxio.proxy.connections import CountedConnection, HttpServer
from pyalluxio.web.sources.process_numbers import OF_THIS_PROCESS
from pyalluxio.wire.auth.tls import Tls, server_context
from pyalluxio.wire.server import open_files
from pyalluxio.wire.server.http2.listening import listening_socket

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


class _Connection(CountedConnection, H11Protocol):
    """h11 limits the size of a request's head itself."""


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
            timeout_graceful_shutdown=int(STOP_TIMEOUT_S),
            ssl_context_factory=None if tls is None else lambda config, default: server_context(tls),
        )
        self._server = HttpServer(config, min(CONNECTIONS_MAX, open_files.share(DESCRIPTORS_SHARE)), IDLE_S)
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
        self._server.should_exit = True
        if self._task is not None:
            done, _ = await asyncio.wait([self._task], timeout=STOP_TIMEOUT_S + 1)
            if not done:
                self._task.cancel()
        self._listener.close()
