"""The bytes on the link between two processes of a worker. Pure: no I/O.

length of the payload (4)   number of the exchange (8)   kind (1)   payload
"""

from __future__ import annotations

import struct
from typing import NamedTuple

OPEN = 1  # begins an exchange
DATA = 2  # one message
DATA_WITH_FILE = 3  # one message, and a descriptor that arrives no later than its first byte
TAKEN = 4  # so many bytes of messages were processed; the sender may send more
END = 5  # no more messages in this direction
FAILED = 6  # like END, with an error
CANCEL = 7  # the side that began the exchange has lost interest

_HEADER = struct.Struct("<IQB")


class Frame(NamedTuple):
    number: int
    kind: int
    payload: bytes


def header(number: int, kind: int, length: int) -> bytes:
    """Return the bytes before a payload of `length` bytes."""
    return _HEADER.pack(length, number, kind)


class Frames:
    """Cuts a stream of bytes into frames; a payload is copied once, however many pieces it arrives in."""

    def __init__(self) -> None:
        self.missing_bytes = 0  # of the payload that has begun
        self._begun: tuple[int, int] | None = None
        self._pieces: list[memoryview] = []
        self._rest = b""  # the beginning of a header

    def feed(self, data: bytes) -> list[Frame]:
        """Return the frames that end in `data`."""
        view = memoryview(self._rest + data)
        frames: list[Frame] = []
        while True:
            if self._begun is None:
                if len(view) < _HEADER.size:
                    self._rest = bytes(view)
                    return frames
                self.missing_bytes, number, kind = _HEADER.unpack_from(view)
                self._begun, self._rest, view = (number, kind), b"", view[_HEADER.size :]
            piece, view = view[: self.missing_bytes], view[self.missing_bytes :]
            self._pieces.append(piece)
            self.missing_bytes -= len(piece)
            if self.missing_bytes:
                return frames
            frames.append(Frame(*self._begun, b"".join(self._pieces)))
            self._begun, self._pieces = None, []
