"""The trees that were declared stale and have not been compared as a whole since, as the journal stores them.

Where answers never expire, nothing else would make a later leader compare them. They are `tree_marks` of the root. If
these cover too much, that can cost a request, but never gives an old answer.
"""

from __future__ import annotations

from collections.abc import Sequence

from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.journal.entries import UpdateInodeEntry
from pyalluxio.master.state import tree_marks
from pyalluxio.master.state.intents import STALE_TREES
from pyalluxio.master.state.tx import INODES, ReadTx


def stored_in(tx: ReadTx) -> list[str]:
    """Return the tops of the trees; none lies below another."""
    return tree_marks.stored_in(tx.get(INODES, ROOT_INODE_ID), STALE_TREES)


def entry_of(tops: Sequence[str]) -> UpdateInodeEntry:
    """Return the entry that replaces the stored trees."""
    return tree_marks.entry_of(ROOT_INODE_ID, STALE_TREES, tops)
