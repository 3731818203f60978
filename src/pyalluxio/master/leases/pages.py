"""Keeps the leader's listings and the workers' objects in step.

Only the leader lists, so ranks and workers share its requests. A worker gets the names of its own slots: each new page
to compare its objects with, and on request one that answers its lookups. It reports what it has seen first.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

from pyalluxio import path as paths
from pyalluxio.client.ownership import slot_of
from pyalluxio.ids import SEQUENCE_MAX, sequence_number
from pyalluxio.master.namespace.freshness.max_ages import IMMUTABLE
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import NEVER_S, Segment
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.listed_page import ListedPage
from pyalluxio.master.ops.sync_tree import Area
from pyalluxio.master.state.inode_tree import Lookup, children, lookup
from pyalluxio.master.state.object_times import ROUNDING_MS
from pyalluxio.ufs.interface import PAGE_ENTRIES
from pyalluxio.ufs.key_order import END, among_children, just_before
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import has_slot

INODES_MAX = 2 * PAGE_ENTRIES


def add_rows(message: pb.Page, page: ListedPage, numbers: dict[str, int]) -> None:
    """Add objects to a Page; `numbers` are those of their rows, by position."""
    rows = page.rows(numbers.values())
    message.names.extend(numbers)
    message.lengths.extend([row.length_bytes for row in rows])
    message.modifiedMs.extend([row.modified_ms for row in rows])
    message.hashes.extend([row.content_hash for row in rows])
    message.areHashesOpaque.extend([row.is_hash_opaque for row in rows])


def in_slots(folder: str, names: Iterable[str], slots: bytes) -> list[str]:
    inside = folder.rstrip("/") + "/"
    return [name for name in names if has_slot(slots, slot_of((inside + name).encode(errors="replace")))]


class Pages:
    """The leader's answers to workers."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata) -> None:
        self._master = master
        self._metadata = metadata
        self._times = metadata.times

    async def around(self, path: str, slots: bytes, *, may_list: bool) -> pb.Page:
        """Return the Page that has a name, or would have it. Raises like `Revalidation.ensure`."""
        folder = paths.parent(path)
        before = just_before(paths.name(path))
        now_s = self._master.freshness.now_s()
        with self._master.view() as context:
            ages, top = self._master.freshness.ages_at(context, folder, Wanted(), Descendants.ONE)
            found = lookup(context.tx, folder)
        if self._was_missing(found, top):
            return pb.Page(isFolderMissing=True)
        may_list &= ages is not IMMUTABLE  # there, a listing that no user has asked for would hide all later objects
        oldest_s = now_s - (ages.listing_s if may_list else ages.known_s)
        revalidation = self._metadata.revalidation

        def kept(after: str, oldest_s: float) -> Segment | None:
            since_s = self._times.since_s(folder, Descendants.ONE, oldest_s)
            return self._times.segment(folder, top, after, since_s, is_compared=ages is not IMMUTABLE)

        if may_list and kept(before, oldest_s) is None and revalidation.lists_pages(folder):
            first = kept("", NEVER_S)  # most folders have no second page
            after = "" if first is None or first.upto > before else before
            if not await revalidation.directory(folder, top, Wanted(), ages, now_s):
                return pb.Page(isFolderMissing=True)
            await revalidation.list_page(Area(folder, recursive=False, loads=False), after, Wanted(), oldest_s)
        if (segment := kept(before, oldest_s)) is None:
            return pb.Page()
        with self._master.view() as context:
            return self._message(context, folder, segment, slots, now_s)

    def _was_missing(self, found: Lookup, top: str) -> bool:
        """Return whether a listing of any age has lacked a folder, or one above it."""
        without_inodes = map(found.path_of, range(len(found.inodes), len(found.names) + 1))
        return any((listed := self._times.entry(each, top)) and listed.status is None for each in without_inodes)

    def _message(self, context: ReadContext, folder: str, segment: Segment, slots: bytes, now_s: float) -> pb.Page:
        span = segment.span
        inode = lookup(context.tx, folder).inode
        after = among_children(span.after[len(segment.folder) :]) if span.after.startswith(segment.folder) else ""
        names = {at.removesuffix("/") for at in self._times.existing(segment, folder, after)}
        upto = segment.upto
        if not (names if inode is None else inode.is_directory):
            return pb.Page()
        loaded = {} if inode is None else dict(islice(children(context.tx, inode.id, after), INODES_MAX))
        if len(loaded) == INODES_MAX:
            upto = max(loaded) if upto == END else min(upto, max(loaded))
        listing = pb.Listing(folder=folder, after=after, upto=upto, askedS=span.asked_s - now_s)
        message = pb.Page(listing=listing, slots=slots)
        numbers = {}
        if span.page is not None:
            rows = span.page.row_numbers(segment.folder)
            existing = self._times.existing(segment, folder, after)
            numbers = {name: rows[name] for name in in_slots(folder, (rows.keys() & existing) - {*loaded}, slots)}
            add_rows(message, span.page, dict(sorted(numbers.items())))
            names -= rows.keys() & existing
            folders = {at[:-1] for at in existing if at[-1] == "/"}.difference(existing)
        else:  # all its names have inodes
            folders = {name for name, inode_id in loaded.items() if sequence_number(inode_id) != SEQUENCE_MAX}
        message.folders.extend(in_slots(folder, sorted(folders), slots))
        message.others.extend(in_slots(folder, sorted(names.union(loaded)), slots))
        return message

    def seen(self, context: ReadContext, path: str, version: pb.Version) -> list[str]:
        """End the listings that contradict what a worker has just found; return the paths that they got wrong.

        Otherwise a program could read a new `_SUCCESS`, and then get a listing without the files that it announces.
        """
        found = lookup(context.tx, path)
        top = context.mounts.mount_of(path).path
        news = []
        for depth in range(len(found.inodes), len(found.names) + 1):
            if (listed := self._times.entry(each := found.path_of(depth), top)) is None:
                is_wrong = version.lengthBytes > 0  # a lookup may have missed it
            elif listed.status is None or each != path:
                is_wrong = listed.status is None and version.lengthBytes > 0
            else:
                is_later = version.modifiedMs > (listed.status.last_modified_ms or 0) + ROUNDING_MS
                is_wrong = is_later or listed.status.content_hash != version.contentHash
            if is_wrong:
                self._times.changed(each, top, self._master.freshness.now_s(), is_listed=listed is not None)
                news += [each] * (listed is not None)
        return news
