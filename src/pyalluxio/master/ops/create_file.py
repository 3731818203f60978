"""createFile: an incomplete file of length 0, with the parents that are missing."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import FileAlreadyExists, Internal, InvalidArgument, InvalidFileSize
from pyalluxio.ids import BLOCKS_MAX
from pyalluxio.journal.entries import NOT_PERSISTED, PERSISTED, TO_BE_PERSISTED, InodeFileEntry, TtlAction
from pyalluxio.master.ops import (
    checks,
    create_path,
    delete,
    get_status,
    hidden_files,
    live_writers,
    new_permissions,
    older_version,
    pin_quotas,
    rewrites,
    storable_paths,
    ttl_rights,
)
from pyalluxio.master.ops.context import OpContext, ReadContext, require
from pyalluxio.master.ops.create_path import CreateRequest
from pyalluxio.master.ops.file_info import FileInfo, file_info
from pyalluxio.master.ops.ufs_steps import NO_RESULTS, DeleteFile, UfsResults, UfsStep
from pyalluxio.master.ops.write_type import WriteType
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state.acl import Acl
from pyalluxio.master.state.inode import NO_PERSIST_JOB, Inode
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.master.state.tx import INODES

# At creation, by write type; files that are written through count as persisted at once.
STATE_OF = {
    WriteType.CACHE_THROUGH: PERSISTED,
    WriteType.THROUGH: PERSISTED,
    WriteType.ASYNC_THROUGH: TO_BE_PERSISTED,
}


class CreateFileRequest(CreateRequest):
    """An unset number is 0, as on the wire: a block size of 0 is refused."""

    block_size_bytes: int = 0
    replication_durable: int = 0
    replication_min: int = 0
    replication_max: int = 0
    overwrite: bool = False
    permissions_of: str = ""  # the path of the file that it replaces, if it is to keep the permissions of that
    session: live_writers.Session | None = None


class Content(Struct, frozen=True):
    """What workers have of a file whose id was reserved."""

    length_bytes: int
    block_ids: tuple[int, ...]


def beside(
    context: ReadContext,
    request: CreateFileRequest,
    number: int,
    *,
    is_hidden: bool = False,
    if_file_id: int | None = None,
) -> CreateFileRequest:
    """Return the request for an overwrite that keeps the old file until the new one is complete.

    If there is a file at the path, the new one is created at a temporary path next to it, otherwise at the path itself,
    which must still be free. The writer has to renew the TTL of a temporary file; see `live_writers`.

    number     determines the temporary name: the same for every attempt of one call
    is_hidden  use the temporary path also where there is no file yet
    if_file_id  the file that the path must have. The rename decides; this check only saves a useless upload

    Raises:    FileAlreadyExists: there is one, and the request does not overwrite.  FileReplaced.
    """
    temporary = replace(
        request,
        path=paths.beside(request.path, number),
        overwrite=False,
        ttl_ms=live_writers.SILENT_MS,
        ttl_action=TtlAction.DELETE,
    )
    at_path = replace(request, overwrite=False)
    if context.is_done(request.operation_id):
        return at_path if if_file_id is None and lookup(context.tx, temporary.path).inode is None else temporary
    found = lookup(context.tx, request.path)
    checks.check_new_name(context, found)
    existing = found.inode
    checks.check_file_id(existing, request.path, if_file_id)
    if existing is None:
        return temporary if is_hidden else at_path
    if not request.overwrite:
        raise already_exists(request.path)
    if existing.is_directory:
        return request
    new_permissions.check_overwrite(context, found, keeps_permissions=bool(request.permissions_of))
    # With its mode, the file also stays private if the old one is deleted before this request is carried out.
    private = replace(temporary, mode=existing.acl.masked_mode, unmasked_mode=None)
    return private if request.permissions_of else temporary


def already_exists(path: str) -> FileAlreadyExists:
    """Return the error of a creation without `overwrite` at a path that is taken, here or in the under storage."""
    return FileAlreadyExists(f'File "{path}" already exists. Remove it first, or set the option overwrite.')


def may_be_stored(context: ReadContext, request: CreateFileRequest) -> bool:
    """Return whether the under storage may have a file at the path that is unknown here.

    Only a directory that was never listed can contain one.

    Raises:  FileDoesNotExist: the bucket; InvalidPath; AccessDenied.
    """
    if context.is_done(request.operation_id):
        return False
    found = create_path.check(context, request)
    is_parent_listed = len(found.inodes) == len(found.names) and found.deepest.direct_children_loaded
    return not (found.is_complete or is_parent_listed)


def has_stored_file(context: ReadContext, request: CreateFileRequest) -> bool:
    """Return whether the path has a complete file whose content is in the under storage, as far as is known here."""
    if context.is_done(request.operation_id):
        return False
    existing = lookup(context.tx, request.path).inode
    is_file = existing is not None and not existing.is_directory
    return existing is not None and is_file and existing.completed and existing.persistence_state == PERSISTED


def may_hide_another(context: ReadContext, request: CreateFileRequest) -> bool:
    """Return whether a file that is to be overwritten may hide another program's file, which must not be replaced."""
    if context.is_done(request.operation_id):
        return False
    existing = lookup(context.tx, request.path).inode
    return existing is not None and not existing.is_directory and hidden_files.may_hide(existing)


def plan(context: ReadContext, request: CreateFileRequest) -> tuple[UfsStep, ...]:
    """Check, and return steps on the under storage: create parents, if it is written through; delete a replaced file.

    Raises:  like `run`.
    Source:  Alluxio 2.9; differs: a stored file is deleted for every write type. Otherwise, its old content would be
             loaded again if the new file is renamed or deleted before it is stored.
    """
    is_through = request.write_type.is_through
    if not (is_through or request.overwrite) or context.is_done(request.operation_id):
        return ()
    existing = lookup(context.tx, request.path).inode
    replaces_stored = existing is not None and older_version.is_stored(existing)
    if not (is_through or replaces_stored):
        return ()  # `run` does all further checks
    found = check(context, request)
    steps: list[UfsStep] = list(create_path.parent_steps(context, found, request)) if is_through else []
    if existing is not None and replaces_stored:
        resolution = context.mounts.resolve(request.path)
        unfinished_id = hidden_files.unfinished_id(existing, request.path)
        steps.append(DeleteFile(request.path, resolution.ufs_path, resolution.mount.mount_id, unfinished_id))
    return tuple(steps)


def run(context: OpContext, request: CreateFileRequest, results: UfsResults = NO_RESULTS) -> FileInfo:
    """Create the file and return its status; if repeated with the same operation id, only return its status.

    Raises:  FileAlreadyExists; FileDoesNotExist: a parent; InvalidPath; InvalidArgument: the block size; Internal: the
             replication numbers; AccessDenied; StalePlan; OutOfSpace: a quota for pins.
    """
    if context.is_done(request.operation_id):
        info: FileInfo = get_status.run(context, request.path)
        if context.settings.is_secure:  # the id may be that of any earlier call, and the caller counts as the writer
            found = lookup(context.tx, request.path)
            checks.check_writer(context, found, is_own=found.deepest.owner == context.user)
        return info
    return file_info(context, add(context, request, results), request.path)


def add(
    context: OpContext,
    request: CreateFileRequest,
    results: UfsResults = NO_RESULTS,
    content: Content | None = None,
    file_id: int | None = None,
) -> Inode:
    """Create the file and return its inode; with `content` it is complete. Raises like `run`.

    file_id  the id that was reserved for it
    """
    found = check(context, request, 0 if content is None else content.length_bytes)
    create_path.check_results(context, found, request, results)
    kept_acl = _kept_acl(context, request)
    existing = found.inode
    if existing is not None:
        if older_version.is_stored(existing):
            results.done_at(request.path)
        delete.remove_inode(context, existing, request.path)
        found.inodes.pop()
        found.inodes[-1] = require(context.tx.get(INODES, found.inodes[-1].id), "The parent of an overwritten file")
    if request.write_type.is_through:
        create_path.persist_ancestors(context, found, results)
    create_path.touch_parent(context, found.deepest, request)
    parent = create_path.create_missing_parents(context, found, request, results)
    return _add_file(context, parent, request, content, kept_acl or _new_acl(context, parent, request), file_id)


def acl_of(context: ReadContext, parent: Inode, request: CreateFileRequest) -> Acl:
    """Return the permissions that a file would get now."""
    return _kept_acl(context, request) or _new_acl(context, parent, request)


def _kept_acl(context: ReadContext, request: CreateFileRequest) -> Acl | None:
    return new_permissions.kept(context, request.permissions_of) if request.permissions_of else None


def _new_acl(context: ReadContext, parent: Inode, request: CreateFileRequest) -> Acl:
    return new_permissions.inherited(parent, *create_path.creator(context, parent), request.mode, request.unmasked_mode)


def check(context: ReadContext, request: CreateFileRequest, length_bytes: int = 0) -> Lookup:
    """Return what exists of the path if the file can be created there; 0 is an unknown length. Raises like `run`."""
    found = create_path.check(context, request)
    live_writers.check_fence(context, request.session, request.path)
    inode = found.inode
    if inode is not None and found.names:
        if not request.overwrite:
            raise already_exists(request.path)
        if inode.is_directory:
            raise FileAlreadyExists(
                f'Path "{request.path}" already exists and is a directory: it cannot be overwritten.'
            )
        new_permissions.check_overwrite(context, found, keeps_permissions=bool(request.permissions_of))
    if found.names and request.block_size_bytes < 1:
        raise InvalidArgument(
            f'File "{request.path}" has a block size of {request.block_size_bytes}; the minimum is 1.'
        )
    check_limits(context, request, length_bytes)
    create_path.check_parents(found, recursive=request.recursive)
    if request.replication_max != -1 and request.replication_max < request.replication_min:
        raise Internal(
            f'File "{request.path}" cannot have at most {request.replication_max} and at least '
            f"{request.replication_min} copies."
        )
    pin_quotas.check_new_file(context, found, request.replication_min, length_bytes)
    return found


def check_limits(context: ReadContext, request: CreateFileRequest, length_bytes: int) -> None:
    """Refuse a file that could never be completed or stored; 0 is an unknown length.

    Raises:  InvalidFileSize; InvalidPath.
    """
    if 0 < BLOCKS_MAX * request.block_size_bytes < length_bytes:
        raise InvalidFileSize.of(request.path, length_bytes, request.block_size_bytes, BLOCKS_MAX)
    if request.write_type.is_async or request.write_type.is_through:
        storable_paths.check(context, request.path)


def _add_file(
    context: OpContext,
    parent: Inode,
    request: CreateFileRequest,
    content: Content | None,
    acl: Acl,
    file_id: int | None,
) -> Inode:
    now = context.now_ms
    inode_id = context.ids.file(context.tx, context.emit) if file_id is None else file_id
    context.emit(
        InodeFileEntry(
            id=inode_id,
            parent_id=parent.id,
            name=paths.name(request.path),
            persistence_state=STATE_OF.get(request.write_type, NOT_PERSISTED),
            pinned=parent.pinned,
            creation_time_ms=now,
            last_modification_time_ms=now,
            block_size_bytes=request.block_size_bytes,
            length=0 if content is None else content.length_bytes,
            completed=content is not None,
            blocks=() if content is None else content.block_ids,
            cacheable=request.path.startswith(context.settings.whitelist),
            ttl=request.ttl_ms,
            ufs_fingerprint="",
            replication_durable=request.replication_durable,
            replication_max=request.replication_max,
            replication_min=request.replication_min,
            persist_job_id=NO_PERSIST_JOB,
            temp_ufs_path="",
            ttl_action=ttl_rights.action_for(context, acl.owner, request.ttl_ms, request.ttl_action),
            last_access_time_ms=now,
            acl=acls.to_entry(acl),
            medium_type=parent.medium_types if parent.pinned else (),
            xattr=request.xattr or None,
            path=request.path,
            operation_id=request.operation_id,
        )
    )
    if paths.is_temporary(request.path):
        new_permissions.record_origin(context, inode_id, request.path, request.permissions_of)
        rewrites.mark_if_rewrite(context, inode_id, request.path, request.permissions_of, request.xattr)
    inode = require(context.tx.get(INODES, inode_id), f'File "{request.path}"')
    live_writers.record(context, inode, request.session)
    if inode.pinned:
        context.pins.note(context.tx, inode_id)
    return inode
