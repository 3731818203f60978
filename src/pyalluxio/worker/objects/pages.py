"""Answers lookups from pages of the leader's listings, so that many names cost one call and at most one request.

Rule 1: a page counts for a name only under a lease that `precedes` it. Any later change was then claimed.
Rule 2: a worker says that a name is missing only with such a page, which also has the names of all inodes.
Rule 3: lookups pay for pages. The first in a folder may take one that the leader has anyway; a listing costs
        PRICE_MIN, and twice as many each time that the last page has answered too few.
Rule 4: an open asks the bucket for a missing name, until PROBES_MAX of them were missing within the age of listings.
        Each worker counts its share of these, so that more hosts send no more requests. Other lookups do not count:
        a prefetcher that guesses deleted files would hide a new one from a program.
Rule 5: under `immutable` the leader lists only for users, since its page would hide all later objects. There the worker
        lists by itself, at the same price. It keeps no such page, but only confirms its void rows with it.
Rule 6: the leader answers for a folder that it has found missing, since a GET there would only repeat its own request.
        So after a miss, the next new folder asks for a page before its first GET.
Rule 7: this worker's own change of a name ends the pages of its folder that are on their way. A write ends the kept
        ones, too, and a deletion takes its name out of them.
"""

from __future__ import annotations

import asyncio
import math
from contextlib import suppress

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.errors import AlluxioError
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs.key_order import END, just_before
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.lease_calls import GET_PAGE
from pyalluxio.worker.leases.folder_leases import FolderLease
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.objects import versions
from pyalluxio.worker.objects.page import Page
from pyalluxio.worker.objects.questions import TIMEOUT_S, Questions
from pyalluxio.worker.objects.wishes import Version
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts

PRICE_MIN = 4
PRICE_MAX = 4096
USES_MIN = 8
PROBES_MAX = 32
PROBES_MIN = 8  # for a worker; a few names may well have the same one
KEPT_S = 60.0
FOLDERS_MAX = 10_000
PAGES_PER_FOLDER_MAX = 256
NAMES_MAX = 200_000


class _Folder(Struct):
    """credit  lookups that no page has answered since the last call; `use_count` are the others"""

    ends_s: float
    pages: list[Page] = field(default_factory=list)
    price: int = 0
    credit: int = 0
    use_count: int = 0
    calling: asyncio.Event | None = None
    has_had_misses: bool = False
    probed: set[str] = field(default_factory=set)
    probed_s: float = -math.inf
    missing_until_s: float = -math.inf  # by rule 6
    has_listed_start: bool = False  # by rule 5


class Pages:
    """Those of one worker."""

    def __init__(self, renewals: Renewals, questions: Questions, mounts: UfsMounts) -> None:
        self._mounts = mounts
        self._renewals = renewals
        self._catalog = renewals.catalog
        self._questions = questions
        self._folders: BoundedMap[str, _Folder] = BoundedMap(FOLDERS_MAX, lambda _, folder: self._keep(folder, []))
        self.listed_meanwhile: dict[str, list[Version | None]] = {}  # for each path with a request under way
        self._changed: BoundedMap[str, int] = BoundedMap(FOLDERS_MAX)  # the stamp of this worker's last change there
        self._listing: dict[str, asyncio.Future[pb.Page | None]] = {}  # for changes, by folder
        self._name_count = 0
        self._miss_credit = 0  # so many new folders ask for a page first

    def kept(self, lease: FolderLease, path: str) -> Page | None:
        """Return a page that is young enough for what it says about a path."""
        if not self._folders or (folder := self._folders.get(paths.parent(path))) is None:
            return None
        name = paths.name(path)
        now_s = self._catalog.now_s()
        for page in reversed(folder.pages) if now_s < folder.ends_s else ():
            if lease.precedes(page.stamp) and page.reaches(name) and page.has_slot_of(path):
                age_s = lease.listing_age_s if page.lacks(name) else lease.form.age_s
                folder.use_count += 1
                return page if now_s < page.confirmed_s + age_s else None
        return None

    def has_had_misses(self, path: str) -> bool:
        """Return whether names were missing in the folder of a path, or just now in another one if that is new."""
        folder = self._folders.get(paths.parent(path)) if self._folders else None
        if folder is None:
            return self._miss_credit > 0
        return folder.has_had_misses and self._catalog.now_s() < folder.ends_s

    def is_folder_missing(self, path: str) -> bool:
        folder = self._folders.get(paths.parent(path)) if self._folders else None
        return folder is not None and self._catalog.now_s() < folder.missing_until_s

    async def get(self, lease: FolderLease, path: str) -> None:
        """Count a lookup that no page has answered, and ask for one if that is due."""
        folder = self._folder(path)
        folder.credit += 1
        while folder.calling is not None:
            await folder.calling.wait()
        has_paid = folder.credit >= folder.price or folder.use_count >= USES_MIN
        if not has_paid or self.kept(lease, path) is not None:
            return
        request = pb.PageRequest(holder=self._renewals.last.holder, path=path)
        request.mayList = bool(folder.price and lease.listing_age_s)
        is_useful = folder.use_count >= USES_MIN or not folder.price
        folder.price = PRICE_MIN if is_useful else min(PRICE_MAX, 2 * folder.price)
        folder.credit = 0 if request.mayList else folder.credit
        folder.use_count = 0
        folder.calling = asyncio.Event()
        self._miss_credit = max(0, self._miss_credit - 1)
        try:
            stamp = self._catalog.leases.next_stamp()
            asked_s = self._catalog.now_s()
            reply = await self._questions.call(GET_PAGE, request)
            if reply is not None and reply.HasField("listing") and self._renewals.last.holder:
                self._add(folder, Page(reply, min(asked_s + reply.listing.askedS, self._catalog.now_s()), stamp))
            elif reply is not None and reply.isFolderMissing:
                folder.missing_until_s = asked_s + min(lease.listing_age_s, KEPT_S)
                self._earn_credit()
            elif request.mayList and lease.listing_age_s == math.inf and self._catalog.get(path) is not None:
                await self._list_own(folder, lease, path)
        finally:
            folder.calling.set()
            folder.calling = None

    async def have_listed(self, path: str) -> None:
        """Have the leader list the folder of a path that is about to be written. All writers there share the call."""
        directory = paths.parent(path)
        if (listing := self._listing.get(directory)) is None:
            request = pb.PageRequest(holder=self._renewals.last.holder, path=path, mayList=True)
            listing = self._listing[directory] = quiet_task(self._questions.call(GET_PAGE, request))
            listing.add_done_callback(lambda _: self._listing.pop(directory))
        await shield(listing)

    def note_change(self, path: str, *, is_deletion: bool) -> None:
        """Apply rule 7, once the leader has heard of a change."""
        directory = paths.parent(path)
        if not is_deletion:
            self.drop(directory)
        elif (folder := self._folders.get(directory)) is not None:
            for page in folder.pages:
                page.forget(paths.name(path))
        self._changed[directory] = self._catalog.leases.next_stamp()

    def _add(self, folder: _Folder, page: Page) -> None:
        if page.stamp < self._changed.get(page.folder, 0):
            return
        if self._folders.get(page.folder) is folder:
            others = [each for each in folder.pages if each.upto <= page.after or each.after >= page.upto]
            self._keep(folder, [*others, page][-PAGES_PER_FOLDER_MAX:])
            self._folders.evict_while(lambda _: self._name_count > NAMES_MAX)
        self._confirm(folder, page.folder, page.versions, page.stamp, page.confirmed_s)

    async def _list_own(self, folder: _Folder, lease: FolderLease, path: str) -> None:
        """Apply rule 5. Most folders have no second page, so the first listing begins at the start."""
        directory = paths.parent(path)
        after = just_before(paths.name(path)) if folder.has_listed_start else ""
        stamp = self._catalog.leases.next_stamp()
        asked_s = self._catalog.now_s()
        folder.has_listed_start = True
        with suppress(AlluxioError, TimeoutError):  # the reader's own request reports the cause
            async with asyncio.timeout(TIMEOUT_S):
                found = await versions.list_objects(self._mounts, lease.form, directory, after)
            if self._renewals.last.holder:
                self._confirm(folder, directory, found, stamp, asked_s)

    def _confirm(self, folder: _Folder, directory: str, found: dict[str, Version], stamp: int, asked_s: float) -> None:
        """Make the void rows valid that a listing shows unchanged. stamp  from before its request"""
        catalog = self._catalog
        after = just_before(min(found, default=""))
        upto = max(found, default="")
        for path, row in catalog.rows(directory, after, upto, recursive=False, count_max=2000):
            version = found.get(paths.name(path))
            if version and catalog.is_void(path, row) and versions.is_unchanged(row, version):
                lease = catalog.leases.covering(path)
                if lease is not None and lease.precedes(stamp) and path not in catalog.leases.requests:
                    versions.record(catalog, lease, path, version, asked_s)
                    folder.use_count += 1

    def must_probe(self, lease: FolderLease, path: str) -> bool:
        folder = self._folder(path)
        are_recent = self._catalog.now_s() < folder.probed_s + lease.listing_age_s
        return lease.opens_ask and not (are_recent and len(folder.probed) >= _probes_max(lease))

    def note_missing(self, lease: FolderLease, path: str, *, is_open: bool) -> None:
        folder = self._folder(path)
        now_s = self._catalog.now_s()
        if not folder.has_had_misses:  # further ones say nothing about other folders
            self._earn_credit()
        folder.has_had_misses = True
        if not is_open:
            return
        if now_s >= folder.probed_s + lease.listing_age_s:
            folder.probed = set()
            folder.probed_s = now_s
        if len(folder.probed) < _probes_max(lease):
            folder.probed.add(path)
            if len(folder.probed) == _probes_max(lease):  # a writer that looks before it creates is not probing
                folder.probed = set(filter(self._catalog.leases.covering, folder.probed))

    def _earn_credit(self) -> None:
        self._miss_credit = min(PROBES_MAX, self._miss_credit + 2)

    def note_shown(self, page: Page, *, recursive: bool) -> None:
        """Note a page that the leader is about to show. It ends older ones, and may overtake requests."""
        self.drop(page.folder, page.after, page.upto, recursive=recursive)
        for path, listed in self.listed_meanwhile.items():
            if (name := page.position_of(path, recursive=recursive)) is not None:
                listed.append(page.versions.get(name))

    def drop(self, top: str, after: str = "", upto: str = END, *, recursive: bool = False) -> None:
        """Drop the pages in a range of which something newer is known."""
        below = [path for path in self._folders if paths.is_below(path, top)] if recursive else []
        for path in [top] * (top in self._folders) + below:
            folder = self._folders[path]
            at = "" if path == top else paths.relative(path, top) + "/"
            self._keep(folder, [page for page in folder.pages if at + page.upto <= after or at + page.after >= upto])

    def _keep(self, folder: _Folder, pages: list[Page]) -> None:
        self._name_count += sum(page.name_count for page in pages) - sum(page.name_count for page in folder.pages)
        folder.pages = pages

    def _folder(self, path: str) -> _Folder:
        now_s = self._catalog.now_s()
        self._folders.evict_while(lambda folder: now_s >= folder.ends_s)
        if (folder := self._folders.get(directory := paths.parent(path))) is None:
            folder = self._folders[directory] = _Folder(now_s + KEPT_S)
        return folder


def _probes_max(lease: FolderLease) -> int:
    return max(PROBES_MIN, math.ceil(PROBES_MAX * lease.share))
