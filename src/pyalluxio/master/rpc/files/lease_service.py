"""`LeaseService`: workers renew their leases, report their reads, and get statuses and recalls."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice

from pyalluxio import path as paths
from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, InvalidPath, NotLeader, ResourceExhausted
from pyalluxio.fairness.token_bucket import TokenBucket
from pyalluxio.journal.entries import LeaseEntry
from pyalluxio.master.cluster.worker_news import WorkerNews
from pyalluxio.master.leases import statuses
from pyalluxio.master.leases.history import bypassed_trees
from pyalluxio.master.leases.id_stock import CONTAINER_MAX, RANGE_CONTAINERS
from pyalluxio.master.leases.ledger import HOLDERS_MAX, Holder
from pyalluxio.master.leases.recalls import Recalls, new_number
from pyalluxio.master.leases.supply import Outbox, Supply
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.freshness.max_ages import CHECKED_FROM_S, LISTING_AGE, MAX_AGE, SYNC_INTERVAL
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.mounted_folder import CHECK_KEY
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.persist_done import cluster_id
from pyalluxio.master.rpc.files.openings import Openings, same_upto_ms
from pyalluxio.master.rpc.security.grant_service import GrantService
from pyalluxio.master.state.ids import SPARE_CONTAINERS
from pyalluxio.master.state.inode_tree import inode_at, lookup
from pyalluxio.master.state.tx import CONTAINER_LIMIT, COUNTERS
from pyalluxio.wire import pace
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import (
    IDLE_WAIT_S,
    PATH_BYTES_MAX,
    REPORTED_MAX,
    STATUS_FORMAT,
    TREES_MAX,
)
from pyalluxio.wire.server.handlers import Call

STATUSES_MAX = 512  # in one reply
TURN_WAIT_S = 1.0
LISTINGS_MAX = 256
REPLY_BYTES = 1 << 20
STEP_BYTES = 32 << 10  # of statuses, between two turns of the event loop
# Only a path's own worker learns where its blocks move. Any other one has to ask again after this time.
GUEST_S = 3.0
# Each new access time costs a journal entry and a new status. Further ones stay due, for a later open.
ACCESS_TIMES_PER_S = 100
ACCESS_TIMES_SAVED_MS = 100_000
# These decide what a new object looks like, and above all who may read it.
OBJECT_PROPERTIES = (
    "alluxio.master.whitelist",
    "alluxio.security.authorization.permission.umask",
    "alluxio.underfs.gcs.default.mode",
    "alluxio.underfs.object.store.mount.shared.publicly",
    "alluxio.underfs.s3.default.mode",
    "alluxio.underfs.s3.inherit.acl",
    "alluxio.underfs.s3.owner.id.to.username.mapping",
    "alluxio.user.block.size.bytes.default",
)


class LeaseService:
    """The calls by which workers get and renew their leases. `grants` is set in secure mode."""

    def __init__(
        self,
        conf: Configuration,
        master: FileSystemMaster,
        metadata: Metadata,
        recalls: Recalls,
        supply: Supply,
        news: WorkerNews,
        grants: GrantService | None,
    ) -> None:
        self._master = master
        self._metadata = metadata
        self._recalls = recalls
        self._supply = supply
        self._news = news
        self._grants = grants
        self._is_filling = False
        self._in_line: dict[int, None] = {}  # holders
        self._now_s = master.clock.monotonic_s
        block_size_bytes = conf.size_bytes("alluxio.user.block.size.bytes.default")
        self._openings = Openings(master, metadata, recalls, supply, grants, block_size_bytes)
        self._opens = TokenBucket(
            ACCESS_TIMES_PER_S, master.clock.now_ms() - ACCESS_TIMES_SAVED_MS, ACCESS_TIMES_SAVED_MS
        )
        self._cluster_id = 0, ""  # with the leadership that has read it
        own = master.settings
        # A start without the check gives a folder its default age again; see `unshared_folders.py`.
        ages = [conf.text_or_none(name) for name in (MAX_AGE, LISTING_AGE, SYNC_INTERVAL, CHECK_KEY)]
        root = [(name, text) for name, text in sorted(own.root_mount.properties) if name in (MAX_AGE, LISTING_AGE)]
        access = own.permission_enabled, own.is_secure, own.supergroup, master.access_times.due_ms(0)
        # Each master of a shared cache has an empty root of its own.
        root_uri = "" if conf.text_or_none("alluxio.master.share.folder") else own.root_mount.ufs_uri
        self._settings = _hash_of(STATUS_FORMAT, supply.is_enabled, root_uri, root, ages, access)
        of_root = [(name, text) for name, text in own.root_mount.properties if name in OBJECT_PROPERTIES]
        self._object_settings = _hash_of(of_root, *map(conf.text_or_none, OBJECT_PROPERTIES))

    async def renew_lease(self, request: pb.RenewRequest, call: Call) -> pb.RenewResponse:
        """Not one of the `LeaderCalls`, which would report it as slow: it confirms the leadership by itself."""
        self._check_serving()
        recalls = self._recalls
        fence = self._master.pipeline.fence()
        ledger = recalls.ledger
        holder = request.holder
        arrived_s = self._now_s()
        reply = pb.RenewResponse(objectSettings=self._object_settings)
        is_parked = recalls.park(request.savedHolder, request.leadership, request.savedSequence)
        if request.isLeaving:
            if holder in ledger.holders and not is_parked:
                recalls.end(holder)
            await self._take(request.reads)
            await self._master.pipeline.submit(recalls.complete)  # or the next leader would wait for it
            return reply
        if request.isHeartbeat:
            self._news.note_alive(request.reads.workerId)
        if holder in ledger.holders and request.owned.highestContainer:  # a new one may come from another cluster
            await self._skip_past(request.owned.highestContainer)
        if holder in ledger.holders:
            for top in map(paths.parse, request.owned.trees[:TREES_MAX]):
                ledger.lend(holder, top, request.owned.slots)
            recalls.acknowledge(holder, request.leadership, request.number)
            state = ledger.holders[holder]
            outbox = self._supply.outbox(request.reads.workerId, holder)
            await self._take(request.reads)
            if request.leadership == ledger.leadership and request.waitS > 0 and not (state.recalls or outbox.has_news):
                wait_s = min(request.waitS, IDLE_WAIT_S)
                await recalls.hold_back(holder, pace.hold_s(wait_s, self._now_s(), holder, len(ledger.holders)))
            if outbox.paths and self._is_filling:
                await self._await_turn(holder, arrived_s + min(request.waitS, TURN_WAIT_S))
            fence.check()
            reply.serial = outbox.serial = outbox.serial + 1
            while outbox.questions:
                self._openings.add_permit(reply, *outbox.questions.popleft(), arrived_s)
            self._add_listings(reply, outbox, arrived_s)
            await self._add_statuses(reply, request.reads.workerId, outbox, arrived_s)
        elif len(ledger.holders) < HOLDERS_MAX:
            ledger.join(holder := new_number(), arrived_s)
            if is_parked:
                entries = [LeaseEntry(*lease) for lease in ledger.succeed(request.savedHolder, holder)]
                await self._master.pipeline.submit(lambda batch: list(map(batch.emit, entries)))
        else:
            raise ResourceExhausted(f"{HOLDERS_MAX} workers hold leases, which is the limit. Try again in a minute.")
        if self._cluster_id[0] != ledger.leadership:
            with self._master.view() as context:
                self._cluster_id = ledger.leadership, cluster_id(context)
        reply.clusterId = self._cluster_id[1]
        reply.holderCount = len(ledger.holders)
        with self._master.view() as context:
            if bypassed := bypassed_trees(context.tx):
                reply.bypassed.extend(top for number, top in bypassed if number > request.lastBypass)
                reply.lastBypass = bypassed[-1][0]
                reply.ownersVersion = self._supply.owners.version
        if reply.bypassed and holder in ledger.loans:
            reply.slots = await self._supply.slots_of(request.reads.workerId)
        await fence.confirm()
        renewal = ledger.renew(holder, arrived_s)._replace(
            settings=self._settings, first_sequence=recalls.first_sequence, sequence=recalls.sequence()
        )
        reply.renewal.CopyFrom(pb.Renewal(**renewal._asdict()))
        reply.awayMounts.extend(self._master.under_storages.mounts_in_outage() if holder in ledger.loans else ())
        if request.reads.workerId:
            self._news.fill(reply.news, request.reads.workerId)
        reply.nowS = self._now_s()
        reply.heldS = reply.nowS - arrived_s
        if self._grants is not None:
            reply.grantKey, reply.grantExpiresMs = self._grants.for_holders()
        return reply

    async def _skip_past(self, container: int) -> None:
        """Never allocate the ids that a worker has from a lost part of the journal."""
        with self._master.view() as view:
            limit = view.tx.get(COUNTERS, CONTAINER_LIMIT) or 0
        if limit <= container < CONTAINER_MAX + RANGE_CONTAINERS + SPARE_CONTAINERS:  # no worker gets a higher one
            await self._master.write(None, lambda context: context.ids.skip_past(context.tx, context.emit, container))

    def _check_serving(self) -> None:
        self._master.check_serving()
        if self._recalls.is_stopping:
            raise NotLeader("This master is stopping; ask the next leader.")

    async def report_reads(self, request: pb.Reads, call: Call) -> pb.ReportResponse:
        self._check_serving()
        await self._take(request)
        outbox = self._supply.outboxes.get(request.workerId)
        if outbox is not None and (outbox.has_news or request.isLeaseOver):
            self._recalls.wake(outbox.holder)
        return pb.ReportResponse()

    async def open_files(self, request: pb.OpenRequest, call: Call) -> pb.OpenResponse:
        self._check_serving()
        return await self._openings.open(request)

    async def get_page(self, request: pb.PageRequest, call: Call) -> pb.Page:
        self._check_serving()
        return await self._openings.page(request)

    async def _take(self, reads: pb.Reads) -> None:
        """Do for the reads at a worker what GetStatus does for those at the leader."""
        supply = self._supply
        worker_id = reads.workerId
        budget = LoopBudget()
        if not supply.is_enabled or len(reads.ListFields()) <= reads.HasField("workerId"):
            return
        if worker_id in supply.outboxes:
            supply.outboxes[worker_id].questions.extend((each.user, each.acls) for each in reads.questions)
        for path in _paths(reads, "missed"):
            supply.missed(worker_id, path)
        for path in _paths(reads, "expired"):
            supply.demand.used(path, self._now_s())
            supply.offer(worker_id, path)
        if reads.used:
            with self._master.view() as context:
                for path in _paths(reads, "used"):
                    supply.demand.used(path, self._now_s())
                    self._metadata.revalidation.use_leased(context, path)
        if reads.checked and reads.leadership == self._recalls.ledger.leadership:
            checks = [
                (each.path, None if each.isOwned else each.askedS, each.hasWaited)
                for each in reads.checked
                if paths.is_plain(each.path)
            ]
            del checks[REPORTED_MAX["checked"] :]
            with self._master.view() as context:
                self._metadata.revalidation.confirmed_by_workers(
                    context, checks, max(0, reads.checkCount - len(checks))
                )
        for path in _paths(reads, "opened"):
            if self._opens.wait_ms(self._master.clock.now_ms()):
                break
            self._opens.spend(1)
            await budget.spend(path)
            with self._master.view() as context:
                if (inode := inode_at(context.tx, path)) is not None:
                    self._master.access_times.note(inode.id, inode.last_accessed_ms, context.now_ms)

    def _add_listings(self, reply: pb.RenewResponse, outbox: Outbox, arrived_s: float) -> None:
        while outbox.listings and len(reply.listings) < LISTINGS_MAX:
            folder, span, recursive = outbox.listings.popleft()
            with self._master.view() as context, suppress(ValueError):  # a name in a storage may not be UTF-8
                listing = pb.Listing(folder=folder, after=span.after, upto=span.upto, isRecursive=recursive)
                listing.mountId = context.mounts.mount_of(folder).mount_id
                listing.askedS = span.asked_s - arrived_s
                reply.listings.append(listing)

    async def _await_turn(self, holder: int, until_s: float) -> None:
        """Wait while another reply gets its statuses. Those of a thousand workers at once would stall the leader."""
        recalls = self._recalls
        state = self._recalls.ledger.holders.get(holder)
        try:
            while self._is_filling and state and not state.recalls and (wait_s := until_s - self._now_s()) > 0.001:
                self._in_line[holder] = None
                await recalls.hold_back(holder, wait_s)
        finally:
            self._in_line.pop(holder, None)

    async def _add_statuses(self, reply: pb.RenewResponse, worker_id: int, outbox: Outbox, arrived_s: float) -> None:
        state = self._recalls.ledger.holders.get(outbox.holder)
        if state is None or outbox.trees or not outbox.paths or self._is_filling:
            return
        self._is_filling = True
        try:
            await self._take_statuses(reply, worker_id, outbox, state, arrived_s)
        finally:
            self._is_filling = False
            for holder in list(islice(self._in_line, 2)):  # one may have nothing left to take
                self._recalls.wake(holder)

    async def _take_statuses(
        self, reply: pb.RenewResponse, worker_id: int, outbox: Outbox, state: Holder, arrived_s: float
    ) -> None:
        queued = list(islice(outbox.paths, STATUSES_MAX))[::-1]
        size_bytes = 0
        while queued and size_bytes < REPLY_BYTES and not state.recalls:  # a writer waits for those
            end_bytes = size_bytes + STEP_BYTES
            began_s = self._now_s()
            with self._master.view() as context:
                while queued and size_bytes < end_bytes:
                    outbox.paths.pop(path := queued.pop(), None)
                    status = pb.Status(path=path)
                    with suppress(AlluxioError):
                        self._fill(status, context, worker_id, outbox.holder, arrived_s)
                    reply.statuses.append(status)
                    size_bytes += max(256, status.ByteSize())
            self._master.spare_time.spend(began_s)  # a renewal must not be late, so the walks pause for it
            await asyncio.sleep(0)
        self._supply.taken()

    def _fill(self, status: pb.Status, context: ReadContext, worker_id: int, holder: int, arrived_s: float) -> None:
        """Complete the message of a path, if the holder may answer for it."""
        path = status.path
        now_s = self._now_s()
        found = lookup(context.tx, path)
        inode = found.inode
        if inode is None or not statuses.is_leasable(context, path, inode):
            return
        if not inode.is_directory and self._metadata.is_missed(path, inode):  # the leader has to hear of its open
            return
        ages, fresh_s = self._metadata.freshness.fresh_until(context, path)
        if fresh_s is None or not self._recalls.ledger.hand_out(holder, path, now_s):
            return
        if self._supply.owners.of(path) == worker_id:
            status.freshS = fresh_s - arrived_s
            status.ageS = ages.known_s
            if (
                not ages.is_interval
                and ages.known_s >= CHECKED_FROM_S
                and self._openings.is_object(context, path, inode)
            ):
                status.sameUptoMs = same_upto_ms(inode)
        else:
            status.freshS = min(fresh_s, now_s + GUEST_S) - arrived_s
        self._openings.describe(status, context, found, arrived_s, is_volatile=not ages.may_reuse)
        self._recalls.counts.statuses += 1


def _hash_of(*settings: object) -> int:
    return int.from_bytes(hashlib.blake2b(repr(settings).encode(), digest_size=7).digest())


def _paths(reads: pb.Reads, kind: str) -> Iterator[str]:
    """Yield the canonical paths in a list of a report. They come from clients, and may be anything."""
    for text in getattr(reads, kind)[: REPORTED_MAX[kind]]:
        with suppress(InvalidPath):
            if isinstance(text, str) and len(text) <= PATH_BYTES_MAX and paths.parse(text) == text:
                yield text
