"""What clients and masters agree on for appends: the extended attributes that relate a file to its older versions.

An append makes a new version, which is a file with a new id. Any program may copy extended attributes to another file.
So a value that describes the content begins with the id of its own file, and means nothing anywhere else.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from pyalluxio.ids import ORIGIN_ATTRIBUTE
from pyalluxio.wire.key_folders import UPLOAD_ID

PREFIX = "pyalluxio.append."
ORIGIN = ORIGIN_ATTRIBUTE  # the stable id of the version from which this one has grown by appends alone
STORED = f"{PREFIX}stored"  # a `StoredPart`
MARKS = f"{PREFIX}marks"  # the latest appends; see `client/append/marks.py`
# In ORIGIN, the id of a file whose writer does not know it yet.
UNKNOWN_ID = 0
# These describe one content, so the next version does not inherit them.
OF_CONTENT = frozenset({ORIGIN, STORED, MARKS, "s3_etag", "s3_as_of", UPLOAD_ID, "fuse.mtime"})
# One ExtendBlocks carries at most this many new bytes, and makes at most this many blocks.
EXTENSION_BYTES_MAX = 1 << 20
EXTENSION_BLOCKS_MAX = 10_000
_DIGITS_MAX = 19


class StoredPart(NamedTuple):
    """The object in the under storage that has the first bytes of a file which waits to be persisted."""

    length_bytes: int
    content_hash: str


def inherited(xattr: Mapping[str, bytes] | None) -> dict[str, bytes]:
    """Return the extended attributes that an append keeps."""
    return {name: value for name, value in (xattr or {}).items() if name not in OF_CONTENT}


def origin_of(xattr: Mapping[str, bytes] | None, file_id: int) -> int | None:
    """Return the origin of a file; None if no append has made it."""
    found = _parsed(xattr, ORIGIN, file_id)
    return None if found is None else found[0]


def with_origin(file_id: int, origin_id: int) -> dict[str, bytes]:
    return {ORIGIN: f"{file_id} {origin_id}".encode()}


def stored_part_of(xattr: Mapping[str, bytes] | None, file_id: int) -> StoredPart | None:
    found = _parsed(xattr, STORED, file_id)
    return None if found is None else StoredPart(*found)


def with_stored_part(file_id: int, part: StoredPart) -> dict[str, bytes]:
    return {STORED: f"{file_id} {part.length_bytes} {part.content_hash}".encode()}


def _parsed(xattr: Mapping[str, bytes] | None, name: str, file_id: int) -> tuple[int, str] | None:
    """Return the number and the text that follow this file's id in an attribute."""
    if not xattr or name not in xattr:
        return None
    own, number, text, *_ = *xattr[name].split(b" ", 2), b"", b""
    is_valid = own == b"%d" % file_id and number.isdigit() and len(number) <= _DIGITS_MAX
    return (int(number), text.decode(errors="replace")) if is_valid else None
