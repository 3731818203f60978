"""The long-running work of users on the leading master: every kind of job, by number.

The journal has the state, the options and the progress of each job. A new leader continues the jobs that had not ended
from their last settled position. Users see only journaled progress, so it never decreases, even after a fail-over.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Any, Protocol, TypeVar

from msgspec import Struct, field
from msgspec.structs import replace

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.shielding import shield, wait_for_event
from pyalluxio.errors import (
    AccessDenied,
    AlluxioError,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    NotLeader,
    ResourceExhausted,
)
from pyalluxio.journal.entries import JobEntry, JobProgressEntry, JobState
from pyalluxio.master.jobs import journaled_jobs
from pyalluxio.master.jobs.job import FailedFile, JobInfo, JobKind, JobRequest
from pyalluxio.master.jobs.job_numbers import next_number
from pyalluxio.master.jobs.journaled_jobs import Stored
from pyalluxio.master.jobs.kinds import Kind, Run
from pyalluxio.master.jobs.scheduling.dispatcher import Dispatcher
from pyalluxio.master.jobs.scheduling.task_queue import FAILURES_LISTED_MAX, Failure
from pyalluxio.master.jobs.walk import leads_again
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops import checks, credentials
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.wire.auth import users
from pyalluxio.wire.auth.sasl import ANONYMOUS, Identity

K = TypeVar("K")
T = TypeVar("T")

log = logging.getLogger(__name__)

# Characters in the names by which a request chooses workers and files: those of some thousand workers. The master and
# its journal keep up to 200 requests.
CHOICE_LENGTH_MAX = 200_000
UNFINISHED_MAX = 100
UNFINISHED_OF_USER_MAX = 25
# Jobs that have ended, with up to 500 failures each.
ENDED_MAX = 100
# Read in one step of the event loop: loads of 2.9, and jobs with up to 500 failures each.
LOADS_PAGE = 500
JOBS_PAGE = 5
SAVE_INTERVAL_S = 5.0
# Failures in one entry of the journal, in characters: their names may be long, and all jobs together have 10 MB there.
FAILURES_LENGTH_MAX = 500_000
# What users see may be as old as this, or older while the journal does not answer for so long.
FRESH_S = 0.5
SAVE_WAIT_S = 2.0
RETRY_S = 1.0
# Clocks of masters differ, and are corrected; by more only if they were wrong.
CLOCK_STEP_MS = 600_000
# Ended jobs that the journal is to forget; a later leader finds the rest.
FORGOTTEN_MAX = 10_000
REMOVED_AT_ONCE = 10
# Before that, a rate says nothing.
RATE_AFTER_MS = 1_000


class Closing(Protocol):
    """Connections that are only needed while jobs run."""

    async def close(self) -> None: ...


class JobTotals(Struct):
    """Totals of the jobs of one kind since the process started."""

    succeeded: int = 0
    failed: int = 0
    cancelled: int = 0
    file_count: int = 0
    done_bytes: int = 0


class Job(Struct, eq=False):
    """A job that runs or has ended.

    shown     its progress as the journal has it; below the level for that, as of the last look
    failures  those of `shown`; `failed` has them as users see them
    run       what it does while it runs
    floor     its progress when this leader began with it
    done      the files that were done last, after its end
    unsaved   failures that the journal could not take yet
    begins_again  it has ended, and the journal is about to have it as running
    """

    record: JobEntry
    shown: JobProgressEntry
    failures: list[Failure]
    run: Run | None = None
    floor: JobProgressEntry | None = None
    done: tuple[str, ...] = ()
    failed: tuple[FailedFile, ...] = ()
    unsaved: list[Failure] = field(default_factory=list)
    begins_again: bool = False
    task: asyncio.Task[None] | None = None
    has_ended: asyncio.Event = field(default_factory=asyncio.Event)

    def __post_init__(self) -> None:
        self.failed = _failed(self.failures)

    @property
    def is_running(self) -> bool:
        return self.record.state is JobState.CREATED

    @property
    def user(self) -> str | None:
        return journaled_jobs.user_of(self.record)

    @property
    def identity(self) -> tuple[str, str, str]:
        """Kind, path and destination; only one running job (in secure mode, of each user) can have the same."""
        return self.record.kind, self.record.path, self.record.destination

    @property
    def problem(self) -> str:
        return self.record.problem if self.run is None else _text(self.run.problem or self.run.waits_for)

    @property
    def bytes_per_s(self) -> int | None:
        """The average rate until its progress last changed; None in the first second."""
        run_ms = (self.record.ended_ms or self.shown.changed_ms) - self.record.began_ms
        return self.shown.loaded_bytes * 1000 // run_ms if run_ms >= RATE_AFTER_MS else None


class Jobs:
    """Implements `JobMaster`."""

    def __init__(
        self,
        master: FileSystemMaster,
        metadata: Metadata,
        kinds: Mapping[JobKind, Kind],
        dispatcher: Dispatcher,
        workers: Sequence[Closing],
        retention_ms: int,
    ) -> None:
        """
        workers       connections to close when no job runs
        retention_ms  how long a job is shown after its end
        """
        self._master = master
        self._metadata = metadata
        self._kinds = kinds
        self._dispatcher = dispatcher
        self._workers = workers
        self._retention_ms = retention_ms
        self.clear_totals()
        self._jobs: dict[int, Job] = {}
        self._last_number = 0
        self._forgotten: deque[tuple[int, str]] = deque(maxlen=FORGOTTEN_MAX)
        self._is_known = asyncio.Event()
        self._mistake: BaseException | None = None  # what ended a task of a job
        self._changing = asyncio.Lock()  # held while the state of a job is journaled
        self._changes = BackgroundTasks(expected=AlluxioError)  # each ends with its commit, or with the leadership
        self._writing = asyncio.Lock()  # held while progress is journaled
        self._saving: asyncio.Task[None] | None = None
        self._saved_s = 0.0
        self._revoking: asyncio.Task[None] | None = None

    def running_paths(self) -> list[str]:
        """Return the sources and destinations of the jobs that run."""
        running = (job.record for job in self._jobs.values() if job.is_running or job.begins_again)
        return [path for record in running for path in (record.path, record.destination) if path]

    # --- requests of users -----------------------------------------------------------------------------------------

    async def submit_job(self, user: str, request: JobRequest, login: Identity = ANONYMOUS) -> int:
        """Begin a job; return its number. If the same one runs already, it continues with the new options."""
        job, _ = await self.submit(user, request, login)
        return job.record.number

    async def submit(self, user: str, request: JobRequest, login: Identity = ANONYMOUS) -> tuple[Job, bool]:
        """Begin a job, or change one that runs, or continue one that the user has stopped; return it, and if it is new.

        Raises:   like `submit_job`.
        """
        kind = self._kinds.get(request.kind)
        if kind is None:
            raise FailedPrecondition(f"Jobs of the kind {request.kind.value} are not supported yet.")
        if request.kind is not JobKind.LOAD:
            _check_writer(user, f"start a job of the kind {request.kind.value}")
        workers = (*request.hosts, *request.localities, *request.excluded_hosts, *request.excluded_localities)
        length = sum(map(len, workers)) + len(workers) + len(request.name_pattern)
        if length > CHOICE_LENGTH_MAX:
            raise InvalidArgument(
                f"The names of workers and files have {length:,} characters, and {CHOICE_LENGTH_MAX:,} are allowed."
            )
        await self._is_known.wait()
        named = list(filter(None, (request.path, request.destination)))
        self._master.check_reach(user, *named)
        try:
            await self._metadata.bring_back(request.path)
            await kind.check(user, request)
        except AlluxioError:
            self._master.check_reach(user, *named)  # a closed folder on the way may have been loaded only now
            raise
        with self._master.view() as context:
            lineage = credentials.lineage(context, login)
        return await self._whole(self._submit(user, request, lineage))

    async def _whole(self, change: Coroutine[Any, Any, T]) -> T:
        """Carry out a change even if its caller gives up meanwhile: the journal and this leader have to agree."""
        return await shield(self._changes.start(change, "change-job"))

    async def _submit(self, user: str, request: JobRequest, lineage: tuple[str, ...]) -> tuple[Job, bool]:
        async with self._changing:
            known = self.latest(user, request.kind, request.path, request.destination)
            if known is not None and self._continues(user, known, request):
                await self._continue(user, known, request, lineage)
                return known, False
            running_count = self.running_count
            if running_count >= UNFINISHED_MAX:
                raise ResourceExhausted(
                    f"Too many jobs running, please submit later: {running_count} jobs have not ended yet."
                )
            self._check_share(user)
            now_ms = self.now_ms()
            number = next_number(now_ms, self._last_number)
            record = journaled_jobs.new_record(number, user, request, now_ms, lineage)
            await self._write(lambda context: journaled_jobs.write(context, record))
            self._last_number = number
            job = self._jobs[number] = Job(record, JobProgressEntry(number, now_ms), [])
            self._start_unless_lost(job)
            return job, True

    def _check_share(self, user: str) -> None:
        """In secure mode, keep one user from taking all places for jobs."""
        with self._master.view(user) as context:
            if not context.settings.is_secure or checks.is_administrator(context):
                return
        if sum(each.is_running and each.user == user for each in self._jobs.values()) >= UNFINISHED_OF_USER_MAX:
            raise ResourceExhausted(
                f"User {user} has {UNFINISHED_OF_USER_MAX} jobs that have not ended, the maximum. Wait for one, or "
                "cancel it."
            )

    def _continues(self, user: str, known: Job, request: JobRequest) -> bool:
        """Return whether a request continues a job.

        As in 2.9, it also continues a load that the user has stopped, unless the options differ. Other jobs look at
        each file only once, so they start again.
        """
        if known.record.state is not JobState.STOPPED or request.kind is not JobKind.LOAD:
            return known.is_running
        before = journaled_jobs.request_of(known.record)
        return self.may_change(user, known) and request == _with_limits_of(request, before)

    async def _continue(self, user: str, known: Job, request: JobRequest, lineage: tuple[str, ...]) -> None:
        # As in 2.9, a request cannot change whether files are counted.
        request = replace(request, skips_the_count=known.record.skips_the_count)
        before = journaled_jobs.request_of(known.record)
        if known.is_running and request == before:
            return
        self._check_owner(user, known)
        if request != _with_limits_of(request, before):
            raise FailedPrecondition(
                f"The {known.record.kind} of {known.record.path} is already running with other options. Wait until it "
                f"ends, or cancel it with `alluxio job cancel {known.record.number}`."
            )
        options = {name: getattr(request, name) for name in request.__struct_fields__ if name != "kind"}
        record = replace(known.record, **options, state=JobState.CREATED, ended_ms=None, problem="")
        if self._master.settings.is_secure and not known.is_running:  # the earlier credential may have had more rights
            record = replace(record, user=users.text_of(user), credentials=lineage)
        known.begins_again = True
        try:
            await self._write(lambda context: journaled_jobs.write(context, record))
        finally:
            known.begins_again = False
        was_running, known.record = known.is_running, record
        if not was_running:
            self._start_unless_lost(known)
        elif known.run is not None:
            known.run.change(request)

    async def cancel_job(self, user: str, number: int) -> bool:
        """Cancel a job; return False if it has already ended. Finished files are kept."""
        await self._is_known.wait()
        return await self._whole(self._cancel(user, number))

    async def _cancel(self, user: str, number: int) -> bool:
        async with self._changing:
            if not self._is_known.is_set():
                raise NotLeader("This master has just been elected and is still loading its jobs; try again.")
            known = self._get(user, number)
            if not known.is_running:
                return False
            self._check_owner(user, known)
            await self._end(known, JobState.STOPPED)
            return True

    async def _cancel_revoked(self) -> None:
        """Cancel the jobs whose credentials were revoked."""
        async with self._changing:
            for job in [each for each in self._jobs.values() if each.run is not None and each.record.credentials]:
                with self._master.view() as context:
                    revoked = credentials.revoked_in(context, job.record.credentials)
                if revoked and self._is_known.is_set():
                    await self._end(job, JobState.STOPPED, f"It was cancelled because {revoked} was revoked.")

    def _get(self, user: str, number: int) -> Job:
        self._forget_ended()
        known = self._jobs.get(number)
        if known is None or not self._visible(user, [known]):
            raise NotFound(
                f"Job {number} does not exist, or ended too long ago. `alluxio job list` shows the known jobs."
            )
        return known

    def _visible(self, user: str, jobs: list[Job]) -> list[Job]:
        """Return the jobs that exist for a user; in secure mode, those of other users do not."""
        if not self._master.settings.is_secure:
            return jobs
        with self._master.view(user) as context:
            return [each for each in jobs if checks.may_see_work(context, each.user, *each.identity[1:])]

    def latest(
        self, user: str, kind: JobKind, path: str, destination: str = "", *, also_of_others: bool = False
    ) -> Job | None:
        """Return the job of a path that runs, or else the one that ended last.

        In secure mode each user has separate jobs. `also_of_others`: a superuser without one gets another user's.
        """
        self._forget_ended()
        found = [each for each in self._jobs.values() if each.identity == (kind.value, path, destination)]
        if self._master.settings.is_secure:
            found = self._visible(user, found)
            found = [each for each in found if each.user == user] or (found if also_of_others else [])
        return max(found, key=self._age, default=None)

    def may_change(self, user: str, known: Job) -> bool:
        """Return whether a user may change a job, and see the names of its files."""
        with self._master.view(user) as context:
            return _may_change(context, known)

    def _check_owner(self, user: str, known: Job) -> None:
        record = known.record
        if record.kind != JobKind.LOAD.value or known.user != user:
            _check_writer(user, f"change the {record.kind} of {record.path}")
        if not self.may_change(user, known):
            raise AccessDenied(
                f"User {user} may not change the {record.kind} of {record.path}, which {known.user} started. "
                f"`alluxio job stat {record.number}` shows when it ends."
            )

    # --- reports ---------------------------------------------------------------------------------------------------

    async def job(self, user: str, number: int) -> JobInfo:
        """Return how far a job is."""
        await self.fresh()
        known = self._get(user, number)
        with self._master.view(user) as context:
            return _info(context, known)

    async def jobs(self, user: str) -> Sequence[JobInfo]:
        """Return the running and recently finished jobs, the oldest first."""
        await self.fresh()
        self._forget_ended()
        visible = self._visible(user, [each for _, each in sorted(self._jobs.items())])
        with self._master.view(user) as context:
            return [_info(context, each) for each in visible]

    async def job_ended(self, user: str, number: int, timeout_s: float) -> JobInfo:
        """Wait until a job has ended, or the time is over; return how far it is."""
        await self._is_known.wait()
        known = self._get(user, number)
        if known.is_running:
            await wait_for_event(known.has_ended, timeout_s)
        return await self.job(user, number)

    def clear_totals(self) -> None:
        """Count from 0 again."""
        self.totals = {kind: JobTotals() for kind in JobKind}

    @property
    def running_count(self) -> int:
        return sum(each.is_running for each in self._jobs.values())

    @property
    def known(self) -> Sequence[Job]:
        """The running and recently finished jobs."""
        return list(self._jobs.values())

    # --- the journal -----------------------------------------------------------------------------------------------

    async def _write(self, change: Callable[[OpContext], T]) -> T:
        return await self._master.write(None, change)

    async def _read_journal(self) -> None:
        """Find all jobs; continue those that had not ended."""
        await self._read(journaled_jobs.read_loads, "", lambda last: last.job_id + "\0", LOADS_PAGE)
        await self._read(journaled_jobs.read_jobs, 0, lambda last: last.number + 1, JOBS_PAGE)
        self._last_number = max(self._jobs, default=0)
        running: dict[object, Job] = {}
        for job in self._jobs.values():
            if job.is_running:
                # Official masters may have left several of a path. In secure mode, each user has one.
                running[job.identity, job.record.user if self._master.settings.is_secure else None] = job
        for job in running.values():
            if not job.record.began_ms:  # official masters do not record it
                job.record = replace(job.record, began_ms=self.now_ms())
            self._start(job)
        for number in [number for number, job in self._jobs.items() if job.is_running and job.run is None]:
            del self._jobs[number]

    async def _read(
        self,
        read: Callable[[ReadContext, K], Iterator[Stored]],
        after: K,
        following: Callable[[JobEntry], K],
        page_length: int,
    ) -> None:
        while True:
            with self._master.view() as context:
                page = list(islice(read(context, after), page_length))
            for stored in page:
                self._jobs[stored.record.number] = Job(stored.record, stored.progress, stored.failures)
            self._forget_ended()
            if len(page) < page_length:
                return
            after = following(page[-1].record)
            await asyncio.sleep(0)

    def _forget_ended(self) -> None:
        """Drop the jobs that ended long ago, and the oldest ones if there are too many."""
        ended = [each for each in self._jobs.values() if not each.is_running and not each.begins_again]
        if not ended:
            return
        oldest_ms = self.now_ms() - self._retention_ms
        ended.sort(key=self._age)
        for position, each in enumerate(ended):
            if (each.record.ended_ms or 0) < oldest_ms or position < len(ended) - ENDED_MAX:
                number = each.record.number
                self._forgotten.append((number, self._jobs.pop(number).record.job_id))

    def _age(self, job: Job) -> tuple[bool, int, int]:
        """Return an order of jobs, the latest last; those that ended in the future are old: the clock was wrong."""
        ended_ms = job.record.ended_ms or 0
        return job.is_running, 0 if ended_ms > self.now_ms() + CLOCK_STEP_MS else ended_ms, job.record.number

    async def fresh(self) -> None:
        """Let the journal have the latest progress, if it answers soon; users see the earlier one otherwise."""
        await self._is_known.wait()
        if asyncio.get_running_loop().time() - self._saved_s > FRESH_S:
            await asyncio.wait({self._save()}, timeout=SAVE_WAIT_S)

    def _save(self) -> asyncio.Task[None]:
        """Return the task that writes the progress of all jobs."""
        if self._saving is None or self._saving.done():
            self._saving = asyncio.create_task(self._write_progress(), name="save-jobs")
            self._saving.add_done_callback(self._note_mistake)
        return self._saving

    async def _write_progress(self) -> None:
        async with self._writing:
            changed: list[tuple[Job, JobProgressEntry, list[Failure]]] = []
            room = FAILURES_LENGTH_MAX
            for job in self._jobs.values():
                if job.run is not None and (found := self._progress(job, room)) is not None:
                    changed.append((job, *found))
                    room -= sum(map(_length, found[1]))
            forgotten = list(islice(self._forgotten, REMOVED_AT_ONCE))

            def write(context: OpContext) -> bool:
                for job, progress, _ in changed:
                    journaled_jobs.write_progress(context, job.record, progress)
                return bool(forgotten) and journaled_jobs.remove(context, forgotten)

            try:
                are_removed = await self._write(write) if changed or forgotten else False
            except AlluxioError as error:
                log.debug("The progress of jobs could not be recorded; trying again: %s", error)
                for job, _, failures in changed:
                    job.unsaved = failures + job.unsaved
                return
            for _ in forgotten if are_removed else ():
                self._forgotten.popleft()
            for job, progress, failures in changed:
                _show(job, progress, failures)
            self._saved_s = asyncio.get_running_loop().time()

    def _progress(
        self, job: Job, room: int = FAILURES_LENGTH_MAX, *, is_over: bool = False
    ) -> tuple[JobProgressEntry, list[Failure]] | None:
        """Return the progress of a job for the journal, and its new failures; None if nothing has changed.

        Failures that exceed `room`, but for the first one, remain in `job.unsaved`.
        """
        run = job.run
        if run is None:
            return None
        shown, progress = job.shown, run.progress()
        is_same_pass = progress.pass_number == shown.pass_number
        failures = (job.unsaved if is_same_pass else []) + run.take_failures(is_over=is_over)
        if (floor := job.floor) is not None:
            progress.file_count = max(progress.file_count, floor.file_count)
            progress.done_bytes = max(progress.done_bytes, floor.done_bytes)
            progress.loaded_bytes = max(progress.loaded_bytes, floor.loaded_bytes)
            progress.block_count = max(progress.block_count, floor.block_count)
        before = len(job.failures) if is_same_pass else 0
        failures, job.unsaved = _split(failures[: FAILURES_LISTED_MAX - before], room)
        progress.number, progress.changed_ms, progress.failures_before = shown.number, shown.changed_ms, before
        if progress == replace(shown, failures_before=before) and not failures:
            return None
        progress.changed_ms = self.now_ms()
        failures = [
            replace(each, path=_text(each.path), refusal=replace(each.refusal, reason=_text(each.refusal.reason)))
            for each in failures
        ]
        progress.failures = tuple((failure.path, failure.refusal.reason) for failure in failures)
        progress.failure_codes = tuple(failure.refusal.code for failure in failures)
        return progress, failures

    # --- running ---------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Carry out the jobs until cancelled, or until this master no longer leads."""
        try:
            async with self._changing:
                self._jobs, self._mistake = {}, None
                self._forgotten.clear()
                self._dispatcher.clear()
                await self._read_journal()
            self._is_known.set()
            next_s = 0.0
            while True:
                if self._mistake is not None:
                    raise self._mistake
                now_s = asyncio.get_running_loop().time()
                if now_s >= next_s:
                    self._save()
                    if self._master.settings.is_secure and (self._revoking is None or self._revoking.done()):
                        self._revoking = self._changes.start(self._cancel_revoked(), "cancel-revoked-jobs")
                    next_s = now_s + SAVE_INTERVAL_S
                self._dispatcher.send_due()
                await self._dispatcher.wait()
        finally:
            self._is_known.clear()
            for job in self._jobs.values():
                if job.task is not None:
                    job.task.cancel()
            self._dispatcher.clear()
            await self._close()

    async def _close(self) -> None:
        for each in self._workers:
            await each.close()

    def _start_unless_lost(self, job: Job) -> None:
        """Start a job that was just journaled.

        If the leadership was lost meanwhile, `run` finds it in the journal as soon as this master leads again.
        """
        if self._is_known.is_set():
            self._start(job)

    def _start(self, job: Job) -> None:
        job.has_ended.clear()
        job.floor = job.shown
        job.run = self._kinds[JobKind(job.record.kind)].begin(job.record, job.shown, job.failures)
        job.task = asyncio.create_task(self._carry_out(job, job.run), name=f"{job.record.kind} {job.record.path}")
        job.task.add_done_callback(self._note_mistake)

    def _note_mistake(self, finished: asyncio.Task[None]) -> None:
        if not finished.cancelled() and (error := finished.exception()) and not isinstance(error, NotLeader):
            # A mistake in our code; `run` restarts all jobs.
            self._mistake = error
            self._dispatcher.wake()

    async def _carry_out(self, job: Job, run: Run) -> None:
        """Do the work of a job, and record its end."""
        problem = ""
        try:
            await run.carry_out()
        except NotLeader:
            raise
        except AlluxioError as error:
            problem = str(error)
        while job.is_running:
            try:
                async with self._changing:
                    if job.is_running:
                        has_failed = bool(problem) or run.has_failed
                        await self._end(job, JobState.FAILED if has_failed else JobState.SUCCEEDED, problem)
            except NotLeader:
                await leads_again(self._master)
            except AlluxioError as error:
                log.warning("The end of the %s of %s could not be recorded yet; retrying: %s", *job.identity[:2], error)
                await asyncio.sleep(RETRY_S)

    async def _end(self, job: Job, state: JobState, problem: str = "") -> None:
        """Record the end of a job, then stop all that works for it."""
        assert job.run is not None
        async with self._writing:
            if state is JobState.FAILED:
                problem = _text(problem or job.run.problem)
            record = replace(job.record, state=state, ended_ms=self.now_ms(), problem=problem)
            found = self._progress(job, is_over=True)
            try:
                while found is not None and job.unsaved:
                    await self._write(partial(journaled_jobs.write_progress, record=job.record, progress=found[0]))
                    _show(job, *found)
                    found = self._progress(job, is_over=True)
                await self._write(
                    lambda context: journaled_jobs.write(context, record, None if found is None else found[0])
                )
            except AlluxioError:
                job.unsaved = ([] if found is None else found[1]) + job.unsaved
                raise
            if found is not None:
                _show(job, *found)
            job.done = tuple(job.run.done_paths)
            job.record, job.run = record, None
        if (task := job.task) is not None and task is not asyncio.current_task():
            job.task = None  # a cancelled task keeps its frames, and so the whole run
            task.cancel()
            await asyncio.wait({task})  # the same job may begin again at once
        self._count(job)
        job.has_ended.set()
        log.info(
            "The %s of %s has ended: %s, %d files, %d bytes, %d files failed. %s",
            record.kind,
            record.path,
            state.name,
            job.shown.file_count,
            job.shown.done_bytes,
            job.shown.failed_file_count,
            problem,
        )
        self._forget_ended()
        if not self.running_count:
            await self._close()

    def _count(self, job: Job) -> None:
        totals, state = self.totals[JobKind(job.record.kind)], job.record.state
        totals.succeeded += state is JobState.SUCCEEDED
        totals.failed += state is JobState.FAILED
        totals.cancelled += state is JobState.STOPPED
        totals.file_count += job.shown.file_count
        totals.done_bytes += job.shown.done_bytes

    def now_ms(self) -> int:
        """Return the time of this master."""
        return self._master.clock.now_ms()


def _with_limits_of(request: JobRequest, other: JobRequest) -> JobRequest:
    """Return another request with the options of this one that may change while a job runs."""
    return replace(
        other,
        bandwidth=request.bandwidth,
        verifies=request.verifies,
        overwrites=request.overwrites,
        skips_the_count=request.skips_the_count,
    )


def _show(job: Job, progress: JobProgressEntry, failures: Sequence[Failure]) -> None:
    """Show users what the journal has."""
    if failures or len(job.failures) != progress.failures_before:
        job.failures = job.failures[: progress.failures_before] + list(failures)
        job.failed = _failed(job.failures)
    job.shown = replace(progress, failures=(), failure_codes=())


def _text(text: str) -> str:
    """Return a text for the journal and for messages, which have UTF-8 only; names in some storages are other bytes."""
    return text.encode(errors="replace").decode()


def _length(failure: Failure) -> int:
    return len(failure.path) + len(failure.refusal.reason)


def _split(failures: list[Failure], room: int) -> tuple[list[Failure], list[Failure]]:
    """Return the failures that fit, at least one, and the rest."""
    for position, failure in enumerate(failures):
        room -= _length(failure)
        if room < 0 and position:
            return failures[:position], failures[position:]
    return failures, []


def _failed(failures: Sequence[Failure]) -> tuple[FailedFile, ...]:
    return tuple(FailedFile(failure.path, failure.refusal.reason) for failure in failures)


def _check_writer(user: str, action: str) -> None:
    """Refuse a read-only credential. It may only start, change and stop its user's loads, which just read files."""
    if users.terms_of(user).is_read_only:
        raise AccessDenied(f"user={user} may not {action}: the credential is read-only.")


def _may_change(context: ReadContext, known: Job) -> bool:
    if not context.settings.permission_enabled or known.user in (None, context.user):
        return True
    return checks.is_superuser(context)


def _info(context: ReadContext, known: Job) -> JobInfo:
    record, shown = known.record, known.shown
    may_see_files = _may_change(context, known)
    done = known.done if known.run is None else tuple(known.run.done_paths)
    return JobInfo(
        number=record.number,
        request=journaled_jobs.request_of(record),
        user=str(known.user or ""),
        state=record.state,
        problem=known.problem,
        began_ms=record.began_ms,
        ended_ms=record.ended_ms,
        changed_ms=record.ended_ms or shown.changed_ms,
        file_count=shown.file_count,
        failed_file_count=shown.failed_file_count,
        total_file_count=shown.total_file_count,
        done_bytes=shown.done_bytes,
        total_bytes=shown.total_bytes,
        bytes_per_s=known.bytes_per_s,
        done=done if may_see_files else (),
        failures=known.failed if may_see_files else (),
    )
