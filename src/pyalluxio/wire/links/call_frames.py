"""The frames of direct calls. Pure: no I/O.

    length of the body: 4 bytes | number of the call: 4 | code: 1 | length of the head: 2 | head | body

    from the client   GREETING   first, once; the body is a SaslMessage with the channel's id and the offer's secret
                      CALL       the head has the RPC's path, then names and values of headers, one on each line
                      CANCEL     of the call with that number
    from the server   the code is a gRPC status; the body is the response, or the text of the error

Numbers are little-endian. The greeting has number 0 and is answered like a call. On an RPC port, the client first sends
`PREFACE`, even before TLS; that is not answered.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain
from typing import Final, NamedTuple

from pyalluxio.wire.links.link_frames import Framing

VERSION: Final = 1
PREFACE: Final = b"\xff\xff\xff\xffdc1\n"
GREETING, CALL, CANCEL = 0x80, 0x81, 0x82
OK: Final = 0
NUMBER_MAX: Final = 2**32 - 1
# Larger requests use gRPC, whose flow control keeps them from delaying other calls.
REQUEST_BYTES_MAX: Final = 512 << 10

FRAMING: Final = Framing("<IIBH")
frame: Final = FRAMING.frame


class Offer(NamedTuple):
    """The port for the links of a server, as it announces it to a client that has authenticated on its RPC port.

    secret    new in each process, so that a firewall rule for the RPC port protects a second one, too
    rpc_port  a client that has called another port is behind a proxy or a tunnel, and must not go around it
    """

    port: int
    secret: bytes
    rpc_port: int


def head_of(path: str, headers: Iterable[tuple[str, str]]) -> bytes:
    """Return the head of a call; as in HTTP/2, its parts contain no line breaks."""
    return "\n".join((path, *chain.from_iterable(headers))).encode()


def parse_head(head: bytes) -> tuple[str, tuple[tuple[str, str], ...]]:
    """Return the path and the headers of a call."""
    lines = head.decode(errors="replace").split("\n")
    return lines[0], tuple(zip(lines[1::2], lines[2::2], strict=False))
