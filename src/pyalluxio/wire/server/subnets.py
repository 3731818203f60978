"""The addresses of this host's interfaces with their subnets, as the kernel has them now; see rtnetlink(7)."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface

from pyalluxio.wire.server import netlink

_RTM_GETADDR = 22
_IFA_ADDRESS, _IFA_LOCAL = 1, 2
_MESSAGE = struct.Struct("=xBxx4x")  # of ifaddrmsg: the length of the prefix
_ATTRIBUTE = struct.Struct("=HH")  # rtattr: length, type


def interfaces() -> list[IPv4Interface | IPv6Interface]:
    """Return the IPv4 and IPv6 addresses; none if the kernel does not say."""
    found = []
    for reply in netlink.ask(socket.NETLINK_ROUTE, _RTM_GETADDR, _MESSAGE.pack(0), for_all=True):
        (prefix_bits,) = _MESSAGE.unpack_from(reply)
        attributes = dict(_attributes(reply[_MESSAGE.size :]))
        # On a point-to-point link, IFA_ADDRESS is that of the other end.
        packed = attributes.get(_IFA_LOCAL) or attributes.get(_IFA_ADDRESS, b"")
        if len(packed) in (4, 16):
            found.append(ip_interface(f"{ip_address(packed)}/{prefix_bits}"))
    return found


def _attributes(data: bytes) -> Iterator[tuple[int, bytes]]:
    while data:
        length, kind = _ATTRIBUTE.unpack_from(data)
        yield kind, data[_ATTRIBUTE.size : length]
        data = data[netlink.aligned(length) :]
