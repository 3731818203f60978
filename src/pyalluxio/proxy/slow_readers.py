"""Tells a client that reads slowly from one that has stopped, by what the kernel knows about its connection.

The time that a write waits does not show this. The buffers of the event loop, of TLS and of the kernel hold several
megabytes, so at 30 kB/s a write waits for minutes, and a response is still on its way long after its last write.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import struct
from contextlib import suppress
from typing import Any

from pyalluxio.proxy import exchange

log = logging.getLogger(__name__)

LOOKS_PER_SILENCE = 4
CLOSE_POLL_S = 0.05
CLOSE_QUIET_POLLS = 3
# Of Linux's struct tcp_info: tcpi_bytes_acked and tcpi_notsent_bytes.
_TCP_INFO = struct.Struct("=120xQ16xI")


class PatientProtocol(asyncio.Protocol):
    """The first base class of a protocol: it ends a connection whose client takes no byte for SILENT_S."""

    loop: asyncio.AbstractEventLoop
    transport: asyncio.Transport
    client: Any
    is_encrypted = False
    is_write_paused = False
    _acked_bytes = 0
    _silent_looks = 0

    def connection_made(self, transport: Any) -> None:
        self._socket = transport.get_extra_info("socket")
        super().connection_made(transport)
        self.is_encrypted = transport.get_extra_info("sslcontext") is not None
        if self.is_encrypted:
            self.transport = _ClosedWhenSent(transport, self)  # type: ignore[assignment]
        self._look_later()

    def connection_lost(self, exc: Exception | None) -> None:
        self._next_look.cancel()
        self._socket = None  # its descriptor may be reused from now on
        super().connection_lost(exc)

    def pause_writing(self) -> None:
        self.is_write_paused = True
        super().pause_writing()

    def resume_writing(self) -> None:
        self.is_write_paused = False
        super().resume_writing()

    def on_look(self, is_waiting: bool) -> None:
        """Called at intervals, with whether a part of a response waits for the client."""

    def progress(self) -> tuple[int, int]:
        """Return how many bytes the client has acknowledged, and how many the kernel has not sent yet.

        The second number is also 0 for a moment when the event loop has yet to refill the kernel's buffer.
        """
        with suppress(OSError, ValueError, struct.error):  # with TLS the socket closes before `connection_lost`
            if self._socket is not None:
                return _TCP_INFO.unpack(self._socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size))
        return 0, 0

    def _look_later(self) -> None:
        self._next_look = self.loop.call_later(exchange.SILENT_S / LOOKS_PER_SILENCE, self._look)

    def _look(self) -> None:
        acked_bytes, unsent_bytes = self.progress()
        is_waiting = unsent_bytes > 0 or self.is_write_paused
        self._silent_looks = self._silent_looks + 1 if is_waiting and acked_bytes == self._acked_bytes else 0
        self._acked_bytes = acked_bytes
        self.on_look(is_waiting)
        if self._silent_looks < LOOKS_PER_SILENCE:
            self._look_later()
            return
        log.info("The client %s took no byte of a response for %g s, and is cut off", self.client, exchange.SILENT_S)
        # uvloop ignores `abort` for a transport that is closing. This makes its waiting write fail instead.
        with suppress(OSError):
            borrowed = socket.socket(fileno=self._socket.fileno())
            try:
                borrowed.shutdown(socket.SHUT_RDWR)
            finally:
                borrowed.detach()
        self.transport.abort()


class _ClosedWhenSent:
    """A transport with TLS. Its own `close` discards what the client has not taken within 30 seconds."""

    def __init__(self, transport: asyncio.Transport, protocol: PatientProtocol) -> None:
        self._transport = transport
        self._protocol = protocol
        self._is_closing = False
        self.writelines = transport.writelines

    def __getattr__(self, name: str) -> Any:
        return getattr(self._transport, name)

    def is_closing(self) -> bool:
        return self._is_closing or self._transport.is_closing()

    def close(self) -> None:
        if not self.is_closing():
            self._is_closing = True
            self._transport.pause_reading()
            self._close_if_sent(0, 0)

    def _close_if_sent(self, acked_before: int, quiet_polls: int) -> None:
        acked_bytes, unsent_bytes = self._protocol.progress()
        quiet_polls = quiet_polls + 1 if (acked_bytes, unsent_bytes) == (acked_before, 0) else 0
        if quiet_polls < CLOSE_QUIET_POLLS:
            self._protocol.loop.call_later(CLOSE_POLL_S, self._close_if_sent, acked_bytes, quiet_polls)
        else:
            self._transport.close()
