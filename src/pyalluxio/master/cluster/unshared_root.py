"""Finds out whether the root storage is a folder that each host has for itself, and keeps the defaults from harming it.

The installation guide names no storage, so its root is `underFSStorage` on the disk of each host. The defaults assume
one storage for all. A new leader would compare the namespace with its own, empty folder, and drop every file that was
stored under the leader before. And workers refuse to write to a folder that is not the leader's, so no file could be
written through.

So the leader journals two findings, as hidden attributes of the root:

- UNSHARED_ROOT: the masters have different folders. The root then has no maximum age unless one is set (`max_ages.py`).
- REMOTE_WORKER: a worker on another host has joined a cluster whose root is the default folder.

Both are listed as a problem. After either, clients get ASYNC_THROUGH as their default while the default folder is the
only storage. A user who names a storage expects files to arrive there, so a write that cannot be stored then fails.

Python clients try further workers, so they go on writing through if there is one beside the only master (LOCAL_WORKER).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import journal_addresses, split
from pyalluxio.errors import AlluxioError, DiskFull, NotLeader, UfsError
from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.mounted_folder import CHECK_KEY
from pyalluxio.master.state.intents import FOLDER, LOCAL_WORKER, REMOTE_WORKER, UNSHARED_ROOT, text_at
from pyalluxio.master.state.mount_table import is_local
from pyalluxio.master.state.tx import INODES, MOUNTS, View
from pyalluxio.ufs.local.known_folder import HOST_DISKS, KnownFolder, is_unmounted, look_at
from pyalluxio.ufs.local.names import local_path
from pyalluxio.ufs.local.thread_pool import in_thread
from pyalluxio.wire.gen.common_pb2 import ConfigProperty

log = logging.getLogger(__name__)

KEY = "alluxio.master.mount.table.root.ufs"
WRITE_TYPE = "alluxio.user.file.writetype.default"
LOOK_TIMEOUT_S = 20.0
MISSING = 0  # the inode of a folder that does not exist


class UnsharedRoot:
    """One master's knowledge of whether all hosts have the same root folder. It finds nothing before `start`."""

    def __init__(self, conf: Configuration, files: FileSystemMaster, committed_state: Callable[[], View]) -> None:
        self._conf = conf
        self._files = files
        self._committed_state = committed_state
        self._root = files.settings.root_mount
        self._is_on_host_disk = False
        self._has_remote_masters = False
        self._workers: dict[str, str] = {}  # a host for LOCAL_WORKER, and one for REMOTE_WORKER
        self._is_own_default = False  # the default folder, and no one has mounted or linked another one in its place

    async def start(self) -> None:
        """Look at the folder once, so that a network file system that hangs later cannot delay a fail-over."""
        if self._root.read_only or not is_local(self._root.ufs_uri):
            return
        try:
            self._is_on_host_disk = (await self._look()).kind in HOST_DISKS
        except AlluxioError:
            return  # the disk of a host would answer
        if self._is_on_host_disk:
            self._has_remote_masters = await self._is_any_remote(
                split(each)[0] for each in journal_addresses(self._conf)
            )

    async def before_serving(self) -> None:
        """Compare this leader's folder with that of earlier leaders. Raises AlluxioError; it can be repeated."""
        is_checked = self._conf.boolean(CHECK_KEY)
        is_unshared = is_checked and self._attribute(UNSHARED_ROOT) == self._root.ufs_uri
        recorded = KnownFolder.of(self._attribute(FOLDER))
        now = await self._own_folder(recorded)
        self._is_own_default = now is not None and await in_thread(self._is_default, now)
        attributes = self._new_workers()
        if now is not None and self._has_remote_masters:
            is_unshared = is_unshared or self._is_own_default or (is_checked and self._is_another(now, recorded))
            if now.inode != MISSING and (recorded is None or recorded.path != now.path):
                attributes[FOLDER] = now.text()
        await self._record({**attributes, UNSHARED_ROOT: self._root.ufs_uri if is_unshared else ""})
        self._warn()

    async def note_worker(self, host: str) -> None:
        """Note a worker that introduces itself. A running one does that as soon as this master has restarted."""
        if not self._is_on_host_disk or self._conf.is_set_by_user(KEY):
            return
        self._workers.setdefault(REMOTE_WORKER if await self._is_any_remote([host]) else LOCAL_WORKER, host)
        if self._files.pipeline.is_leading and (attributes := self._new_workers()):
            with suppress(NotLeader, DiskFull):  # the next worker or leader tries again
                await self._record(attributes)
                self._warn()

    def _new_workers(self) -> dict[str, str]:
        """Return the attributes for workers that the root lacks."""
        return {
            name: host for name, host in self._workers.items() if self._is_own_default and not self._attribute(name)
        }

    def client_defaults(self) -> Sequence[ConfigProperty]:
        """Return the properties that replace built-in defaults for clients."""
        if not self._is_default_unshared or self._conf.is_set_by_user(WRITE_TYPE):
            return ()
        with self._committed_state() as tx:
            has_other_storages = len(self._files.settings.mounts(tx.get(MOUNTS, 0)).mounts) > 1
        # Python clients prefer their own default to one that is merely that of 2.9.
        source = "DEFAULT" if self._can_write_through else "RUNTIME"
        return () if has_other_storages else (ConfigProperty(name=WRITE_TYPE, value="ASYNC_THROUGH", source=source),)

    def problem(self) -> tuple[str, str] | None:
        """Return what is wrong with the root and the next step, for a leader; None if nothing is."""
        has_other_folders = self._attribute(UNSHARED_ROOT) == self._root.ufs_uri
        if self._root.read_only or not (has_other_folders or self._is_default_unshared):
            return None
        text = f"The root storage {self._root.ufs_uri} is a folder that each host has for itself."
        if self.client_defaults():
            clients = "official clients" if self._can_write_through else "clients"
            text += f" So {clients} write with ASYNC_THROUGH, and their closed files can be lost with a worker."
        else:
            text += " So only workers on the leader's host can store files there."
        fix = (
            f"Copy its files from all hosts to a bucket or to a folder that all hosts mount, and set {KEY} to that on "
            "all masters. If all hosts do share this folder, set the property to it"
        )
        if not has_other_folders:
            return text, f"{fix}."
        return f"{text} It has no maximum age by default.", f"{fix}, and start the masters once with {CHECK_KEY}=false."

    @property
    def _is_default_unshared(self) -> bool:
        """Whether the root is the default folder of this host, and the cluster has had a server on another one."""
        return self._is_own_default and bool(self._attribute(UNSHARED_ROOT) or self._attribute(REMOTE_WORKER))

    @property
    def _can_write_through(self) -> bool:
        return bool(self._attribute(LOCAL_WORKER)) and not self._attribute(UNSHARED_ROOT)

    def _is_default(self, now: KnownFolder) -> bool:
        folder = Path(now.path)
        is_replaced = folder.is_symlink() or folder.resolve() == Path(now.mount_point)
        return not (self._conf.is_set_by_user(KEY) or is_replaced)

    def _is_another(self, now: KnownFolder, recorded: KnownFolder | None) -> bool:
        """Return whether an earlier leader may have stored files in another folder at the same path."""
        if recorded is not None:
            return recorded.path == now.path and recorded.inode != now.inode
        # Releases before 0.7 did not record a folder in the file system at `/`.
        with self._committed_state() as tx:
            root = tx.get(INODES, ROOT_INODE_ID)
        return now.mount_point == "/" and root is not None and root.child_count > 0

    async def _own_folder(self, recorded: KnownFolder | None) -> KnownFolder | None:
        """Return the root if it is on a disk of this host. One whose mount is missing is left to `MountedFolder`."""
        if not self._is_on_host_disk:
            return None
        now = await self._look()
        is_mount_missing = recorded is not None and await in_thread(is_unmounted, recorded, now)
        return now if now.kind in HOST_DISKS and not is_mount_missing else None

    async def _look(self) -> KnownFolder:
        """Return the root folder; for a missing one, the file system in which it would be. Raises UfsError."""
        folder = Path(local_path(self._root.ufs_uri))

        def look() -> KnownFolder:
            nearest = next(each for each in (folder, *folder.parents) if each.is_dir())
            seen = look_at(str(nearest))
            return seen if nearest == folder else replace(seen, path=str(folder), inode=MISSING)

        try:
            async with asyncio.timeout(LOOK_TIMEOUT_S):
                return await in_thread(look)
        except TimeoutError:
            raise UfsError(f"{folder} has not answered for {LOOK_TIMEOUT_S:g} s; check its file system.") from None

    async def _is_any_remote(self, hosts: Iterable[str]) -> bool:
        return not await asyncio.to_thread(all, map(self._conf.machine.is_local, hosts))

    def _attribute(self, name: str) -> str:
        with self._committed_state() as tx:
            return text_at(tx.get(INODES, ROOT_INODE_ID), name)

    async def _record(self, attributes: Mapping[str, str]) -> None:
        """Journal those attributes of the root that have changed."""
        xattr = {name: text.encode() for name, text in attributes.items() if text != self._attribute(name)}
        if xattr:
            entry = UpdateInodeEntry(id=ROOT_INODE_ID, xattr=xattr, xattr_update_strategy=XAttrStrategy.UNION_REPLACE)
            await self._files.pipeline.submit(lambda batch: batch.emit(entry))

    def _warn(self) -> None:
        if (problem := self.problem()) is not None:
            log.warning("%s %s", *problem)
