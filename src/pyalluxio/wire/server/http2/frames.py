"""The numbers of HTTP/2 (RFC 9113), and the frames that a server sends."""

from __future__ import annotations

import struct
from typing import Final

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
# The length and the type share the first word. Then come the flags and the stream.
HEAD: Final = struct.Struct(">IBI")
HEAD_BYTES: Final = HEAD.size
SETTING: Final = struct.Struct(">HI")

DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)

END_STREAM: Final = 0x1
ACK: Final = 0x1
END_HEADERS: Final = 0x4
PADDED: Final = 0x8
HAS_PRIORITY: Final = 0x20

ENABLE_PUSH, MAX_CONCURRENT_STREAMS, INITIAL_WINDOW_SIZE, MAX_FRAME_SIZE, MAX_HEADER_LIST_SIZE = range(2, 7)

NO_ERROR: Final = 0
PROTOCOL_ERROR: Final = 1
FLOW_CONTROL_ERROR: Final = 3
STREAM_CLOSED: Final = 5
FRAME_SIZE_ERROR: Final = 6
REFUSED_STREAM: Final = 7
COMPRESSION_ERROR: Final = 9

DEFAULT_WINDOW_BYTES: Final = 65_535
DEFAULT_FRAME_BYTES: Final = 16_384
FRAME_BYTES_MAX: Final = (1 << 24) - 1
# The largest window and the largest stream id; the remaining bit of their fields is reserved.
NUMBER_MAX: Final = (1 << 31) - 1


class Violation(Exception):
    """The peer has broken the protocol, and the connection has to end; `code` is for the GOAWAY frame."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code


def head(kind: int, flags: int, stream_id: int, length: int) -> bytes:
    return HEAD.pack(length << 8 | kind, flags, stream_id)


def read_head(data: memoryview) -> tuple[int, int, int, int]:
    """Return the length, the type, the flags and the stream of the frame that begins `data`."""
    word, flags, stream_id = HEAD.unpack_from(data)
    return word >> 8, word & 0xFF, flags, stream_id & NUMBER_MAX


def frame(kind: int, flags: int, stream_id: int, payload: bytes = b"") -> bytes:
    return HEAD.pack(len(payload) << 8 | kind, flags, stream_id) + payload


def settings(values: dict[int, int]) -> bytes:
    return frame(SETTINGS, 0, 0, b"".join(SETTING.pack(*item) for item in values.items()))


def window_update(stream_id: int, increment: int) -> bytes:
    return frame(WINDOW_UPDATE, 0, stream_id, increment.to_bytes(4))


def reset(stream_id: int, code: int) -> bytes:
    return frame(RST_STREAM, 0, stream_id, code.to_bytes(4))


def go_away(last_stream_id: int, code: int, text: str) -> bytes:
    return frame(GOAWAY, 0, 0, last_stream_id.to_bytes(4) + code.to_bytes(4) + text.encode())
