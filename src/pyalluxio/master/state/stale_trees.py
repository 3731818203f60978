"""The trees that were declared stale and have not been compared as a whole since, as the journal stores them.

Where answers never expire, nothing else would make a later leader compare them. They are one internal attribute of the
root, which older masters keep and hide. Every lookup reads the root, so the attribute stays small: the closest trees
are replaced by the folder that contains both. That can cost a request, but never gives an old answer.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from posixpath import commonpath
from typing import Final

from pyalluxio import path as paths
from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.state.intents import STALE_TREES
from pyalluxio.master.state.tx import INODES, ReadTx

BYTES_MAX: Final = 2048
_SEPARATOR: Final = "?"  # which no name has


def stored_in(tx: ReadTx) -> list[str]:
    """Return the tops of the trees; none lies below another."""
    root = tx.get(INODES, ROOT_INODE_ID)
    stored = root.xattr.get(STALE_TREES) if root is not None and root.xattr else None
    return stored.decode().split(_SEPARATOR) if stored else []


def including(tops: list[str], path: str) -> list[str]:
    """Return trees within BYTES_MAX that contain these, and that of `path`."""
    while len(path.encode()) > BYTES_MAX // 8:  # one long path must not widen all others
        path = paths.parent(path)
    while not any(paths.has_prefix(path, top) for top in tops):
        tops = sorted([path, *(top for top in tops if not paths.has_prefix(top, path))])
        if len(_encoded(tops)) > BYTES_MAX:
            path = max(map(commonpath, pairwise(tops)), key=len)
    return tops


def entry_of(tops: Sequence[str]) -> UpdateInodeEntry:
    """Return the entry that replaces the stored trees."""
    strategy = XAttrStrategy.UNION_REPLACE if tops else XAttrStrategy.DELETE_KEYS
    return UpdateInodeEntry(id=ROOT_INODE_ID, xattr={STALE_TREES: _encoded(tops)}, xattr_update_strategy=strategy)


def _encoded(tops: Sequence[str]) -> bytes:
    return _SEPARATOR.join(tops).encode()
