"""The transport of masters: direct links where a peer offers one, and gRPC for everything else.

The journal's thread waits on these sockets instead of its inbox, so it sends an append, writes it, and reads the
replies without waking another thread. It never blocks on them: `links.py` keeps what they do not take yet. Other
threads only hand over new connections.
"""

from __future__ import annotations

import logging
import os
import select
import socket
import ssl
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import grpc

from pyalluxio.errors import AlluxioError
from pyalluxio.journal.transport.admission import Admission, SocketPeer
from pyalluxio.journal.transport.direct import handshake
from pyalluxio.journal.transport.direct.links import Link, Links
from pyalluxio.journal.transport.grpc_transport import GrpcTransport
from pyalluxio.journal.transport.interface import Receiver
from pyalluxio.journal.transport.options import TransportOptions
from pyalluxio.raft.messages import Message, Peer, PeerId
from pyalluxio.wire.links.encryption import RECORD_BYTES

log = logging.getLogger(__name__)

TICK_S: Final = 0.05
# Read from one link, or written to it, before other work has its turn.
TURN_BYTES: Final = 1 << 20
_NOT_NOW: Final = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class DirectTransport:
    """A `Transport` and its `Sockets`. The arguments are those of `GrpcTransport`, and the direct port, 0: any."""

    def __init__(
        self,
        self_peer: Peer,
        listen_host: str,
        listen_port: int,
        options: TransportOptions | None = None,
        *,
        direct_port: int = 0,
        admission: Admission | None = None,
        more_handlers: Sequence[grpc.GenericRpcHandler] = (),
        holder_of: Callable[[int], str] | None = None,
    ) -> None:
        self._own_id = self_peer.id
        self._listen = (listen_host, direct_port)
        self._options = options = options or TransportOptions()
        self._links = Links(
            self_peer.id, frame_bytes_max=options.message_size_max_bytes, unsent_bytes_max=options.queue_size_max_bytes
        )
        self._listener = handshake.Listener(self_peer.id, options.tls, admission, self._hand_over)
        self._admission = admission
        self._serials: dict[Link, str] = {}  # of the peers' certificates
        self._heard_of: set[PeerId] = set()
        self._grpc = GrpcTransport(
            self_peer,
            listen_host,
            listen_port,
            options,
            admission=admission,
            more_handlers=[*more_handlers, self._listener.handler()],
            holder_of=holder_of,
            on_stream_opened=self._heard_of.add,
        )
        self._receiver: Receiver
        self._peers: dict[PeerId, Peer] = {}
        self._sockets: dict[Link, socket.socket] = {}
        self._by_descriptor: dict[int, Link] = {}
        self._full: set[Link] = set()
        self._warned: set[PeerId] = set()
        self._from_threads: deque[Callable[[], None]] = deque()
        self._lock = threading.Lock()
        self._is_stopped = False
        self._tick_at_s = 0.0
        self._buffer = memoryview(bytearray(TURN_BYTES))
        self._poll = select.epoll()
        self._bell = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        # Not closed by `stop`: a late `wake` would write into whichever file has that number by then.
        weakref.finalize(self, os.close, self._bell).atexit = False
        # Edge-triggered, so that it need not be read.
        self._poll.register(self._bell, select.EPOLLIN | select.EPOLLET)

    @property
    def link_count(self) -> int:
        """See `Sockets.link_count`."""
        return len(self._links.outgoing)

    @property
    def blocked_peers(self) -> list[str]:
        """See `Sockets.blocked_peers`."""
        return [peer.address for peer in self._peers.values() if peer.id in self._warned]

    # --- Transport -------------------------------------------------------------------------------------------------

    def start(self, receiver: Receiver) -> None:
        """See `Transport.start`."""
        self._receiver = receiver
        self._grpc.start(receiver)
        self._listener.start(*self._listen)

    def set_peers(self, peers: Sequence[Peer]) -> None:
        """See `Transport.set_peers`."""
        self._grpc.set_peers(peers)
        self._peers = {peer.id: peer for peer in peers if peer.id != self._own_id}
        self._links.set_peers(self._peers, time.monotonic())

    def send(self, messages: Sequence[Message]) -> None:
        """See `Transport.send`."""
        now_s = time.monotonic()
        self._close_revoked(now_s)
        rest = self._links.route(messages, now_s)
        if rest:
            self._grpc.send(rest)
        self._carry_out()

    def stop(self, timeout_s: float) -> None:
        """See `Transport.stop`; after the journal's thread has ended."""
        self._listener.stop()
        with self._lock:
            self._is_stopped = True
        self._run_handed_over()
        while self._sockets:
            self._sockets.popitem()[1].close()
        self._poll.close()
        self._grpc.stop(timeout_s)

    # --- Sockets ---------------------------------------------------------------------------------------------------

    def wake(self) -> None:
        """See `Sockets.wake`."""
        os.eventfd_write(self._bell, 1)

    def wait(self, timeout_s: float) -> list[Message]:
        """See `Sockets.wait`."""
        # Before the wait: a process that is paused after it must not take its own pause for a peer's silence.
        began_s = time.monotonic()
        messages: list[Message] = []
        for descriptor, events in self._poll.poll(min(timeout_s, TICK_S), len(self._sockets) + 1):
            if link := self._by_descriptor.get(descriptor):
                if events & select.EPOLLOUT:
                    self._write(link)
                if events & ~select.EPOLLOUT:
                    messages += self._read(link)
        if self._from_threads:
            self._run_handed_over()
        if began_s >= self._tick_at_s:
            self._tick_at_s = began_s + TICK_S
            while self._heard_of:
                self._links.heard_of(self._heard_of.pop())
            self._close_revoked(began_s)
            for peer in self._links.tick(began_s):
                threading.Thread(target=self._dial, args=(self._peers[peer],), name="raft-dial", daemon=True).start()
        self._carry_out()
        return messages

    # --- on the journal's thread -----------------------------------------------------------------------------------

    def _close_revoked(self, now_s: float) -> None:
        for link, serial in self._serials.items():
            if self._admission is not None and serial in self._admission.revoked:
                self._links.close(link, f"its certificate {serial} was revoked", now_s)

    def _carry_out(self) -> None:
        links = self._links
        while links.writable:
            self._write(links.writable.pop())
        while links.closed:
            link = links.closed.pop()
            with self._sockets.pop(link) as connection:
                self._poll.unregister(connection)
                del self._by_descriptor[connection.fileno()]
            self._full.discard(link)
            self._serials.pop(link, None)
            direction = "to" if link.is_outgoing else "from"
            log.info("The direct link %s %s ended: %s", direction, link.peer, link.why_closed)
        while links.unreachable:
            self._receiver.unreachable(links.unreachable.pop())

    def _read(self, link: Link) -> list[Message]:
        connection, count = self._sockets[link], 0
        try:
            count = more = connection.recv_into(self._buffer)
            # TLS returns one record at a time. Each fits whole, so none stays behind where epoll does not see it.
            # A short one is the end of what the peer has written at once, so a further read would only fail.
            while more == RECORD_BYTES and self._options.tls is not None and count < TURN_BYTES // 2:
                more = connection.recv_into(self._buffer[count:])
                count += more
            if not count:
                self._links.close(link, "the peer has closed it", time.monotonic())
        except _NOT_NOW:
            pass
        except OSError as error:
            self._links.close(link, str(error), time.monotonic())
        return self._links.received(link, self._buffer[:count], time.monotonic()) if count else []

    def _write(self, link: Link) -> None:
        connection, unsent, written = self._sockets[link], link.unsent, 0
        try:
            while unsent and written < TURN_BYTES:
                count = connection.send(unsent)
                del unsent[:count]
                written += count
        except _NOT_NOW:
            pass
        except OSError as error:
            self._links.close(link, str(error), time.monotonic())
        if bool(unsent) != (link in self._full):
            self._full ^= {link}
            self._poll.modify(connection, select.EPOLLIN | (select.EPOLLOUT if unsent else 0))

    def _run_handed_over(self) -> None:
        while self._from_threads:
            self._from_threads.popleft()()

    def _adopt(self, peer: PeerId, connection: socket.socket, is_outgoing: bool, serial: str) -> None:
        connection.setblocking(False)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        link = self._links.opened(peer, time.monotonic(), is_outgoing=is_outgoing)
        self._sockets[link], self._by_descriptor[connection.fileno()] = connection, link
        self._poll.register(connection, select.EPOLLIN)
        if serial:
            self._serials[link] = serial
        if is_outgoing:
            self._warned.discard(peer)
            log.info("Appends to %s use a direct link.", peer)

    # --- on other threads ------------------------------------------------------------------------------------------

    def _dial(self, peer: Peer) -> None:
        connection, serial = None, ""
        try:
            dialled = handshake.dial(self._own_id, peer, self._options)
            if dialled is not None and self._admission is not None:
                serial = self._admission.serial_of(SocketPeer(dialled))
            connection = dialled
        except AlluxioError as error:
            if peer.id not in self._warned:
                self._warned.add(peer.id)
                log.warning(
                    "Appends to %s use gRPC, so commits take longer. %s. If a firewall blocks it, set %s to a port "
                    "that is open between the masters.",
                    peer.address,
                    str(error).rstrip("."),
                    handshake.PORT,
                )
        finally:
            if connection is None:
                self._soon(partial(self._links.dial_later, peer.id, time.monotonic()))
            else:
                self._hand_over(peer.id, connection, serial, is_outgoing=True)

    def _hand_over(self, peer: PeerId, connection: socket.socket, serial: str = "", is_outgoing: bool = False) -> None:
        # While the disk holds up the journal's thread, peers keep calling.
        has_room = is_outgoing or len(self._from_threads) < self._options.streams_max
        if not (has_room and self._soon(partial(self._adopt, peer, connection, is_outgoing, serial))):
            connection.close()

    def _soon(self, work: Callable[[], None]) -> bool:
        """Let the journal's thread do something; return False if it has stopped."""
        with self._lock:
            if not self._is_stopped:
                self._from_threads.append(work)
                self.wake()
            return not self._is_stopped
