"""Refuses to delete a version of a file in place of which this mount has read an older one.

`mv` to another file system reads a file, and then deletes it. The read may have got an old version, within the maximum
age. The master refuses such a deletion only while it has that version, too, and the kernel's lookup before the unlink
may have just made it load the new one. So the mount compares that with what it has delivered.

The master also keeps an unread file that a listing has missed. It hears of no read that the mount has answered from an
early open or a kept status. So the mount repeats the deletion of the very version that it has delivered.
"""

from __future__ import annotations

import math
import stat
from time import monotonic, time

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.shown_status import shown_file
from pyalluxio.errors import FailedPrecondition, OtherVersionKept
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import fingerprint
from pyalluxio.ufs.stored_etag import is_written_by_worker

REFUSALS_MAX = 10_000
RACES_MAX = 3
SLACK_S = 2.0  # the kernel and the mount reuse a status, and the storage has its own clock


class StaleReads:
    """Deletes files. Its check asks the master only for files that were read, and never the storage."""

    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        self._refused: BoundedMap[int, None] = BoundedMap(REFUSALS_MAX)  # the ids of nodes

    async def delete(self, parent: Node, name: str) -> None:
        """Delete the file with a name. Raises OtherVersionKept, but only once for each version that was read."""
        path = self._tree.path_in(parent, name)
        nodes = (parent.children.get(name), self._tree.nodes.former_at(parent, name))
        read = next((node for node in nodes if node is not None and _was_read(node)), None)
        named_path = self._tree.nodes.named_path(parent, name)
        try:
            if read is None or read.id in self._refused or read.is_dirty or not read.attributes.ufs_fingerprint:
                await self._delete(path, named_path, read)
            else:
                await self._delete_unless_hidden(path, named_path, read)
        except OtherVersionKept:
            if read is not None:
                self._refused[read.id] = None
            raise

    async def _delete_unless_hidden(self, path: str, named_path: str, read: Node) -> None:
        """Delete the very file that was examined, since any lookup may load another one meanwhile."""
        found = await shown_file(self._tree.fs, path)
        for races_left in range(RACES_MAX, -1, -1):
            if found is not None and _was_hidden(read, found):
                raise OtherVersionKept.at(path)
            # Other hosts may give a log new versions all the time.
            file_id = found.file_id if found is not None and races_left else None
            try:
                await self._delete(path, named_path, read, file_id)
                return
            except FailedPrecondition as error:
                if isinstance(error, OtherVersionKept) or file_id is None:
                    raise
                found = await shown_file(self._tree.fs, path)
                if found is not None and found.file_id == file_id:
                    raise

    async def _delete(self, path: str, named_path: str, read: Node | None, file_id: int | None = None) -> None:
        fs = self._tree.fs
        try:
            await fs.delete(path, part_of=named_path, file_id=file_id)
        except OtherVersionKept:
            found = None if read is None else await shown_file(fs, path)
            if read is None or found is None or not _has_content_of(read, found):
                raise
            await fs.delete(path, part_of=named_path, file_id=found.file_id)


def _was_hidden(read: Node, found: FileInfo) -> bool:
    """Return whether a file was written while the mount still showed the one that it has read."""
    if not found.loaded_id or is_written_by_worker(found.xattr):
        return False  # what the cluster's own clients write is never hidden
    if found.origin_id == read.attributes.version.origin_id or _has_content_of(read, found):
        return False
    shown_until_s = time() - (monotonic() - read.known_s) + SLACK_S
    return found.last_modification_time_ms <= shown_until_s * 1000


def _has_content_of(read: Node, found: FileInfo) -> bool:
    return fingerprint.is_same_content(read.attributes.ufs_fingerprint, found.ufs_fingerprint)


def _was_read(node: Node) -> bool:
    return node.attributes.kind == stat.S_IFREG and (node.was_read or node.opened_s > -math.inf)
