"""The jobs of users, with their progress: a row for each, and one with what failed and why."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from pyalluxio.journal.entries import JobState
from pyalluxio.master.jobs.job import FailedFile, JobInfo, JobKind, JobRequest
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.web.auth.visitor import is_listed
from pyalluxio.web.links import browse_link
from pyalluxio.web.views import words
from pyalluxio.web.views.slices import Slice, part
from pyalluxio.web.views.space import Space

# Rates of the first seconds are unreliable, and a job that is almost stalled has no useful estimate.
REMAINING_MAX_MS = 30 * 86_400_000
_VERBS = {
    JobKind.LOAD: "Load",
    JobKind.COPY: "Copy",
    JobKind.MOVE: "Move",
    JobKind.PERSIST: "Persist",
    JobKind.FREE: "Free",
    JobKind.SYNC: "Sync",
}
_ENDS = {JobState.SUCCEEDED: "succeeded", JobState.FAILED: "failed", JobState.STOPPED: "cancelled"}


class JobRow(Struct, frozen=True):
    """One job; its paths are "" for those who may not see them.

    state     running, waiting, succeeded, failed or cancelled
    progress  of its bytes, or of its files if it moves none
    problem   why it failed as a whole, or what it waits for
    """

    number: int
    link: str
    kind: str
    path: str
    path_link: str
    destination: str
    user: str
    state: str
    is_running: bool
    progress: Space
    files: str
    failed_count: int
    rate: str
    remaining: str
    when: str
    problem: str


class JobsView(Struct, frozen=True):
    """The page of all jobs: those that run, and a part of those that ended, the latest first."""

    sentence: str
    running: tuple[JobRow, ...]
    ended: Slice[JobRow]


class FailureGroup(Struct, frozen=True):
    """Files that failed for the same reason, as ((path, link), …)."""

    reason: str
    files: tuple[tuple[str, str], ...]


class JobView(Struct, frozen=True):
    """The page of one job.

    hidden     failures of files that the reader may not see
    more       failures that are not known by name
    """

    job: JobRow
    facts: tuple[tuple[str, str], ...]
    failures: tuple[FailureGroup, ...]
    hidden: int
    more: int


def jobs(context: ReadContext, infos: Sequence[JobInfo], page: int = 1) -> JobsView:
    """Return all jobs as a user may see them."""
    latest = sorted(infos, key=lambda info: -info.number)
    running = [info for info in latest if info.is_running]
    ended = sorted((info for info in latest if not info.is_running), key=lambda info: -(info.ended_ms or 0))
    return JobsView(
        sentence=f"{len(running)} running, {len(ended)} recently finished.",
        running=tuple(row(context, info) for info in running),
        ended=part(ended, page).of(lambda info: row(context, info)),
    )


def job(context: ReadContext, info: JobInfo) -> JobView:
    """Return one job with its options, and the files that failed by reason, the most frequent one first."""
    groups: dict[str, list[FailedFile]] = {}
    hidden = 0
    for failure in info.failures:
        if is_listed(context, failure.path):
            groups.setdefault(failure.reason, []).append(failure)
        else:
            hidden += 1
    largest = sorted(groups.items(), key=lambda each: -len(each[1]))
    return JobView(
        job=row(context, info),
        facts=_facts(context, info),
        failures=tuple(
            FailureGroup(reason, tuple((failure.path, browse_link(failure.path)) for failure in failed))
            for reason, failed in largest
        ),
        hidden=hidden,
        more=max(0, info.failed_file_count - len(info.failures)),
    )


def row(context: ReadContext, info: JobInfo) -> JobRow:
    """Return a job as a row of a table."""
    request, rate = info.request, info.bytes_per_s if info.is_running else None
    path, destination = (
        each if is_listed(context, each) else "" for each in (request.path, request.destination or request.path)
    )
    return JobRow(
        number=info.number,
        link=f"/jobs/{info.number}",
        kind=_VERBS[request.kind],
        path=path,
        path_link=browse_link(path) if path else "",
        destination=destination if request.destination else "",
        user=info.user or words.UNKNOWN,
        state=_state(info),
        is_running=info.is_running,
        progress=progress(info),
        files=_files(info),
        failed_count=info.failed_file_count,
        rate=words.UNKNOWN if rate is None else f"{words.size(rate)}/s",
        remaining=_remaining(info, rate),
        when=_when(context, info),
        # It may name both paths.
        problem=info.problem if path and destination else "",
    )


def progress(info: JobInfo) -> Space:
    """Return how much of a job is done; one that runs is never at 100 %."""
    if info.total_bytes:
        text = f"{words.size(info.done_bytes)} of {words.size(info.total_bytes)}"
        percent: int | None = words.percent(info.done_bytes, info.total_bytes)
    elif info.total_file_count:
        text, percent = words.size(info.done_bytes), words.percent(info.file_count, info.total_file_count)
    else:
        text, percent = words.size(info.done_bytes), None
    if info.state is JobState.SUCCEEDED:
        return Space(text, 100)
    return Space(text, None if percent is None else min(percent, 99))


def load_of(infos: Sequence[JobInfo], path: str) -> JobInfo | None:
    """Return the running load that includes this path, if there is one."""
    above = (info for info in infos if info.is_running and info.request.kind is JobKind.LOAD)
    return next((info for info in above if f"{path}/".startswith(f"{info.request.path.rstrip('/')}/")), None)


def _state(info: JobInfo) -> str:
    if info.is_running:
        return "waiting" if info.problem else "running"
    return _ENDS[info.state]


def _files(info: JobInfo) -> str:
    total = "" if info.total_file_count is None else f" of {info.total_file_count:,}"
    return f"{info.file_count:,}{total}"


def _remaining(info: JobInfo, rate: int | None) -> str:
    """Return the remaining time of a job at its current rate, or at its bandwidth limit if that is lower."""
    if not rate or info.total_bytes is None:
        return words.UNKNOWN
    rate = min(rate, info.request.bandwidth or rate)
    left_ms = 1000 * max(0, info.total_bytes - info.done_bytes) // rate
    return words.span(left_ms) if left_ms <= REMAINING_MAX_MS else "more than 30 d"


def _when(context: ReadContext, info: JobInfo) -> str:
    if info.ended_ms:
        return f"ended {words.ago(context.now_ms - info.ended_ms)}"
    return f"began {words.ago(context.now_ms - info.began_ms)}" if info.began_ms else ""


def _facts(context: ReadContext, info: JobInfo) -> tuple[tuple[str, str], ...]:
    """Return the times and options of a job, without those that have their default."""
    request, plain = info.request, JobRequest(kind=info.request.kind, path="")
    found = [
        ("Began", words.time_text(info.began_ms) if info.began_ms else ""),
        ("Ended", words.time_text(info.ended_ms) if info.ended_ms else ""),
        ("Bandwidth", "" if request.bandwidth is None else f"{words.size(request.bandwidth)}/s for all workers"),
        ("Afterwards", "checks again, and loads missing blocks" if request.verifies else ""),
        ("Existing files", "are replaced" if request.overwrites else ""),
        ("Copies", str(request.copies) if request.copies != plain.copies else ""),
        ("Workers", ", ".join((*request.hosts, *request.localities))),
        ("Excluded workers", ", ".join((*request.excluded_hosts, *request.excluded_localities))),
        ("Content", "metadata only" if request.metadata_only else ""),
        ("Name pattern", request.name_pattern if is_listed(context, request.path) else ""),
    ]
    return tuple((name, value) for name, value in found if value)
