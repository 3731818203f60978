"""Keeps writes working if the root storage is a folder that each host has for itself.

The installation guide names no storage, so its root is `underFSStorage` on the disk of each host. Workers refuse to
write to a folder that is not the leader's, so no file could be written through.

That is known once the masters have different folders (`unshared_folders.py`), or a worker on another host has joined
(REMOTE_WORKER, a hidden attribute of the root). Both are listed as a problem. After either, clients get ASYNC_THROUGH
as their default while the default folder is the only storage. A user who names a storage expects files to arrive there,
so a write that cannot be stored then fails. For as long as that default lasts, no condition waits for the storage.

Python clients try further workers, so they go on writing through if there is one beside the only master (LOCAL_WORKER).
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from contextlib import suppress

from pyalluxio.conf import Configuration
from pyalluxio.conf.sources import UNSHARED_ROOT
from pyalluxio.errors import DiskFull, NotLeader
from pyalluxio.master.cluster.unshared_folders import UnsharedFolders
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.mounted_folder import CHECK_KEY
from pyalluxio.master.namespace.storage.under_storages import ROOT_KEY
from pyalluxio.master.state.intents import LOCAL_WORKER, REMOTE_WORKER
from pyalluxio.master.state.tx import MOUNTS, View
from pyalluxio.wire.gen.common_pb2 import ConfigProperty

log = logging.getLogger(__name__)

WRITE_TYPE = "alluxio.user.file.writetype.default"


class UnsharedRoot:
    """One master's knowledge of whether all hosts have the same root folder. It finds nothing before `start`."""

    def __init__(self, conf: Configuration, files: FileSystemMaster, committed_state: Callable[[], View]) -> None:
        self.folders = UnsharedFolders(conf, files, committed_state)
        self._conf = conf
        self._files = files
        self._committed_state = committed_state
        self._root = files.settings.root_mount
        self._notes_workers = False
        self._workers: dict[str, str] = {}  # a host for LOCAL_WORKER, and one for REMOTE_WORKER

    async def start(self) -> None:
        await self.folders.start()
        self._notes_workers = not self._conf.is_set_by_user(ROOT_KEY)

    async def before_serving(self) -> None:
        """Journal what this leader knows of folders and workers. Raises AlluxioError; it can be repeated."""
        await self.folders.before_serving()
        await self.folders.record(self._root, self._new_workers())
        self._warn()

    async def note_worker(self, host: str) -> None:
        """Note a worker that introduces itself. A running one does that as soon as this master has restarted."""
        if not self._notes_workers:
            return
        self._workers.setdefault(REMOTE_WORKER if await self.folders.is_any_remote([host]) else LOCAL_WORKER, host)
        if self._files.pipeline.is_leading and (attributes := self._new_workers()):
            with suppress(NotLeader, DiskFull):  # the next worker or leader tries again
                await self.folders.record(self._root, attributes)
                self._warn()

    def _new_workers(self) -> dict[str, str]:
        """Return the attributes for workers that the root lacks."""
        if not self.folders.is_root_own_default:
            return {}
        return {name: host for name, host in self._workers.items() if not self._has(name)}

    def client_defaults(self) -> Sequence[ConfigProperty]:
        """Return the properties that replace built-in defaults for clients."""
        if not self._is_default_unshared or self._conf.is_set_by_user(WRITE_TYPE):
            return ()
        with self._committed_state() as tx:
            has_other_storages = len(self._files.settings.mounts(tx.get(MOUNTS, 0)).mounts) > 1
        # Python clients prefer their own default to one that is merely that of 2.9.
        source = "DEFAULT" if self._can_write_through else UNSHARED_ROOT
        return () if has_other_storages else (ConfigProperty(name=WRITE_TYPE, value="ASYNC_THROUGH", source=source),)

    def problem(self) -> tuple[str, str] | None:
        """Return what is wrong with the root and the next step, for a leader; None if nothing is."""
        has_other_folders = self.folders.is_unshared(self._root)
        if self._root.read_only or not (has_other_folders or self._is_default_unshared):
            return None
        text = f"The root storage {self._root.ufs_uri} is a folder that each host has for itself."
        if self.client_defaults():
            clients = "official clients" if self._can_write_through else "clients"
            text += f" So {clients} write with ASYNC_THROUGH, and their closed files can be lost with a worker."
        else:
            text += " So only workers on the leader's host can store files there."
        fix = (
            f"Copy its files from all hosts to a bucket or to a folder that all hosts mount, and set {ROOT_KEY} to "
            "that on all masters. If all hosts do share this folder, set the property to it"
        )
        if not has_other_folders:
            return text, f"{fix}."
        return f"{text} It has no maximum age by default.", f"{fix}, and start the masters once with {CHECK_KEY}=false."

    @property
    def _is_default_unshared(self) -> bool:
        """Whether the root is the default folder of this host, and the cluster has had a server on another one."""
        return self.folders.is_root_own_default and (self.folders.is_unshared(self._root) or self._has(REMOTE_WORKER))

    @property
    def _can_write_through(self) -> bool:
        return self._has(LOCAL_WORKER) and not self.folders.is_unshared(self._root)

    def _has(self, name: str) -> bool:
        return bool(self.folders.attribute(self._root, name))

    def _warn(self) -> None:
        if (problem := self.problem()) is not None:
            log.warning("%s %s", *problem)
