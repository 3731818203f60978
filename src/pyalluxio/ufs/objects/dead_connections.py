"""Tells a connection that has died without a word from one that is only slow.

A NAT or a firewall forgets an idle connection and drops its packets, and a change of network does that to all of them.
New connections work, but a request on an old one would wait for its timeout, which is 15 minutes for a copy. On a slow
line, however, a socket can be blocked for minutes while the kernel sends what it has accepted. So no call on a socket
has a time limit. Instead, these rules hold for all connections:

Rule 1: a connection that has been idle for `IDLE_S` is not used again, and is closed soon after.
Rule 2: a connection is dead if its peer has acknowledged nothing for `SILENT_S`. A service that is only slow still
        acknowledges. obstore has no option for this, but its HTTP library does the same after 30 s.
Rule 3: a request has stalled if no byte has moved in either direction for its timeout.
Rule 4: a connection ends with a reset; obstore's do not. After a plain close, the kernel would go on sending a request
        that was given up. It could arrive long after its repetition, and bring back a file that was deleted since.

So a request loses one such wait at most: by then, the other dead connections have expired. TCP_USER_TIMEOUT cannot
enforce rule 2, since it also ends connections whose peer reads slowly.
"""

from __future__ import annotations

import contextlib
import socket
import struct
import time
from typing import Any

from pyalluxio.runtime.portable import IS_LINUX

IDLE_S = 15.0  # Amazon closes an idle connection after about 20 s
SILENT_S = IDLE_S
PROBE_EVERY_S = 3
LOOK_EVERY_S = 1.0
# A proxy or a tunnel acknowledges bytes before it has passed them on. So the timeout of a request grows with its body:
# by itself for each 2 MB, up to what such buffers hold.
_BUFFERED_BYTES, _BUFFERED_BYTES_MAX = 2 << 20, 6 << 20
# Of Linux's tcp_info: unacked, last_ack_recv, bytes_acked, bytes_received.
_TCP_INFO = struct.Struct("=24xI28xI60xQQ")


class Progress:
    """Applies rules 2 and 3 to one wait on a socket; its owner calls `has_stalled` about every `LOOK_EVERY_S`."""

    def __init__(self, connection: Any, timeout_s: float, sent_bytes: int) -> None:
        self._connection = connection
        self._timeout_s = timeout_s * (1 + min(sent_bytes, _BUFFERED_BYTES_MAX) / _BUFFERED_BYTES)
        self._began_s = self._moved_at_s = time.monotonic()
        self._moved_bytes: int | None = None

    def has_stalled(self) -> bool:
        """Without the kernel's counters, this is a plain timeout."""
        now_s, (unacked, last_ack_ms, acked_bytes, received_bytes) = time.monotonic(), self._counters()
        if self._moved_bytes not in (None, acked_bytes + received_bytes):
            self._moved_at_s = now_s
        self._moved_bytes = acked_bytes + received_bytes
        is_dead = unacked > 0 and min(last_ack_ms / 1000, now_s - self._began_s) >= SILENT_S
        return is_dead or now_s - self._moved_at_s >= self._timeout_s

    def _counters(self) -> tuple[int, ...]:
        if IS_LINUX:
            with contextlib.suppress(OSError, AttributeError, struct.error):  # a tunnel has no options
                return _TCP_INFO.unpack(
                    self._connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
                )
        return 0, 0, 0, 0


def idle_max_s(read_timeout_s: float) -> float:
    """Return the time of rule 1. It has also passed when a shorter read timeout has ended a request."""
    return min(IDLE_S, read_timeout_s)


def end_when_silent(connection: socket.socket) -> None:
    """Let the kernel apply rule 2 while a socket has nothing to send, as far as this system has the options."""
    options = {
        "TCP_KEEPIDLE": PROBE_EVERY_S,
        "TCP_KEEPINTVL": PROBE_EVERY_S,
        "TCP_KEEPCNT": int(SILENT_S) // PROBE_EVERY_S - 1,
    }
    with contextlib.suppress(OSError):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in options.items():
            if hasattr(socket, name):
                connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
