"""The headers of gRPC's requests and replies. The library hpack compresses them."""

from __future__ import annotations

import logging
import re
from itertools import takewhile
from typing import Final, NamedTuple
from urllib.parse import quote

from hpack import Decoder, Encoder, HPACKError

from pyalluxio.errors import Status
from pyalluxio.wire.auth.sasl import CHANNEL_ID_HEADER
from pyalluxio.wire.server.http2.frames import COMPRESSION_ERROR, Violation

# At the level DEBUG it would log every header, and a channel's id is a secret.
logging.getLogger("hpack").setLevel(logging.INFO)

HEADER_BYTES_MAX: Final = 32 << 10
# Begins the first block of a connection: replies use no table, so the size that a client allows for it does not matter.
WITHOUT_TABLE: Final = b"\x20"

_KNOWN_BYTES_MAX = 32 << 10
# A tuple and two strings, without their text.
_PAIR_BYTES = 160
# A block that only refers to entries of the table, and so leaves it as it is.
_ONLY_REFERENCES = re.compile(rb"[\x81-\xfe]{1,64}")
_TIMEOUT = re.compile(r"([0-9]{1,8})([HMSmun])")
_UNITS_S = {"H": 3600.0, "M": 60.0, "S": 1.0, "m": 1e-3, "u": 1e-6, "n": 1e-9}
_CONTENT_TYPE = "application/grpc"
_REQUIRED = frozenset({":method", ":scheme", ":path"})
_PSEUDO = _REQUIRED | {":authority"}
# Of HTTP/1.1; HTTP/2 forbids them.
_OF_CONNECTION = frozenset({"connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"})
_NAME = re.compile(r"[!-9;-@\[-~]+")  # visible ASCII without the colon and upper case
_FORBIDDEN_IN_VALUE = re.compile(r"[\0\r\n]")
_LENGTH = re.compile(r"[0-9]{1,19}")


class RequestHeaders(NamedTuple):
    """What a call needs of its headers.

    metadata       the headers that are not part of HTTP or gRPC
    size_bytes     an estimate of the memory that they take
    is_request     they are well-formed as the beginning of a stream
    is_trailer     they are well-formed as its end
    content_bytes  the length of all data, if they state one; gRPC's clients do not
    """

    path: str
    is_grpc: bool
    channel_id: str | None
    timeout_s: float | None
    metadata: tuple[tuple[str, str], ...]
    size_bytes: int
    is_request: bool
    is_trailer: bool
    content_bytes: int | None


class HeaderReader:
    """Reads the header blocks of one connection, all of them and in their order.

    An official client sends the same few bytes for each read of a block. They are decoded once.
    """

    def __init__(self) -> None:
        self._decoder = Decoder(HEADER_BYTES_MAX)
        self._known: dict[bytes, RequestHeaders] = {}
        self._known_bytes = 0

    def read(self, block: bytes) -> RequestHeaders:
        """Raises Violation: the block is damaged, or expands to more than `HEADER_BYTES_MAX`."""
        headers = self._known.get(block)
        if headers is not None:
            return headers
        try:
            pairs = self._decoder.decode(block, raw=True)
        except HPACKError as error:
            raise Violation(COMPRESSION_ERROR, f"The headers of a call cannot be read: {error}") from error
        headers = _request([(name.decode("latin-1"), value.decode("latin-1")) for name, value in pairs])
        if not _ONLY_REFERENCES.fullmatch(block):
            self._known.clear()
            self._known_bytes = 0
        elif self._known_bytes + headers.size_bytes <= _KNOWN_BYTES_MAX:
            self._known[block] = headers
            self._known_bytes += headers.size_bytes
        return headers


def _request(pairs: list[tuple[str, str]]) -> RequestHeaders:
    value_of = dict(reversed(pairs)).get
    timeout = _TIMEOUT.fullmatch(value_of("grpc-timeout", ""))
    path = value_of(":path", "")
    metadata = tuple(
        pair for pair in pairs if not pair[0].startswith((":", "grpc-")) and pair[0] not in ("te", "content-type")
    )
    # Pseudo-headers come first. A later one counts as a field, and its colon makes it invalid.
    pseudo = [name for name, _ in takewhile(lambda pair: pair[0] in _PSEUDO, pairs)]
    are_fields_valid = all(_is_valid_field(name, value) for name, value in pairs[len(pseudo) :])
    length = value_of("content-length")
    return RequestHeaders(
        path,
        value_of(":method") == "POST" and value_of("content-type", "").startswith(_CONTENT_TYPE),
        value_of(CHANNEL_ID_HEADER),
        None if timeout is None else int(timeout[1]) * _UNITS_S[timeout[2]],
        metadata,
        _PAIR_BYTES + len(path) + sum(_PAIR_BYTES + len(name) + len(value) for name, value in metadata),
        are_fields_valid and bool(path) and _REQUIRED.issubset(pseudo) and len(set(pseudo)) == len(pseudo),
        are_fields_valid and not pseudo,
        int(length) if length and are_fields_valid else None,
    )


def _is_valid_field(name: str, value: str) -> bool:
    if name == "te":
        return value == "trailers"
    if name == "content-length":
        return _LENGTH.fullmatch(value) is not None
    return name not in _OF_CONNECTION and bool(_NAME.fullmatch(name)) and not _FORBIDDEN_IN_VALUE.search(value)


def _block(*pairs: tuple[str, str]) -> bytes:
    return Encoder().encode([(name, value, True) for name, value in pairs], huffman=False)  # True: not into the table


REPLY: Final = _block((":status", "200"), ("content-type", _CONTENT_TYPE))
NOT_GRPC: Final = _block((":status", "415"))
OK: Final = _block(("grpc-status", "0"))


def failure(status: Status, text: str) -> bytes:
    """Return the trailers of a call that failed; `text` has been clipped."""
    return _block(("grpc-status", str(int(status))), ("grpc-message", quote(text, safe="/,:()")))
