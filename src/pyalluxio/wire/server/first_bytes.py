"""Tells links from gRPC on one port, so that a firewall needs no rule for a second one.

In both protocols the client speaks first. Its first bytes are only peeked at, so the socket can be passed on as it is,
also to another process. After that, sharing the port costs nothing.

    FF FF FF FF   the preface of a link, which comes before TLS
    all else      HTTP/2 ("PRI ") or TLS (16 03 01)
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable

TIMEOUT_S = 20.0

# Gets the connection of a link, and has to close it.
TakeLink = Callable[[socket.socket], None]


async def is_link(connection: socket.socket) -> bool:
    """Wait for the first bytes of a new connection, and return whether they begin a link. Raises OSError."""
    loop, has_bytes = asyncio.get_running_loop(), asyncio.Event()
    connection.setblocking(False)
    loop.add_reader(connection.fileno(), has_bytes.set)
    try:
        async with asyncio.timeout(TIMEOUT_S):
            await has_bytes.wait()
    finally:
        loop.remove_reader(connection.fileno())
    return connection.recv(1, socket.MSG_PEEK) == b"\xff"
