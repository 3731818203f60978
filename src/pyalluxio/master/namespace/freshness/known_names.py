"""Which absent names and whole listings the leader can vouch for while an under storage is away.

Such an answer may be old, but the storage must have given it once. The names in a directory are all known if it was
listed completely, or if the cluster created it where the storage was known to have nothing. The second case lets a job
continue to write into its new output directory, although it asks for each name before it creates it.
"""

from __future__ import annotations

from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.master.state.loaded import has_forgotten
from pyalluxio.runtime.bounded_map import BoundedMap


class KnownNames:
    """Remembers the directories that began empty, by inode id. In memory only, bounded, and pure."""

    def __init__(self, capacity: int) -> None:
        self._began_empty: BoundedMap[int, None] = BoundedMap(capacity)
        self._dropped: BoundedMap[str, None] = BoundedMap(capacity)  # stored paths that were removed from the namespace

    def has_all(self, found: Lookup) -> bool:
        """Return whether all names are known in a directory, or in the deepest one above a missing path."""
        if self._dropped and not found.is_complete and found.path_of(len(found.inodes)) in self._dropped:
            return False
        for directory in reversed(found.inodes):
            if has_forgotten(directory):
                break
            if directory.direct_children_loaded or directory.id in self._began_empty:
                return True
            # One that is not persisted was not among the stored names of its parent. This survives a fail-over.
            if directory.persistence_state == PERSISTED:
                break
        return False

    def began_empty(self, context: ReadContext, path: str, depth: int) -> None:
        """Record that the directories of a path from `depth` on were created where the storage had nothing."""
        for inode in lookup(context.tx, path).inodes[depth:]:
            if inode.is_directory:
                self._began_empty[inode.id] = None

    def dropped(self, context: ReadContext, path: str) -> None:
        """Record that a path is removed from the namespace although the storage keeps it."""
        inode = lookup(context.tx, path).inode
        if inode is not None and inode.persistence_state == PERSISTED:
            self._began_empty.pop(inode.parent_id, None)
            self._dropped[path] = None

    def note_unloaded_in(self, folder_id: int) -> None:
        """Record that a directory has a name without an inode."""
        self._began_empty.pop(folder_id, None)

    def clear(self) -> None:
        """Forget everything."""
        self._began_empty.clear()
        self._dropped.clear()
