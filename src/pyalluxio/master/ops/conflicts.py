"""Files that were written asynchronously, and met another program's file at their path in the under storage.

The stored file keeps the name, because other readers of the storage may rely on it already. The cluster's file is moved
to `<mount point>/.alluxio_conflicts/<owner>/`, and is persisted there like any other. That is outside of every table
below the mount point, and its name gets a suffix that no reader of a table format looks for.

These folders are the only record of conflicts. So the record survives a fail-over, every version of the masters keeps
it, and a user resolves a conflict by moving or deleting the file.
"""

from __future__ import annotations

from itertools import islice
from typing import NamedTuple

from pyalluxio import path as paths
from pyalluxio.errors import InvalidPath, Unavailable
from pyalluxio.journal.entries import PERSISTED, RenameEntry, UpdateInodeEntry
from pyalluxio.master.ops import create_path, load_metadata, older_version, persist_done, sync_metadata
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.create_path import CreateRequest
from pyalluxio.master.ops.delete import remove_inode
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state.acl import Acl
from pyalluxio.master.state.inode import NO_TTL, Inode
from pyalluxio.master.state.inode_tree import children, lookup, path_of
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.ufs.reserved_paths import CONFLICTS_FOLDER

SUFFIX = ".conflict"
NAME_BYTES_MAX = 180  # of the old path in the new name; file systems allow 255 bytes with id, suffix and temporary mark
OWNERS_MAX = 1000  # whose conflicts are counted in one mount
EXAMPLES_MAX = 5


class Conflicts(NamedTuple):
    """How many conflicts are not resolved, and some of their files."""

    file_count: int
    examples: list[Inode]


def kept_path(context: ReadContext, inode: Inode, path: str) -> str:
    """Return where a file is kept after a conflict; the name has its id and the end of its old path."""
    mount_point = context.mounts.mount_of(path).path
    old = paths.relative(path, mount_point).replace("/", "__").encode("utf-8", "replace")
    name = f"{inode.id}-{old[-NAME_BYTES_MAX:].decode('utf-8', 'ignore')}{SUFFIX}"
    owner = "".join(each if each.isalnum() or each in "-_@" else f"%{ord(each):02X}" for each in inode.owner)
    return paths.join(mount_point, f"{CONFLICTS_FOLDER}/{owner[:NAME_BYTES_MAX] or '%'}/{name}")


def set_aside(context: OpContext, file_id: int, path: str, stored: FoundStatus, stored_at: str) -> str | None:
    """Move a waiting file out of the way of a stored one, which takes its path; return the file's new path.

    None if it no longer waits at that path, or the stored file is the version that it is meant to replace.

    stored_at  `path`, or a directory above it; then the stored file appears once that directory is empty

    Raises:  InvalidPath: a file or a mount point is in the way of the new path.
    """
    inode = persist_done.waiting(context, file_id)
    if inode is None or path_of(context.tx, inode) != path or older_version.is_at(inode, stored.fingerprint):
        return None
    new_path, guarded = kept_path(context, inode, path), older_version.guarded(context, inode)
    mounts = context.mounts
    if lookup(context.tx, new_path).is_complete or mounts.mount_of(new_path).path != mounts.mount_of(path).path:
        raise InvalidPath(f'"{path}" cannot be kept at "{new_path}", which is taken. Rename or delete one of them.')
    folder = _owners_folder(context, paths.parent(new_path), inode)
    context.emit(
        RenameEntry(
            id=file_id,
            op_time_ms=context.now_ms,
            new_parent_id=folder.id,
            new_name=paths.name(new_path),
            path=path,
            new_path=new_path,
        )
    )
    persist_done.forget_older_version(context, inode)
    persist_done.forget_announced(context, inode)
    while path != stored_at:
        path = paths.parent(path)
        emptied = lookup(context.tx, path).inode
        if emptied is None or emptied.child_count or emptied.persistence_state == PERSISTED:
            return new_path
        remove_inode(context, emptied, path)
    options = LoadOptions(inode.block_size_bytes)
    if load_metadata.problem_of(paths.name(path), stored, options) is None:
        loaded = load_metadata.load_path(context, path, {path: stored}, options)
        if older_version.is_stored(inode):  # the other program has replaced a file that the cluster knew
            sync_metadata.inherit_permissions(context, loaded, guarded, stored, options)
    return new_path


def _owners_folder(context: OpContext, path: str, file: Inode) -> Inode:
    """Return the folder for a file's owner. It is private, since the folders of the old path may have been."""
    found = lookup(context.tx, path)
    folder, request = found.deepest, CreateRequest(path)
    if not folder.is_directory:
        raise InvalidPath(f'"{path}" is a file, but is needed as a folder for conflicts. Rename or delete it.')
    if len(found.missing) == 2:
        folder = create_path.add_directory(context, folder, paths.parent(path), 0o755, request, {}, None)
    if not found.is_complete:
        folder = create_path.add_directory(context, folder, path, 0o700, request, {}, None)
    top = inode_of(context.tx, folder.parent_id)
    _reset(context, top, acls.plain(context.user, top.group, 0o755))
    _reset(context, folder, acls.plain(file.owner or folder.owner, file.group or folder.group, 0o700))
    return folder


def _reset(context: OpContext, folder: Inode, acl: Acl) -> None:
    """Give a folder its permissions: it may have the defaults of its mount, or be one that a user has created."""
    if folder.acl != acl or folder.ttl_ms != NO_TTL:
        context.emit(UpdateInodeEntry(id=folder.id, acl=acls.to_entry(acl), ttl=NO_TTL))


def unresolved(context: ReadContext) -> Conflicts:
    """Return the conflicts of all mounts. It reads one inode for each owner that ever had one."""
    tx, file_count, examples = context.tx, 0, list[Inode]()
    for mount_point in context.mounts.mounts:
        try:
            top = lookup(tx, paths.join(mount_point, CONFLICTS_FOLDER)).inode
        except (InvalidPath, Unavailable):
            continue
        for _, folder_id in islice(children(tx, top.id), OWNERS_MAX) if top is not None else ():
            file_count += inode_of(tx, folder_id).child_count
            files = islice(children(tx, folder_id), EXAMPLES_MAX - len(examples))
            examples += [inode_of(tx, file_id) for _, file_id in files]
    return Conflicts(file_count, examples)
