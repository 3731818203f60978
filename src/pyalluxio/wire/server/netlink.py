"""Asks the Linux kernel about sockets and interfaces; see netlink(7)."""

from __future__ import annotations

import socket
import struct

_HEADER = struct.Struct("=IHHII")  # nlmsghdr: length, type, flags, number, sender
_NLM_F_REQUEST, _NLM_F_DUMP = 0x1, 0x300
_NLMSG_ERROR, _NLMSG_DONE = 2, 3
_REPLY_BYTES_MAX = 32 << 10


def ask(protocol: int, kind: int, request: bytes, *, for_all: bool = False) -> list[bytes]:
    """Return the kernel's replies to a request; none if it fails. The kernel answers at once, so this never waits.

    for_all  list all matches instead of looking up one
    """
    flags = _NLM_F_REQUEST | (_NLM_F_DUMP if for_all else 0)
    replies: list[bytes] = []
    try:
        with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, protocol) as kernel:
            kernel.send(_HEADER.pack(_HEADER.size + len(request), kind, flags, 0, 0) + request)
            data = b""
            while for_all or not replies:
                data = data or kernel.recv(_REPLY_BYTES_MAX, socket.MSG_DONTWAIT)
                length, reply_kind = _HEADER.unpack_from(data)[:2]
                if reply_kind == _NLMSG_ERROR:
                    return []
                if reply_kind == _NLMSG_DONE:
                    break
                replies.append(data[_HEADER.size : length])
                data = data[aligned(length) :]
    except OSError:
        return []
    return replies


def aligned(length: int) -> int:
    """Return the room that a message or an attribute of this length takes."""
    return (length + 3) & ~3
