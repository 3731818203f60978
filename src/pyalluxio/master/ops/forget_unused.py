"""Decides whether an inode would come back as it is if it were forgotten; `master/forgetting` decides when."""

from __future__ import annotations

from collections.abc import Callable

from pyalluxio.journal.entries import TtlAction
from pyalluxio.master.ops import load_metadata
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state import intents, loaded
from pyalluxio.master.state.inode import NO_TTL, Inode
from pyalluxio.master.state.inode_tree import ancestors
from pyalluxio.master.state.inode_tree import inode as inode_of


def forgettable_path(context: ReadContext, inode_id: int, is_bucket: Callable[[int], bool]) -> str | None:
    """Return the path of an inode if nothing would be lost with it, not even a cached byte.

    is_bucket  takes the id of a mount
    """
    if not loaded.repeats_storage(context.tx, inode_id):
        return None
    inode = inode_of(context.tx, inode_id)
    if inode.child_count or any(name.startswith(intents.PREFIX) for name in inode.xattr or ()):
        return None
    if any(context.locations(block_id) or context.partly_cached(block_id)[0] for block_id in inode.block_ids):
        return None
    chain = ancestors(context.tx, inode)
    if chain[-2].pinned or any(map(_will_be_deleted, chain)):
        return None
    path = "/" + "/".join(each.name for each in chain[1:])
    mount = context.mounts.mount_of(path)
    is_same = load_metadata.would_keep_permissions(
        context, chain[-2], inode, mount, is_object=is_bucket(mount.mount_id)
    )
    return path if is_same else None


def _will_be_deleted(inode: Inode) -> bool:
    """The expiry of a folder deletes only the objects that have inodes."""
    return inode.ttl_ms != NO_TTL and inode.ttl_action is TtlAction.DELETE
