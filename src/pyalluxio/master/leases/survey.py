"""Finds what a folder lease says: the form of its objects, and its exceptions. Pure.

An exception is a file with an inode, or a folder whose objects would differ from those of the lease. A folder that only
repeats its bucket is none, so one lease can cover a data set with many folders. Whatever the budget does not reach is
an exception, too, and gets a lease of its own when it is read.

A survey takes several steps, and is still right: its tree is lent before it begins, so each later change is claimed.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Container, Generator
from itertools import islice

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.client.ownership import slot_of
from pyalluxio.ids import SEQUENCE_MAX, sequence_number
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.leases import statuses
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.file_info import new_stable_id
from pyalluxio.master.ops.load_metadata import FoundStatus, StandIns
from pyalluxio.master.state import inode_tree, loaded
from pyalluxio.master.state.inode import NO_TTL, Inode
from pyalluxio.master.state.inode_tree import Lookup
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.wire.leases import has_slot

STEP_NAMES = 500
FOLDER_COST = 5  # in names
NAMES_BYTES_MAX = 1 << 20


class Look(Struct, frozen=True):
    """A new object as it would be loaded, and who may read it."""

    file: Inode
    acls: bytes


class Survey:
    """implied    the status of any folder in the bucket
    opens_ask  if not, a folder whose names are all loaded has no others
    """

    def __init__(self, mount: MountInfo, implied: FoundStatus, moved_ids: Container[int], *, opens_ask: bool) -> None:
        self._mount = mount
        self._implied = implied
        self._moved_ids = moved_ids
        self._opens_ask = opens_ask
        self.exceptions: list[str] = []
        self.folders: list[str] = []

    def look(self, context: ReadContext, found: Lookup, new_folder_count: int) -> Look:
        """Return the look of an object that has so many folders without inodes below those of a lookup."""
        chain = list(found.inodes)
        for is_directory in [*[True] * new_folder_count, False]:
            status = replace(self._implied, is_directory=is_directory)
            chain.append(StandIns(context, chain[-1], self._mount, 0).of(status))
        return Look(chain[-1], statuses.acls_of(context, chain))

    def is_plain(self, context: ReadContext, parent: Inode, folder: Inode) -> bool:
        """Return whether the objects in a folder look as they would if it had no inode."""
        return (
            folder.persistence_state == PERSISTED
            and not (folder.mount_point or folder.default_acl or parent.default_acl)
            and (folder.pinned, folder.ttl_ms) == (parent.pinned, NO_TTL)
            and (self._opens_ask or not folder.direct_children_loaded)
            and folder.acl == StandIns(context, parent, self._mount, 0).of(self._implied).acl
            and (stable_id := loaded.stable_id(context.tx, folder.id)) == new_stable_id(context, folder)
            and stable_id not in self._moved_ids
        )

    def walk(
        self, context: ReadContext, top: str, inode: Inode, slots: bytes, budget: int
    ) -> Generator[None, ReadContext, bool]:
        """Collect the paths below a folder; return False if they do not fit into a reply. It yields between steps."""
        waiting = deque([(top, inode, "")])
        size_bytes = 0
        step_left = STEP_NAMES
        budget -= inode.child_count
        while waiting and size_bytes <= NAMES_BYTES_MAX:
            if step_left <= 0:
                context, step_left = (yield), STEP_NAMES
            folder, parent, first = waiting.popleft()
            children = list(islice(inode_tree.children(context.tx, parent.id, first), STEP_NAMES))
            if len(children) == STEP_NAMES:
                waiting.appendleft((folder, parent, children[-1][0] + "\0"))
            step_left -= 1 + len(children)
            for name, child_id in children:
                path = paths.join(folder, name)
                names = self.exceptions
                is_needed = has_slot(slots, slot_of(path.encode()))
                if sequence_number(child_id) != SEQUENCE_MAX:  # only ids of files end with it
                    budget -= FOLDER_COST
                    step_left -= FOLDER_COST
                    child = inode_tree.inode(context.tx, child_id) if budget >= 0 else None
                    if child is None or child.child_count > budget or not self.is_plain(context, parent, child):
                        is_needed = True  # paths below it are in all slots
                    else:
                        names = self.folders
                        budget -= child.child_count
                        if child.child_count:
                            waiting.append((path, child, ""))
                if is_needed:
                    names.append(paths.relative(path, top))
                    size_bytes += len(names[-1].encode())
        return size_bytes <= NAMES_BYTES_MAX
