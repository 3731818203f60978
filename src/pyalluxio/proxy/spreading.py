"""Gives the connections of a proxy's port to its serving processes in turn.

A job keeps its few dozen connections for hours, and each uses one core. The kernel would assign them by a hash
(SO_REUSEPORT): of 32 connections to 32 processes, one process would get three or four, and a third of them none. So the
proxy's first process accepts all connections, and passes each to the *inbox* of the next serving process.

It keeps both ends of every inbox open, so the connections for a process that has crashed wait for its successor.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from pyalluxio.proxy.receive_buffer import SmallSegments
from pyalluxio.wire.server import listener
from pyalluxio.wire.server.listener import ACCEPTS_PER_STEP


class Inbox(NamedTuple):
    """Where one serving process gets its connections. `segments` are those of the port, and the same for all."""

    end: socket.socket
    segments: SmallSegments

    def connections(self) -> Iterator[socket.socket]:
        """Yield some of the connections that wait."""
        with suppress(BlockingIOError):
            for _ in range(ACCEPTS_PER_STEP):
                # Without a free descriptor there is none, and the kernel closes the connection.
                for descriptor in socket.recv_fds(self.end, 1, 1)[1]:
                    connection = socket.socket(fileno=descriptor)
                    connection.set_inheritable(False)
                    yield connection


class Spreader:
    """The port and the inboxes, in the process that forks the serving ones."""

    def __init__(self, listening: socket.socket, process_count: int) -> None:
        listener.prepare(listening)
        self.listening = listening
        pairs = [socket.socketpair(type=socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK) for _ in range(process_count)]
        segments = SmallSegments(listening)
        self.inboxes = [Inbox(theirs, segments) for _, theirs in pairs]
        self._senders = [ours for ours, _ in pairs]
        self._turn = 0
        self._unsent: socket.socket | None = None

    def spread(self) -> bool:
        """Pass some new connections on. Return False if that is impossible now; they then wait in the port's queue."""
        for _ in range(ACCEPTS_PER_STEP):
            try:
                self._unsent = self._unsent or self.listening.accept()[0]
            except BlockingIOError:
                break
            except ConnectionError:
                continue
            except OSError:  # the host lacks descriptors or memory
                return False
            if not self._send(self._unsent):
                return False
            self._unsent.close()
            self._unsent = None
        return True

    def _send(self, connection: socket.socket) -> bool:
        """Give a connection to the next process whose inbox has room, and return whether there was one."""
        for _ in self._senders:
            sender = self._senders[self._turn]
            self._turn = (self._turn + 1) % len(self._senders)
            with suppress(OSError):
                socket.send_fds(sender, [b"c"], [connection.fileno()])
                return True
        return False

    def close(self, kept: Inbox | None = None) -> None:
        """Close this process's sockets. A serving process keeps the port, and both ends of its inbox.

        So its inbox never ends, which would keep its event loop busy while it stops.
        """
        for inbox, sender in zip(self.inboxes, self._senders, strict=True):
            if inbox is not kept:
                inbox.end.close()
                sender.close()
        if self._unsent is not None:
            self._unsent.close()
        if kept is None:
            self.listening.close()
