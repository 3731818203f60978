"""The local copies of files that the supervisor keeps open, so that they outlive the mount's process.

A copy is kept for a file that is deleted while it is open, for one whose close has succeeded before its commit, and for
all drafts during an upgrade. It ends before the next change of the content. The tail of a log is kept all the time.
The log of `continuation` says which copies are valid; the supervisor only has their descriptors.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import AbstractContextManager
from itertools import count

from msgspec import Struct

from pyalluxio.fuse.inodes.nodes import Node, Nodes
from pyalluxio.fuse.rules.logs import Log

log = logging.getLogger(__name__)

# Gives the supervisor a number and its descriptor, or None to close it; returns whether it could.
SendCopy = Callable[[int, int | None], bool]


class Copy(Struct, array_like=True, gc=False):
    """What a draft needs besides its bytes; the fields are named after those of `DraftState`.

    upload_id  the file that its commit would complete
    number     by which the supervisor knows it
    appended_from  only from processes of formats 1 and 2: where its changes begin, if all are appends
    """

    length: int
    upload_id: int | None
    is_new: bool
    is_copy: bool
    appended_from: int | None
    is_sized_ahead: bool
    is_closed_in_doubt: bool
    number: int = 0
    is_blank: bool = False


class Copies:
    """The kept copies of one mount, by node id.

    save  logs the nodes that have changed. It is None until they are restored: the log must not get half a state
    """

    def __init__(self, nodes: Nodes, send: SendCopy) -> None:
        self._nodes = nodes
        self._numbers = count(1)
        self.kept: dict[int, Copy | Log] = {}
        self.send = send
        self.save: Callable[[], None] | None = None

    def continue_ids(self, after: int) -> None:
        """Give new copies numbers above one up to which earlier processes have used them."""
        self._numbers = count(after + 1)

    def keep(self, node: Node, copy: Copy, as_file: Callable[[], AbstractContextManager[int]]) -> bool:
        """Keep a node's content, or update the facts of the copy that it has; return whether it is kept."""
        if node.id in self.kept:
            copy.number = self.kept[node.id].number
        else:
            copy.number = next(self._numbers)
            try:
                with as_file() as descriptor:
                    if not self.send(copy.number, descriptor):
                        return False
            except OSError as error:
                log.warning('"%s" would not survive the end of this process: %s', node.name, error)
                return False
        self.kept[node.id] = copy
        self.save_now(node)
        return True

    def keep_tail(self, node: Node, state: Log, descriptor: int) -> None:
        """Keep the file with a node's tail, which takes the place of its former one in one step."""
        former = self.kept.pop(node.id, None)
        former_number, state.number = former and former.number, next(self._numbers)
        if self.send(state.number, descriptor):
            self.kept[node.id] = state
        self.save_now(node)
        if former_number:
            self.send(former_number, None)

    def save_now(self, node: Node) -> None:
        """Log a node with the facts of its copy."""
        self._nodes.unsaved.add(node)
        if self.save is not None:
            self.save()

    def drop(self, node: Node) -> None:
        """End a node's copy, if it has one."""
        if (copy := self.kept.pop(node.id, None)) is not None:
            self.save_now(node)
            self.send(copy.number, None)
