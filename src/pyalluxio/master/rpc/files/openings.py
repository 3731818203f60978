"""The leader's side of a miss: a worker opens files for its readers, many in one call.

A question gets the status that GetStatus would return at once, or a folder lease if its path has no inode. Everything
that takes time or has to be explained, such as a refusal, gets an empty answer: that reader then calls GetStatus.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Sized
from contextlib import suppress

from pyalluxio.concurrency.shielding import wait_for
from pyalluxio.errors import AlluxioError, DiskFull, InvalidArgument, InvalidPath, Unimplemented
from pyalluxio.master.leases import statuses
from pyalluxio.master.leases.pages import Pages
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.leases.supply import Supply
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.calls.object_attributes import ObjectAttributes
from pyalluxio.master.namespace.freshness.max_ages import IMMUTABLE
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, StorageFailed, Wanted
from pyalluxio.master.ops import checks, object_attributes
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.file_info import file_info
from pyalluxio.master.ops.forget_vanished import is_under_way
from pyalluxio.master.rpc.files.file_messages import file_info_message
from pyalluxio.master.rpc.files.folder_leases import FolderLeases, Offer
from pyalluxio.master.rpc.security.grant_service import GrantService
from pyalluxio.master.state import features
from pyalluxio.master.state.acl import READ
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.master.state.object_times import known_upto_ms
from pyalluxio.wire.auth import users
from pyalluxio.wire.blocks.read_frames import FETCHES, KEEPS_ACCESS_TIME, OPENS, WITH_ATTRIBUTES, is_opened_by_program
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import QUESTIONS_PER_CALL, may_be_fetched

BUCKET_WAIT_S = 0.5  # for the owner and mode of a bucket, at its first use
CLAIM_WAIT_S = 1.0  # a dead worker must not make the caller's other readers ask the leader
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
        self._objects = ObjectAttributes(master)
        self._folders = FolderLeases(master, metadata, recalls, supply, block_size_bytes)
        self._pages = Pages(master, metadata)
        self._now_s = master.clock.monotonic_s

    async def open(self, request: pb.OpenRequest) -> pb.OpenResponse:
        """Return the OpenResponse. Raises NotLeader; Unimplemented: only GetStatus opens files in this cluster."""
        _check_count(request.questions)
        fence = self._master.pipeline.fence()
        reply = pb.OpenResponse()
        budget = LoopBudget(STEP_FILES)
        size_bytes = 0
        arrived_s = self._now_s()
        reply.leadership = self._recalls.ledger.leadership
        with self._master.view() as context:
            if not (self._supply.is_enabled and features.is_on(context.tx, features.Feature.EXTENSIONS)):
                raise Unimplemented("This cluster has no leases. Readers have to ask the leader.")
            mounts = context.mounts
        offers: dict[str, Offer] = {}
        new_folders: list[str] = []
        permits = {(each.user, each.acls) for each in request.questions if each.acls}
        for question in request.questions:
            opening = reply.openings.add(isLeased=bool(question.acls))
            if may_be_fetched(path := question.path) and size_bytes < REPLY_BYTES and not question.acls:
                await budget.spend(path)
                with suppress(AlluxioError, TimeoutError):
                    if self._metadata.keys.is_new(mount_id := mounts.mount_of(path).mount_id):
                        await wait_for(self._metadata.keys.bucket(mount_id), BUCKET_WAIT_S)
                    with self._master.view(users.from_text(question.user)) as context:
                        if question.HasField("seen"):
                            opening.wasNews = bool(news := self._pages.seen(context, path, question.seen))
                            new_folders += [each for each in news if each != path]
                        else:
                            self._open(opening, context, question, request, offers)
                size_bytes += len(opening.status.info)
        if new_folders and (claimed := self._recalls.claiming(new_folders)) is not None:
            await asyncio.wait([claimed], timeout=CLAIM_WAIT_S)  # the pages of their workers lack them, too
            if not claimed.cancel():
                claimed.result()
        if worker_id := self._supply.worker_ids.get(request.holder):
            with suppress(DiskFull):
                if offers:
                    await self._folders.grant(reply, offers, request.holder, worker_id, request.movedVersion)
                if request.holder in self._recalls.ledger.loans:
                    reply.containers.extend(await self._folders.containers(worker_id, request.wantedIds))
        permits |= {(user, one.form.acls) for one in reply.leases if one.form.acls for user in offers[one.top].users}
        for user, acls in sorted(permits):
            self.add_permit(reply, user, acls, arrived_s)
        reply.sequence = self._recalls.sequence()
        await fence.confirm()
        return reply

    async def page(self, request: pb.PageRequest) -> pb.Page:
        """Return the Page for a PageRequest. Raises NotLeader."""
        fence = self._master.pipeline.fence()
        loans = self._recalls.ledger.loans.get(request.holder)
        if loans is None or not may_be_fetched(request.path):
            return pb.Page()
        page = pb.Page()
        with suppress(StorageFailed, InvalidPath, DiskFull):  # the reader learns the reason from GetStatus
            page = await self._pages.around(request.path, loans.slots, may_list=request.mayList)
        await fence.confirm()
        return page

    def add_permit(self, reply: pb.OpenResponse | pb.RenewResponse, text: str, acls: bytes, arrived_s: float) -> None:
        """Say in a reply until when a user may read what has some ACLs."""
        with suppress(InvalidArgument):
            user = users.from_text(text)
            until_s = self._now_s() + self._master.groups.refresh(str(user)) - arrived_s
            with self._master.view(user) as context:
                may_read = statuses.may_read(context, acls)
            reply.permits.add(user=text, acls=acls, untilS=until_s if may_read else -math.inf)

    def _open(
        self,
        opening: pb.Opening,
        context: ReadContext,
        question: pb.Question,
        request: pb.OpenRequest,
        offers: dict[str, Offer],
    ) -> None:
        path = question.path
        supply = self._supply
        outbox = supply.outboxes.get(worker_id := supply.worker_ids.get(request.holder, 0))
        if outbox is None or outbox.holder != request.holder:
            return
        checks.check_traversal(context, found := lookup(context.tx, path))
        if (inode := found.inode) is None:
            if supply.owners.of(path) == worker_id:
                opening.isLeased = self._folders.offer(offers, context, found, request.holder, question)
            return
        if not (question.flags & FETCHES and _may_open(context, found)):
            return
        is_cold = len(inode.block_ids) == 1 and not context.locations(inode.block_ids[0])
        is_cold = is_cold and not context.partly_cached(inode.block_ids[0])[0] and self.is_object(context, path, inode)
        is_owner = is_cold and supply.owners.of_block(inode.block_ids[0]) == worker_id
        if not self._is_known(context, question, inode):
            if not (is_owner and self._can_fetch_confirm(context, path)):
                return
            opening.isUnconfirmed = True
            opening.status.sameUptoMs = same_upto_ms(inode)
        self._answer(opening.status, context, found)
        if is_opened_by_program(question.flags):
            self._metadata.note_read(path)
        opening.isOwner = is_owner
        if question.flags & (OPENS | KEEPS_ACCESS_TIME) == OPENS:
            self._master.access_times.note(inode.id, inode.last_accessed_ms, context.now_ms)
        if is_owner:
            supply.read_cold(outbox, path)

    def _can_fetch_confirm(self, context: ReadContext, path: str) -> bool:
        """Return whether one GET may take the place of a HEAD and a GET. A sync interval compares more than that."""
        ages, _ = self._metadata.freshness.ages_at(context, path, Wanted())
        is_away = self._master.under_storages.health(context.mounts.mount_of(path).mount_id).is_away
        return not is_away and (ages is IMMUTABLE or (ages.may_reuse and not ages.is_interval))

    def _is_known(self, context: ReadContext, question: pb.Question, inode: Inode) -> bool:
        """Return whether a status needs no request to its storage."""
        if question.flags & WITH_ATTRIBUTES and self._objects.are_due_for(context, question.path, inode, again=False):
            return False
        return self._metadata.use_status(context, question.path, Wanted()) is not None

    def _answer(self, status: pb.Status, context: ReadContext, found: Lookup) -> None:
        ages, _ = self._metadata.freshness.ages_at(context, found.path, Wanted())
        self.describe(status, context, found, self._now_s(), is_volatile=not ages.may_reuse)

    def is_object(self, context: ReadContext, path: str, inode: Inode) -> bool:
        """Return whether one HEAD can confirm a file. An empty object may have become a folder."""
        if not object_attributes.is_stored(inode) or is_under_way(inode) or inode.length_bytes <= 0:
            return False
        return self._master.under_storages.of_mount(context.mounts.mount_of(path).mount_id).is_object_store

    def describe(
        self, status: pb.Status, context: ReadContext, found: Lookup, arrived_s: float, *, is_volatile: bool
    ) -> None:
        """Fill in what every Status has, leased or not."""
        path = found.path
        inode = found.deepest
        now_s = self._now_s()
        self._metadata.replaced.note_shown(path)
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


def same_upto_ms(inode: Inode) -> int:
    """Return the latest time that an object with the hash of a file may have, if it is to confirm its status."""
    return min(known_upto_ms(inode.last_modified_ms, inode.xattr), object_attributes.current_upto_ms(inode))


def _may_open(context: ReadContext, found: Lookup) -> bool:
    """Return whether a worker may answer a user, who may pass the folders above, for an existing path."""
    path = found.path
    inode = found.deepest
    if inode.is_directory or not (checks.may(context, inode, READ) and checks.credential_permits(context, path, READ)):
        return False
    # A new leader that lacks some locations waits for them in GetStatus.
    return statuses.is_leasable(context, path, inode, if_uncached=not context.may_lack_places)


def _check_count(files: Sized) -> None:
    if len(files) > QUESTIONS_PER_CALL:
        raise InvalidArgument(f"The call names {len(files)} files; send at most {QUESTIONS_PER_CALL} at once.")
