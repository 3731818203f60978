"""Encodes numbers and block data without message objects: a few header bytes before the data.

    ReadResponse  { chunk = 1 { data = 1 } }      0A <n> 0A <m> <m bytes>        n = 1 + size of varint m + m
                  { …  chunkChecksum = 10002 }    the same, then 95 F1 04 <4 bytes>; only for a reader that asks for it
    WriteRequest  { chunk = 2 { data = 1 } }      12 <n> 0A <m> <m bytes>
    acknowledgement                               the first ReadRequest again, then 38 <varint offset_received>

The official zero-copy reader only accepts exactly this form. In protobuf, fields may have any order and the last value
counts, so an acknowledgement is the request with bytes appended.
"""

from __future__ import annotations

from functools import lru_cache

from pyalluxio.errors import RemoteProtocolError

VARINT_BYTES_MAX = 10
TRAILER_BYTES = 7

_WRITE_CHUNK = 0x12
_READ_CHUNK = 0x0A
_DATA = 0x0A
_OFFSET_RECEIVED = b"\x38"
_CHUNK_CHECKSUM = b"\x95\xf1\x04"


# --- numbers -------------------------------------------------------------------------------------------------------


def varint(value: int) -> bytes:
    """Return a non-negative number in protobuf's base-128 form."""
    if value < 0x4000:  # most lengths
        return bytes((value,) if value < 0x80 else (value & 0x7F | 0x80, value >> 7))
    out = bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def read_varint(data: bytes, at: int, bytes_max: int = VARINT_BYTES_MAX) -> tuple[int, int] | None:
    """Return (value, offset after it), or None if the number does not end inside `data` or is too long."""
    size = len(data)
    if at >= size:
        return None
    byte = data[at]
    if byte < 0x80:  # nearly always: terms, tags and small lengths
        return byte, at + 1
    value, shift = byte & 0x7F, 7
    end = min(at + bytes_max, size)
    at += 1
    while at < end:
        byte = data[at]
        at += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, at
        shift += 7
    return None


# --- block data ----------------------------------------------------------------------------------------------------


def read_response(data: bytes | memoryview, trailer: bytes = b"") -> bytes:
    """Return a ReadResponse with `data`."""
    return b"".join((_header(_READ_CHUNK, len(data)), data, trailer))


def read_response_header(length: int) -> bytes:
    """Return the bytes of a ReadResponse that come before `length` bytes of data."""
    return _header(_READ_CHUNK, length)


def read_response_trailer(checksum: int) -> bytes:
    """Return the bytes that add `chunkChecksum` to a ReadResponse."""
    return _CHUNK_CHECKSUM + checksum.to_bytes(4, "little")


def write_request(data: memoryview | bytes) -> bytes:
    """Return a WriteRequest with `data`, which is copied once; workers refuse an empty chunk."""
    assert len(data) > 0
    return b"".join((_header(_WRITE_CHUNK, len(data)), data))


def write_request_header(length: int) -> bytes:
    """Return the bytes of a WriteRequest that come before `length` bytes of data."""
    return _header(_WRITE_CHUNK, length)


@lru_cache(maxsize=64)
def _header(chunk: int, length: int) -> bytes:
    """Return the bytes before the data of a message; cached: nearly all chunks of a stream have the same length."""
    inner = bytes((_DATA,)) + varint(length)
    return bytes((chunk,)) + varint(len(inner) + length) + inner


def data_of_write_request(payload: bytes) -> memoryview | None:
    """Return the data of a WriteRequest in the usual form, not copied; None for a command or an unusual form."""
    return _data_of(payload, _WRITE_CHUNK)


def data_of_read_response(frame: bytes) -> memoryview:
    """Return the data of a ReadResponse, not copied; empty for a response without data.

    Raises:   RemoteProtocolError: the frame is not exactly one chunk.
    """
    if frame in (b"", b"\x0a\x00"):
        return memoryview(b"")
    data = _data_of(frame, _READ_CHUNK)
    if data is None:
        raise RemoteProtocolError(f"A ReadResponse of {len(frame)} bytes is not one chunk of data.")
    return data


def data_and_checksum(frame: bytes) -> tuple[memoryview, int | None]:
    """Like `data_of_read_response`, with the checksum of the chunk; None if the worker has sent none."""
    if frame[-TRAILER_BYTES:-4] == _CHUNK_CHECKSUM:  # the data may end like this, too
        data = _data_of(frame, _READ_CHUNK, TRAILER_BYTES)
        if data is not None:
            return data, int.from_bytes(frame[-4:], "little")
    return data_of_read_response(frame), None


def _data_of(payload: bytes, chunk: int, trailer_bytes: int = 0) -> memoryview | None:
    if not payload or payload[0] != chunk:
        return None
    outer, end = read_varint(payload, 1), len(payload) - trailer_bytes
    if outer is None or sum(outer) != end or outer[0] == 0 or payload[outer[1]] != _DATA:
        return None
    inner = read_varint(payload, outer[1] + 1)
    if inner is None or sum(inner) != end:
        return None
    return memoryview(payload)[inner[1] : end]


def acknowledgement(first_request: bytes, offset_received: int) -> bytes:
    """Return the ReadRequest which confirms that everything before `offset_received` has arrived."""
    return first_request + _OFFSET_RECEIVED + varint(offset_received)
