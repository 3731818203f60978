"""Who has a file open on a mount that users share. `write/admission.py` checks them if another file takes its name."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import NamedTuple

from pyalluxio.fuse.inodes.local_users import ClusterUser
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.kernel.protocol import Request

# The request of the current task, if it opens a file or sets attributes on a shared mount.
CALLER: ContextVar[Request | None] = ContextVar("caller", default=None)


async def for_caller(handler: Callable[[Request], Awaitable[bytes]], request: Request) -> bytes:
    """Answer a request with `CALLER` set."""
    before = CALLER.set(request)
    try:
        return await handler(request)
    finally:
        CALLER.reset(before)


class Opener(NamedTuple):
    """One open(2). Processes before 0.5 have not saved its ids."""

    user: ClusterUser
    pid: int
    flags: int
    uid: int | None = None
    gid: int | None = None

    @property
    def bits(self) -> int:
        """The permissions that it has needed."""
        reads, writes = self.flags & os.O_ACCMODE != os.O_WRONLY, bool(self.flags & (os.O_ACCMODE | os.O_TRUNC))
        return os.R_OK * reads | os.W_OK * writes


class Openers:
    """Those of all nodes. A writer counts until its changes are stored, also after its close."""

    def __init__(self) -> None:
        self._open: dict[Node, dict[int, Opener]] = {}  # by handle
        self._closed: dict[Node, dict[tuple[int | None, int | None], Opener]] = {}  # by ids

    def of(self, node: Node) -> set[Opener]:
        """Return those who can see a node's bytes, or may have written unstored ones."""
        closed = self._closed.get(node, {}) if node.is_dirty else {}
        return {*self._open.get(node, {}).values(), *closed.values()}

    def add(self, node: Node, handle_id: int, opener: Opener) -> None:
        """Note an open."""
        self._open.setdefault(node, {})[handle_id] = opener

    def remove(self, node: Node, handle_id: int) -> None:
        """Note the last close of a handle."""
        if node in self._open and (opener := self._open[node].pop(handle_id, None)) is not None:
            if not self._open[node]:
                del self._open[node]
            if node.is_dirty and opener.bits & os.W_OK:
                self._closed.setdefault(node, {})[opener.uid, opener.gid] = opener

    def forget_closed(self, node: Node) -> None:
        """Note that a node has no unstored changes."""
        self._closed.pop(node, None)
