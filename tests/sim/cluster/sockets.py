"""TCP on the simulated network, at the level of system calls. Above it run the real listeners, HTTP/2 and links.

The bytes of one connection keep their order, arrive in pieces of any size, and stop when its window is full. A lost
segment breaks its connection, as it does with TCP in the end: nothing more arrives in that direction, and the two ends
notice it at different times. So a request or its reply may be missing, a stream may stop at any byte, and a server may
run a request after its client has given up and repeated it on another connection.
"""

from __future__ import annotations

import errno
import itertools
import os
import random
import select
import socket
from collections import deque
from collections.abc import Callable
from contextvars import Context, copy_context
from functools import partial
from typing import TYPE_CHECKING, Any

from tests.sim.checker import Violation
from tests.sim.cluster.process import Process, current
from tests.sim.cluster.traffic import Call, Traffic
from tests.sim.network import DELAYED_S, HOP_S

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

# Above the descriptors of files.
FIRST_DESCRIPTOR = 1 << 28
# Without a reset, an end notices a dead connection by its keepalive.
KEEPALIVE_S = 6.0
WINDOWS_BYTES = (90_000, 400_000, 4 << 20, 4 << 20)
SPLIT_SHARE = 0.05
WINDOW_FULL = "path: a socket takes only a part"

Address = tuple[str, int]


def _error(number: int) -> OSError:
    return OSError(number, os.strerror(number))


class Sockets:
    """The addresses and ports of a cluster, and the system calls that take the descriptor of a socket."""

    def __init__(self, cluster: Cluster, rng: random.Random) -> None:
        self.cluster = cluster
        self.rng = rng
        self.listening: dict[Address, End] = {}
        self.by_descriptor: dict[int, SimSocket] = {}
        self.ports = itertools.count(40_000)
        self.descriptors = itertools.count(FIRST_DESCRIPTOR)
        # Is called with the kind of each message, and its call, before it is sent; it may set `loses_next`.
        self.on_send: Callable[[str, Call], None] = lambda kind, call: None
        self._addresses: dict[str, str] = {}

    def address_of(self, host: str) -> str:
        return host if host[0].isdigit() else self._addresses.setdefault(host, f"192.0.2.{len(self._addresses) + 1}")

    def of(self, process: Process) -> list[SimSocket]:
        return [each for each in self.by_descriptor.values() if each.end.process is process]

    def module(self) -> dict[str, Any]:
        """Return the replacements for names in `socket`."""
        new = partial(self.open)
        new.shutdown = SimSocket.shutdown  # type: ignore[attr-defined]  # as a method of the class
        return {
            "socket": new,
            "socketpair": self._datagram_pair,
            "create_server": self._create_server,
            "has_dualstack_ipv6": lambda: False,
            "getaddrinfo": lambda host, port, *_, **__: [
                (socket.AF_INET, socket.SOCK_STREAM, 0, "", (self.address_of(host), port))
            ],
        }

    def system_calls(self, of_files: dict[str, Any]) -> dict[str, Any]:
        """Return the replacements for names in `os`, including those for files."""
        sockets = self.by_descriptor

        def sendfile(target: int, source: int, offset: int, count: int) -> int:
            if target not in sockets:
                raise _error(errno.EBADF)
            return sockets[target].send(of_files["pread"](source, count, offset))

        def write(descriptor: int, data: bytes) -> int:
            return sockets[descriptor].send(data) if descriptor in sockets else os.write(descriptor, data)

        return of_files | {
            "close": lambda number: sockets[number].close() if number in sockets else of_files["close"](number),
            "dup": lambda number: SimSocket(sockets[number].end).fileno() if number in sockets else os.dup(number),
            "sendfile": sendfile,
            "write": write,
        }

    def open(self, family: int = socket.AF_INET, *, fileno: int | None = None) -> SimSocket:
        assert family == socket.AF_INET, "only TCP is simulated"
        return SimSocket(End(self, current())) if fileno is None else self.by_descriptor[fileno]

    def _create_server(self, address: Address, **_: Any) -> SimSocket:
        return SimSocket(End(self, current(), address[1]))

    def _datagram_pair(self, **_: Any) -> tuple[SimSocket, SimSocket]:
        queue = _Datagrams(self, current())
        return SimSocket(queue), SimSocket(queue)

    def watch(self, event: int, descriptor: int, callback: Any = None, *arguments: Any) -> None:
        """In the place of `add_reader` and `add_writer`; without a callback, of their opposites."""
        if descriptor in self.by_descriptor:
            self.by_descriptor[descriptor].watch(event, callback and partial(callback, *arguments))
        elif callback is not None:
            self.watch_other(callback)

    def watch_other(self, callback: Callable[[], None]) -> None:
        """Watch a descriptor that is not an open socket; a run with devices replaces this."""
        self.cluster.fail(Violation(f"{current().name} watches a socket that it has closed"), current().name)


class End:
    """What a kernel has of one socket, to which several descriptors may lead."""

    def __init__(self, sockets: Sockets, process: Process, port: int = 0) -> None:
        self.sockets = sockets
        self.process = process
        self.address = sockets.address_of(process.host), port or next(sockets.ports)
        self.descriptors: list[SimSocket] = []
        self.backlog: deque[End] = deque()  # if it listens
        self.peer: End | None = None
        self.traffic: Traffic | None = None
        self.error = 0
        self.is_client = self.resets_at_close = False
        self._received: deque[memoryview] = deque()
        self._room_bytes = 0
        self._has_received_all = self._has_sent_all = self._is_silent = self._is_closed = False
        # Segments have numbers, since the network reorders them.
        self._sent_count = self._arrived_count = 0
        self._early: dict[int, Callable[[], None]] = {}

    def events(self) -> int:
        """Return what `poll` reports."""
        events = select.POLLOUT if self._room_bytes or self.error or self._has_sent_all else 0
        if self.error or self._has_received_all:
            return events | select.POLLIN | select.POLLRDHUP
        return events | select.POLLIN if self._received or self.backlog else events

    def _changed(self) -> None:
        for each in self.descriptors:
            each.wake()

    # --- system calls ------------------------------------------------------------------------------------------------

    def connect(self, address: Address) -> None:
        sockets, listener = self.sockets, self.sockets.listening.get(address)
        if listener is None:
            sockets.cluster.after(2 * HOP_S, self._break, errno.ECONNREFUSED)
            return
        peer = self.peer = End(sockets, listener.process, address[1])
        peer.peer, self.is_client = self, True
        self.traffic = peer.traffic = Traffic(self.process, peer.process)
        window_bytes = peer._room_bytes = sockets.rng.choice(WINDOWS_BYTES)

        def arrive() -> None:
            if listener._is_closed:
                peer._reset()
                return
            peer._transmit(partial(self._make_room, window_bytes))
            listener.backlog.append(peer)
            listener._changed()

        self._transmit(arrive)

    def send(self, data: bytes | memoryview) -> int:
        if self.error or self._has_sent_all:
            raise _error(self.error or errno.EPIPE)
        sockets, taken = self.sockets, memoryview(bytes(data[: self._room_bytes]))
        if len(taken) < len(data):
            sockets.cluster.count(WINDOW_FULL)
            if not taken:
                raise _error(errno.EAGAIN)
        if taken:
            assert self.peer is not None
            assert self.traffic is not None
            self._room_bytes -= len(taken)
            messages = self.traffic.messages_in(taken, is_from_client=self.is_client)
            if cut := int(sockets.rng.random() * len(taken)) if sockets.rng.random() < SPLIT_SHARE else 0:
                self._transmit(partial(self.peer._receive, taken[:cut]))
            self._transmit(partial(self.peer._receive, taken[cut:]), *messages)
        return len(taken)

    def receive(self, bytes_max: int) -> bytes:
        if not self._received and not self._has_received_all:
            raise _error(self.error or errno.EAGAIN)
        pieces, left_bytes = [], bytes_max
        while self._received and left_bytes:
            piece = self._received.popleft()
            if len(piece) > left_bytes:
                self._received.appendleft(piece[left_bytes:])
            pieces.append(piece[:left_bytes])
            left_bytes -= len(pieces[-1])
        if self.peer is not None:
            self.peer._make_room(bytes_max - left_bytes)
        return b"".join(pieces)

    def peek(self, bytes_max: int) -> bytes:
        return b"".join(self._received)[:bytes_max] or self.receive(bytes_max)

    def shut_down(self, how: int) -> None:
        if self.peer is not None and not self._has_sent_all:
            self._transmit(self.peer._receive_end)
        self._has_sent_all = True
        self._has_received_all |= how == socket.SHUT_RDWR
        self._changed()

    def close(self) -> None:
        self._is_closed = True
        if self.sockets.listening.get(self.address) is self:
            del self.sockets.listening[self.address]
        for waiting in self.backlog:
            waiting._reset()
        if self._received or self.resets_at_close:
            self._reset()
        else:
            self.shut_down(socket.SHUT_WR)

    # --- the network -------------------------------------------------------------------------------------------------

    def _transmit(self, deliver: Callable[[], None], *messages: tuple[str, Call]) -> None:
        """Send a segment, in which some messages begin."""
        cluster, peer = self.sockets.cluster, self.peer
        if peer is None or self._is_silent or self.error or cluster.loop.is_over:
            return
        sender, receiver, sent_s, number = self.process.name, peer.process.name, cluster.now_s, self._sent_count
        self._sent_count += 1

        def lost() -> None:
            for kind, _ in messages:
                cluster.count(f"fault: {kind} lost")
            what = ", ".join(f"{kind} of {call.name}" for kind, call in messages) or "a segment"
            cluster.trace(sender, f"loses {what} to {receiver}")
            self._lose(peer)

        def arrived() -> None:
            for kind, _ in messages if cluster.now_s - sent_s > DELAYED_S else ():
                cluster.count(f"fault: {kind} late")
            peer._early[number] = deliver
            while peer._arrived_count in peer._early and not peer.error:
                peer._arrived_count += 1
                peer._early.pop(peer._arrived_count - 1)()

        for kind, call in messages:
            cluster.record(sender, f"{kind} {call.name} {receiver}")
            self.sockets.on_send(kind, call)
            if call.loses_next:
                call.loses_next = False
                lost()
                return
        cluster.network.send(sender, receiver, arrived, lost=lost)

    def _lose(self, peer: End) -> None:
        self._is_silent, rng = True, self.sockets.rng
        for end in (self, peer):
            delay_s = rng.random() * rng.choice([0.01, 0.01, 0.5, KEEPALIVE_S])
            self.sockets.cluster.after(delay_s, end._break, errno.ETIMEDOUT)

    def _reset(self) -> None:
        """Break the connection; that may overtake bytes which were sent before."""
        cluster = self.sockets.cluster
        if self.peer is not None and not (self.error or self._is_silent or cluster.loop.is_over):
            cluster.after(HOP_S + 0.003 * self.sockets.rng.random(), self.peer._break, errno.ECONNRESET)
        self.error = errno.ECONNRESET

    def _break(self, error: int) -> None:
        self.error = self.error or error
        self._changed()

    def _make_room(self, count: int) -> None:
        self._room_bytes += count
        self._changed()

    def _receive(self, data: memoryview) -> None:
        if self._is_closed:
            self._reset()
        else:
            self._received.append(data)
            self._changed()

    def _receive_end(self) -> None:
        self._has_received_all = True
        self._changed()


class _Datagrams(End):
    """Both ends of a pair of sockets within one process."""

    def send(self, data: bytes | memoryview) -> int:
        self._receive(memoryview(bytes(data)))
        return len(data)

    def receive(self, bytes_max: int) -> bytes:
        if not self._received:
            raise _error(errno.EAGAIN)
        return bytes(self._received.popleft()[:bytes_max])


class SimSocket:
    """One descriptor, with the part of the interface of a socket that the product uses. It never blocks."""

    family = socket.AF_INET

    def __init__(self, end: End) -> None:
        if not end.process.has_free_descriptors:
            end.sockets.cluster.count("fault: no descriptor for a connection")
            raise _error(errno.EMFILE)
        self.end = end
        self._descriptor = next(end.sockets.descriptors)
        self._watchers: dict[int, tuple[Callable[[], object], Context]] = {}  # by event
        self._due_events = 0
        end.descriptors.append(self)
        end.sockets.by_descriptor[self._descriptor] = self

    def watch(self, event: int, callback: Callable[[], object] | None) -> None:
        """Have a function called in each turn of the loop as long as an event lasts; None ends that."""
        if callback is None:
            self._watchers.pop(event, None)
        else:
            self._watchers[event] = callback, copy_context()
            self.wake()

    def wake(self) -> None:
        events, loop = self.end.events() & ~self._due_events, self.end.sockets.cluster.loop
        for event, watcher in self._watchers.items():
            if event & events and not loop.is_over:
                self._due_events |= event
                loop.call_soon(self._report, event, watcher, context=watcher[1])

    def _report(self, event: int, watcher: tuple[Callable[[], object], Context]) -> None:
        try:
            if self._watchers.get(event) is watcher and self.end.events() & event:
                watcher[0]()
        finally:
            self._due_events &= ~event
            self.wake()

    def _open_end(self) -> End:
        if self._descriptor < 0:
            raise _error(errno.EBADF)
        return self.end

    def fileno(self) -> int:
        return self._descriptor

    def setblocking(self, blocks: bool) -> None:
        assert not blocks, "a simulation has one thread"

    def setsockopt(self, level: int, option: int, value: object) -> None:
        self._open_end().resets_at_close |= (level, option) == (socket.SOL_SOCKET, socket.SO_LINGER)

    def getsockopt(self, level: int, option: int) -> int:
        assert option == socket.SO_ERROR
        return self._open_end().error

    def getsockname(self) -> Address:
        return self.end.address

    def getpeername(self) -> Address:
        if self.end.peer is None or self.end.error:
            raise _error(errno.ENOTCONN)
        return self.end.peer.address

    def listen(self, backlog: int) -> None:
        self.end.sockets.listening[self.end.address] = self.end

    def accept(self) -> tuple[SimSocket, Address]:
        if not self.end.backlog:
            raise _error(errno.EAGAIN)
        accepted = SimSocket(self.end.backlog[0])
        self.end.backlog.popleft()
        return accepted, ("127.0.0.1", 0)  # simulated hosts have only names

    def connect(self, address: Address) -> None:
        self._open_end().connect(address)
        raise _error(errno.EINPROGRESS)

    def send(self, data: bytes | memoryview, flags: int = 0) -> int:
        return self._open_end().send(data)

    def recv(self, bytes_max: int, flags: int = 0) -> bytes:
        if flags & socket.MSG_PEEK:
            return self._open_end().peek(bytes_max)
        return self._open_end().receive(bytes_max) if bytes_max else b""

    def recv_into(self, view: memoryview) -> int:
        data = self.recv(len(view))
        view[: len(data)] = data
        return len(data)

    def shutdown(self, how: int) -> None:
        self._open_end().shut_down(how)

    def close(self, *_: object) -> None:
        end = self.end
        if end.sockets.by_descriptor.pop(self._descriptor, None) is not None:
            self._descriptor, self._watchers = -1, {}
            end.descriptors.remove(self)
            if not end.descriptors:
                end.close()

    def __enter__(self) -> SimSocket:
        return self

    __exit__ = close


class SimPoll:
    """In the place of `select.poll`, for one socket."""

    def register(self, connection: SimSocket, events: int) -> None:
        self._socket, self._events = connection, events

    def poll(self, timeout_ms: int) -> list[tuple[int, int]]:
        assert not timeout_ms, "a simulation has one thread"
        descriptor = self._socket.fileno()
        events = select.POLLNVAL if descriptor < 0 else self._socket.end.events() & self._events
        return [(descriptor, events)] if events else []
