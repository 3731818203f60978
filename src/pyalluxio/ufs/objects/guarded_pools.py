"""Gives the connections of urllib3, and so of botocore, the rules of `dead_connections.py` and `dialing.py`.

By itself, urllib3 never expires a connection, and sends each piece of a body under the timeout for connecting. Under
TLS it also misses the reply of a service that refuses a request before it has read the body.
"""

from __future__ import annotations

import errno
import io
import socket
import ssl
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from pyalluxio.runtime.portable import IS_LINUX
from pyalluxio.ufs.objects.dead_connections import LOOK_EVERY_S, SILENT_S, Progress, idle_max_s
from pyalluxio.ufs.objects.dialing import dial
from pyalluxio.ufs.objects.request_threads import is_head_start, stop_if_cancelled

_SENT_BYTES = 1 << 20  # at a time
_TUNNELED_BYTES = 16 << 10
# The kernel would take megabytes of a head start at once, which would then count as sent.
_PACED_UNSENT_BYTES = 64 << 10
_TCP_NOTSENT_LOWAT = 25  # Linux's; some builds of Python lack the name


def guarded_pools(pool_classes: dict[str, Any], read_timeout_s: float) -> dict[str, Any]:
    """Return subclasses of urllib3's pools, by scheme."""
    return {scheme: _guarded(base, read_timeout_s) for scheme, base in pool_classes.items()}


def _guarded(base: Any, read_timeout_s: float) -> Any:
    from urllib3.exceptions import NewConnectionError

    idle_s = idle_max_s(read_timeout_s)

    class Connection(base.ConnectionCls):  # type: ignore[misc]
        expires_at_s = float("inf")
        sock: Any

        def _new_conn(self) -> socket.socket:
            try:
                opened = dial(self._dns_host, self.port, self.timeout)
            except (OSError, UnicodeError) as error:
                raise NewConnectionError(self, f"Failed to establish a new connection: {error}") from error
            opened.settimeout(min(SILENT_S, max(self.timeout, read_timeout_s)))  # a handshake takes several round trips
            return opened

        def connect(self) -> None:
            super().connect()
            self.sock = _WatchedSocket(self.sock, read_timeout_s)

    class Pool(base):  # type: ignore[misc]
        ConnectionCls = Connection
        _sweep_at_s = 0.0

        def _get_conn(self, timeout: float | None = None) -> Any:
            connection = super()._get_conn(timeout)
            if time.monotonic() < connection.expires_at_s:
                return connection
            connection.close()
            return self._new_conn()

        def _put_conn(self, conn: Connection | None) -> None:
            if conn is not None:
                conn.expires_at_s = time.monotonic() + idle_s
            super()._put_conn(conn)
            self._sweep_later()

        def _sweep_later(self) -> None:
            if time.monotonic() >= self._sweep_at_s:
                self._sweep_at_s = time.monotonic() + idle_s
                timer = threading.Timer(idle_s, self._sweep)
                timer.daemon = True
                with suppress(RuntimeError):  # the program is ending
                    timer.start()

        def _sweep(self) -> None:
            """Close the expired connections. A former leader, for example, would keep them until it leads again."""
            if (idle := self.pool) is None:
                return
            with idle.mutex:
                connected = [each for each in idle.queue if each is not None and each.sock is not None]
                expired = [each for each in connected if time.monotonic() >= each.expires_at_s]
                for connection in expired:
                    connection.close()
            if len(expired) < len(connected):
                self._sweep_later()

    Pool.__name__, Connection.__name__ = base.__name__, base.ConnectionCls.__name__  # error messages show them
    return Pool


class _WatchedSocket:
    """A socket whose calls time out only when its connection has stalled."""

    def __init__(self, connection: Any, send_timeout_s: float) -> None:
        self._connection = connection
        self._timeout_s = self._send_timeout_s = send_timeout_s
        self._sent_bytes = 0  # since the last reply
        self._is_paced = False
        # urllib3's own TLS inside that of a proxy cannot repeat a call that has timed out. It sends small pieces.
        self._is_tunneled = not isinstance(connection, socket.socket)
        connection.settimeout(send_timeout_s if self._is_tunneled else min(LOOK_EVERY_S, send_timeout_s / 2))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._connection, name)

    def settimeout(self, timeout_s: float | None) -> None:
        """Set the timeout for the reply; urllib3 does that after it has sent the request."""
        self._timeout_s = timeout_s or self._send_timeout_s

    def sendall(self, data: bytes | memoryview) -> None:
        self._timeout_s, rest = self._send_timeout_s, memoryview(data)
        if IS_LINUX and self._is_paced != is_head_start.get():
            self._is_paced = is_head_start.get()
            with suppress(OSError, AttributeError):  # a tunnel has no options
                unsent_bytes_max = _PACED_UNSENT_BYTES if self._is_paced else 0  # 0 stands for the system's limit
                self._connection.setsockopt(socket.IPPROTO_TCP, _TCP_NOTSENT_LOWAT, unsent_bytes_max)
        try:
            while rest:
                if self._is_tunneled:
                    count = self._connection.send(rest[:_TUNNELED_BYTES])
                else:
                    count = self._patiently(self._send, rest[:_SENT_BYTES])
                self._sent_bytes += count
                rest = rest[count:]
        except (ssl.SSLEOFError, ssl.SSLZeroReturnError, ssl.SSLSyscallError, ConnectionResetError) as error:
            # Only after this error does every version of urllib3 look for a reply.
            raise BrokenPipeError(errno.EPIPE, "The service has closed the connection") from error

    def _send(self, piece: memoryview) -> int:
        stop_if_cancelled()
        return int(self._connection.send(piece))

    def recv_into(self, buffer: Any) -> int:
        count, self._sent_bytes = self._patiently(self._connection.recv_into, buffer), 0
        return count

    def makefile(self, mode: str, buffering: int | None = None) -> io.IOBase:
        reply = _ReplyFile(self, self._connection.makefile(mode, 0))
        return reply if buffering == 0 else io.BufferedReader(reply)

    def _patiently(self, call: Callable[[Any], int], buffer: Any) -> int:
        progress = Progress(self._connection, self._timeout_s, self._sent_bytes)
        while True:
            try:
                return call(buffer)
            except TimeoutError as error:
                stop_if_cancelled()  # the kernel may still be sending
                if error.errno == errno.ETIMEDOUT or progress.has_stalled():  # the first is the kernel's verdict
                    raise


class _ReplyFile(io.RawIOBase):
    """Reads from a watched socket. It holds `plain`, a file of the socket itself, which keeps that open."""

    def __init__(self, connection: _WatchedSocket, plain: Any) -> None:
        self._connection = connection
        self._plain = plain

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._connection.recv_into(buffer)

    def fileno(self) -> int:
        return int(self._plain.fileno())

    def close(self) -> None:
        super().close()
        self._plain.close()
