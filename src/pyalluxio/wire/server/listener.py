"""Accepts the connections of a port, and limits how many there are and how long they stay idle.

Rule 1: a port has at most `connections_max` connections, and all ports together leave descriptors for files.
Rule 2: a new connection replaces the one that has been idle longest. It is refused only if all are busy, so silent
        connections cannot lock clients out.
Rule 3: a connection is idle from the start, including its TLS handshake, until its protocol reports it as busy. It is
        closed after `idle_s`.
Rule 4: with fair queueing, a user leaves a quarter of the places that he finds free to other users.
Rule 5: a connection that is not admitted (`admission.py`) never reaches the port's protocol.

The event loop's own servers cannot do this: they accept without a limit, and report a TLS connection only after its
handshake.
"""

from __future__ import annotations

import asyncio
import logging
import math
import select
import socket
import ssl
import weakref
from collections import Counter, OrderedDict
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.wire.server import admission, first_bytes, open_files

log = logging.getLogger(__name__)

BACKLOG: Final = 4096
ACCEPTS_PER_STEP: Final = 32
# The kernel probes a silent connection. A peer that has given it up during a cut of the network then resets it, and a
# paused process is not disturbed. A host that stays away has longer than a paused writer.
PROBE_EVERY_S, PROBES_MAX = 60, 15
TAKEN_PER_FREE_MAX: Final = 3
# Before the next attempt, if not even a refusal is possible for lack of descriptors or memory.
PAUSE_S: Final = 0.1
WARNING_INTERVAL_S: Final = 60.0

_listeners: weakref.WeakSet[Listener] = weakref.WeakSet()


class Slot:
    """One connection's place at its port. Its protocol reports when it is busy or idle, and releases it in the end."""

    __slots__ = ("_listener", "dismiss", "user")

    dismiss: Callable[[], object]

    def __init__(self, listener: Listener) -> None:
        self._listener = listener
        self.user = ""

    def attach(self, dismiss: Callable[[], object]) -> None:
        """Set the function that closes the connection, which is made now. It is called if the place is lost already."""
        self.dismiss = dismiss
        if self not in self._listener.slots:
            dismiss()

    def claim(self, user: str) -> bool:
        """Count the place as that of its first user; return False if he has too many, by rule 4."""
        listener = self._listener
        if self.user or self not in listener.slots:
            return True
        # Those without a user are mostly idle, and give way to a new connection.
        free_count = listener.connections_max - listener.claimed_count
        if listener.by_user[user] >= TAKEN_PER_FREE_MAX * free_count:
            return False
        self.user = user
        listener.by_user[user] += 1
        listener.claimed_count += 1
        return True

    def busy(self) -> None:
        self._listener.idle_since_s.pop(self, None)

    def idle(self) -> None:
        """Begin the idle time, unless it is running already."""
        listener = self._listener
        if self in listener.slots:
            listener.idle_since_s.setdefault(self, listener.loop.time())

    def release(self) -> None:
        """Give the place up, because the connection is lost; may be repeated."""
        self.busy()
        listener, user, self.user = self._listener, self.user, ""
        listener.slots.discard(self)
        if user:
            listener.claimed_count -= 1
            listener.by_user[user] -= 1
            if not listener.by_user[user]:
                del listener.by_user[user]


class Listener:
    """Serves listening sockets on the running event loop until `close`, which closes them."""

    def __init__(
        self,
        sockets: Sequence[socket.socket],
        protocol_for: Callable[[Slot], asyncio.BaseProtocol],
        *,
        connections_max: int,
        idle_s: float,
        tls: ssl.SSLContext | None = None,
        is_optional: bool = False,
        take_link: first_bytes.TakeLink | None = None,
        refusing: Callable[[Slot, str], asyncio.BaseProtocol] | None = None,
    ) -> None:
        """
        sockets      none if all connections come by `adopt` or `admit`
        is_optional  refused clients use gRPC, so a refusal is not worth a warning
        take_link    gets the connections that turn out to be links; they keep no place here
        refusing     returns the protocol that tells a caller why it is not admitted; without it, the port just closes
        """
        self.loop = asyncio.get_running_loop()
        self.port: int = sockets[0].getsockname()[1] if sockets else 0
        self.slots: set[Slot] = set()
        self.by_user: Counter[str] = Counter()
        self.claimed_count = 0
        self.idle_since_s: OrderedDict[Slot, float] = OrderedDict()  # the oldest first
        self._sockets = list(sockets)
        self._protocol_for = protocol_for
        self.connections_max = connections_max
        self.passing_max = 0  # further places, for connections that their protocol passes on or refuses at once
        self._idle_s = idle_s
        self._tls = tls
        self._take_link = take_link
        self._refusing = refusing
        self._silent: set[Slot] = set()  # that may still become links
        self._is_closed = False
        self._opening = BackgroundTasks()
        self._warn_at_s = math.inf if is_optional else 0.0
        self._timer = self.loop.call_later(idle_s, self._dismiss_expired)
        for each in sockets:
            prepare(each)
            self._watch(each)
        _listeners.add(self)

    def close(self) -> None:
        """Stop accepting. Established connections stay, and are their owner's to end."""
        _listeners.discard(self)
        self._is_closed = True
        self._timer.cancel()
        sockets, self._sockets = self._sockets, []
        for each in sockets:
            self.loop.remove_reader(each.fileno())
            each.close()
        if self._tls is not None:
            self._opening.cancel()
        for slot in self._silent:
            slot.dismiss()

    def adopt(self, connection: socket.socket) -> None:
        """Serve a connection that another port has accepted and admitted, or close it if there is no place."""
        has_descriptor = not self._is_closed and open_files.has_room_for_connection(connection.fileno())
        if has_descriptor and (not self._is_full or self._make_room([self])):
            self._begin(connection)
        else:
            connection.close()

    def admit(self, connection: socket.socket) -> None:
        """Treat a connection that another process has merely accepted like one of this listener's own sockets."""
        try:
            self.port = connection.getsockname()[1]
            host = connection.getpeername()[0]
        except OSError:  # its client has left
            connection.close()
            return
        is_port_full = self._is_full
        is_full = is_port_full or not open_files.has_room_for_connection(connection.fileno())
        if is_full and not self._make_room([self] if is_port_full else list(_listeners)):
            self._warn()
            connection.close()
        else:
            self._begin(connection, admission.OF_THIS_PROCESS.refusal(connection, host))

    @property
    def _is_full(self) -> bool:
        return len(self.slots) >= self.connections_max + self.passing_max

    def _watch(self, listening: socket.socket) -> None:
        if listening in self._sockets:
            self.loop.add_reader(listening.fileno(), self._accept, listening)

    def _accept(self, listening: socket.socket) -> None:
        for count in range(ACCEPTS_PER_STEP):
            is_port_full = self._is_full
            is_full = is_port_full or not open_files.has_room_for_connection(listening.fileno())
            if is_full and count:
                return  # only the event loop knows whether a further connection waits
            if is_full and self._make_room([self] if is_port_full else list(_listeners)):
                return  # the descriptor is free in one of the next steps
            try:
                connection, address = listening.accept()
            except BlockingIOError:
                return
            except ConnectionError:
                continue
            except OSError:
                self._warn()
                self.loop.remove_reader(listening.fileno())
                self.loop.call_later(PAUSE_S, self._watch, listening)
                return
            if is_full:
                self._warn()
                connection.close()
            else:
                self._begin(connection, admission.OF_THIS_PROCESS.refusal(connection, address[0]))

    def _make_room(self, listeners: Sequence[Listener]) -> bool:
        """Dismiss the connection of these ports that has been idle longest; return whether there was one."""
        candidates = [each for each in listeners if each.loop is self.loop and each.idle_since_s]
        if not candidates:
            return False
        oldest = min(candidates, key=lambda each: next(iter(each.idle_since_s.values())))
        oldest._dismiss_oldest()
        return True

    def _dismiss_oldest(self) -> None:
        slot = next(iter(self.idle_since_s))
        slot.release()
        slot.dismiss()

    def _dismiss_expired(self) -> None:
        now_s, left_s = self.loop.time(), self._idle_s
        while self.idle_since_s:
            since_s = next(iter(self.idle_since_s.values()))
            if since_s + self._idle_s > now_s:
                left_s = since_s + self._idle_s - now_s
                break
            self._dismiss_oldest()
        self._timer = self.loop.call_later(max(left_s, self._idle_s / 100), self._dismiss_expired)

    def _begin(self, connection: socket.socket, refusal: str = "") -> None:
        if refusal and self._refusing is None:
            connection.close()
            return
        slot = Slot(self)
        self.slots.add(slot)
        slot.idle()
        if self._take_link is not None and not refusal:
            self._silent.add(slot)
        task = self._opening.start(self._open(connection, slot, refusal), "new-connection")
        # Not at once: a task that has not begun would end without closing its socket.
        slot.dismiss = lambda: self.loop.call_soon(task.cancel)

    async def _open(self, connection: socket.socket, slot: Slot, refusal: str) -> None:
        """Hand a connection to its protocol, which attaches itself to the slot."""
        try:
            if refusal:
                assert self._refusing is not None, "`_begin` has checked it"
                await self.loop.connect_accepted_socket(
                    partial(self._refusing, slot, refusal), connection, ssl=self._tls
                )
            elif self._take_link is not None and await self._is_link(connection, slot):
                slot.release()
                self._take_link(connection)
            else:
                await self.loop.connect_accepted_socket(lambda: self._protocol_for(slot), connection, ssl=self._tls)
        except (OSError, asyncio.CancelledError) as error:
            log.debug("A connection to port %d has ended before its first request: %r", self.port, error)
            slot.release()

    async def _is_link(self, connection: socket.socket, slot: Slot) -> bool:
        try:
            return await first_bytes.is_link(connection)
        except BaseException:
            connection.close()
            raise
        finally:
            self._silent.discard(slot)

    def _warn(self) -> None:
        if self.loop.time() >= self._warn_at_s:
            self._warn_at_s = self.loop.time() + WARNING_INTERVAL_S
            log.warning(
                "Port %d refuses connections: it has %d busy ones of at most %d, and the process may have %d open "
                "files. If that limit is the reason, raise it (`ulimit -Hn`, or LimitNOFILE in systemd).",
                *(self.port, len(self.slots), self.connections_max, open_files.limit()),
            )


def has_hung_up(transport: asyncio.BaseTransport) -> bool:
    """Return whether a client has closed its connection, although its last bytes may still be unread.

    A handshake that has waited for its turn asks this first. After a fail-over all processes connect at once, and some
    give up and try again. A server that answered those, too, would fall further behind with each attempt.
    """
    if transport.is_closing():
        return True
    poll = select.poll()
    poll.register(transport.get_extra_info("socket").fileno(), select.POLLRDHUP)
    return bool(poll.poll(0))


def prepare(listening: socket.socket) -> None:
    """Set the options of a listening socket. Its connections inherit those for probes."""
    listening.setblocking(False)
    if listening.family in (socket.AF_INET, socket.AF_INET6):
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, PROBE_EVERY_S)
        listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, PROBE_EVERY_S)
        listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, PROBES_MAX)
    listening.listen(BACKLOG)
