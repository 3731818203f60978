"""Finds the folders of which each master has its own, so that a fail-over drops none of their files.

A new leader would compare the namespace with its own folder, and drop every file that was stored under the leader
before. So before it serves, it compares each writable folder on a disk of its host with the record of earlier leaders.
If it is another one, the mount point gets the hidden attribute UNSHARED. Such a storage has no maximum age unless one
is set (`max_ages.py`), and is listed as a problem.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from msgspec.structs import replace

from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import journal_addresses, split
from pyalluxio.errors import AlluxioError
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.mounted_folder import CHECK_KEY
from pyalluxio.master.namespace.storage.under_storages import ROOT_KEY
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import mount_point_at
from pyalluxio.master.state.intents import FOLDER, FOLDER_MARK, UNSHARED, text_at
from pyalluxio.master.state.mount_table import MountInfo, is_local
from pyalluxio.master.state.tx import MOUNTS, View
from pyalluxio.path import ROOT
from pyalluxio.ufs.local.known_folder import HOST_DISKS, KnownFolder, is_on_host_disk, is_unmounted, look_at, mark_of
from pyalluxio.ufs.local.names import local_path
from pyalluxio.ufs.local.thread_pool import in_thread

log = logging.getLogger(__name__)

MISSING = 0  # the inode of a folder that does not exist


class UnsharedFolders:
    """One master's knowledge of which folders all masters have in common. It finds nothing before `start`."""

    def __init__(self, conf: Configuration, files: FileSystemMaster, committed_state: Callable[[], View]) -> None:
        self._conf = conf
        self._files = files
        self._records = files.folder_records
        self._committed_state = committed_state
        # The root is the default folder on a disk of this host, and no one has mounted or linked another one there.
        self.is_root_own_default = False

    async def start(self) -> None:
        masters = (split(each)[0] for each in journal_addresses(self._conf))
        self._records.has_remote_masters = await self.is_any_remote(masters)

    async def before_serving(self) -> None:
        """Compare this leader's folders with those of earlier leaders. Raises AlluxioError; it can be repeated."""
        for mount in self._writable_folders():
            await self._compare(mount)
        if (problem := self.problem()) is not None:
            log.warning("%s %s", *problem)

    def is_unshared(self, mount: MountInfo) -> bool:
        return self.attribute(mount, UNSHARED) == mount.ufs_uri

    def problem(self) -> tuple[str, str] | None:
        """Return what is wrong with the folders below the root and the next step, for a leader; None if nothing is."""
        found = [each.ufs_uri for each in self._writable_folders() if each.path != ROOT and self.is_unshared(each)]
        if not found:
            return None
        more = f", and so are {len(found) - 1} more" if len(found) > 1 else ""
        return (
            f"The storage {found[0]} is a folder that each master has for itself{more}. So only workers on the "
            "leader's host can store files there, and it has no maximum age by default.",
            "Copy its files from all hosts to a bucket or to a folder that all hosts mount, and mount that in its "
            f"place. If all hosts do share this folder, start the masters once with {CHECK_KEY}=false.",
        )

    async def is_any_remote(self, hosts: Iterable[str]) -> bool:
        return not await asyncio.to_thread(all, map(self._conf.machine.is_local, hosts))

    def attribute(self, mount: MountInfo, name: str) -> str:
        return text_at(self._mount_point(mount), name)

    async def record(self, mount: MountInfo, attributes: Mapping[str, str]) -> None:
        """Journal those attributes of a mount point that have changed."""
        for name, text in attributes.items():
            if text != self.attribute(mount, name):
                await self._records.record(mount.mount_id, name, text)

    async def _compare(self, mount: MountInfo) -> None:
        is_checked, is_root = self._conf.boolean(CHECK_KEY), mount.path == ROOT
        is_unshared = is_checked and self.is_unshared(mount)
        recorded = KnownFolder.of(self.attribute(mount, FOLDER))
        now = await _own_folder(mount, recorded) if is_root or self._records.has_remote_masters else None
        if is_root:
            self.is_root_own_default = now is not None and await in_thread(self._is_default, now)
        new_record = {}
        if now is not None and self._records.has_remote_masters:
            mark = await in_thread(mark_of, now.path)
            is_unshared |= is_root and self.is_root_own_default
            is_unshared |= is_checked and self._is_another(mount, now, mark, recorded)
            if now.inode != MISSING:
                new_record[FOLDER_MARK] = mark
                if recorded is None or recorded.path != now.path:
                    new_record[FOLDER] = now.text()
        # In this order: with only the new record, the next attempt would take the folder for that of earlier leaders.
        await self.record(mount, {UNSHARED: mount.ufs_uri if is_unshared else "", **new_record})

    def _is_default(self, now: KnownFolder) -> bool:
        folder = Path(now.path)
        is_replaced = folder.is_symlink() or folder.resolve() == Path(now.mount_point)
        return not (self._conf.is_set_by_user(ROOT_KEY) or is_replaced)

    def _is_another(self, mount: MountInfo, now: KnownFolder, mark: str, recorded: KnownFolder | None) -> bool:
        """Return whether an earlier leader may have stored files in another folder at the same path."""
        top = self._mount_point(mount)
        is_used = top is not None and top.child_count > 0
        if recorded is None:  # releases before 0.7 did not record a folder in the file system at `/`
            return now.mount_point == "/" and is_used
        if recorded.path != now.path:
            return False
        if recorded.inode != now.inode:
            return True
        if recorded.kind not in HOST_DISKS:  # this master is the file server of the earlier leader
            return False
        recorded_mark = self.attribute(mount, FOLDER_MARK)
        return recorded_mark != mark if recorded_mark else is_used  # nor did they set marks

    def _writable_folders(self) -> list[MountInfo]:
        with self._committed_state() as tx:
            mounts = self._files.settings.mounts(tx.get(MOUNTS, 0)).mounts.values()
        return [mount for mount in mounts if is_local(mount.ufs_uri) and not mount.read_only]

    def _mount_point(self, mount: MountInfo) -> Inode | None:
        with self._committed_state() as tx:
            return mount_point_at(tx, mount.path)


async def _own_folder(mount: MountInfo, recorded: KnownFolder | None) -> KnownFolder | None:
    """Return a folder if it is on a disk of this host. One whose mount is missing is left to `MountedFolder`."""
    folder = Path(local_path(mount.ufs_uri))

    def look() -> KnownFolder | None:
        if not is_on_host_disk(folder):  # a network file system that hangs must not delay a fail-over
            return None
        nearest = next(each for each in (folder, *folder.parents) if each.is_dir())
        now = look_at(str(nearest))
        if nearest != folder:
            now = replace(now, path=str(folder), inode=MISSING)
        is_mount_missing = recorded is not None and is_unmounted(recorded, now)
        return now if now.kind in HOST_DISKS and not is_mount_missing else None

    try:
        return await in_thread(look)
    except AlluxioError as error:  # each call to that storage fails alike, and the others have to be served
        log.warning("This master cannot look at the under storage %s: %s", folder, error)
        return None
