"""Supplies a listing with pages of the under storages, as far as its reader gets; see `ops.list_children`.

A page comes from `sync_times` if it is young enough, and else from the storage. A listing that shows ids loads the
pages that it reads into the namespace; the others leave them in memory. Only the reader asks for pages, so the work
ends with it.

A storage that cannot begin a listing at a key has no pages to keep, so what it lists is always loaded. If its answers
never expire, each directory is loaded as a whole when the reader enters it.

If a storage fails, the listing continues with pages of any age, or with a directory whose names were all loaded once.
In a tree that was loaded, the workers may know all names (`leases/loaded_trees.py`). Otherwise it waits for the storage
and then fails: a part that was never listed must not look empty.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import AlluxioError, DiskFull, FailedPrecondition, FileDoesNotExist, InvalidPath
from pyalluxio.master.namespace.freshness.max_ages import IMMUTABLE, Ages
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import NEVER_S, Segment, Span, SyncTimes, segment_of
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import Loading, StorageFailed, Wanted, found_status
from pyalluxio.master.namespace.sync.owners import CollectedPages
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops import load_metadata, sync_tree
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.list_children import Children, Folder, Stretch, Unlisted
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.ops.sync_tree import Area
from pyalluxio.master.ops.ufs_steps import StalePlan
from pyalluxio.master.state.inode import STAND_IN_ID, Inode
from pyalluxio.master.state.inode_tree import children, inode_at, lookup
from pyalluxio.master.state.loaded import has_forgotten
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.ufs.interface import PAGE_ENTRIES
from pyalluxio.ufs.key_order import END, just_before
from pyalluxio.ufs.objects.object_store import ObjectUfs

# Pages of a directory that count for the number of its children. A listing that reports it reads so far ahead.
COUNTED_PAGES = 10
OWN_PAGES_MAX = 32
ATTEMPTS_MAX = 5  # for the same page
_HIDING_DEPTH_MAX = 16  # of objects that hide the directory in which a listing resumes; each test walks the path
_COUNTED_PER_PATH = 20  # names that take as long to count as one takes to list


class _Tree(Struct):
    """The part of a listing that is in one mount.

    path       the directory that the storage is asked for
    top        its mount point
    only_new   known paths are not compared, since their answers never expire
    is_forced  the caller wants the storage to be asked nevertheless
    oldest_s   pages must be younger; decided where the reader begins
    is_synced  a sync interval has just compared all of it
    directory  the status of any directory in a bucket, once it was needed
    collected  the pages of the loaded tree that the listing has reached, after it `has_failed`
    """

    path: str
    top: str
    mount_id: int
    ages: Ages
    has_pages: bool
    only_new: bool
    is_forced: bool
    oldest_s: float | None = None
    is_synced: bool = False
    has_failed: bool = False
    directory: FoundStatus | None = None
    collected: CollectedPages | None = None


class Listing(Children):
    """The directories of one call.

    with_ids   every entry gets an inode
    counts     the caller shows the number of children of the directories that it enters
    is_forced  the storage is asked for new names even where answers never expire
    skips_forgotten  under the load type NEVER, which otherwise lists the folders that have forgotten children,
                     and loads the objects of workers
    """

    def __init__(
        self,
        master: FileSystemMaster,
        metadata: Metadata,
        path: str,
        wanted: Wanted,
        *,
        recursive: bool,
        with_ids: bool,
        counts: bool = True,
        is_forced: bool = False,
        skips_forgotten: bool = False,
    ) -> None:
        self._master = master
        self._metadata = metadata
        self._times, self._revalidation = metadata.times, metadata.revalidation
        self._path = path
        self.wanted = wanted
        self._recursive = recursive
        self._descendants = Descendants.ALL if recursive else Descendants.ONE
        self._with_ids = with_ids
        self._counts = counts
        self._skips_forgotten = skips_forgotten
        self._is_forced = is_forced or wanted.loading is Loading.ALWAYS
        self._began_s = self._master.freshness.now_s()
        self._trees: dict[str, _Tree] = {}
        # The last pages that were requested for this call. With them it proceeds even if the cache keeps none.
        self._own: deque[tuple[str, Span]] = deque(maxlen=OWN_PAGES_MAX)
        self._attempts: Counter[tuple[str, str]] = Counter()
        self._loaded: set[str] = set()  # the open directories that were loaded as a whole

    async def begin(self, *, is_whole: bool = False) -> None:
        """Look up the listed path. Raises StorageFailed; FileDoesNotExist; InvalidPath.

        is_whole  the call asks for all of it, and so a sync interval compares as in Alluxio 2.9
        """
        metadata, path, wanted = self._metadata, self._path, self.wanted
        with self._master.view() as context:
            tree = self._tree_of(context, path, context.mounts.mount_of(path))
        if wanted.loading is Loading.NEVER and not self._skips_forgotten:
            await metadata.take_over(path, self._descendants)
        if tree.ages.is_interval and not tree.only_new:
            await metadata.owners().take_over_around(path)  # if the folder has vanished, so have its objects
        if is_whole and tree.ages.is_interval and not tree.only_new:
            was_synced = await metadata.access(path, wanted, Descendants.NONE if tree.has_pages else self._descendants)
            if not tree.has_pages:
                tree.only_new, tree.is_synced = True, was_synced
        if not tree.is_synced:
            await self._look_up(tree)
        if not tree.only_new and self._master.inode_at(path) is None:
            self._note_absence(tree)

    def _note_absence(self, tree: _Tree) -> None:
        """The endpoint shows a missing folder as an empty one, which is as old as the answer that it is missing."""
        with self._master.view() as context, suppress(InvalidPath):  # the listing reports that
            found = lookup(context.tx, tree.path)
            first_missing = found.path_of(len(found.inodes))
            if all(self._times.confirmed_s(each, tree.top) < self._began_s for each in (first_missing, tree.path)):
                self._metadata.missed.note_absent(tree.path, self._master.freshness.now_s())

    async def _look_up(self, tree: _Tree) -> None:
        """Make the status of a listed path young enough, unless it is a directory: its listing confirms that."""
        metadata, path, wanted = self._metadata, tree.path, self.wanted
        await self._revalidation.load_listed(path, wanted)
        if not tree.only_new:
            try:
                await self._revalidation.directory(path, tree.top, wanted, tree.ages, self._began_s)
                return
            except AlluxioError as error:
                metadata.path_sync.bear(error, path, wanted, Descendants.NONE)
        with self._master.view() as context:
            is_missing = lookup(context.tx, path).inode is None
        if is_missing and (wanted.loading is not Loading.NEVER or metadata.absences.may_be_forgotten(path)):
            await metadata.load_missing(path, wanted, even_if_absent=wanted.loading is Loading.ALWAYS)

    def _tree_of(self, context: ReadContext, directory: str, mount: MountInfo) -> _Tree:
        # Outside the listed path is a directory that was renamed while it was being read.
        path = max(self._path, mount.path, key=len) if paths.has_prefix(directory, self._path) else directory
        tree = self._trees.get(path)
        if tree is None or tree.mount_id != mount.mount_id:
            ages, top = self._master.freshness.ages_at(context, path, self.wanted, self._descendants)
            only_new = ages is IMMUTABLE and not self._master.freshness.is_due(
                context, path, self.wanted, self._descendants
            )
            has_pages = self._revalidation.lists_pages(path)
            is_forced = self._is_forced and ages.is_interval
            tree = self._trees[path] = _Tree(path, top, mount.mount_id, ages, has_pages, only_new, is_forced)
        elif tree.has_pages and not (ufs := self._master.under_storages.of_mount(mount.mount_id)).has_current_pages:
            if ufs.has_broken_order:
                raise FailedPrecondition(
                    f'The listing of "{self._path}" may lack names: its under storage has stopped listing in the order '
                    "of keys. List it again, which no longer depends on the order."
                )
            tree.has_pages = False
        return tree

    # --- what the walks read ---------------------------------------------------------------------------------------

    def stretch(self, context: ReadContext, folder: Folder, after: str) -> Stretch:
        tree = self._tree_of(context, folder.path, folder.mount)
        # The content of a child says nothing about its siblings.
        behind = after + END if self._recursive and after.endswith("/") else after
        segment = self._segment(context, tree, folder, behind, loads=self._with_ids)
        while segment is not None and segment.upto == after:
            segment = self._segment(context, tree, folder, segment.end, loads=self._with_ids)
        if segment is None:
            return Stretch()
        page = segment.span.page
        if page is None:
            return Stretch(segment.upto)
        stand_ins = load_metadata.StandIns(context, folder.inode, folder.mount, page.listed_ms)

        def stand_in(position: str) -> Inode | None:
            status = self._times.shown(segment, folder.path, tree.top, position)
            if status is None and self._times.has_entry(segment, folder.path, position):
                # The object or directory that hides it may be in another page, which must be young enough, too.
                self._stretch_at(context, folder, position[:-1] if position.endswith("/") else f"{position}/")
            if status is not None and self._with_ids:
                raise Unlisted(partial(self._load, segment))
            return None if status is None else stand_ins.of(status)

        def existing() -> Sequence[str]:
            return () if self._with_ids else self._times.existing(segment, folder.path, after)

        return Stretch(segment.upto, segment.children(after), stand_in, page, segment.folder, existing)

    def look_ahead(self, context: ReadContext, folder: Folder, after: str, position: str) -> None:
        tree = self._tree_of(context, folder.path, folder.mount)
        if self._known(context, tree, folder, just_before(position)) is None:
            self._read_ahead(context, tree, folder, after, position, COUNTED_PAGES if self._recursive else 1)

    def _read_ahead(
        self, context: ReadContext, tree: _Tree, folder: Folder, after: str, upto: str, page_count: int
    ) -> None:
        for _ in range(page_count):
            # The first page of a folder is about to be read; the others may never be.
            segment = self._segment(context, tree, folder, after, loads=self._with_ids and not after)
            if segment is None or segment.upto >= upto:
                return
            after = segment.end if self._recursive else segment.upto

    def assumed(self, context: ReadContext, folder: Folder, name: str) -> Inode | None:
        tree = self._tree_of(context, folder.path, folder.mount)
        if not tree.has_pages:
            self._at(context, folder, f"{name}/")  # loads it if it exists
            return None
        if self._is_complete(tree, folder) or sync_tree.is_reserved(name) or load_metadata.problem_of_name(name):
            return None
        is_shallow = folder.path.count("/") < _HIDING_DEPTH_MAX
        listed = self._times.entry(paths.join(folder.path, name), tree.top) if is_shallow else None
        was_file = listed is not None and listed.status is not None and not listed.status.is_directory
        if was_file and self._at(context, folder, name) is not None:
            return None
        if tree.directory is None:
            raise Unlisted(partial(self._describe_directories, tree))
        stand_ins = load_metadata.StandIns(context, folder.inode, folder.mount, context.now_ms)
        return stand_ins.of(replace(tree.directory, name=name))

    def counted(self, context: ReadContext, folder: Folder, budget: StepBudget, *, is_entered: bool) -> Inode:
        if not is_entered:
            return counted(self._times, context, folder, budget)
        tree = self._tree_of(context, folder.path, folder.mount)
        budget.charge(folder.path)  # finding its pages walks its path
        self._read_ahead(context, tree, folder, "", END, COUNTED_PAGES if self._counts else 1)
        inode = counted(self._times, context, folder, budget)
        if inode.child_count or not tree.has_pages:
            return inode
        # The cache may have kept no page, and the S3 endpoint takes a directory without children for an object.
        segment = self._known(context, tree, folder, "")
        positions = [] if segment is None else self._times.existing(segment, folder.path, "")
        return replace(inode, child_count=len(positions)) if positions else inode

    def _is_complete(self, tree: _Tree, folder: Folder) -> bool:
        """Return whether the namespace alone answers for a folder."""
        if not tree.only_new:
            return False
        if self.wanted.loading is Loading.NEVER and (
            self._skips_forgotten or not (has_forgotten(folder.inode) or folder.inode.id == STAND_IN_ID)
        ):
            return True
        is_loaded = folder.inode.direct_children_loaded and not tree.is_forced
        return is_loaded or tree.is_synced or folder.path in self._loaded

    def _segment(self, context: ReadContext, tree: _Tree, folder: Folder, after: str, *, loads: bool) -> Segment | None:
        """Return the page behind a position in a folder; None if the namespace alone answers. Raises Unlisted."""
        if self._is_complete(tree, folder):
            return None
        if tree.only_new and not tree.has_pages:
            raise Unlisted(partial(self._load_directory, tree, folder.path))
        if (segment := self._known(context, tree, folder, after)) is not None:
            return segment
        if tree.has_failed and self._metadata.absences.knows_all_names(context, folder.path):
            return None
        raise Unlisted(partial(self._fetch, tree, folder.path, after, loads=loads))

    def _known(self, context: ReadContext, tree: _Tree, folder: Folder, after: str) -> Segment | None:
        """Return the page behind a position in a folder, if there is one that this call may use."""
        prefix = _prefix(tree.path, folder.path)
        if tree.oldest_s is None:
            tree.oldest_s = self._began_s
            if not tree.is_forced:
                inode = inode_at(context.tx, tree.path) or folder.inode
                tree.oldest_s = self._master.freshness.listing_since_s(
                    tree.path, inode, prefix + after, tree.ages, self._began_s, recursive=self._recursive
                )
        since_s = self._times.since_s(folder.path, Descendants.ONE, NEVER_S if tree.has_failed else tree.oldest_s)
        is_compared = not (tree.only_new or tree.has_failed)
        for times in (self._times, tree.collected.times) if tree.collected else (self._times,):
            segment = times.segment(
                folder.path, tree.top, after, since_s, is_compared=is_compared, skips_content=not self._recursive
            )
            if segment is not None:
                if segment.span.asked_s < self._began_s:
                    self._metadata.missed.note_reuse(folder.path, self._master.freshness.now_s())
                return segment
        for path, span in reversed(self._own):
            if path == tree.path and span.after <= prefix + after < span.upto and self._times.is_usable(span):
                return segment_of(path, span, prefix, recursive=self._recursive)
        return None

    # --- requests --------------------------------------------------------------------------------------------------

    async def _fetch(self, tree: _Tree, folder: str, after: str, *, loads: bool) -> None:
        self._count_attempt(tree.path, after := _prefix(tree.path, folder) + after)
        if not self._is_directory(tree.path):
            with suppress(FileDoesNotExist, InvalidPath):
                await self._look_up(tree)
        area = Area(tree.path, self._recursive, tree.only_new, loads)
        assert tree.oldest_s is not None
        fetch = partial(self._revalidation.list_page, area, after, self.wanted, tree.oldest_s)
        health = self._master.under_storages.health(tree.mount_id)

        async def fetch_or_collect() -> list[Span]:
            try:
                return await fetch()
            except StorageFailed as error:
                pages = await self._metadata.owners().loaded.pages_at(folder, error)
                if pages is None or pages is tree.collected:
                    raise
                tree.collected, tree.directory = pages, tree.directory or pages.directory
                return []

        try:
            spans = await (health.insist(fetch_or_collect, now_s()) if tree.has_failed else fetch())
        except (StorageFailed, DiskFull) as error:
            if tree.has_failed:
                raise
            self._metadata.path_sync.bear(error, tree.path, self.wanted, Descendants.NONE)
            tree.has_failed = True
        else:
            self._own.extend((tree.path, span) for span in spans)

    async def _load(self, segment: Segment) -> None:
        self._count_attempt(segment.directory, segment.span.after)
        await self._revalidation.load_page(segment, self.wanted)

    async def _load_directory(self, tree: _Tree, path: str) -> None:
        await self._metadata.loader.load_children(path, self.wanted, recursive=False, always=tree.is_forced)
        self._loaded = {above for above in self._loaded if paths.is_below(path, above)} | {path}

    async def _describe_directories(self, tree: _Tree) -> None:
        ufs = self._master.under_storages.of_mount(tree.mount_id)
        assert isinstance(ufs, ObjectUfs)
        tree.directory = found_status(ufs, await ufs.status_of_directory("/"), "")

    def _is_directory(self, path: str) -> bool:
        inode = self._master.inode_at(path)
        return inode is not None and inode.is_directory

    def _count_attempt(self, path: str, after: str) -> None:
        if len(self._attempts) >= PAGE_ENTRIES:
            self._attempts.clear()
        self._attempts[path, after] += 1
        if self._attempts[path, after] > ATTEMPTS_MAX:
            raise StalePlan.at(path)


def counted(times: SyncTimes, context: ReadContext, folder: Folder, budget: StepBudget) -> Inode:
    """Return the inode of a folder, counting the children in its first cached pages, too."""
    inode, path = folder.inode, folder.path
    if inode.direct_children_loaded or not times.page_bytes or inode.child_count >= COUNTED_PAGES * PAGE_ENTRIES:
        return inode
    top, after = folder.mount.path, ""
    names: set[str] = set()
    for _ in range(COUNTED_PAGES):
        if after == END or (segment := times.segment(path, top, after, NEVER_S, is_compared=False)) is None:
            break
        if (page := segment.span.page) is not None:
            objects, others = page.split(segment.folder, times.existing(segment, path, after))
            names.update(objects, [at.removesuffix("/") for at in others])
        after = segment.upto
    if not names:
        return inode
    if inode.child_count:
        names.update(name for name, _ in children(context.tx, inode.id))
    budget.left -= len(names) // _COUNTED_PER_PATH
    return replace(inode, child_count=len(names))


def _prefix(top: str, directory: str) -> str:
    """Return the position of a directory at or below another."""
    return "" if directory == top else f"{paths.relative(directory, top)}/"
