"""Records of folders that are mounted as under storage, stored as extended attributes of the mount point.

One is for the folder itself, the other for the file systems mounted inside it. So every master knows them, even one
that was just started on a host where a mount is missing. Official masters keep these attributes like any others.
"""

from __future__ import annotations

from collections.abc import Callable

from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.commit.pipeline import Batch, Pipeline
from pyalluxio.master.namespace.storage.mounted_folder import FolderRecord
from pyalluxio.master.state import features
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import mount_point_at
from pyalluxio.master.state.intents import FOLDER, FOLDER_MARK
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.master.state.tx import ReadTx, Store
from pyalluxio.ufs.local.known_folder import HOST_DISKS, KnownFolder, mark_of
from pyalluxio.ufs.local.nested_mounts import KnownMount, mounts_of, text_of
from pyalluxio.ufs.local.thread_pool import in_thread

# Not part of the folder's own record, which earlier versions read; they hide every attribute with this prefix.
_INSIDE = f"{FOLDER}.inside"


class FolderRecords:
    """The records of all mount points."""

    def __init__(self, store: Store, pipeline: Pipeline, mount_by_id: Callable[[int], MountInfo | None]) -> None:
        self._store = store
        self._pipeline = pipeline
        self._mount_by_id = mount_by_id
        self._are_stamps_on = False
        self.has_remote_masters = False

    def of_mount(self, mount_id: int) -> FolderRecord:
        return FolderRecord(
            known=lambda: self._known(mount_id),
            record=lambda folder: self.record_folder(mount_id, folder),
            mounts=lambda: self._mounts(mount_id),
            record_mounts=lambda mounts: self.record(mount_id, _INSIDE, text_of(mounts)),
            term=lambda: self._pipeline.term,
            has_stamps=self._has_stamps,
            has_remote_masters=lambda: self.has_remote_masters,
        )

    def _has_stamps(self) -> bool:
        if not self._are_stamps_on:  # a level never falls, and a listing asks for each file
            with self._store.read() as tx:
                self._are_stamps_on = features.is_on(tx, features.Feature.STAMPS)
        return self._are_stamps_on

    def _known(self, mount_id: int) -> KnownFolder | None:
        text = self._text(mount_id, FOLDER)
        return None if text is None else KnownFolder.of(text)

    def _mounts(self, mount_id: int) -> tuple[KnownMount, ...]:
        return mounts_of(self._text(mount_id, _INSIDE) or "")

    def _text(self, mount_id: int, key: str) -> str | None:
        with self._store.read() as tx:
            inode = self._mount_point(tx, mount_id)
        value = None if inode is None else (inode.xattr or {}).get(key)
        return None if value is None else value.decode("utf-8", "replace")

    async def record_folder(self, mount_id: int, folder: KnownFolder) -> bool:
        """Journal a folder, with its mark if another master may have its own one; False if there is no such mount."""
        mount = self._mount_by_id(mount_id)
        if self.has_remote_masters and folder.kind in HOST_DISKS and mount is not None and not mount.read_only:
            await self.record(mount_id, FOLDER_MARK, await in_thread(mark_of, folder.path))
        return await self.record(mount_id, FOLDER, folder.text())

    async def record(self, mount_id: int, key: str, text: str) -> bool:
        """Journal an attribute of a mount point; False if there is no such mount."""
        xattr = {key: text.encode("utf-8", "replace")}

        def emit(batch: Batch) -> bool:
            inode = self._mount_point(batch.tx, mount_id)
            if inode is None:
                return False
            batch.emit(UpdateInodeEntry(id=inode.id, xattr=xattr, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))
            return True

        return await self._pipeline.submit(emit)

    def _mount_point(self, tx: ReadTx, mount_id: int) -> Inode | None:
        mount = self._mount_by_id(mount_id)
        return None if mount is None else mount_point_at(tx, mount.path)
