"""Gives inodes to paths that only the under storage has; the rules are in `ops.load_metadata`.

Requests to the storage run outside transactions, with a lock on the paths that may appear.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from pyalluxio import path as paths
from pyalluxio.concurrency.retry import now_s
from pyalluxio.conf import Configuration
from pyalluxio.errors import DiskFull
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.operations import PLANS_MAX, FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import Reader, StorageFailed, Wanted, found_status
from pyalluxio.master.namespace.storage.storage_health import StorageHealth
from pyalluxio.master.namespace.sync.absences import Absences
from pyalluxio.master.namespace.sync.key_lookups import KeyLookups
from pyalluxio.master.namespace.sync.sync_portion import SyncTally
from pyalluxio.master.namespace.sync.tree_sync import TreeSync
from pyalluxio.master.ops import load_metadata
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions, Missing
from pyalluxio.master.ops.ufs_steps import StalePlan
from pyalluxio.master.state.inode import NO_TTL
from pyalluxio.master.state.inode_tree import lookup


def load_options(conf: Configuration, *, is_secure: bool) -> Callable[[Wanted], LoadOptions]:
    """Return the function that chooses the attributes of the paths that an access loads."""
    block_size_bytes = conf.size_bytes("alluxio.user.block.size.bytes.default")
    # Any reader can send a TTL, and the master would delete or free the loaded files with its own rights.
    ignores_ttl = conf.boolean("alluxio.master.metadata.sync.ignore.ttl") or is_secure

    def options_of(wanted: Wanted) -> LoadOptions:
        ttl_ms = NO_TTL if ignores_ttl else wanted.ttl_ms
        return LoadOptions(block_size_bytes, ttl_ms, wanted.ttl_action, wanted.keeps_permissions)

    return options_of


def health_at(master: FileSystemMaster, path: str) -> StorageHealth:
    """Return the health of a path's storage."""
    with master.view() as context:
        return master.under_storages.health(context.mounts.mount_of(path).mount_id)


class Loader:
    """Loads missing paths, and the new children of directories."""

    def __init__(self, master: FileSystemMaster, trees: TreeSync, keys: KeyLookups, absences: Absences) -> None:
        self._master = master
        self._freshness, self._times = master.freshness, master.freshness.times
        self._trees = trees
        self._keys = keys
        self._absences = absences

    async def load_path(self, path: str, wanted: Wanted, *, even_if_absent: bool = True, is_sync: bool = False) -> bool:
        """Load a path that does not exist here; return whether it exists now.

        even_if_absent  check the storage even if it lacked the path before
        is_sync         the answers become evidence even where they never expire

        Raises:   InvalidPath: it leads through a file, or its name is not representable.  StorageFailed.
        """
        reader, is_there = wanted.reader, None
        if reader is None or reader.path != path:
            return await self._load_by_status(path, wanted, even_if_absent=even_if_absent, is_sync=is_sync)
        if even_if_absent or not self._absences.is_known_absent(path):
            is_there = await self._load_by_key(reader, wanted, is_sync=is_sync)
        if is_there is None:
            is_there = await self._load_by_status(path, wanted, even_if_absent=even_if_absent, is_sync=is_sync)
        return is_there

    async def _load_by_key(self, reader: Reader, wanted: Wanted, *, is_sync: bool) -> bool | None:
        """Load a path by its key alone, and return whether it exists; None if that way is closed."""
        looked_up = await self._keys.load(reader, self._trees.options_of(wanted), self._freshness.now_s)
        if looked_up is None:
            return None
        path, below, asked_s = reader.path, looked_up.missing, looked_up.asked_s
        is_evidence = is_sync or self._freshness.has_max_age(path)
        if looked_up.exists:
            if is_evidence:
                self.note_changed(below[0].path, asked_s)
                self._times.checked(path, asked_s)
            return True
        await self._trees.note_bypass(path)
        if len(below) == 1:
            self._absences.note_absent(below[0])
        else:  # if a directory above it is missing, too, that answers for many other paths
            await self._load_by_status(paths.parent(path), wanted, even_if_absent=True, is_sync=is_sync)
        if is_evidence:
            self._times.whole(path, asked_s)
        return False

    async def _load_by_status(self, path: str, wanted: Wanted, *, even_if_absent: bool, is_sync: bool) -> bool:
        locked = path
        for _ in range(PLANS_MAX):
            with self._master.view() as context:
                below = load_metadata.missing(context, path)
            if not below:
                return True
            locked = below[0].path
            health_at(self._master, path).check(
                f'"{path}" cannot be looked up'
            )  # the lock's holder may hang in the storage
            async with self._master.locks.hold((locked,), LOCK_TIMEOUT_S) as lock:
                with self._master.view() as context:
                    below = load_metadata.missing(context, path)
                if below and not paths.has_prefix(below[0].path, locked):
                    continue  # an ancestor was deleted meanwhile: lock that
                if not below:
                    return True
                if not even_if_absent and self._absences.is_known_absent(path):
                    return False
                asked_s = self._freshness.now_s()
                found_count = await self._load_missing(below, wanted, lock)
                if is_sync or self._freshness.has_max_age(path):
                    self._note_loaded(below, found_count, asked_s)
                return found_count == len(below)
        raise StalePlan.at(path)

    async def _load_missing(self, below: Sequence[Missing], wanted: Wanted, lock: PathLock) -> int:
        """Load the missing components of a path that the storage has; return their number."""
        statuses: dict[str, FoundStatus] = {}
        failure = None
        try:
            for component in below:
                status = None if load_metadata.is_internal(component.path) else await self._status(component)
                if status is None or await self._master.published.settled(component.path, status, lock) is None:
                    self._absences.note_absent(component)
                    await self._trees.note_bypass(component.path)
                    break
                statuses[component.path] = status
                if not status.is_directory:
                    break  # it hides whatever a bucket has below its name, and the caller has to learn that
        except StorageFailed as error:
            failure = error
        # Existing ancestors are always loaded: a creation may follow, and one of them may be closed to the caller.
        if statuses:
            found, options = next(reversed(statuses)), self._trees.options_of(wanted)
            await self._master.write(
                None, lambda context: load_metadata.load_path(context, found, statuses, options), (found,), lock
            )
        if failure is not None:
            raise failure
        return len(statuses)

    def _note_loaded(self, below: Sequence[Missing], found_count: int, asked_s: float) -> None:
        if found_count:
            self.note_changed(below[0].path, asked_s)
        for component in below[:found_count]:
            self._times.checked(component.path, asked_s)
        if found_count < len(below):
            self._times.whole(below[found_count].path, asked_s)

    def note_changed(self, path: str, asked_s: float) -> None:
        """Note that the storage has shown a change of a path, which earlier listings lack."""
        if self._freshness.has_max_age(path):
            with self._master.view() as context:
                self._times.changed(path, context.mounts.mount_of(path).path, asked_s)

    async def load_children(self, path: str, wanted: Wanted, *, recursive: bool, always: bool) -> None:
        """Load the children of a directory that were not loaded yet; with `recursive`, also of every directory below.

        A directory that cannot be listed stays as it is known here, if all its names were known once.

        always  list the storage even if that was done before

        Raises:   StorageFailed, after a wait, and DiskFull: a directory was never loaded, and would look empty.
        """
        pending, budget = [path], LoopBudget()
        began_s = now_s()
        failure: StorageFailed | None = None
        while pending:
            directory = pending.pop()
            await budget.spend(directory)
            with self._master.view() as context:
                inode = lookup(context.tx, directory).inode
                if inode is None or not inode.is_directory:
                    continue
                is_loaded = inode.direct_children_loaded
                is_known = self._absences.knows_all_names(context, directory)
                mount = context.mounts.mount_of(directory)
            is_whole = False
            if always or not is_loaded:
                load = partial(self._load_directory, directory, mount.mount_id, wanted, recursive=recursive)
                try:
                    is_whole = await (load() if is_known else health_at(self._master, directory).insist(load, began_s))
                except StorageFailed as error:
                    wanted.note(error)
                    if not is_known:
                        failure = failure or error  # the other directories are loaded nevertheless
                except DiskFull as error:
                    if not is_loaded:
                        raise
                    wanted.note(error)
            if recursive and not is_whole:
                search = partial(load_metadata.directories_to_load, path=directory, always=always)
                pending += await self._master.read_in_parts(None, search)
        if failure is not None:
            raise failure

    async def _load_directory(self, path: str, mount_id: int, wanted: Wanted, *, recursive: bool) -> bool:
        """Load the new children of a directory; return whether everything below it was loaded, too."""
        # A bucket returns a whole tree with fewer requests than its folders one by one.
        is_whole = recursive and self._master.under_storages.of_mount(mount_id).has_current_pages
        tally = SyncTally()
        await self._trees.compare(path, wanted, tally, recursive=is_whole, only_new=True)
        return is_whole and not tally.failed_count

    async def status_of(self, path: str) -> FoundStatus | None:
        """Return the storage's status of a path, whether or not it exists here.

        Raises:   StorageFailed.
        """
        with self._master.view() as context:
            ufs_path, mount = context.mounts.resolve(path)
        return await self._status(Missing(path, ufs_path, mount.mount_id))

    async def _status(self, component: Missing) -> FoundStatus | None:
        storages, mount_id = self._master.under_storages, component.mount_id
        with waiting_for(Wait.STORAGE):
            status = await storages.status(mount_id, component.ufs_path)
        return None if status is None else found_status(storages.of_mount(mount_id), status, paths.name(component.path))
