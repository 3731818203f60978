"""unmount: removes a mount point with everything below it; its under storage is not changed."""

from __future__ import annotations

from itertools import islice

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.errors import FailedPrecondition, FileDoesNotExist, InvalidPath
from pyalluxio.journal.entries import (
    PERSISTED,
    DeleteMountPointEntry,
    OperationId,
    RemoveSyncPointEntry,
    UpdateInodeDirectoryEntry,
)
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import Chunks, OpContext, ReadContext, require
from pyalluxio.master.ops.delete import remove_inode
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.ops.tree_walk import CHUNK_INODES, TreeWalk
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.inode_tree import lookup, path_of
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.master.state.tx import INODES, SYNC_POINTS, TO_BE_PERSISTED, ReadTx


class NotPersistedYet(FailedPrecondition):
    """Files would be lost that are not in the under storage yet."""


def run(context: OpContext, path: str, operation_id: OperationId | None = None) -> Chunks[str]:
    """Remove the mount point, in chunks if it is large; return a sentence about files that were deleted with it, or "".

    The entry of the mount table and the operation id are removed in the last chunk, so that an interrupted attempt can
    be repeated.

    Raises:  AccessDenied: no WRITE on the parent; FileDoesNotExist; InvalidPath: the root, not a mount point, or others
             are below it; NotPersistedYet.
    """
    if context.is_done(operation_id):
        return ""
    mount = check(context, path)
    context = yield from check_persisted(context, mount)
    dropped = Dropped()
    yield from remove_mount(context, mount, operation_id, dropped)
    return str(dropped)


def check(context: ReadContext, path: str) -> MountInfo:
    """Return the mount point at a path that may be removed.

    Raises:  like `run`.
    """
    found = lookup(context.tx, path)
    checks.check_removal(context, found)
    if found.inode is None:
        raise FileDoesNotExist.at(path)
    mount = existing(context, path)
    checks.check_unmounting(context, found)
    below = context.mounts.below(path)
    if below:
        inner = checks.shown(context, below[0].path)
        raise InvalidPath(f'"{path}" cannot be unmounted: {inner} is mounted below it. Unmount that first.')
    return mount


def check_persisted(context: OpContext, mount: MountInfo) -> Chunks[OpContext]:
    """Refuse to forget complete files that still wait to be persisted: they do not exist anywhere else.

    Returns the context in which the last chunk ran. Differs: 2.9.6 drops them silently.

    Cost:    proportional to all waiting files, wherever they are.
    Raises:  NotPersistedYet.
    """
    count, first = 0, ""
    after, budget = -1, StepBudget(CHUNK_INODES)
    while True:
        page = [file_id for file_id, _ in islice(context.tx.scan(TO_BE_PERSISTED, after + 1), CHUNK_INODES)]
        for file_id in page:
            inode = context.tx.get(INODES, file_id)
            if inode is None or inode.is_directory or not inode.completed:
                continue
            path = path_of(context.tx, inode)
            if paths.is_below(path, mount.path):
                count, first = count + 1, first or checks.shown(context, path)
            if budget.must_yield_before(path):
                context = yield
        if len(page) < CHUNK_INODES:
            break
        after = page[-1]
        context = yield
    if count:
        raise NotPersistedYet(
            f'"{mount.path}" cannot be unmounted: {count} files below it are not in the under storage yet, such as '
            f"{first}. Try again when they are persisted, or remove them from Alluxio first if they are not needed."
        )
    return context


def existing(context: ReadContext, path: str) -> MountInfo:
    """Return the mount point at a path, which must not be the root.

    Raises:  InvalidPath.
    """
    if path == paths.ROOT:
        raise InvalidPath("The root mount point comes from the configuration; it cannot be unmounted or changed.")
    mount = context.mounts.mounts.get(path)
    if mount is None:
        raise InvalidPath(f'"{path}" is not a mount point; `alluxio fs mount` lists them.')
    return mount


def sync_points(tx: ReadTx, mount_id: int) -> list[str]:
    """Return the paths of a mount point that are synced actively."""
    return [path for (_, path), _ in tx.scan(SYNC_POINTS, (mount_id, ""), (mount_id + 1, ""))]


def remove_mount(
    context: OpContext,
    mount: MountInfo,
    operation_id: OperationId | None = None,
    dropped: Dropped | None = None,
) -> Chunks[OpContext]:
    """Remove a mount point that was checked; return the context in which the last chunk ran."""
    top = require(lookup(context.tx, mount.path).inode, f'The mount point "{mount.path}"')
    context = yield from remove_below(context, top, mount.path, dropped or Dropped())
    for path in sync_points(context.tx, mount.mount_id):
        context.emit(RemoveSyncPointEntry(path, mount.mount_id))
    context.emit(DeleteMountPointEntry(mount.path))
    remove_inode(context, top, mount.path, operation_id)
    return context


class Dropped(Struct):
    """Deleted files that the under storage does not have."""

    count: int = 0
    first_path: str = ""

    def note(self, context: ReadContext, inode: Inode, path: str) -> None:
        if inode.persistence_state != PERSISTED and not inode.is_directory and inode.completed:
            self.count += 1
            self.first_path = self.first_path or checks.shown(context, path)

    def __str__(self) -> str:
        if not self.count:
            return ""
        one = "A file that was only in the cache was"
        files = one if self.count == 1 else f"{self.count} files that were only in the cache were"
        return f"{files} deleted with it: {self.first_path}{' and others' * (self.count > 1)}."


def remove_below(context: OpContext, top: Inode, path: str, dropped: Dropped) -> Chunks[OpContext]:
    """Delete everything strictly below a directory, children first; return the context in which the last chunk ran.

    A directory that has lost only some of its children counts as not loaded: if this is interrupted, the next access
    loads them from the under storage again.
    """
    walk = TreeWalk(top, path, children_first=True)
    while not walk.is_done:
        for child_path, child in walk.take(context.tx):
            dropped.note(context, child, child_path)
            remove_inode(context, child, child_path)
        if not walk.is_done:
            for directory_id in walk.open_directory_ids:
                if inode_of(context.tx, directory_id).direct_children_loaded:
                    context.emit(UpdateInodeDirectoryEntry(id=directory_id, direct_children_loaded=False))
            context = yield
    return context
