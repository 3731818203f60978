"""The locks of flock(2) within one mount.

The kernel would keep them by inode. But a file that another client writes gets a new inode (`nodes`), so a second
program could lock it while the first still holds the old one. Here all versions of a file share the lock of their name.
A file that is deleted or replaced through this mount takes its lock with it, as on a local disk.
"""

from __future__ import annotations

import asyncio
import errno
import fcntl
from typing import NamedTuple

from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.kernel.refusals import Refused


class Held(NamedTuple):
    """The lock of one handle."""

    node: Node
    is_exclusive: bool

    def excludes(self, other: Held) -> bool:
        return (self.is_exclusive or other.is_exclusive) and _is_one_file(self.node, other.node)


class Locks:
    """The locks by the ids of their handles. A wait ends with a signal to its program, and has no deadline."""

    def __init__(self) -> None:
        self.held: dict[int, Held] = {}
        self._unlocked = asyncio.Event()

    async def set(self, handle_id: int, node: Node, kind: int, *, waits: bool) -> None:
        """Give a handle F_RDLCK, F_WRLCK or F_UNLCK. Raises EAGAIN.

        As in the kernel, a lock of the other kind is given up first, so two readers that upgrade cannot deadlock.
        """
        if kind not in (fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK):
            raise Refused(errno.EINVAL)
        wanted = None if kind == fcntl.F_UNLCK else Held(node, kind == fcntl.F_WRLCK)
        if self.held.get(handle_id) != wanted:
            self.unlock(handle_id)
        if wanted is None:
            return
        while any(other_id != handle_id and wanted.excludes(other) for other_id, other in self.held.items()):
            if not waits:
                raise Refused(errno.EAGAIN)
            await self._unlocked.wait()
        self.held[handle_id] = wanted

    def unlock(self, handle_id: int) -> None:
        """Drop the lock of a handle, if it has one."""
        if self.held.pop(handle_id, None) is not None:
            self._unlocked.set()
            self._unlocked = asyncio.Event()


def _is_one_file(one: Node, other: Node) -> bool:
    if one is other or one.is_deleted or other.is_deleted:
        return one is other
    return one.name == other.name and one.last_parent is other.last_parent
