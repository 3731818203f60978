"""Keeps private what a failed rename has left in a bucket, in secure mode.

A bucket renames by copying and deleting, and its objects have no permissions. If a rename is given up in between, its
copies would be loaded with the defaults of the mount, or with the permissions of the file that they have replaced. So
the batch that ends its intent gives the target an inode that closes them. If there are none, a sync removes that inode.
"""

from __future__ import annotations

from pyalluxio import path as paths
from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.journal.entries import UpdateInodeEntry
from pyalluxio.master.ops import delete, load_metadata, older_version
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions
from pyalluxio.master.ops.stored_permissions import recorded_acl
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state.inode import NO_TTL, Inode
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.master.state.mount_table import is_local

_OTHERS_READ = 0o044


def would_be_private(context: ReadContext, source: Inode, path: str) -> bool:
    """Return whether a rename makes copies that some user must not read. A folder may have such files."""
    if not (context.settings.is_secure and older_version.is_stored(source)):
        return False
    return not (_is_public(older_version.guarded(context, source)) or is_local(context.mounts.mount_of(path).ufs_uri))


def _is_public(inode: Inode) -> bool:
    return not (inode.is_directory or inode.acl.is_extended) and inode.acl.mode & _OTHERS_READ == _OTHERS_READ


def close(context: OpContext, path: str, new_path: str) -> None:
    """Close the target of a rename that is given up."""
    tx, folder = context.tx, paths.parent(new_path)
    source, target, parent = inode_at(tx, path), inode_at(tx, new_path), inode_at(tx, folder)
    if source is None or parent is None or not would_be_private(context, source, path):
        return
    source = older_version.guarded(context, source)
    load_metadata.mark_stored(context, parent, folder)
    if target is None:
        target = _load_copy(context, source, parent, new_path)
    elif target.is_directory:
        load_metadata.mark_stored(context, target, new_path)
    elif not target.completed:  # its deletion would spare an object that it has not written
        delete.remove_inode(context, target, new_path)
        unfinished, target = target, _load_copy(context, source, parent, new_path)
        restrict(context, target, unfinished)
    elif not older_version.is_stored(target):  # every master with a secure mode knows older versions
        older_version.replace(context, target, older_version.stored_fingerprint(source) or older_version.UNKNOWN)
    restrict(context, inode_of(tx, target.id), source)


def _load_copy(context: OpContext, source: Inode, parent: Inode, path: str) -> Inode:
    """Add the inode of a copy.

    The object may be another program's. So it gets the source's permissions only if every user could read it anyway.
    """
    stored = recorded_acl(source, context.mounts.mount_of(path)) or acls.plain("", "", 0)
    fingerprint = older_version.fingerprint_of(source) or source.ufs_fingerprint
    status = FoundStatus(
        paths.name(path),
        source.is_directory,
        source.length_bytes,
        stored.owner,
        stored.group,
        stored.mode,
        fingerprint=fingerprint,
        is_object=True,
    )
    copy = load_metadata.add(context, parent, path, status, LoadOptions(source.block_size_bytes))
    if _is_public(copy):
        context.emit(UpdateInodeEntry(id=copy.id, acl=acls.to_entry(source.acl)))
    return inode_of(context.tx, copy.id)


def restrict(context: OpContext, inode: Inode, other: Inode) -> None:
    """Leave a path only the readers that it shares with another one, whose objects it may have instead of its own."""
    acl = inode.acl
    if inode.is_directory or acl.owner != other.owner:
        root = inode_of(context.tx, ROOT_INODE_ID).acl
        acl = acls.plain(root.owner, root.group, 0)
    elif acl != other.acl:
        acl = acls.plain(acl.owner, acl.group, acl.mode & 0o700)
    else:
        return
    context.emit(UpdateInodeEntry(id=inode.id, acl=acls.to_entry(acl), ttl=NO_TTL))  # a TTL could drop the inode
