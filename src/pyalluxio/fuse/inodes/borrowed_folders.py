"""Lets a process of a mount find the path of a directory whose node another process has made.

The names in a directory are spread over all processes (`kernel/routing.py`), and a LOOKUP names its directory only by
the node id. So a process *borrows* that node when it first needs it: the owner describes it, and the borrower keeps a
copy with the same id, below a copy of its parent. The kernel never gets a copy, so its attributes may grow old.

The owner notes its borrowers. When the directory loses its path, or the kernel forgets it, they drop their copies. From
then on the nodes below it have no path either, as in a single process. Copies are saved like all nodes, but these notes
are not, so after a crash or an upgrade each process names its copies to their owners again.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from typing import NamedTuple

from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.nodes import Node, Nodes
from pyalluxio.fuse.kernel.refusals import stale
from pyalluxio.fuse.kernel.routing import owner_of_node
from pyalluxio.fuse.kernel.siblings import Siblings

_DESCRIBE, _RENEW, _GONE, _LISTED = "describe folder", "renew folders", "folder is gone", "folder was listed"


class _Description(NamedTuple):
    parent_id: int
    name: str
    inode: int
    attributes: Attributes
    known_s: float
    was_listed: bool


class BorrowedFolders:
    """The directories that one process has borrowed, and those that it has lent."""

    def __init__(self, nodes: Nodes, siblings: Siblings) -> None:
        self._nodes = nodes
        self._siblings = siblings
        self._borrowers: dict[int, set[int]] = {nodes.root.id: set(siblings.others)}  # by node id
        self._arriving: dict[int, asyncio.Future[None]] = {}  # by node id
        self.copy_ids: set[int] = set()
        siblings.handle(_DESCRIBE, self._describe)
        siblings.handle(_RENEW, self._note_borrower)
        siblings.handle(_GONE, self._drop_copy)
        siblings.handle(_LISTED, self._mark_listed)

    # --- the borrower -------------------------------------------------------------------------------------------------

    async def get(self, node_id: int) -> Node:
        """Return a directory's node, or a copy of it. Raises ESTALE if its owner has none with a path."""
        if node_id not in self._nodes and owner_of_node(node_id) in self._siblings.others:
            if node_id not in self._arriving:
                self._arriving[node_id] = quiet_task(self._borrow(node_id))
            await shield(self._arriving[node_id])
        return self._nodes[node_id]

    def renew(self) -> None:
        """Name the copies that were restored to their owners."""
        by_owner: defaultdict[int, list[int]] = defaultdict(list)
        for node in self._nodes:
            if node is not self._nodes.root and (owner := owner_of_node(node.id)) != self._siblings.number:
                by_owner[owner].append(node.id)
        for owner, node_ids in by_owner.items():
            self.copy_ids.update(node_ids)
            self._siblings.tell(owner, _RENEW, self._siblings.number, node_ids)

    async def _borrow(self, node_id: int) -> None:
        siblings = self._siblings
        task = asyncio.current_task()
        try:
            folder: _Description = await siblings.ask(owner_of_node(node_id), _DESCRIBE, siblings.number, node_id)
            parent = await self.get(folder.parent_id)
            if self._arriving.get(node_id) is task:  # else it is gone already
                node = self._nodes.restore(node_id, folder.attributes, folder.known_s)
                node.inode = folder.inode
                node.was_listed = folder.was_listed
                self._nodes.move(node, parent, folder.name)
                self.copy_ids.add(node_id)
        finally:
            if self._arriving.get(node_id) is task:
                del self._arriving[node_id]

    def _drop_copy(self, node_id: int) -> None:
        self._arriving.pop(node_id, None)
        self.copy_ids.discard(node_id)
        self._nodes.forget(node_id, 0)

    def _mark_listed(self, node_id: int) -> None:
        if node_id in self._nodes:
            self._nodes[node_id].was_listed = True

    # --- the owner ----------------------------------------------------------------------------------------------------

    def note_listed(self, directory: Node) -> None:
        """Note that a program has read a directory, also in its copies; see `lookups_ahead`."""
        if not directory.was_listed:
            directory.was_listed = True
            for borrower in self._borrowers.get(directory.id, ()):
                self._siblings.hint(borrower, _LISTED, directory.id)

    def note_gone(self, directory: Node) -> None:
        """Have the copies of a directory dropped, which has just lost its name."""
        for borrower in self._borrowers.pop(directory.id, ()):
            self._siblings.tell(borrower, _GONE, directory.id)

    async def _describe(self, borrower: int, node_id: int) -> _Description:
        node = self._nodes[node_id]
        if node.parent is None:
            raise stale()
        self._borrowers.setdefault(node_id, set()).add(borrower)
        return _Description(node.parent.id, node.name, node.inode, node.attributes, node.known_s, node.was_listed)

    def _note_borrower(self, borrower: int, node_ids: list[int]) -> None:
        for node_id in node_ids:
            if node_id in self._nodes and self._nodes[node_id].parent is not None:
                self._borrowers.setdefault(node_id, set()).add(borrower)
            else:
                self._siblings.tell(borrower, _GONE, node_id)
