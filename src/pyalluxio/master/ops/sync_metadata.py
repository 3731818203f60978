"""Metadata sync: decides whether an inode still matches the under storage, and how to update it if not.

`decide` is the plan for one path; the other functions apply a decision, in the namespace only. Reloading is deleting
and then loading (`load_metadata`). `sync_tree` compares whole directories. Source: Alluxio 2.9 UfsSyncUtils; differs:
it never deletes paths that only exist in the cluster.
"""

from __future__ import annotations

from enum import Enum

from msgspec import Struct

from pyalluxio.ids import NO_PARENT_ID
from pyalluxio.journal.entries import PERSISTED, UpdateInodeEntry, UpdateInodeFileEntry
from pyalluxio.master.ops import (
    load_metadata,
    object_attributes,
    older_version,
    persist_done,
    pin_quotas,
    rewritten_objects,
    stored_permissions,
)
from pyalluxio.master.ops.context import Chunks, OpContext, ReadContext
from pyalluxio.master.ops.delete import remove_inode
from pyalluxio.master.ops.forget_vanished import Forgotten, forget, is_under_way
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions, load_path
from pyalluxio.master.ops.pin_ledger import pinner_of
from pyalluxio.master.ops.stored_permissions import shared_mode
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup, path_of
from pyalluxio.master.state.mount_table import is_local
from pyalluxio.ufs import fingerprint as fingerprints
from pyalluxio.ufs.attributes import AS_OF


class Change(Enum):
    """What happens to the inode itself."""

    NOTHING = "nothing"
    UPDATE = "update"  # owner, group, mode and fingerprint become those of the storage; see `object_attributes`
    DELETE = "delete"  # with everything below it that was stored, in the namespace only
    RELOAD = "reload"  # DELETE, and then load it again
    LOAD = "load"  # there is no inode yet
    STORED = "stored"  # the storage has it, so it counts as persisted from now on
    CONFLICT = "conflict"  # it only exists here, and the storage has something else with its name: both stay


class Decision(Struct, frozen=True):
    """How to update one path; `compares_children`: its children are compared, too."""

    change: Change
    compares_children: bool = False


NOTHING = Decision(Change.NOTHING)


def decide(inode: Inode | None, found: FoundStatus | None, *, holds_mount_point: bool = False) -> Decision:
    """Compare an inode with the under storage's status of its path; None means that there is none.

    Files that are being written or persisted are not changed, nor are paths that only exist here. A directory is kept,
    whatever its attributes, if the storage has one, or if a mount point is at or below it.

    holds_mount_point  the path is a mount point, or one is below it
    """
    if inode is None:
        return NOTHING if found is None else Decision(Change.LOAD)
    here = fingerprints.parse(inode.ufs_fingerprint)
    there = None if found is None else fingerprints.parse(found.fingerprint)
    has_content = here is not None and there is not None and here.matches_version(there)
    if inode.persistence_state != PERSISTED:
        return _decide_unpersisted(inode, found, has_content=has_content)
    if not inode.is_directory and is_under_way(inode):
        return NOTHING
    if has_content and here is not None and there is not None and _is_current(here, there):
        if found is not None and is_rewritten(inode, found):
            return Decision(Change.UPDATE)
        return Decision(Change.NOTHING, compares_children=inode.is_directory)
    if inode.is_directory and (holds_mount_point or (found is not None and found.is_directory)):
        is_updated = inode.parent_id != NO_PARENT_ID and found is not None and found.is_directory
        return Decision(Change.UPDATE if is_updated else Change.NOTHING, compares_children=True)
    if not has_content:
        return Decision(Change.DELETE if found is None else Change.RELOAD)
    return Decision(Change.UPDATE)


def _is_current(here: fingerprints.Fingerprint, there: fingerprints.Fingerprint) -> bool:
    return here.matches_metadata(there) and (here.stamp, here.link) == (there.stamp, there.link)


def is_rewritten(inode: Inode, found: FoundStatus) -> bool:
    """Return whether a file whose content is unchanged needs another time, or its attributes again."""
    if found.is_object and rewritten_objects.is_younger(inode, found.last_modified_ms):
        return True
    return object_attributes.are_outdated_by(inode, found.last_modified_ms)


def may_have_other_names(inode: Inode, found: FoundStatus | None, count_max: int) -> bool:
    """Return whether a listed folder with fewer than `count_max` entries has a later time in its file system."""
    if found is None or found.is_object or not inode.direct_children_loaded or inode.child_count >= count_max:
        return False
    return (found.last_modified_ms or 0) > inode.last_modified_ms


def _decide_unpersisted(inode: Inode, found: FoundStatus | None, *, has_content: bool) -> Decision:
    if found is None:
        return NOTHING
    if inode.is_directory:
        return Decision(Change.UPDATE, compares_children=True) if found.is_directory else Decision(Change.CONFLICT)
    if found.is_directory:
        return Decision(Change.CONFLICT)
    if has_content and inode.completed:
        # Only a file that was stored before has a fingerprint: it was queued to be persisted again.
        return Decision(Change.STORED)
    if is_under_way(inode) or older_version.is_at(inode, found.fingerprint):
        return NOTHING
    return Decision(Change.CONFLICT)


def turns_out_stored(inode: Inode, found: FoundStatus) -> bool:
    """Return whether a bucket has a directory that was created here without asking it."""
    return inode.is_directory and inode.persistence_state != PERSISTED and found.is_directory and found.is_object


def holds_mount_point(context: ReadContext, path: str) -> bool:
    """Return whether a path is a mount point or has one below it."""
    return path in context.mounts.mounts or bool(context.mounts.below(path))


def is_unseen_in_folder(context: ReadContext, path: str) -> bool:
    """Return whether a file of a folder has no fingerprint, so that its absence on this host proves nothing.

    Official masters complete a file that they cannot find. Its worker has then stored it on its own host.
    """
    inode = lookup(context.tx, path).inode
    if inode is None or inode.is_directory or inode.ufs_fingerprint:
        return False
    return is_local(context.mounts.mount_of(path).ufs_uri)


def decide_path(context: ReadContext, path: str, found: FoundStatus | None) -> Decision:
    """Compare one path with the under storage's status of it.

    Raises:  InvalidPath: it leads through a file.
    """
    return decide(lookup(context.tx, path).inode, found, holds_mount_point=holds_mount_point(context, path))


# --- applying a decision -------------------------------------------------------------------------------------------


def update(context: OpContext, path: str, found: FoundStatus, *, keeps_permissions: bool = False) -> None:
    """Give an inode the owner, group, mode and fingerprint of the under storage.

    A deleted one is skipped, and so is the root: its owner is the superuser.

    keeps_permissions  only the fingerprint changes

    Source: differs from 2.9 in that the inode keeps its TTL.
    """
    inode = lookup(context.tx, path).inode
    if inode is None or inode.parent_id == NO_PARENT_ID:
        return
    if turns_out_stored(inode, found):
        load_metadata.mark_stored(context, inode, path)
    if object_attributes.are_outdated_by(inode, found.last_modified_ms):
        object_attributes.record(context, inode, {AS_OF: object_attributes.OUTDATED})
    if found.is_object and rewritten_objects.is_younger(inode, found.last_modified_ms):
        rewritten_objects.adopt_time(context, inode, found.last_modified_ms or 0)
    if found.fingerprint == inode.ufs_fingerprint and is_rewritten(inode, found):
        return
    acl = inode.acl
    mode = acl.mode if found.mode is None else shared_mode(found.mode, context.mounts.mount_of(path))
    owner, group = found.owner or acl.owner, found.group or acl.group
    if keeps_permissions or _permissions_stay(context, inode, path, found):
        owner, group, mode = acl.owner, acl.group, acl.mode
    text = found.fingerprint or inode.ufs_fingerprint
    if (owner, group, mode, text) == (acl.owner, acl.group, acl.mode, inode.ufs_fingerprint):
        # Otherwise every sync would update a directory that is stored but does not count as persisted.
        return
    context.emit_from_storage(UpdateInodeEntry(id=inode.id, owner=owner, group=group, mode=mode, ufs_fingerprint=text))


def delete(context: OpContext, path: str) -> Chunks[Forgotten]:
    """Forget a path with everything below it that was stored, in chunks; paths that only exist here stay.

    Nothing happens if it was deleted or contains a mount point.
    """
    inode = lookup(context.tx, path).inode
    if inode is None or inode.parent_id == NO_PARENT_ID or holds_mount_point(context, path):
        return Forgotten()
    forgotten = yield from forget(context, inode, path)
    return forgotten


def replace_file(context: OpContext, path: str, found: FoundStatus, options: LoadOptions) -> bool:
    """Forget a file and load what the storage has instead; False if there is no such file, or it has to stay.

    Raises:  InvalidPath: what the storage has cannot be loaded.
    """
    inode = lookup(context.tx, path).inode
    if inode is None or inode.is_directory or decide(inode, found).change is not Change.RELOAD:
        return False
    remove_inode(context, inode, path)
    inherit_permissions(context, load_path(context, path, {path: found}, options), inode, found, options)
    return True


def _permissions_stay(context: ReadContext, inode: Inode, path: str, found: FoundStatus) -> bool:
    return stored_permissions.stay(inode, found.fingerprint, context.mounts.mount_of(path), is_object=found.is_object)


def inherit_permissions(context: OpContext, new: Inode, old: Inode, found: FoundStatus, options: LoadOptions) -> None:
    """Give a reloaded file the ACL of its predecessor, and if `options` say so, also its pin and replication.

    An object has none of these, and its ETag also changes without its content, as by a rename of an older master. The
    TTL is not passed on: it could delete a file that another program has just written.
    """
    if new.is_directory:
        return
    if new.acl != old.acl and (
        options.keeps_permissions or _permissions_stay(context, old, path_of(context.tx, new), found)
    ):
        context.emit(UpdateInodeEntry(id=new.id, acl=acls.to_entry(old.acl)))
    if not options.keeps_permissions:
        return
    if (new.pinned, new.medium_types) != (old.pinned, old.medium_types):
        context.emit(UpdateInodeEntry(id=new.id, pinned=old.pinned, medium_type=old.medium_types))
    least, most = old.replication_min, old.replication_max
    if (new.replication_min, new.replication_max) != (least, most):
        context.emit(UpdateInodeFileEntry(id=new.id, replication_min=least, replication_max=most))
    if old.pinned:
        pin_quotas.keep_if_allowed(context, path_of(context.tx, new), new.id, pinner_of(old))


def mark_stored(context: OpContext, path: str, found: FoundStatus) -> None:
    """Mark a file persisted that the storage has, unless it was deleted here."""
    inode = lookup(context.tx, path).inode
    if inode is not None:
        persist_done.reported(context, inode.id, found.fingerprint)
