"""The block master's two services: requests of clients about blocks and workers, and reports of workers.

Requests in, messages out; the rules are in `workers` and `block_master`. Field ranges and filters are those that the
official shell sends; without them, all fields are returned.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any, Protocol
from weakref import WeakValueDictionary

from msgspec.structs import replace

from pyalluxio.errors import (
    AccessDenied,
    AlluxioError,
    DeadlineExceeded,
    FailedPrecondition,
    FileDoesNotExist,
    Internal,
    InvalidArgument,
    Unavailable,
)
from pyalluxio.ids import WorkerId, file_id_of_block
from pyalluxio.master.blocks.block_master import SLICE_COUNT, BlockMaster
from pyalluxio.master.blocks.report_order import Numbering, ReportOrder
from pyalluxio.master.blocks.worker_facts import DirectorySpace, OwnedBlocks
from pyalluxio.master.blocks.workers import Command as RegistryCommand
from pyalluxio.master.blocks.workers import (
    CommandKind,
    Heartbeat,
    RegisterFacts,
    Registration,
    Worker,
    WorkerAddress,
    WorkerState,
)
from pyalluxio.master.cluster.config_report import reported_properties
from pyalluxio.master.cluster.worker_news import WorkerNews
from pyalluxio.master.ops import block_records
from pyalluxio.wire.appends import EXTENSION_BLOCKS_MAX
from pyalluxio.wire.blocks.small_blocks import BATCH_BLOCKS_MAX
from pyalluxio.wire.gen import block_master_pb2 as pb
from pyalluxio.wire.gen import problems_pb2
from pyalluxio.wire.gen.common_pb2 import BuildVersion, Command, CommandType, Metric, MetricType, WorkerNetAddress
from pyalluxio.wire.releases import is_release, is_too_old, too_old
from pyalluxio.wire.server.handlers import Call

log = logging.getLogger(__name__)

# The maximum number of block lengths in one reply, and in one step of the event loop.
LENGTHS_MAX = 10_000
# With more changes, the whole list costs the leader less: it is built once for all clients.
CHANGED_WORKERS_MAX = 50
LENGTHS_AT_ONCE = 250

_KNOWN_STATES = (WorkerState.LIVE, WorkerState.LOST, WorkerState.DECOMMISSIONED, WorkerState.DISABLED)
_STATES_OF_RANGE = {
    pb.WorkerRange.ALL: _KNOWN_STATES,
    pb.WorkerRange.SPECIFIED: _KNOWN_STATES,
    pb.WorkerRange.LIVE: (WorkerState.LIVE,),
    pb.WorkerRange.LOST: (WorkerState.LOST,),
    pb.WorkerRange.DECOMMISSIONED: (WorkerState.DECOMMISSIONED, WorkerState.DISABLED),
}

# Ids of removed blocks, and [(tier alias, medium type, ids of added ones)].
_Changes = tuple[Sequence[int], list[tuple[str, str, Sequence[int]]]]

_COMMAND_TYPES = {
    CommandKind.NOTHING: CommandType.Nothing,
    CommandKind.REGISTER: CommandType.Register,
    CommandKind.FREE: CommandType.Free,
    CommandKind.DECOMMISSIONED: CommandType.Decommissioned,
}


class MetricsSink(Protocol):
    """Receives the metrics of worker heartbeats."""

    def take_report(self, request: Any, metrics: Sequence[Any]) -> None:
        """Add a heartbeat's reads, and its new counters, as `alluxio.grpc.Metric`."""


class BlockMasterClientService:
    """`alluxio.grpc.block.BlockMasterClientService`."""

    def __init__(
        self,
        blocks: BlockMaster,
        check_superuser: Callable[[str], None],
        check_reader: Callable[[str, int], object] | None = None,
        cluster_id: Callable[[], str] = lambda: "",
    ) -> None:
        """
        check_superuser  raises AccessDenied if a user may not take workers out of service
        check_reader     in secure mode: raises it unless a user may read the file with an id
        """
        self._first_version = 1 + secrets.randbits(62)  # so that the versions of other processes are unknown here
        self._whole_list = pb.GetWorkerInfoListPResponse()  # after a fail-over all clients need it
        self._check_reader = check_reader
        self._cluster_id = cluster_id
        self._blocks = blocks
        self._check_superuser = check_superuser

    async def get_block_info(self, request: pb.GetBlockInfoPRequest, call: Call) -> pb.GetBlockInfoPResponse:
        self._check_answers()
        if self._check_reader is not None and not call.identity.is_node:
            if request.askedBlockIds:
                raise AccessDenied(f"user={call.user} may not ask for many blocks at once: only workers may.")
            with suppress(FileDoesNotExist):  # then its blocks are unknown as well
                self._check_reader(call.user, file_id_of_block(request.blockId))
        if request.wantsReplicaCounts:
            keepers = map(self._blocks.registry.keepers_of, request.askedBlockIds[:LENGTHS_MAX])
            return pb.GetBlockInfoPResponse(replicaCounts=map(len, keepers))
        if request.askedBlockIds:
            return pb.GetBlockInfoPResponse(lengths=await self._lengths(request.askedBlockIds))
        return pb.GetBlockInfoPResponse(blockInfo=self._blocks.block_info(request.blockId))

    async def _lengths(self, block_ids: Sequence[int]) -> list[int]:
        """Return the lengths of blocks, -1 for unknown ones; a few thousand at most."""
        lengths: list[int] = []
        for start in range(0, min(len(block_ids), LENGTHS_MAX), LENGTHS_AT_ONCE):
            found = map(self._blocks.metadata.block_length, block_ids[start : start + LENGTHS_AT_ONCE])
            lengths += (-1 if length is None else length for length in found)
            await asyncio.sleep(0)
        return lengths

    async def get_block_master_info(
        self, request: pb.GetBlockMasterInfoPOptions, call: Call
    ) -> pb.GetBlockMasterInfoPResponse:
        self._check_answers()
        field = pb.BlockMasterInfoField
        wanted: set[int] = {*request.filters} or {*field.values()}
        workers = self._blocks.registry
        capacity, used = workers.capacity_on_tiers(), workers.used_on_tiers()
        info = pb.BlockMasterInfo()
        if field.CAPACITY_BYTES in wanted:
            info.capacityBytes = sum(capacity.values())
        if field.CAPACITY_BYTES_ON_TIERS in wanted:
            info.capacityBytesOnTiers.update(capacity)
        if field.FREE_BYTES in wanted:
            info.freeBytes = sum(capacity.values()) - sum(used.values())
        if field.USED_BYTES in wanted:
            info.usedBytes = sum(used.values())
        if field.USED_BYTES_ON_TIERS in wanted:
            info.usedBytesOnTiers.update(used)
        if field.LIVE_WORKER_NUM in wanted:
            info.liveWorkerNum = len(workers.in_state(WorkerState.LIVE))
        if field.LOST_WORKER_NUM in wanted:
            info.lostWorkerNum = len(workers.in_state(WorkerState.LOST))
        if field.DECOMMISSIONED_WORKER_NUM in wanted:
            info.decommissionedWorkerNum = len(workers.in_state(WorkerState.DECOMMISSIONED, WorkerState.DISABLED))
        return pb.GetBlockMasterInfoPResponse(blockMasterInfo=info)

    async def get_capacity_bytes(
        self, request: pb.GetCapacityBytesPOptions, call: Call
    ) -> pb.GetCapacityBytesPResponse:
        self._check_answers()
        return pb.GetCapacityBytesPResponse(bytes=sum(self._blocks.registry.capacity_on_tiers().values()))

    async def get_used_bytes(self, request: pb.GetUsedBytesPOptions, call: Call) -> pb.GetUsedBytesPResponse:
        self._check_answers()
        return pb.GetUsedBytesPResponse(bytes=sum(self._blocks.registry.used_on_tiers().values()))

    async def get_worker_info_list(
        self, request: pb.GetWorkerInfoListPOptions, call: Call
    ) -> pb.GetWorkerInfoListPResponse:
        """Return the live workers, from which clients choose one to read or write."""
        self._check_answers()
        registry = self._blocks.registry
        if not request.HasField("knownVersion"):
            return self._infos(registry.in_state(WorkerState.LIVE), ())
        version = self._first_version + registry.changes.version
        changed = registry.changes.since(request.knownVersion - self._first_version)
        if changed is None or len(changed) > CHANGED_WORKERS_MAX:
            if self._whole_list.version != version:
                self._whole_list = self._infos(registry.in_state(WorkerState.LIVE), ())
                self._whole_list.version = version
            return self._whole_list
        live = [each for each in map(registry.worker, changed) if each is not None and each.state is WorkerState.LIVE]
        reply = self._infos(live, ())
        reply.version, reply.hasOnlyChanges = version, True
        reply.leftIds.extend(set(changed) - {each.id for each in live})
        return reply

    async def get_worker_report(self, request: pb.GetWorkerReportPOptions, call: Call) -> pb.GetWorkerInfoListPResponse:
        self._check_answers()
        workers = self._blocks.registry.in_state(*_STATES_OF_RANGE[request.workerRange])
        if request.workerRange == pb.WorkerRange.SPECIFIED:
            workers = _named(workers, request.addresses)
        return self._infos(workers, request.fieldRanges)

    async def get_worker_lost_storage(
        self, request: pb.GetWorkerLostStoragePOptions, call: Call
    ) -> pb.GetWorkerLostStoragePResponse:
        response = pb.GetWorkerLostStoragePResponse()
        for worker in self._blocks.registry.in_state(WorkerState.LIVE):
            lost = {tier: pb.StorageList(storage=paths) for tier, paths in worker.lost_storage.items() if paths}
            if lost:
                response.workerLostStorageInfo.add(address=worker.address.message, lostStorage=lost)
        return response

    async def decommission_worker(
        self, request: pb.DecommissionWorkerPOptions, call: Call
    ) -> pb.DecommissionWorkerPResponse:
        """Take a worker out of service; blocks that only it has are read there until other workers have them."""
        self._blocks.check_leads()
        self._check_superuser(call.user)
        web_port = request.workerWebPort if request.HasField("workerWebPort") else None
        # Official commands always set this; if it is missing, the worker may register again, since a restart then
        # undoes it.
        is_disabled = request.HasField("canRegisterAgain") and not request.canRegisterAgain
        worker = await self._blocks.remove_worker(request.workerHostname, web_port, is_disabled=is_disabled)
        log.info(
            "Worker %s:%d is out of service: %s.", worker.address.host, worker.address.rpc_port, worker.state.value
        )
        return pb.DecommissionWorkerPResponse()

    async def remove_disabled_worker(
        self, request: pb.RemoveDisabledWorkerPOptions, call: Call
    ) -> pb.RemoveDisabledWorkerPResponse:
        """Put a worker back into service; if it is in service, nothing happens."""
        self._blocks.check_leads()
        self._check_superuser(call.user)
        web_port = request.workerWebPort if request.HasField("workerWebPort") else None
        await self._blocks.return_worker(request.workerHostname, web_port)
        return pb.RemoveDisabledWorkerPResponse()

    def _check_answers(self) -> None:
        self._blocks.check_leads()
        self._blocks.safe_mode.check(self._blocks.clock.now_ms())

    def _infos(self, workers: Sequence[Worker], fields: Sequence[int]) -> pb.GetWorkerInfoListPResponse:
        now_ms, cluster_id = self._blocks.clock.now_ms(), self._cluster_id() if workers else ""
        return pb.GetWorkerInfoListPResponse(
            workerInfos=[_info(worker, frozenset(fields), now_ms, cluster_id) for worker in workers]
        )


class BlockMasterWorkerService:
    """`alluxio.grpc.block.BlockMasterWorkerService`.

    Registrations and heartbeats are accepted in every role, so that a standby knows all workers when it is elected;
    only the leader handles ids and commits.
    """

    def __init__(
        self,
        blocks: BlockMaster,
        metrics: MetricsSink,
        cluster_id: Callable[[], str] = lambda: "",
        masters_version: Callable[[], int] = lambda: 0,
        has_appends: Callable[[], bool] = lambda: False,
        note_host: Callable[[str], Awaitable[None]] = lambda host: asyncio.sleep(0),
        news: WorkerNews | None = None,
    ) -> None:
        """cluster_id   which workers store, to detect masters of other clusters; "" until there is one
        masters_version   changes whenever this leader learns of a master, to which workers then report, too
        has_appends  whether the journal has their feature level
        note_host    gets the host of each worker that introduces itself
        """
        self._blocks = blocks
        self._metrics = metrics
        self._cluster_id = cluster_id
        self._masters_version = masters_version
        self._has_appends = has_appends
        self._note_host = note_host
        self._news = news
        self._run = secrets.randbits(62) + 1
        # By worker: a report waits for the previous one. A lock exists while a report uses it.
        self._turns: WeakValueDictionary[int, asyncio.Lock] = WeakValueDictionary()

    async def get_worker_id(self, request: pb.GetWorkerIdPRequest, call: Call) -> pb.GetWorkerIdPResponse:
        """Return a worker's id; only the leader does, which official workers use to find it."""
        self._blocks.check_leads()
        address = _address(request.workerNetAddress)
        await self._note_host(address.host)
        worker_id = self._blocks.registry.worker_id_for(address, self._blocks.clock.now_ms(), request.keptId)
        return pb.GetWorkerIdPResponse(workerId=worker_id, clusterId=self._cluster_id())

    async def notify_worker_id(self, request: pb.NotifyWorkerIdPRequest, call: Call) -> pb.NotifyWorkerIdPResponse:
        """Record an id that the leader has given; workers that report to all masters send it to the standbys."""
        address = _address(request.workerNetAddress)
        await self._note_host(address.host)
        self._blocks.registry.introduce(WorkerId(request.workerId), address, self._blocks.clock.now_ms())
        return pb.NotifyWorkerIdPResponse(
            clusterId=self._cluster_id(), awaitsDisks=request.hasNoDisk or None, masterRun=self._run
        )

    async def request_register_lease(
        self, request: pb.GetRegisterLeasePRequest, call: Call
    ) -> pb.GetRegisterLeasePResponse:
        now_ms = self._blocks.clock.now_ms()
        if not self._blocks.options.lease_enabled:
            expiry_ms: int | None = now_ms + self._blocks.options.lease_ttl_ms
        else:
            expiry_ms = self._blocks.leases.request(WorkerId(request.workerId), now_ms)
        if expiry_ms is None:
            return pb.GetRegisterLeasePResponse(workerId=request.workerId, allowed=False)
        return pb.GetRegisterLeasePResponse(workerId=request.workerId, allowed=True, expiryMs=expiry_ms)

    async def register_worker(self, request: pb.RegisterWorkerPRequest, call: Call) -> pb.RegisterWorkerPResponse:
        """Register a worker that sends everything in one message; it needs a lease, as in 2.9.6."""
        now_ms = self._blocks.clock.now_ms()
        worker_id = WorkerId(request.workerId)
        if self._blocks.options.lease_enabled and not self._blocks.leases.holds(worker_id, now_ms):
            raise Unavailable(f"Worker {worker_id} has no lease to register. Request one first.")
        registration = self._begin(request)
        try:
            await self._take_blocks(registration, request)
            self._finish(registration)
        except BaseException:
            self._blocks.registry.abort_registration(registration)
            raise
        return pb.RegisterWorkerPResponse()

    async def register_worker_stream(
        self, requests: AsyncIterator[pb.RegisterWorkerPRequest], call: Call
    ) -> AsyncIterator[pb.RegisterWorkerPResponse]:
        """Register a worker message by message; each gets a reply, and the end of the stream completes it."""
        registration: Registration | None = None
        complete = False
        try:
            while (request := await self._next(requests)) is not None:
                if registration is None:
                    if not request.storageTiers:
                        raise InvalidArgument(
                            f"The first registration message of worker {request.workerId} has no storage tiers."
                        )
                    registration = self._begin(request)
                    if registration.has_parked_blocks:
                        for _ in self._blocks.registry.find_missing(registration, SLICE_COUNT):
                            await asyncio.sleep(0)
                await self._take_blocks(registration, request)
                yield pb.RegisterWorkerPResponse(knowsBlocks=registration.has_parked_blocks or None)
            if registration is None:
                raise InvalidArgument("The registration stream ended without a message.")
            self._finish(registration)
            complete = True
        finally:
            if registration is not None and not complete:
                self._blocks.registry.abort_registration(registration)

    async def block_heartbeat(self, request: pb.BlockHeartbeatPRequest, call: Call) -> pb.BlockHeartbeatPResponse:
        report = Heartbeat(
            used_bytes=_copied(request.usedBytesOnTiers),
            capacity_bytes=_copied(request.options.capacityBytesOnTiers),
            lost_storage=_paths(request.lostStorage),
            numbering=_numbering(request),
            leaving=request.leaving,
            active_streams=request.activeStreams if request.HasField("activeStreams") else None,
            directories=[_directory(each) for each in request.directories],
            partial=_partial_blocks(request),
            owned=OwnedBlocks(request.owned.blockCount, request.owned.cachedBytes, request.owned.changeCount),
        )
        if request.removedBlockIds or request.addedBlocks or request.workerId in self._turns:
            parts = _parts(request.removedBlockIds, _block_lists(request.addedBlocks))
            command = await self._take_report(request.workerId, report, parts)
        else:  # most reports
            now_ms, leads = self._blocks.clock.now_ms(), self._blocks.leads()
            command = self._blocks.registry.heartbeat(request.workerId, report, now_ms, leads=leads)
        leads = self._blocks.leads()
        answer = Command(commandType=_COMMAND_TYPES[command.kind], data=command.block_ids)
        response = pb.BlockHeartbeatPResponse(command=answer)
        if report.numbering is None:
            self._metrics.take_report(request, request.options.metrics)
            return response
        response.leads, response.term = leads, self._blocks.term()
        response.workerCount = self._blocks.registry.worker_count
        if pace_ms := self._blocks.heartbeat_pace_ms():
            response.paceMs = pace_ms
        if leads:
            response.mastersVersion = self._masters_version()
        worker = self._blocks.registry.worker(request.workerId)
        if leads and worker is not None and worker.removal is not None:
            # Until its blocks are counted, it must not seem ready to be stopped.
            response.onlyHere = 1 if worker.only_there is None else worker.only_there
        if worker is not None and worker.reports.counts(report.numbering):
            response.acknowledgedReport = report.numbering.number
            self._blocks.host_reports.take(worker.id, request.host if request.HasField("host") else None)
            self._metrics.take_report(request, _gained(worker.reports, request.options.metrics))
        if leads and self._news is not None:
            self._news.fill(response.news, request.workerId)
        return response

    async def _take_report(self, worker_id: int, report: Heartbeat, parts: Iterator[_Changes]) -> RegistryCommand:
        """Apply a worker's report after its earlier ones; a long one is applied in parts, with other calls in between.

        Official workers send all changes at once, which may be a million blocks.
        """
        blocks = self._blocks
        registry = blocks.registry
        if report.leaving:
            # It contains no blocks, and ends a report that is still being applied.
            return registry.heartbeat(worker_id, report, blocks.clock.now_ms())
        async with self._turns.setdefault(worker_id, asyncio.Lock()):
            changes = next(parts)
            for following in parts:
                answer = registry.take_part(worker_id, self._with_changes(report, changes), blocks.clock.now_ms())
                if answer is not None:
                    return answer
                await asyncio.sleep(0)
                changes = following
                report = replace(report, continues=True)
            last = self._with_changes(report, changes)
            return registry.heartbeat(worker_id, last, blocks.clock.now_ms(), leads=blocks.leads())

    def _with_changes(self, report: Heartbeat, changes: _Changes) -> Heartbeat:
        removed, added = changes
        added_ids = [block_id for _, _, block_ids in added for block_id in block_ids]
        block_records.check_ids(added_ids)
        unknown = self._blocks.metadata.unknown_blocks(added_ids)
        return replace(report, removed=removed, added=added, unknown=unknown)

    async def commit_block(self, request: pb.CommitBlockPRequest, call: Call) -> pb.CommitBlockPResponse:
        """Record a block that its writer has just completed, and those of `others` that need no journal entry."""
        await self._commit_block(request)
        metadata, taken_ids = self._blocks.metadata, []
        for other in request.others[:BATCH_BLOCKS_MAX]:
            if self._lacks_file(other) or metadata.block_length(other.blockId) == other.length:
                with suppress(AlluxioError):  # its own call gets the error
                    await self._commit_block(other)
                    taken_ids.append(other.blockId)
        return pb.CommitBlockPResponse(
            tookMoreBlocks=bool(request.moreBlockIds) or None,
            mayGrowFiles=self._has_appends() or None,
            takenOtherIds=taken_ids,
        )

    def _lacks_file(self, request: pb.CommitBlockPRequest) -> bool:
        """Return whether a block is journaled by CompleteFile, or never: its writer may start over, or give up."""
        metadata = self._blocks.metadata
        return metadata.is_reserved(request.blockId) or (request.needsFile and not metadata.is_listed(request.blockId))

    async def _commit_block(self, request: pb.CommitBlockPRequest) -> None:
        self._blocks.check_leads()
        registry = self._blocks.registry
        self._blocks.check_registered(request.workerId)  # first: the journal must not get blocks of unknown workers
        block_ids = (request.blockId, *request.moreBlockIds)
        block_records.check_ids(block_ids)
        if len(block_ids) > EXTENSION_BLOCKS_MAX or len(set(map(file_id_of_block, block_ids))) > 1:
            raise InvalidArgument(f"CommitBlock takes up to {EXTENSION_BLOCKS_MAX} blocks, which must be of one file.")
        metadata = self._blocks.metadata
        lacks_file = self._lacks_file(request)
        known = request.length if lacks_file else await self._record(request.blockId, request.length)
        if known != request.length:
            registry.refuse_block(request.workerId, request.blockId)
            raise FailedPrecondition(
                f"Block {request.blockId} has {known} bytes, not {request.length}: this copy is deleted."
            )
        place, now_ms = (request.tierAlias, request.mediumType, request.usedBytesOnTier), self._blocks.clock.now_ms()
        for block_id in block_ids:
            registry.commit_block(request.workerId, block_id, *place, now_ms)
        if lacks_file:  # it may never get one
            registry.unknown.watch(block_ids, now_ms)
            await self._blocks.confirm_leadership()  # as in `_record`
        elif request.moreBlockIds:
            registry.unknown.watch(metadata.unknown_blocks(block_ids), now_ms)

    async def commit_block_in_ufs(
        self, request: pb.CommitBlockInUfsPRequest, call: Call
    ) -> pb.CommitBlockInUfsPResponse:
        """Record the length of a block that is only in the under storage."""
        self._blocks.check_leads()
        block_records.check_ids((request.blockId,))
        await self._blocks.journal.commit_block_in_ufs(request.blockId, request.length)
        return pb.CommitBlockInUfsPResponse()

    async def _record(self, block_id: int, length: int) -> int:
        """Record the length of a block, unless it is known; return the known length."""
        known = self._blocks.metadata.block_length(block_id)
        if known is None or known == -1:
            await self._blocks.journal.commit_block(block_id, length)
            return length
        # Without a journal entry, a leader that was cut off could be the only one to know a new file's block.
        await self._blocks.confirm_leadership()
        if known != length:
            log.error("Block %d was committed with %d bytes, but has %d; that length is kept.", block_id, length, known)
        return known

    def _begin(self, request: pb.RegisterWorkerPRequest) -> Registration:
        if is_too_old(release := request.options.buildVersion.revision):
            raise too_old(f"This worker ({release})")
        facts = RegisterFacts(
            storage_tiers=tuple(request.storageTiers),
            capacity_bytes=dict(request.totalBytesOnTiers),
            used_bytes=dict(request.usedBytesOnTiers),
            lost_storage=_paths(request.lostStorage),
            version=request.options.buildVersion.version,
            revision=release,
            vcpu_count=request.options.numVCpu,
            configuration=reported_properties(request.options.configs),
            report_session=request.reportSession,
            report_number=request.reportNumber,
            run=request.run,
            holds_leases=request.holdsLeases and self._blocks.options.grants_read_leases,
            kept_digests=_digests(request),
        )
        return self._blocks.registry.begin_registration(request.workerId, facts, self._blocks.clock.now_ms())

    async def _take_blocks(self, registration: Registration, request: pb.RegisterWorkerPRequest) -> None:
        """Add the blocks of one message, in slices between which other calls run."""
        if request.workerId != registration.worker.id:
            raise InvalidArgument(
                f"A registration message is for worker {request.workerId} in the stream of {registration.worker.id}."
            )
        for tier_alias, medium_type, block_ids in _block_lists(request.currentBlocks):
            for start in range(0, len(block_ids), SLICE_COUNT):
                slice_ = list(block_ids[start : start + SLICE_COUNT])
                block_records.check_ids(slice_)
                unknown = self._blocks.metadata.unknown_blocks(slice_)
                now_ms = self._blocks.clock.now_ms()
                self._blocks.registry.register_blocks(registration, tier_alias, medium_type, slice_, unknown, now_ms)
                await asyncio.sleep(0)
        partial = _partial_blocks(request)
        for start in range(0, len(partial), SLICE_COUNT):
            self._blocks.registry.register_partial(registration, partial[start : start + SLICE_COUNT])
            await asyncio.sleep(0)

    def _finish(self, registration: Registration) -> None:
        worker = self._blocks.registry.finish_registration(registration, self._blocks.clock.now_ms())
        self._blocks.leases.release(worker.id)
        log.info(
            "Worker %s:%d registered with %d blocks, %d bytes%s.",
            worker.address.host,
            worker.address.rpc_port,
            worker.block_count,
            worker.capacity_bytes,
            "; they are those of its last stop" if registration.has_parked_blocks else "",
        )

    async def _next(self, requests: AsyncIterator[pb.RegisterWorkerPRequest]) -> pb.RegisterWorkerPRequest | None:
        timeout_ms = self._blocks.options.register_stream_timeout_ms
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                return await anext(requests, None)
        except TimeoutError:
            raise DeadlineExceeded(
                f"The registering worker sent nothing for {timeout_ms / 1000:g} s "
                "(alluxio.master.worker.register.stream.response.timeout)."
            ) from None


def _info(worker: Worker, fields: frozenset[int], now_ms: int, cluster_id: str) -> pb.WorkerInfo:
    """Return the requested fields of a worker for a report; if none are given, all."""
    field = pb.WorkerInfoField

    def wanted(value: int) -> bool:
        return not fields or value in fields

    info = pb.WorkerInfo()
    if wanted(field.ADDRESS):
        info.address.CopyFrom(worker.address.message)
    if wanted(field.ID):
        info.id = worker.id
    if wanted(field.LAST_CONTACT_SEC):
        info.lastContactSec = max(0, now_ms - worker.last_contact_ms) // 1000
        if worker.is_silent:
            info.isSilent = True
    if wanted(field.START_TIME_MS):
        info.startTimeMs = worker.start_time_ms
    if wanted(field.STATE):
        info.state = worker.state.value
        if worker.only_there is not None:
            info.onlyThere = worker.only_there
        if worker.active_streams is not None:
            info.activeStreams = worker.active_streams
    if wanted(field.WORKER_CAPACITY_BYTES):
        info.capacityBytes = worker.capacity_bytes
    if wanted(field.WORKER_CAPACITY_BYTES_ON_TIERS):
        info.capacityBytesOnTiers.update(worker.capacity_on_tiers)
    if wanted(field.WORKER_USED_BYTES):
        info.usedBytes = worker.used_bytes
        if unevictable_bytes := sum(each.pinned_bytes for each in worker.directories):
            info.unevictableBytes = unevictable_bytes
    if wanted(field.WORKER_USED_BYTES_ON_TIERS):
        info.usedBytesOnTiers.update(worker.used_on_tiers)
    if wanted(field.BUILD_VERSION):
        info.buildVersion.CopyFrom(BuildVersion(version=worker.version, revision=worker.revision))
        if is_release(worker.revision):  # an official worker has the id of a commit
            info.storesAttributes = info.cachesPages = info.passesParts = True
        if worker.holds_leases:
            info.holdsLeases, info.clusterId = True, cluster_id
    if wanted(field.NUM_VCPU):
        info.numVCpu = worker.vcpu_count
    return info


def _named(workers: Sequence[Worker], names: Iterable[str]) -> list[Worker]:
    """Return the workers with these names: a host, or host:port of the RPC or web port.

    Raises:   InvalidArgument: a name that no worker has.
    """
    wanted, matched = set(names), set()
    chosen: list[Worker] = []
    for worker in workers:
        hosts = {worker.address.host, worker.address.container_host} - {""}
        ports = (worker.address.rpc_port, worker.address.web_port)
        own = (hosts | {f"{host}:{port}" for host in hosts for port in ports}) & wanted
        if own:
            chosen.append(worker)
            matched |= own
    if matched != wanted:
        missing = ", ".join(sorted(wanted - matched))
        raise InvalidArgument(f"There is no worker {missing}. Use hosts, as shown by `fsadmin report capacity`.")
    return chosen


def _address(message: Any) -> WorkerAddress:
    """Return the address of a WorkerNetAddress, which is stored and returned to clients unchanged."""
    kept = WorkerNetAddress()
    kept.CopyFrom(message)  # a reference to a part of the request would keep all of it in memory
    return WorkerAddress(kept.host, kept.rpcPort, kept.webPort, kept.containerHost, kept)


def _block_lists(entries: Iterable[pb.LocationBlockIdListEntry]) -> list[tuple[str, str, Sequence[int]]]:
    """Return [(tier alias, medium type, block ids)].

    Raises:   Internal: two lists for one tier and medium, on which official masters fail, too.
    """
    lists: list[tuple[str, str, Sequence[int]]] = [
        (entry.key.tierAlias, entry.key.mediumType, entry.value.blockId) for entry in entries
    ]
    if len({(tier, medium) for tier, medium, _ in lists}) < len(lists):
        raise Internal("The worker's message lists the blocks of one tier and medium twice. Merge them.")
    return lists


def _partial_blocks(request: Any) -> list[tuple[int, str, int]]:
    """Return [(block id, tier alias, bytes)] of a heartbeat or a registration."""
    if not request.partialBlockIds:
        return []
    block_records.check_ids(request.partialBlockIds)
    return list(zip(request.partialBlockIds, request.partialTiers, request.partialBytes, strict=False))


def _directory(space: problems_pb2.DirectorySpace) -> DirectorySpace:
    free_bytes = space.diskFreeBytes if space.HasField("diskFreeBytes") else None
    return DirectorySpace(space.path, space.quotaBytes, space.usedBytes, space.pinnedBytes, free_bytes)


def _parts(removed: Sequence[int], added: Iterable[tuple[str, str, Sequence[int]]]) -> Iterator[_Changes]:
    """Yield the changes of a report in parts of up to `SLICE_COUNT` ids, at least one part; removed blocks first."""
    gone: Sequence[int] = removed[:SLICE_COUNT]
    for start in range(SLICE_COUNT, len(removed), SLICE_COUNT):
        yield gone, []
        gone = removed[start : start + SLICE_COUNT]
    room = SLICE_COUNT - len(gone)
    here: list[tuple[str, str, Sequence[int]]] = []
    for tier_alias, medium_type, block_ids in added:
        start = 0
        while start < len(block_ids):
            if not room:
                yield gone, here
                gone, here, room = (), [], SLICE_COUNT
            slice_ = block_ids[start : start + room]
            here.append((tier_alias, medium_type, slice_))
            start += len(slice_)
            room -= len(slice_)
    yield gone, here


def _numbering(request: pb.BlockHeartbeatPRequest) -> Numbering | None:
    """Return the number of a report; None for one of an official worker."""
    if not request.HasField("reportNumber"):
        return None
    return Numbering(request.reportSession, request.reportNumber, request.acknowledgedReport, _digests(request))


def _digests(request: pb.BlockHeartbeatPRequest | pb.RegisterWorkerPRequest) -> dict[str, tuple[int, int]]:
    return dict(zip(request.digestTiers, zip(request.blockCounts, request.blockMarks, strict=False), strict=False))


def _gained(reports: ReportOrder, metrics: Iterable[Any]) -> list[Any]:
    """Return the counters of a report without the part that was already counted."""
    reported = {
        (metric.instance, metric.source, metric.name, *sorted(_copied(metric.tags).items())): metric
        for metric in metrics
        if metric.metricType == MetricType.COUNTER
    }
    gained = []
    for key, gain in reports.gained({key: metric.value for key, metric in reported.items()}).items():
        if gain != (metric := reported[key]).value:
            metric = Metric.FromString(metric.SerializeToString())
            metric.value = gain
        gained.append(metric)
    return gained


def _copied(field: Any) -> dict[str, Any]:
    """Return a map of a message. Its own `keys` and `items` are written in Python, and take several times as long."""
    return {key: field[key] for key in field} if field else {}


def _paths(lost_storage: Any) -> dict[str, list[str]]:
    return {tier: list(paths.storage) for tier, paths in _copied(lost_storage).items()}
