"""Shared code for creating files and directories: checks, missing parents, and parents missing in the under storage."""

from __future__ import annotations

from enum import IntEnum

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.errors import FileAlreadyExists, FileDoesNotExist, InvalidPath
from pyalluxio.journal.entries import (
    NOT_PERSISTED,
    PERSISTED,
    TO_BE_PERSISTED,
    InodeDirectoryEntry,
    OperationId,
    TtlAction,
    UpdateInodeEntry,
)
from pyalluxio.master.ops import checks, limits, new_permissions, ttl_rights
from pyalluxio.master.ops.context import OpContext, ReadContext, require
from pyalluxio.master.ops.ufs_steps import MakeDirectory, StepResult, UfsResults
from pyalluxio.master.ops.write_type import WriteType
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state import features
from pyalluxio.master.state.acl import WRITE
from pyalluxio.master.state.inode import NO_TTL, Inode
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.master.state.mount_table import is_local
from pyalluxio.master.state.tx import INODES
from pyalluxio.wire import key_folders


class XAttrPropagation(IntEnum):
    """Whether extended attributes of a created path also go to the parents created with it."""

    NEW_PATHS = 1
    LEAF_NODE = 2


class CreateRequest(Struct):
    """Options of both kinds of creation, exactly as in the request; `path` is canonical."""

    path: str
    recursive: bool = False
    mode: int = 0
    write_type: WriteType = WriteType.MUST_CACHE
    ttl_ms: int = NO_TTL
    ttl_action: TtlAction = TtlAction.DELETE
    xattr: dict[str, bytes] = field(default_factory=dict)
    xattr_propagation: XAttrPropagation = XAttrPropagation.NEW_PATHS
    checks_s3_bucket: bool = False
    operation_id: OperationId | None = None
    unmasked_mode: int | None = None  # see `new_permissions.inherited`
    parent_umask: int = 0  # bits that parents which are created with it do not get


def check(context: ReadContext, request: CreateRequest) -> Lookup:
    """Run the checks that precede the existence check; return which components exist.

    Raises:  FileDoesNotExist: the bucket; InvalidPath: through a file; AccessDenied; InvalidArgument.
    """
    path = request.path
    found = lookup(context.tx, path)
    if request.checks_s3_bucket and len(found.names) > 1 and len(found.inodes) < 2:
        raise FileDoesNotExist(f'Bucket "{found.path_of(1)}" does not exist.')
    checks.check_parent_permission(context, found, WRITE)
    checks.check_new_name(context, found)
    checks.check_writable_mount(context, path)
    if request.write_type.is_through:
        checks.check_ufs_mode(context, path, "Creating a path")
    if request.xattr and request.xattr_propagation is XAttrPropagation.NEW_PATHS:
        limits.check_propagated(path, request.xattr, len(found.names) - len(found.inodes))
    return found


def check_parents(found: Lookup, *, recursive: bool) -> None:
    """Check that the parents exist or may be created.

    Raises:  FileAlreadyExists: the root; InvalidPath: the deepest component is a file; FileDoesNotExist.
    """
    if not found.names:
        raise FileAlreadyExists('Path "/" already exists: it is the root.')
    if found.is_complete:
        return
    if not found.deepest.is_directory:
        raise InvalidPath(f'Path "{found.path}" leads through the file "{found.path_of(len(found.inodes) - 1)}".')
    missing = len(found.inodes)
    if missing < len(found.names) and not recursive:
        raise FileDoesNotExist(
            f'Path "{found.path}" cannot be created: component {missing} ("{found.names[missing - 1]}") does not '
            "exist. Create it first, or use the option that creates parents."
        )


# --- the under storage ---------------------------------------------------------------------------------------------


def parent_steps(context: ReadContext, found: Lookup, request: CreateRequest) -> list[MakeDirectory]:
    """Return steps for the directories that the under storage needs before the path itself, top-down.

    They are the parents that are not persisted or do not exist yet, within the path's mount point.
    """
    mounts = context.mounts
    mount = mounts.mount_of(request.path)
    steps = []
    for depth in range(1, len(found.names)):
        path = found.path_of(depth)
        if not paths.is_below(path, mount.path):
            continue
        if depth < len(found.inodes):
            inode = found.inodes[depth]
            if inode.persistence_state != PERSISTED:
                steps.append(parent_step(context, path, inode))
        else:
            owner, group = creator(context, found.deepest)
            mode, ufs_path = _parent_mode(context, request), mounts.resolve(path).ufs_path
            steps.append(MakeDirectory(path, ufs_path, mount.mount_id, owner, group, mode, is_implied=True))
    return steps


def _parent_mode(context: ReadContext, request: CreateRequest) -> int:
    return context.settings.directory_mode & ~request.parent_umask


def limit_mode(context: ReadContext, request: CreateRequest, umask: int, source_mode: int, *, is_chosen: bool) -> None:
    """Give a new path in a folder no more rights than its writer would give it there.

    A bucket has no modes, and all who may read it expect to read it through the cache, too. The owner keeps its rights,
    since it still has to write the path.

    is_chosen  the caller has named a mode, which stays; only new parents are limited
    """
    if not is_local(context.mounts.mount_of(request.path).ufs_uri):
        return
    if features.is_on(context.tx, features.Feature.PARENT_UMASK) and request.recursive:
        request.parent_umask = umask & 0o077 & context.settings.directory_mode
    if not is_chosen:
        request.mode &= source_mode & ~umask | 0o700
        if request.unmasked_mode is not None:
            request.unmasked_mode &= source_mode | 0o700


def parent_step(context: ReadContext, path: str, directory: Inode) -> MakeDirectory:
    """Return the step that stores an existing directory, since a path below it is about to be stored."""
    ufs_path, mount = context.mounts.resolve(path)
    is_implied = not key_folders.is_written(directory.xattr)
    acl = directory.acl
    return MakeDirectory(
        path, ufs_path, mount.mount_id, acl.owner, acl.group, acl.masked_mode, is_implied, is_sticky=directory.is_sticky
    )


def check_results(context: ReadContext, found: Lookup, request: CreateRequest, results: UfsResults) -> None:
    """Check, before anything changes, that the under storage has every parent that it needs.

    Raises:  StalePlan.
    """
    if request.write_type.is_through:
        for step in parent_steps(context, found, request):
            results.at(step.path)


def persist_ancestors(context: OpContext, found: Lookup, results: UfsResults) -> None:
    """Mark the existing ancestors persisted that the under storage now has, top-down."""
    mount = context.mounts.mount_of(found.path)
    for depth in range(1, min(len(found.inodes), len(found.names))):
        inode, path = found.inodes[depth], found.path_of(depth)
        if inode.persistence_state == PERSISTED or not paths.is_below(path, mount.path):
            continue
        result = results.at(path)
        context.emit(UpdateInodeEntry(id=inode.id, persistence_state=TO_BE_PERSISTED))
        context.emit(persisted(inode.id, result))


def persisted(inode_id: int, result: StepResult) -> UpdateInodeEntry:
    """Return the entry that marks a directory persisted, with its attributes in the under storage."""
    entry = UpdateInodeEntry(id=inode_id, persistence_state=PERSISTED, group=result.group or None)
    # Without it, the next sync would give the directory the owner and mode of the whole bucket.
    entry.ufs_fingerprint = result.fingerprint or None
    if result.adopted:
        entry.owner, entry.mode = result.owner or None, result.mode
        entry.last_modification_time_ms = result.last_modified_ms
        entry.overwrite_modification_time = True if result.last_modified_ms is not None else None
        entry.xattr = dict(result.xattr) if result.xattr else None
    return entry


# --- entries -------------------------------------------------------------------------------------------------------


def creator(context: ReadContext, parent: Inode) -> tuple[str, str]:
    """Return the owner and group of new paths of the caller; without authentication both come from the parent."""
    group = context.groups[0] if context.groups else ""
    if not context.user and not group and context.settings.inherits_owner_and_group:
        return parent.owner, parent.group
    return context.user, group


def touch_parent(context: OpContext, parent: Inode, request: CreateRequest) -> None:
    """Update the times of the deepest existing parent, and give it the attributes that new paths get."""
    xattr = request.xattr if request.xattr_propagation is XAttrPropagation.NEW_PATHS else None
    if xattr:  # they replace those of the parent, whose sticky bit only its owner may change
        xattr = {name: value for name, value in xattr.items() if name != paths.STICKY}
        if xattr and parent.is_sticky:
            xattr |= paths.STICKY_XATTR
    now = context.now_ms
    if now > parent.last_modified_ms or now > parent.last_accessed_ms or xattr:
        context.emit(
            UpdateInodeEntry(
                id=parent.id,
                last_modification_time_ms=now,
                last_access_time_ms=now,
                xattr=xattr or None,
            )
        )


def create_missing_parents(context: OpContext, found: Lookup, request: CreateRequest, results: UfsResults) -> Inode:
    """Create the directories between the deepest existing one and the path; return the path's parent."""
    parent = found.deepest
    for depth in range(len(found.inodes), len(found.names)):
        path = found.path_of(depth)
        result = results.at(path) if request.write_type.is_through and _is_in_mount(context, path) else None
        xattr = request.xattr if request.xattr_propagation is XAttrPropagation.NEW_PATHS else {}
        parent = add_directory(context, parent, path, _parent_mode(context, request), request, xattr, result)
    return parent


def _is_in_mount(context: OpContext, path: str) -> bool:
    return path != context.mounts.mount_of(path).path


def add_directory(
    context: OpContext,
    parent: Inode,
    path: str,
    mode: int,
    request: CreateRequest,
    xattr: dict[str, bytes],
    result: StepResult | None,
    operation_id: OperationId | None = None,
) -> Inode:
    """Create one directory; `result` is that of its creation in the under storage, None if there was none."""
    now = context.now_ms
    owner, group = creator(context, parent)
    modified = now
    is_unmasked_parent = context.settings.is_secure and paths.is_below(request.path, path)
    unmasked_mode = request.unmasked_mode if path == request.path else 0o777 if is_unmasked_parent else None
    if result is not None:
        group = result.group or group
    if result is not None and result.adopted:
        owner = result.owner or owner
        mode, unmasked_mode = mode if result.mode is None else result.mode, None
        modified = now if result.last_modified_ms is None else result.last_modified_ms
        xattr = {**xattr, **(result.xattr or {})}
    acl, default_acl = new_permissions.inherited(parent, owner, group, mode, unmasked_mode), parent.default_acl
    ttl_ms = NO_TTL if paths.is_temporary(request.path) else request.ttl_ms  # that one cleans up after a dead writer
    inode_id = context.ids.directory(context.tx, context.emit)
    context.emit(
        InodeDirectoryEntry(
            id=inode_id,
            parent_id=parent.id,
            name=paths.name(path),
            persistence_state=NOT_PERSISTED if result is None else PERSISTED,
            pinned=parent.pinned,
            creation_time_ms=now,
            last_modification_time_ms=modified,
            mount_point=False,
            direct_children_loaded=False,
            ttl=ttl_ms,
            ttl_action=request.ttl_action,
            last_access_time_ms=now,
            acl=acls.to_entry(acl),
            default_acl=acls.default_to_entry(default_acl, owner, group),
            medium_type=parent.medium_types if parent.pinned else (),
            xattr=xattr or None,
            path=path,
            operation_id=operation_id,
        )
    )
    if ttl_ms != NO_TTL:
        ttl_rights.record_setter(context, inode_id, request.ttl_action)
    if result is not None and result.fingerprint:
        context.emit(UpdateInodeEntry(id=inode_id, ufs_fingerprint=result.fingerprint))
    return require(context.tx.get(INODES, inode_id), f'Directory "{path}"')


def existing_parents(context: ReadContext, path: str) -> tuple[MakeDirectory, ...]:
    """Return the existing directories between a path and its mount point, top-down, persisted or not.

    Raises:  InvalidPath: the path leads through a file.
    """
    found = lookup(context.tx, path)
    mount = context.mounts.mount_of(path)
    return tuple(
        parent_step(context, parent_path, parent)
        for depth, parent in enumerate(found.inodes[: len(found.names)])
        if paths.is_below(parent_path := found.path_of(depth), mount.path)
    )
