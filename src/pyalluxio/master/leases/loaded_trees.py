"""Lists a loaded tree during an outage of its bucket, from the catalogs of the workers.

The leader's pages of a listing are lost in a fail-over, and dropped when other ones need their memory. So when a
listing fails for lack of them, the leader collects the workers' objects in that tree, and packs them into pages. It
uses these only if they give, with the inodes, the checksum that the load has stored (`state/name_sums.py`).

They are not evidence about the bucket. So they stay apart from the other pages, and end with the outage.
"""

from __future__ import annotations

import asyncio
import logging
import sys
from collections import deque
from collections.abc import AsyncIterator, Callable, Generator, Mapping
from contextlib import suppress
from functools import partial
from itertools import islice
from weakref import WeakSet

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import AlluxioError, DiskFull
from pyalluxio.ids import SEQUENCE_MAX, sequence_number
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import END, Span, SyncTimes
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import StorageFailed, Wanted, found_status
from pyalluxio.master.namespace.sync.key_lookups import Bucket
from pyalluxio.master.namespace.sync.loader import health_at
from pyalluxio.master.namespace.sync.owners import CollectedPages, LoadedNames
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.listed_entries import ListedEntries
from pyalluxio.master.state import name_sums
from pyalluxio.master.state.inode_tree import children, inode_at
from pyalluxio.master.state.name_sums import NameSum
from pyalluxio.ufs import UfsStatus

log = logging.getLogger(__name__)

WAIT_S = 20.0  # of one caller; the collection goes on for the next
KEPT_S = 3.0  # at least, also a failure
STEP_INODES = 200

# Yields the workers' objects below a folder, about a page at a time and in the order of their paths.
Objects = Callable[[str], AsyncIterator[tuple[Bucket, list[tuple[str, UfsStatus]]]]]


class _Collection:
    """The pages of one tree. result  None if they may lack names"""

    def __init__(self, asked_s: float) -> None:
        self.pages = CollectedPages(SyncTimes(sys.maxsize, sys.maxsize), asked_s)
        self.result: CollectedPages | None = None
        self.has_ended = asyncio.Event()


class LoadedTrees:
    """The `Loaded` of a master."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata, objects: Objects) -> None:
        self._master = master
        self._metadata = metadata
        self._objects = objects
        self._collections: dict[str, _Collection] = {}  # by tree
        self._loading = WeakSet[LoadedNames]()

    # --- the checksum ----------------------------------------------------------------------------------------------

    def begin(self, top: str) -> LoadedNames:
        self._loading.add(names := LoadedNames(top))
        return names

    async def store(self, names: LoadedNames) -> None:
        def emit(context: OpContext) -> None:
            if names.listed_ms <= names.youngest_ms and (folder := inode_at(context.tx, names.top)) is not None:
                context.emit(name_sums.entry_of(folder.id, NameSum(names.total, names.youngest_ms)))

        await self._master.write(None, emit)

    def contains(self, context: ReadContext, folder: str) -> bool:
        is_loading = any(paths.has_prefix(folder, names.top) for names in self._loading)
        return is_loading or bool(name_sums.stored_above(context.tx, folder))

    async def note_listed(self, youngest_ms: Mapping[str, int]) -> None:
        for names in self._loading:
            inside = (time_ms for folder, time_ms in youngest_ms.items() if paths.has_prefix(folder, names.top))
            names.listed_ms = max(names.listed_ms, max(inside, default=0))

        def outdated(context: ReadContext) -> list[int]:
            sums = ((name_sums.stored_above(context.tx, folder), time_ms) for folder, time_ms in youngest_ms.items())
            return sorted(
                {one.folder_id for above, time_ms in sums for one in above if time_ms > one.names.youngest_ms}
            )

        def remove(context: OpContext) -> None:
            for folder_id in outdated(context):
                context.emit(name_sums.entry_of(folder_id, None))

        with self._master.view() as context:
            is_due = bool(outdated(context))
        if is_due:
            with suppress(DiskFull):  # listings must go on
                await self._master.write(None, remove)

    # --- outages ---------------------------------------------------------------------------------------------------

    async def pages_at(self, folder: str, failure: StorageFailed) -> CollectedPages | None:
        if failure.may_pass and not health_at(self._master, folder).is_away:
            return None  # repeating one request is far cheaper
        with self._master.view() as context:
            tops = [stored.top for stored in name_sums.stored_above(context.tx, folder)]
        for top in tops:
            if (collection := self._collections.get(top)) is None or not self._is_current(top, collection):
                collection = self._collections[top] = _Collection(self._master.freshness.now_s())
                task = self._master.syncs.start(self._keep(top, collection), "collect-names")
                task.add_done_callback(partial(self._drop, top, collection))
            with suppress(TimeoutError), waiting_for(Wait.STORAGE):
                async with asyncio.timeout(WAIT_S):
                    await collection.has_ended.wait()
            if collection.result is not None and self._is_current(top, collection):
                return collection.result
        return None

    def _is_current(self, top: str, collection: _Collection) -> bool:
        """Inodes that have completed the pages may have been forgotten since."""
        asked_s = collection.pages.asked_s
        return self._metadata.times.since_s(top, Descendants.ALL, asked_s) <= asked_s

    async def _keep(self, top: str, collection: _Collection) -> None:
        began_s = now_s()
        try:
            if problem := await self._collect(top, collection.pages):
                collection.pages.times.clear()
                log.warning("%s cannot be listed without its bucket: %s", top, problem)
            else:
                collection.result = collection.pages
            collection.has_ended.set()
            await asyncio.sleep(max(KEPT_S, now_s() - began_s))
            while not problem and self._collections.get(top) is collection:
                if not health_at(self._master, top).is_away:
                    break
                await asyncio.sleep(KEPT_S)
        except AlluxioError as error:
            log.debug("The names in %s were not collected: %s", top, error)

    def _drop(self, top: str, collection: _Collection, _: object) -> None:
        collection.has_ended.set()
        if self._collections.get(top) is collection:
            del self._collections[top]

    async def _collect(self, top: str, pages: CollectedPages) -> str:
        """Fill the pages of a tree; return why they cannot be used, or ""."""
        inside = top.rstrip("/") + "/"
        after = ""
        total = 0
        bytes_max = self._metadata.times.page_bytes_max
        async for bucket, objects in self._objects(top):
            entries = _with_folders(after, [(path[len(inside) :], status) for path, status in objects], bucket.folder)
            total += name_sums.sum_of(inside + at for at, _ in entries)
            convert = partial(found_status, bucket.ufs)
            options = self._metadata.options_of(Wanted())
            page = await self._metadata.packed(ListedEntries(entries, convert, options))
            if page.entry_count < len(entries):
                return "some of its objects have reserved names."
            span = Span(after, after := entries[-1][0], pages.asked_s, page=page, is_compared=False)
            pages.times.listed(top, span, recursive=True)
            pages.directory = bucket.implied
            if sum(each.pages.times.page_bytes for each in self._collections.values()) > bytes_max:
                return f"its names take more than {bytes_max >> 20} MB. Raise alluxio.master.ufs.listing.cache.size."
        pages.times.listed(top, Span(after, END, pages.asked_s, is_compared=False), recursive=True)
        if await self._master.read_in_parts(None, partial(_matches, top=top, times=pages.times, total=total)):
            return ""
        return "a worker is down or has dropped some of its objects, or another program has changed it since its load."


def _with_folders(after: str, objects: list[tuple[str, UfsStatus]], like: UfsStatus) -> list[tuple[str, UfsStatus]]:
    """Return some sorted objects behind a position, each after those of its folders that have not occurred yet."""
    entries = []
    for at, status in objects:
        folder = ""
        for name in at.split("/")[:-1]:
            if not after.startswith(folder := f"{folder}{name}/"):
                entries.append((folder, replace(like, name=name)))
        entries.append((after := at, status))
    return entries


def _matches(context: ReadContext, top: str, times: SyncTimes, total: int) -> Generator[None, ReadContext, bool]:
    """Return whether the names in some pages, which have a sum, give the stored sum together with the inodes.

    The inodes are read after the workers, so an object that is handed over meanwhile is not missed.
    """
    inode = inode_at(context.tx, top)
    waiting = deque([] if inode is None else [(top, inode.id, "")])
    while waiting:
        folder, folder_id, first = waiting.popleft()
        named = list(islice(children(context.tx, folder_id, first), STEP_INODES))
        if len(named) == STEP_INODES:
            waiting.appendleft((folder, folder_id, named[-1][0] + "\0"))
        for name, inode_id in named:
            if (path := paths.join(folder, name)) not in context.mounts.mounts:
                is_folder = sequence_number(inode_id) != SEQUENCE_MAX
                waiting += [(path, inode_id, "")] * is_folder
                count = name_sums.is_summed(context.tx, inode_id) - times.is_unloaded(path, top)
                total += count * name_sums.sum_of([path + "/" * is_folder])
        context = yield
    return any((each.top, each.names.total) == (top, total) for each in name_sums.stored_above(context.tx, top))
