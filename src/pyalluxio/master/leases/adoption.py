"""Gives inodes to the objects that workers have fetched with tickets, many in one commit.

A report is evidence from a moment ago, like a kept page of a listing. It is refused if its ticket is void, or the
leader has younger evidence for another version; the worker then drops the content.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError
from pyalluxio.master.leases.ledger import Ticket
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import load_metadata, object_attributes, sync_metadata
from pyalluxio.master.ops.context import Chunks, OpContext
from pyalluxio.master.ops.forget_vanished import is_under_way
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.ufs import UfsStatus
from pyalluxio.wire.blocks.read_frames import KEEPS_ACCESS_TIME, OPENS
from pyalluxio.wire.gen import lease_pb2 as pb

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
        ledger, reply = self._recalls.ledger, pb.AdoptResponse(adoptions=[{}] * len(objects))
        tickets: dict[int, Ticket] = {}  # by their place in the request
        for index, each in enumerate(objects):
            ticket = ledger.tickets.get(each.question.path)
            if ticket and (each.ticket.leadership, each.ticket.issuedS) == (ledger.leadership, ticket.issued_s):
                tickets[index], ticket.is_leased = ticket, False

        def adopt_all(context: OpContext) -> Chunks[None]:
            budget = StepBudget(STEP_OBJECTS)
            self._confirmed, self._unlisted, self._differing = [], [], []
            for index, ticket in tickets.items():
                fetched, adoption = objects[index], reply.adoptions[index]
                if budget.must_yield_before(fetched.question.path):
                    context = yield
                adoption.Clear()
                is_valid = not ticket.is_void and ledger.tickets.get(fetched.question.path) is ticket
                if is_valid and fetched.found.lengthBytes > 0:  # an empty object may be a folder
                    with suppress(AlluxioError):  # it leads through a file, for example
                        self._adopt(context, fetched, adoption)

        end_loading = self._metadata.begin_loading(self._loaded)
        try:
            await self._master.write_in_parts(adopt_all)
        finally:
            end_loading()
            for index, ticket in tickets.items():
                if (
                    ledger.tickets.get(path := objects[index].question.path) is ticket
                    and not reply.adoptions[index].isBusy
                ):
                    del ledger.tickets[path]
            self._recalls.has_returns.set()
        for first_new, top, asked_s in self._unlisted:
            self._metadata.times.changed(first_new, top, asked_s)
        for path, asked_s in self._confirmed:
            self._metadata.times.checked(path, asked_s)
        if self._differing:
            self._metadata.revalidation.start(self._compare(), "compare-fetched")
        return reply

    def _adopt(self, context: OpContext, fetched: Any, reply: Any) -> None:
        path, asked_s, keys = fetched.question.path, fetched.ticket.issuedS, self._metadata.keys
        mount, is_opened = context.mounts.mount_of(path), fetched.question.flags & (OPENS | KEEPS_ACCESS_TIME) == OPENS
        if mount.mount_id != fetched.ticket.mountId or (bucket := keys.known_bucket(mount.mount_id)) is None:
            return
        if self._master.locks.blocks(path):
            reply.isBusy = True
            return
        age_ms = max(0, int((self._master.clock.monotonic_s() - asked_s) * 1000))
        status = keys.found(bucket.ufs, _status_of(fetched.found, bucket.folder, paths.name(path)), age_ms)
        bucket.lengths.append(status.length_bytes)
        found = lookup(context.tx, path)
        if (inode := found.inode) is None:
            times = self._metadata.times
            listed = times.entry(path, mount.path) if times.page_bytes else None
            is_listed = bool(listed and listed.status and listed.status.fingerprint == status.fingerprint)
            if self._is_published(found) or (not is_listed and self._may_be_old(path, mount.path, asked_s)):
                return
            new = [found.path_of(depth) for depth in range(len(found.inodes), len(found.names))]
            options = replace(self._options, is_opened=is_opened)
            inode = load_metadata.load_path(
                context, path, {**dict.fromkeys(new, bucket.implied), path: status}, options
            )
            self._loaded[path] = status
            if not is_listed and self._metadata.freshness.has_max_age(path):
                first_new = next((folder for folder in new if not times.is_unloaded(folder, mount.path)), path)
                self._unlisted.append((first_new, mount.path, asked_s))
        elif self._is_same(path, inode, status):
            context.settings.note_use(inode.id)
            if status.xattr and object_attributes.are_unknown(inode):
                object_attributes.record(context, inode, status.xattr)
            if is_opened:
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
        published, first = self._master.published, found.path_of(len(found.inodes))
        return bool(published.open and published.below((first,)))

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
                await self._metadata.path_sync.sync(
                    path, Wanted(is_revalidation=True, keeps_permissions=True), Descendants.NONE
                )


def _status_of(found: Any, folder: UfsStatus, name: str) -> UfsStatus:
    """Return a FoundObject, which has the owner and mode of any `folder` in its bucket."""
    return replace(
        folder,
        name=name,
        is_directory=False,
        length_bytes=found.lengthBytes,
        last_modified_ms=found.lastModifiedMs if found.HasField("lastModifiedMs") else None,
        content_hash=found.contentHash if found.HasField("contentHash") else None,
        is_hash_opaque=found.isHashOpaque,
        xattr=dict(found.xattr),
    )
