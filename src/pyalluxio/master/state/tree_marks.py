"""A set of trees in one internal attribute of a folder, which older masters keep and hide, and backups contain.

Lookups read the folder, so the attribute stays small: the closest trees are replaced by the folder that contains both.
A set may therefore cover more than was added to it, but never less.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from posixpath import commonpath
from typing import Final

from pyalluxio import path as paths
from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.state.inode import Inode

BYTES_MAX: Final = 2048
_SEPARATOR: Final = "?"  # which no name has


def stored_in(folder: Inode | None, attribute: str) -> list[str]:
    """Return the tops of the trees; none lies below another."""
    stored = folder.xattr.get(attribute) if folder is not None and folder.xattr else None
    return stored.decode().split(_SEPARATOR) if stored else []


def including(tops: list[str], path: str) -> list[str]:
    """Return trees within BYTES_MAX that contain these, and that of `path`."""
    while len(path.encode()) > BYTES_MAX // 8:  # one long path must not widen all others
        path = paths.parent(path)
    while not contains(tops, path):
        tops = sorted([path, *(top for top in tops if not paths.has_prefix(top, path))])
        if len(_encoded(tops)) > BYTES_MAX:
            path = max(map(commonpath, pairwise(tops)), key=len)
    return tops


def contains(tops: Sequence[str], path: str) -> bool:
    """Return whether a path lies in one of some trees."""
    return any(paths.has_prefix(path, top) for top in tops)


def overlapping(tops: Sequence[str], folder: str) -> list[str]:
    """Return the tops at, above or below a folder."""
    return [top for top in tops if paths.has_prefix(folder, top) or paths.has_prefix(top, folder)]


def entry_of(folder_id: int, attribute: str, tops: Sequence[str]) -> UpdateInodeEntry:
    """Return the entry that replaces the stored trees."""
    strategy = XAttrStrategy.UNION_REPLACE if tops else XAttrStrategy.DELETE_KEYS
    return UpdateInodeEntry(id=folder_id, xattr={attribute: _encoded(tops)}, xattr_update_strategy=strategy)


def _encoded(tops: Sequence[str]) -> bytes:
    return _SEPARATOR.join(tops).encode()
