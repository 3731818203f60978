"""What this worker reports to a master, and how it follows the master's commands.

    unknown ──id, lease, RegisterWorkerStream──> registered ──BlockHeartbeat every second──┐
       ^                                             └── Nothing, Free, Delete ────────────┤
       └───────────────────── Register, or a commit that is NOT_FOUND ─────────────────────┘

One reporter serves one master, with its own log of changes and its own state. Reports are numbered and contain all
changes since the last acknowledged one, so that a lost or late report does no harm; official masters ignore the
numbers. The leader gets no report that would only repeat the last one, as long as renewals of the lease show it that
this worker is alive (`leader_news.py`).
"""

from __future__ import annotations

import asyncio
import logging
import os
import secrets
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import islice
from typing import Any

from msgspec import Struct, field

from pyalluxio import __version__
from pyalluxio.concurrency.retry import Retry, RetryPolicy
from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import AlluxioError, ConfigurationError, Status
from pyalluxio.ids import BlockId
from pyalluxio.wire import pace
from pyalluxio.wire.gen import block_master_pb2 as pb
from pyalluxio.wire.gen import common_pb2, problems_pb2
from pyalluxio.wire.gen.cache_use_pb2 import OwnedBlocks
from pyalluxio.wire.gen.news_pb2 import News
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.identity import Identity
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.masters.free_orders import FreeOrders
from pyalluxio.worker.masters.leader_news import LeaderNews
from pyalluxio.worker.masters.report_calls import ReportCalls
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.store import CommittedBlock, PartialBlock

log = logging.getLogger(__name__)

LEASE_RETRY = RetryPolicy.endless(1_000, 10_000)
# A master that does not take reports, such as an official standby, is contacted rarely; once it leads, reports resume.
REFUSED_PAUSE_S = 30.0
# A report that takes longer is not waited for by writers.
OVERDUE_S = 0.25
# While this many writers wait for reports, the next one begins a little later and has more of their blocks.
BUSY_WRITERS = 4
GATHER_S = 0.005
# Far less than an election takes after the death of a leader.
SOON_S = 0.05
# More would hold up the event loops of both sides; a million blocks are reported in parts.
BLOCKS_PER_MESSAGE_MAX = 5_000
CHANGES_PER_REPORT_MAX = 2_500
GOODBYE_TIMEOUT_S = 1.0
# Renewals stand in for reports for so long. The next report lets the leader compare the digests of all blocks again.
SPARED_S_MAX = 10.0
_REFUSALS = frozenset({Status.UNIMPLEMENTED, Status.UNAUTHENTICATED, Status.PERMISSION_DENIED})

Digests = dict[str, tuple[int, int]]  # see `BlockStore.digests`
Identify = Callable[[ReportCalls], Awaitable[tuple[int, str]]]
OnRole = Callable[[int, bool], bool]
HostReporter = Callable[[], problems_pb2.HostReport | None]


class ReportSettings(Struct, frozen=True):
    """Times and sizes from the properties `alluxio.worker.block.heartbeat.*` and `alluxio.worker.register.*`."""

    interval_s: float = 1.0
    rpc_timeout_s: float = 300.0
    give_up_after_s: float = 3600.0  # without any master for this long, the process ends
    blocks_per_message_max: int = 1_000_000
    register_deadline_s: float = 900.0
    asks_for_lease: bool = True
    build_version: str = "2.9.6"
    build_revision: str = __version__
    # Lets masters distinguish a restarted worker from one that only registers again.
    run: int = field(default_factory=lambda: secrets.randbits(62) + 1)
    holds_leases: bool = False
    follows_pace: bool = True  # a master may ask for a longer interval


class _Repeated(Struct, frozen=True):
    """The last report that a leader has accepted, as far as the next one would repeat it, and its reply."""

    state: pb.BlockHeartbeatPRequest
    answer: pb.BlockHeartbeatPResponse
    answered_s: float


class MasterReporter:
    """Keeps one master informed about this worker."""

    def __init__(
        self,
        master: ReportCalls,
        blocks: LocalBlocks,
        metrics: WorkerMetrics,
        address: Any,
        settings: ReportSettings,
        configuration: Callable[[], list[Any]] = list,
        *,
        identity: Identity | None = None,
        orders: FreeOrders | None = None,
        name: str = "the leading master",
        identify: Identify | None = None,
        on_role: OnRole | None = None,
        host_report: HostReporter = lambda: None,
        news: LeaderNews | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """identify  introduces this worker to the master; returns its id and the cluster's; default: the master's
        on_role   is called with (term, whether the master leads) from each reply; returns whether its commands apply
        """
        self.name = name
        self._master = master
        self._blocks = blocks
        self._metrics = metrics
        self._address = address
        self._settings = settings
        self._configuration = configuration
        self._identify = identify or self._ask_for_id
        self._on_role = on_role
        self._host_report = host_report
        self._news = news or LeaderNews()
        self._repeated: _Repeated | None = None
        self._identity = identity or Identity(())
        self._clock = clock
        self._changes = blocks.store.open_change_log()
        self._partial_changes = blocks.store.open_change_log(of_partial=True)
        # Of the blocks with which that log begins; a master may have parked their locations when this worker stopped.
        self._kept_digests = blocks.store.digests() if blocks.is_as_saved else {}
        self._pace_s = 0.0
        self._reported = metrics.open_reports()
        self._session = secrets.randbits(62) + 1
        self._number = 0
        self._acknowledged = 0
        self._registered = asyncio.Event()
        self._wake = asyncio.Event()
        # Callers that wait for a report that begins after their call; the next report takes them.
        self._asked: list[asyncio.Future[None]] = []
        self._soon: asyncio.TimerHandle | None = None
        self._began_s: float | None = None
        self._orders = orders or FreeOrders(blocks, metrics)
        self._shares_orders = orders is not None
        self._is_numbering = False  # a Python master
        self._is_in_step = False  # an official master, which has answered the latest report
        self._under_way: set[BlockId] = set()  # the changes in the current report
        self._reported_lost: set[str] = set()  # directories; a master forgets them only at a registration
        self._awaits_disks = False  # the master has said so since the latest registration began
        self.registration_count = 0
        # Blocks that must be copied before this worker may stop; None while it is in service.
        self.only_here: int | None = None
        # Changes when there is a new master to report to; 0 from official ones.
        self.masters_version = 0
        self.worker_id = 0
        self.worker_count = 0  # of the cluster; 0 from official masters
        self.last_contact_s: float | None = None
        self.last_error: AlluxioError | None = None

    @property
    def is_registered(self) -> bool:
        return self._registered.is_set()

    def wake(self) -> None:
        """Report now, since the master may answer again, or answer differently."""
        self._wake.set()

    @property
    def is_answering(self) -> bool:
        """Return whether the master currently accepts reports, and no reply is overdue."""
        is_overdue = self._began_s is not None and self._clock() - self._began_s > OVERDUE_S
        return self.is_registered and self.last_error is None and not is_overdue

    def report_now(self) -> asyncio.Future[None]:
        """Return a future that is done when a report that begins after this call has ended, successfully or not."""
        asked: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._asked.append(asked)
        self._wake.set()
        return asked

    def report_soon(self) -> None:
        """Report within `SOON_S`, together with whatever else changes until then."""
        if self._soon is None:
            self._soon = asyncio.get_running_loop().call_later(SOON_S, self._wake.set)

    def register_soon(self) -> None:
        """Register again, since the master no longer knows this worker."""
        self._registered.clear()
        self._wake.set()

    async def wait_until_registered(self) -> None:
        await self._registered.wait()

    @contextmanager
    def committing(self, block: CommittedBlock, still_leads: Callable[[], bool]) -> Iterator[None]:
        """Do not report a block to an official master again once it has taken the block's commit.

        That would withdraw an order to free the block, if a client has asked for it meanwhile. The block is still
        reported if a registration or an older report may have arrived after the commit.
        """
        count, block_id, location = self.registration_count, block.block_id, block.location
        is_alone = self._is_in_step and self.is_registered and block_id not in self._under_way
        yield
        now = self._blocks.store.committed(block_id)
        is_unchanged = now is not None and now.location == location
        if is_alone and is_unchanged and self.is_registered and self.registration_count == count and still_leads():
            self._changes.discard(block_id)

    def may_withdraw_order(self, block_id: BlockId) -> bool:
        """Return whether a report of a block is on its way to an official master, where it would undo a `free`."""
        return self._is_in_step and block_id in self._under_way

    # --- registration -----------------------------------------------------------------------------------------------

    async def register(self) -> None:
        """Register this worker and all its blocks with the master. Raises the master's error."""
        self._registered.clear()
        self._is_in_step = self._awaits_disks = False
        self.worker_id, cluster_id = await self._identify(self._master)
        await self._leave_unless_disks_are_awaited()
        if self._settings.asks_for_lease:
            await self._wait_for_lease()
        # From here on, changes are collected for the first heartbeat; the registration contains everything before.
        kept_digests, self._kept_digests = {} if self._changes.has_overflowed else self._kept_digests, {}
        if not kept_digests:
            self._changes.reset()
        self._partial_changes.reset()
        self._number += 1
        replies: list[pb.RegisterWorkerPResponse] = []
        await self._master.register(
            self._registration(kept_digests, replies), self._settings.register_deadline_s, replies
        )
        self._identity.keep(self.worker_id, cluster_id, self._blocks.post_to)
        self._registered.set()
        self.registration_count += 1
        self._metrics.add(counters.REGISTRATIONS)
        self.last_contact_s = self._clock()
        log.info(
            "Registered with %s as worker %d, %d blocks", self.name, self.worker_id, self._blocks.store.block_count
        )

    async def _leave_unless_disks_are_awaited(self) -> None:
        """Without any disk, count as stopped for a master that would give up this worker's files at once.

        Raises:   ConfigurationError: it is such a master.
        """
        if self._awaits_disks or any(each.is_writable for each in self._blocks.store.directories):
            return
        self._awaits_disks = await self._master.awaits_disks(
            self.worker_id, self._address, self._settings.rpc_timeout_s
        )
        if not self._awaits_disks:
            if self.is_registered and self._is_numbering:
                await self._say_goodbye()
            self._registered.clear()
            paths = ", ".join(path for paths in self._blocks.lost_storage.values() for path in paths)
            raise ConfigurationError(
                f"All storage directories of this worker have failed: {paths}. Repair one: official masters would give "
                "up the files that are only there."
            )

    async def _ask_for_id(self, master: ReportCalls) -> tuple[int, str]:
        timeout_s = self._settings.rpc_timeout_s
        worker_id, cluster_id = await master.worker_id(self._address, timeout_s, self._identity.worker_id)
        if cluster_id:  # one of our masters, which shows in this call whether it is too old
            await master.notify_worker_id(worker_id, self._address, timeout_s)
        return worker_id, cluster_id

    async def _wait_for_lease(self) -> None:
        retry = Retry(LEASE_RETRY)
        while not await self._master.request_lease(
            self.worker_id, self._blocks.store.block_count, self._settings.rpc_timeout_s
        ):
            log.info("%s has no free registration lease; asking again", self.name)
            await retry.wait()

    def _registration(self, kept_digests: Digests, replies: list[pb.RegisterWorkerPResponse]) -> Iterator[Any]:
        """Return the messages; each block id is in one of them, unless the master knows the kept blocks."""
        store = self._blocks.store
        # Changes while they are sent are in the change log.
        batches = _batches(store.reported_parts(), min(self._settings.blocks_per_message_max, BLOCKS_PER_MESSAGE_MAX))
        capacity, used = self._space()
        self._reported_lost.clear()
        first = pb.RegisterWorkerPRequest(
            workerId=self.worker_id,
            storageTiers=list(capacity),
            totalBytesOnTiers=capacity,
            usedBytesOnTiers=used,
            lostStorage=self._lost_storage(),
            options=pb.RegisterWorkerPOptions(
                configs=self._configuration(),
                buildVersion=common_pb2.BuildVersion(
                    version=self._settings.build_version, revision=self._settings.build_revision
                ),
                numVCpu=os.cpu_count() or 1,
            ),
            currentBlocks=[] if kept_digests else next(batches, []),
            reportSession=self._session,
            reportNumber=self._number,
            run=self._settings.run,
            holdsLeases=self._settings.holds_leases or None,
            **_digest_fields(kept_digests),
        )
        yield first
        for batch in () if kept_digests and replies[0].knowsBlocks else batches:
            yield pb.RegisterWorkerPRequest(workerId=self.worker_id, currentBlocks=batch)
        if store.partial_count:
            parts = store.reported_parts(with_partial=True)
            ids = (block.block_id for part in parts for block in part if isinstance(block, PartialBlock))
            while some := list(islice(ids, BLOCKS_PER_MESSAGE_MAX)):
                yield pb.RegisterWorkerPRequest(workerId=self.worker_id, **self._partial_fields(some))

    def _partial_fields(self, block_ids: Iterable[BlockId]) -> dict[str, Any]:
        """Return the fields of a message that say how much of some blocks is here in part."""
        blocks = {block_id: self._blocks.store.partial(block_id) for block_id in sorted(block_ids)}
        return {
            "partialBlockIds": list(blocks),
            "partialBytes": [block.held_bytes if block else 0 for block in blocks.values()],
            "partialTiers": [block.location.tier_alias if block else "" for block in blocks.values()],
        }

    def _space(self) -> tuple[dict[str, int], dict[str, int]]:
        """Return the capacity and the used bytes of each tier."""
        store = self._blocks.store
        capacity = store.offered_bytes_on_tiers(is_only_worker=self.worker_count == 1)
        return capacity, {alias: min(used, capacity[alias]) for alias, used in store.used_bytes_on_tiers().items()}

    def _lost_storage(self) -> dict[str, Any]:
        self._reported_lost.update(*self._blocks.lost_storage.values())
        return {alias: pb.StorageList(storage=paths) for alias, paths in self._blocks.lost_storage.items()}

    # --- heartbeats -------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Report until cancelled; if a master does not answer, try again."""
        while True:
            pause_s = self._settings.interval_s
            asked, self._asked = self._asked, []
            if self._soon is not None:
                self._soon.cancel()
                self._soon = None
            self._began_s = self._clock()
            try:
                pause_s = 0.0 if await self._beat() else max(pause_s, self._pace_s)
                if self.last_error is not None:
                    log.info("%s answers again", self.name)
                self.last_error = None
            except AlluxioError as error:
                if self.last_error is None or self.last_error.status is not error.status:
                    log.warning("A report to %s failed, trying again: %s", self.name, error)
                self.last_error = error
                self._end_repeating()
                if error.status is Status.FAILED_PRECONDITION:  # that master belongs to another cluster by now
                    self._registered.clear()
                if error.status in _REFUSALS:
                    pause_s = max(pause_s, REFUSED_PAUSE_S)
            finally:
                self._began_s = None
                for each in asked:
                    if not each.done():
                        each.set_result(None)
            await self._pause(pause_s, is_busy=len(asked) + len(self._asked) >= BUSY_WRITERS)

    async def _pause(self, pause_s: float, *, is_busy: bool) -> None:
        """Wait until the next report is due, or wanted."""
        if is_busy:
            await asyncio.sleep(GATHER_S)
        await wait_for_event(self._wake, pause_s)
        while not self._wake.is_set() and (spared_s := self._spared_s(pause_s)) > 0:
            self.last_contact_s = self._clock() - self._news.since_renewal_s()
            with self._news.watching(self._is_report_wanted, self._wake):
                await wait_for_event(self._wake, spared_s)
        self._wake.clear()

    def _spared_s(self, pause_s: float) -> float:
        """Return for how much longer the latest renewal stands in for a report; at most 0 if one is due."""
        last = self._repeated
        spared_s = pause_s - self._news.since_renewal_s()
        if last is None or spared_s <= 0 or self._clock() >= last.answered_s + SPARED_S_MAX:
            return 0.0
        if not self._news.is_reporting or self._news.is_due(self._is_report_wanted, pause_s):
            return 0.0
        if self._has_changes() or self._state() != last.state:
            return 0.0
        return spared_s if self._on_role is None or self._on_role(last.answer.term, True) else 0.0

    def _is_report_wanted(self, news: News) -> bool:
        last = self._repeated
        return last is None or not news.reportMark or news.reportMark != last.answer.news.reportMark

    def _end_repeating(self) -> None:
        if self._repeated is not None:
            self._repeated = None
            self._news.is_reporting = False

    def _has_changes(self) -> bool:
        if any(len(changes) or changes.has_overflowed for changes in (self._changes, self._partial_changes)):
            return True
        return not self.is_registered or bool(self._reported.read_batch().number or self._reported.differences())

    async def announce_stop(self) -> None:
        """Notify the master that this worker is stopping, so that clients are no longer sent here."""
        if not (self.is_registered and self._is_numbering):
            return
        await self._orders.close()
        with suppress(AlluxioError, TimeoutError):  # the master then needs all blocks of the next process
            async with asyncio.timeout(GOODBYE_TIMEOUT_S):
                while changed := self._changes.take(CHANGES_PER_REPORT_MAX):
                    self._number += 1
                    await self._master.heartbeat(self._report(self._state(), changed, set(), {}), GOODBYE_TIMEOUT_S)
        await self._say_goodbye()

    async def _say_goodbye(self) -> None:
        self._number += 1
        request = pb.BlockHeartbeatPRequest(
            workerId=self.worker_id, reportSession=self._session, reportNumber=self._number, leaving=True
        )
        try:
            await self._master.heartbeat(request, GOODBYE_TIMEOUT_S)
        except AlluxioError as error:
            log.info("Cannot notify %s that this worker is stopping: %s", self.name, error)

    async def close(self) -> None:
        for each in self._asked:
            each.cancel()
        self._blocks.store.close_change_log(self._changes)
        self._blocks.store.close_change_log(self._partial_changes)
        self._metrics.close_reports(self._reported)
        if not self._shares_orders:
            await self._orders.close()

    async def _beat(self) -> bool:
        """Register if necessary, report, and execute the command; return whether there is more to report."""
        repaired = self._reported_lost.difference(*self._blocks.lost_storage.values())
        if repaired or self._changes.has_overflowed or self._partial_changes.has_overflowed or not self.is_registered:
            await self.register()
        await self._leave_unless_disks_are_awaited()
        with self._orders.reporting() as free:
            return await self._report_changes(free)

    async def _report_changes(self, free: Callable[[Iterable[int]], None]) -> bool:
        changed = self._under_way = self._changes.take(CHANGES_PER_REPORT_MAX)
        partial = self._partial_changes.take(CHANGES_PER_REPORT_MAX)
        gained = self._reported.differences()
        self._number += 1
        number = self._number
        state = self._state()
        try:
            report = self._report(state, changed, partial, gained)
            answer = await self._master.heartbeat(report, self._settings.rpc_timeout_s)
        except BaseException:
            self._changes.restore(changed)
            self._partial_changes.restore(partial)
            self._is_in_step = False  # the report may still arrive
            raise
        finally:
            self._under_way = set()
        self.last_contact_s = self._clock()
        is_numbering = self._is_numbering = answer.HasField("term")
        self._is_in_step = not is_numbering
        self.worker_count = answer.workerCount
        self._pace_s = answer.paceMs / 1000 if self._settings.follows_pace else 0.0
        self._reported.rows_max = pace.share(pace.READ_ROWS, self.worker_count)
        if is_numbering and answer.acknowledgedReport != number:
            self._changes.restore(changed)
            self._partial_changes.restore(partial)
        else:
            self._acknowledged = number
            self._reported.mark(gained)
        counts = not is_numbering or self._on_role is None or self._on_role(answer.term, answer.leads)
        if counts:
            self.masters_version = answer.mastersVersion
            self._note_service(answer)
            self._news.take(answer.news if answer.HasField("news") else None, is_of_renewal=False)
        if counts and answer.acknowledgedReport == number:
            self._repeated = _Repeated(state, answer, self._clock())
            self._news.is_reporting = True
        else:
            self._end_repeating()
        await self._execute(answer.command, counts, free)
        return self._has_more(changed) or len(partial) == CHANGES_PER_REPORT_MAX

    def _note_service(self, answer: Any) -> None:
        before = self.only_here
        # Another command may be more urgent; official masters have no field for it.
        is_out = answer.HasField("onlyHere") or answer.command.commandType == common_pb2.Decommissioned
        self.only_here = answer.onlyHere if is_out else None
        if is_out and before is None:
            log.warning(
                "%s has taken this worker out of service; stop it once all its blocks exist elsewhere", self.name
            )
        elif is_out and before and not self.only_here:
            log.info("All blocks of this worker exist elsewhere: it can be stopped")
        elif before is not None and not is_out:
            log.info("This worker is in service again")

    def _state(self) -> pb.BlockHeartbeatPRequest:
        """Return the part of a report that describes this worker as it is now."""
        capacity, used = self._space()
        return pb.BlockHeartbeatPRequest(
            workerId=self.worker_id,
            usedBytesOnTiers=used,
            lostStorage=self._lost_storage(),
            options=pb.BlockHeartbeatPOptions(capacityBytesOnTiers=capacity),
            activeStreams=self._metrics.active_reads + self._metrics.active_writes,
            owned=self._owned(),
            host=self._host_report(),
            directories=[
                problems_pb2.DirectorySpace(
                    path=self._blocks.files.directory(directory.location),
                    quotaBytes=directory.capacity_bytes,
                    usedBytes=directory.used_bytes,
                    pinnedBytes=directory.pinned_bytes,
                    diskFreeBytes=directory.disk_free_bytes,
                )
                for directory in self._blocks.store.directories
                if directory.is_writable
            ],
        )

    def _report(
        self,
        state: pb.BlockHeartbeatPRequest,
        changed: set[BlockId],
        partial: set[BlockId],
        gained: dict[counters.Key, int],
    ) -> pb.BlockHeartbeatPRequest:
        store = self._blocks.store
        added, removed = store.split_changes(changed)
        # The master compares the digests with its own, which are only complete if nothing is left to report.
        digests = {} if self._has_more(changed) else store.digests()
        report = pb.BlockHeartbeatPRequest(
            removedBlockIds=removed,
            addedBlocks=[_entry(place, ids) for place, ids in added.items()],
            options=pb.BlockHeartbeatPOptions(metrics=[self._metric(key, value) for key, value in gained.items()]),
            reportSession=self._session,
            reportNumber=self._number,
            acknowledgedReport=self._acknowledged,
            **_digest_fields(digests),
            reads=self._reported.read_batch(),
            **self._partial_fields(partial),
        )
        report.MergeFrom(state)
        return report

    def _owned(self) -> OwnedBlocks | None:
        sums = self._blocks.store.unreported
        if not (cached_bytes := sums.mount_bytes.total()):
            return None
        return OwnedBlocks(blockCount=sums.block_count, cachedBytes=cached_bytes, changeCount=sums.change_count)

    def _has_more(self, changed: set[BlockId]) -> bool:
        return len(changed) == CHANGES_PER_REPORT_MAX and len(self._changes) > 0

    def _metric(self, key: counters.Key, value: int) -> Any:
        name, ufs = key
        return common_pb2.Metric(
            instance="Worker",
            source=self._address.host,
            name=name,
            value=value,
            metricType=common_pb2.COUNTER,
            tags={"UFS": ufs.replace("/", "%2F")} if ufs else {},
        )

    async def _execute(self, command: Any, counts: bool, free: Callable[[Iterable[int]], None]) -> None:
        """Execute the master's command, unless it is no longer the leader."""
        kind = command.commandType
        if kind == common_pb2.Register:
            log.info("%s requests a registration", self.name)
            await self.register()
        elif kind == common_pb2.Free:
            if not counts:
                log.warning("Ignoring a command of %s to free blocks: it is no longer the leader", self.name)
            elif not self._changes.has_overflowed:
                # An official master also frees what a registration has missed, until a report names it.
                free(block_id for block_id in command.data if block_id not in self._changes)
        elif kind not in (common_pb2.Nothing, common_pb2.Delete, common_pb2.Decommissioned):
            log.error("%s sent an unknown command: %s", self.name, kind)


def _digest_fields(digests: Digests) -> dict[str, Any]:
    return {
        "digestTiers": list(digests),
        "blockCounts": [count for count, _ in digests.values()],
        "blockMarks": [marks for _, marks in digests.values()],
    }


def _entry(place: tuple[str, str], block_ids: list[BlockId] | list[int]) -> Any:
    return pb.LocationBlockIdListEntry(
        key=common_pb2.BlockStoreLocationProto(tierAlias=place[0], mediumType=place[1]),
        value=pb.BlockIdList(blockId=block_ids),
    )


def _batches(parts: Iterable[list[CommittedBlock]], size_max: int) -> Iterator[list[Any]]:
    """Yield the entries of each message; a message contains every location at most once."""
    groups: dict[tuple[str, str], list[int]] = {}
    room = size_max
    for part in parts:
        for block in part:
            groups.setdefault((block.location.tier_alias, block.location.medium), []).append(block.block_id)
            room -= 1
            if room == 0:
                yield [_entry(place, block_ids) for place, block_ids in groups.items()]
                groups, room = {}, size_max
    if groups:
        yield [_entry(place, block_ids) for place, block_ids in groups.items()]
