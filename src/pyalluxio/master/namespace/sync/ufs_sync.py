"""Metadata from the under storage: loaded at the first access, and compared again when due.

Requests to the storage run outside transactions, with a lock on the paths that may appear or change; the rules are in
`ops.load_metadata` and `ops.sync_metadata`. Under a maximum age, `revalidation` decides what to ask.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from enum import Enum
from functools import partial

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.conf import Configuration
from pyalluxio.errors import AccessDenied, AlluxioError, Busy, DiskFull, FileDoesNotExist, InvalidPath, NotLeader
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.freshness.known_names import KnownNames
from pyalluxio.master.namespace.freshness.max_ages import IMMUTABLE, Ages
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import END, NEVER_S, Span
from pyalluxio.master.namespace.operations import PLANS_MAX, FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import Loading, Reader, StorageFailed, Wanted, found_status
from pyalluxio.master.namespace.storage.storage_health import StorageHealth
from pyalluxio.master.namespace.sync.key_lookups import KeyLookups
from pyalluxio.master.namespace.sync.revalidation import Revalidation
from pyalluxio.master.namespace.sync.stale_marks import StaleMarks
from pyalluxio.master.namespace.sync.sync_portion import Place, SyncPortion, SyncTally, cursor_of
from pyalluxio.master.namespace.sync.tree_sync import FULL_PAGE, PathResult, TreeSync
from pyalluxio.master.ops import load_metadata, sync_metadata
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions, Missing
from pyalluxio.master.ops.sync_metadata import Change, Decision
from pyalluxio.master.ops.ufs_steps import StalePlan
from pyalluxio.master.state.inode import NO_TTL
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.master.state.loaded import has_forgotten
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.retry import now_s
from pyalluxio.ufs.reserved_paths import PERSISTENCE_FOLDER
from pyalluxio.wire.key_folders import BOOKKEEPING

__all__ = ["FirstSync", "Metadata", "Needs", "StorageFailed", "SyncCounts", "Wanted"]

log = logging.getLogger(__name__)


class FirstSync(Enum):
    """The state of the first comparison of a sync point."""

    SKIPPED = "skipped"
    RUNNING = "running"
    DONE = "done"


class Needs(Enum):
    """Which objects without inodes a change of a tree has to reach."""

    ALL = "all"
    AVAILABLE = "all, except during an outage: those that are loaded later get the change from their folder"
    SHOWN = "only those in kept pages: any other may be one that the cluster has never shown, and must not be deleted"


class SyncCounts(Struct):
    """Comparisons with under storages since the process started; `failed`: partly or completely.

    unchanged   those that found no difference
    path_count, failed_path_count   paths that were compared, and that could not be
    """

    succeeded: int = 0
    failed: int = 0
    unchanged: int = 0
    path_count: int = 0
    failed_path_count: int = 0
    duration_ms: int = 0
    absent_hits: int = 0
    absent_misses: int = 0

    def add(self, *, failed: bool, duration_ms: int) -> None:
        self.succeeded += not failed
        self.failed += failed
        self.duration_ms += duration_ms

    def add_paths(self, portion: SyncPortion) -> None:
        """Count the paths of a comparison, or of a part of one."""
        self.path_count += portion.file_count + portion.directory_count
        self.failed_path_count += portion.failed_count


class Metadata:
    """Loads and compares metadata while this master leads; `until_returned` is that of `Recalls`."""

    def __init__(
        self, master: FileSystemMaster, conf: Configuration, until_returned: Callable[[str, bool], Awaitable[None]]
    ) -> None:
        self._master = master
        self._block_size_bytes = conf.size_bytes("alluxio.user.block.size.bytes.default")
        # Any reader can send a TTL, and the master would delete or free the loaded files with its own rights.
        self._ignores_ttl = conf.boolean("alluxio.master.metadata.sync.ignore.ttl") or master.settings.is_secure
        self._remembers_failures = conf.boolean("alluxio.master.metadata.sync.report.failure")
        self._known = KnownNames(conf.integer("alluxio.master.ufs.path.cache.capacity"))
        self.freshness, self.times = master.freshness, master.freshness.times
        self.sync_counts = SyncCounts()
        self.first_syncs: dict[str, FirstSync] = {}  # by sync point; `watched_paths` keeps it up to date
        trees = TreeSync(master, self.times, self._options, self._compare_path, self._report_conflict)
        self._trees, self.begin_loading = trees, trees.begin_loading
        self.in_use = trees.in_use
        self.revalidation = Revalidation(master, trees, self._check_path)
        self.stale = StaleMarks(master)
        self.keys, self.until_returned = KeyLookups(master, trees), until_returned

    def reset(self) -> None:
        """Forget all findings at the begin of a term, since other masters may have led meanwhile.

        Syncs in the background end, too: they may hold a listing that is older than what another leader has changed.
        """
        self._master.syncs.cancel()
        self._known.clear()
        self.times.clear()
        self.revalidation.reset()
        self._master.clashes.clear()

    # --- loading ---------------------------------------------------------------------------------------------------

    def is_known_absent(self, path: str) -> bool:
        """Return whether the under storage was found to lack the path, and it cannot have appeared since."""
        is_absent = False
        with suppress(InvalidPath), self._master.view() as context:
            found, mount_id = lookup(context.tx, path), context.mounts.mount_of(path).mount_id
            is_absent = not found.is_complete and self.times.is_absent(found.path_of(len(found.inodes)), mount_id)
        self.sync_counts.absent_hits += is_absent
        self.sync_counts.absent_misses += not is_absent
        return is_absent

    def _health(self, path: str) -> StorageHealth:
        with self._master.view() as context:
            return self._master.under_storages.health(context.mounts.mount_of(path).mount_id)

    async def insist(self, path: str, attempt: Callable[[], Awaitable[object]]) -> object:
        """Repeat an attempt during a short outage of a path's storage. Raises StorageFailed."""
        return await self._health(path).insist(attempt, now_s())

    def knows_all_names(self, context: ReadContext, path: str) -> bool:
        """Return whether all names were loaded once in a directory, or in the deepest one above a missing path."""
        return self._known.has_all(lookup(context.tx, path))

    def _was_lacking(self, found: Lookup, top: str) -> bool:
        """Return whether a listing, however old, has lacked a path that is missing in the mount at `top`."""
        if self._known.has_all(found):
            return True
        parent = found.path_of(len(found.inodes) - 1)
        if not self.times.is_listed(parent, top):
            return False
        listed = self.times.entry(found.path_of(len(found.inodes)), top)
        since_s = self.times.since_s(parent, Descendants.ONE, NEVER_S)
        return listed is not None and listed.status is None and listed.segment.span.asked_s > since_s

    def _note_absent(self, component: Missing) -> None:
        with self._master.view() as context:
            top = context.mounts.mount_of(component.path).path
        if self._trees.is_comparing or self.times.is_unloaded(component.path, top):
            for is_directory in (False, True):
                self.times.removed(component.path, self._master.clock.monotonic_s(), is_directory=is_directory)
        self.times.lacked(component.path, component.mount_id, self._master.clock.monotonic_s())

    @contextmanager
    def creating(self, path: str, *, is_directory: bool) -> Iterator[None]:
        """Surround the creation of a path, to note the new directories in which the storage has nothing."""
        depth = None
        with suppress(InvalidPath), self._master.view() as context:
            found = lookup(context.tx, path)
            if len(found.inodes) < len(found.names) + is_directory:
                mount, top = context.mounts.mount_of(path), found.path_of(len(found.inodes))
                if self._was_lacking(found, mount.path) or self.times.is_absent(top, mount.mount_id):
                    depth = len(found.inodes)
                absent_s = self.times.confirmed_s(top, mount.path)
                if absent_s != NEVER_S and not self.times.is_unloaded(top, mount.path):
                    self.times.whole(top, absent_s)  # a listing of its parent alone would not answer for its content
        yield
        if depth is not None:
            with suppress(InvalidPath, NotLeader), self._master.view() as context:
                self._known.began_empty(context, path, depth)

    def wrote(self, path: str) -> None:
        """Note that a client has just written a file: the namespace is as current as any answer of the storage."""
        if self.freshness.has_max_age(path) and not paths.is_temporary(path):
            self.times.checked(path, self.freshness.now_s())

    def moved(self, source: str, target: str, *, is_known_version: bool = False) -> None:
        """Note a rename. The storage has moved what it had, which the namespace may not have known.

        is_known_version  the storage has shown that this was the file of the namespace
        """
        if is_known_version or paths.is_temporary(source):
            self.wrote(target)
            return
        with suppress(InvalidPath, NotLeader), self._master.view() as context:
            inode = lookup(context.tx, target).inode
            if inode is not None and (inode.is_directory or self.freshness.has_max_age(target)):
                self.freshness.forget(target)

    def _mounts_below(self, path: str) -> list[str]:
        with self._master.view() as context:
            return [mount.path for mount in context.mounts.below(path)]

    def dropping(self, path: str) -> None:
        """Note that a path is about to be removed from the namespace, and stays in the storage."""
        with suppress(InvalidPath), self._master.view() as context:
            self._known.dropped(context, path)

    async def load_path(self, path: str, wanted: Wanted, *, even_if_absent: bool = True) -> bool:
        """Load a path that does not exist here; return whether it exists now.

        even_if_absent  check the storage even if it lacked the path before

        Raises:   InvalidPath: it leads through a file, or its name is not representable.  StorageFailed.
        """
        return await self._load_path(path, wanted, even_if_absent=even_if_absent, is_sync=False)

    async def _load_path(self, path: str, wanted: Wanted, *, even_if_absent: bool, is_sync: bool) -> bool:
        """is_sync  the answers become evidence even where they never expire"""
        reader, is_there = wanted.reader, None
        if reader is None or reader.path != path:
            return await self._load_by_status(path, wanted, even_if_absent=even_if_absent, is_sync=is_sync)
        if even_if_absent or not self.is_known_absent(path):
            is_there = await self._load_by_key(reader, wanted, is_sync=is_sync)
        if is_there is None:
            is_there = await self._load_by_status(path, wanted, even_if_absent=even_if_absent, is_sync=is_sync)
        if is_there and not reader.is_looking:
            self.keys.note_loaded(path)
        return is_there

    async def _load_by_key(self, reader: Reader, wanted: Wanted, *, is_sync: bool) -> bool | None:
        """Load a path by its key alone, and return whether it exists; None if that way is closed."""
        looked_up = await self.keys.load(reader, self._options(wanted), self.freshness.now_s)
        if looked_up is None:
            return None
        path, below, asked_s = reader.path, looked_up.missing, looked_up.asked_s
        is_evidence = is_sync or self.freshness.has_max_age(path)
        if looked_up.exists:
            if is_evidence:
                self._note_changed(below[0].path, asked_s)
                self.times.checked(path, asked_s)
            return True
        if len(below) == 1:
            self._note_absent(below[0])
        else:  # if a directory above it is missing, too, that answers for many other paths
            await self._load_by_status(paths.parent(path), wanted, even_if_absent=True, is_sync=is_sync)
        if is_evidence:
            self.times.whole(path, asked_s)
        return False

    def has_lacked(self, found: Lookup, mount: MountInfo) -> bool:
        """Return whether an earlier answer of the storage, however old, has lacked a path that is missing here."""
        times, first = self.times, found.path_of(len(found.inodes))
        was_asked = times.confirmed_s(first, mount.path) > times.since_s(
            first, Descendants.NONE, NEVER_S, is_missing=True
        )
        is_lacking = was_asked and not times.is_unloaded(first, mount.path)
        return is_lacking or found.deepest.direct_children_loaded or times.is_absent(first, mount.mount_id)

    async def _load_by_status(self, path: str, wanted: Wanted, *, even_if_absent: bool, is_sync: bool) -> bool:
        locked = path
        for _ in range(PLANS_MAX):
            with self._master.view() as context:
                below = load_metadata.missing(context, path)
            if not below:
                return True
            locked = below[0].path
            self._health(path).check(f'"{path}" cannot be looked up')  # the lock's holder may hang in the storage
            async with self._master.locks.hold((locked,), LOCK_TIMEOUT_S) as lock:
                with self._master.view() as context:
                    below = load_metadata.missing(context, path)
                if below and not paths.has_prefix(below[0].path, locked):
                    continue  # an ancestor was deleted meanwhile: lock that
                if not below:
                    return True
                if not even_if_absent and self.is_known_absent(path):
                    return False
                asked_s = self.freshness.now_s()
                found_count = await self._load_missing(below, wanted, lock)
                if is_sync or self.freshness.has_max_age(path):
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
                    self._note_absent(component)
                    break
                statuses[component.path] = status
        except StorageFailed as error:
            failure = error
        # Existing ancestors are always loaded: a creation may follow, and one of them may be closed to the caller.
        if statuses:
            found, options = next(reversed(statuses)), self._options(wanted)
            await self._master.write(
                None, lambda context: load_metadata.load_path(context, found, statuses, options), (found,), lock
            )
        if failure is not None:
            raise failure
        return len(statuses)

    def _note_loaded(self, below: Sequence[Missing], found_count: int, asked_s: float) -> None:
        if found_count:
            self._note_changed(below[0].path, asked_s)
        for component in below[:found_count]:
            self.times.checked(component.path, asked_s)
        if found_count < len(below):
            self.times.whole(below[found_count].path, asked_s)

    def _note_changed(self, path: str, asked_s: float) -> None:
        if self.freshness.has_max_age(path):
            with self._master.view() as context:
                self.times.changed(path, context.mounts.mount_of(path).path, asked_s)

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
                inode = (found := lookup(context.tx, directory)).inode
                if inode is None or not inode.is_directory:
                    continue
                is_loaded = inode.direct_children_loaded
                is_known = self._known.has_all(found)
                mount = context.mounts.mount_of(directory)
            is_whole = False
            if always or not is_loaded:
                load = partial(self._load_directory, directory, mount.mount_id, wanted, recursive=recursive)
                try:
                    is_whole = await (load() if is_known else self._health(directory).insist(load, began_s))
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

    def _options(self, wanted: Wanted) -> LoadOptions:
        ttl_ms = NO_TTL if self._ignores_ttl else wanted.ttl_ms
        return LoadOptions(self._block_size_bytes, ttl_ms, wanted.ttl_action, wanted.keeps_permissions)

    async def _status(self, component: Missing) -> FoundStatus | None:
        storages, mount_id = self._master.under_storages, component.mount_id
        with waiting_for(Wait.STORAGE):
            status = await storages.health(mount_id).ask(
                lambda: storages.of_mount(mount_id).status(component.ufs_path),
                f"The status of {component.ufs_path} cannot be read",
            )
        return None if status is None else found_status(storages.of_mount(mount_id), status, paths.name(component.path))

    async def _list(self, mount_id: int, ufs_path: str) -> Sequence[FoundStatus] | None:
        storages = self._master.under_storages
        with waiting_for(Wait.STORAGE):
            listing = await storages.health(mount_id).ask(
                lambda: storages.of_mount(mount_id).list(ufs_path), f"{ufs_path} cannot be listed"
            )
        if listing is None:
            return None
        ufs = storages.of_mount(mount_id)
        # The folder for files that are being persisted is internal.
        theirs = [status for status in listing if status.name != PERSISTENCE_FOLDER]
        found: list[FoundStatus] = []
        budget = LoopBudget()
        for status in theirs:
            await budget.spend(status.name)
            found.append(found_status(ufs, status, status.name))
        return found

    async def status_of(self, path: str) -> FoundStatus | None:
        """Return the storage's status of a path, whether or not it exists here.

        Raises:   StorageFailed.
        """
        with self._master.view() as context:
            ufs_path, mount = context.mounts.resolve(path)
        return await self._status(Missing(path, ufs_path, mount.mount_id))

    async def listing_of(self, path: str) -> Sequence[FoundStatus]:
        """Return the storage's listing of a directory; empty if it has no such directory.

        Raises:   StorageFailed.
        """
        with self._master.view() as context:
            ufs_path, mount = context.mounts.resolve(path)
        return await self._list(mount.mount_id, ufs_path) or ()

    # --- forgotten inodes ------------------------------------------------------------------------------------------

    def forgot(self, forgotten: Sequence[str]) -> None:
        """Note that the inodes of stored paths were dropped."""
        for directory in dict.fromkeys(map(paths.parent, forgotten)):
            self.times.forgot_in(directory, self._master.clock.monotonic_s())

    def may_be_forgotten(self, path: str) -> bool:
        """Return whether a path has no inode, and may have had one."""
        with suppress(InvalidPath), self._master.view() as context:
            found = lookup(context.tx, path)
            return not found.is_complete and has_forgotten(found.deepest) and not self.is_known_absent(path)
        return False

    async def bring_back(self, path: str, descendants: Descendants = Descendants.NONE, *, lists: bool = True) -> None:
        """Load what was forgotten or only listed of a path and its `descendants`, for a call that only looks at inodes.

        Otherwise it would deny that a file exists, or a recursive chmod would leave some files out.

        lists  False: descendants come only from kept pages, see `Needs.SHOWN`
        Raises:   StorageFailed, after a wait.
        """
        await self.until_returned(path, True)
        await self.revalidation.load_listed(path, Wanted(), descendants)
        if self.may_be_forgotten(path) or self.may_be_object(path):
            with suppress(FileDoesNotExist, InvalidPath):  # the call reports these in its own words
                await self.load_missing(path, Wanted(), even_if_absent=False)
        if lists:
            await self._bring_back_below(path, descendants)

    async def _bring_back_below(self, path: str, descendants: Descendants) -> None:
        if not descendants:
            return
        top = self._master.inode_at(path)
        if top is None or not top.is_directory:
            return
        directories, recursive = [path] * has_forgotten(top), descendants is Descendants.ALL
        if recursive and not directories:
            search = partial(load_metadata.topmost_directories, path=path, matches=has_forgotten)
            directories = await self._master.read_in_parts(None, search)
        for directory in directories:
            await self.load_children(directory, Wanted(), recursive=recursive, always=False)

    # --- comparing -------------------------------------------------------------------------------------------------

    def is_sync_due(self, path: str, wanted: Wanted, descendants: Descendants) -> bool:
        """Return whether a path, or its `descendants` in its mount, must be compared before an access."""
        with self._master.view() as context:
            return self.freshness.is_due(context, path, wanted, descendants)

    def is_current(self, path: str) -> bool:
        """Return whether a maximum age applies to a path, and the namespace is right about it within that age."""
        with self._master.view() as context:
            ages, _ = self.freshness.ages_at(context, path, Wanted())
            return not (ages.is_interval or self.freshness.is_due(context, path, Wanted(), Descendants.NONE))

    def use_status(self, context: ReadContext, path: str, wanted: Wanted) -> Ages | None:
        """Return the ages of a path whose status, if it exists here, is young enough; None if it must be compared."""
        ages, top = self.freshness.ages_at(context, path, wanted)
        if ages is IMMUTABLE and not self.times.is_declared_stale(path, Descendants.NONE):
            return ages
        return ages if self.revalidation.use_known(path, top, ages) else None

    async def sync(self, path: str, wanted: Wanted, descendants: Descendants) -> bool:
        """Compare a path with its storage and apply the differences; return whether the storage answered everything.

        Errors are noted in `wanted`, and the known metadata stays. After one, a path that is missing here may exist:
        `load_missing` and `load_children` decide what may be answered.

        Raises:   InvalidPath; AccessDenied; NotLeader; Busy; DiskFull: there is no known metadata to continue with.
        """
        started_ms, started_s = self._master.clock.now_ms(), self.freshness.now_s()
        failed = True
        try:
            failed = await self._sync_path(path, wanted, descendants)
        except AlluxioError as error:
            self.bear(error, path, wanted, descendants)
            return False
        finally:
            self.sync_counts.add(failed=failed, duration_ms=self._master.clock.now_ms() - started_ms)
        if failed and not self._remembers_failures:
            self.times.listed(path, Span("", END, started_s), recursive=descendants is Descendants.ALL)
        return not failed

    def bear(self, error: AlluxioError, path: str, wanted: Wanted, descendants: Descendants) -> None:
        """Note the error of a comparison if the call can continue with the known metadata; else raise it."""
        if isinstance(error, (InvalidPath, AccessDenied, NotLeader, Busy)):
            raise error
        if isinstance(error, DiskFull) and not self._is_loaded(path, descendants):
            raise error
        wanted.note(error)
        if not self._health(path).is_away:  # an outage is logged once
            log.warning("Metadata of %s could not be compared with its under storage: %s", path, error)

    def _is_loaded(self, path: str, descendants: Descendants) -> bool:
        """Return whether a path and its `descendants` are certain to have been loaded from the storage before."""
        with self._master.view() as context:
            inode = lookup(context.tx, path).inode
        if inode is None or not inode.is_directory or descendants is Descendants.NONE:
            return inode is not None
        return descendants is Descendants.ONE and inode.direct_children_loaded

    async def resync(self, path: str, descendants: Descendants = Descendants.NONE) -> None:
        """Compare a path with its under storage now, regardless of the sync interval; by default, it is not listed.

        For callers that have found out that the stored file is not the one that the namespace knows. Its inode is then
        replaced, updated or deleted as in any sync; if the storage does not answer, this is logged and nothing changes.

        Raises:   like `sync`.
        """
        await self.sync(path, Wanted(), descendants)

    async def _sync_path(self, path: str, wanted: Wanted, descendants: Descendants) -> bool:
        """Compare a path, and `descendants` of it; return whether a comparison below it failed."""
        result = await self._compare_path(path, wanted)
        tally = SyncTally(deleted_count=result.deleted)
        if result.compares_children and descendants is not Descendants.NONE:
            try:
                await self._trees.compare(path, wanted, tally, recursive=descendants is Descendants.ALL)
            except StorageFailed as error:
                wanted.note(error)
                log.warning("The contents of %s could not be compared with its under storage: %s", path, error)
                tally.failed(path, str(error))
        _log_deleted(path, tally.deleted_count)
        tally.directory_count += 1  # the path itself, whatever it is
        self.sync_counts.add_paths(tally.portion(None))
        self.sync_counts.unchanged += not (result.changed or tally.change_count or tally.failed_count)
        return tally.failed_count > 0

    async def _compare_path(self, path: str, wanted: Wanted) -> PathResult:
        """Compare a path with the storage's status of it, under a lock, and apply the difference."""
        with self._master.view() as context:
            below = load_metadata.missing(context, path)
        if below:
            is_there = await self._load_path(path, wanted, even_if_absent=True, is_sync=True)
            return PathResult(changed=int(is_there), compares_children=is_there)
        self._health(path).check(f'"{path}" cannot be compared')  # the lock's holder may hang in the storage
        async with self._master.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
            asked_s = self.freshness.now_s()
            found = await self._master.published.settled(path, await self.status_of(path), lock)
            with self._master.view() as context:
                decision = sync_metadata.decide_path(context, path, found)
            if decision.change is Change.DELETE and wanted.is_revalidation and self._master.reserved.has_any_in(path):
                return PathResult()  # the file that a client is writing there will bring it back
            deleted = await self._carry_out(path, decision, found, wanted, lock)
        if decision.change in (Change.DELETE, Change.RELOAD):
            self._note_changed(path, asked_s)
        if decision.change is Change.CONFLICT or (found is None and not decision.compares_children):
            self.times.whole(path, asked_s)
        else:
            self.times.checked(path, asked_s)
        changed = deleted + (decision.change not in (Change.NOTHING, Change.DELETE, Change.CONFLICT))
        return PathResult(changed, deleted, decision.compares_children or decision.change is Change.RELOAD)

    async def _check_path(self, path: str, wanted: Wanted) -> int:
        """Compare a path, and return how many inodes changed. It is locked only if it differs: most paths do not."""
        with self._master.view() as context:
            known = lookup(context.tx, path).inode
        if known is not None:
            asked_s = self.freshness.now_s()
            found = await self.status_of(path)
            with self._master.view() as context:
                is_same = sync_metadata.decide_path(context, path, found).change is Change.NOTHING
            if is_same:
                if sync_metadata.may_have_other_names(known, found, FULL_PAGE):
                    await self._trees.compare(path, wanted, SyncTally(), recursive=False)
                self.times.checked(path, asked_s)
                return 0
        return (await self._compare_path(path, wanted)).changed

    async def sync_some(self, path: str, cursor: str = "") -> SyncPortion:
        """Compare a part of a path and everything below it, for about a second; the result says where to continue.

        cursor  that of the portion before, which may be from another master; "" at the beginning

        Raises:   FileDoesNotExist: neither the cluster nor the storage has the path.  StorageFailed: nothing was
                  deleted because of it; repeat the call with the same cursor later.  InvalidPath; NotLeader; Busy.
        """
        wanted = Wanted(interval_ms=0)
        if cursor:
            portion = await self._trees.portion(path, cursor, wanted)
            self.sync_counts.add_paths(portion)
            return portion
        result = await self._compare_path(path, wanted)
        with self._master.view() as context:
            inode = lookup(context.tx, path).inode
        if inode is None and not result.changed:
            raise FileDoesNotExist.at(path)
        is_directory = inode is not None and inode.is_directory and result.compares_children
        return SyncPortion(
            cursor_of(Place(path)) if is_directory else None,
            file_count=int(inode is not None and not inode.is_directory),
            directory_count=int(inode is not None and inode.is_directory),
            change_count=result.changed,
        )

    async def _carry_out(
        self, path: str, decision: Decision, found: FoundStatus | None, wanted: Wanted, lock: PathLock
    ) -> int:
        """Apply a decision; return how many paths were deleted because the storage no longer has them.

        Paths that only exist in the cluster are kept; conflicts with the storage are logged.
        """
        is_reload, options = decision.change is Change.RELOAD, self._options(wanted)
        if is_reload and found is not None and await self._replace_file(path, found, wanted, lock):
            return 0
        match decision.change:
            case Change.UPDATE if found is not None:
                keeps = wanted.keeps_permissions
                update = partial(sync_metadata.update, path=path, found=found, keeps_permissions=keeps)
                await self._master.write(None, update, (path,), lock)
            case Change.STORED if found is not None:
                await self._master.write(
                    None, lambda context: sync_metadata.mark_stored(context, path, found), (path,), lock
                )
            case Change.CONFLICT if found is not None:
                self._report_conflict(path, found)
            case Change.DELETE | Change.RELOAD:
                if is_reload and self._master.published.open:  # a file hides the directory, whose objects stay
                    await self._master.published.reconciler.drop_all(lock)
                forgotten = await self._master.write_long(
                    None, path, lambda context: sync_metadata.delete(context, path), lock
                )
                if forgotten.kept:
                    log.warning(
                        "%s was deleted in its under storage. %d paths at or below it only exist in Alluxio and stay; "
                        "their directories are created there again when a file in them is persisted.",
                        path,
                        forgotten.kept,
                    )
                    if found is not None:
                        self._report_conflict(path, found)
                    return int(forgotten.deleted)
                if found is None:
                    return int(forgotten.deleted)
                self._master.clashes.suspect(path)  # in a bucket, the folder may still be there behind the new object
        if decision.change in (Change.RELOAD, Change.LOAD) and found is not None:
            await self._master.write(
                None,
                lambda context: load_metadata.load_path(context, path, {path: found}, options),
                (path,),
                lock,
            )
        return 0

    async def _replace_file(self, path: str, found: FoundStatus, wanted: Wanted, lock: PathLock) -> bool:
        """Replace a file in one step, since readers do not wait for the lock; False: nothing is done."""
        options = self._options(wanted)
        return await self._master.write(
            None, lambda context: sync_metadata.replace_file(context, path, found, options), (path,), lock
        )

    def _report_conflict(self, path: str, found: FoundStatus) -> None:
        """Log that two files have the same name, once for each version in the storage."""
        if not self._master.clashes.found(path, found):
            return
        log.warning(
            "%s exists only in Alluxio, and its under storage has another %s with that name. Both stay; clients see "
            "the one in Alluxio; rename or delete that to see the other.",
            path,
            "directory" if found.is_directory else "file",
        )

    async def access(self, path: str, wanted: Wanted, descendants: Descendants, *, lists: bool = True) -> bool:
        """Compare a path and its `descendants` as far as that is due; return whether they are certainly all loaded.

        That is so under a maximum age, and under a sync interval that has just passed, if the storage has answered.

        lists  False: the call does not look at the `descendants`; only a sync interval compares them, as in 2.9

        Raises:   like `sync`.
        """
        return await self._access(path, wanted, descendants, lists=lists) is True

    async def _access(self, path: str, wanted: Wanted, descendants: Descendants, *, lists: bool) -> bool | None:
        """Return whether the storage has answered; None if a sync interval has not passed."""
        needed = descendants if lists else Descendants.NONE
        if not (wanted.reader and wanted.reader.has_asked_worker):
            await self.until_returned(path, bool(needed) or wanted.loading is Loading.NEVER)
        await self.revalidation.load_listed(path, wanted, needed)
        with self._master.view() as context:
            ages, _ = self.freshness.ages_at(context, path, wanted, needed)
            is_due = self.freshness.is_due(context, path, wanted, descendants if ages.is_interval else needed)
        is_answered: bool | None = True
        if ages.is_interval and is_due:
            return await self.sync(path, wanted, descendants)
        if ages.is_interval:
            is_answered = None
            if self.may_be_forgotten(path):
                try:
                    await self.load_path(path, wanted, even_if_absent=False)
                except AlluxioError as error:
                    self.bear(error, path, wanted, Descendants.NONE)
                    is_answered = False
        elif is_due:
            try:
                await self.revalidation.ensure(path, wanted, needed)
            except AlluxioError as error:
                self.bear(error, path, wanted, needed)
                is_answered = False
        if needed is not Descendants.ALL:
            return is_answered
        below = self._mounts_below(path)
        # The recursion reaches the mounts inside others.
        nearest = [mount for mount in below if not any(paths.is_below(mount, other) for other in below)]
        answers = [is_answered, *[await self._access(mount, wanted, needed, lists=True) for mount in nearest]]
        return False if False in answers else None if None in answers else True

    async def access_to_open(self, path: str, wanted: Wanted, *, may_be_directory: bool) -> bool:
        """Like `access` to one path, but under the default ages a young listing does not prove that it is missing."""
        now_s = self.freshness.now_s()
        is_answered = await self.access(path, wanted, Descendants.NONE)
        if is_answered:
            try:
                await self.revalidation.confirm_absence(path, wanted, now_s, may_be_directory=may_be_directory)
            except AlluxioError as error:
                self.bear(error, path, wanted, Descendants.NONE)  # the listing's answer is young enough
        return is_answered

    async def access_existing(
        self, path: str, wanted: Wanted, descendants: Descendants, *, lists: bool = True, needs: Needs = Needs.ALL
    ) -> None:
        """Compare the path if due, for an operation that fails if the path does not exist.

        Raises:   StorageFailed: the path is unknown here, and the storage has not said that it is absent; or its
                  `descendants` may lack objects that were forgotten or only listed.
        """
        is_answered = await self._access(path, wanted, descendants, lists=lists)
        # A listing may have shown objects whose page is no longer kept, and whose answers do not expire.
        may_be_listed = is_answered is None and self.may_be_object(path)
        if is_answered is False or may_be_listed:
            with suppress(FileDoesNotExist, InvalidPath):  # the operation reports these in its own words
                await self.load_missing(path, wanted, even_if_absent=False)
        if not (lists and descendants) or (needs is Needs.SHOWN and not is_answered):
            return
        if needs is Needs.AVAILABLE and (is_answered is False or self._health(path).is_away):
            return
        await self._bring_back_below(path, descendants)
        if not is_answered:
            await self._load_objects(path, wanted, recursive=descendants is Descendants.ALL)

    async def _load_objects(self, path: str, wanted: Wanted, *, recursive: bool) -> None:
        """Load what a listing may have shown below a path without loading it. Raises like `load_children`."""
        for top in (path, *(self._mounts_below(path) if recursive else ())):
            inode = self._master.inode_at(top)
            # Every listing loads the objects in a directory that is not persisted.
            if inode is not None and inode.persistence_state == PERSISTED and self.revalidation.lists_pages(top):
                with suppress(InvalidPath):
                    await self.load_children(top, wanted, recursive=recursive, always=False)

    def may_be_object(self, path: str) -> bool:
        """Return whether a path has no inode, and is in a bucket that has not been seen to lack it."""
        with suppress(InvalidPath), self._master.view() as context:
            found = lookup(context.tx, path)
            is_unknown = not (found.is_complete or self._was_lacking(found, context.mounts.mount_of(path).path))
            return is_unknown and not paths.is_temporary(path) and self.revalidation.lists_pages(path)
        return False

    async def load_parent(self, path: str) -> None:
        """Load the directory that a new path needs, like `load_object`."""
        if path != paths.ROOT:
            await self.load_object(paths.parent(path))

    async def load_required_parent(self, path: str, wanted: Wanted) -> None:
        """Like `load_parent`, for a change of the storage that would report the directory as missing.

        wanted   that of the path's `access`, which goes on if the storage does not answer
        Raises:  StorageFailed, after a wait.
        """
        if path == paths.ROOT or BOOKKEEPING in paths.components(parent := paths.parent(path)):
            return
        if self.may_be_object(parent) or (wanted.unanswered and not self._is_loaded(parent, Descendants.NONE)):
            with suppress(FileDoesNotExist, InvalidPath):
                await self.load_missing(parent, Wanted(), even_if_absent=False)

    async def load_object(self, path: str) -> None:
        """Load a path that a write is about to use, if only its bucket may know it; an outage does not stop the write.

        A listing may have shown it, and left no inode. A directory that was created in its place would count as not
        stored, so a rename or a recursive chmod would miss its objects.
        """
        if self.may_be_object(path) and BOOKKEEPING not in paths.components(path):
            with suppress(StorageFailed, InvalidPath):
                await self.load_path(path, Wanted(), even_if_absent=False)

    async def load_before_claim(self, directory: str) -> None:
        """In secure mode, load what the storage has of a directory that a user may be about to create.

        Otherwise that user would own it, and with it the way to the stored files in it. Raises StorageFailed.
        """
        if not self._master.settings.is_secure:
            return
        with suppress(FileDoesNotExist, InvalidPath):
            with self._master.view() as context:
                if lookup(context.tx, directory).is_complete:
                    return
            await self.load_missing(directory, Wanted(), even_if_absent=False)

    async def load_missing(self, path: str, wanted: Wanted, *, even_if_absent: bool) -> None:
        """Load a path that an operation did not find, so that it can be repeated.

        Raises:   FileDoesNotExist: the storage does not have it either, or said so before it stopped answering.
                  StorageFailed, after a wait: it is not known whether it exists.  InvalidPath.
        """
        await self.revalidation.load_listed(path, wanted)
        if not even_if_absent and self.is_known_absent(path):
            raise FileDoesNotExist.at(path)

        async def load() -> bool:
            try:
                return await self.load_path(path, wanted, even_if_absent=even_if_absent)
            except StorageFailed as error:
                with self._master.view() as context:
                    if (found := lookup(context.tx, path)).is_complete:
                        return True  # a client has created it meanwhile
                    was_lacking = self._was_lacking(found, context.mounts.mount_of(path).path)
                if not (was_lacking or self.is_known_absent(path)):
                    raise
                wanted.note(error)
                return False

        if not await self.insist(path, load):
            raise FileDoesNotExist.at(path)


def _log_deleted(path: str, count: int) -> None:
    if count:
        log.info("Paths deleted at or below %s because the under storage no longer has them: %d", path, count)
