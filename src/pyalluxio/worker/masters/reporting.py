"""Reports to all masters, so that the next leader already knows this worker and its blocks.

Each master has its own reporter, with its own state, deadlines and pace: a dead, hung or isolated master delays no
other report. Calls that need the leader, such as the commit of a block, go through the link. This worker has the same
id at all masters: the leader assigns it, and the reports carry it to the standbys.

The masters of a shared cache change, and a host keeps their list in a file. Its worker stops reporting to a master that
has left that list: after a recovery, the former ones may return with a higher term, and would free the newer files.

With `alluxio.worker.register.to.all.masters=false`, or a single master, there is one reporter, for the current leader.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import ExitStack, nullcontext, suppress
from functools import partial
from typing import Any

from pyalluxio.concurrency.shielding import end_tasks
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    DeadlineExceeded,
    FailedPrecondition,
    NotFound,
    Status,
    Unavailable,
)
from pyalluxio.wire import pace
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.worker.disk.identity import Identity
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.masters.free_orders import FreeOrders
from pyalluxio.worker.masters.heartbeat import SOON_S, HostReporter, MasterReporter, ReportSettings
from pyalluxio.worker.masters.master_link import MasterLink
from pyalluxio.worker.masters.report_calls import OneMaster, ReportCalls
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.store import CommittedBlock

log = logging.getLogger(__name__)

UNREACHED_AFTER_S = 10.0
REPORT_WAIT_S = 3.0
REREGISTER_WAIT_S = 30.0
# Together less than the time that a stopping worker gives its writers.
LAST_COMMIT_WAIT_S = 1.0
LAST_REGISTER_WAIT_S = 3.0
FOLLOW_INTERVAL_S = 30.0
# While no known master leads, an unknown one may; and a master that has just joined may lead next.
FOLLOW_SOON_S = 2.0
# A slower standby gets the block with a later report.
STANDBYS_TIMEOUT_S = 0.1
BURST_BLOCKS = 5  # within SOON_S; one report then costs less than their commits
MASTERS_MAX = 32  # far beyond any quorum; limits the effect of a wrong reply


class Reporting:
    """The reporters of one worker; call `register`, then `run`, then `close`."""

    def __init__(
        self,
        link: MasterLink,
        blocks: LocalBlocks,
        metrics: WorkerMetrics,
        address: Any,
        settings: ReportSettings,
        configuration: Callable[[], list[Any]] = list,
        *,
        identity: Identity | None = None,
        masters: Sequence[str] = (),
        listed: Callable[[], Sequence[str]] | None = None,
        options: ChannelOptions | None = None,
        same_master: Callable[[str, str], bool] = str.__eq__,
        host_report: HostReporter = lambda: None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """identity     what the disks store about this worker
        masters      the addresses to report to; none or one: the current leader
        listed       returns the current masters, if this host keeps a list of them; may block for the disk
        same_master  whether two different spellings are the same address; may block for the name service
        """
        self._link = link
        self._blocks = blocks
        self._address = address
        self._settings = settings
        self._options = options or ChannelOptions()
        self._listed = listed
        self._same_master = same_master
        self._clock = clock
        self._identity = identity or Identity(())
        self._orders = FreeOrders(blocks, metrics)
        self._known = KnownLeader()
        self._id_lock = asyncio.Lock()
        self._given_id = 0
        self._fetched_s: deque[float] = deque(maxlen=BURST_BLOCKS)
        self._channels: dict[str, OneMaster] = {}
        self._runs: dict[str, int] = {}  # of the masters' processes, by the addresses at which they have answered
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._started_s: float | None = None
        self._heard_s = float("-inf")  # also from masters that have been removed since
        self._is_running = False
        self._new_reporter = partial(
            MasterReporter,
            blocks=blocks,
            metrics=metrics,
            address=address,
            settings=settings,
            configuration=configuration,
            identity=self._identity,
            orders=self._orders,
            host_report=host_report,
            news=link.news,
            clock=clock,
        )
        self._reporters: dict[str, MasterReporter] = {}
        self._to_all = len(masters) > (1 if listed is None else 0)
        if self._to_all:
            for master in masters:
                self._add(master)
        else:
            self._reporters[""] = self._new_reporter(link, on_role=lambda *role: self._known.record(link.called, *role))

    @property
    def worker_id(self) -> int:
        """The id of this worker; 0 before it is known."""
        return self._given_id if self._to_all else self._reporters[""].worker_id

    @property
    def is_registered(self) -> bool:
        """Whether any master knows this worker."""
        return any(reporter.is_registered for reporter in self._reporters.values())

    @property
    def only_here(self) -> int:
        """How many blocks the leader must have copied before this worker may stop; 0 while it is in service."""
        return self._left_to_copy() or 0

    def is_in_service(self) -> bool:
        """Return False while the leader says that this worker is decommissioned."""
        return self._left_to_copy() is None

    def _left_to_copy(self) -> int | None:
        leader = self._reporters.get(self._known.address or "") if self._to_all else self._reporters[""]
        return None if leader is None else leader.only_here

    def unreached_masters(self) -> list[str]:
        """Return the masters to which no report has got through for a while."""
        now_s = self._clock()
        return [
            address
            for address, reporter in self._reporters.items()
            if address
            and reporter.last_error is not None
            and reporter.last_error.status in (Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED)
            and now_s - (reporter.last_contact_s or self._started_s or now_s) >= UNREACHED_AFTER_S
        ]

    def masters(self) -> list[dict[str, Any]]:
        """Return the state of the reports to each master, for this worker's web page."""
        now_s = self._clock()
        called = self._link.called
        return [
            {
                "address": address or called,
                "leads": (address or called) == called,
                "isRegistered": reporter.is_registered,
                "lastContactMs": (
                    None if reporter.last_contact_s is None else round((now_s - reporter.last_contact_s) * 1000)
                ),
                "error": None if reporter.last_error is None else str(reporter.last_error),
            }
            for address, reporter in self._reporters.items()
        ]

    # --- calls to the leader -----------------------------------------------------------------------------------------

    async def register(self) -> None:
        """Register with the leader. Raises its error; `run` registers with the standbys."""
        await (await self._leading_reporter()).register()

    async def commit(self, block: CommittedBlock) -> None:
        """Report a new block to the leader and to the standbys that respond, while its writer waits.

        A leader that has just taken over and does not know this worker gets the registration first. The next leader
        must know the block's location, too: official clients ask for the locations of a file's blocks only once, when
        they open it, and fail after five minutes if there are none.
        """
        if block.block_id in self._blocks.store.unreported:
            return
        leader, reports = self._known.address, self._report_to_standbys()
        await self._commit_at_leader(block)
        if self._known.address != leader:
            reports = self._report_to_standbys()
        if unanswered := [report for report in reports if not report.done()]:
            await asyncio.wait(unanswered, timeout=STANDBYS_TIMEOUT_S)

    async def commit_small(self, block: CommittedBlock) -> None:
        """Report a small block to the leader; the standbys get it soon afterwards, with others.

        Waiting for them would take a third of the time of a small file. A leader that takes over in between makes
        readers wait for the location (`ops/get_status.py`).
        """
        try:
            await self._commit_at_leader(block, needs_file=True)
        finally:
            for reporter in self._answering_standbys():
                reporter.report_soon()

    async def commit_fetched(self, block: CommittedBlock) -> None:
        """Report a small block of the under storage; in a burst of them, with the others in one report.

        Nothing waits for it, and its readers find it meanwhile, because they ask its owner anyway.
        """
        if block.block_id in self._blocks.store.unreported:
            return
        now_s = self._clock()
        is_burst = len(self._fetched_s) == BURST_BLOCKS and now_s - self._fetched_s[0] < SOON_S
        self._fetched_s.append(now_s)
        if is_burst:
            self.report_soon()
        else:
            await self.commit_small(block)

    def report_soon(self) -> None:
        for reporter in self._reporters.values():
            if reporter.is_answering:
                reporter.report_soon()

    async def report_changes(self) -> None:
        """Report to the leader now, so that it knows which blocks were evicted. Failures are ignored."""
        with suppress(AlluxioError, TimeoutError):
            async with asyncio.timeout(REPORT_WAIT_S):
                await asyncio.wait([(await self._leading_reporter()).report_now()])

    async def may_grow_files(self) -> bool:
        """Return whether appends may lengthen the files of blocks."""
        return self._link.may_grow_files

    async def commit_all(self, blocks: Sequence[CommittedBlock]) -> None:
        """Like `commit_small` for the blocks of a file whose length is announced, with one call for each directory."""
        with ExitStack() as committing:
            for block in blocks:
                committing.enter_context(self._orders.committing(block.block_id))
            for where in dict.fromkeys(block.location for block in blocks):
                *others, last = group = [block for block in blocks if block.location == where]
                place = where.tier_alias, where.medium, self._blocks.store.used_bytes_on_tiers()[where.tier_alias]
                with suppress(NotFound):  # `commit_small` registers this worker again
                    more_ids = [block.block_id for block in others]
                    if others and await self._link.commit_block(
                        self.worker_id, last.block_id, last.length_bytes, *place, needs_file=True, more_ids=more_ids
                    ):
                        continue
                for block in group:
                    await self.commit_small(block)
        for reporter in self._answering_standbys():
            reporter.report_soon()

    async def _commit_at_leader(self, block: CommittedBlock, *, needs_file: bool = False) -> None:
        called = self._link.called
        leader = self._reporters.get(called if self._to_all else "")
        told = nullcontext() if leader is None else leader.committing(block, lambda: self._link.called == called)
        with self._orders.committing(block.block_id), told:
            await self._commit_or_register(block, needs_file)
        if leader is not None and leader.may_withdraw_order(block.block_id):
            await self.report_changes()

    async def _commit_or_register(self, block: CommittedBlock, needs_file: bool) -> None:
        try:
            # A leader that has just begun asks to try again until this worker has registered. A worker that is stopping
            # has to do that here.
            async with asyncio.timeout(None if self._is_running else LAST_COMMIT_WAIT_S):
                await self._commit_as_registered(block, needs_file)
        except DeadlineExceeded:
            raise
        except (NotFound, TimeoutError):
            log.info("The master does not know this worker; registering before block %d is committed", block.block_id)
            wait_s = REREGISTER_WAIT_S if self._is_running else LAST_REGISTER_WAIT_S
            try:
                async with asyncio.timeout(wait_s):
                    await self._register_again()
            except AlluxioError:
                raise
            except TimeoutError:
                raise Unavailable(
                    f"Block {block.block_id} is not committed: no master registers this worker again in {wait_s:g} s."
                ) from None
            await self._commit(block, needs_file)

    async def _commit_as_registered(self, block: CommittedBlock, needs_file: bool) -> None:
        """Commit a block; a refusal that a registration has overtaken does not call for another one."""
        count = self._registration_count()
        try:
            await self._commit(block, needs_file)
        except NotFound:
            if self._registration_count() == count:
                raise
            await self._commit(block, needs_file)

    def _registration_count(self) -> int:
        return sum(reporter.registration_count for reporter in self._reporters.values())

    async def _register_again(self) -> None:
        reporter = await self._leading_reporter()
        if self._is_running:
            reporter.register_soon()
            await reporter.wait_until_registered()
        else:  # the worker is stopping, and the last writers are ending
            await reporter.register()

    async def _commit(self, block: CommittedBlock, needs_file: bool) -> None:
        where = block.location
        used = self._blocks.store.used_bytes_on_tiers()[where.tier_alias]
        try:
            await self._link.commit_block(
                self.worker_id,
                block.block_id,
                block.length_bytes,
                where.tier_alias,
                where.medium,
                used,
                needs_file=needs_file,
            )
        except FailedPrecondition:
            # The master knows this block with another length: this copy must not be read.
            await self._blocks.remove(block.block_id)
            raise

    def _report_to_standbys(self) -> list[asyncio.Future[None]]:
        """Begin a report to every standby that accepts reports."""
        return [reporter.report_now() for reporter in self._answering_standbys()]

    def _answering_standbys(self) -> list[MasterReporter]:
        if not self._to_all or self._started_s is None:
            return []
        leader = self._known.address
        return [reporter for at, reporter in self._reporters.items() if at != leader and reporter.is_answering]

    async def _leading_reporter(self) -> MasterReporter:
        if not self._to_all:
            return self._reporters[""]
        address = await self._link.leader()
        return self._reporters.get(self._other_address(address) or address) or self._add(address)

    # --- the masters ------------------------------------------------------------------------------------------------

    def _add(self, address: str) -> MasterReporter:
        master = self._channels[address] = OneMaster(address, self._options)
        identify, on_role = partial(self._identify, address), partial(self._record_role, address)
        reporter = self._reporters[address] = self._new_reporter(
            master, name=f"Master {address}", identify=identify, on_role=on_role
        )
        if self._started_s is not None:
            self._start(address)
        return reporter

    async def _remove(self, address: str) -> None:
        log.info("%s has left the masters, so this worker stops reporting to it.", address)
        reporter, channel, task = self._reporters.pop(address), self._channels.pop(address), self._tasks.pop(address)
        self._runs.pop(address, None)
        self._known.forget(address)
        if self._link.called == address:
            self._link.forget_leader()
        try:
            await end_tasks([task])
        finally:
            await reporter.close()
            await channel.close()

    async def _identify(self, address: str, master: ReportCalls) -> tuple[int, str]:
        """Introduce this worker to a master by the id from the leader; return that id and the cluster's.

        Raises:   AlreadyExists: it gets the reports at another address. Two reporters would end each other's sessions.
        """
        timeout_s = self._settings.rpc_timeout_s
        async with self._id_lock:
            if not self._given_id:
                self._given_id, _ = await self._link.worker_id(self._address, timeout_s, self._identity.worker_id)
        cluster_id, self._runs[address] = await master.notify_worker_id(self._given_id, self._address, timeout_s)
        if other := self._other_address(address):
            raise AlreadyExists(f"This is the same master as {other}, which gets the reports.")
        return self._given_id, cluster_id

    def _other_address(self, address: str) -> str | None:
        """Return another address at which the same master takes reports."""
        run = self._runs.get(address)
        others = (each for each, its_run in self._runs.items() if run and its_run == run and each != address)
        return next((each for each in others if self._reporters[each].last_error is None), None)

    def _record_role(self, address: str, term: int, leads: bool) -> bool:
        counts = self._known.record(address, term, leads)
        if counts:
            self._link.set_leader(address)
        elif self._known.address is None:
            # The current or next leader is a master to which this worker does not report yet.
            self._link.forget_leader()
        return counts

    async def _report_to_new_leaders(self) -> None:
        """Report to each new leader at once: it may have refused reports as a standby."""
        while True:
            await self._link.has_new_leader.wait()
            self._link.has_new_leader.clear()
            reporter = self._reporters.get(self._link.called) if self._to_all else None
            if reporter is not None and reporter.last_error is not None:
                reporter.wake()

    async def follow(self) -> None:
        """Report also to masters that only the leader names, since the quorum may differ from the configuration."""
        for address in (await self._link.master_addresses())[:MASTERS_MAX]:
            if len(self._reporters) < MASTERS_MAX and not await asyncio.to_thread(self._is_known, address):
                log.info("The leading master reports another master: %s", address)
                self._add(address)

    async def _follow_list(self, listed: Callable[[], Sequence[str]]) -> None:
        """Report to the masters in this host's list, and to a leader that the list may not have yet."""
        while True:
            await asyncio.sleep(FOLLOW_SOON_S)
            leader: list[str] = []
            if self._known.address is None:
                with suppress(AlluxioError):
                    leader = [await self._link.leader()]
            if not (masters := (await asyncio.to_thread(listed))[:MASTERS_MAX]):
                continue
            if (known := self._known.address) is not None:
                leader = [known] if self._reporters[known].is_answering else []
            wanted = {*masters, *leader}
            for address in wanted - self._reporters.keys():
                self._add(address)
            for address in self._reporters.keys() - wanted:
                await self._remove(address)

    def _is_known(self, address: str) -> bool:
        return any(known == address or self._same_master(known, address) for known in list(self._reporters))

    # --- running ----------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Report until cancelled.

        Raises:   Unavailable: no master was reached for `give_up_after_s`.
        """
        self._started_s = self._clock()
        self._is_running = True
        for address in self._reporters:
            self._start(address)
        follow = self._follow_list(self._listed) if self._listed and self._to_all else self._follow()
        following = asyncio.create_task(follow, name="follow-masters")
        waking = asyncio.create_task(self._report_to_new_leaders(), name="new-leaders")
        try:
            while True:
                tasks = [*self._tasks.values(), following, waking]
                done, _ = await asyncio.wait(
                    tasks, timeout=self._settings.interval_s, return_when=asyncio.FIRST_COMPLETED
                )
                for task in done.intersection([*self._tasks.values(), following, waking]):  # not a removed one
                    task.result()
                self._check_silence(self._started_s)
                counts = (each.worker_count for each in self._reporters.values() if each.last_error is None)
                self._link.poll_factor = pace.poll_factor(max(counts, default=0))
        finally:
            self._is_running = False
            await end_tasks([*self._tasks.values(), following, waking])

    def _start(self, address: str) -> None:
        self._tasks[address] = asyncio.create_task(self._reporters[address].run(), name=f"report-{address}")

    def _check_silence(self, started_s: float) -> None:
        self._heard_s = max(self._heard_s, *(each.last_contact_s or started_s for each in self._reporters.values()))
        if self._clock() - self._heard_s > self._settings.give_up_after_s:
            errors = "; ".join(str(r.last_error) for r in self._reporters.values() if r.last_error is not None)
            raise Unavailable(f"No master answered for {self._settings.give_up_after_s:g} s; the last errors: {errors}")

    def _leadership(self) -> tuple[int, int]:
        """Return a value that changes with the leader and with the masters that it knows."""
        leader = self._reporters.get(self._known.address or "")
        return self._known.term, 0 if leader is None else leader.masters_version

    async def _follow(self) -> None:
        followed_s = self._clock()
        followed = (0, 0)
        while True:
            await asyncio.sleep(FOLLOW_SOON_S)
            now = self._leadership()
            is_news = self._known.address is None or now != followed
            if self._to_all and (is_news or self._clock() - followed_s >= FOLLOW_INTERVAL_S):
                followed_s = self._clock()
                try:
                    await self.follow()
                    followed = now
                except AlluxioError as error:
                    log.debug("The leading master did not return the list of masters: %s", error)

    async def announce_stop(self) -> None:
        """Notify all masters at once that this worker is stopping; call it after `run` has ended."""
        await asyncio.gather(*(reporter.announce_stop() for reporter in self._reporters.values()))

    async def close(self) -> None:
        await asyncio.gather(*(reporter.close() for reporter in self._reporters.values()))
        await self._orders.close()
        await asyncio.gather(*(master.close() for master in self._channels.values()))


class KnownLeader:
    """The highest term that a master is in, and its leader. Pure: no I/O.

    Every Python master returns its term with each reply, and whether it leads. Its commands only apply if no later term
    is known: a master that was paused or isolated may still believe that it leads. Only each master's latest answer
    counts, since the terms begin again when a backup is restored.
    """

    def __init__(self) -> None:
        self.term = 0
        self.address: str | None = None
        self._terms: dict[str, int] = {}

    def record(self, address: str, term: int, leads: bool) -> bool:
        """Record a master's answer; return whether it leads, as far as is known, so that its commands count."""
        self._terms[address] = term
        self._settle(address)
        if leads and term == self.term:
            self.address = address
        return self.address == address

    def forget(self, address: str) -> None:
        """Disregard the answers of a master that has left the quorum."""
        self._terms.pop(address, None)
        self._settle(address)

    def _settle(self, changed: str) -> None:
        term = max(self._terms.values(), default=0)
        if term != self.term or self.address == changed:
            self.term, self.address = term, None
