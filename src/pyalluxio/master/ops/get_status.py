"""getStatus, exists, getFilePath: the status of one path or id."""

from __future__ import annotations

from typing import Any

from pyalluxio.errors import FileDoesNotExist, InvalidPath, SafeMode
from pyalluxio.journal.entries import LOST, PERSISTED
from pyalluxio.master.ops import lost_files
from pyalluxio.master.ops.checks import check_credential, check_file, check_traversal, denied, may
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.file_info import FileInfo, file_info, info_of
from pyalluxio.master.state import inode_tree
from pyalluxio.master.state.acl import NONE, READ
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import BLOCKS, INODES
from pyalluxio.wire.key_folders import is_passed_part


def run(context: ReadContext, path: str, *, opens: bool = False) -> Any:
    """Return the status of a path, in the context's format.

    opens    the caller is about to read the file, and needs the permission for that; 2.9 does not check it

    Raises:  AccessDenied; InvalidPath: it leads through a file; FileDoesNotExist; SafeMode; HidesStoredVersion.
    """
    found = inode_tree.lookup(context.tx, path)
    check_traversal(context, found)
    inode = found.inode
    if inode is None:
        raise FileDoesNotExist.at(path)
    if opens and not inode.is_directory:
        check_credential(context, path, READ)
        if not may(context, inode, READ):
            raise denied(context.user, READ, path, inode)
        if lost_files.hides_stored_version(context, inode):
            raise lost_files.HidesStoredVersion.at(path)
    if context.may_lack_places:
        _check_places(context, inode)
    return info_of(context, inode, path)


def exists(context: ReadContext, path: str) -> bool:
    """Return whether a path exists; one that leads through a file does not.

    Raises:  AccessDenied.
    """
    try:
        found = inode_tree.lookup(context.tx, path)
    except InvalidPath:
        return False
    check_traversal(context, found)
    return found.is_complete


def by_id(context: ReadContext, inode_id: int) -> FileInfo:
    """Return the status of an inode, for workers: nothing is checked.

    Raises:  FileDoesNotExist; SafeMode.
    """
    inode = context.tx.get(INODES, inode_id)
    if inode is None:
        raise FileDoesNotExist(f"Inode {inode_id} does not exist.")
    return file_info(context, inode, inode_tree.path_of(context.tx, inode))


def file_path(context: ReadContext, inode_id: int) -> str:
    """Return the path of an inode. Only secure mode checks that the caller may see it.

    Raises:  FileDoesNotExist; AccessDenied.
    """
    if context.settings.is_secure:
        return check_file(context, inode_id, NONE, by_listing=True)
    inode = context.tx.get(INODES, inode_id)
    if inode is None:
        raise FileDoesNotExist(f"Inode {inode_id} does not exist.")
    return inode_tree.path_of(context.tx, inode)


def _check_places(context: ReadContext, inode: Inode) -> None:
    """Check that a location is known for each block of a file that only workers have.

    Official clients request block locations when they open a file; if one is missing, they only ask again after five
    minutes.

    Raises:  SafeMode: a worker may have the block and not have reported it yet.
    """
    if not inode.completed or inode.persistence_state in (PERSISTED, LOST) or is_passed_part(inode.xattr):
        return
    for block_id in inode.block_ids:
        if not context.locations(block_id) and context.tx.get(BLOCKS, block_id) is not None:
            raise SafeMode(
                f"No worker is known yet to have block {block_id}, since this master has just begun to lead; try again."
            )
