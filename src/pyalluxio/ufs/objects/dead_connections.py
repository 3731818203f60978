"""Keeps requests from waiting on connections that have died without a word.

A NAT or a firewall forgets an idle connection and drops its packets, and a change of network does that to all of them.
New connections work, but a request on an old one waits for its read timeout, which is 15 minutes for a copy. Its retry
then takes the next dead connection from the pool. Two rules prevent that, for all libraries:

Rule 1: a connection that has been idle for `IDLE_S` is not used again.
Rule 2: the kernel ends a connection whose peer has acknowledged nothing for `SILENT_S`. A service that is only slow
        still acknowledges. obstore has no option for this, but its HTTP library does the same after 30 s.

So a request loses one such wait at most: by then, the other dead connections have expired.
"""

from __future__ import annotations

import contextlib
import socket
import time
from typing import Any

IDLE_S = 15.0  # Amazon closes an idle connection after about 20 s
SILENT_S = IDLE_S
PROBE_EVERY_S = 3


def idle_max_s(read_timeout_s: float) -> float:
    """Return the time of rule 1. It has also passed when a shorter read timeout has ended a request."""
    return min(IDLE_S, read_timeout_s)


def end_when_silent(connection: socket.socket) -> None:
    """Apply rule 2 to a socket, as far as this system has the options."""
    options = {
        "TCP_KEEPIDLE": PROBE_EVERY_S,
        "TCP_KEEPINTVL": PROBE_EVERY_S,
        "TCP_USER_TIMEOUT": int(SILENT_S * 1000),
    }
    with contextlib.suppress(OSError):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in options.items():
            if hasattr(socket, name):
                connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


def guarded_pools(pool_classes: dict[str, Any], read_timeout_s: float) -> dict[str, Any]:
    """Return subclasses of urllib3's pools, by scheme, that follow both rules. urllib3 never expires a connection."""
    return {scheme: _guarded(base, idle_max_s(read_timeout_s)) for scheme, base in pool_classes.items()}


def _guarded(base: Any, idle_s: float) -> Any:
    class Connection(base.ConnectionCls):  # type: ignore[misc]
        expires_at_s = float("inf")

        def _new_conn(self) -> socket.socket:
            opened: socket.socket = super()._new_conn()
            end_when_silent(opened)
            return opened

    class Pool(base):  # type: ignore[misc]
        ConnectionCls = Connection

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

    Pool.__name__, Connection.__name__ = base.__name__, base.ConnectionCls.__name__  # error messages show them
    return Pool
