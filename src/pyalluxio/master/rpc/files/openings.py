"""The leader's side of a miss: a worker opens files for its readers, many in one call.

A question gets the status that GetStatus would return at once, or else a ticket. Everything that takes time or has to
be explained, such as a refusal or a missing name, gets an empty answer: that reader then calls GetStatus.
"""

from __future__ import annotations

from collections.abc import Sized
from contextlib import suppress
from typing import Any

from pyalluxio.errors import AlluxioError, InvalidArgument, Unimplemented
from pyalluxio.master.leases import statuses
from pyalluxio.master.leases.adoption import Adoption
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.leases.supply import Supply
from pyalluxio.master.leases.tickets import Tickets
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.calls.object_attributes import ObjectAttributes
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import checks, object_attributes
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.file_info import file_info
from pyalluxio.master.ops.forget_vanished import is_under_way
from pyalluxio.master.rpc.files.file_messages import file_info_message
from pyalluxio.master.rpc.security.grant_service import GrantService
from pyalluxio.master.state import features
from pyalluxio.master.state.acl import READ
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.shielding import wait_for
from pyalluxio.wire.auth import users
from pyalluxio.wire.blocks.read_frames import KEEPS_ACCESS_TIME, OPENS, STORAGE_WAIT_S, WITH_ATTRIBUTES
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import TICKETS_PER_CALL, may_be_fetched

BUCKET_WAIT_S = 0.5  # for the owner and mode of a bucket, at its first use
STEP_FILES = 32  # between two turns of the event loop
REPLY_BYTES = 1 << 20


class Openings:
    """grants  in secure mode"""

    def __init__(
        self,
        master: FileSystemMaster,
        metadata: Metadata,
        recalls: Recalls,
        supply: Supply,
        grants: GrantService | None,
        block_size_bytes: int,
    ) -> None:
        self._master = master
        self._metadata = metadata
        self._recalls = recalls
        self._supply = supply
        self._grants = grants
        self._block_size_bytes = block_size_bytes
        self._objects = ObjectAttributes(master)
        self._tickets = Tickets(master, metadata, recalls, block_size_bytes)
        self._now_s = master.clock.monotonic_s

    async def open(self, request: Any) -> Any:
        """Return the OpenResponse. Raises NotLeader; Unimplemented: only GetStatus opens files in this cluster."""
        _check_count(request.questions)
        fence, reply, budget, size_bytes = self._master.pipeline.fence(), pb.OpenResponse(), LoopBudget(STEP_FILES), 0
        if request.waits and request.questions:
            await self._recalls.until_returned(request.questions[0].path, False)
        with self._master.view() as context:
            if not (self._supply.is_enabled and features.is_on(context.tx, features.Feature.TICKETS)):
                raise Unimplemented("This cluster has no leases. Readers have to ask the leader.")
            mounts = context.mounts
        for question in request.questions:
            opening = reply.openings.add()
            if may_be_fetched(path := question.path) and size_bytes < REPLY_BYTES:
                await budget.spend(path)
                with suppress(AlluxioError, TimeoutError):
                    if self._metadata.keys.is_new(mount_id := mounts.mount_of(path).mount_id):
                        await wait_for(self._metadata.keys.bucket(mount_id), BUCKET_WAIT_S)
                    with self._master.view(users.from_text(question.user)) as context:
                        self._open(opening, context, question, request.holder)
                size_bytes += len(opening.status.info)
        await fence.confirm()
        return reply

    def _open(self, opening: Any, context: ReadContext, question: Any, holder: int) -> None:
        path, supply, found = question.path, self._supply, lookup(context.tx, question.path)
        outbox = supply.outboxes.get(worker_id := supply.worker_ids.get(holder, 0))
        if outbox is None or outbox.holder != holder:
            return
        checks.check_traversal(context, found)
        if (inode := found.inode) is None:
            is_owner = supply.owners.of(path) == worker_id and self._tickets.will_be_readable(context, path)
        elif _may_open(context, found):
            is_cold = len(inode.block_ids) == 1 and not context.locations(inode.block_ids[0])
            is_cold = (
                is_cold and not context.partly_cached(inode.block_ids[0])[0] and self.is_object(context, path, inode)
            )
            is_owner = is_cold and supply.owners.of_block(inode.block_ids[0]) == worker_id
        else:
            return
        if (other := self._recalls.ledger.tickets.get(path)) is not None and is_owner:
            self._recalls.hurry([path])
            opening.isBusy = other.holder == holder and self._now_s() < other.issued_s + STORAGE_WAIT_S
        elif inode is not None and self._is_known(context, question, inode):
            self._answer(opening.status, context, found)
            opening.isOwner = is_owner
            context.settings.note_use(inode.id)
            if question.flags & (OPENS | KEEPS_ACCESS_TIME) == OPENS:
                self._master.access_times.note(inode.id, inode.last_accessed_ms, context.now_ms)
        elif is_owner:
            self._tickets.issue(opening.ticket, context, found, holder, question)
        if opening.isOwner or opening.HasField("ticket"):
            supply.read_cold(outbox, path)

    def _is_known(self, context: ReadContext, question: Any, inode: Inode) -> bool:
        """Return whether a status needs no request to its storage."""
        if question.flags & WITH_ATTRIBUTES and self._objects.are_due_for(context, question.path, inode, again=False):
            return False
        return self._metadata.use_status(context, question.path, Wanted()) is not None

    async def adopt(self, request: Any) -> Any:
        """Return the AdoptResponse. Raises NotLeader; Busy; DiskFull."""
        _check_count(request.objects)
        fence, budget = self._master.pipeline.fence(), LoopBudget(STEP_FILES)
        reply = await Adoption(self._master, self._metadata, self._recalls, self._block_size_bytes).run(request.objects)
        for fetched, adoption in zip(request.objects, reply.adoptions, strict=True):
            self._recalls.counts.adoptions += bool(adoption.blockId)
            if fetched.wantsStatus and may_be_fetched(path := fetched.question.path):
                await budget.spend(path)
                with suppress(AlluxioError), self._master.view(users.from_text(fetched.question.user)) as context:
                    checks.check_traversal(context, found := lookup(context.tx, path))
                    if not fetched.HasField("found"):
                        self._tickets.note_in_vain(found)
                    elif found.inode and found.inode.block_ids[:1] == (adoption.blockId,) and _may_open(context, found):
                        self._answer(adoption.status, context, found)
        await fence.confirm()
        return reply

    def _answer(self, status: Any, context: ReadContext, found: Lookup) -> None:
        ages, _ = self._metadata.freshness.ages_at(context, found.path, Wanted())
        self.describe(status, context, found, self._now_s(), is_volatile=not ages.may_reuse)

    def is_object(self, context: ReadContext, path: str, inode: Inode) -> bool:
        """Return whether one HEAD can confirm a file. An empty object may have become a folder."""
        if not object_attributes.is_stored(inode) or is_under_way(inode) or inode.length_bytes <= 0:
            return False
        return self._master.under_storages.of_mount(context.mounts.mount_of(path).mount_id).is_object_store

    def describe(
        self, status: Any, context: ReadContext, found: Lookup, arrived_s: float, *, is_volatile: bool
    ) -> None:
        """Fill in what every Status has, leased or not."""
        path, inode, now_s = found.path, found.deepest, self._now_s()
        due_ms = self._master.access_times.due_ms(inode.last_accessed_ms)
        status.accessDueS = now_s - arrived_s + (due_ms - context.now_ms) / 1000
        status.acls = statuses.acls_of(context, found.inodes)
        status.lacksAttributes = self._objects.are_due_for(context, path, inode, again=False)
        if self._grants is not None and inode.block_ids:
            status.grant = self._grants.unsigned(context, inode, path)
        info = file_info_message(file_info(context, inode, path))
        if is_volatile:
            info.isVolatile = True
        status.info = info.SerializeToString(deterministic=True)


def _may_open(context: ReadContext, found: Lookup) -> bool:
    """Return whether a worker may answer a user, who may pass the folders above, for an existing path."""
    path, inode = found.path, found.deepest
    if inode.is_directory or not (checks.may(context, inode, READ) and checks.credential_permits(context, path, READ)):
        return False
    # A new leader that lacks some locations waits for them in GetStatus.
    return statuses.is_leasable(context, path, inode, if_uncached=not context.may_lack_places)


def _check_count(files: Sized) -> None:
    if len(files) > TICKETS_PER_CALL:
        raise InvalidArgument(f"The call names {len(files)} files; send at most {TICKETS_PER_CALL} at once.")
