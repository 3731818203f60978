"""The frames of all private links: direct calls, and the links between a server's processes.

    length of the body | number | code | length of the head | head | body

A link's `Framing` gives the widths and the byte order of the prefix, and may leave out fields at its end, which are
then 0. The widths differ between links because released versions speak them. The link defines what numbers and codes
mean. A frame that is too long is refused at its prefix. Pure: the caller moves the bytes.
"""

from __future__ import annotations

import struct
import sys
from collections.abc import Awaitable, Callable

from pyalluxio.errors import RemoteProtocolError

_FIELD_COUNT = 4
# Pieces below this size are joined as they arrive: an object for each would take many times its bytes.
_SMALL_BYTES = 4096

# Number, code, head and body.
Frame = tuple[int, int, bytes, bytes]


class Framing:
    """The format of the frames of one kind of link."""

    def __init__(self, prefix_format: str) -> None:
        """prefix_format  for `struct`: the byte order, and one letter for each field"""
        self._prefix = struct.Struct(prefix_format)
        self._field_count = len(prefix_format) - 1
        self._absent = (0,) * (_FIELD_COUNT - self._field_count)
        self.prefix_bytes = self._prefix.size

    def prefix(self, body_bytes: int, number: int = 0, code: int = 0, head_bytes: int = 0) -> bytes:
        """Return the beginning of a frame, for a sender that does not want its body copied."""
        return self._prefix.pack(*(body_bytes, number, code, head_bytes)[: self._field_count])

    def frame(self, number: int, code: int, body: bytes = b"", head: bytes = b"") -> bytes:
        """Return the bytes of one frame."""
        return b"".join((self.prefix(len(body), number, code, len(head)), head, body))

    def parse_prefix(
        self, data: bytes | memoryview, start: int, body_bytes_max: int, limit_name: str = ""
    ) -> tuple[int, ...]:
        """Return the four fields of the prefix at `start`. Raises RemoteProtocolError: the body is too long."""
        fields = self._prefix.unpack_from(data, start) + self._absent
        if fields[0] > body_bytes_max:
            name = f" ({limit_name})" if limit_name else ""
            raise RemoteProtocolError(f"A message of {fields[0]} bytes is larger than {body_bytes_max}{name}.")
        return fields

    async def read(self, read_exactly: Callable[[int], Awaitable[bytes]], body_bytes_max: int) -> Frame:
        """Return the next frame of a stream. Raises RemoteProtocolError, and the errors of `read_exactly`."""
        prefix = await read_exactly(self.prefix_bytes)
        body_bytes, number, code, head_bytes = self.parse_prefix(prefix, 0, body_bytes_max)
        return number, code, await read_exactly(head_bytes), await read_exactly(body_bytes)


class FrameReader:
    """Cuts the bytes of a connection into frames. A body is copied once, however many pieces it arrives in.

    missing_bytes  of the part of a frame that has begun: its prefix and head, or its body
    """

    def __init__(self, framing: Framing, body_bytes_max: int, limit_name: str = "") -> None:
        """limit_name  the property that sets `body_bytes_max`, for the text of the error"""
        self.body_bytes_max = body_bytes_max
        self.missing_bytes = 0
        self._framing = framing
        self._limit_name = limit_name
        self._pieces: list[bytes | memoryview] = []
        self._begun: tuple[int, int, bytes] | None = None  # the frame whose body the pieces are

    def feed(self, data: bytes) -> list[Frame]:
        """Return the frames that `data` completes.

        Raises:   RemoteProtocolError: a frame is too long; the connection cannot be used any further.
        """
        frames: list[Frame] = []
        start = 0
        if self.missing_bytes:
            if len(data) < self.missing_bytes:
                self._keep(data)
                return frames
            if self._begun is None:
                data = b"".join((*self._pieces, data))
            else:
                start = self.missing_bytes
                frames.append((*self._begun, b"".join((*self._pieces, memoryview(data)[:start]))))
            self._pieces, self._begun, self.missing_bytes = [], None, 0
        framing, size = self._framing, len(data)
        while start < size:
            head_at = body_at = start + framing.prefix_bytes
            if head_at <= size:
                body_bytes, number, code, head_bytes = framing.parse_prefix(
                    data, start, self.body_bytes_max, self._limit_name
                )
                body_at += head_bytes
            if body_at > size:
                self._pieces, self.missing_bytes = [data[start:]], body_at - size
                break
            start = body_at + body_bytes
            if start > size:
                self._pieces, self.missing_bytes = [memoryview(data)[body_at:]], start - size
                self._begun = (number, code, data[head_at:body_at])
                break
            frames.append((number, code, data[head_at:body_at], data[body_at:start]))
        return frames

    def first_bytes(self, data: memoryview) -> int:
        """Return how many of some bytes can be fed without beginning a second frame."""
        if self.missing_bytes or len(data) < self._framing.prefix_bytes:
            return min(len(data), self.missing_bytes or len(data))
        body_bytes, _, _, head_bytes = self._framing.parse_prefix(data, 0, sys.maxsize)
        return min(len(data), self._framing.prefix_bytes + head_bytes + body_bytes)

    def _keep(self, data: bytes) -> None:
        self.missing_bytes -= len(data)
        if len(data) < _SMALL_BYTES and len(self._pieces[-1]) < _SMALL_BYTES:
            self._pieces[-1] = b"".join((self._pieces[-1], data))
        else:
            self._pieces.append(data)
