"""Gives inodes to the objects of workers when a call needs them, as for an official client, a rename or a pin.

The inode gets the id that the worker has chosen. So its block stays cached, and its readers notice nothing. A worker's
record is evidence like a kept page, and needs no request. If the leader has younger evidence, or the worker
has missed claims, the caller asks the bucket as usual, and the id is used if the version is still the same.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.client.ownership import slot_of
from pyalluxio.errors import AlluxioError, DiskFull
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.leases.ledger import Recall
from pyalluxio.master.leases.loans import Claim
from pyalluxio.master.leases.owner_calls import OwnerCalls
from pyalluxio.master.leases.pages import add_rows
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.namespace.freshness.sync_times import Span
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import StorageFailed, found_status
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops import load_metadata
from pyalluxio.master.ops.context import Chunks, OpContext
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.ops.sync_tree import Area
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.ufs import UfsStatus
from pyalluxio.wire.gen import lease_pb2 as pb

STEP_OBJECTS = 48
HANGING_S = 0.25


class OwnedObjects:
    """The `Owners` of a master."""

    def __init__(
        self, master: FileSystemMaster, metadata: Metadata, recalls: Recalls, calls: OwnerCalls, block_size_bytes: int
    ) -> None:
        self._master = master
        self._metadata = metadata
        self._recalls = recalls
        self._calls = calls
        self._options = load_metadata.LoadOptions(block_size_bytes)
        # By path or folder. Until they end, their objects are neither at a worker nor in the namespace.
        self._under_way: dict[asyncio.Task[Any], str] = {}

    async def take_over(self, path: str, *, may_hang: bool = False) -> None:
        ledger = self._recalls.ledger
        if ledger.loans and self._master.inode_at(path) is None:
            if path not in self._under_way.values():
                for holder in ledger.owners_at(path, is_tree=False):
                    self._start(path, self._take(pb.HandOverRequest(holder=holder, path=path)))
            await self._wait(partial(paths.has_prefix, path), HANGING_S if may_hang else None)

    async def take_over_all(self, area: Area, after: str, upto: str) -> None:
        holders = self._recalls.ledger.owners_at(area.path, is_tree=True)
        while holders:
            listing = _listing(area, after, upto)
            tasks = [
                self._start(area.path, self._take(pb.HandOverRequest(holder=one, range=listing))) for one in holders
            ]
            await self._wait(lambda other: paths.has_prefix(other, area.path) or paths.has_prefix(area.path, other))
            holders = [holder for holder, task in zip(holders, tasks, strict=True) if task.result()]

    async def compare(self, area: Area, span: Span) -> int:
        ledger, page = self._recalls.ledger, span.page
        if not (holders := ledger.owners_at(area.path, is_tree=True)):
            return 0
        numbers: dict[int, dict[str, int]] = {holder: {} for holder in holders}
        inside = area.path.rstrip("/") + "/"
        for folder in page.folders if page else ():
            for name, number in page.row_numbers(folder).items() if page else ():
                for holder in ledger.borrowers_of(slot_of(f"{inside}{folder}{name}".encode(errors="replace"))):
                    if holder in numbers:
                        numbers[holder][folder + name] = number
        calls, listing = [], _listing(area, span.after, span.upto)
        listing.askedS = span.asked_s
        for holder in holders:
            message = pb.Page(listing=listing, slots=ledger.loans[holder].slots, leadership=ledger.leadership)
            message.holder = holder
            if page is not None:
                add_rows(message, page, numbers[holder])
            calls.append(self._calls.call(holder, "ComparePage", message))
        return sum(reply.confirmedCount for reply in await asyncio.gather(*calls) if reply is not None)

    def _start(self, path: str, work: Coroutine[Any, Any, bool]) -> asyncio.Task[bool]:
        task = self._master.syncs.start(work, "hand-over")
        self._under_way[task] = path
        task.add_done_callback(self._under_way.pop)
        return task

    async def _wait(self, concerns: Callable[[str], bool], timeout_s: float | None = None) -> None:
        if tasks := [task for task, path in self._under_way.items() if concerns(path)]:
            with waiting_for(Wait.STORAGE):
                await asyncio.wait(tasks, timeout=timeout_s)
            if any(task.cancelled() for task in tasks):
                raise self._master.not_serving()

    async def _take(self, request: Any) -> bool:
        """Make one call, and load its objects; return whether the worker has more."""
        if (loans := self._recalls.ledger.loans.get(request.holder)) is None:
            return False
        claim, sent_s = Claim[Recall](loans.next_number(), None), self._master.freshness.now_s()
        if (reply := await self._calls.call(request.holder, "HandOver", request)) is None:
            return False
        for path in [request.path] if request.path else [each.path for each in reply.objects]:
            loans.claimed(path, claim, is_tree=False)
        if reply.objects:
            with suppress(DiskFull):
                await self._load_all(reply.objects, sent_s)
                return bool(reply.hasMore)
        return False

    async def _load_all(self, objects: Sequence[Any], sent_s: float) -> None:
        loaded: dict[str, FoundStatus] = {}
        with self._master.view() as context:
            mount_ids = {context.mounts.mount_of(each.path).mount_id for each in objects}
        for mount_id in sorted(mount_ids):
            with suppress(StorageFailed):
                await self._metadata.keys.bucket(mount_id)

        def load(context: OpContext) -> Chunks[None]:
            budget = StepBudget(STEP_OBJECTS)
            for each in objects:
                if budget.must_yield_before(each.path):
                    context = yield
                context.ids.handed_over[each.ufsPath, each.version.contentHash, each.version.lengthBytes] = each.fileId
                with suppress(AlluxioError):  # it leads through a file, for example
                    if each.HasField("ageS") and (status := self._load(context, each, sent_s)) is not None:
                        loaded[each.path] = status

        end_loading = self._metadata.begin_loading(loaded)
        try:
            await self._master.write_in_parts(load)
        finally:
            end_loading()
        self._recalls.counts.adoptions += len(loaded)
        for each in objects:
            if each.path in loaded:
                self._metadata.times.checked(each.path, sent_s - each.ageS)

    def _load(self, context: OpContext, owned: Any, sent_s: float) -> FoundStatus | None:
        path, times, found = owned.path, self._metadata.times, lookup(context.tx, owned.path)
        ufs_path, mount = context.mounts.resolve(path)
        bucket = self._metadata.keys.known_bucket(mount.mount_id)
        if bucket is None or found.is_complete or ufs_path != owned.ufsPath or self._master.locks.blocks(path):
            return None
        new = [found.path_of(depth) for depth in range(len(found.inodes), len(found.names) + 1)]
        if times.may_be_outdated(path, sent_s) or self._master.published.below(new[:1]):
            return None
        status = found_status(bucket.ufs, _status_of(owned.version, bucket.folder), paths.name(path))
        listed = times.entry(path, mount.path)
        is_listed = listed and listed.status and listed.status.fingerprint == status.fingerprint
        if not is_listed and times.confirmed_s(path, mount.path) > sent_s - owned.ageS:
            return None
        if listed is not None and not is_listed:
            times.changed(path, mount.path, sent_s - owned.ageS)
        options = replace(self._options, accessed_ms=owned.accessedMs)
        load_metadata.load_path(context, path, {**dict.fromkeys(new, bucket.implied), path: status}, options)
        return status


def _listing(area: Area, after: str, upto: str) -> Any:
    """A name in a storage may not be UTF-8, but no worker owns such a one."""
    after, upto = (position.encode(errors="replace").decode() for position in (after, upto))
    return pb.Listing(folder=area.path, after=after, upto=upto, isRecursive=area.recursive)


def _status_of(version: Any, folder: UfsStatus) -> UfsStatus:
    """Return a Version, which has the owner and mode of any `folder` in its bucket."""
    return replace(
        folder,
        is_directory=False,
        length_bytes=version.lengthBytes,
        last_modified_ms=version.modifiedMs,
        content_hash=version.contentHash,
        is_hash_opaque=version.isHashOpaque,
        xattr=dict(version.xattr),
    )
