"""Gives inodes to the objects that workers have fetched in open trees, many in one commit.

A report is evidence from a moment ago, like a kept page of a listing. It is refused if the cluster has changed its path
since, or has younger evidence for another version; the worker then drops the content.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import found_status
from pyalluxio.master.namespace.sync.first_reads import looked_up_status
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import load_metadata, object_attributes, sync_metadata
from pyalluxio.master.ops.context import Chunks, OpContext
from pyalluxio.master.ops.forget_vanished import is_under_way
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import ADOPTED_WITHIN_S, may_be_fetched

STEP_OBJECTS = 48


class Adoption:
    """One report of a worker; `run` it once."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata, recalls: Recalls, block_size_bytes: int) -> None:
        self._master = master
        self._metadata = metadata
        self._recalls = recalls
        self._options = load_metadata.LoadOptions(block_size_bytes)
        self._confirmed: list[tuple[str, float]] = []  # each with the time of its request
        self._unlisted: list[tuple[str, str, float]] = []  # new paths that no page has, with their mount points
        self._differing: list[str] = []
        self._loaded: dict[str, FoundStatus] = {}

    async def run(self, objects: Sequence[Any]) -> Any:
        """Return the AdoptResponse, without statuses. Raises NotLeader; Busy; DiskFull; StorageFailed."""
        first_reads, buckets = self._metadata.first_reads, {}
        for mount_id in {each.mountId for each in objects}:
            if self._master.mount_by_id(mount_id) is not None and isinstance(
                ufs := self._master.under_storages.of_mount(mount_id), ObjectUfs
            ):
                folder = await first_reads.any_folder(mount_id, ufs)
                buckets[mount_id] = ufs, folder, found_status(ufs, folder, "")

        def adopt_all(context: OpContext) -> Chunks[Any]:
            reply, budget = pb.AdoptResponse(), StepBudget(STEP_OBJECTS)
            self._confirmed, self._unlisted, self._differing = [], [], []
            for each in objects:
                adoption = reply.adoptions.add()
                if each.mountId not in buckets or not may_be_fetched(each.path) or each.found.lengthBytes <= 0:
                    continue
                if budget.must_yield_before(each.path):
                    context = yield
                ufs, folder, implied = buckets[each.mountId]
                if status := looked_up_status(each.found, folder, paths.name(each.path)):
                    age_s = min(ADOPTED_WITHIN_S, max(0.0, self._master.clock.monotonic_s() - each.askedS))
                    with suppress(AlluxioError):  # it leads through a file, for example
                        self._adopt(context, each, first_reads.found(ufs, status, int(age_s * 1000)), implied, adoption)
            return reply

        end_loading = self._metadata.begin_loading(self._loaded)
        try:
            reply = await self._master.write_in_parts(adopt_all)
        finally:
            end_loading()
        for first_new, top, asked_s in self._unlisted:
            self._metadata.times.changed(first_new, top, asked_s)
        for path, asked_s in self._confirmed:
            self._metadata.times.checked(path, asked_s)
        if self._differing:
            self._metadata.revalidation.start(self._compare(), "compare-fetched")
        return reply

    def _adopt(self, context: OpContext, fetched: Any, status: FoundStatus, implied: FoundStatus, reply: Any) -> None:
        path, now_s = fetched.path, self._master.clock.monotonic_s()
        mount, asked_s = context.mounts.mount_of(path), min(fetched.askedS, now_s)
        is_current = fetched.leadership == self._recalls.ledger.leadership and asked_s > now_s - ADOPTED_WITHIN_S
        if not is_current or mount.mount_id != fetched.mountId:
            return
        if self._master.locks.blocks(path):
            reply.isBusy = True
            return
        found = lookup(context.tx, path)
        if (inode := found.inode) is None:
            times = self._metadata.times
            listed = times.entry(path, mount.path) if times.page_bytes else None
            is_listed = bool(listed and listed.status and listed.status.fingerprint == status.fingerprint)
            if self._is_published(found) or (not is_listed and self._may_be_old(path, mount.path, asked_s)):
                return
            new = [found.path_of(depth) for depth in range(len(found.inodes), len(found.names))]
            options = replace(self._options, is_opened=fetched.isOpened)
            inode = load_metadata.load_path(context, path, {**dict.fromkeys(new, implied), path: status}, options)
            self._loaded[path] = status
            if not is_listed and self._metadata.revalidation.has_max_age(path):
                first_new = next((folder for folder in new if not times.is_unloaded(folder, mount.path)), path)
                self._unlisted.append((first_new, mount.path, asked_s))
        elif self._is_same(path, inode, status):
            context.settings.note_use(inode.id)
            if status.xattr and object_attributes.are_unknown(inode):
                object_attributes.record(context, inode, status.xattr)
            if fetched.isOpened:
                self._master.access_times.note(inode.id, inode.last_accessed_ms, context.now_ms)
        else:
            return
        self._confirmed.append((path, asked_s))
        reply.blockId = inode.block_ids[0]
        reply.isWanted = len(inode.block_ids) == 1 and not context.locations(reply.blockId)

    def _may_be_old(self, path: str, top: str, asked_s: float) -> bool:
        times = self._metadata.times
        return times.may_be_outdated(path, asked_s) or times.confirmed_s(path, top) > asked_s

    def _is_published(self, found: Lookup) -> bool:
        published = self._master.published
        return bool(published.open and published.below((found.path_of(len(found.inodes)),)))

    def _is_same(self, path: str, inode: Inode, status: FoundStatus) -> bool:
        if not object_attributes.is_stored(inode) or is_under_way(inode):
            return False
        change = sync_metadata.decide(inode, status).change
        if change is sync_metadata.Change.NOTHING and inode.length_bytes == status.length_bytes:
            return True
        self._differing.append(path)
        return False

    async def _compare(self) -> None:
        """Load the new versions, which could otherwise never be cached where answers do not expire."""
        for path in self._differing:
            with suppress(AlluxioError):
                await self._metadata.sync(path, Wanted(is_revalidation=True, keeps_permissions=True), Descendants.NONE)
