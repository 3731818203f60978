"""Compares a path with its under storage, and applies the difference; the rules are in `ops.sync_metadata`.

The path itself is compared under a lock, and the paths below it by `tree_sync`.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import partial

from msgspec import Struct

from pyalluxio.conf import Configuration
from pyalluxio.errors import AccessDenied, AlluxioError, Busy, DiskFull, FileDoesNotExist, InvalidPath, NotLeader
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import END, Span
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import StorageFailed, Wanted
from pyalluxio.master.namespace.sync.loader import Loader, health_at
from pyalluxio.master.namespace.sync.sync_portion import Place, SyncPortion, SyncTally, cursor_of
from pyalluxio.master.namespace.sync.tree_sync import FULL_PAGE, PathResult, TreeSync
from pyalluxio.master.ops import load_metadata, sync_metadata
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.sync_metadata import Change, Decision
from pyalluxio.master.state.inode_tree import lookup

log = logging.getLogger(__name__)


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

    def add(self, *, failed: bool, duration_ms: int) -> None:
        self.succeeded += not failed
        self.failed += failed
        self.duration_ms += duration_ms

    def add_paths(self, portion: SyncPortion) -> None:
        """Count the paths of a comparison, or of a part of one."""
        self.path_count += portion.file_count + portion.directory_count
        self.failed_path_count += portion.failed_count


class PathSync:
    """Compares paths while this master leads, whether or not that is due."""

    def __init__(self, master: FileSystemMaster, conf: Configuration, trees: TreeSync, loader: Loader) -> None:
        self._master = master
        self._freshness, self._times = master.freshness, master.freshness.times
        self._trees = trees
        self._loader = loader
        self._remembers_failures = conf.boolean("alluxio.master.metadata.sync.report.failure")
        self.counts = SyncCounts()

    async def sync(self, path: str, wanted: Wanted, descendants: Descendants) -> bool:
        """Compare a path with its storage and apply the differences; return whether the storage answered everything.

        Errors are noted in `wanted`, and the known metadata stays. After one, a path that is missing here may exist:
        `load_missing` and `load_children` decide what may be answered.

        Raises:   InvalidPath; AccessDenied; NotLeader; Busy; DiskFull: there is no known metadata to continue with.
                  StorageFailed: the storage refuses, and the call is a read.
        """
        started_ms, started_s = self._master.clock.now_ms(), self._freshness.now_s()
        failed = True
        try:
            failed = await self._sync_path(path, wanted, descendants)
        except AlluxioError as error:
            self.bear(error, path, wanted, descendants)
            return False
        finally:
            self.counts.add(failed=failed, duration_ms=self._master.clock.now_ms() - started_ms)
        if failed and not self._remembers_failures:
            self._times.listed(path, Span("", END, started_s), recursive=descendants is Descendants.ALL)
        return not failed

    async def resync(self, path: str, descendants: Descendants = Descendants.NONE) -> None:
        """Compare a path with its under storage now, regardless of the sync interval; by default, it is not listed.

        For callers that have found out that the stored file is not the one that the namespace knows. Its inode is then
        replaced, updated or deleted as in any sync; if the storage does not answer, this is logged and nothing changes.

        Raises:   like `sync`.
        """
        await self.sync(path, Wanted(), descendants)

    async def sync_some(self, path: str, cursor: str = "") -> SyncPortion:
        """Compare a part of a path and everything below it, for about a second; the result says where to continue.

        cursor  that of the portion before, which may be from another master; "" at the beginning

        Raises:   FileDoesNotExist: neither the cluster nor the storage has the path.  StorageFailed: nothing was
                  deleted because of it; repeat the call with the same cursor later.  InvalidPath; NotLeader; Busy.
        """
        wanted = Wanted(interval_ms=0)
        if cursor:
            portion = await self._trees.portion(path, cursor, wanted)
            self.counts.add_paths(portion)
            return portion
        result = await self.compare_path(path, wanted)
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

    def bear(self, error: AlluxioError, path: str, wanted: Wanted, descendants: Descendants) -> None:
        """Note the error of a comparison if the call can continue with the known metadata; else raise it."""
        if isinstance(error, (InvalidPath, AccessDenied, NotLeader, Busy)):
            raise error
        if isinstance(error, DiskFull) and not self.is_loaded(path, descendants):
            raise error
        wanted.note(error)
        if not health_at(self._master, path).is_away:  # an outage is logged once
            log.warning("Metadata of %s could not be compared with its under storage: %s", path, error)

    async def require_same_file(self, path: str, wanted: Wanted, full: DiskFull) -> None:
        """Refuse a read of a file whose replacement or deletion in the storage cannot be recorded.

        full  of a comparison, which may have been about other files of its folder
        """
        known = self._master.inode_at(path)
        if known is None or known.is_directory:
            return
        try:
            found = await self._loader.status_of(path)
        except StorageFailed as error:
            wanted.note(error)
            return
        with self._master.view() as context:
            change = sync_metadata.decide_path(context, path, found).change
        if change in (Change.DELETE, Change.RELOAD):
            raise DiskFull(f'"{path}" has changed in its under storage, and that cannot be recorded. {full}') from full

    def is_loaded(self, path: str, descendants: Descendants) -> bool:
        """Return whether a path and its `descendants` are certain to have been loaded from the storage before."""
        with self._master.view() as context:
            inode = lookup(context.tx, path).inode
        if inode is None or not inode.is_directory or descendants is Descendants.NONE:
            return inode is not None
        return descendants is Descendants.ONE and inode.direct_children_loaded

    async def _sync_path(self, path: str, wanted: Wanted, descendants: Descendants) -> bool:
        """Compare a path, and `descendants` of it; return whether a comparison below it failed."""
        result = await self.compare_path(path, wanted)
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
        self.counts.add_paths(tally.portion(None))
        self.counts.unchanged += not (result.changed or tally.change_count or tally.failed_count)
        return tally.failed_count > 0

    async def compare_path(self, path: str, wanted: Wanted) -> PathResult:
        """Compare a path with the storage's status of it, under a lock, and apply the difference."""
        with self._master.view() as context:
            below = load_metadata.missing(context, path)
        if below:
            is_there = await self._loader.load_path(path, wanted, even_if_absent=True, is_sync=True)
            return PathResult(changed=int(is_there), compares_children=is_there)
        health_at(self._master, path).check(f'"{path}" cannot be compared')  # the lock's holder may hang in the storage
        async with self._master.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
            asked_s = self._freshness.now_s()
            found = await self._master.published.settled(path, await self._loader.status_of(path), lock)
            with self._master.view() as context:
                decision = sync_metadata.decide_path(context, path, found)
                is_unseen = sync_metadata.is_unseen_in_folder(context, path)
            has_vanished = decision.change is Change.DELETE and wanted.is_revalidation
            if has_vanished and self._master.reserved.has_any_in(path, recursive=True):
                # The file that a client is writing there will bring it back, but not its other files.
                return PathResult(compares_children=True)
            if has_vanished and is_unseen:
                decision = sync_metadata.NOTHING
            deleted = await self._carry_out(path, decision, found, wanted, lock)
        if decision.change in (Change.DELETE, Change.RELOAD):
            self._loader.note_changed(path, asked_s)
        if decision.change is Change.CONFLICT or (found is None and not decision.compares_children):
            self._times.whole(path, asked_s)
        else:
            self._times.checked(path, asked_s)
        changed = deleted + (decision.change not in (Change.NOTHING, Change.DELETE, Change.CONFLICT))
        return PathResult(changed, deleted, decision.compares_children or decision.change is Change.RELOAD)

    async def check_path(self, path: str, wanted: Wanted) -> int:
        """Compare a path, and return how many inodes changed. It is locked only if it differs: most paths do not."""
        with self._master.view() as context:
            known = lookup(context.tx, path).inode
        if known is not None:
            asked_s = self._freshness.now_s()
            found = await self._loader.status_of(path)
            with self._master.view() as context:
                is_same = sync_metadata.decide_path(context, path, found).change is Change.NOTHING
            if is_same:
                if sync_metadata.may_have_other_names(known, found, FULL_PAGE):
                    await self._trees.compare(path, wanted, SyncTally(), recursive=False)
                self._times.checked(path, asked_s)
                return 0
        return (await self.compare_path(path, wanted)).changed

    async def _carry_out(
        self, path: str, decision: Decision, found: FoundStatus | None, wanted: Wanted, lock: PathLock
    ) -> int:
        """Apply a decision; return how many paths were deleted because the storage no longer has them.

        Paths that only exist in the cluster are kept; conflicts with the storage are logged.
        """
        is_reload, options = decision.change is Change.RELOAD, self._trees.options_of(wanted)

        async def write(operation: Callable[..., object], **arguments: object) -> object:
            return await self._master.write(None, partial(operation, path=path, **arguments), (path,), lock)

        # A file is replaced in one step, since readers do not wait for the lock.
        if is_reload and found is not None and await write(sync_metadata.replace_file, found=found, options=options):
            return 0
        match decision.change:
            case Change.UPDATE if found is not None:
                await write(sync_metadata.update, found=found, keeps_permissions=wanted.keeps_permissions)
            case Change.STORED if found is not None:
                await write(sync_metadata.mark_stored, found=found)
            case Change.CONFLICT if found is not None:
                self._master.clashes.report(path, found)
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
                        self._master.clashes.report(path, found)
                    return int(forgotten.deleted)
                if found is None:
                    return int(forgotten.deleted)
                self._master.clashes.suspect(path)  # in a bucket, the folder may still be there behind the new object
        if decision.change in (Change.RELOAD, Change.LOAD) and found is not None:
            await write(load_metadata.load_path, statuses={path: found}, options=options)
        return 0


def _log_deleted(path: str, count: int) -> None:
    if count:
        log.info("Paths deleted at or below %s because the under storage no longer has them: %d", path, count)
