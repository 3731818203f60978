"""Decides whether a worker may change an object that gets no inode, and journals the little that this needs.

Such a file has the owner and mode of its bucket. So it needs an inode unless that gives everybody the access that the
writer's mode would give.
"""

from __future__ import annotations

from collections.abc import Collection

from pyalluxio.journal.entries import PERSISTED, UpdateInodeDirectoryEntry
from pyalluxio.master.ops import checks, create_file
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.write_type import WriteType
from pyalluxio.master.state.acl import EXECUTE, READ, WRITE, Acl
from pyalluxio.master.state.inode import NO_TTL, Inode
from pyalluxio.master.state.inode_tree import Lookup
from pyalluxio.master.state.tx import INODES

_NOT_OWNER = 0o011  # times some bits: these for the group and for others


def check(context: ReadContext, path: str) -> Lookup:
    """Return the folders above a path, if it has no inode and the caller may store a file there.

    Raises:  like `create_file.check`.
    """
    request = create_file.CreateFileRequest(path, True, write_type=WriteType.CACHE_THROUGH, block_size_bytes=1)
    return create_file.check(context, request)


def is_plain(found: Lookup) -> bool:
    """Return whether the files in a folder inherit nothing that only an inode can record."""
    folder = found.deepest
    if folder.is_sticky or folder.pinned or folder.default_acl is not None:
        return False
    return folder.persistence_state == PERSISTED and all(each.ttl_ms == NO_TTL for each in found.inodes)


def keeps_access(context: ReadContext, found: Lookup, loaded: Acl, mode: int) -> bool:
    """Return whether a new file may have the permissions of a loaded one, in place of its writer's with a mode."""
    if loaded.owner != context.user and not (checks.has_all_rights(context) and mode & READ):
        return False  # its writer could not chmod it, or the bucket's owner could read a private file
    gained = loaded.mode & ~mode
    if gained & READ * _NOT_OWNER:
        return False
    unaffected = loaded.owner, context.user, found.inodes[0].owner  # the last one is a superuser
    if any(_is_closed(folder) and folder.owner in unaffected for folder in found.inodes):
        return True
    may_replace = found.deepest.acl.mode & WRITE * _NOT_OWNER  # whoever may write the folder
    return not (gained & WRITE * _NOT_OWNER & ~may_replace or mode & ~loaded.mode & READ)


def _is_closed(folder: Inode) -> bool:
    acl = folder.acl
    return not (acl.mode & EXECUTE * _NOT_OWNER or acl.users or acl.groups)


def note_unloaded(context: OpContext, folder_ids: Collection[int]) -> None:
    """Record that some folders have files without inodes."""
    for folder_id in sorted(folder_ids):
        if (folder := context.tx.get(INODES, folder_id)) is not None and folder.direct_children_loaded:
            context.emit(UpdateInodeDirectoryEntry(folder_id, direct_children_loaded=False))
