"""Tells this process's own Unix user from other callers: Linux knows whose socket is at a connection's other end.

Root counts as the own user. A caller whom the kernel cannot name does not: one on another host or in another network
namespace, or one who has closed the socket already.
"""

from __future__ import annotations

import functools
import os
import re
import socket
import struct
from collections.abc import Collection
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from typing import Final, NamedTuple

from pyalluxio.wire.auth.callers import address_of, plain
from pyalluxio.wire.server import netlink, subnets
from pyalluxio.wire.server.http2.listening import plain_host

PROPERTY: Final = "alluxio.security.own.user.only"
UNAVAILABLE: Final = (
    "This kernel does not say who opens a connection, so every user of this host can read and change your storages "
    "and your files through the cluster."
)

# See sock_diag(7).
_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _TCP_LISTEN = 4, 20, 10
_REQUEST = struct.Struct("=BBxxI")  # inet_diag_req_v2, up to the socket's id
_ID = struct.Struct("!HH16s16sIII")  # inet_diag_sockid
_REPLY = struct.Struct(f"=xBxx{_ID.size}s12xII")  # of inet_diag_msg: state, id, user, inode
_ALL = 0xFFFFFFFF  # any state, and any cookie


class Connection(NamedTuple):
    """The two ends of a TCP connection."""

    caller: str
    caller_port: int
    server: str
    server_port: int


def is_at_other_end(accepted: socket.socket) -> bool:
    """Return whether the own user has opened an accepted connection. It takes six system calls."""
    try:
        return has_opened([Connection(*accepted.getpeername()[:2], *accepted.getsockname()[:2])])
    except OSError:
        return False


def is_caller(peer: str) -> bool:
    """Return whether gRPC's name of a caller is that of the own user; blocks like `connections_of`.

    If the kernel names no users, every caller on this host counts.
    """
    return has_opened(connections_of(peer)) if is_available() else is_on_this_host(peer)


def has_opened(connections: Collection[Connection]) -> bool:
    """Return whether there are connections, and the own user on this host has the caller's end of each."""
    return bool(connections) and all(_opener_of(each) in (0, os.geteuid()) for each in connections)


def connections_of(peer: str) -> list[Connection]:
    """Return the connections that this process has accepted from gRPC's name of a caller; usually one.

    Cost:  the kernel goes through its table of connections, which takes a millisecond or more.
    """
    if not (address := address_of(peer)):
        return []
    port = int(peer.rpartition(":")[2])
    by_inode = {}
    for family, address_bytes in ((socket.AF_INET, 4), (socket.AF_INET6, 16)):
        request = _REQUEST.pack(family, socket.IPPROTO_TCP, _ALL) + _ID.pack(0, port, b"", b"", 0, _ALL, _ALL)
        for reply in netlink.ask(_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, request, for_all=True):
            _, socket_id, _, inode = _REPLY.unpack_from(reply)
            server_port, caller_port, *packed = _ID.unpack(socket_id)[:4]
            server, caller = (plain(str(ip_address(each[:address_bytes]))) for each in packed)
            if (caller, caller_port) == (address, port) and _user_of(reply) == os.geteuid():
                by_inode[inode] = Connection(caller, caller_port, server, server_port)
    # The kernel gives one port to several callers if they connect to different servers.
    inodes = by_inode.keys() & _open_sockets() if len(by_inode) > 1 else by_inode.keys()
    return [by_inode[inode] for inode in inodes]


def _open_sockets() -> set[int]:
    """Return the inodes of this process's sockets."""
    inodes = set()
    for descriptor in Path("/proc/self/fd").iterdir():
        with suppress(OSError):  # closed meanwhile
            if found := re.fullmatch(r"socket:\[(\d+)\]", str(descriptor.readlink())):
                inodes.add(int(found[1]))
    return inodes


def is_on_this_host(peer: str) -> bool:
    """Return whether gRPC's name of a caller has a loopback address, or that of an interface."""
    if not (address := address_of(peer)):
        return False
    number = ip_address(address)
    return number.is_loopback or any(number == interface.ip for interface in subnets.interfaces())


def _opener_of(connection: Connection) -> int | None:
    """Return the user who has the caller's end open on this host, if any."""
    family = socket.AF_INET if "." in connection.caller else socket.AF_INET6
    try:
        hosts = [socket.inet_pton(family, plain_host(each)) for each in (connection.caller, connection.server)]
        socket_id = _ID.pack(connection.caller_port, connection.server_port, *hosts, 0, _ALL, _ALL)
    except (OSError, ValueError, struct.error):  # not addresses and ports
        return None
    request = _REQUEST.pack(family, socket.IPPROTO_TCP, _ALL) + socket_id
    replies = netlink.ask(_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, request)
    return _user_of(replies[0]) if replies else None


def _user_of(reply: bytes) -> int | None:
    state, _, user_id, inode = _REPLY.unpack_from(reply)
    # A closed socket has no inode, and shows as root's. Without a match, the kernel names a listener at that port.
    return int(user_id) if inode and state != _TCP_LISTEN else None


@functools.cache
def is_available() -> bool:
    """Return whether this kernel names the users of connections; some sandboxes do not."""
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname(), 5.0):
        connection, _ = server.accept()
        with connection:
            return is_at_other_end(connection)
