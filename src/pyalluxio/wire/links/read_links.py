"""The read links of one login at one worker: as many as it has reads at a time.

Rule 1: a reader owns the link that it has popped from `idle`. That is atomic, so threads need no lock.
Rule 2: a read without a link uses gRPC. If a firewall blocks the port, only the first reads wait, and briefly: later
        attempts run in the background.
Rule 3: links end with their login, and when they are not used. They take at most a quarter of a process's descriptors.
Rule 4: a forked child closes its copies, so that it neither uses the links of its parent nor keeps them open.
Rule 5: streaming calls keep their links for long, so they take at most half of them. They fail soon after their login,
        whose keepalive notices a worker that hangs.
Rule 6: call links are a pool of their own. A call waits for a slow handshake, since gRPC may reach the main process.
Rule 7: an encrypted link to this host is replaced by a Unix socket (`local_socket.py`).
"""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import socket
import weakref
from collections.abc import Callable
from contextlib import nullcontext, suppress
from contextvars import Context
from typing import Any

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.runtime.portable import IS_LINUX, at_fork
from pyalluxio.wire.auth.tls import Tls, files_of
from pyalluxio.wire.blocks.read_frames import CALL_PREFACE, PREFACE
from pyalluxio.wire.gen import sasl_pb2
from pyalluxio.wire.links import local_socket
from pyalluxio.wire.links.direct_link import LAST_CALLS_S
from pyalluxio.wire.links.read_link import ReadLink, close_all
from pyalluxio.wire.links.socket_waits import connect
from pyalluxio.wire.threads import in_thread

log = logging.getLogger(__name__)

OPEN_WAIT_S, OPEN_TIMEOUT_S = 0.5, 3.0
# After a failure. The pause doubles: a worker may only have been busy, whereas a firewall stays.
OPEN_AGAIN_AFTER_S, OPEN_AGAIN_AFTER_MAX_S = 1.0, 60.0
# A burst of reads mostly gets links that others have released meanwhile, which saves handshakes.
OPENING_MAX = 4
IDLE_S = 60.0
LINKS_MAX = 4096
# A link may be quiet for long while its worker waits for a bucket. Keepalive finds out if the worker's host has
# restarted meanwhile. Silence ends a link only after 22 minutes, since its owner decides how long to wait for that.
_KEEPALIVE = {"TCP_KEEPIDLE": 60, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 127}

_ALL: set[weakref.ref[ReadLink]] = set()  # of this process


def _links_max() -> int:
    return min(LINKS_MAX, os.sysconf("SC_OPEN_MAX") // 4)


def _all_links() -> list[ReadLink]:
    return [link for each in list(_ALL) if (link := each()) is not None]


def _close_inherited() -> None:
    for link in _all_links():
        link.close()
    _ALL.clear()


at_fork(after_in_child=_close_inherited)


class ReadLinks:
    """The offer of the worker at `address` ("host:port"). Only `idle` may be used outside the event loop."""

    def __init__(
        self,
        address: str,
        port: int,
        greeting: bytes,
        tls: Tls | None,
        *,
        for_calls: bool = False,
        local_sockets: bool = True,
        on_blocked: Callable[[str], None] | None = None,
    ) -> None:
        """on_blocked  gets the address whenever links have failed twice in a row, unless one has ever worked"""
        self._on_blocked = on_blocked
        self.idle: list[ReadLink] = []  # the latest last
        self._address = address
        self._port = port
        self._greeting = greeting
        self._tls = tls
        self._for_calls = for_calls
        self._may_move = IS_LINUX and local_sockets and tls is not None
        self._loop = asyncio.get_running_loop()
        self._process_id = os.getpid()
        self._links: weakref.WeakSet[ReadLink] = weakref.WeakSet()
        self._places: list[Any] = []  # of `getaddrinfo`
        self._turns = asyncio.Semaphore(OPENING_MAX)
        self._opening = BackgroundTasks()
        self._pause_s = self._open_at_s = 0.0  # both 0 unless the last attempt has failed, or is slow
        self._idle_check: asyncio.TimerHandle | None = None
        self._is_ended = False

    @property
    def has_calls(self) -> bool:
        return any(link.has_call for link in self._links)

    async def take(self, *, is_patient: bool = False) -> ReadLink | None:
        """Return an idle link, or a new one; None if the read has to use gRPC. is_patient  as a call, see rule 6"""
        with suppress(IndexError):
            return self.idle.pop()
        async with self._turns:
            while True:  # another reader may take the new link first
                with suppress(IndexError):
                    return self.idle.pop()
                if not self._may_open():
                    return None
                task = self._opening.start(self._open(), "read-link", Context())
                if self._open_at_s or not await self._ends_in_time(task, is_patient or self._for_calls):
                    self._open_at_s = self._loop.time() + OPEN_TIMEOUT_S

    async def _ends_in_time(self, opening: asyncio.Task[None], is_patient: bool) -> bool:
        await asyncio.wait([opening], timeout=OPEN_WAIT_S)
        if is_patient and self._places and not opening.done():  # it has connected, so there is no firewall
            await asyncio.wait([opening], timeout=OPEN_TIMEOUT_S)
        return opening.done()

    async def take_for_call(self) -> ReadLink | None:
        """Like `take`, for a streaming call."""
        calls_max = _links_max() // 2
        is_full = len(_ALL) >= calls_max and sum(link.has_call for link in _all_links()) >= calls_max
        return None if is_full else await self.take()

    def _may_open(self) -> bool:
        if self._is_ended or self._loop.time() < self._open_at_s:
            return False
        may_signal = self._tls is not None or not hasattr(socket, "MSG_NOSIGNAL")
        if may_signal and signal.getsignal(signal.SIGPIPE) == signal.SIG_DFL:  # the program would end with its worker
            return False
        if len(_ALL) < _links_max():
            return True
        with suppress(IndexError):
            max((link.idle or [] for link in _all_links()), key=len, default=[]).pop(0).close()
            return True
        return False

    async def _open(self) -> None:
        host, link = self._address.rpartition(":")[0].strip("[]"), None
        try:
            async with asyncio.timeout(OPEN_TIMEOUT_S):
                link = self._new_link(connection := await self._connect(host))
                context = None if self._tls is None else files_of(self._tls).read().client
                preface = CALL_PREFACE if self._for_calls else PREFACE
                with local_socket.invite(connection) if self._may_move else nullcontext() as invitation:
                    # Serialized messages are merged by joining them.
                    key = sasl_pb2.SaslMessage(localKey=invitation.key).SerializeToString() if invitation else b""
                    await link.greet(preface, self._greeting + key, context, host.removesuffix("."))
                    if invitation and link.text == local_socket.MOVED:
                        link.close()
                        link = self._new_link(invitation.accept())
                        await link.greet(b"", self._greeting, None, "")
            link.release()
            link, self._pause_s, self._open_at_s = None, 0.0, 0.0
            self._on_blocked = None  # later failures mean that the worker's host is down
            if self._idle_check is None:
                self._close_unused()
        except Exception as error:  # without a pause, `take` would try again for ever
            if not self._pause_s:
                text = "%s %s use gRPC, which is slower: cannot use its port %d (%s)."
                what = "Writes to" if self._for_calls else "Reads from"
                log.info(text, what, self._address, self._port, str(error) or "no answer")
            elif self._on_blocked is not None and (link is None or not isinstance(error, TimeoutError)):
                self._on_blocked(self._address)  # a worker that accepts and stays silent is only busy
            self._pause_s = min(max(OPEN_AGAIN_AFTER_S, 2 * self._pause_s), OPEN_AGAIN_AFTER_MAX_S)
            self._open_at_s, self._places = self._loop.time() + self._pause_s, []
        finally:
            if link is not None:
                link.close()

    def _new_link(self, connection: socket.socket) -> ReadLink:
        link = ReadLink(self._address, connection, self.idle)
        link.timeout_s = OPEN_TIMEOUT_S
        _ALL.add(weakref.ref(link, _ALL.discard))
        self._links.add(link)
        return link

    async def _connect(self, host: str) -> socket.socket:
        # Not by the loop: uvloop would start threads whose absence crashes a forked child when it exits.
        places = self._places or await in_thread(socket.getaddrinfo, host, self._port, 0, socket.SOCK_STREAM)
        for place in places[:-1]:
            with suppress(OSError):
                return await self._connect_to(place)
        return await self._connect_to(places[-1])

    async def _connect_to(self, place: Any) -> socket.socket:
        connection = socket.socket(place[0])
        try:
            connection.setblocking(False)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for name, value in _KEEPALIVE.items():
                if hasattr(socket, name):
                    connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
            await connect(connection, place[-1])
        except BaseException:
            connection.close()
            raise
        self._places = [place]
        return connection

    def _close_unused(self) -> None:
        for link in list(self.idle):
            was_used, link.was_used = link.was_used, False
            if not was_used:
                with suppress(ValueError):  # it has just been taken
                    self.idle.remove(link)
                    link.close()
        self._idle_check = self._loop.call_later(IDLE_S, self._close_unused) if self._links else None

    def end_soon(self) -> None:
        """Like `end`, for finalizers: they run on any thread, in forked children, and after the loop was closed."""
        self._is_ended = True
        close_all(self.idle)
        if self._process_id == os.getpid():
            with suppress(RuntimeError):
                self._loop.call_soon_threadsafe(self.end)

    def end(self, *, interrupts: bool = False) -> None:
        """Take no further reads. Those in progress fail with `interrupts`, and else end as their worker decides."""
        self._is_ended = True
        for link in list(self._links):
            link.idle = None
            if interrupts:
                link.interrupt()
            elif link.has_call and not self._loop.is_closed():
                self._loop.call_later(LAST_CALLS_S, link.interrupt)
        close_all(self.idle)
        if not self._loop.is_closed():
            self._opening.cancel()
            if self._idle_check is not None:
                self._idle_check.cancel()
