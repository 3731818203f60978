"""Finds the files of a load, and leaves the small objects of buckets without inodes.

An inode takes the leader thirty times as long as all else that it does for a loaded file. So a bucket is read like a
recursive listing without ids, whose pages it shares. Only the objects that no worker can own get inodes on the way.
Other storages, and trees under a pin, a sync interval or a very short age, are loaded directory by directory.

At its end, the walk stores a checksum of all names, so that an outage leaves the tree listable (`state/name_sums.py`).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from functools import partial

from pyalluxio import path as paths
from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.errors import AlluxioError, NotLeader
from pyalluxio.master.jobs import cursor as cursors
from pyalluxio.master.jobs.cursor import Cursor, Page
from pyalluxio.master.jobs.file_parts import ListedObject
from pyalluxio.master.jobs.walk import LIST_RETRIES, Step, Walk, leads_again
from pyalluxio.master.namespace.calls.listings import Listing
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.owners import LoadedNames
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.list_children import NAMESPACE, Children, Folder, Unlisted
from pyalluxio.master.state.inode import STAND_IN_ID, Inode
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.master.state.name_sums import is_summed, sum_of
from pyalluxio.runtime.bounded_map import BoundedMap

log = logging.getLogger(__name__)

EMPTY_FOLDERS_MAX = 10_000
INODES_AT_ONCE = 16  # they share their commits
TRIED_MAX = 10_000  # more than the objects of one step


async def give_inodes(master: FileSystemMaster, metadata: Metadata, paths: Sequence[str]) -> list[str]:
    """Load some listed objects, but not their neighbours; return for each why that has failed, or "".

    Raises:   NotLeader: another master continues.
    """

    async def load(path: str) -> str:
        while True:
            try:
                await metadata.take_over(path, Descendants.NONE)
                if master.inode_at(path) is None:
                    with master.view() as context:
                        top = context.mounts.mount_of(path).path
                    await metadata.load_entry(path, top, Wanted())
                if master.inode_at(path) is None:  # its page is no longer kept
                    await metadata.load_missing(path, Wanted(), even_if_absent=True)
                return ""
            except NotLeader:
                await leads_again(master)
            except AlluxioError as error:
                return str(error)

    return await in_parallel([partial(load, path) for path in paths], INODES_AT_ONCE)


def _may_stay_owned(master: FileSystemMaster, context: ReadContext, tree: str) -> bool:
    ages, _ = master.freshness.ages_at(context, tree, Wanted(), Descendants.ALL)
    is_pinned = (inode := inode_at(context.tx, tree)) is not None and inode.pinned
    return not is_pinned and ages.allow_folder_leases


async def take_over_for_scrub(master: FileSystemMaster, metadata: Metadata, top: str, *, has_groups: bool) -> None:
    """Give inodes now to the owned objects that a load would take over later, so that its scrub finds them.

    has_groups  the load leaves objects to their workers where it can
    """
    while True:
        try:
            with master.view() as context:
                trees = [top, *(mount.path for mount in context.mounts.below(top))]
                trees = [tree for tree in trees if not (has_groups and _may_stay_owned(master, context, tree))]
            for tree in filter(metadata.revalidation.lists_pages, trees):
                await metadata.take_over(tree, Descendants.ALL)
            return
        except NotLeader:
            await leads_again(master)


class BucketWalk:
    """One walk through the path of a load.

    length_max  of the objects that workers can own; None if the walk only counts, and so needs no inodes
    """

    def __init__(
        self, master: FileSystemMaster, metadata: Metadata, walk: Walk, top: str, length_max: int | None
    ) -> None:
        self._master = master
        self._metadata = metadata
        self._walk = walk
        self._top = top
        self._length_max = length_max
        self._sources: dict[str, Children] = {}  # by tree: the path of the load, and each mount point below it
        self._given_up: set[str] = set()  # trees that cannot be listed
        self._tried: BoundedMap[str, None] = BoundedMap(TRIED_MAX)
        self._failure_count = 0  # in a row
        self._page = Page([])
        self._names: dict[str, LoadedNames] | None = None  # by tree; None unless the walk has seen all names so far
        self._empty: set[str] = set()  # folders without inodes in which it has found nothing

    async def steps(self, cursor: Cursor, has_copy: Callable[[int], bool]) -> AsyncGenerator[Step, None]:
        """Yield all files from a cursor on; see `Walk.steps`."""
        is_whole, loads = cursor == Cursor(), self._length_max is not None
        async with aclosing(self._steps(cursor, has_copy, sums_names=is_whole and loads)) as steps:
            async for step in steps:
                yield step
        if loads and not is_whole:  # an earlier leader has begun this walk
            again = BucketWalk(self._master, self._metadata, self._walk, self._top, None)
            async for _ in again._steps(Cursor(), lambda _: True, sums_names=True):
                pass
            await again._store_names()
        else:
            await self._store_names()

    def _steps(
        self, cursor: Cursor, has_copy: Callable[[int], bool], *, sums_names: bool
    ) -> AsyncGenerator[Step, None]:
        self._names = {} if sums_names else None

        def read(context: ReadContext, position: Cursor) -> Page:
            may_lack_children = partial(self._may_lack_children, context)
            self._page = cursors.read(context, self._top, position, has_copy, may_lack_children, self)
            if self._page.unlisted is not None:
                self._page.directory = self._tree_of(context.mounts.mount_of(self._page.directory).path)
            self._sum_files(context)
            return self._page

        return self._walk.steps(self._top, read, cursor, self._prepare)

    def _sum_folder(self, context: ReadContext, folder: Folder) -> None:
        path, tree = folder.path, self._tree_of(folder.mount.path)
        if self._names is None or context.terms.names_in(path) is not None or len(self._empty) > EMPTY_FOLDERS_MAX:
            self._names = None
        elif path == tree:
            self._names[tree] = self._metadata.owners().loaded.begin(tree)
        elif tree in self._names:
            self._names[tree].total += sum_of([f"{path}/"]) * is_summed(context.tx, folder.inode.id)
            self._empty.discard(paths.parent(path))
            self._empty.update([path] * (folder.inode.id == STAND_IN_ID))

    def _sum_files(self, context: ReadContext) -> None:
        for part in self._page.parts if self._names else ():
            if isinstance(part, list):
                times_ms = {each.path: each.modified_ms for each in part}
            elif part.problem or (inode := inode_at(context.tx, part.path)) is None:
                self._names = None
                return
            elif part.is_last and is_summed(context.tx, inode.id):
                times_ms = {part.path: inode.last_modified_ms}
            else:
                continue
            self._empty.discard(paths.parent(path := next(iter(times_ms))))
            if self._names and (names := self._names.get(self._tree_of(context.mounts.mount_of(path).path))):
                names.total += sum_of(times_ms)
                names.youngest_ms = max(names.youngest_ms, *times_ms.values())

    async def _store_names(self) -> None:
        listed = [
            names for tree, names in (self._names or {}).items() if self._sources.get(tree, NAMESPACE) is not NAMESPACE
        ]
        if listed:
            await give_inodes(self._master, self._metadata, sorted(self._empty))  # no worker knows these
        for names in listed:
            try:
                await self._metadata.owners().loaded.store(names)
            except AlluxioError as error:
                log.warning("%s may not be listable in an outage until it is loaded again: %s", names.top, error)

    def _tree_of(self, mount_point: str) -> str:
        return max(self._top, mount_point, key=len)

    def source_of(self, context: ReadContext, folder: Folder) -> Children:
        if (tree := self._tree_of(folder.mount.path)) not in self._sources:
            is_paged = _may_stay_owned(self._master, context, tree) and self._metadata.revalidation.lists_pages(tree)
            self._sources[tree] = self._listing(tree) if is_paged else NAMESPACE
        return self._sources[tree]

    def _listing(self, tree: str) -> Listing:
        return Listing(self._master, self._metadata, tree, Wanted(), recursive=True, with_ids=False, counts=False)

    def _may_lack_children(self, context: ReadContext, path: str, inode: Inode) -> bool:
        self._sum_folder(context, folder := Folder.at(context, inode, path))
        if self.source_of(context, folder) is not NAMESPACE or self._tree_of(folder.mount.path) in self._given_up:
            return False
        return self._walk.may_lack_children(path, inode)

    def needing_inodes(self, objects: Sequence[ListedObject], *, are_pinned: bool) -> list[str]:
        """An object is tried once. If that fails, a worker declines it, and the load then reports the reason."""
        if self._length_max is None:
            return []
        limit = 0 if are_pinned else self._length_max
        return [each.path for each in objects if not 0 < each.length_bytes <= limit and each.path not in self._tried]

    async def _prepare(self, directory: str) -> str:
        """Get what the last step lacked; return why that has failed for good, or ""."""
        if self._page.unloaded:
            self._tried.update(dict.fromkeys(self._page.unloaded))
            await give_inodes(self._master, self._metadata, self._page.unloaded)
            return ""
        if self._page.unlisted is not None:
            return await self._list(directory, self._page.unlisted)
        return await self._walk.load_children(directory)

    async def _list(self, tree: str, unlisted: Unlisted) -> str:
        listing = self._sources[tree]
        assert isinstance(listing, Listing)
        try:
            await unlisted.fill()
        except NotLeader:
            await leads_again(self._master)
            self._sources[tree] = self._listing(tree)
            return ""
        except AlluxioError as error:
            listing.wanted.note(error)
        if not listing.wanted.unanswered:
            self._failure_count = 0
            return ""
        problem = str(listing.wanted.unanswered[0])
        self._failure_count += 1
        if self._failure_count >= LIST_RETRIES.attempts_max:
            self._given_up.add(tree)
            self._sources[tree], self._failure_count = NAMESPACE, 0
            return problem
        self._walk.waits_for = f"{tree} cannot be listed; trying again: {problem}"
        try:
            await asyncio.sleep(LIST_RETRIES.pause_s(self._failure_count))
        finally:
            self._walk.waits_for = ""
        self._sources[tree] = self._listing(tree)  # the old one would go on with pages of any age
        return ""
