"""Reads and writes jobs in the journal. At feature level 0, these are the entries of 2.9 for loads."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct

from pyalluxio.errors import FailedPrecondition
from pyalluxio.journal.entries import JobEntry, JobProgressEntry, JobRemovedEntry, JobState
from pyalluxio.master.jobs.job import JobKind, JobRequest
from pyalluxio.master.jobs.job_numbers import began_ms, id_of, number_of
from pyalluxio.master.jobs.scheduling.task_queue import Failure, Refusal
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.state import features
from pyalluxio.master.state.features import Feature
from pyalluxio.master.state.load_entries import as_load_job, from_load_job
from pyalluxio.master.state.tx import JOB_FAILURES, JOB_PROGRESS, JOBS, LOAD_JOBS
from pyalluxio.wire.auth import users


class Stored(Struct, frozen=True):
    """A job in the journal."""

    record: JobEntry
    progress: JobProgressEntry
    failures: list[Failure]


def new_record(number: int, user: str, request: JobRequest, now_ms: int, credentials: tuple[str, ...]) -> JobEntry:
    """Return the record of a job that begins."""
    return JobEntry(
        number,
        id_of(number),
        state=JobState.CREATED,
        began_ms=now_ms,
        user=users.text_of(user) or None,
        credentials=credentials,
        **{name: getattr(request, name) for name in request.__struct_fields__ if name != "kind"},
        kind=request.kind.value,
    )


def user_of(record: JobEntry) -> str | None:
    """Return the user of a job, with the groups and limits of the credential that submitted it."""
    return None if record.user is None else users.from_text(record.user)


def request_of(record: JobEntry) -> JobRequest:
    """Return what the user wanted."""
    fields = {name: getattr(record, name) for name in JobRequest.__struct_fields__}
    return JobRequest(**{**fields, "kind": JobKind(record.kind)})


def are_on(context: ReadContext) -> bool:
    """Return whether the journal can have jobs with their progress."""
    return features.is_on(context.tx, Feature.EXTENSIONS)


def write(context: OpContext, record: JobEntry, progress: JobProgressEntry | None = None) -> None:
    """Record the state and the options of a job, and how far it is.

    Raises:   FailedPrecondition: not all masters support such a job.
    """
    if are_on(context):
        context.emit(record)
        if progress is not None:
            context.emit(progress)
        return
    load = as_load_job(record)
    if load is None:
        raise FailedPrecondition(features.why_off(Feature.EXTENSIONS))
    context.emit(load)


def write_progress(context: OpContext, record: JobEntry, progress: JobProgressEntry) -> None:
    """Record how far a job is, if the journal can have that."""
    if are_on(context):
        if context.tx.get(JOBS, record.number) is None:  # it began at a lower level
            context.emit(record)
        context.emit(progress)


def remove(context: OpContext, jobs: Sequence[tuple[int, str]]) -> bool:
    """Delete jobs by number and id; return False if the journal cannot do that yet."""
    if not are_on(context):
        return False
    for number, job_id in jobs:
        context.emit(JobRemovedEntry(number, job_id))
    return True


def read_loads(context: ReadContext, after: str) -> Iterator[Stored]:
    """Yield the loads that the journal has in the form of 2.9, by id."""
    for job_id, load in context.tx.scan(LOAD_JOBS, after):
        number = number_of(job_id)
        yield Stored(from_load_job(load, number, began_ms(job_id)), JobProgressEntry(number, 0), [])


def read_jobs(context: ReadContext, after: int) -> Iterator[Stored]:
    """Yield the jobs of the journal by number."""
    for number, record in context.tx.scan(JOBS, after):
        yield Stored(
            record, context.tx.get(JOB_PROGRESS, number) or JobProgressEntry(number, 0), _failures(context, number)
        )


def _failures(context: ReadContext, number: int) -> list[Failure]:
    return [
        Failure(path, context.mounts.resolve(path)[0], Refusal(reason, code))
        for _, (path, reason, code) in context.tx.scan(JOB_FAILURES, (number, 0), (number + 1, 0))
    ]
