"""Lets a task wait for a socket that it reads itself, and that other threads use at other times.

Adding a socket to the event loop and setting a timer would take as long as the rest of a hit. So both stay from one
wait to the next, and end only when they fire while no task waits.
"""

from __future__ import annotations

import asyncio
import math
import os
import socket
from contextlib import suppress
from typing import Any


async def connect(connection: socket.socket, address: Any) -> None:
    """Connect a socket that does not block to a numeric address; the caller sets a deadline. Raises OSError.

    uvloop's `sock_connect` would resolve it again, in threads whose absence crashes a forked child when it exits.
    """
    loop, has_ended = asyncio.get_running_loop(), asyncio.Event()
    with suppress(BlockingIOError):
        connection.connect(address)
    loop.add_writer(connection.fileno(), has_ended.set)
    try:
        await has_ended.wait()
    finally:
        loop.remove_writer(connection.fileno())
    if number := connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
        raise OSError(number, os.strerror(number))


class SocketWaits:
    """The waits for one socket, one at a time. Each returns whether the socket was ready in time."""

    is_watching = False
    _ready: asyncio.Future[bool] | None = None
    _timer: asyncio.TimerHandle | None = None
    _deadline_s = _timer_at_s = math.inf

    def __init__(self, loop: asyncio.AbstractEventLoop, connection: socket.socket) -> None:
        self.connection = connection  # so the garbage collector does not close it while the loop watches it
        self._loop = loop
        self._descriptor = connection.fileno()
        self._process_id = os.getpid()

    def readable(self, timeout_s: float) -> asyncio.Future[bool]:
        if not self.is_watching:
            self.is_watching = True
            self._loop.add_reader(self._descriptor, self._wake)
        return self._until_woken(timeout_s)

    async def writable(self, timeout_s: float) -> bool:
        """A broken connection ends this wait, too. Unread bytes do not, or the sender would spin until it has room."""
        self._stop_unless_awaited()
        self._loop.add_writer(self._descriptor, self._wake)
        try:
            return await self._until_woken(timeout_s)
        finally:
            self._loop.remove_writer(self._descriptor)
            self._set_timer(math.inf)

    def _until_woken(self, timeout_s: float) -> asyncio.Future[bool]:
        ready = self._ready = self._loop.create_future()
        self._deadline_s = self._loop.time() + timeout_s
        if self._deadline_s < self._timer_at_s:
            self._set_timer(self._deadline_s)
        return ready

    def leave_to_thread(self) -> None:
        """Keep the replies that another thread waits for from waking the loop."""
        with suppress(RuntimeError):  # it is closed
            self._loop.call_soon_threadsafe(self._stop_unless_awaited)

    def close(self) -> None:
        """Close the socket once the loop has forgotten its descriptor, whose number is used again; any thread."""
        if self.is_watching and self._process_id == os.getpid() and not self._loop.is_closed():
            if asyncio._get_running_loop() is not self._loop:
                with suppress(RuntimeError):
                    self._loop.call_soon_threadsafe(self.close)
                    return
            self._ready = None
            self._stop_unless_awaited()
        self.connection.close()

    def _wake(self) -> None:
        if self._ready is not None and not self._ready.done():
            self._ready.set_result(True)
        else:
            self._stop_unless_awaited()

    def _stop_unless_awaited(self) -> None:
        if self.is_watching and (self._ready is None or self._ready.done()):
            self._loop.remove_reader(self._descriptor)
            self.is_watching = False
            self._set_timer(math.inf)

    def _set_timer(self, at_s: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer_at_s = at_s
        self._timer = None if at_s == math.inf else self._loop.call_at(at_s, self._expire)

    def _expire(self) -> None:
        ready, at_s = self._ready, self._timer_at_s
        self._timer, self._timer_at_s = None, math.inf
        if ready is None or ready.done():
            return
        if self._deadline_s > at_s:
            self._set_timer(self._deadline_s)
        else:
            ready.set_result(False)
