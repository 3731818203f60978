"""Keeps a deletion from destroying what the cluster has hidden from its caller.

Within the maximum age, the cluster shows a file although another program has replaced it. A caller that copies the
file and then deletes it, as `mv` does, would destroy the only copy of the new version. So a deletion removes only the
version that the namespace has (`ops/delete.py`). If the storage has another one, the call fails with OtherVersionKept,
the cluster learns that version, and the next deletion removes it.

A deletion also compares its path with the storage first, if that is due, and a recursive one always does. That must
not turn a hidden version into a known one. `Shown` records the state before that comparison. An object that it then
finds counts as hidden if it was written while the earlier answer was still in use. One that was written later was
never hidden, and is deleted like one that the cluster has never shown. The same holds for an object that an earlier
listing has found (`sync/replaced_copies.py`), and for an unread one that a listing has missed (`sync/missed_files.py`).
"""

from __future__ import annotations

import logging
import math
from collections.abc import AsyncIterator, Callable, Generator
from contextlib import asynccontextmanager, suppress

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError, InvalidPath, OtherVersionKept
from pyalluxio.journal.entries import OperationId
from pyalluxio.master.namespace.freshness.max_ages import REUSE_S
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import END, NEVER_S
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync import hidden_marks
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import delete, older_version
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.delete import DeleteRequest
from pyalluxio.master.ops.tree_walk import for_each_below
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.loaded import has_forgotten
from pyalluxio.master.state.tx import LOADED
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import UfsStatus, fingerprint
from pyalluxio.ufs.stored_etag import is_written_by_worker

log = logging.getLogger(__name__)

REFUSALS_MAX = 10_000


class UnseenVersions:
    """The checks around the deletions of one master."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata) -> None:
        self._master = master
        self._metadata = metadata
        self._refused: BoundedMap[OperationId, str] = BoundedMap(REFUSALS_MAX)
        self._reported: BoundedMap[tuple[str, str], None] = BoundedMap(REFUSALS_MAX)  # void records, with their hashes

    def check_repetition(self, request: DeleteRequest) -> None:
        """Refuse a call again whose refusal may have been lost: the cluster knows the version now, but no user does."""
        if request.operation_id is not None and request.operation_id in self._refused:
            raise OtherVersionKept(self._refused[request.operation_id])

    @asynccontextmanager
    async def comparing(self, user: str, request: DeleteRequest, wanted: Wanted) -> AsyncIterator[None]:
        """Surround the comparison before a deletion. Raises OtherVersionKept, or what `delete.check` raises."""
        master = self._master
        if request.unchecked or master.is_done(request.operation_id):
            yield
            return
        descendants = Descendants.ALL if request.recursive else Descendants.NONE
        await self._metadata.revalidation.load_listed(request.path, wanted, descendants)
        shown = Shown(master, wanted, self._metadata)
        await master.read_in_parts(None, lambda context: _visit(context, request, shown.record))
        # After a fail-over, the objects that workers have shown get no inodes until the bucket is asked again.
        records = self._metadata.owners().void_versions(request.path)
        records = {path: each for path, each in records.items() if (path, each[0]) not in self._reported}
        shown.record_objects(records, self._metadata.replaced.at(request.path, recursive=request.recursive))
        yield
        if not shown.is_empty:
            await master.read_in_parts(None, lambda context: _visit(context, request, shown.compare))
        if shown.hidden is not None and not master.is_done(request.operation_id):
            with master.view(user) as context:
                delete.check(context, replace(request, file_id=None))
            for path, (content_hash, _) in records.items():
                self._reported[path, content_hash] = None
            self._forget_replaced(request)
            for path in shown.missed:
                self._metadata.missed.note_seen(path)
            error = OtherVersionKept.at(shown.hidden if master.may_know(user, shown.hidden) else request.path)
            with suppress(AlluxioError):
                await self._remember(request, error)
                if not request.recursive:  # the version may come from a page, and have been replaced again
                    await self._metadata.path_sync.resync(request.path)
                    self._forget_replaced(request)
            raise error

    @asynccontextmanager
    async def deleting(self, request: DeleteRequest) -> AsyncIterator[None]:
        """Surround a deletion, and load the versions that it has kept."""
        try:
            yield
        except OtherVersionKept as error:
            descendants = Descendants.ALL if request.recursive else Descendants.NONE
            try:
                await self._remember(request, error)
                await self._metadata.path_sync.resync(request.path, descendants)
            except AlluxioError as failure:  # as the call's error, it could make the client repeat the call
                log.info("%s was not deleted, and its new version cannot be loaded yet: %s", request.path, failure)
            self._forget_replaced(request)
            raise
        self._forget_replaced(request)
        hidden_marks.uncover(self._master, request.path)

    def _forget_replaced(self, request: DeleteRequest) -> None:
        replaced = self._metadata.replaced
        for path in replaced.at(request.path, recursive=request.recursive):
            replaced.note_shown(path)

    async def _remember(self, request: DeleteRequest, error: OtherVersionKept) -> None:
        """Keep a repetition of the call from deleting anything. A later leader knows only that the call has ended."""

        def end(context: OpContext) -> None:
            context.remember(request.operation_id, lookup(context.tx, request.path).deepest.id)

        if request.operation_id is not None:
            self._refused[request.operation_id] = str(error)
            await self._master.write(None, end)


async def note_key_shown(metadata: Metadata, path: str) -> None:
    """Forget the versions that were shown of a key below a file, whose caller gets or writes the current one."""
    if paths.is_plain(path):
        await metadata.owners().take_over(path)
        metadata.owners().forget_version(path)
        metadata.replaced.note_shown(path)


async def require_key_shown(master: FileSystemMaster, metadata: Metadata, path: str, stored: UfsStatus) -> None:
    """Raise OtherVersionKept once for such a key. It has no inode, but its worker may have served it all the same."""
    if not paths.is_plain(path):
        return
    await metadata.owners().take_over(path)
    shown = Shown(master, Wanted(), metadata)
    shown.record_objects(metadata.owners().void_versions(path), metadata.replaced.at(path, recursive=False))
    await note_key_shown(metadata, path)
    with master.view() as context:
        until_ms = shown.other_object_until_ms(context, path, fingerprint.written_hash(stored.content_hash or ""))
    if (stored.last_modified_ms or 0) <= until_ms:
        raise OtherVersionKept.at(path)


class Shown:
    """What the namespace showed of a tree, and until when its answers were in use, in ms on the master's clock.

    hidden  the first path at which `compare` has found an object that these answers did not show
    missed  all those that a listing has missed
    """

    def __init__(self, master: FileSystemMaster, wanted: Wanted, metadata: Metadata) -> None:
        self._metadata = metadata
        self._freshness = master.freshness
        self._wanted = wanted
        self._epoch_ms = master.clock.now_ms() - master.clock.monotonic_s() * 1000
        self._files: dict[str, tuple[str, float]] = {}  # with their fingerprints
        self._objects: dict[str, tuple[str, float]] = {}  # with their hashes, and when they were last confirmed
        self._replaced: dict[str, float] = {}
        self._listings: dict[str, float] = {}
        self.hidden: str | None = None
        self.missed: list[str] = []

    @property
    def is_empty(self) -> bool:
        return not (self._files or self._objects or self._replaced or self._listings or self._metadata.missed.has_any)

    def record(self, context: ReadContext, path: str, inode: Inode) -> None:
        """Note a path before the comparison."""
        ages, top = self._freshness.ages_at(context, path, self._wanted)
        if inode.is_directory:
            self._listings[path] = self._until_ms(self._listed_s(path, inode, top), ages.listing_s)
        else:
            confirmed_s = self._freshness.confirmed_s(path, top, NEVER_S)
            if confirmed_s == NEVER_S:  # an earlier leader may have shown it just now
                confirmed_s = self._freshness.now_s()
            self._files[path] = inode.ufs_fingerprint, self._until_ms(confirmed_s, ages.known_s)

    def record_objects(self, records: dict[str, tuple[str, float]], replaced: dict[str, float]) -> None:
        """Note what has been shown, and has no inode; see `Owners.void_versions` and `ReplacedCopies`."""
        self._objects = records
        self._replaced = replaced

    def compare(self, context: ReadContext, path: str, inode: Inode) -> None:
        """Examine a path after the comparison."""
        if inode.is_directory or context.tx.get(LOADED, inode.id) is None or is_written_by_worker(inode.xattr):
            return
        if self._metadata.is_missed(path, inode):
            self.missed.append(path)
            self.hidden = self.hidden or path
        if self.hidden is not None:
            return
        until_ms = self.other_object_until_ms(context, path, older_version.hash_in(inode.ufs_fingerprint))
        if path in self._files:
            until_ms = max(until_ms, self._other_file_until_ms(path, inode))
        elif path not in self._objects:
            until_ms = max(until_ms, self._missing_until_ms(path))
        if inode.last_modified_ms <= until_ms:
            self.hidden = path

    def _other_file_until_ms(self, path: str, inode: Inode) -> float:
        known, until_ms = self._files[path]
        is_same = known == inode.ufs_fingerprint or fingerprint.is_same_content(known, inode.ufs_fingerprint)
        return -math.inf if is_same else until_ms

    def other_object_until_ms(self, context: ReadContext, path: str, written_hash: str | None) -> float:
        """Return until when a version without an inode was shown in place of the one with a hash."""
        if path not in self._objects and path not in self._replaced:
            return -math.inf
        age_s = self._freshness.ages_at(context, path, self._wanted)[0].known_s
        until_ms = self._until_ms(self._replaced[path], age_s) if path in self._replaced else -math.inf
        content_hash, confirmed_s = self._objects.get(path, (None, NEVER_S))
        if content_hash is None or fingerprint.written_hash(content_hash) == written_hash:
            return until_ms
        return math.inf if age_s == math.inf else max(until_ms, self._until_ms(confirmed_s, age_s))

    def _missing_until_ms(self, path: str) -> float:
        for each in paths.upwards(path):
            if each in self._listings:
                return self._listings[each]
            if each in self._files:
                return self._files[each][1]
        return -math.inf

    def _listed_s(self, path: str, directory: Inode, top: str) -> float:
        """Return when a directory was listed, if all names of that listing have inodes."""
        times = self._freshness.times
        since_s = times.since_s(path, Descendants.ONE, NEVER_S)
        if has_forgotten(directory) or times.confirmed_upto(path, top, "", since_s, recursive=False) != END:
            return NEVER_S
        first = times.segment(path, top, "", since_s, is_compared=False)
        return NEVER_S if first is None else first.span.asked_s

    def _until_ms(self, asked_s: float, age_s: float) -> float:
        """An answer without an age is never reused, and one that never expires is only compared on request."""
        if not 0 < age_s < math.inf:
            return -math.inf
        return self._epoch_ms + (asked_s + age_s + REUSE_S) * 1000


def _visit(
    context: ReadContext, request: DeleteRequest, act: Callable[[ReadContext, str, Inode], None]
) -> Generator[None, ReadContext, None]:
    """Call `act` for the file or the tree of a deletion. A directory that has to be empty has nothing to lose."""
    try:
        top = lookup(context.tx, request.path).inode
    except InvalidPath:
        return
    if top is not None and (request.recursive or not top.is_directory):
        act(context, request.path, top)
        yield from for_each_below(context, top, request.path, act)
