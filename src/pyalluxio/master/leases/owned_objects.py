"""Gives inodes to the objects of workers when a call needs them, as for an official client, a rename or a pin.

The inode gets the id that the worker has chosen. So its block stays cached, and its readers notice nothing. A worker's
record is evidence like a kept page, and needs no request. If the leader has younger evidence, or the worker
has missed claims, the caller asks the bucket as usual, and the id is used if the version is still the same.

During an outage the bucket cannot be asked. Then a void record counts, too, unless the cluster may have changed its
path since, or shown a newer version. This leader knows that for its own time, and `history.py` for earlier ones. And an
object proves that the folders above it exist.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncIterator, Callable, Container, Coroutine, Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import takewhile
from typing import Any

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.client.ownership import slot_of
from pyalluxio.errors import AlluxioError, DiskFull, InvalidPath
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.leases.cached_objects import CachedObjects
from pyalluxio.master.leases.history import bypass_entry, removal_of_missing, was_never_removed
from pyalluxio.master.leases.ledger import Recall
from pyalluxio.master.leases.loaded_trees import LoadedTrees
from pyalluxio.master.leases.loans import Claim
from pyalluxio.master.leases.owner_calls import OwnerCalls
from pyalluxio.master.leases.page_calls import PageCalls
from pyalluxio.master.leases.pages import add_rows
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.freshness.max_ages import IMMUTABLE
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import END, Span
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import Wanted, found_status
from pyalluxio.master.namespace.sync.key_lookups import Bucket
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops import load_metadata, older_version
from pyalluxio.master.ops.context import Chunks, OpContext
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.ops.sync_tree import Area
from pyalluxio.master.state import tree_marks
from pyalluxio.master.state.inode_tree import inode_at, lookup
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import UfsStatus, fingerprint
from pyalluxio.ufs.interface import PAGE_ENTRIES
from pyalluxio.ufs.objects.objects import Permissions
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.lease_calls import FIND_OBJECTS, HAND_OVER

STEP_OBJECTS = 48
VOID_MAX = 10_000
LENDING_S = 1e-6  # no lease reaches its worker sooner


class OwnedObjects:
    """The `Owners` of a master."""

    def __init__(
        self, master: FileSystemMaster, metadata: Metadata, recalls: Recalls, calls: OwnerCalls, block_size_bytes: int
    ) -> None:
        self._master = master
        self._metadata = metadata
        self._recalls = recalls
        self._calls = calls
        self._page_calls = PageCalls(calls)
        self.caches = CachedObjects(recalls, calls)
        self.loaded = LoadedTrees(master, metadata, self._objects_below)
        # The records that were handed over, but have got no inode, each with the time of that call.
        self._void: BoundedMap[str, tuple[pb.OwnedObject, float]] = BoundedMap(VOID_MAX, self._dropped_void)
        self._options = load_metadata.LoadOptions(block_size_bytes)
        # By path or folder. Until they end, their objects are neither at a worker nor in the namespace.
        self._under_way: dict[asyncio.Task[bool], str] = {}

    async def take_over(self, path: str) -> None:
        ledger = self._recalls.ledger
        if ledger.loans and self._master.inode_at(path) is None:
            if path not in self._under_way.values():
                for holder in self._keepers(path, is_tree=False):
                    self._start(path, self._take(pb.HandOverRequest(holder=holder, path=path)))
            await self._wait(partial(paths.has_prefix, path))

    async def take_over_around(self, path: str) -> None:
        if not self.caches.may_have(path) or paths.is_temporary(path):
            return
        for each in takewhile(lambda each: self._master.inode_at(each) is None, paths.upwards(path)):
            await self.take_over(each)
        if self._master.inode_at(path) is None and (below := await self._object_in(path)) is not None:
            await self.take_over(below)

    async def take_over_id(self, file_id: int) -> None:
        requests = [pb.ObjectsRequest(holder=holder, fileIds=[file_id]) for holder in self._recalls.ledger.loans]
        for reply in await self._calls.call_all(FIND_OBJECTS, requests):
            for path in reply.paths:
                await self._metadata.bring_back(path)

    def missed_around(self, folder: str) -> list[str]:
        ledger = self._recalls.ledger
        is_late = len(self._keepers(folder, is_tree=True)) < len(ledger.keepers_at(folder, is_tree=True))
        with self._master.view() as context:
            return self._recalls.history.unwatched_around(context.tx, folder, [*ledger.unheard, *[folder] * is_late])

    async def note_deleted(self, path: str) -> None:
        def emit(context: OpContext) -> None:
            for marks in removal_of_missing(context.tx, path):
                context.emit(marks)

        if not paths.is_temporary(path) and self.missed_around(path):
            with self._master.view() as context:
                is_new = bool(removal_of_missing(context.tx, path))
            if is_new:
                with suppress(DiskFull):  # this leader knows it all the same
                    await self._master.write(None, emit)

    async def note_bypass(self, path: str, is_spared: Callable[[str], bool] | None = None) -> None:
        history = self._recalls.history
        absence_count = self._recalls.ledger.absence_count
        with self._master.view() as context:
            tops = history.unmarked_around(context.tx, path, absence_count)
            if is_spared is not None:
                tops = [top for top in tops if not (paths.is_below(top, path) and is_spared(_name_below(path, top)))]
            if not tops:
                return
            ages, _ = self._master.freshness.ages_at(context, path, Wanted(), Descendants.ALL)
        if ages is not IMMUTABLE or self._metadata.times.is_declared_stale(path, Descendants.ALL):
            with suppress(DiskFull):  # readers must go on
                await self._master.write(None, lambda write: write.emit(bypass_entry(write.tx, tops, write.now_ms)))
                history.marked(tops, absence_count)
                for holder in self._recalls.ledger.loans:  # an idle one may have its lost slots back before it calls
                    self._recalls.wake(holder)

    def _dropped_void(self, path: str, _: object) -> None:
        self._recalls.ledger.unheard.cover(paths.parent(path))

    def forget_version(self, path: str) -> None:
        self._void.pop(path, None)

    def forget_older_version(self, path: str) -> None:
        if path in self._void and (inode := self._master.inode_at(path)) is not None:
            recorded = fingerprint.written_hash(self._void[path][0].version.contentHash)
            if recorded != older_version.hash_in(inode.ufs_fingerprint):
                self.forget_version(path)

    def void_below(self, folder: str) -> list[str]:
        is_removed = self._metadata.times.is_removed
        below = (each for path, each in self._void.items() if paths.is_below(path, folder))
        return [owned.path for owned, sent_s in below if not is_removed(owned.path, _asked_s(owned, sent_s))]

    def void_versions(self, top: str) -> dict[str, tuple[str, float]]:
        inode = self._master.inode_at(top)
        if inode is not None and not inode.is_directory:  # each deletion of a file asks, and there may be many records
            named = [top] if top in self._void else []
        else:
            named = [path for path in self._void if paths.has_prefix(path, top)]
        return {path: (self._void[path][0].version.contentHash, _asked_s(*self._void[path])) for path in named}

    async def take_over_all(self, area: Area, after: str, upto: str) -> None:
        loans = self._recalls.ledger.loans
        holders = [holder for holder in self._keepers(area.path, is_tree=True) if loans[holder].may_use(area.path)]
        while holders:
            listing = _listing(area, after, upto)
            tasks = [
                self._start(area.path, self._take(pb.HandOverRequest(holder=one, range=listing))) for one in holders
            ]
            await self._wait(lambda other: paths.has_prefix(other, area.path) or paths.has_prefix(area.path, other))
            holders = [holder for holder, task in zip(holders, tasks, strict=True) if task.result()]

    def _keepers(self, path: str, *, is_tree: bool) -> list[int]:
        """Return the holders to ask. One that has yet to apply a claim would call its void rows valid."""
        ledger = self._recalls.ledger
        claims = {
            one: ledger.loans[one].claim_at(path, is_tree=is_tree) for one in ledger.keepers_at(path, is_tree=is_tree)
        }
        return [holder for holder, claim in claims.items() if not (claim and claim.wait and claim.wait.waiting)]

    async def has_any_in(self, folder: str) -> bool:
        return await self._object_in(folder) is not None

    async def _object_in(self, folder: str) -> str | None:
        listing = _listing(Area(folder, recursive=True), "", END)
        sent_s = self._master.freshness.now_s()
        holders = self._keepers(folder, is_tree=True)
        requests = [pb.HandOverRequest(holder=holder, range=listing, isPreview=True) for holder in holders]
        replies = await self._calls.call_all(HAND_OVER, requests)
        objects = (each for reply in replies for each in reply.objects)
        return next((each.path for each in objects if self._counts(each, sent_s)), None)

    async def _objects_below(self, top: str) -> AsyncIterator[tuple[Bucket, list[tuple[str, UfsStatus]]]]:
        """Yield the objects in a tree that count in an outage; see `loaded_trees.Objects`. The workers keep them."""
        inside = top.rstrip("/") + "/"
        after = ""
        budget = LoopBudget()
        with self._master.view() as context:
            mount_id = context.mounts.mount_of(top).mount_id
            others = [each.path for each in context.mounts.below(top)]
        while after != END:
            listing = _listing(Area(top, recursive=True), after, END)
            sent_s = self._master.freshness.now_s()
            holders = self._keepers(top, is_tree=True)
            asks = [pb.HandOverRequest(holder=one, range=listing, isPreview=True, previewsAll=True) for one in holders]
            replies = await self._calls.call_all(HAND_OVER, asks)
            await self._wait(lambda other: paths.has_prefix(other, top) or paths.has_prefix(top, other))
            upto = min((reply.objects[-1].path[len(inside) :] for reply in replies if reply.hasMore), default=END)
            youngest: dict[str, tuple[pb.OwnedObject, float]] = {}
            low = inside + after
            high = inside + upto
            after = upto
            for record in [*((each, sent_s) for reply in replies for each in reply.objects), *self._void.values()]:
                if low < (path := record[0].path) <= high and not tree_marks.contains(others, path):
                    await budget.spend(path)
                    if self._counts(*record) and _asked_s(*record) >= _asked_s(*youngest.get(path, record)):
                        youngest[path] = record
            records = [youngest[path][0] for path in sorted(youngest)]
            for start in range(0, len(records), PAGE_ENTRIES):
                if (bucket := self._bucket_of(mount_id, records[start])) is not None:
                    some = records[start : start + PAGE_ENTRIES]
                    yield bucket, [(each.path, _status_of(each, bucket.folder)) for each in some]

    def _bucket_of(self, mount_id: int, owned: pb.OwnedObject) -> Bucket | None:
        shared = Permissions(owned.permissions.owner, owned.permissions.group, owned.permissions.mode)
        return self._metadata.keys.bucket_with(mount_id, shared)

    async def load_in_outage(self, path: str) -> None:
        if path not in self._void and (below := await self._object_in(path)) is not None:
            await self.take_over(below)
        else:  # the last object in it may just be getting its inode
            await self._wait(lambda other: paths.has_prefix(other, path))
        named = [path] if path in self._void else self.void_below(path)
        for owned, sent_s in map(self._void.__getitem__, named):
            if self._master.inode_at(path) is None and self._counts(owned, sent_s):
                with suppress(DiskFull):
                    await self._load_all([owned], sent_s, is_outage=True)
                return

    def _counts(self, owned: pb.OwnedObject, sent_s: float) -> bool:
        """Return whether the cluster has certainly not changed an object since its worker has asked the bucket."""
        if owned.HasField("ageS"):
            return True
        if owned.formerHolder and self._calls.answering_holder(owned.path) in (0, owned.formerHolder):
            return False  # only the worker that has taken its path could say whether readers have seen a newer version
        if self._metadata.times.may_be_superseded(owned.path, asked_s := sent_s - owned.voidAgeS):
            return False
        with suppress(InvalidPath), self._master.view() as context:
            mount_point = inode_at(context.tx, context.mounts.mount_of(owned.path).path)
            if mount_point is not None and mount_point.id == owned.mountPointId:
                return asked_s > self._recalls.began_s or was_never_removed(context.tx, owned.path)
        return False

    async def compare(self, area: Area, span: Span, directories: Sequence[str]) -> int:
        ledger = self._recalls.ledger
        page = span.page
        if not (holders := ledger.users_of(area.path)):
            return 0
        numbers: dict[int, dict[str, int]] = {holder: {} for holder in holders}
        inside = area.path.rstrip("/") + "/"
        for folder in page.folders if page else ():
            for name, number in page.row_numbers(folder).items() if page else ():
                for holder in ledger.borrowers_of(slot_of(f"{inside}{folder}{name}".encode(errors="replace"))):
                    if holder in numbers:
                        numbers[holder][folder + name] = number
        calls = []
        listing = _listing(area, span.after, span.upto)
        listing.askedS = span.asked_s
        folders = [] if area.recursive else [at[:-1].encode(errors="replace").decode() for at in directories]
        for holder in holders:
            message = pb.Page(listing=listing, slots=ledger.loans[holder].slots, leadership=ledger.leadership)
            message.holder = holder
            message.hasOnlyFolders = area.loads
            if page is not None:
                add_rows(message, page, numbers[holder])
            message.folders.extend(folders)
            calls.append(self._page_calls.compare(message))
        confirmed_count = 0
        for holder, reply in zip(holders, await asyncio.gather(*calls), strict=True):
            if reply is None:
                await self._calls.go_on_without(holder, area.path)
            else:
                confirmed_count += reply.confirmedCount
                self._note_replaced(holder, reply.objects, span.asked_s)
        return confirmed_count

    def _note_replaced(self, holder: int, differing: Iterable[pb.OwnedObject], listed_s: float) -> None:
        """Record the rows that a listing contradicts, unless their worker has written them since it began."""
        loans = self._recalls.ledger.loans.get(holder)
        for each in differing:
            if loans is None or not loans.has_changed(each.path, listed_s):
                self._metadata.replaced[each.path] = _asked_s(each, self._master.freshness.now_s())

    def _start(self, path: str, work: Coroutine[Any, Any, bool]) -> asyncio.Task[bool]:
        task = self._master.syncs.start(work, "hand-over")
        self._under_way[task] = path
        task.add_done_callback(self._under_way.pop)
        return task

    async def _wait(self, concerns: Callable[[str], bool]) -> None:
        if tasks := [task for task, path in self._under_way.items() if concerns(path)]:
            with waiting_for(Wait.STORAGE):
                await asyncio.wait(tasks)
            if any(task.cancelled() for task in tasks):
                raise self._master.not_serving()

    async def _take(self, request: pb.HandOverRequest) -> bool:
        """Make one call, and load its objects; return whether the worker has more."""
        if (loans := self._recalls.ledger.loans.get(request.holder)) is None:
            return False
        claim = Claim[Recall](loans.next_number(), None)
        sent_s = self._master.freshness.now_s()
        if (reply := await self._calls.call(HAND_OVER, request)) is None:
            await self._calls.go_on_without(request.holder, request.path or request.range.folder)
            return False
        for path in [request.path] if request.path else [each.path for each in reply.objects]:
            loans.claimed(path, claim, is_tree=False)
        for each in reply.objects:
            if each.voidAgeS < math.inf:  # no page has contradicted it
                self._metadata.replaced.note_shown(each.path)
            if not each.isUnopened:
                self._metadata.missed.note_seen(each.path)
            other = self._void.pop(each.path, None)
            if not each.HasField("ageS"):  # several workers may have had the path, and the youngest record counts
                is_older = other is not None and _asked_s(*other) > _asked_s(each, sent_s)
                self._void[each.path] = other if other and is_older else (each, sent_s)
            else:  # the age includes the time of this call, which must not date it from before its mount
                each.ageS = max(0.0, min(each.ageS, sent_s - loans.vacant_s(each.path) - LENDING_S))
        loaded: Container[str] = ()
        try:
            with suppress(DiskFull):
                loaded = await self._load_all(reply.objects, sent_s) if reply.objects else ()
                return bool(reply.hasMore)
            self._recalls.ledger.note_unheard(request.holder)
            return False
        finally:
            for each in reply.objects:
                if each.HasField("ageS") and each.path not in loaded:  # no other record says that it was read
                    each.voidAgeS = each.ageS
                    each.ClearField("ageS")
                    self._void[each.path] = each, sent_s
                if loans.has_changed(each.path, sent_s):
                    self.forget_version(each.path)

    async def _load_all(
        self, objects: Sequence[pb.OwnedObject], sent_s: float, *, is_outage: bool = False
    ) -> Container[str]:
        """Return the paths that have got inodes."""
        loaded: dict[str, FoundStatus] = {}

        def load(context: OpContext) -> Chunks[None]:
            budget = StepBudget(STEP_OBJECTS)
            for each in objects:
                if budget.must_yield_before(each.path):
                    context = yield
                context.ids.handed_over[each.ufsPath, each.version.contentHash, each.version.lengthBytes] = each.fileId
                with suppress(AlluxioError):  # it leads through a file, for example
                    counts = self._counts(each, sent_s) if is_outage else each.HasField("ageS")
                    if counts and (status := self._load(context, each, sent_s, is_outage=is_outage)) is not None:
                        loaded[each.path] = status

        end_loading = self._metadata.begin_loading(loaded)
        try:
            await self._master.write_in_parts(load)
        finally:
            end_loading()
        self._recalls.counts.adoptions += len(loaded)
        for each in objects:
            # A void record from before this leadership may be older than a `needs_sync` whose time is unknown.
            if each.path in loaded and (each.HasField("ageS") or _asked_s(each, sent_s) > self._recalls.began_s):
                self._metadata.times.checked(each.path, _asked_s(each, sent_s))
        return loaded

    def _load(self, context: OpContext, owned: pb.OwnedObject, sent_s: float, *, is_outage: bool) -> FoundStatus | None:
        path = owned.path
        times = self._metadata.times
        found = lookup(context.tx, owned.path)
        ufs_path, mount = context.mounts.resolve(path)
        bucket = self._bucket_of(mount.mount_id, owned)
        if bucket is None or found.is_complete or ufs_path != owned.ufsPath or self._master.locks.blocks(path):
            return None
        new = [found.path_of(depth) for depth in range(len(found.inodes), len(found.names) + 1)]
        if (not is_outage and times.may_be_outdated(path, sent_s)) or self._master.published.below(new[:1]):
            return None
        status = found_status(bucket.ufs, _status_of(owned, bucket.folder), paths.name(path))
        listed = times.entry(path, mount.path)
        is_listed = listed and listed.status and listed.status.fingerprint == status.fingerprint
        asked_s = _asked_s(owned, sent_s)
        # In an outage, evidence that `needs_sync` has ended no longer speaks against the record.
        younger_s = times.invalid_s(path, Descendants.NONE, asked_s) if is_outage else asked_s
        if not is_listed and times.confirmed_s(path, mount.path) > younger_s:
            return None
        if listed is not None and not is_listed:
            times.changed(path, mount.path, asked_s)
        options = replace(self._options, accessed_ms=owned.accessedMs)
        load_metadata.load_path(context, path, {**dict.fromkeys(new, bucket.implied), path: status}, options)
        return status


def _name_below(folder: str, path: str) -> str:
    return paths.relative(path, folder).partition("/")[0]


def _asked_s(owned: pb.OwnedObject, sent_s: float) -> float:
    return float(sent_s - max(owned.ageS, owned.voidAgeS))


def _listing(area: Area, after: str, upto: str) -> pb.Listing:
    """A name in a storage may not be UTF-8, but no worker owns such a one."""
    after, upto = (position.encode(errors="replace").decode() for position in (after, upto))
    return pb.Listing(folder=area.path, after=after, upto=upto, isRecursive=area.recursive, takesUsedFolders=True)


def _status_of(owned: pb.OwnedObject, folder: UfsStatus) -> UfsStatus:
    """Return an OwnedObject, which has the owner and mode of any `folder` in its bucket."""
    version = owned.version
    return replace(
        folder,
        name=paths.name(owned.path),
        is_directory=False,
        length_bytes=version.lengthBytes,
        last_modified_ms=version.modifiedMs,
        content_hash=version.contentHash,
        is_hash_opaque=version.isHashOpaque,
        xattr=dict(version.xattr),
    )
