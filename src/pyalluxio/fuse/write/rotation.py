"""Finds a log that another client has renamed, since its writer's descriptor has to follow it as on a local disk.

The master knows the path of each file id. But every append makes a version with a new id, so the id that a writer
knows is gone if another host has appended since. Then the log is looked for in its folder, where rotation leaves it.
"""

from __future__ import annotations

import contextlib

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo
from pyalluxio.errors import AlluxioError, NotDirectory, NotFound, PermissionDenied
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree

SEARCHED_ENTRIES_MAX = 1000
_NOT_THERE = (NotFound, NotDirectory, PermissionDenied)


def is_file_of(node: Node, status: FileInfo | None) -> bool:
    """Return whether a status is that of a node's file, in any version."""
    if status is None:
        return False
    facts = node.attributes
    return status.origin_id == facts.version.origin_id or Attributes.of(status).lineage == facts.lineage


async def find_renamed(tree: Tree, node: Node, file_id: int) -> FileInfo | None:
    """Return the status of a node's file, whose version `file_id` has left its path; None if it is not in the mount."""
    with contextlib.suppress(*_NOT_THERE):
        if is_file_of(node, status := await tree.status(await _path_of(tree, file_id))):
            return status
    if node.last_parent is None:
        return None
    with contextlib.suppress(*_NOT_THERE):
        folder = await _path_of(tree, node.last_parent.attributes.file_id)
        # In a large folder, only the first names and those that begin like the log's own are searched.
        for start in (None, node.name.partition(".")[0] or node.name):
            page, has_more, _ = await tree.fs.list_status_partial(
                folder, batch_size=SEARCHED_ENTRIES_MAX, start_after=start, with_ids=False
            )
            for status in page:
                if status.is_completed and is_file_of(node, status):
                    return status
            if not has_more:
                break
    return None


async def has_escaped(tree: Tree, node: Node) -> bool:
    """After a deletion at a node's name, return whether another client had renamed its file just before."""
    try:
        return await find_renamed(tree, node, node.attributes.file_id) is not None
    except AlluxioError:
        return True  # in doubt, further lines are stored


async def _path_of(tree: Tree, file_id: int) -> str:
    path, top = await tree.fs.context.master.file_path(file_id), tree.nodes.path(tree.nodes.root)
    if path != top and not path.startswith(paths.join(top, "")):
        raise NotFound(f"{path} is outside the mounted folder {top}.")
    return path
