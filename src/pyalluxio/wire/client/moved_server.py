"""Notices that a server's name may lead to another address than the one that a gRPC channel remembers.

A pod or container returns under its old name with a new address. gRPC first tries the old address, looks a name up at
most every 30 s, and after failed look-ups only every two minutes. A new channel looks it up at once.

Rule 1: a channel whose connection has ended is replaced before its next call, which has to connect anyway.
Rule 2: a channel that cannot connect is only replaced if the name leads elsewhere now. Until then its calls fail at
        once, while those of a new channel would wait for the connection's timeout.
"""

from __future__ import annotations

import asyncio
import socket
import time
from collections.abc import Callable

from grpc import ChannelConnectivity

LOOK_EVERY_S = 0.25
LOOK_UP_WAIT_S = 0.25


def _addresses_of(host: str) -> list[str]:
    try:
        return [str(found[4][0]) for found in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)]
    except (OSError, UnicodeError):
        return []


class MovedServer:
    """Watches the name of one channel's server."""

    def __init__(
        self,
        address: str,
        resolve: Callable[[str], list[str]] = _addresses_of,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        host = self._host = address.rpartition(":")[0]
        self.can_move = host != "localhost" and ":" not in host and not host.replace(".", "").isdigit()
        self._resolve = resolve
        self._clock = clock
        self._looked_s: float | None = None
        self._look_up: asyncio.Future[list[str]] | None = None
        self._failure = ""

    def failed(self, text: str) -> None:
        """Record gRPC's error of a call that could not connect; it names the address that was tried."""
        self._failure = text

    async def needs_new_channel(self, state: ChannelConnectivity) -> bool:
        """Return whether to replace the channel before a call; waits at most LOOK_UP_WAIT_S for the name service."""
        looked_s, now_s = self._looked_s, self._clock()
        if looked_s is not None and now_s - looked_s < LOOK_EVERY_S:
            return False
        self._looked_s = now_s
        if state is not ChannelConnectivity.TRANSIENT_FAILURE:
            return state is ChannelConnectivity.IDLE and looked_s is not None
        if self._look_up is None:
            try:
                self._look_up = asyncio.get_running_loop().run_in_executor(None, self._resolve, self._host)
            except RuntimeError:  # a client that cleans up while the program exits gets no more threads
                return False
            await asyncio.wait([self._look_up], timeout=LOOK_UP_WAIT_S)
        if self._look_up is None or not self._look_up.done():
            return False  # a later call gets the result
        found, self._look_up = self._look_up.result(), None
        return bool(found) and not any(map(self._was_tried, found))

    def _was_tried(self, address: str) -> bool:
        # As in "ipv4:10.0.0.1:19998" and "ipv6:%5B::1%5D:19998".
        return any(form in self._failure for form in (f":{address}:", f"%5B{address}%5D", f"[{address}]"))
