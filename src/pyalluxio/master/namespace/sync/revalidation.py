"""Keeps answers within their maximum age, with as few requests to the under storage as a call needs.

`freshness` says whether an answer is still young enough, and `busy_trees` when one listing should
replace many requests. This module sends the requests. Calls that need the same request share it, and a listing ends
with the last of them. Paths under a sync interval are compared by `ufs_sync` instead, except for pages of listings.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Collection, Hashable
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar

from msgspec import Struct, field
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError, NotLeader
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.namespace.freshness.age_costs import AgeCosts
from pyalluxio.master.namespace.freshness.busy_trees import USES_PER_REQUEST, Account, BusyTrees, Tree
from pyalluxio.master.namespace.freshness.freshness import subject_of
from pyalluxio.master.namespace.freshness.max_ages import Ages
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import END, NEVER_S, Segment, Span
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import StorageFailed, Wanted
from pyalluxio.master.namespace.sync.owners import GetOwners
from pyalluxio.master.namespace.sync.sync_portion import SyncTally
from pyalluxio.master.namespace.sync.tree_sync import FULL_PAGE, TreeSync
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.forget_vanished import is_under_way
from pyalluxio.master.ops.sync_tree import Area
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs.key_order import just_before
from pyalluxio.wire.leases import OWNED_BYTES_MAX

log = logging.getLogger(__name__)

T = TypeVar("T")

# Calls wait for the listing of a busy tree if it takes less than this in a round. The rest uses spare time.
SWEEP_WAIT_S = 5.0
# After so many lookups in a kept page, the rest is loaded at once: that is far cheaper than a commit for each.
# Not where workers own objects: there the lookups are those of folders, or of the few readers that ask the leader.
PAGE_USES = 50
FOLDERS_MAX = 10_000  # whose missing names are remembered
PROBES_MAX = 32  # missing names in one folder, within the age of listings, that opens ask the storage for


class RevalidationCounts(Struct):
    """Since the process started.

    checks       single paths that calls had to wait for, or that workers have checked
    listings     listings, or parts of them, that calls had to wait for
    ahead_pages  pages of busy trees, and of folders with many lookups, that were listed in the background
    shared       calls that used the request of another call
    changes      paths that had been added, replaced or deleted
    failures     checks and listings that the storage did not answer
    """

    checks: int = 0
    listings: int = 0
    ahead_pages: int = 0
    shared: int = 0
    changes: int = 0
    failures: int = 0


class _Flight(Struct):
    began_s: float
    task: asyncio.Task[Any]
    caller_count: int = 0


class _Folder(Struct):
    """When a name was last found missing in a folder, and when the folder was last listed for such a name.

    probed  the missing paths below it that opens have asked for since `probed_s`
    """

    missed_s: float = NEVER_S
    listed_s: float = NEVER_S
    probed_s: float = NEVER_S
    probed: set[str] = field(default_factory=set)


class Revalidation:
    """Revalidates metadata while this master leads.

    check_path  compares one path with the storage, records the evidence, and returns how many inodes changed
    """

    def __init__(
        self,
        master: FileSystemMaster,
        trees: TreeSync,
        check_path: Callable[[str, Wanted], Awaitable[int]],
        owners: GetOwners,
    ) -> None:
        self._owners = owners
        self._master = master
        self._freshness = master.freshness
        self._times = master.freshness.times
        self._trees = trees
        self._check_path = check_path
        self.counts = RevalidationCounts()
        self.reset()

    def reset(self) -> None:
        """Forget everything but the inheritance."""
        self.busy = BusyTrees(self._freshness.is_uniform)
        self._costs = AgeCosts()
        self._freshness.properties_changed()
        self._flights: dict[Hashable, _Flight] = {}
        self._sweeps: dict[str, asyncio.Event] = {}  # by directory; set and replaced after each page
        self._folders: BoundedMap[str, _Folder] = BoundedMap(FOLDERS_MAX)

    def properties_changed(self) -> None:
        """Read the properties of paths again."""
        self._freshness.properties_changed()
        self.busy.trees.clear()

    # --- uses of known paths ---------------------------------------------------------------------------------------

    def use_known(self, path: str, top: str, ages: Ages) -> bool:
        """Count the use of a path, and return whether its status is young enough, provided that it exists."""
        now_s, tree = self._freshness.now_s(), self.busy.tree_of(path, top)
        since_s = self._times.since_s(path, Descendants.NONE, now_s - ages.known_s)
        # The usual case of an epoch: the tree's own listing confirms the file, and nothing is due.
        is_calm = (
            tree is not None and tree.age_s == ages.known_s and now_s < min(tree.due_s, tree.began_s + tree.round_s)
        )
        if tree is not None and is_calm and self._times.listed_s(path, tree.path) > since_s:
            tree.count(path)
            return True
        if (confirmed_s := self._freshness.confirmed_s(path, top, since_s)) <= since_s:
            return False
        self._use(path, top, ages, now_s, confirmed_s)
        return True

    def use_leased(self, context: ReadContext, path: str) -> None:
        """Count the use of a path for which a worker has answered, perhaps on the evidence of an earlier leader."""
        ages, top = self._freshness.ages_at(context, path, Wanted())
        if not ages.is_interval and not self.use_known(path, top, ages):
            self._use(path, top, ages, self._freshness.now_s(), NEVER_S)

    def confirmed_by_workers(
        self, context: ReadContext, checks: Collection[tuple[str, float | None, bool]], left_out_count: int = 0
    ) -> None:
        """Record that workers have found known files unchanged, with one request each. It reads no inode.

        checks  a path, whose inode must still be the version that was compared; a time on this master's monotonic
                clock, no later than the request, or None if the path has no inode; and whether a reader has waited
        left_out_count  further checks, of which these are a sample
        """
        rules, now_s = self._freshness.rules_of(context), self._freshness.now_s()
        for number, (path, asked_s, has_waited) in enumerate(checks):
            ages, top = rules.at(path)
            weight = 1 + (left_out_count + number) // len(checks)
            self.counts.checks += weight
            if not ages.is_interval:
                self._charge(paths.parent(path), requests=weight, waits=weight * has_waited)
                self._use(path, top, ages, now_s, self._times.confirmed_s(path, top))
            if asked_s is not None:
                self._times.checked(path, min(asked_s, now_s), by_worker=True)

    def _charge(self, folder: str, *, requests: int = 0, waits: int = 0) -> None:
        if (rules := self._freshness.rules) is not None:
            now_s = self._master.clock.monotonic_s()
            self._costs.add(folder, rules.origin(folder), now_s, requests, waits)

    def age_costs(self, context: ReadContext) -> list[tuple[str, int, int]]:
        """Return `AgeCosts.recent`, without the folders that are gone, or whose files no longer expire."""
        costs = self._costs.recent(self._master.clock.monotonic_s())
        costs = [cost for cost in costs if inode_at(context.tx, cost[0]) or self._owners().caches.may_have(cost[0])]
        return [cost for cost in costs if self._freshness.rules_of(context).at(cost[0])[0].known_s < math.inf]

    # --- one path, and whole listings ------------------------------------------------------------------------------

    async def ensure(self, path: str, wanted: Wanted, descendants: Descendants) -> None:
        """Make what the namespace shows of a path, and of its `descendants` in its mount, young enough.

        Raises:   StorageFailed; NotLeader; Busy; DiskFull; InvalidPath: the storage's path cannot be loaded.
        """
        now_s = self._freshness.now_s()
        with self._master.view() as context:
            ages, top = self._freshness.ages_at(context, path, wanted, descendants)
        if not descendants:
            if await self._ensure_status(path, top, wanted, ages, now_s):
                self._found_by_name(path, top, ages)
            return
        directory = await self.directory(path, top, wanted, ages, now_s)
        if directory is None:
            return
        recursive = descendants is Descendants.ALL
        since_s = self._freshness.listing_since_s(path, directory, "", ages, now_s, recursive=recursive)
        if self._times.confirmed_upto(path, top, "", since_s, recursive=recursive) != END:
            await self._list(Area(path, recursive), "", wanted, since_s, is_whole=True)

    async def directory(self, path: str, top: str, wanted: Wanted, ages: Ages, now_s: float) -> Inode | None:
        """Return the directory to list, or None once it is certain that there is none. Its listing confirms it."""
        inode = self._master.inode_at(path)
        if inode is None or not inode.is_directory:
            await self._ensure_status(path, top, wanted, replace(ages, known_s=ages.listing_s), now_s)
            inode = self._master.inode_at(path)
        return inode if inode is not None and inode.is_directory else None

    async def _ensure_status(self, path: str, top: str, wanted: Wanted, ages: Ages, now_s: float) -> bool:
        """Make the status of a path young enough; return whether this call began a check of it while it was missing."""
        listed: set[str] = set()  # the subjects that a listing had its chance to confirm
        check_count, has_looked_up = 0, False
        # A second check is needed if another call has loaded the path meanwhile, from an older answer.
        while check_count < 2:
            await self.load_listed(path, wanted)
            with self._master.view() as context:
                subject = subject_of(context, path)
            inode, since_s = subject.inode, self._freshness.status_since_s(subject, path, ages, now_s)
            if self._freshness.is_confirmed(subject, top, since_s) or paths.is_temporary(subject.path):
                break
            if inode is not None and (subject.path == top or _is_own(inode)):
                self._times.checked(subject.path, now_s)  # no answer of the storage would change it
                break
            is_aged = inode is not None and not inode.is_directory and not ages.is_interval
            if subject.path not in listed:
                listed.add(subject.path)
                if is_aged:
                    self._charge(paths.parent(subject.path), waits=1)
                if subject.parent is not None:
                    await self._list_for_name(subject.path, subject.parent, top, wanted, ages, since_s)
                elif (tree := self._use(subject.path, top, ages, now_s, NEVER_S)) is not None:
                    await self._wait_for_sweep(tree, subject.path, top, since_s)
                elif inode is not None and not ages.is_interval and self._is_small(subject.path, inode, top):
                    await self._list_for_time(subject.path, wanted, since_s)
                continue
            check_count += 1
            checked = path if inode is None else subject.path
            has_looked_up |= inode is None and checked not in self._flights
            if is_aged and checked not in self._flights:
                self._charge(paths.parent(checked), requests=1)
            await self._once(checked, since_s, partial(self._check, checked, self._by_age(checked, wanted)))
            if inode is None and self._master.inode_at(subject.path) is None:
                self._folder(paths.parent(subject.path)).missed_s = now_s
        return has_looked_up

    async def confirm_absence(self, path: str, wanted: Wanted, now_s: float, *, may_be_directory: bool) -> None:
        """Ask the storage for a missing path that is being opened, and load it if it is there.

        A catalog or a queue can name a file that is younger than any listing. A program that probes many missing names
        in one folder, such as the chunks of a sparse array, gets the listing's answer after PROBES_MAX of them. Such
        chunks often lie in many missing folders, so names count in the nearest folder that exists.

        now_s  when the call arrived, from `now_s`; an answer from after that suffices

        Raises:   like `ensure`.
        """
        with self._master.view() as context:
            ages, top = self._freshness.ages_at(context, path, wanted)
            subject = subject_of(context, path)
            if not ages.opens_ask or subject.inode is not None or paths.is_temporary(subject.path):
                return
            if self._freshness.is_confirmed(subject, top, now_s):
                return
            folder = self._folder(paths.parent(subject.path))
            if folder.probed_s < now_s - ages.listing_s:
                folder.probed_s, folder.probed = now_s, set()
            if len(folder.probed) >= PROBES_MAX:
                return
        # A new folder on the way may be closed to the caller, and then it decides the answer for all its names.
        asks_folder = self._master.settings.is_secure and subject.path != path
        question = (subject.path, True) if asks_folder else (path, may_be_directory)
        if await self._once(question, now_s, partial(self._may_exist, *question)):
            await self._once(path, now_s, partial(self._check, path, self._by_age(path, wanted)))
        # Only now, or the opens of many new files at once would count as probes.
        if len(folder.probed) < PROBES_MAX and self._master.inode_at(path) is None:
            folder.probed.add(path)
            if len(folder.probed) == PROBES_MAX:  # a writer that looks before it creates is not probing
                folder.probed = {each for each in folder.probed if self._master.inode_at(each) is None}

    async def _may_exist(self, path: str, may_be_directory: bool) -> bool:
        self.counts.checks += 1
        with self._master.view() as context:
            ufs_path, mount = context.mounts.resolve(path)
        storages = self._master.under_storages
        ufs = storages.of_mount(mount.mount_id)
        request = partial(ufs.may_exist if may_be_directory else ufs.has_file, ufs_path)
        return await storages.health(mount.mount_id).ask(request, f"{ufs_path} cannot be looked up")

    async def _list_for_name(
        self, path: str, parent: Inode, top: str, wanted: Wanted, ages: Ages, since_s: float
    ) -> None:
        """List a page of the folder of a missing name, if that is likely to answer for other names, too.

        That holds for a folder that is known to be small, and for one in which a name was just found missing. The
        first use of a file in a large or unknown folder stays a single check, which loads nothing else.
        """
        directory = paths.parent(path)
        folder = self._folder(directory)
        first = self._times.segment(directory, top, "", NEVER_S, is_compared=False)
        is_small = parent.child_count < FULL_PAGE and (first is None or len(first.children("")) < FULL_PAGE)
        is_known = parent.persistence_state != PERSISTED or self._is_small(directory, parent, top)
        if not ages.listing_s or not ((is_small and is_known) or folder.missed_s > since_s):
            return
        if not is_small and (folder.listed_s > since_s or not self.lists_pages(directory)):
            return
        folder.listed_s = self._freshness.now_s()
        after = "" if is_small else just_before(paths.name(path))
        await self._try_page(directory, after, wanted, since_s)

    def _is_small(self, path: str, inode: Inode, top: str) -> bool:
        """Return whether a path is a directory whose last listing took less than a page."""
        if not inode.is_directory or inode.child_count >= FULL_PAGE:
            return False
        after, count = "", 0
        while not inode.direct_children_loaded and after != END:
            segment = self._times.segment(path, top, after, NEVER_S, is_compared=False)
            if segment is None or (count := count + len(segment.children(after))) >= FULL_PAGE:
                return False
            after = segment.upto
        return True

    async def _list_for_time(self, path: str, wanted: Wanted, since_s: float) -> None:
        """Confirm a small folder by its listing: that is one request instead of two, and new names change its time."""
        if self.lists_pages(path):
            await self._try_page(path, "", wanted, since_s)

    async def _try_page(self, directory: str, after: str, wanted: Wanted, since_s: float) -> None:
        try:
            await self.list_page(Area(directory, recursive=False, loads=False), after, wanted, since_s)
        except StorageFailed as error:
            if error.may_pass:
                raise  # after a refusal to list, the name itself may still be allowed

    def _folder(self, directory: str) -> _Folder:
        folder = self._folders[directory] = self._folders.get(directory, _Folder())
        return folder

    def lists_pages(self, path: str) -> bool:
        """Return whether the storage can begin a listing at any key."""
        with self._master.view() as context:
            mount = context.mounts.mount_of(path)
        with suppress(AlluxioError):  # its requests report why it cannot be opened
            return self._master.under_storages.of_mount(mount.mount_id).has_current_pages
        return False

    # --- pages of listings -----------------------------------------------------------------------------------------

    async def list_page(self, area: Area, after: str, wanted: Wanted, since_s: float) -> list[Span]:
        """Compare about one page from behind a position, by a request that began after `since_s`."""
        return await self._list(area, after, wanted, since_s, is_whole=False)

    async def load_page(self, segment: Segment, wanted: Wanted) -> None:
        """Give all entries of a kept page inodes. Raises like `ensure`."""
        load = partial(self._trees.load_page, segment, self._by_age(segment.directory, wanted))
        await self._once(segment.span, NEVER_S, load)

    async def load_listed(self, path: str, wanted: Wanted, descendants: Descendants = Descendants.NONE) -> None:
        """Load what workers and kept pages have of a path and its `descendants`. Raises like `ensure`.

        The inodes are as old as their pages, so from here on a call proceeds as if the listing had loaded them.
        """
        await self._trees.take_over(path, descendants)
        if not self._times.page_bytes:
            return
        with self._master.view() as context:
            _, top = self._freshness.ages_at(context, path, wanted)
            is_missing = subject_of(context, path).inode is None
        segment = await self._trees.load_entry(path, top, self._by_age(path, wanted)) if is_missing else None
        if segment is not None and (page := segment.span.page) is not None:
            page.use_count += 1
            if page.use_count == PAGE_USES:
                self.start(self._load_ahead(segment), "load-page")
        recursive = descendants is Descendants.ALL
        for segment in self._times.pages_below(path, top, recursive=recursive) if descendants else ():
            await self.load_listed(segment.directory, wanted)
            await self.load_page(segment, wanted)

    async def _load_ahead(self, segment: Segment) -> None:
        with suppress(AlluxioError):  # each lookup reports its own error
            if not await self._has_owners(segment):
                await self.load_page(segment, Wanted())

    async def _has_owners(self, segment: Segment) -> bool:
        """Return whether a page has objects that workers could own, in a tree where they own some."""
        page = segment.span.page
        assert page is not None
        rows = (row for folder in page.folders for row in page.rows(page.row_numbers(folder).values()))
        has_small = any(row.length_bytes <= OWNED_BYTES_MAX for row in rows)
        return has_small and await self._owners().has_any_in(segment.directory)

    # --- requests --------------------------------------------------------------------------------------------------

    def _by_age(self, path: str, wanted: Wanted) -> Wanted:
        """Return the options for a request that may be shared, and so must not change those of one caller."""
        with self._master.view() as context:
            by_age = not self._freshness.ages_at(context, path, wanted, Descendants.ALL)[0].is_interval
            keeps = by_age and self._master.is_bucket(context.mounts.mount_of(path))
        return replace(wanted, unanswered=[], is_read=False, is_revalidation=by_age, keeps_permissions=keeps)

    async def _check(self, path: str, wanted: Wanted) -> None:
        self.counts.checks += 1
        change_count = await self._check_path(path, wanted)
        self.counts.changes += change_count

    async def _list(self, area: Area, after: str, wanted: Wanted, since_s: float, *, is_whole: bool) -> list[Span]:
        async def list_now() -> list[Span]:
            self.counts.listings += 1
            return await self._compare(area, after, wanted, SyncTally(), is_whole=is_whole)

        return await self._once((area, after, is_whole), since_s, list_now, ends_with_callers=True)

    async def _compare(
        self, area: Area, after: str, wanted: Wanted, tally: SyncTally, *, is_whole: bool = False
    ) -> list[Span]:
        spans = await self._trees.compare_from(area, after, self._by_age(area.path, wanted), tally, is_whole=is_whole)
        self.counts.changes += tally.change_count
        if tally.failures:
            failed, reason = tally.failures[0]
            raise StorageFailed(f'"{failed}" cannot be compared with its under storage: {reason}')
        return spans

    async def _once(
        self, key: Hashable, since_s: float, request: Callable[[], Awaitable[T]], *, ends_with_callers: bool = False
    ) -> T:
        """Return the result of a request; one under way with the same key is shared if it began after `since_s`."""

        async def run() -> T:
            try:
                return await request()
            except StorageFailed:
                self.counts.failures += 1
                raise

        with waiting_for(Wait.STORAGE):
            flight = self._flights.get(key)
            while flight is not None and not flight.task.done() and flight.began_s <= since_s:
                await asyncio.wait((flight.task,))
                flight = self._flights.get(key)
            if flight is None or flight.task.done():
                flight = self._flights[key] = _Flight(self._freshness.now_s(), self.start(run(), "revalidation"))
                flight.task.add_done_callback(partial(self._landed, key))
            else:
                self.counts.shared += 1
            flight.caller_count += 1
            try:
                await asyncio.wait((flight.task,))
            finally:
                flight.caller_count -= 1
                if ends_with_callers and not flight.caller_count and flight.task.cancel():
                    flight.began_s = NEVER_S  # a later caller waits for its end, and asks again
        if flight.task.cancelled():
            raise self._master.not_serving()
        result: T = flight.task.result()
        return result

    def _landed(self, key: Hashable, task: asyncio.Task[Any]) -> None:
        if key in self._flights and self._flights[key].task is task:
            del self._flights[key]

    def start(self, work: Any, name: str) -> asyncio.Task[Any]:
        """Run work in a task that outlives its caller, and ends with the leadership."""
        return self._master.syncs.start(work, name)

    # --- listings in the background --------------------------------------------------------------------------------

    def _found_by_name(self, path: str, top: str, ages: Ages) -> None:
        """Count a lookup if it has loaded its path, unless a page is under way, which probably has it."""
        # Under a short age, most statuses of a page would expire before they are used.
        if not ages.may_reuse or ages.is_interval or paths.parent(path) in self._sweeps:
            return
        if (inode := self._master.inode_at(path)) is not None and self.lists_pages(path):
            self._spend(self.busy.found(path, self._freshness.now_s(), is_directory=inode.is_directory), top)

    def busy_tree_count(self) -> int:
        """Return how many trees are listed ahead of time."""
        now_s = self._master.clock.monotonic_s()
        return sum(not tree.is_idle(now_s) for tree in self.busy.trees.values())

    def _use(self, path: str, top: str, ages: Ages, now_s: float, confirmed_s: float) -> Tree | None:
        """Count the use of a known path; return its busy tree, whose listing is started if it is due."""
        if ages.is_interval or not 0 < ages.known_s < math.inf:
            return None
        tree = self.busy.used(path, top, now_s, ages.known_s, confirmed_s)
        if tree is not None and now_s >= tree.due_s:
            self._spend(tree, top)
        return tree

    def _spend(self, account: Account, top: str) -> None:
        if (
            account.path not in self._sweeps
            and account.next_page() is not None
            and self._freshness.is_uniform(account.path)
        ):
            self._sweeps[account.path] = asyncio.Event()
            self.start(self._sweep(account, top, self._sweeps), "list-ahead")

    async def _sweep(self, account: Account, top: str, sweeps: dict[str, asyncio.Event]) -> None:
        """List pages as long as there is credit; of a busy tree, those that are about to expire."""
        path, tree = account.path, account if isinstance(account, Tree) else None
        area, began_s = (
            Area(path, recursive=tree is not None or account.balance > 0, loads=False),
            self._freshness.now_s(),
        )
        try:
            while (after := account.next_page()) is not None and (tree is None or self.busy.trees.get(path) is tree):
                if tree is not None:
                    # Pages that expire during this pass are left to the next, so that it ends.
                    since_s = self._times.since_s(path, Descendants.NONE, began_s - tree.round_s)
                    young = self._times.confirmed_upto(path, top, after, since_s, recursive=True, is_loaded=False)
                    young = self._freshness.inheritance.confirmed_upto(path, top, young, since_s)
                    after = END if tree.has_gaps and young != after else young
                if after == END or await self._list_ahead(account, area, after) == END:
                    if tree is not None:
                        tree.completed(self._freshness.now_s())
                    return
                sweeps[path].set()
                sweeps[path] = asyncio.Event()
        except AlluxioError as error:
            account.pay(END, 0, 0, is_useful=False)
            if tree is not None:
                self.busy.end(tree)  # its files are checked one by one again
            self.counts.failures += not isinstance(error, NotLeader)
            log.debug("%s was not listed ahead of time: %s", path, error)
        finally:
            sweeps.pop(path).set()

    async def _list_ahead(self, account: Account, area: Area, after: str) -> str:
        """List a page and pay for it; return its last position."""
        tally, began_s = SyncTally(), self._freshness.now_s()
        if self._master.inode_at(area.path) is None:  # workers own all that was read in it
            await self.ensure(area.path, Wanted(), Descendants.NONE)
        spans = await self._compare(area, after, Wanted(), tally)
        upto, pause_s = spans[-1].upto, 0.0
        request_count = 1 if self.lists_pages(area.path) else 1 + tally.directory_count
        self.counts.ahead_pages += request_count
        known_count = tally.file_count + tally.directory_count - tally.new_count - tally.relisted_count
        known_count += tally.owned_count
        # Lookups that find names which no page has follow another program's writes, and a listing cannot keep up.
        is_useful = tally.new_count > 0
        if isinstance(account, Tree):
            if max(account.listing_s, account.last_listing_s) > SWEEP_WAIT_S:
                waited_s = sum(span.waited_s for span in spans)  # calls have that time, too
                pause_s = max(0.0, self._master.spare_time.spend(began_s + waited_s) - waited_s)
            self.busy.listed(account, self._freshness.now_s() - began_s + pause_s, self._freshness.now_s())
            is_useful = upto == END or known_count >= USES_PER_REQUEST
            self._charge(area.path, requests=request_count)
        account.pay(upto, known_count, tally.new_count, is_useful=is_useful, request_count=request_count)
        if pause_s:
            await asyncio.sleep(pause_s)
        return upto

    async def _wait_for_sweep(self, tree: Tree, path: str, top: str, since_s: float) -> None:
        with suppress(TimeoutError), waiting_for(Wait.STORAGE):
            async with asyncio.timeout(SWEEP_WAIT_S - max(tree.listing_s, tree.last_listing_s)):
                while tree.path in self._sweeps and self._times.confirmed_s(path, top) <= since_s:
                    await self._sweeps[tree.path].wait()


def _is_own(inode: Inode) -> bool:
    """Return whether the storage does not have a path yet, so that the cluster's version counts."""
    return inode.persistence_state != PERSISTED or (not inode.is_directory and is_under_way(inode))
