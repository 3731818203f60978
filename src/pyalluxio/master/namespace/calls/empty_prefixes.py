"""Directories in a bucket that have become empty, and may have no marker.

The S3 endpoint deletes keys as a bucket does: a directory ends with its last key, unless it has a marker. The namespace
does not know which directories have one, since other programs write markers, too. So the bucket is asked once for each
directory that has become empty here. A directory at the top is a bucket of the endpoint, and stays.

A directory also counts as stored once a file in it is being written through. If that write is given up, the directory
gets a marker, or the next sync would take it for deleted. One that was found in the bucket gets none: if it has no
keys left, another program has ended it.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Iterable
from contextlib import aclosing, suppress
from functools import partial

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError, DirectoryNotEmpty, NotLeader, UfsFileDoesNotExist
from pyalluxio.journal.entries import PERSISTED, UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.delete import DeleteRequest, remove_inode
from pyalluxio.master.state import loaded
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.ufs.limits import storage_timeout
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.wire import key_folders

log = logging.getLogger(__name__)

KEEP_TIMEOUT_S = 5.0
MARKERS_TIMEOUT_S = 3.0
# Azure may keep real directories, which nothing tells from markers.
_WITH_DIRECTORIES = ("abfs", "wasb")


async def delete_key(master: FileSystemMaster, user: str, request: DeleteRequest) -> None:
    """Delete a path, and the directories that ended with it in a bucket.

    Raises:   DirectoryNotEmpty: only the directory's marker was deleted.  What a deletion raises.
    """
    try:
        await master.change(user, request)
    except DirectoryNotEmpty:
        await _unmark(master, request.path)
        raise
    await forget_ended(master, paths.parent(request.path))


async def forget_ended(master: FileSystemMaster, path: str) -> None:
    """Remove a directory that has lost a key, and those above it, as far as their bucket no longer has them."""
    try:
        while await _forget_if_ended(master, path):
            path = paths.parent(path)
    except NotLeader:
        raise
    except AlluxioError as error:
        log.info("The empty directory %s stays until its metadata is synced: %s", path, error)


async def with_markers(master: FileSystemMaster, directories: Iterable[str]) -> set[str]:
    """Return those that have a marker, of directories which the endpoint made for keys and another program emptied.

    The namespace records them. Those that the bucket does not show by the deadline are left to the next listing.
    """
    marked = set()
    with suppress(AlluxioError, TimeoutError):
        async with asyncio.timeout(MARKERS_TIMEOUT_S):
            for path in directories:
                with suppress(UfsFileDoesNotExist):  # a sync removes it
                    if await _record_marker(master, path):
                        marked.add(path)
    return marked


async def _record_marker(master: FileSystemMaster, path: str) -> bool:
    with master.view() as context:
        ufs_path, mount = context.mounts.resolve(path)
        directory = _empty(master, context, path)
    ufs = master.under_storages.of_mount(mount.mount_id)
    if directory is None or not isinstance(ufs, ObjectUfs) or ufs.type_name.startswith(_WITH_DIRECTORIES):
        return False
    if master.under_storages.health(mount.mount_id).is_away or not await _has_only_marker(ufs, ufs_path):
        return False

    def record(context: OpContext) -> None:
        if (now := _empty(master, context, path)) is not None and now.id == directory.id:
            _set_kind(context, now, key_folders.WRITTEN)

    await master.write(None, record, (path,))
    return True


async def _has_only_marker(ufs: ObjectUfs, ufs_path: str) -> bool:
    """Raises UfsFileDoesNotExist: the directory has neither a marker nor keys."""
    async with aclosing(ufs.children(ufs_path)) as parts:  # type: ignore[type-var]
        return not await anext(parts, None)


def keep_after_failed_write(master: FileSystemMaster, path: str) -> None:
    """Keep the directory of a file that was given up. The writer does not wait: the bucket may be why it failed."""
    directory = paths.parent(path)
    with master.view() as context:
        inode = _empty(master, context, directory)
        ufs_path, mount = context.mounts.resolve(path)
        was_found = inode is not None and loaded.stable_id(context.tx, inode.id)
    if inode is None or was_found or key_folders.is_implied(inode.xattr) or key_folders.is_upload(inode.xattr):
        return

    async def keep() -> None:
        fence = master.pipeline.fence()
        try:
            ufs = master.under_storages.of_mount(mount.mount_id)
            if not isinstance(ufs, ObjectUfs):
                return
            locked = master.locks.hold((directory,), LOCK_TIMEOUT_S)
            async with locked, storage_timeout(KEEP_TIMEOUT_S), fence.confirmed():
                with master.view() as context:
                    is_still_empty = _empty(master, context, directory) is not None
                if is_still_empty:
                    await ufs.keep_parent(ufs_path)
        except (AlluxioError, TimeoutError) as error:
            log.info("The empty directory %s has no marker, and may vanish at the next sync: %r", directory, error)

    master.run_in_background(keep(), "keep-directory")


async def _unmark(master: FileSystemMaster, path: str) -> None:
    fence = master.pipeline.fence()
    with master.view() as context:
        ufs_path, mount = context.mounts.resolve(path)
        ufs = master.under_storages.of_mount(mount.mount_id)
        if not isinstance(ufs, ObjectUfs) or ufs.type_name.startswith(_WITH_DIRECTORIES) or mount.path == path:
            return
        checks.check_ufs_mode(context, path, "Deleting")
    async with fence.confirmed():
        await ufs.unmark_directory(ufs_path)


async def _forget_if_ended(master: FileSystemMaster, path: str) -> bool:
    """Remove an empty directory from the namespace if its bucket no longer has it; return whether it was removed."""
    fence = master.pipeline.fence()
    emptied_s = master.freshness.now_s()
    with master.view() as context:
        ufs_path, mount = context.mounts.resolve(path)
        ufs = master.under_storages.of_mount(mount.mount_id)
        if not isinstance(ufs, ObjectUfs) or _empty(master, context, path) is None:
            return False
    async with master.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
        if master.empty_folders_asked_s.get(path, -math.inf) > emptied_s:
            return False  # deletions that end together share one request
        await master.pipeline.submit(lambda batch: None)
        with master.view() as context:
            directory = _empty(master, context, path)
        if directory is None:
            return False
        if paths.parent(path) == paths.ROOT:
            async with fence.confirmed():
                await ufs.keep_parent(f"{ufs_path}/key")
            return False
        try:
            asked_s = master.freshness.now_s()
            has_only_marker = await _has_only_marker(ufs, ufs_path)
            master.empty_folders_asked_s[path] = asked_s
        except UfsFileDoesNotExist:
            if ufs.lists_emptied_folders:
                async with fence.confirmed():
                    await ufs.delete_markers(ufs_path)
            await master.write(None, lambda context: remove_inode(context, directory, path), (path,), lock)
            return True
        is_unclear = has_only_marker and ufs.type_name.startswith(_WITH_DIRECTORIES)
        if key_folders.is_implied(directory.xattr) and not is_unclear:
            kind = key_folders.WRITTEN if has_only_marker else b""
            await master.write(None, partial(_set_kind, directory=directory, kind=kind), (path,), lock)
        return False


def _empty(master: FileSystemMaster, context: ReadContext, path: str) -> Inode | None:
    """Return the stored directory at a path if it is empty, and not known to have a marker."""
    inode = inode_at(context.tx, path)
    if inode is None or not inode.is_directory or inode.child_count or inode.persistence_state != PERSISTED:
        return None
    stays = path in context.mounts.mounts or key_folders.is_written(inode.xattr) or master.reserved.has_any_in(path)
    return None if stays else inode


def _set_kind(context: OpContext, directory: Inode, kind: bytes) -> None:
    """Record that another program has written the key of a directory, or keys in it, so that the endpoint keeps it."""
    xattr = {key_folders.FOLDER: kind}
    context.emit(UpdateInodeEntry(id=directory.id, xattr=xattr, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))
