"""Opens direct links. Everything here may block, so it runs on threads other than the journal's.

    caller ── gRPC, journal port: offer ──> [version, port, secret]       Ratis and older masters: UNIMPLEMENTED
           ── TCP or TLS, that port: [secret, caller's id, callee's id] ──> an empty frame, or the reason of a refusal

Admission judges the caller on both connections. The secret is new in each process: so a firewall rule for the journal's
port also keeps callers away from the direct one.
"""

from __future__ import annotations

import contextlib
import hmac
import logging
import secrets
import socket
import threading
import time
from collections.abc import Callable
from typing import Final

import grpc
from msgspec import DecodeError, msgpack

from pyalluxio.errors import AlluxioError, PermissionDenied, Unavailable
from pyalluxio.journal.transport.admission import LEAVING_S, Admission, SocketPeer
from pyalluxio.journal.transport.direct.append_codec import VERSION
from pyalluxio.journal.transport.direct.links import FRAMING, frame
from pyalluxio.journal.transport.options import TransportOptions
from pyalluxio.raft.messages import Peer, PeerId
from pyalluxio.wire.auth.tls import Tls, client_context, server_context
from pyalluxio.wire.server.admission import OF_THIS_PROCESS
from pyalluxio.wire.server.free_port import must_choose_again
from pyalluxio.wire.server.http2.listening import listening_socket

log = logging.getLogger(__name__)

PORT: Final = "alluxio.master.embedded.journal.direct.port"
SERVICE: Final = "pyalluxio.DirectAppends"
TIMEOUT_S: Final = 2.0
GREETING_BYTES_MAX: Final = 4096
GREETINGS_MAX: Final = 8
BACKLOG: Final = 128
ACCEPT_PAUSE_S: Final = 0.1


def dial(own_id: PeerId, peer: Peer, options: TransportOptions) -> socket.socket | None:
    """Return a connection for appends to a peer; None if it is down, or offers none.

    Raises:   Unavailable: it offers one, but that cannot be opened.
    """
    try:
        with options.connect(peer.address) as channel:
            offer = channel.unary_unary(f"/{SERVICE}/offer")(b"", timeout=TIMEOUT_S)
        version, port, secret = msgpack.decode(offer, type=tuple[int, int, bytes])
    except (grpc.RpcError, DecodeError, UnicodeDecodeError) as error:
        log.debug("%s offers no direct link: %s", peer.address, error)
        return None
    if version != VERSION or not port:
        return None
    host = peer.address.rpartition(":")[0].strip("[]")
    try:
        return greet(host, port, options.tls, (secret, own_id, peer.id))
    except (OSError, AlluxioError) as error:
        raise Unavailable(f"Cannot connect to port {port} of {host}: {error}") from None


def greet(host: str, port: int, tls: Tls | None, greeting: tuple[bytes, PeerId, PeerId]) -> socket.socket:
    """Return a connection that the callee has accepted. Raises OSError, PermissionDenied, ConfigurationError."""
    connection = socket.create_connection((host, port), TIMEOUT_S)
    try:
        if tls is not None:
            connection = client_context(tls).wrap_socket(connection, server_hostname=host)
        connection.sendall(frame(msgpack.encode(greeting)))
        if refusal := _read_frame(connection):
            raise PermissionDenied(refusal.decode(errors="replace"))
    except BaseException:
        connection.close()
        raise
    return connection


class Listener:
    """The direct port of one member; `port` is 0 while it is not open."""

    def __init__(
        self,
        own_id: PeerId,
        tls: Tls | None,
        admission: Admission | None,
        on_accepted: Callable[[PeerId, socket.socket, str], None],
    ) -> None:
        """on_accepted  also gets `Admission.serial_of` the caller"""
        self._own_id = own_id
        self._tls = None if tls is None else server_context(tls._replace(is_mutual=True))
        self._admission = admission
        self._on_accepted = on_accepted
        self._secret = secrets.token_bytes(16)
        self._socket: socket.socket | None = None
        self._places = threading.BoundedSemaphore(GREETINGS_MAX)
        self._is_stopped = threading.Event()
        self.port = 0

    def handler(self) -> grpc.GenericRpcHandler:
        """Return the service that announces this port on the journal's."""
        offer = grpc.unary_unary_rpc_method_handler(lambda *_: msgpack.encode((VERSION, self.port, self._secret)))
        return grpc.method_handlers_generic_handler(SERVICE, {"offer": offer})

    def start(self, host: str, port: int) -> None:
        """Open the port, 0: a free one. If it is taken, peers use gRPC."""
        try:
            self._socket = listening_socket(host, port, BACKLOG)
            if must_choose_again(port, self._socket.getsockname()[1]):
                with self._socket:
                    self._socket = listening_socket(host, port, BACKLOG)
        except (OSError, OverflowError) as error:
            log.warning("Cannot listen on %s:%d (%s), so commits take longer. Change %s.", host, port, error, PORT)
            return
        self.port = self._socket.getsockname()[1]
        threading.Thread(target=self._accept, args=(self._socket,), name="raft-accept", daemon=True).start()

    def stop(self) -> None:
        """Close the port; may be repeated."""
        self.port = 0
        self._is_stopped.set()
        if self._socket is not None:
            with contextlib.suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)  # this ends `accept`

    def _accept(self, listening: socket.socket) -> None:
        with listening:
            while not self._is_stopped.is_set():
                try:
                    connection, _ = listening.accept()
                except OSError:  # stopped, or too many open files
                    self._is_stopped.wait(ACCEPT_PAUSE_S)
                    continue
                if self._places.acquire(blocking=False):
                    threading.Thread(target=self._answer, args=(connection,), name="raft-greet", daemon=True).start()
                else:
                    connection.close()

    def _answer(self, connection: socket.socket) -> None:
        try:
            connection.settimeout(TIMEOUT_S)
            if self._tls is not None:
                connection = self._tls.wrap_socket(connection, server_side=True)
            secret, sender, to = msgpack.decode(_read_frame(connection), type=tuple[bytes, PeerId, PeerId])
            refusal = self._refusal(connection, secret, sender, to)
            serial = "" if refusal or self._admission is None else self._admission.serial_of(SocketPeer(connection))
            connection.sendall(frame(refusal.encode()))
            if refusal:
                raise PermissionDenied(refusal)
        except (OSError, ValueError, DecodeError, AlluxioError) as error:
            log.debug("A direct link is refused: %s", error)
            connection.close()
        else:
            self._on_accepted(sender, connection, serial)
        finally:
            self._places.release()

    def _refusal(self, connection: socket.socket, secret: bytes, sender: PeerId, to: PeerId) -> str:
        if refusal := OF_THIS_PROCESS.refusal(connection, connection.getpeername()[0]):
            return refusal
        if not hmac.compare_digest(secret, self._secret):
            return "Another process has announced this port."
        if to != self._own_id or sender in ("", self._own_id):
            return f"{sender or 'A peer'} asks {to}, but this member is {self._own_id}."
        if self._admission is None:
            return ""
        return self._admission.refusal(SocketPeer(connection), former_s=LEAVING_S) or ""


def _read_frame(connection: socket.socket) -> bytes:
    """Return the content of one frame, without reading beyond it."""
    deadline_s = time.monotonic() + TIMEOUT_S

    def read(length: int) -> bytes:
        data = b""
        while len(data) < length:
            connection.settimeout(max(0.001, deadline_s - time.monotonic()))
            if not (more := connection.recv(length - len(data))):
                raise ConnectionResetError("the peer has closed the connection")
            data += more
        return data

    return read(FRAMING.parse_prefix(read(FRAMING.prefix_bytes), 0, GREETING_BYTES_MAX)[0])
