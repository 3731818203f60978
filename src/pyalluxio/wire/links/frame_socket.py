"""Both ends of a direct link: they send frames in few system calls, encrypt them, and notice a dead host."""

from __future__ import annotations

import asyncio
import socket

from pyalluxio.wire.links.encryption import RECORD_BYTES, TlsSession

GATHERED_BYTES_MAX = 256 << 10
_INT32_MAX = 2**31 - 1
_KEEPALIVE_S_MAX = 32_767  # of Linux


class FrameSocket:
    """One connection. With TLS its owner sets `session` before the first frame; frames wait for the handshake."""

    def __init__(self, transport: asyncio.Transport, keepalive_time_ms: int, keepalive_timeout_ms: int) -> None:
        """An idle connection is probed after `keepalive_time_ms`, and ends after `keepalive_timeout_ms` of silence."""
        self.transport = transport
        self.session: TlsSession | None = None
        self._loop = asyncio.get_running_loop()
        self._unsent: list[bytes] = []
        self._unsent_bytes = 0
        connection = transport.get_extra_info("socket")
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in (
            ("TCP_KEEPIDLE", min(max(1, keepalive_time_ms // 1000), _KEEPALIVE_S_MAX)),
            ("TCP_KEEPINTVL", min(max(1, keepalive_timeout_ms // 3000), _KEEPALIVE_S_MAX)),
            ("TCP_USER_TIMEOUT", min(keepalive_timeout_ms, _INT32_MAX)),
        ):
            if hasattr(socket, name):  # clients also run on macOS
                connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)

    def send(self, frame: bytes, *, more_may_follow: bool, within_s: float = 0.0) -> None:
        """Send a frame at once, or together with the others of this step of the event loop, or of `within_s`."""
        self._unsent.append(frame)
        self._unsent_bytes += len(frame)
        if not more_may_follow or self._unsent_bytes >= GATHERED_BYTES_MAX:
            self.flush()
        elif len(self._unsent) == 1 and within_s:
            self._loop.call_later(within_s, self.flush)
        elif len(self._unsent) == 1:
            self._loop.call_soon(self.flush)

    def flush(self) -> None:
        unsent, session = self._unsent, self.session
        if session is None or session.is_established:
            self._unsent, self._unsent_bytes = [], 0
        if session is not None:
            if unsent and session.is_established:
                session.encrypt(unsent)
            unsent = session.take_output()
        if unsent and not self.transport.is_closing():
            self.transport.write(b"".join(unsent))

    def decrypt(self, data: bytes) -> bytes:
        """Return the plain bytes that `data` completes, and answer the handshake. Raises ssl.SSLError."""
        session = self.session
        assert session is not None, "the owner has set it"
        plain = session.decrypt(memoryview(data), memoryview(bytearray(len(data) + RECORD_BYTES)))
        self.flush()
        if session.has_ended:
            self.transport.abort()
        return bytes(plain)
