"""A worker's calls to the leader about its lease: one renewal is always under way, and carries recalls and statuses.

A worker without readers lets its lease run out, and calls only every IDLE_WAIT_S. It keeps its table and still answers
recalls at once, so the next reader costs one renewal and no refill.
"""

from __future__ import annotations

import asyncio
import logging
import math
import os
import socket
from collections.abc import Awaitable, Callable, Iterable
from contextlib import ExitStack, suppress
from typing import Any, NamedTuple

import lmdb
from msgspec import msgpack

from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import AlluxioError, DataLoss, Status
from pyalluxio.runtime.system_calls import memfd_create
from pyalluxio.wire import pace
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import IDLE_WAIT_S, LEASE_S, REPORTED_MAX, SERVICE, Renewal
from pyalluxio.wire.methods import Method, method
from pyalluxio.worker.disk.disk import in_own_thread
from pyalluxio.worker.disk.saved_folder import SavedFolder
from pyalluxio.worker.leases import saved_table
from pyalluxio.worker.leases.catalog import SPARE_BYTES, Catalog, State
from pyalluxio.worker.leases.object_table import ObjectsHead
from pyalluxio.worker.leases.table import Expired, LeaseTable, Shared, boot_time_s, open_environment
from pyalluxio.worker.leases.table_writer import Suspended, TableWriter
from pyalluxio.worker.leases.tenure import CLOCK_RATE_MIN, Tenure
from pyalluxio.worker.masters.leader_news import LeaderNews

log = logging.getLogger(__name__)

IDLE_AFTER_S = 60.0
REPLY_TIMEOUT_S = 2.0
WAKE_TIMEOUT_S = 1.0
REPORT_S = 0.5
ASK_S = 5.0  # between two calls that only ask for permits
LEAVE_TIMEOUT_S = 1.0
LOAD_TIMEOUT_S = 60.0
RETRY_SOON_S = 0.05
RETRY_S = 0.5
UNSUPPORTED_RETRY_S = 5.0
# So many misses are reported without waiting for the next renewal. The number doubles as long as they go on, since a
# cold epoch has nothing but misses.
MISSES_MIN = 4
MISSES_MAX = 128
_DATAGRAM_BYTES_MAX = 256 << 10
_DISCARDED = "Discarding the saved table of leases, so the leader fills it again: %s"


class Moment(NamedTuple):
    """A time on this worker's clock, and one on the clock of a leadership that is no later."""

    own_s: float
    leaders_s: float
    leadership: int


class Renewals:
    """Call `open`, `run` and `close`.

    call  makes one attempt to call the leader, with a timeout
    news  gets those in the replies
    """

    def __init__(
        self,
        table: LeaseTable,
        catalog: Catalog,
        call: Callable[[Method, Any, float], Awaitable[Any]],
        news: LeaderNews | None = None,
    ) -> None:
        self.shared: Shared | None = None
        self.catalog = catalog
        self._declared_to = (0, 0)  # the holder, and the leadership that knows where it owns objects
        self._is_renewed = asyncio.Event()
        self._table = table
        self.call = call
        self._news = news or LeaderNews()
        self._tenure = Tenure()
        self._files = ExitStack()
        self._environment: Any = None
        self._worker = ""  # see `identify`
        self._worker_id: Callable[[], int] = int
        self._reads = pb.Reads()
        self._holder_count = self._owners_version = 0
        self.away_mounts = frozenset[int]()  # those with an outage, as of the last renewal
        self._limits = dict(REPORTED_MAX)
        self._replied_s = (0.0, -math.inf)  # when the last reply arrived, and the leader's time in it
        self._leader_replied_s = self._woken_s = -math.inf  # the first is no later than that time
        self._miss_count = 0
        self._misses_due = MISSES_MIN
        self._read_s = self._missed_s = self._reported_s = self._asked_s = -math.inf
        self._is_idle = False  # the renewal under way will come too late to continue the lease
        self._is_report_due = asyncio.Event()
        self._is_step_due = asyncio.Event()

    def open(self, size_bytes: int) -> None:
        """Create the shared table. If that fails or its size is 0, this worker holds no leases."""
        if size_bytes <= 0:
            return
        try:
            self._open(size_bytes)
        except (OSError, lmdb.Error) as error:
            log.warning(
                "This worker holds no leases, so its readers ask the leader. Check TMPDIR and ulimit: %s", error
            )

    def _open(self, size_bytes: int, saved_data: int | None = None) -> None:
        self._files.callback(os.close, data := memfd_create("leases") if saved_data is None else saved_data)
        self._notes, sending = socket.socketpair(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self._files.enter_context(self._notes)
        self._files.enter_context(sending)
        self._files.callback(os.close, lock := memfd_create("lease-readers"))
        if self.catalog.environment is None:
            self.catalog.open(size_bytes)
            self.catalog.resume(State(), ObjectsHead())
        shared = Shared(data, lock, sending.fileno(), *self.catalog.descriptors)
        environment = self._files.enter_context(open_environment(data, lock, size_bytes + SPARE_BYTES))
        label = None if saved_data is None else saved_table.take_label(environment)
        self._writer = TableWriter(environment, size_bytes, None if label is None else label.writer)
        if label is not None:
            self._tenure = Tenure(label.renewal)
            self._worker = label.worker
        self.shared = shared
        self._environment = environment
        self._table.attach(shared, environment, self.catalog.environment)

    async def run(self, worker_id: Callable[[], int]) -> None:
        """Hold leases until cancelled."""
        self._worker_id = worker_id
        if self.shared is None:
            await asyncio.Event().wait()
        loop = asyncio.get_running_loop()
        loop.add_reader(self._notes.fileno(), self._take_notes)
        try:
            async with asyncio.TaskGroup() as tasks:
                for part in (self._renew, self._report, self._sweep):
                    tasks.create_task(part(), name="leases")
        finally:
            loop.remove_reader(self._notes.fileno())

    async def close(self, folder: SavedFolder | None = None, timeout_s: float = LOAD_TIMEOUT_S) -> None:
        """Stop answering, and return the lease, so that no change waits for its end. Save the table in `folder`."""
        self._table.detach()
        last = self._tenure.last
        self._tenure = Tenure()
        with self._files, suppress(lmdb.Error):
            if not last.holder:
                return
            suspended = self._writer.suspend()
            self._take_notes()
            request = pb.RenewRequest() if folder is None else _naming_saved(last)
            request.MergeFrom(pb.RenewRequest(holder=last.holder, isLeaving=True, reads=self._take_reads()))
            with suppress(AlluxioError, TimeoutError):
                async with asyncio.timeout(LEAVE_TIMEOUT_S):
                    await self.call(method(SERVICE, "RenewLease"), request, LEAVE_TIMEOUT_S)
            if folder is not None and (self._environment.stat()["entries"] > 1 or self.catalog.row_count):
                await self._save(folder, last, suspended, timeout_s)

    # --- restarts --------------------------------------------------------------------------------------------------

    async def open_saved(self, size_bytes: int, folder: SavedFolder | None, *, has_same_blocks: bool = True) -> None:
        """Like `open`, but with the table that the last process has saved, if possible. Then call `identify`."""
        if folder is not None:
            try:
                bytes_max = size_bytes + SPARE_BYTES // 2 if size_bytes > 0 else 0
                data = await in_own_thread(_loaded, folder, bytes_max, has_same_blocks, timeout_s=LOAD_TIMEOUT_S)
                await in_own_thread(self._open, size_bytes, data)
                return
            except FileNotFoundError:
                self._files.close()
            except (OSError, DataLoss, lmdb.Error) as error:
                self._files.close()
                log.warning(_DISCARDED, str(error) or f"{folder.path} has not answered for {LOAD_TIMEOUT_S:g} s")
        self.open(size_bytes)

    def identify(self, worker: str) -> None:
        """Name this worker's id and address. With others than before, it has other paths and locations."""
        if self._tenure.is_saved and worker != self._worker:
            log.warning(_DISCARDED, f"it is from worker {self._worker}, and this is {worker}")
            self._tenure = Tenure()
        self._worker = worker

    async def _save(self, folder: SavedFolder, last: Renewal, suspended: Suspended, timeout_s: float) -> None:
        files = self._files.pop_all()  # a thread that waits for its disk still needs them

        def save() -> None:
            with files:
                saved_table.save(folder, self._environment, self._worker, last, suspended)

        try:
            await in_own_thread(save, timeout_s=timeout_s)
        except (OSError, lmdb.Error) as error:
            why = str(error) or f"it has taken more than {timeout_s:.0f} s"
            log.warning("Cannot save the table of leases in %s, so the leader fills it again: %s", folder.path, why)

    # --- for those who ask the buckets -----------------------------------------------------------------------------

    def now(self) -> Moment:
        now_s = boot_time_s()
        (arrived_s, leaders_s) = self._replied_s
        return Moment(now_s, leaders_s + (now_s - arrived_s) * CLOCK_RATE_MIN, self._tenure.last.leadership)

    def confirmed(self, file: Expired, asked: Moment, *, has_waited: bool) -> None:
        """Extend the age of a status."""
        self._write(self._writer.confirm, file.path, file.leased.file_id, asked.own_s)
        self.note_check(file.path.decode(), asked, has_waited=has_waited, is_owned=False)

    def note_check(self, path: str, asked: Moment, *, has_waited: bool, is_owned: bool) -> None:
        """Let the leader learn of a HEAD, so that a listing can take over where that pays."""
        reads = self._reads
        if reads.leadership != asked.leadership:
            reads.leadership = asked.leadership
            del reads.checked[:]
        reads.checkCount += 1
        if len(reads.checked) < self._limits["checked"]:
            reads.checked.add(path=path, askedS=asked.leaders_s, hasWaited=has_waited, isOwned=is_owned)
        self._count(self._limits["checked"] == REPORTED_MAX["checked"])  # a sample is not worth a call of its own

    def _write(self, change: Callable[..., None], *arguments: Any) -> None:
        if self._tenure.last.holder:
            try:
                change(*arguments)
            except lmdb.Error as error:
                self._give_up_table(error)

    @property
    def last(self) -> Renewal:
        """The latest renewal that this process has applied; an empty one if its tables do not count."""
        return Renewal() if self._tenure.is_saved else self._tenure.last

    def note_sequence(self, sequence: int) -> None:
        self._tenure.note_sequence(sequence)

    @property
    def has_time_left(self) -> bool:
        """Whether the lease runs at this moment."""
        return boot_time_s() < self._tenure.until_s

    async def is_running(self) -> bool:
        """Note a reader, and return whether the lease has time left. An idle worker renews it first."""
        self._count(0)
        return await self._until_running(self._woken_s + WAKE_TIMEOUT_S)

    async def catch_up(self) -> None:
        """Wait briefly for a renewal if the lease has run out, so that `last` says whether this holder has ended."""
        self._count(0)
        await self._until_running(boot_time_s() + WAKE_TIMEOUT_S)

    async def _until_running(self, until_s: float) -> bool:
        while self._tenure.until_s <= (now_s := boot_time_s()) < until_s:
            self._is_renewed.clear()
            await wait_for_event(self._is_renewed, until_s - now_s)
        return now_s < self._tenure.until_s

    def add_permits(self, permits: Iterable[pb.Permit], asked_s: float) -> None:
        self._write(self._writer.add_permits, permits, asked_s)

    def own_time_of(self, leaders_s: float) -> float:
        """Return a time on this worker's clock that is no later than one of the last renewal's leader."""
        passed_s = leaders_s - self._replied_s[1]
        return self._leader_replied_s + (passed_s * CLOCK_RATE_MIN if passed_s > 0 else passed_s / CLOCK_RATE_MIN)

    # --- the lease -------------------------------------------------------------------------------------------------

    async def _renew(self) -> None:
        failed_s = math.inf
        while True:
            try:
                await self._renew_once()
                failed_s = math.inf
            except AlluxioError as error:
                log.debug("The lease was not renewed: %s", error)
                failed_s = min(failed_s, boot_time_s())
                if error.status is Status.UNIMPLEMENTED:  # an official or older leader
                    await asyncio.sleep(UNSUPPORTED_RETRY_S)
                else:
                    await asyncio.sleep(RETRY_SOON_S if boot_time_s() < failed_s + LEASE_S else RETRY_S)
            except lmdb.Error as error:
                self._give_up_table(error)
                await asyncio.sleep(UNSUPPORTED_RETRY_S)

    async def _renew_once(self) -> None:
        last = self._tenure.last
        asked_s = boot_time_s()
        self._is_idle = asked_s > self._read_s + IDLE_AFTER_S
        wait_s = IDLE_WAIT_S if self._is_idle else self._tenure.wait_s(asked_s)
        # Not with every renewal: a miss makes the leader reply, and the next renewal would have another miss.
        is_due = self._is_idle or asked_s >= self._reported_s + REPORT_S * pace.poll_factor(self._holder_count)
        reads = self._take_reads() if is_due else pb.Reads(workerId=self._worker_id())
        request = pb.RenewRequest(
            holder=last.holder, leadership=last.leadership, number=last.number, waitS=wait_s, reads=reads
        )
        if self._declared_to != (last.holder, last.leadership) and self.catalog.state.trees:
            request.owned.CopyFrom(self.catalog.declaration())
        if is_saved := self._tenure.is_saved:
            request = _naming_saved(last)
            self._read_s = asked_s  # its readers will return
            self._is_idle = False
            wait_s = 0
        request.lastBypass = self.catalog.state.last_bypass
        request.isHeartbeat = self._news.is_reporting
        reply = await self.call(method(SERVICE, "RenewLease"), request, wait_s + REPLY_TIMEOUT_S)
        self._replied_s = boot_time_s(), reply.nowS
        self._news.take(reply.news if reply.HasField("news") else None, is_of_renewal=True)
        self._leader_replied_s = asked_s + reply.heldS * CLOCK_RATE_MIN
        self.away_mounts = frozenset(reply.awayMounts)
        self._holder_count = reply.holderCount
        self._declared_to = (request.holder, request.leadership)
        for kind in ("used", "opened", "checked"):
            self._limits[kind] = min(REPORTED_MAX[kind], pace.share(pace.HIT_PATHS, reply.holderCount))
        tenure = self._tenure
        self._tenure = Tenure()  # a table must not be saved with half of a reply
        if is_void := tenure.accept(Renewal(*(getattr(reply.renewal, name) for name in Renewal._fields)), asked_s):
            self._writer.clear()
            if is_saved:
                log.warning(
                    _DISCARDED, "the leader has other settings, or no record of what has changed since the stop"
                )
        elif is_saved:
            log.info("Keeping the saved table of leases; %d paths have changed", len(reply.renewal.recalled))
        self.catalog.renewed(tenure.last, reply.clusterId, reply.objectSettings, is_void=is_void)
        self.catalog.note_bypassed(reply.bypassed if tenure.last.holder != last.holder else (), reply.lastBypass)
        self.catalog.note_slots(reply.slots)
        # A new leader may find another owner or mode in a bucket's ACL. And a worker that takes the paths of another
        # for a second time has to ask for them again, so that the journal records it.
        if tenure.last.leadership != last.leadership or self._owners_version not in (0, reply.ownersVersion):
            self.catalog.leases.end_all()
        self._owners_version = reply.ownersVersion
        self._writer.apply(reply, asked_s, tenure.until_s)
        self._tenure = tenure
        self._is_renewed.set()
        if reply.statuses:
            self._read_s = boot_time_s()  # readers follow a load
        if self._writer.has_work:
            self._is_step_due.set()

    async def _sweep(self) -> None:
        while await self._is_step_due.wait():
            try:
                while self._writer.has_work and self._tenure.last.holder:
                    self._writer.step()
                    await asyncio.sleep(0)
            except lmdb.Error as error:
                self._give_up_table(error)
            self._is_step_due.clear()

    def _give_up_table(self, error: Exception) -> None:
        """Acknowledge nothing more until the table is emptied; the leader waits for the end of the lease."""
        log.warning("The table of leases cannot be written, so readers ask the leader: %s", error)
        self._tenure = Tenure()

    # --- reports ---------------------------------------------------------------------------------------------------

    def _take_notes(self) -> None:
        try:
            has_misses, notes = msgpack.decode(self._notes.recv(_DATAGRAM_BYTES_MAX))
        except BlockingIOError:
            return
        reads = self._reads
        for kind, subject in notes:
            listed = getattr(reads, kind)
            if len(listed) >= self._limits[kind]:
                continue
            if kind != "questions":
                listed.append(subject.decode(errors="replace"))
            elif (question := pb.Permit(user=subject[0], acls=subject[1])) not in listed:
                listed.append(question)
                if has_misses and boot_time_s() >= self._asked_s + ASK_S:  # all reads of that user wait for the answer
                    self._asked_s = boot_time_s()
                    self._is_report_due.set()
        self._count(sum(kind not in ("used", "opened") for kind, _ in notes) if has_misses else 0)

    def _count(self, miss_count: int) -> None:
        """Note that this worker has readers, and have their reads reported if that is due."""
        if boot_time_s() > self._read_s + IDLE_AFTER_S:
            self._woken_s = boot_time_s()
        self._read_s = boot_time_s()
        reads = self._reads
        if miss_count:
            if self._read_s > self._missed_s + REPORT_S:
                self._misses_due = MISSES_MIN
            self._missed_s = self._read_s
            self._miss_count += miss_count
        if self._is_idle or self._miss_count >= self._misses_due or len(reads.opened) >= REPORTED_MAX["opened"] // 2:
            self._is_report_due.set()

    def _take_reads(self) -> pb.Reads:
        reads = self._reads
        self._reads = pb.Reads()
        self._miss_count = 0
        reads.workerId = self._worker_id()
        self._reported_s = boot_time_s()
        reads.missed[:] = self._writer.lacking(reads.missed)
        return reads

    async def _report(self) -> None:
        while await self._is_report_due.wait():
            self._is_report_due.clear()
            if self._miss_count >= self._misses_due:
                self._misses_due = min(MISSES_MAX, 2 * self._misses_due)
            reads = self._take_reads()
            reads.isLeaseOver = self._is_idle
            try:
                await self.call(method(SERVICE, "ReportReads"), reads, REPLY_TIMEOUT_S)
            except AlluxioError as error:
                log.debug("Reads were not reported: %s", error)
                await asyncio.sleep(RETRY_S)


def _loaded(folder: SavedFolder, bytes_max: int, has_same_blocks: bool) -> int:
    """Return the descriptor of shared memory with the saved table. Raises OSError and DataLoss."""
    with ExitStack() as on_error:
        on_error.callback(os.close, data := memfd_create("leases"))
        saved_table.load(folder, data, bytes_max, has_same_blocks=has_same_blocks)
        on_error.pop_all()
    return data


def _naming_saved(last: Renewal) -> pb.RenewRequest:
    return pb.RenewRequest(savedHolder=last.holder, leadership=last.leadership, savedSequence=last.sequence)
