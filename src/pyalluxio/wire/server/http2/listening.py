"""Addresses as gRPC understands them: the sockets of a server, and the name of a caller."""

from __future__ import annotations

import errno
import socket
from contextlib import ExitStack
from typing import Any

_ALL_ADDRESSES = ("0.0.0.0", "::")
_MAPPED = "::ffff:"


def listening_sockets(address: str, *, shares_port: bool) -> list[socket.socket]:
    """Return a socket for each address of `host:port`, all with one port; 0.0.0.0 includes IPv6.

    shares_port  other processes of this user may listen there, too (SO_REUSEPORT)

    Raises:   OSError.
    """
    name, _, number = address.rpartition(":")
    host, port = name.strip("[]"), int(number)
    if not 0 <= port < 1 << 16:
        raise OSError(errno.EINVAL, "ports range from 0 to 65535")
    is_dual = _is_dual(host)
    found = socket.getaddrinfo("::" if is_dual else host, port, type=socket.SOCK_STREAM)
    places = list(dict.fromkeys((each[0], each[4]) for each in found))
    sockets: list[socket.socket] = []
    with ExitStack() as opened:
        for position, (family, place) in enumerate(places, 1):
            try:
                listener = socket.create_server(
                    (place[0], port, *place[2:]), family=family, reuse_port=shares_port, dualstack_ipv6=is_dual
                )
            except OSError as error:
                # One address of a name is enough: `localhost` has ::1 on hosts without IPv6, too.
                if error.errno in (errno.EAFNOSUPPORT, errno.EADDRNOTAVAIL) and (sockets or position < len(places)):
                    continue
                raise
            sockets.append(opened.enter_context(listener))
            listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # its connections inherit that
            port = listener.getsockname()[1]
        opened.pop_all()
    return sockets


def listening_socket(host: str, port: int, backlog: int) -> socket.socket:
    """Return the socket of a server that has only one; 0.0.0.0 includes IPv6 here, too. Raises OSError."""
    is_dual = _is_dual(host)
    with ExitStack() as opened:
        listener = opened.enter_context(socket.socket(socket.AF_INET6 if is_dual or ":" in host else socket.AF_INET))
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if is_dual:
            listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        listener.bind(("::" if is_dual else host, port))
        listener.listen(backlog)
        opened.pop_all()
    return listener


def _is_dual(host: str) -> bool:
    return host in _ALL_ADDRESSES and socket.has_dualstack_ipv6()


def plain_host(host: str) -> str:
    """Return a caller's address without the prefix that a socket for both families puts before those of IPv4."""
    return host.removeprefix(_MAPPED) if "." in host else host


def peer_name(address: Any) -> str:
    """Return a socket's remote address in the form of gRPC's `peer()`; "" if it has disconnected already."""
    if not address:
        return ""
    host, port = address[:2]
    if "." in host:
        return f"ipv4:{plain_host(host)}:{port}"
    return f"ipv6:%5B{host}%5D:{port}"
