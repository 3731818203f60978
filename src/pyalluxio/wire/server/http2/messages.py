"""Collects the messages of a request from pieces of any size. Each message has a flag and its length before it."""

from __future__ import annotations

import io
from collections import deque
from typing import Final

from pyalluxio.errors import AlluxioError, RemoteProtocolError, Unimplemented
from pyalluxio.wire.budget import message_too_large

PREFIX_BYTES: Final = 5
# Memory is taken for up to so many times the bytes that have arrived, whatever length a message claims.
_GROWTH = 64


def prefix(length: int) -> bytes:
    """Return what comes before a message that is not compressed."""
    return length.to_bytes(PREFIX_BYTES)


class MessageReader:
    """The messages of one stream. After a `failure`, which follows those that are `complete`, nothing more is read.

    held_bytes     have arrived and were not taken, including the prefixes
    missing_bytes  of the message that has begun
    """

    __slots__ = ("_bytes_max", "_capacity", "_message", "_prefix", "complete", "failure", "held_bytes", "missing_bytes")

    def __init__(self, bytes_max: int) -> None:
        self.complete: deque[bytes] = deque()
        self.failure: AlluxioError | None = None
        self._bytes_max = bytes_max
        self._prefix = b""
        self._message: io.BytesIO | None = None  # gives its content away without a copy
        self.held_bytes = self.missing_bytes = 0
        self._capacity = 0

    def add(self, data: memoryview, room_bytes: int) -> None:
        """Copy the next bytes of the stream; memory may be taken in advance for the `room_bytes` that can follow."""
        if self.failure is None:
            self.held_bytes += len(data)
        while data and self.failure is None:
            data = self._begin(data) if self._message is None else self._continue(self._message, data, room_bytes)

    def take(self) -> bytes:
        """Remove and return the first complete message."""
        message = self.complete.popleft()
        self.held_bytes -= PREFIX_BYTES + len(message)
        return message

    def end(self) -> None:
        """Note that the stream has no further bytes."""
        if self.failure is None and (self._prefix or self._message is not None):
            self.failure = RemoteProtocolError("The request ended in the middle of a message.")

    def _begin(self, data: memoryview) -> memoryview:
        missing = PREFIX_BYTES - len(self._prefix)
        self._prefix += data[:missing]
        data = data[missing:]
        if len(self._prefix) < PREFIX_BYTES:
            return data
        is_compressed, length, self._prefix = self._prefix[0], int.from_bytes(self._prefix[1:]), b""
        if is_compressed:
            self.failure = Unimplemented("This server does not accept compressed messages; switch compression off.")
        elif length > self._bytes_max:
            self.failure = message_too_large(length, self._bytes_max)
        elif length <= len(data):
            self.complete.append(bytes(data[:length]))
            return data[length:]
        else:
            self._message, self.missing_bytes, self._capacity = io.BytesIO(), length, 0
        return data

    def _continue(self, message: io.BytesIO, data: memoryview, room_bytes: int) -> memoryview:
        position, count = message.tell(), min(len(data), self.missing_bytes)
        end = position + count
        if end > self._capacity:
            self._capacity = min(end * _GROWTH, end + room_bytes, position + self.missing_bytes)
            message.seek(self._capacity - 1)
            message.write(b"\0")
            message.seek(position)
        message.write(data[:count])
        self.missing_bytes -= count
        if not self.missing_bytes:
            self.complete.append(message.getvalue())
            self._message = None
        return data[count:]
