"""Gives a file the time of its object when another program has written the same content again.

`state/object_times.py` says how the cluster's own writes are told apart. A renamed folder has one record for all its
files. That of the root covers the writes of releases up to 0.4, which made none.
"""

from __future__ import annotations

from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.state import loaded
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import ancestors
from pyalluxio.master.state.intents import STORED_AT
from pyalluxio.master.state.mount_table import is_local
from pyalluxio.master.state.object_times import ROUNDING_MS, known_upto_ms, stored_at_ms

SET_ON_MOUNT = "fuse.mtime"
SET_TO_NOW = b"@"  # ends the value if the program named no time
# A bucket whose clock is ahead makes every write look like a rewrite, and a time that a program has named must
# survive that. S3 refuses requests beyond this difference.
SKEW_MAX_MS = 15 * 60_000


def is_younger(inode: Inode, object_ms: int | None) -> bool:
    """Return whether an object with a file's content was written after the one that the file knows."""
    return not inode.is_directory and (object_ms or 0) > known_upto_ms(inode.last_modified_ms, inode.xattr)


def note_own_write(context: OpContext, inode: Inode, path: str) -> None:
    """Record that the cluster has just uploaded or copied the objects of a file or folder."""
    is_needed = inode.is_directory or context.now_ms > inode.last_modified_ms
    if is_needed and not is_local(context.mounts.mount_of(path).ufs_uri):
        context.emit(_stored_at(inode, context.now_ms))


def adopt_time(context: OpContext, inode: Inode, object_ms: int) -> None:
    """Update a file whose object `is_younger`."""
    root, *way = ancestors(context.tx, inode)
    own_ms = max(stored_at_ms(each.xattr) for each in way)
    if not loaded.repeats_storage(context.tx, inode.id):
        if not stored_at_ms(root.xattr):
            context.emit(_stored_at(root, context.now_ms))
        own_ms = max(own_ms, stored_at_ms(root.xattr) or context.now_ms)
    if object_ms <= own_ms + ROUNDING_MS:
        context.emit_from_storage(_stored_at(inode, object_ms))
        return
    context.emit_from_storage(UpdateInodeEntry(id=inode.id, last_modification_time_ms=object_ms))
    if inode.xattr and SET_ON_MOUNT in inode.xattr:
        own_ms = max(own_ms, stored_at_ms(inode.xattr) or inode.last_modified_ms)
        if inode.xattr[SET_ON_MOUNT].endswith(SET_TO_NOW) or object_ms > own_ms + SKEW_MAX_MS:
            strategy = XAttrStrategy.DELETE_KEYS
            context.emit(UpdateInodeEntry(id=inode.id, xattr={SET_ON_MOUNT: b""}, xattr_update_strategy=strategy))
        else:  # for the next rewrite: the file's time no longer says when the cluster wrote it
            context.emit(_stored_at(inode, own_ms))


def _stored_at(inode: Inode, time_ms: int) -> UpdateInodeEntry:
    xattr = {STORED_AT: b"%d" % time_ms}
    return UpdateInodeEntry(id=inode.id, xattr=xattr, xattr_update_strategy=XAttrStrategy.UNION_REPLACE)
