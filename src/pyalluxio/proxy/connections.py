"""uvicorn's HTTP server with the fast parser, and the limits that it lacks: the size and time of a request's head."""

from __future__ import annotations

import asyncio
from contextlib import nullcontext
from typing import Any

import uvicorn
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from pyalluxio.proxy.exchange import SILENT_S
from pyalluxio.wire.tls import Tls, server_context

HEAD_BYTES_MAX = 64 << 10
CONNECTIONS_MAX = 4096  # of one process; further ones get 503
# Clients keep idle connections for up to a minute, and fail if the server closes one just as they use it.
IDLE_S = 120
STOP_GRACE_S = 20


class _Connection(HttpToolsProtocol):
    _head_bytes: int | None = 0  # of the current request, in reads that did not complete it; None within a body
    _deadline: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._expect_head()

    def connection_lost(self, exc: Exception | None) -> None:
        self._cancel_deadline()
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        began_in_head = self._head_bytes is not None
        self._has_head = False
        super().data_received(data)
        if began_in_head and not self._has_head and self._head_bytes is not None:
            self._head_bytes += len(data)
            if self._head_bytes > HEAD_BYTES_MAX and not self.transport.is_closing():
                self.send_400_response(f"The head of a request may have {HEAD_BYTES_MAX} bytes.")
            elif self._deadline is None:
                self._expect_head()
        elif self.cycle is not None and self.cycle.response_complete:
            self._cancel_deadline()
            self._expect_head()  # after the rest of a body that was refused

    def on_headers_complete(self) -> None:
        self._head_bytes, self._has_head = None, True
        self._cancel_deadline()
        super().on_headers_complete()

    def on_message_complete(self) -> None:
        self._head_bytes = 0
        super().on_message_complete()

    def _expect_head(self) -> None:
        self._deadline = self.loop.call_later(max(SILENT_S, IDLE_S), self.transport.abort)

    def _cancel_deadline(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()
            self._deadline = None


def server_of(application: Any, tls: Tls | None) -> uvicorn.Server:
    """Return a server that leaves signals to its process; setting `should_exit` stops it."""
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
    server = uvicorn.Server(config)
    server.capture_signals = nullcontext  # type: ignore[assignment, method-assign]
    return server
