"""Compares whole directories with their under storages, a page at a time; the rules are in `ops.sync_tree`.

The next page is requested while one is compared. No lock is held: that would stop all writers in a large folder.
Instead, paths that clients change after a page was requested are compared one by one under a lock, and so are paths
that are missing in the page. Each page that was compared completely becomes evidence in `sync_times`.
"""

from __future__ import annotations

import asyncio
import functools
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError, Busy, DiskFull, InvalidPath, NotLeader, UfsFileDoesNotExist
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.commit.touched_paths import TouchedPaths
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.freshness.path_times import AbsentPaths, Descendants
from pyalluxio.master.namespace.freshness.paths_in_use import PathsInUse
from pyalluxio.master.namespace.freshness.sync_times import END, Span, SyncTimes
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import StorageFailed, Wanted, found_status
from pyalluxio.master.namespace.sync.sync_portion import Place, SyncPortion, SyncTally, cursor_of, place_of
from pyalluxio.master.ops import sync_tree
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions
from pyalluxio.master.ops.sync_tree import Applied, Area, Difference, Part, path_of
from pyalluxio.master.ops.ufs_steps import StalePlan
from pyalluxio.master.state.inode_tree import inode_at, lookup
from pyalluxio.ufs.interface import PAGE_ENTRIES, Entries, TreePage, Ufs, UnsortedListing
from pyalluxio.ufs.objects.in_parallel import in_parallel

log = logging.getLogger(__name__)

PORTION_S = 1.0
# A page with fewer entries is probably the last one. Markers and hidden keys make a full one a little shorter.
FULL_PAGE = PAGE_ENTRIES * 9 // 10
LOOKS_AT_ONCE = 16
_CONVERTED_AT_ONCE = 500


class PathResult(Struct, frozen=True):
    """What the comparison of one path did.

    changed            inodes that were created, changed or deleted
    deleted            those that the storage no longer has
    compares_children  the path is a directory whose content can be compared
    """

    changed: int = 0
    deleted: int = 0
    compares_children: bool = False


class TreeSync:
    """Compares directories while this master leads.

    options_of       the attributes of loaded paths
    compare_path     compares one path under a lock
    report_conflict  logs a path that the storage and the cluster have with different contents
    """

    def __init__(
        self,
        master: FileSystemMaster,
        absent: AbsentPaths,
        times: SyncTimes,
        options_of: Callable[[Wanted], LoadOptions],
        compare_path: Callable[[str, Wanted], Awaitable[PathResult]],
        report_conflict: Callable[[str, FoundStatus], None],
    ) -> None:
        self._master = master
        self._absent = absent
        self._times = times
        self._options_of = options_of
        self._compare_path = compare_path
        self._report_conflict = report_conflict
        self.in_use = PathsInUse()
        self._applying_count = 0

    async def until_visible(self) -> None:
        """Wait until the paths that listings have added so far are committed; at once, unless one is adding some."""
        if self._applying_count:
            await self._master.write(None, lambda context: None)

    async def compare(
        self, path: str, wanted: Wanted, tally: SyncTally, *, recursive: bool, only_new: bool = False
    ) -> None:
        """Compare the content of a directory; with `recursive`, also that of every directory and mount below it.

        Raises:   StorageFailed: the directory itself could not be listed; NotLeader; Busy.
        """
        area: Area | None = Area(path, recursive, only_new)
        while area is not None:
            try:
                await self._compare(area, Place(area.path), wanted, tally, None)
            except StorageFailed as error:
                if area.path == path:
                    raise
                # The other mounts do not depend on this one.
                log.warning("The contents of %s could not be compared with its under storage: %s", area.path, error)
                wanted.note(error)
                tally.failed(area.path, str(error))
            area = self._next_mount(path, area)

    async def compare_from(
        self, path: str, after: str, wanted: Wanted, tally: SyncTally, *, recursive: bool, is_whole: bool
    ) -> str:
        """Compare a directory within its mount, from behind a position; return the last position compared, or END.

        is_whole  up to the end, instead of about one page

        Raises:   StorageFailed; NotLeader; Busy.
        """
        last = await self._compare(Area(path, recursive), Place(path, after), wanted, tally, None, pauses=not is_whole)
        return END if last is None else last.after

    async def portion(self, path: str, cursor: str, wanted: Wanted, portion_s: float = PORTION_S) -> SyncPortion:
        """Compare a part of everything below a directory, from a cursor on, for `portion_s` or longer.

        Raises:   StorageFailed: repeat the call with the same cursor later; NotLeader; Busy.
        """
        place = place_of(cursor)
        area: Area | None = Area(place.directory, recursive=True)
        tally = SyncTally()
        end_s = asyncio.get_running_loop().time() + portion_s
        while area is not None:
            last = await self._compare(area, place, wanted, tally, end_s)
            if last is not None:
                return tally.portion(cursor_of(last))
            area = self._next_mount(path, area)
            if area is not None:
                place = Place(area.path)
        return tally.portion(None)

    def _next_mount(self, top: str, area: Area) -> Area | None:
        if not area.recursive:
            return None
        with self._master.view() as context:
            below = [mount.path for mount in context.mounts.below(top)]
        later = [path for path in below if area.path == top or path > area.path]
        return Area(later[0], recursive=True, only_new=area.only_new) if later else None

    async def _compare(
        self, area: Area, place: Place, wanted: Wanted, tally: SyncTally, end_s: float | None, *, pauses: bool = False
    ) -> Place | None:
        """Compare a directory from a place on; return where it stopped at `end_s` or paused, None at the end."""
        async with self.in_use.using(area.path, Descendants.ALL if area.recursive else Descendants.ONE):
            return await self._compare_pages(area, place, wanted, tally, end_s, pauses=pauses)

    async def _compare_pages(
        self, area: Area, place: Place, wanted: Wanted, tally: SyncTally, end_s: float | None, *, pauses: bool
    ) -> Place | None:
        with self._master.view() as context:
            inode = inode_at(context.tx, area.path)
            if inode is None or not inode.is_directory:
                return None
            ufs_path, mount = context.mounts.resolve(area.path)
            is_stored = inode.persistence_state == PERSISTED and mount.path != area.path
        ufs = self._of_mount(mount.mount_id, ufs_path)
        health, what = self._master.under_storages.health(mount.mount_id), f"{ufs_path} cannot be listed"
        health.check(what)
        # A bucket's pages are current; those of other storages may contain entries that were read earlier.
        after, begun = place.after, place.begun
        listing = Listing(ufs, ufs_path, area, after, self._master, self._times, pauses=pauses)
        unreadable: dict[str, str] = {}
        asked_s = listing.began_s  # the end of a listing is known from its last page
        try:
            while True:
                failed_count = tally.failed_count
                try:
                    page = await health.ask(listing.next, what)
                except UfsFileDoesNotExist:
                    # A directory that exists only here has nothing to compare. In one that is kept for a mount point
                    # below it, the files that the storage had are gone nevertheless.
                    if not (is_stored or area.only_new):
                        self._times.whole(area.path, asked_s)
                        return None
                    if wanted.is_revalidation:  # one check of the directory instead of one for each child
                        tally.change_count += (await self._compare_path(area.path, wanted)).changed
                    page = None
                except UnsortedListing:
                    return await self._compare(area, Place(area.path), wanted, tally, end_s)
                if page is None:
                    rest = Part((), after, None, unreadable.keys(), begun)
                    await self._compare_part(area, rest, wanted, tally, listing)
                    if not (area.only_new or unreadable or tally.failed_count > failed_count):
                        self._times.listed(area.path, Span(after, END, asked_s), recursive=area.recursive)
                    return None
                for at, reason in page.unreadable.items():
                    log.warning("%s could not be compared with its under storage: %s", path_of(area, at), reason)
                    wanted.note(StorageFailed(reason))
                    tally.failed(path_of(area, at), reason)
                unreadable |= page.unreadable
                if not page.entries:
                    continue
                if after == place.after and area.recursive:
                    await self._load_way(area, after, page.entries[0][0], wanted)
                upto, asked_s = page.entries[-1][0], listing.asked_s
                part = Part(await _converted(ufs, page.entries), after, upto, unreadable.keys(), begun)
                await self._compare_part(area, part, wanted, tally, listing)
                if not (area.only_new or unreadable or tally.failed_count > failed_count):
                    span = Span(after, upto, asked_s, int(len(page.entries) >= FULL_PAGE), listing.waited_s)
                    self._times.listed(area.path, span, recursive=area.recursive)
                    self._times.checked(area.path, asked_s)
                with self._master.view() as context:
                    begun = sync_tree.begun_at_end(context, area, part, listing.touched.covers)
                after = upto
                unreadable = {at: reason for at, reason in unreadable.items() if after.startswith(at)}
                # The next portion lists again: comparing takes at least as long as listing.
                is_over = end_s is not None and asyncio.get_running_loop().time() >= end_s + 2 * listing.opened_s
                if is_over or listing.is_paused:
                    return Place(area.path, after, begun)
        except (StalePlan, InvalidPath):
            return None  # the directory was deleted meanwhile, or replaced by a file
        finally:
            await listing.close()

    async def _load_way(self, area: Area, after: str, first: str, wanted: Wanted) -> None:
        """Load the directories in which a listing begins: it does not name them, and they may be unknown here."""
        at = after[: after.rfind("/") + 1]
        while not first.startswith(at):
            at = at[: at.rfind("/", 0, -1) + 1]
        directory, budget = area.path, LoopBudget()
        for name in at.split("/")[:-1]:
            directory = paths.join(directory, name)
            await budget.spend(directory)
            if not self._is_directory(directory):
                await self._compare_path(directory, wanted)
            if not self._is_directory(directory):
                return  # a file hides it

    def _is_directory(self, path: str) -> bool:
        with self._master.view() as context:
            inode = lookup(context.tx, path).inode
        return inode is not None and inode.is_directory

    def _of_mount(self, mount_id: int, ufs_path: str) -> Ufs:
        try:
            return self._master.under_storages.of_mount(mount_id)
        except AlluxioError as error:
            raise StorageFailed(f"{ufs_path} cannot be listed: {error}", may_pass=False) from error

    async def _compare_part(self, area: Area, part: Part, wanted: Wanted, tally: SyncTally, listing: Listing) -> None:
        differences = await self._master.read_in_parts(None, lambda context: sync_tree.compare(context, area, part))
        directory_count = sum(status.is_directory for _, status in part.found)
        tally.directory_count += directory_count
        tally.file_count += len(part.found) - directory_count
        wanted.saw(len(part.found))
        look = functools.partial(self._look, area, wanted=wanted, tally=tally, budget=LoopBudget(LOOKS_AT_ONCE))
        looks = [functools.partial(look, at, was_missing=True) for at in differences.unclear]
        if differences.to_apply:
            applied = await self._apply(area, differences.to_apply, wanted, listing.touched)
            unclear = set(applied.unclear)
            if applied.changed and wanted.is_revalidation:
                changes = [each for each in differences.to_apply if each.at not in unclear]
                await self._note_changes(area, changes, listing.began_s)
                if unclear and not (area.recursive or area.only_new):
                    # The page becomes evidence only after the looks, and its new files may be opened before that.
                    for at in (each.at for each in changes if each.found and not each.found.is_directory):
                        self._times.checked(path_of(area, at), listing.asked_s)
            tally.change_count += applied.changed
            listed = {each.at: each.found for each in differences.to_apply if each.at in unclear and each.found}
            looks += [functools.partial(look, at, listed=listed.get(at)) for at in applied.unclear]
        if looks:
            await in_parallel(looks, LOOKS_AT_ONCE)

    async def _note_changes(self, area: Area, differences: Sequence[Difference], asked_s: float) -> None:
        with self._master.view() as context:
            top = context.mounts.mount_of(area.path).path
        budget = LoopBudget(PAGE_ENTRIES)
        for path in (path_of(area, each.at) for each in differences if each.found is not None):
            await budget.spend(path)
            self._times.changed(path, top, asked_s)

    async def _apply(
        self, area: Area, differences: Sequence[Difference], wanted: Wanted, touched: TouchedPaths
    ) -> Applied:
        options, published = self._options_of(wanted), self._master.published

        def is_touched(path: str) -> bool:
            return touched.covers(path) or bool(published.at(path))

        await self._master.pipeline.prepare(path_of(area, each.at) for each in differences if each.found is not None)
        self._applying_count += 1
        try:
            applied = await self._master.write_in_parts(
                lambda context: sync_tree.apply(context, area, differences, options, is_touched)
            )
        except DiskFull:
            if any(difference.found is not None for difference in differences):
                raise
            # Only the note that directories are complete is lost, so the next listing asks the storage again.
            return Applied()
        finally:
            self._applying_count -= 1
        if len(self._absent):
            budget = LoopBudget(PAGE_ENTRIES)
            for path in (path_of(area, each.at) for each in differences):
                await budget.spend(path)
                self._absent.forget(path)
        for at, problem in applied.skipped:
            log.warning("%s cannot appear: %s.", path_of(area, at), problem)
        for at, found in applied.conflicts:
            self._report_conflict(path_of(area, at), found)
        return applied

    async def _look(
        self,
        area: Area,
        at: str,
        wanted: Wanted,
        tally: SyncTally,
        budget: LoopBudget,
        *,
        was_missing: bool = False,
        listed: FoundStatus | None = None,
    ) -> None:
        """Compare a single path, and the content of a directory that it adds.

        was_missing  the listing lacks the path: if the directory has appeared since, nothing in it was compared
        listed       its status in the listing; a lookup may have loaded the same file meanwhile
        """
        path = path_of(area, at)
        await budget.spend(path)
        try:
            if listed is not None and self._has_file(path, listed):
                return
            result = await self._compare_path(path, wanted)
            tally.change_count += result.changed
            tally.deleted_count += result.deleted
            has_returned = was_missing and result.compares_children
            if at.endswith("/") and area.recursive and (has_returned or self._is_unlisted(path)):
                await self.compare(path, wanted, tally, recursive=True)
        except (NotLeader, Busy):
            raise
        except InvalidPath:
            return  # a file of the cluster has the name of a directory above it
        except AlluxioError as error:
            wanted.note(error)
            log.warning("Metadata of %s could not be updated from its under storage: %s", path, error)
            tally.failed(path, str(error))

    def _has_file(self, path: str, listed: FoundStatus) -> bool:
        with self._master.view() as context:
            inode = lookup(context.tx, path).inode
        if inode is None or inode.is_directory or inode.persistence_state != PERSISTED or not listed.content_hash:
            return False
        return (inode.length_bytes, inode.ufs_fingerprint) == (listed.length_bytes, listed.fingerprint)

    def _is_unlisted(self, path: str) -> bool:
        with self._master.view() as context:
            inode = lookup(context.tx, path).inode
        return inode is not None and inode.is_directory and not inode.direct_children_loaded


class Listing:
    """The pages of a storage's listing; the next page is requested while the current one is processed.

    pauses     it ends after about one page, with `is_paused` if more may follow
    touched    paths that clients have changed since the last page was requested
    opened_s   how long the first page took: some storages read a whole folder before it
    began_s    when the first page was requested, by `times`; `asked_s`: the same for the last page
    waited_s   how long the storage took for the last page
    """

    def __init__(
        self,
        ufs: Ufs,
        ufs_path: str,
        area: Area,
        after: str,
        master: FileSystemMaster,
        times: SyncTimes,
        *,
        pauses: bool,
    ) -> None:
        self._pages: AsyncIterator[TreePage] = ufs.tree(ufs_path, recursive=area.recursive, after=after)
        self._locks, self._clock, self._times = master.locks, master.clock, times
        self._is_current = ufs.has_current_pages
        self._pauses = pauses
        self._entry_count = 0
        self.is_paused = False
        self.touched = self._next_touched = self._locks.watch(area.path)
        self.began_s = self.asked_s = self._next_asked_s = times.stamp(self._clock.monotonic_s())
        self._next = asyncio.create_task(self._read())
        self._loop_began_s = asyncio.get_running_loop().time()
        self.opened_s = self.waited_s = 0.0

    async def _read(self) -> tuple[TreePage | None, float]:
        began_s = self._clock.monotonic_s()
        return await anext(self._pages, None), self._clock.monotonic_s() - began_s

    async def next(self) -> TreePage | None:
        """Return the next page, None at the end."""
        with waiting_for(Wait.STORAGE):
            page, self.waited_s = await self._next
        took_s = asyncio.get_running_loop().time() - self._loop_began_s
        self.opened_s = self.opened_s or took_s
        self.asked_s = self._next_asked_s
        if self.touched is not self._next_touched:
            self._locks.unwatch(self.touched)
            self.touched = self._next_touched
        if page is None:
            return None
        self._entry_count += len(page.entries)
        # A storage that has read a whole folder would read it again for the next page, so more of it is used.
        is_enough = self._entry_count >= FULL_PAGE and (self._is_current or took_s >= 3 * self.opened_s)
        self.is_paused = self._pauses and is_enough and bool(page.entries)
        if not self.is_paused:
            if self._is_current:
                self._next_touched = self._locks.watch(self.touched.top)
                self._next_asked_s = self._times.stamp(self._clock.monotonic_s())
            self._next = asyncio.create_task(self._read())
        return page

    async def close(self) -> None:
        """Cancel the request in progress."""
        self._next.cancel()
        with suppress(asyncio.CancelledError, Exception):
            await self._next
        for touched in (self.touched, self._next_touched):
            self._locks.unwatch(touched)
        await self._pages.aclose()  # type: ignore[attr-defined]


async def _converted(ufs: Ufs, entries: Entries) -> list[tuple[str, FoundStatus]]:
    found: list[tuple[str, FoundStatus]] = []
    budget = LoopBudget(_CONVERTED_AT_ONCE)
    for at, status in entries:
        if budget.must_yield_before(status.name):  # `spend` would cost a coroutine for each entry of every listing
            await asyncio.sleep(0)
        found.append((at, found_status(ufs, status, status.name)))
    await asyncio.sleep(0)
    return found
