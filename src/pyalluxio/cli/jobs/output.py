"""The output of the job commands: the lines of 2.9 with more details, and the same as JSON."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from pyalluxio.cli.forms import printable
from pyalluxio.cli.progress_bar import counted
from pyalluxio.errors import AlluxioError, Unknown

if TYPE_CHECKING:
    from pyalluxio.client.admin.jobs import FailedFile, Job, Outcome, Progress

DESCRIPTION_CHARACTERS_MAX = 200
FAILURES_PRINTED_MAX = 20


def row(job: Job) -> str:
    """Return a job's line of `job list`, with its paths at the end."""
    return printable(f"{job.number!s:<15} {job.name:<10} {job.state:<10} {', '.join(job.paths)}").rstrip()


def job_lines(job: Job, *, every_task: bool) -> Iterator[str]:
    """Yield the lines of `job job-status`."""
    yield f"ID: {job.number}"
    yield f"Name: {job.name}"
    yield printable(f"Description: {job.description if every_task else job.description[:DESCRIPTION_CHARACTERS_MAX]}")
    yield f"Status: {job.state}"
    yield from _result_lines(job)
    if job.progress is not None:
        yield f"Progress: {progress_text(job.progress)}"
        if job.state in ("CREATED", "RUNNING"):
            yield from _remaining_lines(job.progress)
    yield from (f"Failed: {printable(f'{path}: {reason}')}" for path, reason in job.failures)
    for task in job.tasks if every_task else ():
        yield f"Task {task.number}"
        yield f"\tWorker: {task.host}"
        yield f"\tDescription: {printable(task.description)}"
        yield f"\tStatus: {task.state}"
        yield from (f"\t{line}" for line in _result_lines(task))


def _remaining_lines(progress: Progress) -> Iterator[str]:
    from pyalluxio.obs.official_words import size

    if progress.total_bytes is not None:
        rest, rate = max(0, progress.total_bytes - progress.done_bytes), progress.bytes_per_s
        yield f"Remaining: {size(rest)}" + (f", about {-(-rest // rate):,} s" if rate else "")


def _result_lines(job: Job) -> Iterator[str]:
    if job.error:
        yield f"Error: {printable(job.error)}"
    if job.result:
        yield f"Result: {printable(job.result)}"


def progress_text(progress: Progress) -> str:
    """Return `12 of 40 files, 1 failed; 1.2MB of 4.0MB, 500.0KB/s`."""
    from pyalluxio.obs.official_words import size

    total = "" if progress.total_bytes is None else f" of {size(progress.total_bytes)}"
    rate = "" if progress.bytes_per_s is None else f", {size(progress.bytes_per_s)}/s"
    files = counted(progress.file_count, progress.total_file_count, progress.failed_file_count)
    return f"{files}; {size(progress.done_bytes)}{total}{rate}"


def outcome_lines(outcome: Outcome) -> Iterator[str]:
    """Yield the lines that 2.9 prints for a command: the finished files, and the counts."""
    yield "Get command status information below:"
    yield from (printable(f"Successfully {outcome.verb} path {path}") for path in outcome.done)
    more = outcome.file_count - len(outcome.done)
    if more > 0:
        yield f"... and {more:,} more"
    yield f"Total completed file count is {outcome.file_count}, failed file count is {outcome.failed_file_count}"


def failure_of(outcome: Outcome, path: str = "") -> AlluxioError | None:
    """Return the error for a job with failed files; None if all files are done, or the job is still running."""
    count = outcome.failed_file_count
    if outcome.state in ("CREATED", "RUNNING") and not count:
        return None
    if outcome.is_complete:
        return None
    what = f" of {path}" if path else ""
    if outcome.state == "CANCELED":
        done = outcome.file_count
        files = f"{done:,} file{what} was" if done == 1 else f"{done:,} files{what} were"
        return Unknown(f"Job {outcome.number} was cancelled; {files} {outcome.verb}.")
    if count:
        title = f"{count:,} {'file' if count == 1 else 'files'}{what} could not be {outcome.verb}"
    else:
        title = f"Job {outcome.number} failed"
    lines = [_failure(each) for each in outcome.failures[:FAILURES_PRINTED_MAX]]
    if count > len(lines):
        lines.append(
            f"  ... and {count - len(lines):,} more; `alluxio job cmd-status {outcome.number} --json` has 500."
        )
    return Unknown("\n".join([f"{title}{f'. {outcome.error}' if outcome.error else ':'}", *lines]))


def _failure(failed: FailedFile) -> str:
    return f"  {printable(failed.path)}{f': {printable(failed.reason)}' if failed.reason else ''}"


def job_content(job: Job) -> dict[str, Any]:
    """Return a job as plain data."""
    return {
        "id": job.number,
        "name": job.name,
        "status": job.state,
        "lastUpdatedMs": job.changed_ms,
        "description": job.description,
        "paths": list(job.paths),
        "error": job.error,
        "result": job.result,
        **({"host": job.host} if job.host else {}),
        **_progress_content(job.progress),
        "failures": _failures_content(job.failures),
        "tasks": [job_content(task) for task in job.tasks],
    }


def outcome_content(outcome: Outcome) -> dict[str, Any]:
    """Return what a job has done as plain data."""
    return {
        "id": outcome.number,
        "status": outcome.state,
        "error": outcome.error,
        "fileCount": outcome.file_count,
        "failedFileCount": outcome.failed_file_count,
        **_progress_content(outcome.progress),
        "paths": list(outcome.done),
        "failures": _failures_content(outcome.failures),
    }


def _progress_content(progress: Progress | None) -> dict[str, Any]:
    if progress is None:
        return {}
    return {
        "fileCount": progress.file_count,
        "failedFileCount": progress.failed_file_count,
        "totalFileCount": progress.total_file_count,
        "byteCount": progress.done_bytes,
        "totalByteCount": progress.total_bytes,
        "bytesPerSecond": progress.bytes_per_s,
    }


def _failures_content(failures: tuple[FailedFile, ...]) -> list[dict[str, str]]:
    return [{"path": path, "reason": reason} for path, reason in failures]
