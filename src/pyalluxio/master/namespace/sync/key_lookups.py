"""Loads a file of a bucket by its key alone, instead of one request for each folder on its way.

A key implies the directories above it. They are loaded without a request, and are not confirmed by it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import Reader, found_status
from pyalluxio.master.namespace.sync.tree_sync import TreeSync
from pyalluxio.master.ops import load_metadata
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions, Missing
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import UfsStatus
from pyalluxio.ufs.attributes import CONTENT_TYPE, dated
from pyalluxio.ufs.objects.key_tree import directory_status
from pyalluxio.ufs.objects.object_store import ObjectUfs, key_of
from pyalluxio.ufs.objects.objects import Permissions
from pyalluxio.ufs.objects.unusual_keys import is_path

MOUNTS_MAX = 1000


class Bucket(Struct, frozen=True):
    """What the objects of a mount have in common.

    folder, implied  the status of any folder, with the owner and mode of all objects
    """

    ufs: ObjectUfs
    folder: UfsStatus
    implied: FoundStatus


class LookedUp(Struct, frozen=True):
    """The bucket's answer about a path, which is loaded if it exists.

    missing  its components that had no inode
    """

    missing: Sequence[Missing]
    exists: bool
    asked_s: float


class KeyLookups:
    """The buckets of a master."""

    def __init__(self, master: FileSystemMaster, trees: TreeSync) -> None:
        self._master = master
        self._trees = trees
        self._buckets: BoundedMap[int, Bucket] = BoundedMap(MOUNTS_MAX)  # by mount id, which changes with its options

    def is_new(self, mount_id: int) -> bool:
        """Return whether `bucket` has to ask the storage. Raises the error of a mount that cannot be opened."""
        return mount_id not in self._buckets and isinstance(self._master.under_storages.of_mount(mount_id), ObjectUfs)

    def known_bucket(self, mount_id: int) -> Bucket | None:
        """Return an earlier result of `bucket`."""
        return self._buckets.get(mount_id)

    def bucket_with(self, mount_id: int, permissions: Permissions) -> Bucket | None:
        """Return `known_bucket`, or else the bucket as an earlier leader has found it. Raises like `is_new`."""
        if mount_id in self._buckets or not isinstance(
            ufs := self._master.under_storages.of_mount(mount_id), ObjectUfs
        ):
            return self.known_bucket(mount_id)
        return Bucket(ufs, folder := directory_status("", permissions), found_status(ufs, folder, ""))

    async def bucket(self, mount_id: int, what: str = "A bucket cannot be read") -> Bucket | None:
        """Return a mount if it is a bucket; only the first call may take a request. Raises StorageFailed."""
        storages = self._master.under_storages
        try:
            ufs = storages.of_mount(mount_id)
        except AlluxioError:
            return None  # the usual lookup reports why
        if mount_id not in self._buckets and isinstance(ufs, ObjectUfs):
            folder = await storages.health(mount_id).ask(partial(ufs.status_of_directory, "/"), what)
            self._buckets[mount_id] = Bucket(ufs, folder, found_status(ufs, folder, ""))
        return self._buckets.get(mount_id)

    async def load(self, reader: Reader, options: LoadOptions, now_s: Callable[[], float]) -> LookedUp | None:
        """Look up a missing path by its key, and load it if it exists; None if each component has to be looked up.

        Raises:   StorageFailed; NotLeader; Busy; DiskFull; InvalidPath.
        """
        path, storages = reader.path, self._master.under_storages
        with self._master.view() as context:
            mount_id, new_count = context.mounts.mount_of(path).mount_id, len(lookup(context.tx, path).missing)
        saves_requests = (new_count > 1 or reader.needs_attributes) and not paths.is_temporary(path)
        if not saves_requests or (bucket := await self.bucket(mount_id, f'"{path}" cannot be looked up')) is None:
            return None
        ufs, health = bucket.ufs, storages.health(mount_id)
        health.check(f'"{path}" cannot be looked up')  # the lock's holder may hang in the storage
        # Only the file is locked, so that the readers of a new directory do not wait for each other.
        async with self._master.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
            await self._trees.until_visible()
            with self._master.view(reader.user) as context:
                below = load_metadata.missing(context, path)
                if not below or below[0].mount_id != mount_id or not is_path(key_of(below[-1].ufs_path)):
                    return None
                if not load_metadata.will_be_readable(context, path, bucket.implied, options):
                    return None
            if any(self._master.published.at(component.path) for component in below):
                return None
            asked_s, ufs_path = now_s(), below[-1].ufs_path
            what = f"The status of {ufs_path} cannot be read"
            with waiting_for(Wait.STORAGE):
                status = await health.ask(
                    partial(ufs.describe if reader.needs_attributes else ufs.status, ufs_path), what
                )
                # An empty object above other keys is a directory, too.
                if reader.needs_attributes and (status is None or not status.length_bytes):
                    status = await health.ask(partial(ufs.status_without_object, ufs_path), what) or status
            if status is None:
                return LookedUp(below, exists=False, asked_s=asked_s)
            statuses = {component.path: replace(bucket.implied, name=paths.name(component.path)) for component in below}
            statuses[path] = self.found(ufs, status)
            add = partial(load_metadata.load_path, path=path, statuses=statuses, options=options)
            await self._master.write(None, add, (path,), lock)
            return LookedUp(below, exists=True, asked_s=asked_s)

    def found(self, ufs: ObjectUfs, status: UfsStatus) -> FoundStatus:
        """Convert a status that has just been read."""
        if CONTENT_TYPE in status.xattr:  # a listing shows at most the storage class
            status = replace(status, xattr=dated(status.xattr, status.last_modified_ms, self._master.clock.now_ms()))
        return found_status(ufs, status, status.name)
