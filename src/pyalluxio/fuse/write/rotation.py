"""Finds a log that another client has renamed, since its writer's descriptor has to follow it as on a local disk.

The master knows the path of each file id. But every append makes a version with a new id, so the id that a writer
knows is gone if another host has appended since. Then the log is looked for in its folder, where rotation leaves it,
and in the folders around that. A log that is not found is created again.
"""

from __future__ import annotations

import contextlib
import logging
import os
import secrets
from typing import Any

from pyalluxio import path as paths
from pyalluxio.client import options
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.write.whole_file import MayHaveWon
from pyalluxio.errors import Aborted, AlluxioError, AlreadyExists, NotDirectory, NotFound, PermissionDenied
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel.refusals import Refused
from pyalluxio.fuse.write import admission, changes

log = logging.getLogger(__name__)

SEARCHED_ENTRIES_MAX, FOLDERS_MAX = 1000, 8
_KEPT_CHARACTERS = 48  # of a name that gets a suffix
_NOT_THERE = (NotFound, NotDirectory, PermissionDenied)


def is_file_of(node: Node, status: FileInfo | None) -> bool:
    """Return whether a status is that of a node's file, in any version."""
    if status is None:
        return False
    facts = node.attributes
    return status.origin_id == facts.version.origin_id or Attributes.of(status).lineage == facts.lineage


async def find_renamed(tree: Tree, node: Node, file_id: int, *, is_log: bool = True) -> FileInfo | None:
    """Return the status of a node's file, whose version `file_id` has left its path; None if it is not in the mount."""
    with contextlib.suppress(*_NOT_THERE):
        if is_file_of(node, status := await tree.status(await _path_of(tree, file_id))):
            return status
    if node.last_parent is None or not is_log:
        return None
    try:
        folder = await _path_of(tree, node.last_parent.attributes.file_id)
    except _NOT_THERE:
        folder = await _folder_above(tree, tree.nodes.former_path(node))
    folders = [folder] if folder == tree.nodes.path(tree.nodes.root) else [folder, paths.parent(folder)]
    below: dict[str, int] = {}  # the times of further folders; a rename has changed that of its target
    for number in range(FOLDERS_MAX):
        if number == len(folders):
            if not (rest := below.keys() - folders):
                break
            folders.append(max(rest, key=lambda each: (paths.is_below(each, folder), below[each])))
        for status in await _entries(tree, folders[number], node.name, is_known_only=number > 0):
            if status.is_directory:
                below[status.path] = status.last_modification_time_ms
            elif status.is_completed and is_file_of(node, status):
                return status
    return None


async def _entries(tree: Tree, folder: str, name: str, *, is_known_only: bool) -> list[FileInfo]:
    """Return those of a folder; of a large one, only the first names and those that begin like the log's own."""
    entries, loading = list[FileInfo](), "NEVER" if is_known_only else None
    context = tree.fs.context
    wanted = options.list_status(context.defaults_at(folder), load_metadata_type=loading, with_ids=False)
    wanted.skipsForgotten = is_known_only  # a renamed log has an inode, and a data set beside it should get none
    with contextlib.suppress(*((AlluxioError,) if is_known_only else _NOT_THERE)):
        for start in (None, name.partition(".")[0] or name):
            page, has_more, _ = await context.lookups.list_status_partial(
                folder, wanted, batch_size=SEARCHED_ENTRIES_MAX, start_after=start
            )
            entries += page
            if not has_more:
                break
    return entries


async def _folder_above(tree: Tree, path: str) -> str:
    """Return the nearest one that exists."""
    while (path := paths.parent(path)) != tree.nodes.path(tree.nodes.root):
        if (status := await tree.status(path)) is not None and status.is_directory:
            break
    return path


async def create_again(tree: Tree, node: Node, *, is_name_taken: bool) -> FileInfo | None:
    """Create an empty file for a log that is gone; None if another client has come between.

    If its path cannot have a file, it gets a new name. It is private then, as its former folder may have been.
    """
    facts, path = node.attributes, tree.nodes.former_path(node)
    folder, mode = await _folder_above(tree, path), facts.mode_without_acl & 0o777
    spare = paths.join(folder, f"{node.name[:_KEPT_CHARACTERS]}.recovered-{secrets.token_hex(4)}")
    if is_name_taken or folder != paths.parent(path):
        log.warning("The log %s is gone, and cannot be created again. Its further lines go to %s.", path, spare)
        path, mode = spare, mode & 0o700
    await admission.require(tree, admission.restricted(tree, node, os.W_OK), path, None)
    # Where users differ, it gets its owner before its name: by then the name could have another user's file.
    first = spare if tree.options.separates_users else path
    try:
        wanted: dict[str, Any] = {"mode": mode, "hidden": True, "length_bytes": 0}
        writer = await tree.fs.create_file(first, **wanted)
        file_id = await changes.write_new(tree, writer, lambda file: file.write(b""), **wanted)
        if (made := await tree.fs.get_status(first)).origin_id != file_id:
            return None
        if not made.length:
            with contextlib.suppress(Refused):  # like any new file, it then belongs to the mount's user
                await changes.change_owner(tree, first, Attributes.of(made), facts.owner, facts.group)
        if first != path:
            await tree.fs.rename(first, path)
    except Aborted:
        return None
    except (AlreadyExists, MayHaveWon, NotFound):
        if first != path:
            with contextlib.suppress(NotFound):
                await tree.fs.delete(first)
        return None
    status = await tree.status(path)
    return status if status is not None and status.origin_id == made.origin_id and not made.length else None


async def has_escaped(tree: Tree, node: Node, *, is_log: bool = True) -> bool:
    """After a deletion at a node's name, return whether another client had renamed its file just before."""
    try:
        return await find_renamed(tree, node, node.attributes.file_id, is_log=is_log) is not None
    except (AlluxioError, Refused):
        return True  # in doubt, further lines are stored


async def _path_of(tree: Tree, file_id: int) -> str:
    path, top = await tree.fs.context.master.file_path(file_id), tree.nodes.path(tree.nodes.root)
    if path != top and not path.startswith(paths.join(top, "")):
        raise NotFound(f"{path} is outside the mounted folder {top}.")
    return path
