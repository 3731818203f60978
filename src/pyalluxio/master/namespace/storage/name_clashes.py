"""Names under which the namespace shows one thing, while the under storage has another that clients cannot see.

A path may exist only in the cluster, and the storage has its own file or folder there. Or a bucket has both the key `a`
and keys below `a/`, which no condition of a write can prevent; the object then hides the folder.

Comparisons name suspects without further requests. The storage is asked about them when somebody wants a report, and
before a file at or below one is persisted. They are kept in memory: a new leader finds them again when it compares.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from functools import partial

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.concurrency.shielding import wait_for
from pyalluxio.errors import AlluxioError
from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.namespace.storage.storage_findings import found_status
from pyalluxio.master.namespace.storage.under_storages import UnderStorages
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.sync_metadata import Change, decide
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.master.state.tx import EDGES, INODES
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs.objects.object_store import ObjectUfs, key_of

log = logging.getLogger(__name__)

SUSPECTS_MAX = 1000
# A report waits so long for the storage, asks it about so many names, and about each at most once in this time.
WAIT_S = 1.0
CHECKS_MAX = 8
CHECKED_S = 10.0


class _Suspect(Struct, gc=False):
    """logged  the fingerprint in the storage, if the clash is in the log"""

    logged: str | None = None
    checked_s: float = -math.inf
    inode_id: int | None = None
    is_real: bool = False


class NameClashes:
    """The suspects of one leadership."""

    def __init__(
        self,
        view: Callable[[], AbstractContextManager[ReadContext]],
        storages: UnderStorages,
        now_s: Callable[[], float],
    ) -> None:
        self._view = view
        self._storages = storages
        self._now_s = now_s
        self._suspects: BoundedMap[str, _Suspect] = BoundedMap(SUSPECTS_MAX)
        self.hidden_write_count = 0  # rises before and after each write of a key that no path can name

    def clear(self) -> None:
        self._suspects.clear()

    def suspect(self, path: str) -> None:
        """Note that a path may hide something."""
        self._suspects[path] = self._suspects.get(path, _Suspect())

    def suspect_file_above(self, path: str) -> None:
        """Note that a client has asked for a path that leads through a file."""
        with self._view() as context:
            inode_id: int = ROOT_INODE_ID
            at = paths.ROOT
            for name in paths.components(path):
                if (child_id := context.tx.get(EDGES, (inode_id, name))) is None:
                    break
                inode_id, at = child_id, paths.join(at, name)
            inode = context.tx.get(INODES, inode_id)
        if inode is not None and not inode.is_directory:
            self.suspect(at)

    def report(self, path: str, stored: FoundStatus) -> None:
        """Note what the storage has at a path that only exists in the cluster, and log each version of it once."""
        self.suspect(path)
        suspect = self._suspects[path]
        is_new, suspect.logged = suspect.logged != stored.fingerprint, stored.fingerprint
        if is_new:
            log.warning(
                "%s exists only in Alluxio, and its under storage has another %s with that name. Both stay; clients "
                "see the one in Alluxio; rename or delete that to see the other.",
                path,
                "directory" if stored.is_directory else "file",
            )

    def at_or_above(self, path: str) -> list[str]:
        """Return the suspects among a path and its ancestors."""
        found = []
        while self._suspects and path != paths.ROOT:
            if path in self._suspects:
                found.append(path)
            path = paths.parent(path)
        return found

    async def stored_at(self, path: str) -> FoundStatus | None:
        """Return what the storage has at a path. Raises StorageFailed."""
        with self._view() as context:
            ufs_path, mount = context.mounts.resolve(path)
        status = await self._storages.status(mount.mount_id, ufs_path)
        return (
            None if status is None else found_status(self._storages.of_mount(mount.mount_id), status, paths.name(path))
        )

    async def hiding(self) -> list[int]:
        """Return the ids of the files and directories that hide something, as far as the storage has confirmed that."""
        now_s = self._now_s()
        with self._view() as context:
            self._take_hiding_keys(context)
            by_age = sorted(self._suspects.items(), key=lambda each: each[1].checked_s)[:CHECKS_MAX]
            inodes = [(path, suspect, inode_at(context.tx, path)) for path, suspect in by_age]
        checks = [
            self._check(path, suspect, inode, now_s)
            for path, suspect, inode in inodes
            if suspect.checked_s < now_s - CHECKED_S or suspect.inode_id != (inode and inode.id)
        ]
        with suppress(TimeoutError):
            await wait_for(asyncio.gather(*checks), WAIT_S)
        return [each.inode_id for each in self._suspects.values() if each.is_real and each.inode_id is not None]

    def _take_hiding_keys(self, context: ReadContext) -> None:
        for mount in context.mounts.mounts.values():
            ufs = self._storages.of_mount(mount.mount_id) if self._storages.type_of(mount.mount_id) else None
            if isinstance(ufs, ObjectUfs):
                root = key_of(mount.ufs_uri)
                for key in ufs.left_out.take_hiding_keys():
                    self.suspect(paths.join(mount.path, key.removeprefix(root).lstrip("/")))

    async def _check(self, path: str, suspect: _Suspect, inode: Inode | None, now_s: float) -> None:
        suspect.checked_s, suspect.inode_id = now_s, None if inode is None else inode.id
        with suppress(AlluxioError):  # the last answer stays
            suspect.is_real = inode is not None and await self._hides(path, inode)
            if not suspect.is_real:
                self._suspects.pop(path, None)

    async def _hides(self, path: str, inode: Inode) -> bool:
        if inode.persistence_state != PERSISTED:
            return decide(inode, await self.stored_at(path)).change is Change.CONFLICT
        with self._view() as context:
            ufs_path, mount = context.mounts.resolve(path)
        ufs, health = self._storages.of_mount(mount.mount_id), self._storages.health(mount.mount_id)
        what = f"{ufs_path} cannot be listed"
        return isinstance(ufs, ObjectUfs) and await health.ask(partial(ufs.hides_directory, ufs_path), what)
