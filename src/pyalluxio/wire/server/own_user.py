"""Keeps other users of this host away from a process's ports: Linux knows whose socket is at a connection's other end.

Rule 1: only this process's user and root are admitted. A caller whom the kernel cannot name is refused: one on another
        host, or one who has closed the socket already.
"""

from __future__ import annotations

import os
import socket
import struct
from dataclasses import dataclass
from typing import Final

from pyalluxio.wire.server.http2.listening import plain_host

PROPERTY: Final = "alluxio.security.own.user.only"

# See sock_diag(7).
_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST, _TCP_LISTEN = 4, 20, 1, 10
_HEADER = struct.Struct("=IHHII")  # nlmsghdr
_REQUEST = struct.Struct("=BBxxI")  # inet_diag_req_v2, up to the socket's id
_ID = struct.Struct("!HH16s16sIII")  # inet_diag_sockid
_REPLY = struct.Struct(f"=xBxx{_ID.size}x12xII")  # of inet_diag_msg: state, user, inode
_ALL = 0xFFFFFFFF  # any state, and any cookie


@dataclass(slots=True)
class Admission:
    """Whom the ports of a process serve."""

    is_restricted: bool = False

    def admits(self, connection: socket.socket) -> bool:
        """Return whether an accepted connection may be served.

        Cost:  nothing unless it is restricted; then six system calls.
        """
        return not self.is_restricted or peer_user_id(connection) in (0, os.geteuid())


OF_THIS_PROCESS: Final = Admission()


def peer_user_id(connection: socket.socket) -> int | None:
    """Return the user at the other end of a TCP connection; None if no process of this host has that end open."""
    try:
        (peer, peer_port), (own, own_port) = connection.getpeername()[:2], connection.getsockname()[:2]
        family = socket.AF_INET if "." in peer else socket.AF_INET6
        hosts = (socket.inet_pton(family, plain_host(each)) for each in (peer, own))
        request = _REQUEST.pack(family, socket.IPPROTO_TCP, _ALL) + _ID.pack(peer_port, own_port, *hosts, 0, _ALL, _ALL)
        with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
            kernel.send(_HEADER.pack(_HEADER.size + len(request), _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST, 0, 0) + request)
            reply = kernel.recv(4096, socket.MSG_DONTWAIT)  # the kernel has answered during `send`
    except OSError:
        return None
    if _HEADER.unpack_from(reply)[1] != _SOCK_DIAG_BY_FAMILY:
        return None
    state, user_id, inode = _REPLY.unpack_from(reply, _HEADER.size)
    # A closed socket has no inode, and shows as root's. Without a match, the kernel names a listener at that port.
    return int(user_id) if inode and state != _TCP_LISTEN else None


def is_available() -> bool:
    """Return whether this kernel names the users of connections; some sandboxes do not."""
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname(), 5.0):
        connection, _ = server.accept()
        with connection:
            return peer_user_id(connection) == os.geteuid()
