"""The block master, and its periodic work: detecting lost workers and freeing orphaned blocks.

A standby gets the same reports as the leader and keeps them; only the leader sends commands to workers.

The registry of workers is pure; this module connects it with the clock, the journal, block lengths and leadership.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Protocol

from msgspec import Struct

from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, BlockInfoMissing, NotLeader, SafeMode, Unavailable, WorkerNotFound
from pyalluxio.ids import WorkerId, file_id_of_block
from pyalluxio.master.blocks.block_locations import Location
from pyalluxio.master.blocks.holds import Holds
from pyalluxio.master.blocks.host_reports import HostReports
from pyalluxio.master.blocks.removals import Removal, name_of
from pyalluxio.master.blocks.workers import Worker, WorkerRegistry, WorkerState
from pyalluxio.wire import pace
from pyalluxio.wire.gen.common_pb2 import BlockInfo, BlockLocation

log = logging.getLogger(__name__)

# Ids processed before other calls get their turn: about 5 ms of work, mostly looking up which are unknown.
SLICE_COUNT = 2_000
_UNKNOWN_AT_ONCE = 1_000
_FILES_AT_ONCE = 250
MISSED_HEARTBEATS = 3
# Clients learn that a worker is silent when this time has passed after the missed heartbeats, so after 5 s by default.
_SILENT_MARGIN_MS = 2_000
# The upkeep runs every second. A longer or negative interval means that the clock jumped or the process was stopped.
_PAUSE_MAX_MS = 15_000
# A worker counts as reporting if its last heartbeat is at most this old: ten heartbeats of the default interval.
FRESH_MS = 10_000
# For this long, a new leader asks workers that it does not know to try again, instead of refusing their commits.
NEW_LEADER_MS = 60_000


class Clock(Protocol):
    def now_ms(self) -> int:
        """Return milliseconds since the epoch."""


class BlockMetadata(Protocol):
    """Block records in the journaled state, as of the last commit."""

    def block_length(self, block_id: int) -> int | None:
        """Return the length of a block, -1 if only its existence is known, None if the block is unknown."""

    def unknown_blocks(self, block_ids: Sequence[int]) -> list[int]:
        """Return the unknown ones among the blocks; one read transaction for up to `SLICE_COUNT` ids."""

    def is_reserved(self, block_id: int) -> bool:
        """Return whether the block's file is yet to be created, by a commit that also records the block."""

    def is_listed(self, block_id: int) -> bool:
        """Return whether a file has the block."""

    def is_orphan(self, block_id: int) -> bool:
        """Return whether the file that owns the block was deleted, or is complete without it."""

    def removals(self) -> Mapping[str, Removal]:
        """Return the workers that the operator took out of service, by name."""


class BlockJournal(Protocol):
    """Writes blocks and removals of workers to the journal."""

    async def commit_block(self, block_id: int, length: int) -> None:
        """Record a block and its length, durably; a length that is already known is kept.

        Raises:   NotLeader: this master does not lead, or lost the leadership before the change was committed.
        """

    async def commit_block_in_ufs(self, block_id: int, length: int) -> None:
        """Record a block that no worker had space for, and that is stored in the under storage instead.

        Raises:   NotLeader.
        """

    async def record_removal(self, name: str, removal: Removal | None) -> None:
        """Record that a worker is out of service, or (None) in service again; durably.

        Raises:   NotLeader.
        """


class BlockMasterOptions(Struct, frozen=True):
    """The properties of the block master; times in milliseconds."""

    global_tiers: tuple[str, ...] = ("MEM", "SSD", "HDD")
    worker_timeout_ms: int = 300_000
    lost_worker_deletion_timeout_ms: int = 1_800_000
    lost_worker_detection_interval_ms: int = 10_000
    worker_connect_wait_ms: int = 5_000
    lease_enabled: bool = True
    lease_count_max: int = 25
    lease_ttl_ms: int = 60_000
    register_stream_timeout_ms: int = 600_000
    grants_read_leases: bool = True
    sets_pace: bool = True  # of heartbeats
    heartbeat_interval_ms: int = pace.HEARTBEAT_MS

    @classmethod
    def of(cls, conf: Configuration) -> BlockMasterOptions:
        tier_count = conf.integer("alluxio.master.tieredstore.global.levels")
        return cls(
            global_tiers=tuple(
                conf.text(f"alluxio.master.tieredstore.global.level{level}.alias") for level in range(tier_count)
            ),
            worker_timeout_ms=conf.duration_ms("alluxio.master.worker.timeout"),
            lost_worker_deletion_timeout_ms=conf.duration_ms("alluxio.master.lost.worker.deletion.timeout"),
            lost_worker_detection_interval_ms=conf.duration_ms("alluxio.master.lost.worker.detection.interval"),
            worker_connect_wait_ms=conf.duration_ms("alluxio.master.worker.connect.wait.time"),
            lease_enabled=conf.boolean("alluxio.master.worker.register.lease.enabled"),
            lease_count_max=conf.integer("alluxio.master.worker.register.lease.count"),
            lease_ttl_ms=conf.duration_ms("alluxio.master.worker.register.lease.ttl"),
            register_stream_timeout_ms=conf.duration_ms("alluxio.master.worker.register.stream.response.timeout"),
            heartbeat_interval_ms=conf.duration_ms("alluxio.worker.block.heartbeat.interval"),
            sets_pace=not conf.is_set_by_user("alluxio.worker.block.heartbeat.interval"),
            # The audit log records a call before it is answered, which a worker cannot do.
            grants_read_leases=conf.boolean("alluxio.master.read.leases.enabled")
            and not conf.boolean("alluxio.master.audit.logging.enabled"),
        )


class BlockMaster:
    """Workers, block locations, safe mode and registration leases of one master."""

    def __init__(
        self,
        options: BlockMasterOptions,
        *,
        metadata: BlockMetadata,
        journal: BlockJournal,
        clock: Clock,
        leads: Callable[[], bool],
        term: Callable[[], int] = lambda: 0,
        confirm: Callable[[], Awaitable[None]] | None = None,
        on_moved: Callable[[Sequence[int]], None],
        on_removed: Callable[[Sequence[int]], None],
    ) -> None:
        """leads    whether this master leads and has applied everything up to its own term
        term     the term as this master knows it, leader or not
        confirm  returns once it is certain that this master led after the call; fails if it did not
        """
        self.options = options
        self.metadata = metadata
        self.journal = journal
        self.clock = clock
        self.leads = leads
        self.term = term
        self._confirm = confirm
        self.registry = WorkerRegistry(
            on_moved,
            on_removed,
            global_tiers=options.global_tiers,
            worker_timeout_ms=options.worker_timeout_ms,
            lost_worker_deletion_timeout_ms=options.lost_worker_deletion_timeout_ms,
        )
        self.safe_mode = SafeModeTimer(options.worker_connect_wait_ms)
        self.leases = RegisterLeases(options.lease_count_max, options.lease_ttl_ms)
        self.holds = Holds()
        self.host_reports = HostReports()
        self._lost_checked_ms: int | None = None
        self._last_upkeep_ms: int | None = None
        self._leading_since_ms = 0
        self._is_state_replaced = False
        self._orphans: list[int] = []

    # --- leadership --------------------------------------------------------------------------------------------------

    def gained_leadership(self) -> None:
        """Begin safe mode, unless workers already report to this master."""
        now_ms = self.clock.now_ms()
        self._leading_since_ms = now_ms
        self.registry.set_removals(self.metadata.removals())
        self.registry.unknown.watch_anew(now_ms)
        self.registry.partial.check_all()
        self.registry.doubt_blocks()
        live = self.registry.in_state(WorkerState.LIVE)
        fresh = [worker for worker in live if now_ms - worker.last_contact_ms <= FRESH_MS]
        missing = self.registry.lost_while_cut_off(now_ms, self.options.worker_connect_wait_ms)
        workers_known = bool(fresh) and 2 * len(fresh) >= len(live) and not missing
        self.safe_mode.leading(now_ms, workers_known=workers_known)
        log.info(
            "%d of %d workers report to this master already: %s.",
            len(fresh),
            len(live) + len(missing),
            "no safe mode" if workers_known else f"safe mode for {self.options.worker_connect_wait_ms} ms",
        )

    def lost_leadership(self) -> None:
        self.safe_mode.not_leading()

    def check_registered(self, worker_id: int) -> None:
        """Check that a worker is live before acting on its request.

        Raises:   Unavailable: this master has just begun to lead. An official worker repeats the call, under the same
                  id, and registers with its next heartbeat in between.  WorkerNotFound: it has led for longer.
        """
        try:
            self.registry.live(worker_id)
        except WorkerNotFound as error:
            if self.clock.now_ms() - self._leading_since_ms < NEW_LEADER_MS:
                raise Unavailable(f"{error} This master has just begun to lead; try again.") from None
            raise

    def heard_until(self, time_ms: int) -> list[Worker]:
        """Return the workers in service that still sent heartbeats at a time; a dead one counts as live for minutes."""
        since_ms = time_ms - self._missed_heartbeats_ms()
        return [each for each in self.registry.in_state(WorkerState.LIVE) if each.last_contact_ms >= since_ms]

    def _missed_heartbeats_ms(self) -> int:
        return MISSED_HEARTBEATS * (self.heartbeat_pace_ms() or self.options.heartbeat_interval_ms)

    def heartbeat_pace_ms(self) -> int:
        """Return the pause that the workers of a large cluster should make between two heartbeats; else 0."""
        factor, options = pace.poll_factor(self.registry.worker_count), self.options
        if factor == 1 or not options.sets_pace:
            return 0
        # A new leader has to hear every worker in its safe mode, and a few lost heartbeats must not lose one.
        return min(round(pace.HEARTBEAT_MS * factor), options.worker_connect_wait_ms, options.worker_timeout_ms // 10)

    def check_leads(self) -> None:
        if not self.leads():
            raise NotLeader("This master does not lead. Ask the other masters for the leader.")

    # --- blocks ------------------------------------------------------------------------------------------------------

    def block_info(self, block_id: int) -> BlockInfo:
        """Return a block's length and locations, the fastest tier first.

        Raises:   BlockInfoMissing: the master does not know the block.
        """
        length = self.metadata.block_length(block_id)
        if length is None:
            raise BlockInfoMissing(f"Block {block_id} does not exist: no worker has committed it, or it was deleted.")
        return BlockInfo(blockId=block_id, length=length, locations=self.locations(block_id))

    def locations(self, block_id: int) -> list[BlockLocation]:
        """Return a block's locations as messages, the fastest tier first; they are shared: do not change them."""
        found = self.registry.offered(block_id)
        if len(found) > 1:
            found.sort(key=lambda location: self.options.global_tiers.index(location.tier_alias))
        return [location.message or self._message(location) for location in found]

    def _message(self, location: Location) -> BlockLocation:
        worker = self.registry.live(location.worker_id)
        message = BlockLocation(
            workerId=location.worker_id,
            workerAddress=worker.address.message,
            tierAlias=location.tier_alias,
            mediumType=location.medium_type,
        )
        location.message = message
        return message

    def delete_blocks(self, block_ids: Sequence[int]) -> None:
        """Free blocks that the journal has deleted, except those of a deleted file that a mount holds."""
        held = {each for each in block_ids if file_id_of_block(each) in self.holds and self.metadata.is_orphan(each)}
        self.registry.delete_blocks(block_ids, self.clock.now_ms(), held)

    def free_unheld(self, block_ids: Sequence[int]) -> None:
        """Free those of the blocks whose files were deleted while they were held, with the next upkeep."""
        self._orphans += [each for each in block_ids if each in self.registry.unknown and self.metadata.is_orphan(each)]

    def state_replaced(self) -> None:
        """Check all blocks again, since a snapshot has replaced the journaled state without reporting deletions."""
        self._is_state_replaced = True
        for worker_id in list(self.registry.parked):
            self.registry.drop_parked(worker_id)

    # --- taking workers out of service -------------------------------------------------------------------------------

    async def remove_worker(self, host: str, web_port: int | None, *, is_disabled: bool) -> Worker:
        """Take a worker out of service; a disabled one stays out after a restart. Its blocks can still be read.

        Raises:   WorkerNotFound: no worker with this host and web port is known.  NotLeader.
        """
        worker = self.registry.named(host, web_port)
        name = name_of(worker.address.host, worker.address.web_port)
        await self.journal.record_removal(name, Removal(None if is_disabled else worker.run))
        self.registry.set_removals(self.metadata.removals())
        return worker

    async def return_worker(self, host: str, web_port: int | None) -> None:
        """Put workers back into service; it is not an error if they are in service already."""
        for name in self.registry.removed_names(host, web_port):
            await self.journal.record_removal(name, None)
        self.registry.set_removals(self.metadata.removals())

    async def _forget_removals(self) -> None:
        """Delete the removals of workers that have restarted since, or are forgotten."""
        self.registry.set_removals(self.metadata.removals())
        if not self.leads():
            return
        led_ms = self.clock.now_ms() - self._leading_since_ms
        memory_ms = self.options.worker_timeout_ms + self.options.lost_worker_deletion_timeout_ms
        for name in self.registry.outdated_removals(knows_all=led_ms > memory_ms):
            log.info("Worker %s has restarted or expired; it is no longer decommissioned.", name)
            try:
                await self.journal.record_removal(name, None)
            except AlluxioError as error:
                log.info("Worker %s stays decommissioned for now: %s", name, error)

    # --- what it does by itself --------------------------------------------------------------------------------------

    async def run(self, interval_s: float = 1.0) -> None:
        """Check workers and blocks until cancelled; an error ends it and is left to the supervisor."""
        while True:
            await self.look_around()
            await asyncio.sleep(interval_s)

    async def look_around(self) -> None:
        """Run `upkeep` once, with other calls in between, and free the blocks that it found orphaned."""
        for _ in self.upkeep():
            await asyncio.sleep(0)
        await self._forget_removals()
        if self._orphans:
            await self._free_orphans()

    async def confirm_leadership(self) -> None:
        """Return once this master is known to have led after the call. Raises NotLeader, Unavailable."""
        if self._confirm is not None:
            await self._confirm()

    async def _free_orphans(self) -> None:
        """Free the orphaned blocks, unless this master had lost the leadership, and its state was outdated."""
        orphans, self._orphans = self._orphans, []
        if self._confirm is not None:
            try:
                await self._confirm()
            except AlluxioError as error:
                log.info("%d orphaned blocks are not freed, since another master may lead: %s", len(orphans), error)
                return
        if self.leads():
            log.info("Freeing %d blocks that belong to no file, such as block %d.", len(orphans), orphans[0])
        for start in range(0, len(orphans), SLICE_COUNT):
            if not self.leads():
                return
            self.registry.free_blocks(orphans[start : start + SLICE_COUNT])
            await asyncio.sleep(0)

    def upkeep(self) -> Iterator[None]:
        """Detect lost workers, delete their locations, find orphaned blocks; yields wherever other work may run."""
        now_ms = self._check_workers()
        while self.registry.purge(SLICE_COUNT):
            yield
            now_ms = self._check_workers()  # millions of blocks take minutes
        yield from self.registry.compact()
        if self._is_state_replaced:
            self._is_state_replaced = False
            yield from self._find_unknown(now_ms)
        while (unheld := self.holds.expire_one(self.clock.now_ms())) is not None:
            self.free_unheld(unheld)
            yield
        yield from self._look_after_unknown(now_ms)
        yield from self._find_orphaned_pages()

    def _check_workers(self) -> int:
        """Mark workers as silent, and as lost if that is due; return the time."""
        now_ms = self.clock.now_ms()
        self._notice_jump(now_ms)
        self.registry.detect_silent(now_ms - self._missed_heartbeats_ms() - _SILENT_MARGIN_MS)
        checked_ms = self._lost_checked_ms
        if checked_ms is None or now_ms - checked_ms >= self.options.lost_worker_detection_interval_ms:
            self._lost_checked_ms = now_ms
            for worker in self.registry.detect_lost(now_ms):
                log.warning(
                    "Worker %s:%d is lost: its last heartbeat was %d s ago.",
                    worker.address.host,
                    worker.address.rpc_port,
                    (now_ms - worker.last_contact_ms) // 1000,
                )
        return now_ms

    def _find_orphaned_pages(self) -> Iterator[None]:
        """Find the partial blocks whose files were deleted or replaced. A standby checks all of them once it leads."""
        partial = self.registry.partial
        for count, block_id in enumerate(partial.due_blocks(), 1):
            if self.leads() and partial.of(block_id) and self.metadata.is_orphan(block_id):
                self.registry.free_pages(block_id)
            if count % _FILES_AT_ONCE == 0:
                yield

    def _find_unknown(self, now_ms: int) -> Iterator[None]:
        """Watch every block that workers have and the state does not."""
        registry = self.registry
        for block_ids in registry.arrays():
            # Blocks reported from now on are compared with the new state, whichever array they are in.
            for start in range(0, len(block_ids), SLICE_COUNT):
                held = [each for each in block_ids[start : start + SLICE_COUNT] if registry.blocks.workers_of(each)]
                registry.unknown.watch(self.metadata.unknown_blocks(held), now_ms)
                yield

    def _notice_jump(self, now_ms: int) -> None:
        """Extend the deadlines of workers by time in which they could not report, or which did not really pass.

        Otherwise a clock set forward, or a stop of this process, would make all workers lost at once.
        """
        passed_ms = 0 if self._last_upkeep_ms is None else now_ms - self._last_upkeep_ms
        self._last_upkeep_ms = now_ms
        if 0 <= passed_ms <= _PAUSE_MAX_MS:
            return
        log.warning(
            "The clock moved by %d ms between two checks of the workers; no worker is marked lost for that.", passed_ms
        )
        self.registry.clock_jumped(passed_ms)
        self.safe_mode.clock_jumped(passed_ms)
        self.leases.clock_jumped(passed_ms)
        self._lost_checked_ms = None

    def _look_after_unknown(self, now_ms: int) -> Iterator[None]:
        """Stop watching blocks that became known; if this master may, find those without a file."""
        while due := self.registry.unknown.take_due(now_ms, _UNKNOWN_AT_ONCE):
            still_unknown = self.metadata.unknown_blocks(due)
            # Freed blocks are watched as well: if the worker still has one in a minute, it gets the command again.
            self.registry.unknown.watch(still_unknown, now_ms)
            if self.leads() and self.safe_mode.is_over(now_ms):
                unheld = (block_id for block_id in still_unknown if file_id_of_block(block_id) not in self.holds)
                self._orphans += [block_id for block_id in unheld if self.metadata.is_orphan(block_id)]
            yield


class SafeModeTimer:
    """Safe mode: the first `wait_ms` in which this master leads and serves, and workers may still be registering.

    A leader that knew workers before does not wait, since they report to standbys, too. It may still lack a worker that
    had not found this master yet, or a block that was just written; after `wait_ms` it lacks neither.
    """

    def __init__(self, wait_ms: int) -> None:
        self._wait_ms = wait_ms
        self._over_at_ms: int | None = None
        self._settled_at_ms = 0

    def leading(self, now_ms: int, *, workers_known: bool) -> None:
        """Begin safe mode, or skip it if workers are known."""
        self._settled_at_ms = now_ms + self._wait_ms
        self._over_at_ms = now_ms if workers_known else self._settled_at_ms

    def not_leading(self) -> None:
        """Note that this master has lost the leadership."""
        self._over_at_ms = None

    def is_over(self, now_ms: int) -> bool:
        """Return whether this master leads and safe mode has ended."""
        return self._over_at_ms is not None and now_ms >= self._over_at_ms

    def is_settled(self, now_ms: int) -> bool:
        """Return whether this master leads, and every worker has had time to report its blocks."""
        return self._over_at_ms is not None and now_ms >= self._settled_at_ms

    def clock_jumped(self, by_ms: int) -> None:
        """Shift the end of safe mode, so that the remaining time stays the same."""
        self._settled_at_ms += by_ms
        if self._over_at_ms is not None:
            self._over_at_ms += by_ms

    def check(self, now_ms: int) -> None:
        """Raise SafeMode while workers may still be missing; clients try again on it."""
        if not self.is_over(now_ms):
            raise SafeMode("Alluxio master is in safe mode. Please try again later.")


class RegisterLeases:
    """At most `count_max` workers send all their blocks at a time; a lease ends with that, or after `ttl_ms`."""

    def __init__(self, count_max: int, ttl_ms: int) -> None:
        self._count_max = count_max
        self._ttl_ms = ttl_ms
        self._expiry_ms: dict[WorkerId, int] = {}

    def request(self, worker_id: WorkerId, now_ms: int) -> int | None:
        """Return when the worker's lease ends; None if all are taken. A worker that asks again keeps its lease."""
        self._expiry_ms = {worker: expiry for worker, expiry in self._expiry_ms.items() if expiry > now_ms}
        if worker_id not in self._expiry_ms:
            if len(self._expiry_ms) >= self._count_max:
                return None
            self._expiry_ms[worker_id] = now_ms + self._ttl_ms
        return self._expiry_ms[worker_id]

    def holds(self, worker_id: WorkerId, now_ms: int) -> bool:
        return self._expiry_ms.get(worker_id, 0) > now_ms

    def release(self, worker_id: WorkerId) -> None:
        self._expiry_ms.pop(worker_id, None)

    def clock_jumped(self, by_ms: int) -> None:
        """Shift the leases, so that each keeps its remaining time."""
        self._expiry_ms = {worker: expiry_ms + by_ms for worker, expiry_ms in self._expiry_ms.items()}
