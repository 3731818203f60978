"""The record of a file's latest appends, by which a writer finds out whether its own has taken place. Pure.

A writer numbers its appends. Each version carries the last number of each recent writer, in an extended attribute that
is committed with its content. An append replaces exactly the version whose marks it has read, so of two attempts of
one append at most one succeeds.
"""

from __future__ import annotations

import struct
from typing import TYPE_CHECKING, NamedTuple

from pyalluxio.wire.appends import MARKS

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo

WRITERS_MAX = 64
NUMBER_BITS = 63
_RECORD = struct.Struct("<QQQ")  # a mark, and the position at which its bytes begin; the oldest record comes first


class Mark(NamedTuple):
    """Identifies an append."""

    writer_id: int
    sequence: int


def last_sequence(status: FileInfo, writer_id: int) -> int | None:
    """Return the number of a writer's last append to a file; None if the file does not remember that writer."""
    return next((sequence for writer, sequence, _ in _records(status) if writer == writer_id), None)


def has(status: FileInfo, mark: Mark) -> bool:
    """Return whether an append is known to have taken place."""
    sequence = last_sequence(status, mark.writer_id)
    return sequence is not None and sequence >= mark.sequence


def reach_back_to(status: FileInfo, position: int) -> bool:
    """Return whether a file still remembers every writer that has appended at this position or behind it."""
    records = _records(status)
    return len(records) < WRITERS_MAX or records[0][2] <= position


def after(status: FileInfo | None, mark: Mark) -> dict[str, bytes]:
    """Return the attribute for the version that an append makes of a file, or of none."""
    records = [] if status is None else [record for record in _records(status) if record[0] != mark.writer_id]
    records.append((*mark, 0 if status is None else status.length))
    return {MARKS: b"".join(_RECORD.pack(*record) for record in records[-WRITERS_MAX:])}


def _records(status: FileInfo) -> list[tuple[int, ...]]:
    value = status.xattr.get(MARKS, b"")
    return [] if len(value) % _RECORD.size else list(_RECORD.iter_unpack(value))
