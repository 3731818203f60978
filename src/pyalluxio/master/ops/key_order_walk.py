"""Walks the namespace in the order in which under storages are listed, see `ufs.key_order`."""

from __future__ import annotations

from collections.abc import Iterator

from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import children
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.tx import EDGES, INODES, ReadTx
from pyalluxio.ufs.key_order import before_by_name, in_key_order


class KeyOrderWalk:
    """The inodes below a directory, from behind a position; for one transaction.

    A directory's content follows only if the caller enters it.
    """

    def __init__(self, tx: ReadTx, top_id: int, after: str, *, recursive: bool) -> None:
        self._tx = tx
        self._open: list[tuple[str, Iterator[tuple[str, Inode]]]] = []
        names = after.split("/") if recursive else [after]
        at, directory_id = "", top_id
        for name in names[:-1]:
            self._open.append((at, children_after(self._tx, directory_id, f"{name}/")))
            child_id = tx.get(EDGES, (directory_id, name))
            child = None if child_id is None else tx.get(INODES, child_id)
            if child is None or not child.is_directory:
                return
            at, directory_id = f"{at}{name}/", child.id
        self._open.append((at, children_after(self._tx, directory_id, names[-1])))

    def next(self) -> tuple[str, Inode] | None:
        """Return the next position and its inode; None at the end."""
        while self._open:
            directory, rest = self._open[-1]
            for at, inode in rest:
                return directory + at, inode
            self._open.pop()
        return None

    def enter(self, at: str, directory: Inode) -> None:
        """Continue with the content of the directory that was returned last."""
        self._open.append((at, children_after(self._tx, directory.id, "")))


def children_after(tx: ReadTx, directory_id: int, after: str) -> Iterator[tuple[str, Inode]]:
    """Yield the children of a directory behind a position, with their positions."""
    return in_key_order(_by_name(tx, directory_id, after))


def _by_name(tx: ReadTx, directory_id: int, after: str) -> Iterator[tuple[str, bool, Inode]]:
    for name in before_by_name(after):
        child_id = tx.get(EDGES, (directory_id, name))
        child = None if child_id is None else tx.get(INODES, child_id)
        if child is not None and child.is_directory:
            yield name, True, child
    # Names such as `a-b` sort after `a`, but before the position `a/`.
    first = after if after.endswith("/") or not after else after + "\0"
    for name, child_id in children(tx, directory_id, first):
        child = inode_of(tx, child_id)
        yield name, child.is_directory, child
