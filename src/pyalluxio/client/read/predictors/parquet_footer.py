"""Finds the column chunks of a Parquet file in its footer. Pure.

    row group 0: a b c │ row group 1: a b c │ ... │ footer │ its length, 4 bytes │ PAR1

The footer is a FileMetaData in Thrift's compact protocol. Only a few of its numbers are needed, and only for guesses,
so the client does not depend on a Parquet library for them.

Source:  parquet.thrift of apache/parquet-format, and doc/specs/thrift-compact-protocol.md of apache/thrift.
"""

from __future__ import annotations

from typing import Any, NamedTuple

MAGIC = b"PAR1"
TRAILER_BYTES = 8
# About 10,000 chunks. Parsing more would take longer than the waits that it saves.
FOOTER_BYTES_MAX = 1 << 20
DEPTH_MAX = 16

_TRUE, _FALSE, _BYTE, _I16, _, _I64, _DOUBLE, _BINARY, _LIST, _SET, _, _STRUCT = range(1, 13)
# The ids of fields: of FileMetaData, RowGroup and ColumnChunk, and then those of ColumnMetaData.
_ROW_GROUPS, _COLUMNS, _META_DATA = 4, 1, 3
_PATH, _COMPRESSED_SIZE, _DATA_OFFSET, _DICTIONARY_OFFSET = 3, 7, 9, 11


class Chunk(NamedTuple):
    """The bytes of one column in one row group."""

    begin: int
    end: int
    group: int
    column: bytes


def footer_bytes(tail: bytes) -> int:
    """Return the length of footer and trailer, given a file's last bytes; 0 if it has none that would be parsed."""
    length = int.from_bytes(tail[-TRAILER_BYTES : -len(MAGIC)], "little")
    return length + TRAILER_BYTES if tail.endswith(MAGIC) and length <= FOOTER_BYTES_MAX else 0


def chunks_in(tail: bytes, file_bytes: int) -> list[Chunk]:
    """Return a file's chunks in their order, given its last bytes; none if the footer is damaged or incomplete."""
    size, chunks = footer_bytes(tail), []
    if not 0 < size <= len(tail):
        return []
    try:
        footer, _ = _value(tail[-size:-TRAILER_BYTES], 0, _STRUCT, 0)
        groups = ([column[_META_DATA] for column in group[_COLUMNS]] for group in footer[_ROW_GROUPS])
        for number, group in enumerate(groups):
            for column in group:
                begin = column.get(_DICTIONARY_OFFSET) or column[_DATA_OFFSET]  # some writers put 0 for "none"
                end = begin + column[_COMPRESSED_SIZE]
                if len(MAGIC) <= begin < end <= file_bytes - size:
                    chunks.append(Chunk(begin, end, number, b".".join(column[_PATH])))
    except (LookupError, TypeError, AttributeError, ValueError):  # any field may be missing, or have any type
        return []
    return sorted(chunks)


def _value(data: bytes, at: int, kind: int, depth: int) -> tuple[Any, int]:
    """Return the value at a position, and the position after it. A struct becomes a dict by the ids of its fields."""
    if _I16 <= kind <= _I64:
        number, at = _varint(data, at)
        return (number >> 1) ^ -(number & 1), at
    if kind == _BINARY:
        length, at = _varint(data, at)
        return data[at : at + length], at + length
    if kind == _STRUCT and depth < DEPTH_MAX:
        fields, field_id = {}, 0
        while head := data[at]:
            field_id, at = (field_id + (head >> 4), at + 1) if head >> 4 else _value(data, at + 1, _I16, depth)
            if head & 15 > _FALSE:  # the type of a boolean field is its value
                fields[field_id], at = _value(data, at, head & 15, depth + 1)
        return fields, at + 1
    if kind in (_LIST, _SET) and depth < DEPTH_MAX:
        items, head = [], data[at]
        count, at = (head >> 4, at + 1) if head >> 4 < 15 else _varint(data, at + 1)
        for _ in range(count):  # each item takes a byte at least, so a wrong count ends with the data
            item, at = _value(data, at, head & 15, depth + 1)
            items.append(item)
        return items, at
    if kind in (_TRUE, _FALSE, _BYTE, _DOUBLE) and at < len(data):
        return None, at + (8 if kind == _DOUBLE else 1)
    raise ValueError(f"Unexpected type {kind} at byte {at}.")


def _varint(data: bytes, at: int) -> tuple[int, int]:
    number = shift = 0
    while (byte := data[at]) > 127:
        number, shift, at = number | (byte & 127) << shift, shift + 7, at + 1
        if shift > 63:
            raise ValueError(f"The number at byte {at} is too long.")
    return number | byte << shift, at + 1
