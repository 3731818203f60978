"""What the leader knows about paths that have no inode.

Such a path may be absent from the storage, or it was never loaded, or its inode was forgotten. Only an earlier answer
of the storage tells these apart without a request, and during an outage.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

from pyalluxio import path as paths
from pyalluxio.errors import InvalidPath, NotLeader
from pyalluxio.master.namespace.freshness.known_names import KnownNames
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import NEVER_S
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.tree_sync import TreeSync
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.load_metadata import Missing
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.master.state.loaded import has_forgotten
from pyalluxio.master.state.mount_table import MountInfo


class Absences:
    """Records which paths the storage has lacked. `hit_count` and `miss_count` count answers of `is_known_absent`."""

    def __init__(self, master: FileSystemMaster, trees: TreeSync, known: KnownNames) -> None:
        self._master = master
        self._times = master.freshness.times
        self._trees = trees
        self._known = known
        self.hit_count = self.miss_count = 0

    def is_known_absent(self, path: str) -> bool:
        """Return whether the under storage was found to lack the path, and it cannot have appeared since."""
        is_absent = False
        with suppress(InvalidPath), self._master.view() as context:
            found, mount_id = lookup(context.tx, path), context.mounts.mount_of(path).mount_id
            is_absent = not found.is_complete and self._times.is_absent(found.path_of(len(found.inodes)), mount_id)
        self.hit_count += is_absent
        self.miss_count += not is_absent
        return is_absent

    def knows_all_names(self, context: ReadContext, path: str) -> bool:
        """Return whether all names were loaded once in a directory, or in the deepest one above a missing path."""
        return self._known.has_all(lookup(context.tx, path))

    def was_lacking(self, found: Lookup, top: str) -> bool:
        """Return whether a listing, however old, has lacked a path that is missing in the mount at `top`."""
        if self._known.has_all(found):
            return True
        parent = found.path_of(len(found.inodes) - 1)
        if not self._times.is_listed(parent, top):
            return False
        listed = self._times.entry(found.path_of(len(found.inodes)), top)
        since_s = self._times.since_s(parent, Descendants.ONE, NEVER_S)
        return listed is not None and listed.status is None and listed.segment.span.asked_s > since_s

    def has_lacked(self, found: Lookup, mount: MountInfo) -> bool:
        """Return whether an earlier answer of the storage, however old, has lacked a path that is missing here."""
        times, first = self._times, found.path_of(len(found.inodes))
        was_asked = times.confirmed_s(first, mount.path) > times.since_s(
            first, Descendants.NONE, NEVER_S, is_missing=True
        )
        is_lacking = was_asked and not times.is_unloaded(first, mount.path)
        return is_lacking or found.deepest.direct_children_loaded or times.is_absent(first, mount.mount_id)

    def may_be_forgotten(self, path: str) -> bool:
        """Return whether a path has no inode, and may have had one."""
        with suppress(InvalidPath), self._master.view() as context:
            found = lookup(context.tx, path)
            return not found.is_complete and has_forgotten(found.deepest) and not self.is_known_absent(path)
        return False

    def note_absent(self, component: Missing) -> None:
        """Note that the storage has just lacked a path."""
        with self._master.view() as context:
            top = context.mounts.mount_of(component.path).path
        if self._trees.is_comparing or self._times.is_unloaded(component.path, top):
            for is_directory in (False, True):
                self._times.removed(component.path, self._master.clock.monotonic_s(), is_directory=is_directory)
        self._times.lacked(component.path, component.mount_id, self._master.clock.monotonic_s())

    @contextmanager
    def creating(self, path: str, *, is_directory: bool) -> Iterator[None]:
        """Surround the creation of a path, to note the new directories in which the storage has nothing."""
        depth = None
        with suppress(InvalidPath), self._master.view() as context:
            found = lookup(context.tx, path)
            if len(found.inodes) < len(found.names) + is_directory:
                mount, top = context.mounts.mount_of(path), found.path_of(len(found.inodes))
                if self.was_lacking(found, mount.path) or self._times.is_absent(top, mount.mount_id):
                    depth = len(found.inodes)
                absent_s = self._times.confirmed_s(top, mount.path)
                if absent_s != NEVER_S and not self._times.is_unloaded(top, mount.path):
                    self._times.whole(top, absent_s)  # a listing of its parent alone would not answer for its content
        yield
        if depth is not None:
            with suppress(InvalidPath, NotLeader), self._master.view() as context:
                self._known.began_empty(context, path, depth)

    def dropping(self, path: str) -> None:
        """Note that a path is about to be removed from the namespace, and stays in the storage."""
        with suppress(InvalidPath), self._master.view() as context:
            self._known.dropped(context, path)

    def note_unloaded_in(self, folder_id: int) -> None:
        """Note that a worker has stored a file in a folder."""
        self._known.note_unloaded_in(folder_id)

    def forgot(self, forgotten: Sequence[str]) -> None:
        """Note that the inodes of stored paths were dropped."""
        for directory in dict.fromkeys(map(paths.parent, forgotten)):
            self._times.forgot_in(directory, self._master.clock.monotonic_s())
