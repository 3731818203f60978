"""Replaces an encrypted link by a Unix socket if both of its ends are on one host.

TLS is most of the cost of a hit, and protects nothing that stays in one kernel. But it also proves who is at the other
end, and the name of a Unix socket does not: any user can take a free one. Nor does a user id, which means different
users in different containers. So each link begins with TLS, and its ends agree on a socket for this link alone:

1. The client draws a key, from which two abstract names follow. It listens at the first, and sends the key with its
   greeting, under TLS.
2. The worker checks the greeting, connects from the second name to the first, and answers `MOVED`, under TLS.
3. The client accepts the first connection from that second name, and greets again on it.

Other users can see a name once it is bound, but cannot derive the other from it. So they learn the worker's name too
late to pose as the worker. If they take the name of a client that has given up, they get a link without a login.

The names also depend on the kernel, the network namespace and the client's TCP port. So the worker finds no socket if
there is a tunnel or the border of a container between them. It then answers as usual, and the link keeps its TLS.
"""

from __future__ import annotations

import hmac
import ipaddress
import secrets
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

MOVED: Final = b"moved"
BACKLOG: Final = 8
# A whole frame. Unlike that of TCP, this buffer does not grow by itself. Linux limits it to `net.core.wmem_max`.
_SEND_BUFFER_BYTES: Final = 1 << 20
_BOOT_ID: Final = Path("/proc/sys/kernel/random/boot_id")
_NETWORK_NAMESPACE: Final = Path("/proc/thread-self/ns/net")


class Invitation(NamedTuple):
    """The socket at which a client waits for its worker."""

    key: bytes
    listener: socket.socket
    worker_name: bytes

    def accept(self) -> socket.socket:
        """Return the connection of a worker that has answered `MOVED`. Raises OSError."""
        for _ in range(BACKLOG + 1):  # so many wait at most, and the worker's is among them
            connection, name = self.listener.accept()
            if name == self.worker_name:
                _prepare(connection)
                return connection
            connection.close()
        raise ConnectionError("the worker has not connected to the Unix socket")


@contextmanager
def invite(link: socket.socket) -> Iterator[Invitation | None]:
    """Listen for the worker at the other end of a TCP connection; give None on another host, or without Linux."""
    with ExitStack() as sockets:
        invitation = None
        with suppress(OSError):
            (own_host, own_port), peer_host = link.getsockname()[:2], link.getpeername()[0]
            if peer_host == own_host or ipaddress.ip_address(peer_host).is_loopback:
                key = secrets.token_bytes(16)
                client_name, worker_name = _names(key, own_port)
                listener = sockets.enter_context(socket.socket(socket.AF_UNIX))
                listener.setblocking(False)
                listener.bind(client_name)
                listener.listen(BACKLOG)
                invitation = Invitation(key, listener, worker_name)
        yield invitation


def follow(link: socket.socket, key: bytes) -> int | None:
    """Connect to the client that has sent a key on a TCP connection; return the descriptor, or None if that fails."""
    with suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
        client_name, worker_name = _names(key, link.getpeername()[1])
        _prepare(connection)
        connection.bind(worker_name)
        connection.connect(client_name)  # succeeds or fails at once
        return connection.detach()
    return None


def _names(key: bytes, client_port: int) -> tuple[bytes, bytes]:
    """Return the names of the client's and of the worker's socket. Raises OSError without Linux's /proc."""
    boot_id, namespace = _BOOT_ID.read_text(), _NETWORK_NAMESPACE.stat().st_ino
    digest = hmac.digest(key, f"{boot_id} {namespace} {client_port}".encode(), "sha256").hex()
    return f"\0alluxio-link-{digest[:32]}".encode(), f"\0alluxio-link-{digest[32:]}".encode()


def _prepare(connection: socket.socket) -> None:
    connection.setblocking(False)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _SEND_BUFFER_BYTES)
