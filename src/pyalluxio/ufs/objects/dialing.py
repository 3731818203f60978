"""Connects to a host that has several addresses, of which some may be dead.

Python, urllib3 and uvloop try one address after the other, so a dead one costs every new connection its whole timeout.
Here the next address is tried beside the first after a short delay, and the first connection wins.

Source:   RFC 8305 (Happy Eyeballs), section 5
"""

from __future__ import annotations

import errno
import os
import selectors
import socket
import time
from collections import deque
from typing import Any

from pyalluxio.runtime.portable import reset_on_close
from pyalluxio.ufs.objects.dead_connections import end_when_silent

NEXT_ADDRESS_AFTER_S = 0.25


def dial(host: str, port: int, timeout_s: float) -> socket.socket:
    """Return a connected, non-blocking socket; blocks. Raises TimeoutError, or the OSError of the last address."""
    untried = deque(socket.getaddrinfo(host.strip("[]"), port, type=socket.SOCK_STREAM))
    failure, deadline_s = OSError(f"{host} has no address"), 0.0
    with selectors.DefaultSelector() as pending:
        try:
            while untried or pending.get_map():
                try:
                    if untried:
                        family, _, _, _, address = untried.popleft()
                        _begin(pending, family, address)
                        deadline_s = time.monotonic() + timeout_s
                    if ended := pending.select(NEXT_ADDRESS_AFTER_S if untried else deadline_s - time.monotonic()):
                        return _connected(pending.unregister(ended[0][0].fileobj).data)
                except OSError as error:
                    failure = error
                    continue
                if not untried:
                    raise TimeoutError(f"{host} has accepted no connection within {timeout_s:g} s")
        finally:
            for key in pending.get_map().values():
                key.data.close()
    raise failure


def _begin(pending: selectors.BaseSelector, family: int, address: Any) -> None:
    connection = socket.socket(family, socket.SOCK_STREAM)
    connection.setblocking(False)
    if (code := connection.connect_ex(address)) not in (0, errno.EINPROGRESS, errno.EWOULDBLOCK):
        connection.close()
        raise OSError(code, os.strerror(code))
    pending.register(connection, selectors.EVENT_WRITE, connection)


def _connected(connection: socket.socket) -> socket.socket:
    if code := connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
        connection.close()
        raise OSError(code, os.strerror(code))
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    end_when_silent(connection)
    reset_on_close(connection)  # rule 4 of `dead_connections.py`
    return connection
