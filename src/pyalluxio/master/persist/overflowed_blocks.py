"""Blocks in the under storage that belong to unpersisted files, because no worker had space for them.

Official clients with `alluxio.user.file.ufs.tier.enabled` let workers write them to a folder of the mount. The leading
master reads them when it persists the file, and deletes them once the file is persisted, deleted or replaced.

The journal has their lengths, but not their paths, so a new leader lists the folders. Clusters that share an under
storage use the same names there. A block belongs to this cluster only if a file here has it, with its length, and it
was written at the time of the block. All others are left alone.

A block whose file is deleted before the leader has found it has no such proof. So each block is also a publication
(`ops/publication_state.py`), and the reconciler deletes what is left here.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress

from pyalluxio.errors import AlluxioError, FileDoesNotExist, NotLeader
from pyalluxio.ids import file_id_of_block
from pyalluxio.journal.entries import PERSISTED, PublicationEntry
from pyalluxio.master.id_map import IdMap
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_health import StorageFailed
from pyalluxio.master.ops import publish, write_through
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.publication_state import Kind, Publication
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import path_of
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.master.state.tx import BLOCKS, INODES
from pyalluxio.ufs import UfsStatus
from pyalluxio.ufs.reserved_paths import CHECKSUMS_SUFFIX, overflow_folder, overflow_path, overflowed_block_of

log = logging.getLogger(__name__)

PAGE = 200
FIRST_AFTER_S = 5.0  # a new leader needs its storages for more urgent requests
INTERVAL_S = 5.0
# The pause between checks of all blocks is at least this many times the duration of a check.
REST = 20
# The maximum difference between the clocks of storages and masters.
CLOCKS_MS = 300_000


class OverflowedBlocks:
    """The separately stored blocks of this cluster, with the ids of their mounts."""

    def __init__(self, master: FileSystemMaster) -> None:
        self._master = master
        self._mounts: IdMap[int] = IdMap()
        self._listed: set[int] = set()  # ids of mounts whose folders were listed
        self._failing: set[int] = set()  # ids of mounts whose last failure was logged
        self._has_some = asyncio.Event()

    def __len__(self) -> int:
        return len(self._mounts)

    def __contains__(self, block_id: object) -> bool:
        return block_id in self._mounts

    def add(self, block_id: int) -> None:
        """Record that a worker has stored a block in the under storage.

        Raises:   FileDoesNotExist: no file has the block.
        """
        with self._master.view() as context:
            inode = _owner(context, block_id)
            if inode is None:
                raise FileDoesNotExist(f"Block {block_id} belongs to a file that was deleted while it was written.")
            self._mounts[block_id] = _mount_of(context, inode).mount_id
        self._has_some.set()

    async def journal(self, block_id: int) -> None:
        """Open the publication of a stored block, unless its worker has: official and older ones announce none."""
        master, mount_id, ufs_path = self._master, self._mounts.get(block_id), self.path(block_id)
        if mount_id is None or ufs_path is None:
            return
        with master.view() as context:
            path = write_through.path_at(context, mount_id, ufs_path)
        with suppress(StorageFailed):  # the block is safe without it
            if not master.published.at(path) and (found := await master.under_storages.status(mount_id, ufs_path)):
                entry = PublicationEntry(file_id_of_block(block_id), block_id, Kind.OVERFLOWED.value, mount_id, path)
                entry.length, entry.content_hash, entry.is_stored = found.length_bytes, found.content_hash or "", True
                await master.write(None, lambda context: publish.save(context, entry))
                master.published.add(Publication(entry))

    def needs(self, path: str) -> bool:
        """Return whether the reconciler has to leave a block or its checksums alone for now."""
        block_id = overflowed_block_of(path)
        with self._master.view() as context:
            return block_id is None or block_id in self._mounts or _is_needed(context, block_id)

    def path(self, block_id: int) -> str | None:
        """Return the path of a block in the under storage of its file; None: it is not there."""
        mount_id = self._mounts.get(block_id)
        if mount_id is None:
            return None
        with self._master.view() as context:
            mount = context.mounts.by_id(mount_id)
        return None if mount is None else overflow_path(mount.ufs_uri, block_id)

    def may_have(self, block_id: int) -> bool:
        """Return whether a block is in the under storage, or might be: its folder could not be read yet."""
        if block_id in self._mounts:
            return True
        with self._master.view() as context:
            inode = _owner(context, block_id)
            return inode is not None and _mount_of(context, inode).mount_id not in self._listed

    async def run(self) -> None:
        """Find blocks, and delete unneeded ones, until cancelled or no longer leading."""
        now_s = asyncio.get_running_loop().time
        self._mounts.clear()
        self._listed.clear()
        await asyncio.sleep(FIRST_AFTER_S)
        try:
            while True:
                began_s = now_s()
                is_complete = await self._list_folders()
                await self._delete_unneeded()
                pause_s = max(INTERVAL_S, REST * (now_s() - began_s))
                self._has_some.clear()
                if self._mounts or not is_complete:
                    await asyncio.sleep(pause_s)
                else:
                    await self._has_some.wait()
        except NotLeader:
            return

    # --- finding -----------------------------------------------------------------------------------------------------

    async def _list_folders(self) -> bool:
        """List the folder of each mount once; return whether all have answered."""
        with self._master.view() as context:
            mounts = [one for one in context.mounts.mounts.values() if one.mount_id not in self._listed]
        is_complete = True
        for mount in mounts:
            try:
                ufs = self._master.under_storages.of_mount(mount.mount_id)
                found = [] if mount.read_only else await ufs.list(overflow_folder(mount.ufs_uri)) or []
            except NotLeader:
                raise
            except AlluxioError as error:
                is_complete = False
                self._log_failure(mount.mount_id, f"Could not look for blocks in {mount.ufs_uri}", error)
                continue
            for start in range(0, len(found), PAGE):
                with self._master.view() as context:
                    for status in found[start : start + PAGE]:
                        if _is_ours(context, mount, status):
                            self._mounts[int(status.name)] = mount.mount_id
                await asyncio.sleep(0)
            self._listed.add(mount.mount_id)
            self._failing.discard(mount.mount_id)
        return is_complete

    # --- deleting ----------------------------------------------------------------------------------------------------

    async def _delete_unneeded(self) -> None:
        fence = self._master.pipeline.fence()
        failing: set[int] = set()
        begin = 0
        while page := self._mounts.some(begin, PAGE):
            with self._master.view() as context:
                unneeded = [block_id for block_id in page if not _is_needed(context, block_id)]
            begin += len(page)
            for block_id in unneeded:
                mount_id, path = self._mounts.get(block_id), self.path(block_id)
                if mount_id is None or mount_id in failing:
                    continue
                try:
                    if path is not None:
                        async with fence.confirmed():
                            for each in (path + CHECKSUMS_SUFFIX, path):
                                await self._master.under_storages.of_mount(mount_id).delete_file(each)
                        log.info("Deleted %s: its file is persisted or deleted.", path)
                except NotLeader:
                    raise
                except AlluxioError as error:
                    failing.add(mount_id)
                    self._log_failure(mount_id, f"Could not delete {path}, which is no longer needed", error)
                    continue
                self._mounts.pop(block_id)
                begin -= 1
            await asyncio.sleep(0)

    def _log_failure(self, mount_id: int, what: str, error: AlluxioError) -> None:
        if mount_id not in self._failing:
            self._failing.add(mount_id)
            log.warning("%s; this is tried again until it succeeds: %s", what, error)


def _owner(context: ReadContext, block_id: int) -> Inode | None:
    """Return the file that has a block."""
    inode = context.tx.get(INODES, file_id_of_block(block_id))
    return inode if inode is not None and block_id in inode.block_ids else None


def _mount_of(context: ReadContext, inode: Inode) -> MountInfo:
    return context.mounts.mount_of(path_of(context.tx, inode))


def _is_needed(context: ReadContext, block_id: int) -> bool:
    inode = _owner(context, block_id)
    return inode is not None and not (inode.completed and inode.persistence_state == PERSISTED)


def _is_ours(context: ReadContext, mount: MountInfo, status: UfsStatus) -> bool:
    """Return whether an object is a block of this cluster, not one of another cluster with the same id."""
    if status.is_directory or not status.name.isdecimal():
        return False
    block_id = int(status.name)
    inode = _owner(context, block_id)
    if inode is None or _mount_of(context, inode).mount_id != mount.mount_id:
        return False
    if context.tx.get(BLOCKS, block_id) != status.length_bytes or status.last_modified_ms is None:
        return False
    end_ms = inode.last_modified_ms if inode.completed else context.now_ms
    return inode.creation_time_ms - CLOCKS_MS <= status.last_modified_ms <= end_ms + CLOCKS_MS
