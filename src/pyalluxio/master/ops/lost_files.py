"""Reverts a LOST file to the version that its under storage still has.

A file that replaces a stored one exists only on workers until it is persisted (`older_version`). If they lose it, its
inode hides the last good version: that cannot be read, and would be deleted with it. So the path gets a new inode for
the stored version.

The lost version is not deleted, because its worker may still return with the only copy. It moves to a temporary name
in the same directory, which listings hide, and expires there after `KEPT_DAYS`.
"""

from __future__ import annotations

from collections.abc import Iterable

from pyalluxio import path as paths
from pyalluxio.errors import FailedPrecondition, InvalidPath, NewestVersionAway, SafeMode
from pyalluxio.ids import BLOCKS_MAX, file_id_of_block
from pyalluxio.journal.entries import LOST, RenameEntry, TtlAction, UpdateInodeEntry, UpdateInodeFileEntry
from pyalluxio.master.ops import checks, load_metadata, older_version, stored_permissions, write_through
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.delete import DeleteRequest
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.inode_tree import lookup, path_of
from pyalluxio.master.state.tx import INODES

KEPT_DAYS = 7
_KEPT_MS = KEPT_DAYS * 86_400_000


class HidesStoredVersion(FailedPrecondition):
    """A call met a LOST file that has to be reverted first."""

    @classmethod
    def at(cls, path: str) -> HidesStoredVersion:
        return cls(f'The newest version of "{path}" was lost, and its stored version is not loaded yet; try again.')


def hides_stored_version(context: ReadContext, inode: Inode) -> bool:
    """Return whether a file is LOST and has to be reverted."""
    return inode.persistence_state == LOST and _has_only_older_version(context, inode)


def _has_only_older_version(context: ReadContext, inode: Inode) -> bool:
    """Return whether a file cannot be read from the workers now, and replaced a version that is still stored."""
    return (
        _has_older_version(inode) and not context.may_lack_places and not all(map(context.locations, inode.block_ids))
    )


def _has_older_version(inode: Inode) -> bool:
    # A file that only waits for its rename is complete in the storage, unlike one that was announced to a bucket.
    is_written = bool(inode.temp_ufs_path) and write_through.published(inode) is None
    return bool(older_version.fingerprint_of(inode)) and (inode.persistence_state == LOST or not is_written)


def is_lost_version(inode: Inode) -> bool:
    """Return whether an inode is the lost version of a reverted file: its temporary name contains its own id."""
    if inode.persistence_state != LOST or not paths.is_temporary(inode.name):
        return False
    return paths.beside(f"/{paths.without_mark(inode.name)}", inode.id) == f"/{inode.name}"


def deleted_overwrite(context: ReadContext, request: DeleteRequest) -> Inode | None:
    """Return the file that a deletion names, if only its older version is stored; a directory is deleted in any case.

    Raises:  AccessDenied: the caller may not delete such a file.
    """
    try:
        found = lookup(context.tx, request.path)
    except InvalidPath:
        return None  # the deletion reports it, unless it is a repeated one
    inode = found.inode
    if inode is None or request.unchecked or not _has_older_version(inode) or context.is_done(request.operation_id):
        return None
    checks.check_removal(context, found)
    return inode


def check_lost(context: ReadContext, path: str, inode: Inode) -> None:
    """Refuse to delete such a file that cannot be read, unless it can be reverted instead.

    Raises:  NewestVersionAway: it is not LOST yet, since its worker may return.
             SafeMode: a worker may have the file and not have reported it yet.
    """
    if context.may_lack_places:
        raise SafeMode(f'No worker is known yet to have "{path}", since this master has just begun to lead; try again.')
    if not hides_stored_version(context, inode):
        raise NewestVersionAway(
            f'"{path}{NewestVersionAway.MARK}, so the older one in the under storage is the last that can be read. '
            "Start the worker; or use `fs rm --alluxioOnly` to get the older version back with the permissions of the "
            "storage, or `fs rm -U` to delete both."
        )


def of_overwrites(context: ReadContext, block_ids: Iterable[int]) -> list[int]:
    """Return those missing blocks whose files have replaced a version that is still stored."""
    inodes = ((block_id, context.tx.get(INODES, file_id_of_block(block_id))) for block_id in block_ids)
    return [block_id for block_id, inode in inodes if inode is not None and _has_only_older_version(context, inode)]


def paths_to_revert(context: ReadContext, lost_block_ids: Iterable[int]) -> list[str]:
    """Return the paths of those files with lost blocks that hide a stored version."""
    inodes = (context.tx.get(INODES, file_id) for file_id in dict.fromkeys(map(file_id_of_block, lost_block_ids)))
    return [path_of(context.tx, one) for one in inodes if one is not None and hides_stored_version(context, one)]


def revert(context: OpContext, path: str, stored: FoundStatus | None) -> str | None:
    """Replace a LOST file with its stored version; return the lost version's new path, None if nothing is done.

    The stored version gets the permissions, TTL, pin and replication of the lost one, which are what the user last
    chose for the path. A bucket has no permissions of its own for a file, so a private file would become public.
    In secure mode it gains no readers: the new version may have been written to remove a secret.

    stored  the under storage's status of the path; without a file there, the record of the older version is removed
    """
    lost = lookup(context.tx, path).inode
    if lost is None or not hides_stored_version(context, lost):
        return None
    update = UpdateInodeEntry(id=lost.id)
    older_version.forget(update)
    if stored is None or stored.is_directory:
        context.emit(update)
        return None
    lost_path = paths.beside(path, lost.id)
    if lookup(context.tx, lost_path).inode is not None:
        lost_path = paths.beside(paths.join(paths.parent(path), f"{context.random_id():x}-{lost.name}"), lost.id)
    context.emit(
        RenameEntry(
            id=lost.id,
            op_time_ms=context.now_ms,
            new_parent_id=lost.parent_id,
            new_name=paths.name(lost_path),
            path=path,
            new_path=lost_path,
        )
    )
    update.ttl, update.ttl_action = max(0, context.now_ms - lost.creation_time_ms) + _KEPT_MS, TtlAction.DELETE
    context.emit(update)
    loaded = _load(context, path, lost, stored)
    model, mount = older_version.guarded(context, lost), context.mounts.mount_of(path)
    is_unchanged = stored_permissions.stay(lost, stored.fingerprint, mount, is_object=stored.is_object)
    if context.settings.is_secure and not is_unchanged:
        model = older_version.limited(context, model, loaded.acl)
    _copy_attributes(context, model, loaded.id)
    return lost_path


def _load(context: OpContext, path: str, lost: Inode, stored: FoundStatus) -> Inode:
    """Give the stored version an inode, whatever its name and length: without one, nothing would guard it."""
    block_size_bytes = lost.block_size_bytes
    if stored.length_bytes > BLOCKS_MAX * block_size_bytes:
        block_size_bytes = 1 << (stored.length_bytes // BLOCKS_MAX).bit_length()
    would_expose = lost.ttl_action is TtlAction.DELETE_ALLUXIO and older_version.is_guarded(context, lost)
    options = LoadOptions(block_size_bytes, ttl_action=TtlAction.FREE if would_expose else lost.ttl_action)
    parent = inode_of(context.tx, lost.parent_id)
    load_metadata.mark_stored(context, parent, paths.parent(path))
    return load_metadata.add(context, parent, path, stored, options)


def _copy_attributes(context: OpContext, lost: Inode, file_id: int) -> None:
    # A TTL counts from the creation time, so the file expires when the lost version would have.
    context.emit(
        UpdateInodeEntry(
            id=file_id,
            creation_time_ms=lost.creation_time_ms,
            ttl=lost.ttl_ms,
            acl=acls.to_entry(lost.acl),
            pinned=lost.pinned,
            medium_type=lost.medium_types,
        )
    )
    now = inode_of(context.tx, file_id)
    if (now.replication_min, now.replication_max) != (lost.replication_min, lost.replication_max):
        context.emit(
            UpdateInodeFileEntry(id=file_id, replication_min=lost.replication_min, replication_max=lost.replication_max)
        )
