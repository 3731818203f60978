"""createDirectory: one directory, with the parents that are missing."""

from __future__ import annotations

from msgspec.structs import replace

from pyalluxio.errors import FileAlreadyExists, Internal
from pyalluxio.journal.entries import PERSISTED, UpdateInodeEntry
from pyalluxio.master.ops import checks, create_path, new_permissions, storable_paths
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.create_path import CreateRequest
from pyalluxio.master.ops.file_info import FileInfo, file_info
from pyalluxio.master.ops.ufs_steps import NO_RESULTS, MakeDirectory, UfsResults, UfsStep
from pyalluxio.master.state.acl import EXECUTE, WRITE
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.path import STICKY
from pyalluxio.ufs.attributes import of_object
from pyalluxio.wire import key_folders


class CreateDirectoryRequest(CreateRequest):
    allow_exists: bool = False


def plan(context: ReadContext, request: CreateDirectoryRequest) -> tuple[UfsStep, ...]:
    """Check, and return steps that create directories in the under storage; none unless the write type writes through.

    Raises:  like `run`.
    """
    if not request.write_type.is_through or context.is_done(request.operation_id):
        return ()
    found = _check(context, request)
    xattr = tuple(of_object(request.xattr).items())
    if found.inode is not None:
        if not _gets_marker(request):
            return ()
        marker = replace(create_path.parent_step(context, request.path, found.inode), is_implied=False, is_free=True)
        return (*create_path.parent_steps(context, found, request), replace(marker, xattr=xattr))
    mounts = context.mounts
    resolution = mounts.resolve(request.path)
    owner, group = create_path.creator(context, found.deepest)
    acl = new_permissions.inherited(found.deepest, owner, group, request.mode, request.unmasked_mode)
    target = MakeDirectory(
        request.path, resolution.ufs_path, resolution.mount.mount_id, acl.owner, acl.group, acl.masked_mode
    )
    if len(found.missing) == 1 and found.deepest.direct_children_loaded:
        target = replace(target, is_free=True)
    return (
        *create_path.parent_steps(context, found, request),
        replace(target, xattr=xattr, is_sticky=STICKY in request.xattr),
    )


def _gets_marker(request: CreateDirectoryRequest) -> bool:
    """Return whether an existing directory is stored again: an S3 client writes its key, which a bucket may lack."""
    return request.write_type.is_through and key_folders.is_written(request.xattr)


def run(context: OpContext, request: CreateDirectoryRequest, results: UfsResults = NO_RESULTS) -> FileInfo | None:
    """Create the directory and return its status; an existing one is accepted if the request allows it.

    None if the call is repeated: it succeeded before, whatever has happened to the directory since.

    Raises:  FileAlreadyExists; FileDoesNotExist: a parent; InvalidPath; Internal: a file is there; AccessDenied;
             StalePlan.
    """
    if context.is_done(request.operation_id):
        return None
    found = _check(context, request)
    existing = found.inode
    if existing is not None:
        if _gets_marker(request) and existing.persistence_state != PERSISTED:
            result = results.at(request.path)
            create_path.check_results(context, found, request, results)
            create_path.persist_ancestors(context, found, results)
            context.emit(create_path.persisted(existing.id, result))
            existing = inode_of(context.tx, existing.id)
        if request.operation_id is not None:
            # The only record of the call: nothing changes, but a retry must not mistake the directory for another
            # caller's.
            context.emit(_unchanged(existing, request))
        return file_info(context, existing, request.path)
    is_through = request.write_type.is_through
    if is_through:
        results.at(request.path)
        create_path.check_results(context, found, request, results)
        create_path.persist_ancestors(context, found, results)
    create_path.touch_parent(context, found.deepest, request)
    parent = create_path.create_missing_parents(context, found, request, results)
    inode = create_path.add_directory(
        context,
        parent,
        request.path,
        request.mode,
        request,
        request.xattr,
        results.at(request.path) if is_through else None,
        request.operation_id,
    )
    return file_info(context, inode, request.path)


def lacks_only_write_permission(context: ReadContext, path: str) -> bool:
    """Return whether a path is missing, and the caller may look for it but not create it."""
    found = lookup(context.tx, path)
    may_look = all(checks.may(context, inode, EXECUTE) for inode in found.inodes)
    return not found.is_complete and may_look and not checks.may(context, found.deepest, WRITE)


def _unchanged(inode: Inode, request: CreateDirectoryRequest) -> UpdateInodeEntry:
    return UpdateInodeEntry(id=inode.id, ufs_fingerprint=inode.ufs_fingerprint, operation_id=request.operation_id)


def _check(context: ReadContext, request: CreateDirectoryRequest) -> Lookup:
    found = lookup(context.tx, request.path)
    inode = found.inode
    if inode is not None:
        # Nothing will change, so as in POSIX the caller needs no write permission, and the mount may be read-only.
        # Programs create their output directory to be sure that it exists, often in a parent that is not theirs.
        checks.check_traversal(context, found)
        if not found.names:
            raise FileAlreadyExists("Not allowed to create directory because path already exists: /")
        if not request.allow_exists:
            raise FileAlreadyExists(f"Not allowed to create directory because path already exists: {request.path}")
        if not inode.is_directory:
            raise Internal(f'Path "{request.path}" already exists and is a file, not a directory.')
        if _gets_marker(request):
            checks.check_permission(context, found, WRITE)
            checks.check_writable_mount(context, request.path)
            checks.check_ufs_mode(context, request.path, "Creating a path")
        return found
    create_path.check(context, request)
    create_path.check_parents(found, recursive=request.recursive)
    if request.write_type.is_async or request.write_type.is_through:
        storable_paths.check(context, request.path, is_directory=True)
    return found
