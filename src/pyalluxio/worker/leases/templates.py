"""Stores only once what the statuses of many files have in common. Pure.

A serialized status has about 600 bytes, but those of one data set differ only in their paths, ids, lengths, times and
hashes. `split` cuts these *values* out, which leaves a *template* with gaps. Filling them is one formatting operation,
which a hit can afford; inflating a compressed status takes several times as long.

The bytes are restored exactly, whatever is cut out. A field that differs between files and is missing from
`_candidates` only costs memory, since these files then share no template.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from operator import itemgetter
from typing import Any, Final

from msgspec import msgpack

from pyalluxio.wire.blocks.frames import varint
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo

# In a template's text the characters below this one stand for bytes, and the others for gaps.
_FIRST_GAP: Final = 256
_GAP: Final = re.compile("[^\0-\xff]")
_UNSIGNED: Final = (1 << 64) - 1


def split(path: bytes, info: FileInfo, status: bytes, grant: bytes, acls: bytes) -> tuple[bytes, tuple[bytes, ...]]:
    """Return a serialized `Template`, and the values for it. `info` is the parsed `status`."""
    ufs_path = info.ufsPath.encode()
    start = 0
    while not ufs_path.endswith(path[start:]):  # to the end of the mount point
        start = (path + b"/").index(b"/", start + 1)
    of_path = [path[start:], path.rpartition(b"/")[2]]
    values = [*of_path, *_candidates(info, path, ufs_path)]
    status_text = status.decode("latin-1")
    grant_text = grant.decode("latin-1")
    kept: list[bytes] = []
    for value in values:
        text = value.decode("latin-1")
        gap = chr(_FIRST_GAP + len(kept))
        if len(text) > 1 and text in status_text:
            status_text = status_text.replace(text, gap)
            grant_text = grant_text.replace(text, gap)
        elif len(kept) >= len(of_path):
            continue
        kept.append(value)
    return msgpack.encode((start, status_text, grant_text, acls)), tuple(kept[len(of_path) :])


def _candidates(info: FileInfo, path: bytes, ufs_path: bytes) -> list[bytes]:
    """Return what differs between similar files. Short values come last, with their tags: they may occur by chance."""
    numbers = info.stableId, info.creationTimeMs, info.lastModificationTimeMs, info.lastAccessTimeMs, info.fileId
    length = varint(info.length & _UNSIGNED)
    return [
        info.ufsFingerprint.partition("CONTENT_HASH|")[2].partition(" ")[0].encode(),
        info.ufsFingerprint.partition("STAMP|")[2].encode(),
        *(info.xattr[name] for name in sorted(info.xattr)),
        *(varint(number & _UNSIGNED) for number in (*numbers, *info.blockIds)),
        b"\x28" + length,  # of the file
        b"\x10" + length,  # of its only block
        b"\x12" + varint(len(info.name.encode())),
        b"\x1a" + varint(len(path)),
        b"\x22" + varint(len(ufs_path)),
    ]


class Template:
    """The parsed form of a template."""

    __slots__ = ("_acls", "_grant", "_of_grant", "_of_status", "_start", "_status")

    def __init__(self, serialized: bytes) -> None:
        self._start, status, grant, self._acls = msgpack.decode(serialized)
        self._status, self._of_status = _format_of(status)
        self._grant, self._of_grant = _format_of(grant)

    def fill(self, path: bytes, values: tuple[bytes, ...]) -> tuple[bytes, bytes, bytes]:
        """Return the status, the grant and the ACLs that were passed to `split`."""
        values = (path[self._start :], path.rpartition(b"/")[2], *values)
        return self._status % self._of_status(values), self._grant and self._grant % self._of_grant(values), self._acls


def _format_of(text: str) -> tuple[bytes, Callable[[tuple[bytes, ...]], Any]]:
    """Return a format, and a function that picks its arguments from the values."""
    numbers: list[int | slice] = [ord(gap) - _FIRST_GAP for gap in _GAP.findall(text)]
    return _GAP.sub("%b", text.replace("%", "%%")).encode("latin-1"), itemgetter(*numbers or [slice(0)])
