"""Compares whole directories with their under storages, a page at a time; the rules are in `ops.sync_tree`.

The next page is requested while one is compared. No lock is held: that would stop all writers in a large folder.
Instead, paths that clients change after a page was requested are compared one by one under a lock, and so are paths
that are missing in the page. Each page that was compared completely becomes evidence in `sync_times`.

New objects of a bucket need not be loaded. Their page is then kept with the evidence, and they are loaded from it,
without a request, when a call needs their inodes.
"""

from __future__ import annotations

import asyncio
import functools
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.errors import AlluxioError, Busy, DiskFull, InvalidPath, NotLeader, UfsFileDoesNotExist
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.commit.touched_paths import TouchedPaths
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.paths_in_use import PathsInUse
from pyalluxio.master.namespace.freshness.sync_times import END, NEVER_S, Segment, Span, SyncTimes, segment_of
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import StorageFailed, Wanted, found_status
from pyalluxio.master.namespace.sync import hidden_marks
from pyalluxio.master.namespace.sync.missed_files import MissedFiles
from pyalluxio.master.namespace.sync.owners import GetOwners
from pyalluxio.master.namespace.sync.replaced_copies import ReplacedCopies
from pyalluxio.master.namespace.sync.sync_portion import Place, SyncPortion, SyncTally, cursor_of, place_of
from pyalluxio.master.ops import load_metadata, sync_tree
from pyalluxio.master.ops.listed_entries import ListedEntries
from pyalluxio.master.ops.listed_page import ListedPage
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions
from pyalluxio.master.ops.set_attribute import touch_folders
from pyalluxio.master.ops.sync_tree import Applied, Area, Difference, Differences, Part, path_of
from pyalluxio.master.ops.ufs_steps import StalePlan
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at, lookup
from pyalluxio.master.state.tx import INODES
from pyalluxio.ufs.interface import PAGE_ENTRIES, TreePage, Ufs, UnsortedListing
from pyalluxio.ufs.key_order import among_children

log = logging.getLogger(__name__)

PORTION_S = 1.0
# A page with fewer entries is probably the last one. Markers and hidden keys make a full one a little shorter.
FULL_PAGE = PAGE_ENTRIES * 9 // 10
LOOKS_AT_ONCE = 16
_CONVERTED_AT_ONCE = 500
_BEGUN_MAX = 16  # the deepest directories above a page, which may become complete with it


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

    options_of    the attributes of loaded paths
    compare_path  compares one path under a lock
    """

    def __init__(
        self,
        master: FileSystemMaster,
        times: SyncTimes,
        options_of: Callable[[Wanted], LoadOptions],
        compare_path: Callable[[str, Wanted], Awaitable[PathResult]],
        owners: GetOwners,
    ) -> None:
        self._owners = owners
        self._master = master
        self._times = times
        self.options_of = options_of
        self._compare_path = compare_path
        self.in_use = PathsInUse()
        self.replaced = ReplacedCopies()
        self.missed = MissedFiles()
        self._applying_count = 0
        self._listings: set[Listing] = set()
        self._loading: dict[int, Mapping[str, FoundStatus]] = {}  # see `begin_loading`

    @property
    def is_comparing(self) -> bool:
        """Whether a page is being compared or loaded."""
        return bool(self._listings or self._loading)

    def begin_loading(self, loaded: Mapping[str, FoundStatus]) -> Callable[[], object]:
        """Tell the listings under way that paths get inodes from earlier answers; call the result after the commit."""
        self._loading[id(loaded)] = loaded
        for listing in self._listings:
            listing.loaded.append(loaded)
        return functools.partial(self._loading.pop, id(loaded))

    async def take_over(self, path: str, descendants: Descendants) -> None:
        """Load what workers own of a path and its `descendants`. Raises NotLeader; Busy."""
        await self._owners().take_over(path)
        if descendants and ((inode := self._master.inode_at(path)) is None or inode.is_directory):
            await self._owners().take_over_all(Area(path, descendants is Descendants.ALL), "", END)

    async def note_bypass(self, path: str) -> None:
        await self._owners().note_bypass(path)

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
        self, area: Area, after: str, wanted: Wanted, tally: SyncTally, *, is_whole: bool
    ) -> list[Span]:
        """Compare a directory within its mount, from behind a position; return spans that cover what was compared.

        is_whole  up to the end, instead of about one page

        Raises:   StorageFailed; NotLeader; Busy.
        """
        spans: list[Span] = []
        asked_s = self._times.stamp(self._master.clock.monotonic_s())
        async with self.in_use.using(area.path, Descendants.ALL if area.recursive else Descendants.ONE):
            place = Place(area.path, after, self._begun(area, after))
            last = await self._compare_pages(area, place, wanted, tally, None, spans=None if is_whole else spans)
        reached, upto = spans[-1].upto if spans else after, END if last is None else last.after
        return spans if spans and reached == upto else [*spans, Span(reached, upto, asked_s)]

    def _begun(self, area: Area, after: str) -> tuple[int, ...]:
        """Return the ids of the directories above a position whose children before it are all loaded."""
        if not (after and area.loads):
            return ()
        with self._master.view() as context:
            top = context.mounts.mount_of(area.path).path
            above = sync_tree.unlisted_above(context, area, after)[-_BEGUN_MAX:]

        def is_loaded(at: str) -> bool:
            path = path_of(area, at)
            since_s = self._times.since_s(path, Descendants.ONE, NEVER_S)
            child = ""
            for _ in range(PAGE_ENTRIES):
                if child >= among_children(after[len(at) :]):
                    return True
                segment = self._times.segment(path, top, child, since_s, is_compared=False)
                if segment is None or segment.span.page is not None:
                    break
                child = segment.upto
            return False

        return tuple(inode_id for at, inode_id in above if is_loaded(at))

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
        self,
        area: Area,
        place: Place,
        wanted: Wanted,
        tally: SyncTally,
        end_s: float | None,
        *,
        spans: list[Span] | None = None,
    ) -> Place | None:
        """Compare a directory from a place on; return where it stopped at `end_s` or paused, None at the end.

        spans  it pauses after about one page, and appends the spans of a bucket with their pages
        """
        async with self.in_use.using(area.path, Descendants.ALL if area.recursive else Descendants.ONE):
            return await self._compare_pages(area, place, wanted, tally, end_s, spans=spans)

    async def _compare_pages(
        self,
        area: Area,
        place: Place,
        wanted: Wanted,
        tally: SyncTally,
        end_s: float | None,
        *,
        spans: list[Span] | None,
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
        listing = Listing(ufs, ufs_path, area, after, self._master, self._times, pauses=spans is not None)
        listing.loaded += self._loading.values()
        self._listings.add(listing)
        spans = spans if ufs.has_current_pages else None
        area = area if spans is not None else replace(area, loads=True)
        unreadable: dict[str, str] = {}
        asked_s = listing.began_s  # the end of a listing is known from its last page
        try:
            while True:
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
                    self._times.declare_stale(mount.path, self._master.clock.monotonic_s())
                    return await self._compare(area, Place(area.path), wanted, tally, end_s)
                if listing.is_current and not ufs.has_current_pages:
                    # The bucket has turned out to have another order, so the rest is compared as in other storages.
                    rest_from = Place(area.path, after, begun)
                    return await self._compare(area, rest_from, wanted, tally, end_s, spans=spans)
                await hidden_marks.add_listed(self._master, ufs, area.path, place.after, page)
                entries = ListedEntries(
                    page.entries if page else [], functools.partial(found_status, ufs), self.options_of(wanted)
                )
                if page is None:
                    rest = Part(entries, after, None, unreadable.keys(), begun)
                    await self._take(area, rest, Span(after, END, asked_s), wanted, tally, listing, spans)
                    return None
                for at, reason in page.unreadable.items():
                    log.warning("%s could not be compared with its under storage: %s", path_of(area, at), reason)
                    wanted.note(StorageFailed(reason))
                    tally.failed(path_of(area, at), reason)
                unreadable |= page.unreadable
                if not page.entries:
                    continue
                is_first = after == place.after and area.recursive and area.loads
                if is_first and await self._load_way(area, after, page.entries[0][0], wanted):
                    # Their locks have made the whole page doubtful: one more listing is cheaper than its lookups.
                    return await self._compare(
                        area, place, wanted, tally, end_s, spans=[] if spans is None and listing.pauses else spans
                    )
                upto, asked_s = page.entries[-1][0], listing.asked_s
                is_last = page.is_last and spans is not None
                part = Part(entries, after, None if is_last else upto, unreadable.keys(), begun)
                await asyncio.sleep(0)  # the request for the next page begins
                needs_page = spans is not None or (listing.is_current and self._times.page_bytes)
                kept = await self.packed(entries) if needs_page else None
                span = Span(
                    after, part.upto or END, asked_s, int(len(page.entries) >= FULL_PAGE), listing.waited_s, kept
                )
                await self._take(area, part, span, wanted, tally, listing, spans)
                if is_last:
                    return None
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
            self._listings.discard(listing)
            await listing.close()

    async def _load_way(self, area: Area, after: str, first: str, wanted: Wanted) -> bool:
        """Load the directories in which a listing begins, which it does not name; return whether any was unknown."""
        at = after[: after.rfind("/") + 1]
        while not first.startswith(at):
            at = at[: at.rfind("/", 0, -1) + 1]
        directory, budget, has_loaded = area.path, LoopBudget(), False
        for name in at.split("/")[:-1]:
            directory = paths.join(directory, name)
            await budget.spend(directory)
            if not self._is_directory(directory):
                await self._compare_path(directory, wanted)
                if not self._is_directory(directory):
                    break  # a file hides it
                has_loaded = True
        return has_loaded

    def _is_directory(self, path: str) -> bool:
        with self._master.view() as context:
            inode = lookup(context.tx, path).inode
        return inode is not None and inode.is_directory

    def _of_mount(self, mount_id: int, ufs_path: str) -> Ufs:
        try:
            return self._master.under_storages.of_mount(mount_id)
        except AlluxioError as error:
            raise StorageFailed(f"{ufs_path} cannot be listed: {error}", may_pass=False) from error

    async def packed(self, entries: ListedEntries) -> ListedPage:
        """Return the entries that can be loaded."""
        page = ListedPage(entries.statuses[0], entries.convert, self._master.clock.now_ms())
        budget = LoopBudget(_CONVERTED_AT_ONCE)
        for group, is_run in entries.groups():
            if budget.must_yield_before(folder := entries.folder(group.start)):
                await asyncio.sleep(0)
            if is_run or entries.can_load(group.start):
                page.add(folder, entries.statuses[group.start : group.stop], are_rows=is_run)
        return page

    async def _take(
        self,
        area: Area,
        part: Part[ListedEntries],
        span: Span,
        wanted: Wanted,
        tally: SyncTally,
        listing: Listing,
        spans: list[Span] | None,
    ) -> None:
        """Compare a part, and record it as evidence if that has succeeded."""
        failed_count, began_ms = tally.failed_count, self._master.clock.now_ms()
        if area.loads:
            await self._owners().take_over_all(area, span.after, span.upto)
        if not (area.only_new or (area.loads and area.recursive)):
            tally.owned_count += await self._owners().compare(area, span, part.found.directories)

        def is_spared(name: str) -> bool:
            return not span.after < f"{name}/" <= span.upto or f"{name}/" in part.found.directories

        await self._owners().note_bypass(area.path, None if area.recursive else is_spared)
        # A comparison that keeps no page may still replace pages, whose names callers have seen.
        has_page = spans is not None or span.page is not None or (listing.is_current and not part.found)
        differences, new = await self._compare_part(area, part, wanted, listing, has_page=has_page)
        # First, since loading a new path invalidates the older pages that lack it.
        youngest = part.found.youngest_files(new) if has_page else {}
        relisted_count, changed_ids = (
            await self._compare_names(area, span, new, youngest, part) if has_page else (0, set())
        )
        if youngest and not area.loads:
            times_ms = {
                path_of(area, at): part.found.statuses[index].last_modified_ms or 0 for at, index in youngest.items()
            }
            await self._owners().loaded.note_listed(times_ms)
        await self._apply_part(area, part, differences, wanted, tally, listing)
        await self._touch(changed_ids, began_ms)
        if part.unreadable or tally.failed_count > failed_count or (area.only_new and spans is None):
            return
        span = replace(span, is_compared=not area.only_new)
        if spans is not None:
            tally.unloaded_count += 0 if area.loads else len(new) - relisted_count
            tally.relisted_count += relisted_count
            spans.append(span)
        self._doubt_loaded(area, part, listing)
        self._times.listed(
            area.path, span if new and not area.loads else replace(span, page=None), recursive=area.recursive
        )
        if part.found and span.is_compared:
            self._times.checked(area.path, span.asked_s)

    def _doubt_loaded(self, area: Area, part: Part[ListedEntries], listing: Listing) -> None:
        """Keep a part from confirming other versions that were loaded from older pages while it was compared."""
        for path, older in (each for loaded in listing.loaded for each in loaded.items()):
            if paths.is_below(path, area.path) if area.recursive else paths.parent(path) == area.path:
                at = paths.relative(path, area.path) + "/" * older.is_directory
                if part.after < at <= (part.upto or END) and (
                    (found := part.found.at(at)) is None or found.fingerprint != older.fingerprint
                ):
                    self._times.forget(path, self._master.clock.monotonic_s())
        listing.loaded = list(self._loading.values())

    async def _compare_names(
        self, area: Area, span: Span, new: Collection[str], youngest: Mapping[str, int], part: Part[ListedEntries]
    ) -> tuple[int, set[int]]:
        """Compare a span with the older ones that it replaces.

        Names that come and go without inodes change the time of their directory, too; see `load_metadata.add`.

        youngest  see `ListedEntries.youngest_files`

        Returns:  how many of its `new` paths were in their pages, and the ids of the directories that have changed.
        """
        times, relisted_count, changed_ids, budget = self._times, 0, set(), LoopBudget()
        empty = part.found.directories if area.recursive else ()  # or in the page's folders
        for folder in dict.fromkeys(("", *(span.page.folders if span.page else ()), *empty)):
            path, now = path_of(area, folder), segment_of(area.path, span, folder, recursive=area.recursive)
            await budget.spend(path)
            with self._master.view() as context:
                top, directory = context.mounts.mount_of(path).path, inode_at(context.tx, path)
            after = among_children(span.after[len(folder) :]) if span.after.startswith(folder) else ""
            has_changed = bool(
                directory and folder in youngest and load_metadata.postdates(part.found[youngest[folder]][1], directory)
            )
            while after < now.upto and (old := times.segment(path, top, after, NEVER_S, is_compared=False)):
                if old.span.asked_s > span.asked_s:
                    break
                before = {at for at in times.existing(old, path, after) if at <= now.upto}
                names = {at for at in now.children(after) if at <= old.upto}
                relisted_count += len([at for at in before if folder + at in new])
                has_changed |= not before <= names
                for at in sorted(names - before) if old.span.page or new else ():
                    child = path_of(area, folder + at)
                    await budget.spend(child)
                    if folder + at not in new:
                        has_changed |= old.span.page is not None and self._is_newer(child, directory)
                    elif times.since_s(child, Descendants.NONE, NEVER_S, is_missing=True) < old.span.asked_s:
                        times.changed(child, top, span.asked_s)
                        self.missed.note_new(child, old.span.asked_s)
                        has_changed = True
                after = old.upto
            if has_changed and directory is not None:
                changed_ids.add(directory.id)
        return relisted_count, changed_ids

    async def _touch(self, directory_ids: Collection[int], began_ms: int) -> None:
        """Advance the times of directories, unless the changes since `began_ms` have done that."""
        if not directory_ids:
            return
        with self._master.view() as context:
            inodes = filter(None, (context.tx.get(INODES, each) for each in directory_ids))
            changed_ids = [inode.id for inode in inodes if inode.last_modified_ms < began_ms]
        if changed_ids:
            with suppress(DiskFull):
                await self._master.write(None, functools.partial(touch_folders, folder_ids=changed_ids))

    def _is_newer(self, path: str, directory: Inode | None) -> bool:
        """Return whether a lookup has loaded a path since the time of its directory."""
        with self._master.view() as context:
            inode = inode_at(context.tx, path)
        return inode is not None and directory is not None and inode.creation_time_ms > directory.last_modified_ms

    async def _compare_part(
        self, area: Area, part: Part[ListedEntries], wanted: Wanted, listing: Listing, *, has_page: bool
    ) -> tuple[Differences, set[str]]:
        """Return the differences of a part; if it `has_page`, also the positions that have no inode."""
        differences = await self._master.read_in_parts(None, lambda context: sync_tree.compare(context, area, part))
        for at, inode in differences.replaced.items():
            self._note_replaced(path_of(area, at), inode)
        new: set[str] = set()
        if not has_page:
            await self._note_missed(area, part, differences.to_apply)
        if has_page and differences.to_apply:
            options, is_changing = self.options_of(wanted), functools.partial(self._is_changing, area, listing.touched)
            needed, new = await self._master.read_in_parts(
                None,
                lambda view: sync_tree.sort_out(view, area, part.found, differences.to_apply, options, is_changing),
            )
            differences.to_apply = differences.to_apply if area.loads else needed
        return differences, new

    async def _note_missed(self, area: Area, part: Part[ListedEntries], differences: Sequence[Difference]) -> None:
        """Where a listing keeps no pages, all its names have inodes. So it has lacked each name without one."""
        budget = LoopBudget(PAGE_ENTRIES)
        for each in differences:
            positions = [part.found.positions[index] for index in each.run] if each.run else [each.at]
            for path in (path_of(area, at) for at in positions):
                await budget.spend(path)
                if self.missed.was_reused(paths.parent(path)) and self._master.inode_at(path) is None:
                    with self._master.view() as context:
                        listed_s = self._times.confirmed_s(path, context.mounts.mount_of(path).path)
                    if listed_s > self._times.since_s(path, Descendants.NONE, NEVER_S, is_missing=True):
                        self.missed.note_new(path, listed_s)

    def _note_replaced(self, path: str, old: Inode) -> None:
        """Only cached bytes can have been read after the storage had got others."""
        with self._master.view() as context:
            if any(context.locations(block) or context.partly_cached(block)[0] for block in old.block_ids[:1]):
                top = context.mounts.mount_of(path).path
                self.replaced[path] = self._master.freshness.confirmed_s(path, top, NEVER_S)

    async def _apply_part(
        self,
        area: Area,
        part: Part[ListedEntries],
        differences: Differences,
        wanted: Wanted,
        tally: SyncTally,
        listing: Listing,
    ) -> None:
        directory_count = len(part.found.directories)
        tally.directory_count += directory_count
        tally.file_count += len(part.found) - directory_count
        wanted.saw(len(part.found))
        look = functools.partial(self._look, area, wanted=wanted, tally=tally, budget=LoopBudget(LOOKS_AT_ONCE))
        looks = [functools.partial(look, at, was_missing=True) for at in differences.unclear]
        if differences.to_apply:
            applied = await self._apply(area, differences.to_apply, wanted, listing.touched.covers)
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

    def _is_changing(self, area: Area, touched: TouchedPaths, positions: Sequence[str]) -> bool:
        """Return whether a client may have changed one of some new paths since they were listed, or is doing so."""
        locks, published = self._master.locks, self._master.published
        if touched.is_empty and not published.open:
            return False
        named = [path_of(area, at) for at in positions]
        is_covered = touched.covers(paths.parent(named[0]))  # they are in one folder
        return any(touched.has(path) or (is_covered and locks.is_held(path)) or published.at(path) for path in named)

    # --- loading from kept pages -----------------------------------------------------------------------------------

    async def load_entry(self, path: str, top: str, wanted: Wanted) -> Segment | None:
        """Load as much of a missing path as pages have, however old; return the segment of that page."""
        with self._master.view() as context:
            found = lookup(context.tx, path)
        budget = LoopBudget()
        for depth in reversed(range(len(found.inodes), len(found.names) + 1)):
            listed = self._times.entry(component := found.path_of(depth), top)
            if listed is not None and listed.status is not None and listed.segment.span.page is not None:
                area = Area(found.path_of(len(found.inodes) - 1), recursive=True, only_new=True)
                at = paths.relative(component, area.path) + "/" * listed.status.is_directory
                way = await self._way(area, top, at, listed.segment.span.page)
                await self._load(area, top, [*way, Difference(at, listed.status)], wanted, listed.segment.span)
                return listed.segment
            await budget.spend(component)
        return None

    async def load_page(self, segment: Segment, wanted: Wanted) -> None:
        """Give all entries of a kept page inodes. Raises StorageFailed; DiskFull; NotLeader; Busy."""
        async with self.in_use.using(segment.directory, Descendants.ALL if segment.recursive else Descendants.ONE):
            await self._load_page(segment, wanted)

    async def _load_page(self, segment: Segment, wanted: Wanted) -> None:
        span, page, area = segment.span, segment.span.page, Area(segment.directory, segment.recursive, only_new=True)
        assert page is not None
        await self._owners().take_over_all(area, span.after, span.upto)
        with self._master.view() as context:
            top = context.mounts.mount_of(area.path).path
        contested: set[str] = set()  # listed as an object and as a directory, perhaps at different times
        found, budget = [], LoopBudget(_CONVERTED_AT_ONCE)
        for at in sorted(at for at in page.positions() if span.after < at <= span.upto):
            await budget.spend(at)
            end = at.rfind("/", 0, -1) + 1
            inside = segment_of(area.path, span, at[:end], recursive=area.recursive)
            if (status := self._times.shown(inside, path_of(area, at[:end]), top, at[end:])) is not None:
                found.append((at, status))
            elif self._times.has_entry(inside, path_of(area, at[:end]), at[end:]) and (
                status := inside.status(at[end:])
            ):
                found.append((at, status))
                contested.add(path_of(area, at))
        way = await self._way(area, top, found[0][0], page) if found else []
        part = Part(found, span.after, None if span.upto == END else span.upto, (), self._begun(area, span.after))
        with suppress(StalePlan, InvalidPath):  # the directory was deleted meanwhile, or replaced by a file
            differences = await self._master.read_in_parts(None, lambda context: sync_tree.compare(context, area, part))
            await self._load(area, top, [*way, *differences.to_apply], wanted, span, contested)
            self._times.listed(area.path, replace(span, page=None), recursive=area.recursive)

    async def _way(self, area: Area, top: str, at: str, page: ListedPage) -> list[Difference]:
        """Return the directories above an entry: its key implies them. A file with such a name hides the rest."""
        way, above, budget = [], "", LoopBudget()
        for name in at.removesuffix("/").split("/")[:-1]:
            await budget.spend(above)
            listed = self._times.entry(path_of(area, above + name), top)
            status = (listed and listed.status) or page.directory(name)
            if sync_tree.is_reserved(name):
                break
            above += name + "/" * status.is_directory
            way.append(Difference(above, status))
            if not status.is_directory:
                break
        return way

    async def _load(
        self,
        area: Area,
        top: str,
        differences: Sequence[Difference],
        wanted: Wanted,
        span: Span,
        contested: Collection[str] = (),
    ) -> None:
        """Load entries of a kept page. The storage is asked for `contested` paths, and those that may have changed."""
        times, touched = self._times, self._master.locks.watch(area.path)
        loaded = {path_of(area, each.at): each.found for each in differences if each.found}
        end_loading = self.begin_loading(loaded)

        def is_doubtful(path: str) -> bool:
            position = path if path in loaded and not loaded[path].is_directory else f"{path}/"
            if touched.covers(path) or times.is_removed(position, span.asked_s) or not times.is_usable(span):
                return True
            if path not in loaded:  # a directory that would count as complete
                return times.since_s(path, Descendants.ONE, NEVER_S) >= span.asked_s
            if path in contested or times.since_s(path, Descendants.NONE, NEVER_S) >= span.asked_s:
                return True
            # Otherwise younger evidence would confirm this older version.
            if times.confirmed_s(path, top) <= span.asked_s:
                return False
            listed = times.entry(path, top)
            return listed is None or listed.status is None or listed.status.fingerprint != loaded[path].fingerprint

        try:
            with self._master.view() as context:
                directories = sync_tree.Directories(context, area)
                missing = [
                    each
                    for each in differences
                    if not (each.found and each.found.is_directory and directories.at(each.at))
                ]
            tally = SyncTally()
            while missing:
                unclear = (await self._apply(area, missing, wanted, is_doubtful)).unclear
                look = functools.partial(
                    self._look, replace(area, loads=False), wanted=wanted, tally=tally, budget=LoopBudget(LOOKS_AT_ONCE)
                )
                looks = [functools.partial(look, at, listed=loaded[path_of(area, at)]) for at in unclear]
                await in_parallel(looks, LOOKS_AT_ONCE)
                # The content of a doubtful directory had no parent yet.
                above, done = tuple(at for at in unclear if at.endswith("/")), set(unclear)
                missing = [each for each in missing if each.at.startswith(above) and each.at not in done]
        finally:
            self._master.locks.unwatch(touched)
            end_loading()
        if tally.failures:
            raise StorageFailed(f'"{tally.failures[0][0]}" cannot be loaded: {tally.failures[0][1]}')

    # --- applying differences --------------------------------------------------------------------------------------

    async def _note_changes(self, area: Area, differences: Sequence[Difference], asked_s: float) -> None:
        with self._master.view() as context:
            top = context.mounts.mount_of(area.path).path
        budget = LoopBudget(PAGE_ENTRIES)
        for path in (path_of(area, each.at) for each in differences if each.found is not None):
            await budget.spend(path)
            self._times.changed(path, top, asked_s)

    async def _apply(
        self, area: Area, differences: Sequence[Difference], wanted: Wanted, is_doubtful: Callable[[str], bool]
    ) -> Applied:
        options, published = self.options_of(wanted), self._master.published

        def is_touched(path: str) -> bool:
            return is_doubtful(path) or bool(published.at(path))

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
        for at, problem in applied.skipped:
            log.warning("%s cannot appear: %s.", path_of(area, at), problem)
        for at, found in applied.conflicts:
            self._master.clashes.report(path_of(area, at), found)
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

        was_missing  the listing lacks the path: if the directory stays nevertheless, nothing in it was compared
        listed       its status in the listing; a lookup may have loaded the same file meanwhile
        """
        path = path_of(area, at)
        await budget.spend(path)
        try:
            if listed is not None and not listed.is_directory:
                await self._owners().take_over(path)  # or it would get a new id, and lose its cached block
                if self._has_file(path, listed):
                    return
            result = await self._compare_path(path, wanted)
            tally.change_count += result.changed
            tally.deleted_count += result.deleted
            if not (at.endswith("/") and area.recursive):
                return
            has_stayed = was_missing and result.compares_children
            if area.loads and (has_stayed or self._is_unlisted(path)):
                await self.compare(path, wanted, tally, recursive=True)
            elif has_stayed:
                await self._look_at_children(replace(area, path=path), wanted, tally, budget)
        except (NotLeader, Busy):
            raise
        except InvalidPath:
            return  # a file of the cluster has the name of a directory above it
        except AlluxioError as error:
            wanted.note(error)
            log.warning("Metadata of %s could not be updated from its under storage: %s", path, error)
            tally.failed(path, str(error))

    async def _look_at_children(self, area: Area, wanted: Wanted, tally: SyncTally, budget: LoopBudget) -> None:
        """Compare the inodes in a directory of which a page has nothing. Its newer objects wait for the next page."""
        nothing = Part[Sequence[tuple[str, FoundStatus]]]((), "", None)
        with suppress(StalePlan):  # it was deleted meanwhile
            found = await self._master.read_in_parts(None, lambda context: sync_tree.compare(context, area, nothing))
            look = functools.partial(self._look, area, wanted=wanted, tally=tally, budget=budget, was_missing=True)
            await in_parallel([functools.partial(look, at) for at in found.unclear], LOOKS_AT_ONCE)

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
    is_current `Ufs.has_current_pages` when it began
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
        self.is_current = ufs.has_current_pages
        self.pauses = pauses
        self._entry_count = 0
        self.is_paused = False
        self.loaded: list[Mapping[str, FoundStatus]] = []  # from older pages, since the last one was compared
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
        is_enough = self._entry_count >= FULL_PAGE and (self.is_current or took_s >= 3 * self.opened_s)
        self.is_paused = self.pauses and is_enough and bool(page.entries)
        if not self.is_paused:
            if self.is_current:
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
