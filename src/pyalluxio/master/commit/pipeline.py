"""The write path: operations share a transaction, the transaction is one journal entry, the entry's commit is theirs.

    submit -> queue -> batch: open transaction; per operation: check, emit entries, apply them; more operations join
           -> the entries become one JournalEntry -> journal.propose
           -> on_committed: applied index into the transaction, commit, caches, effects, every reply of the batch

Rules, each asserted or tested:

1. A leader opens its first write transaction after everything up to its term's first entry is applied.
2. Sequence numbers come from the state alone, and `apply` checks them.
3. A proposed batch cannot be withdrawn. If the leadership is lost before its commit, the transaction is aborted and the
   callers wait for `OUTCOME_WAIT_S`: if the entry is committed after all, they get the real reply, else NotLeader.
4. Every answer of a batch that changed something leaves after its commit, errors included. An operation that ran before
   any change of its batch and made none answers as soon as this member is known to be still leading.
5. An operation that fails by a bug after it emitted an entry aborts the batch; the other operations run again.
6. A batch ends at `BATCH_BYTES_MAX` or `BATCH_TIME_S`, whichever comes first, and when the queue is empty. If its last
   operation makes it too large for the journal, all run again, and that one in a batch of its own, where it may fail.
7. One thread, the event loop's, begins and ends every write transaction.
8. A store that fails (a full disk) ends the leadership and not the process. Committed entries wait in order and are
   applied once the store can be written again, as on a standby, including the leader's own batch, whose callers get
   the real reply if that is within `OUTCOME_WAIT_S`. Until then this member neither serves nor campaigns.
9. With fair queueing, the user whose operations have taken the least time is next, after masters and workers. While
   the server is shared, a batch ends at `SHARED_BATCH_TIME_S`, since it also holds up the reads of other users.
10. No batch is proposed before the `Gate` lets it pass. An operation may wait for it first, outside the queue.
11. A full disk still takes a batch that deletes or frees. After it has refused one, each operation gets a batch of
    its own, so that a deletion neither fails with other changes nor carries them along. A deletion may have to
    load its tree first, for which a full disk lends `LENT_BYTES_MAX` in all.

Changes of role need no rebuild: at any time the state holds committed changes only.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from functools import partial
from types import GeneratorType
from typing import Any, Protocol, TypeVar

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import AlluxioError, Busy, DiskFull, Internal, InvalidArgument, InvariantViolated, NotLeader
from pyalluxio.fairness.queue import FairQueue
from pyalluxio.ids import Index, Term
from pyalluxio.journal import codec
from pyalluxio.journal.entries import Entry, PrimacyMarker
from pyalluxio.journal.node import CommittedEntry, EntryKind, LogPosition, Role, RoleChange
from pyalluxio.master.commit.applied import CONFIGURATION, configuration_bytes, read_applied, write_applied
from pyalluxio.master.commit.batch import Batch, Job, settle, settle_all
from pyalluxio.master.commit.confirmation import Confirmation, Fence, Leases
from pyalluxio.master.commit.path_locks import PathLock, PathLocks
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.state.apply import apply
from pyalluxio.master.state.effects import Effect
from pyalluxio.master.state.tx import COUNTERS, META, NEXT_SEQUENCE, Store, StoreFailed, WriteTx

__all__ = ["Batch", "Journal", "Pipeline"]

log = logging.getLogger(__name__)

T = TypeVar("T")

BATCH_BYTES_MAX = 1 << 20
LENT_BYTES_MAX = 1 << 20  # a few thousand inodes, which fit into the reserves of journal and store
BATCH_TIME_S = 0.005
SHARED_BATCH_TIME_S = 0.0005
# How long one step of the loop applies committed entries. A standby that catches up gets 32 MB of them at once.
APPLY_TIME_S = 0.01
# With so many operations waiting, the next batch is proposed before the replies of the last one are sent: the quorum
# then writes while this loop replies. With fewer, the replies come first.
BUSY_QUEUE_LENGTH = 16
QUEUE_LENGTH_MAX = 20_000
# How long an operation waits for a path that another one has locked.
LOCK_TIMEOUT_S = 60.0
# How long the callers of a proposed batch wait to learn, after the leadership was lost, whether it was committed. The
# next leader settles that with its first entry, well within a second.
OUTCOME_WAIT_S = 2.0
STORE_RETRIES = RetryPolicy.endless(100, 5_000).without_jitter()
_PROBE = "probe"
_INTERNAL_ERROR = "The operation failed with an internal error; see the master's log."


class Journal(Leases, Protocol):
    """The replicated log, as the pipeline uses it."""

    def propose(self, data: bytes, *, makes_room: bool = False) -> asyncio.Future[LogPosition]:
        """Append an entry; the future resolves when it is committed or has failed."""

    def applied(self, index: Index) -> None:
        """Report that everything up to `index` is applied."""

    def state_failing(self, why: str) -> None:
        """Report that the state cannot be written, so this member must not lead; "": it can be written again."""


class Gate(Protocol):
    """What a change waits for outside this master. A future fails when the leadership ends; None means no wait."""

    def before_operation(self, named: Iterable[str]) -> asyncio.Future[None] | None:
        """Prepare for a change of these paths, so that its batch is unlikely to wait."""

    def before_proposal(self, batch: Batch) -> asyncio.Future[None] | None:
        """Return what a batch has to wait for."""

    def complete(self, batch: Batch) -> None:
        """Add entries to a batch that is proposed in this step."""

    def committed(self, batch: Batch) -> None:
        """Note the commit of the batch that was proposed last, in the same leadership."""


class _Locked(Exception):
    """A path that the operation changes is locked by another operation; the caller waits outside the batch."""


class Pipeline:
    """The only writer of the state."""

    def __init__(
        self,
        store: Store,
        journal: Journal,
        locks: PathLocks,
        *,
        on_proposal: Callable[[WriteTx], None],
        on_commit: Callable[[Sequence[Entry], frozenset[int], Sequence[Effect], bool], None],
        on_fatal: Callable[[BaseException], None],
        on_leading: Callable[[bool], None] = lambda leads: None,
        monotonic_s: Callable[[], float] = time.monotonic,
        queue_length_max: int = QUEUE_LENGTH_MAX,
        outcome_wait_s: float = OUTCOME_WAIT_S,
        address_of: Callable[[str], str] = lambda peer: peer,
        gate: Gate | None = None,
    ) -> None:
        """
        on_proposal  the transaction of a batch, while the store still has the state before it
        on_commit    entries, changed inode ids, effects, and whether this member led; called before the replies leave
        on_leading   this member may write from now on, or no longer
        address_of   the address, for messages, of the member with this id of the journal's quorum
        """
        self._store = store
        self._journal = journal
        self._locks = locks
        self._gate = gate
        self._on_commit = on_commit
        self._on_proposal = on_proposal
        self._on_fatal = on_fatal
        self._on_leading = on_leading
        self._monotonic_s = monotonic_s
        self._queue: FairQueue[Job] = FairQueue()
        self._queue_length_max = queue_length_max
        self._outcome_wait_s = outcome_wait_s
        self._address_of = address_of
        self.confirmation = Confirmation(journal)
        # The quorum's configuration as of the last entry seen, until the store holds it.
        self._unwritten_configuration: bytes | None = None
        self._settling = BackgroundTasks()  # never cancelled: each owes a caller its answer
        self.leader = ""
        self._batch: Batch | None = None
        # Committed entries that are not applied yet: a long delivery takes several steps, and a store may fail.
        self._committed: deque[CommittedEntry] = deque()
        self._continues_soon = False
        self._store_failure = ""
        self._is_disk_full = False
        self._lent_bytes = 0  # since the last commit that has proved that there is space
        self._pump_is_due = False
        self._term = Term(0)
        # How often this member stopped leading or serving: after a store recovers, it serves again in the same term.
        self._ends = 0
        self._leads = False
        self._is_ready = False
        self._term_first_index: Index | None = None
        self.applied_index, self.applied_term = read_applied(store)

    # --- what the services ask -------------------------------------------------------------------------------------

    @property
    def is_leading(self) -> bool:
        """Return whether this member leads and has applied everything up to its own term; it serves only then."""
        return self._is_ready

    @property
    def leads(self) -> bool:
        """Return whether this member leads, serving or not yet."""
        return self._leads

    @property
    def stands_by(self) -> bool:
        """Return whether another member is known to lead."""
        return bool(self.leader) and not self._leads

    @property
    def queue_length(self) -> int:
        """Return how many operations wait for a batch."""
        return len(self._queue)

    @property
    def term(self) -> Term:
        return self._term

    def check_leading(self) -> None:
        """Raise NotLeader, naming the leader, unless this member may write."""
        if not self._is_ready:
            raise self.not_leading()

    def not_leading(self) -> NotLeader:
        """Return the error of calls that only the leader answers."""
        if self._store_failure and (self._leads or not self.leader):
            return NotLeader(self._store_failure)
        if self._leads:
            return NotLeader("This master has just been elected and does not serve yet; try again.")
        if not self.leader:
            return NotLeader("This master is a standby, and there is no leader now; try again.")
        return NotLeader(f"This master is a standby; ask {self._address_of(self.leader)}, which leads.")

    def fence(self) -> Fence:
        """Return the fence of this leadership: this term, as long as this member serves in it without a break.

        Raises:   NotLeader.
        """
        self.check_leading()
        term, ends = self._term, self._ends

        def check() -> None:
            self.check_leading()
            if (self._term, self._ends) != (term, ends):
                raise NotLeader("This master lost the leadership and has regained it; repeat the call.")

        return Fence(check, term, self.confirmation)

    def awaiting_outcome(self) -> set[asyncio.Task[Any]]:
        """Return the tasks whose change is proposed: they still receive its outcome."""
        batch = self._batch
        return set() if batch is None else {job.task for job, _, _ in batch.replies if job.task is not None}

    async def submit(
        self, operation: Callable[[Batch], T], paths: tuple[str, ...] = (), own_lock: PathLock | None = None
    ) -> T:
        """Run an operation in a write transaction and return its result once that is committed.

        paths     the paths that the operation changes: it waits while another operation's lock covers one of them
        own_lock  the lock that the caller holds

        Raises:   what the operation raises; NotLeader; Busy: the queue is full; DiskFull.
        """
        while True:
            try:
                with waiting_for(Wait.COMMIT):
                    return await self._enqueue(operation, paths, own_lock)  # type: ignore[no-any-return]
            except _Locked:
                async with self._locks.hold(paths, LOCK_TIMEOUT_S, is_shared=True) as waited_for:
                    if own_lock is None:
                        # Held until it is done: otherwise later locks could make it wait indefinitely.
                        with waiting_for(Wait.COMMIT):
                            return await self._enqueue(operation, paths, waited_for)  # type: ignore[no-any-return]

    async def submit_long(
        self,
        operation: Callable[[Batch], Generator[None, Batch, T]],
        own_lock: PathLock | None = None,
    ) -> T:
        """Run an operation in chunks: it yields where the state is valid and receives the batch of its next chunk.

        Other batches run between the chunks, so the caller holds a lock on the paths concerned. When the caller is
        cancelled, the operation ends at its next `yield`; finished chunks are kept.
        """
        with waiting_for(Wait.COMMIT):
            return await self._enqueue(operation, (), own_lock)  # type: ignore[no-any-return]

    def _enqueue(
        self, operation: Callable[[Batch], Any], paths: tuple[str, ...], own_lock: PathLock | None
    ) -> asyncio.Future[Any]:
        self.check_leading()
        if len(self._queue) >= self._queue_length_max:
            raise Busy
        job = Job(operation, paths, own_lock, asyncio.get_running_loop().create_future())
        named = paths or (() if own_lock is None else own_lock.paths)
        wait = self._gate.before_operation(named) if named and self._gate is not None else None
        if wait is None:
            self._push(job)
        else:
            wait.add_done_callback(partial(self._push_after, job, self._ends))
        return job.future

    def _push(self, job: Job) -> None:
        self._queue.push(job.user, job)
        self._schedule()

    def _push_after(self, job: Job, ends: int, wait: asyncio.Future[None]) -> None:
        if wait.exception() is None and ends == self._ends:
            self._push(job)
        else:
            settle(job, None, self.not_leading())

    async def prepare(self, paths: Iterable[str]) -> None:
        """Wait for the gate before an operation that changes paths without naming them. Raises NotLeader."""
        if self._gate is not None and (wait := self._gate.before_operation(paths)) is not None:
            await wait

    # --- batches ---------------------------------------------------------------------------------------------------

    def _schedule(self) -> None:
        """Run a batch in the loop's next step, so that calls that arrived together share it."""
        if self._queue and self._batch is None and not self._pump_is_due and self._is_ready:
            self._pump_is_due = True
            asyncio.get_running_loop().call_soon(self._pump)

    def _pump(self) -> None:
        self._pump_is_due = False
        if self._batch is not None or not self._is_ready or not self._queue:
            return
        try:
            tx = self._store.begin()
        except StoreFailed as failure:
            self._store_failed(failure)
            return
        batch = Batch(tx, tx.get(COUNTERS, NEXT_SEQUENCE) or 0, self._term)
        now_s = self._monotonic_s()
        end_s = now_s + BATCH_TIME_S
        try:
            while self._queue and batch.size_bytes < BATCH_BYTES_MAX and now_s < end_s:
                if batch.entries and self._queue.peek()[1].runs_alone:
                    break
                _, job = self._queue.pop()
                size_bytes = batch.size_bytes
                if self._run(job, batch):
                    batch.unfinished.append(job)
                began_s, now_s = now_s, self._monotonic_s()
                if job.share is not None:
                    job.share.charge(now_s - began_s)
                    if job.share.turns.is_shared:
                        end_s = min(end_s, began_s + SHARED_BATCH_TIME_S)
                self._queue.charge(job.user, now_s - began_s)
                if batch.size_bytes > size_bytes:
                    batch.last_writer = job
                    if job.runs_alone or self._is_disk_full:
                        break
            wait = self._gate.before_proposal(batch) if batch.entries and self._gate is not None else None
        except _BatchFailed as spoilt:
            log.exception("An operation failed after it had changed the open batch; the batch runs again without it.")
            settle(spoilt.job, None, Internal(_INTERNAL_ERROR))
            self._run_again(batch)
            return
        except StoreFailed as failure:
            # None of it was proposed.
            self._abort(batch, NotLeader(str(failure)))
            self._store_failed(failure)
            return
        except BaseException as error:
            self._abort(batch, Internal(_INTERNAL_ERROR))
            self._stop(error)
            return
        # A long operation continues after those that waited.
        for job in batch.unfinished:
            self._queue.push(job.user, job)
        if not batch.entries:
            tx.abort()
            assert not batch.replies
            self._schedule()
            return
        if wait is None:
            self._propose(batch)
        else:
            self._batch = batch
            wait.add_done_callback(partial(self._propose_after, batch))

    def _propose_after(self, batch: Batch, wait: asyncio.Future[None]) -> None:
        error = wait.exception()
        if self._batch is batch:
            self._batch = None
            if error is None:
                self._propose(batch)
            else:
                self._abort(batch, error)

    def _run(self, job: Job, batch: Batch) -> bool:
        """Run one operation, or the next chunk of one; return whether more chunks follow."""
        if job.future.done():  # the caller gave up
            if job.generator is not None:
                job.generator.close()
            return False
        emitted = len(batch.entries)
        try:
            for path in job.paths:
                if self._locks.blocks(path, job.own_lock):
                    raise _Locked
            if job.generator is not None:
                job.generator.send(batch)
                return True
            result = job.operation(batch)
            if isinstance(result, GeneratorType):
                job.generator = result
                next(result)
                return True
        except StopIteration as stop:
            self._reply(job, batch, stop.value, None)
            return False
        except (AlluxioError, _Locked) as error:
            # Entries emitted before the failure are valid by themselves: a delete that could not delete everything.
            self._reply(job, batch, None, error)
            return False
        except StoreFailed as failure:
            settle(job, None, NotLeader(str(failure)))
            raise
        except InvariantViolated:
            settle(job, None, Internal(_INTERNAL_ERROR))
            raise
        except Exception as error:
            if len(batch.entries) > emitted:
                raise _BatchFailed(job, error) from error
            self._reply(job, batch, None, error)
            return False
        self._reply(job, batch, result, None)
        return False

    def _reply(self, job: Job, batch: Batch, result: Any, error: BaseException | None) -> None:
        if batch.entries:
            batch.replies.append((job, result, error))
        elif self.confirmation.holds() or isinstance(error, _Locked):
            settle(job, result, error)
        else:
            self._settling.start(self._settle_confirmed(job, result, error, self._term), "confirm-answer")

    async def _settle_confirmed(self, job: Job, result: Any, error: BaseException | None, term: Term) -> None:
        """Send an answer that was read from the state once this member is known to have been leading then."""
        try:
            await self.confirmation.wait()
        except AlluxioError as lost:
            settle(job, None, lost)
            return
        if self._is_ready and self._term == term:
            settle(job, result, error)
        else:
            settle(job, None, self.not_leading())

    def _run_again(self, batch: Batch) -> None:
        """Abort a batch that one operation has spoilt, and queue those again that have no answer yet.

        A long operation cannot repeat a chunk: it ends with an error, and its earlier chunks are kept.
        """
        batch.tx.abort()
        again = [job for job, _, _ in batch.replies if job.generator is None]
        for job in (*(job for job, _, _ in batch.replies), *batch.unfinished):
            if job.generator is not None:
                settle(job, None, Internal("The operation was interrupted by an error in another one; repeat it."))
        for job in reversed(again):
            self._queue.push(job.user, job, is_first=True)
        self._schedule()

    def _propose(self, batch: Batch) -> None:
        try:
            if self._gate is not None:
                self._gate.complete(batch)
            self._on_proposal(batch.tx)
        except StoreFailed as failure:
            self._abort(batch, NotLeader(str(failure)))
            self._store_failed(failure)
            return
        except BaseException as error:
            self._abort(batch, Internal(_INTERNAL_ERROR))
            self._stop(error)
            return
        batch.data = b"".join(batch.parts)
        makes_room = batch.makes_room
        is_preparation = not makes_room and batch.last_writer is not None and batch.last_writer.prepares_room
        if is_preparation and self._lent_bytes + batch.size_bytes <= LENT_BYTES_MAX:
            self._lent_bytes += batch.size_bytes
            makes_room = True
        self._is_disk_full &= makes_room
        try:
            future = self._journal.propose(batch.data, makes_room=makes_room)
        except InvalidArgument as too_large:
            last = batch.last_writer
            assert last is not None
            if last.runs_alone or last.generator is not None:
                settle(last, None, too_large)
            last.runs_alone = True
            self._run_again(batch)
            return
        except AlluxioError as error:
            self._abort(batch, error)
            self._schedule()
            return
        self._batch = batch
        future.add_done_callback(lambda done: self._proposed(batch, done, needs_space=not makes_room))

    def _proposed(self, batch: Batch, done: asyncio.Future[LogPosition], *, needs_space: bool) -> None:
        """Handle the outcome of a proposal; `on_committed` has already handled a committed one."""
        if done.cancelled():
            self._abort(batch, NotLeader("The journal stopped before the change was safe; ask the leading master."))
        elif (error := done.exception()) is not None:
            self._abort(batch, error)
        elif self._batch is batch:
            # A batch that waits for the store, or for its turn, is still in `_committed`.
            if not self._committed:
                self._stop(InvariantViolated(f"Proposal at {done.result()} was committed but never delivered."))
            return
        elif needs_space:
            self._lent_bytes = 0
        if self._batch is batch:
            self._batch = None
        self._schedule()

    def _abort(self, batch: Batch, error: BaseException) -> None:
        """Undo a batch and fail every operation that took part in it.

        That includes long operations: if one continued, it would assume that its chunk in this batch was applied.
        """
        self._is_disk_full |= isinstance(error, DiskFull)
        if not batch.is_detached:
            batch.tx.abort()
            batch.is_detached = True
        replies, batch.replies = batch.replies, []
        for job in (*(job for job, _, _ in replies), *batch.unfinished):
            settle(job, None, error)

    # --- callbacks of the journal ----------------------------------------------------------------------------------

    def on_role(self, change: RoleChange) -> None:
        """Handle a change of role or term; a leader serves once its own term's first entry is applied."""
        leads = change.role is Role.LEADER
        was_leading, self.leader = self._leads, change.leader or ""
        self._leads = leads
        if was_leading and (not leads or change.term != self._term):
            self._step_down()
        self._term = change.term
        self._term_first_index = change.term_first_index
        self._serve_if_ready()

    def _step_down(self) -> None:
        self._ends += 1
        if self._is_ready:
            self._is_ready = False
            self._on_leading(False)
        batch = self._batch
        if batch is not None and not batch.data:  # it waits at the gate
            self._batch = None
            self._abort(batch, self.not_leading())
        elif batch is not None and not batch.is_detached:
            batch.tx.abort()
            batch.is_detached = True
            asyncio.get_running_loop().call_later(self._outcome_wait_s, self._stop_waiting, batch)
        queue, self._queue = self._queue, FairQueue()
        for job in queue:
            settle(job, None, self.not_leading())

    def _stop_waiting(self, batch: Batch) -> None:
        """Fail the callers of a batch whose outcome is still unknown after `OUTCOME_WAIT_S`."""
        replies, batch.replies = batch.replies, []
        for job in (*(job for job, _, _ in replies), *batch.unfinished):
            text = "This master lost the leadership before the change was known to be safe; repeat the call."
            settle(job, None, NotLeader(self._store_failure or text))

    def on_committed(self, entries: list[CommittedEntry]) -> None:
        """Commit this leader's batch, or apply entries as a standby does; a long list takes several steps."""
        self._committed.extend(entries)
        if not self._store_failure and not self._continues_soon:
            self._apply_some()

    def _apply_some(self) -> None:
        try:
            self._take_committed()
        except StoreFailed as failure:
            self._store_failed(failure)
        self._journal.applied(self.applied_index)
        self._serve_if_ready()

    def _continue(self) -> None:
        self._continues_soon = False
        if self._store_failure:
            return
        try:
            self._apply_some()
        except BaseException as error:
            self._stop(error)

    def _take_committed(self) -> None:
        """Apply delivered entries for up to `APPLY_TIME_S`; the rest follow in the loop's next steps.

        Raises:   StoreFailed: the first remaining entries could not be applied.
        """
        committed = self._committed
        end_s = self._monotonic_s() + APPLY_TIME_S
        while committed:
            entry = committed[0]
            # An older entry was delivered before a snapshot replaced the state, which includes it.
            if entry.index > self.applied_index:
                if self._batch is None and entry.kind is EntryKind.DATA:
                    entry = self._apply(self._data_until(end_s), None)
                else:
                    self._take(entry)
                self.applied_index, self.applied_term = entry.index, entry.term
            while committed.popleft() is not entry:
                pass
            if committed and self._monotonic_s() >= end_s:
                self._continues_soon = True
                asyncio.get_running_loop().call_soon(self._continue)
                return

    def _data_until(self, end_s: float) -> Iterator[CommittedEntry]:
        """Yield waiting entries with data, for one transaction: its commit takes longer than a small entry."""
        for entry in self._committed:
            if entry.kind is EntryKind.CONFIGURATION:
                return
            if entry.kind is EntryKind.DATA:
                yield entry
                if self._monotonic_s() >= end_s:
                    return

    def _is_own(self, entry: CommittedEntry) -> bool:
        """Return whether an entry is the batch that was proposed last."""
        batch = self._batch
        return (
            batch is not None and entry.kind is EntryKind.DATA and entry.term == batch.term and entry.data == batch.data
        )

    def _take(self, entry: CommittedEntry) -> None:
        if entry.kind is EntryKind.DATA:
            own = self._batch if self._is_own(entry) else None
            if own is not None and not own.is_detached:
                self._commit(own, entry)
            else:
                self._apply([entry], own)
        elif entry.configuration is not None:
            self._unwritten_configuration = configuration_bytes(entry.index, entry.configuration)

    # --- a store that fails ----------------------------------------------------------------------------------------

    def _store_failed(self, failure: StoreFailed) -> None:
        """Stop serving and leading until the store can be written again."""
        log.error("%s", failure)
        self._store_failure = str(failure)
        self._journal.state_failing(self._store_failure)
        self._step_down()
        self._try_store_later(1)

    def _try_store_later(self, failures: int) -> None:
        asyncio.get_running_loop().call_later(STORE_RETRIES.pause_s(failures), self._try_store, failures)

    def _try_store(self, failures: int) -> None:
        """Apply the entries that have arrived meanwhile, or at least test whether the store can be written."""
        try:
            if not self._committed:
                self._probe()
            self._take_committed()
        except StoreFailed as failure:
            self._store_failure = str(failure)
            self._try_store_later(failures + 1)
            return
        except BaseException as error:
            self._stop(error)
            return
        log.info("The namespace can be written again; everything up to index %d is applied.", self.applied_index)
        self._store_failure = ""
        self._journal.applied(self.applied_index)
        self._journal.state_failing("")
        self._serve_if_ready()

    def _probe(self) -> None:
        """Commit a change that leaves the state as it is, but writes as many pages as any small change."""
        tx = self._store.begin()
        try:
            tx.put(META, _PROBE, b"")
            tx.delete(META, _PROBE)
            tx.commit()
        finally:
            tx.abort()

    def _serve_if_ready(self) -> None:
        if self._is_ready or not self._leads or self._term_first_index is None or self._store_failure:
            return
        if self.applied_index < self._term_first_index:
            return
        self._is_ready = True
        self._on_leading(True)

    def restored(self) -> None:
        """Continue after a snapshot that has replaced the store's state.

        Raises:   InvariantViolated: this member leads, or a transaction is open.
        """
        if self._leads or (self._batch is not None and not self._batch.is_detached):
            raise InvariantViolated("The state of a master that leads was replaced.")
        self._unwritten_configuration = None
        waiting, self._committed = self._committed, deque()
        if self._batch is not None and any(self._is_own(entry) for entry in waiting):
            # The new state holds it.
            batch, self._batch = self._batch, None
            settle_all(batch)
        self.applied_index, self.applied_term = read_applied(self._store)

    def _write_applied(self, tx: WriteTx, entry: CommittedEntry) -> None:
        write_applied(tx, entry)
        if self._unwritten_configuration is not None:
            tx.put(META, CONFIGURATION, self._unwritten_configuration)

    def _commit(self, batch: Batch, entry: CommittedEntry) -> None:
        self._write_applied(batch.tx, entry)
        changed = batch.tx.commit()
        self._unwritten_configuration = None
        self._batch = None
        if self._gate is not None:
            self._gate.committed(batch)
        self._finish(batch, changed)

    def _apply(self, entries: Iterable[CommittedEntry], own: Batch | None) -> CommittedEntry:
        """Apply entries that no transaction is open for: replay, a standby, the batch of a lost leadership.

        Returns the last one; there is at least one, and all have data.
        """
        assert self._batch is None or self._batch.is_detached, "a leader has one proposal under way"
        tx = self._store.begin()
        applied: list[Entry] = []
        effects: list[Effect] = []
        try:
            next_sequence = tx.get(COUNTERS, NEXT_SEQUENCE) or 0
            for entry in entries:
                for sequence, inner in codec.decode_batch(entry.data):
                    # A Java leader may repeat a sequence number.
                    if sequence >= next_sequence and not isinstance(inner, PrimacyMarker):
                        effects += apply(tx, sequence, inner)
                        applied.append(inner)
                        next_sequence = sequence + 1
            self._write_applied(tx, entry)
            changed = tx.commit()
        except BaseException:
            tx.abort()
            raise
        self._unwritten_configuration = None
        if own is not None:
            self._batch = None
            self._finish(own, changed)
        else:
            self._on_commit(applied, changed, effects, False)
        return entry

    def _finish(self, batch: Batch, changed: frozenset[int]) -> None:
        self._on_commit(batch.entries, changed, batch.effects, not batch.is_detached)
        if len(self._queue) >= BUSY_QUEUE_LENGTH:
            self._schedule()
        settle_all(batch)
        self._schedule()

    def _stop(self, error: BaseException) -> None:
        """Stop after a bug: the state can no longer be trusted."""
        self._step_down()
        self._on_fatal(error)


class _BatchFailed(Exception):
    def __init__(self, job: Job, error: Exception) -> None:
        super().__init__(str(error))
        self.job = job
