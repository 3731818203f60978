"""Converts jobs to messages of 2.9's job service, and its requests to those of jobs.

Official shells split every list of paths at its commas, and count the pieces. So a comma in a name is written as `%2C`;
our own clients read the exact names, sizes and reasons in `facts`, a field that official ones ignore.
"""

from __future__ import annotations

from collections.abc import Sequence

from pyalluxio import path as paths
from pyalluxio.errors import InvalidArgument
from pyalluxio.journal.entries import JobState
from pyalluxio.master.jobs.job import JobInfo, JobKind, JobRequest
from pyalluxio.wire.gen import job_master_pb2 as pb
from pyalluxio.wire.gen.own_jobs_pb2 import FailedFile, JobFacts, OwnJob
from pyalluxio.wire.java.job_configs import JobConfig, LoadConfig, MigrateConfig, PersistConfig

STATUS = {
    JobState.CREATED: pb.Status.RUNNING,
    JobState.STOPPED: pb.Status.CANCELED,
    JobState.SUCCEEDED: pb.Status.COMPLETED,
    JobState.FAILED: pb.Status.FAILED,
}
# The names of 2.9, where it has such a job.
NAMES = {
    JobKind.LOAD: "Load",
    JobKind.COPY: "Migrate",
    JobKind.MOVE: "Migrate",
    JobKind.PERSIST: "Persist",
    JobKind.FREE: "Free",
    JobKind.SYNC: "Sync",
}
# What the shell prints that a command has done with each file; without a type it says "processed".
OPERATIONS = {
    JobKind.LOAD: pb.OperationType.DIST_LOAD,
    JobKind.COPY: pb.OperationType.DIST_CP,
    JobKind.MOVE: pb.OperationType.DIST_CP,
}


def request_of(config: JobConfig) -> JobRequest:
    """Convert an argument of 2.9 to a request.

    Write types and sizes of batches are left out: files get the write type of their new path, and the scheduler decides
    how much a worker gets at a time.

    Raises:   InvalidArgument: this master has no such job.  InvalidPath.
    """
    match config:
        case MigrateConfig():
            return JobRequest(
                kind=JobKind.COPY,
                path=paths.parse(config.source),
                destination=paths.parse(config.destination),
                overwrites=config.overwrites,
            )
        case LoadConfig():
            return JobRequest(
                kind=JobKind.LOAD,
                path=paths.parse(config.path),
                copies=config.replication,
                hosts=tuple(sorted(config.hosts)),
                localities=tuple(sorted(config.localities)),
                excluded_hosts=tuple(sorted(config.excluded_hosts)),
                excluded_localities=tuple(sorted(config.excluded_localities)),
            )
        case PersistConfig():
            return JobRequest(kind=JobKind.PERSIST, path=paths.parse(config.path), overwrites=config.overwrites)
    raise InvalidArgument(
        f"Jobs of the class {config.java} are not supported. Masters copy blocks without them; to load or copy files, "
        "use `fs load` or `fs distributedCp`."
    )


def own_request(job: OwnJob) -> JobRequest:
    """Convert a message of this project's clients to a request.

    Raises:   InvalidArgument: the kind is unknown.  InvalidPath.
    """
    try:
        kind = JobKind(job.kind)
    except ValueError:
        known = ", ".join(JobKind)
        raise InvalidArgument(f'Invalid kind of job: "{job.kind}". This master supports {known}.') from None
    return JobRequest(
        kind=kind,
        path=paths.parse(job.path),
        destination=paths.parse(job.destination) if job.destination else "",
        overwrites=job.overwrites,
        bandwidth=job.bandwidth if job.HasField("bandwidth") else None,
        verifies=job.verifies,
        skips_the_count=job.skipsTheCount,
        copies=job.copies,
        hosts=tuple(job.hosts),
        localities=tuple(job.localities),
        excluded_hosts=tuple(job.excludedHosts),
        excluded_localities=tuple(job.excludedLocalities),
        metadata_only=job.metadataOnly,
        name_pattern=job.namePattern,
    )


def plan(info: JobInfo, *, is_detailed: bool = False) -> pb.JobInfo:
    """Return a job for lists and reports; `is_detailed` adds the files that failed, which may be many."""
    request = info.request
    return pb.JobInfo(
        id=info.number,
        name=NAMES[request.kind],
        type=pb.JobType.PLAN,
        status=STATUS[info.state],
        lastUpdated=info.changed_ms,
        affectedPaths=[request.path, *filter(None, (request.destination,))],
        description=_described(request),
        errorMessage=_problem(info),
        errorType="",
        facts=facts(info, has_failures=is_detailed),
    )


def facts(info: JobInfo, *, has_failures: bool) -> JobFacts:
    """Return the progress of a job, for this project's clients."""
    request = info.request
    message = JobFacts(
        kind=request.kind.value,
        path=request.path,
        destination=request.destination or None,
        user=info.user,
        problem=info.problem or None,
        beganMs=info.began_ms,
        endedMs=info.ended_ms,
        fileCount=info.file_count,
        failedFileCount=info.failed_file_count,
        totalFileCount=info.total_file_count,
        doneBytes=info.done_bytes,
        totalBytes=info.total_bytes,
        bytesPerSecond=info.bytes_per_s,
    )
    if has_failures:
        message.failures.extend(FailedFile(path=each.path, reason=each.reason) for each in info.failures)
    return message


def command(info: JobInfo) -> pb.CmdStatusBlock:
    """Return a job as the command that began it, with the files that are done and those that failed."""
    path = info.request.path
    done = _listed(path, info.done, info.file_count)
    failed = _listed(path, [each.path for each in info.failures], info.failed_file_count)
    if info.state is JobState.FAILED and not failed:
        failed = _listed(path, [path], 1)
    exact = facts(info, has_failures=True)
    exact.done.extend(info.done)
    return pb.CmdStatusBlock(
        jobControlId=info.number,
        jobStatusBlock=[
            pb.JobStatusBlock(jobId=info.number, jobStatus=STATUS[info.state], filePath=done, filePathFailed=failed)
        ],
        operationType=OPERATIONS.get(info.request.kind, pb.OperationType.PERSIST),
        facts=exact,
    )


def _listed(below: str, names: Sequence[str], count: int) -> str:
    """Return a list of paths; the last entry says how many of `count` it leaves out, and below which path they are."""
    further = f"{below} ({'further ' if names else ''}files: {count - len(names)})"
    return ",".join(name.replace(",", "%2C") for name in (*names, *([further] if count > len(names) else ())))


def _problem(info: JobInfo) -> str:
    if info.problem or not info.failed_file_count:
        return info.problem
    text = f"Files that failed: {info.failed_file_count}"
    return f"{text}; {info.failures[0].path}: {info.failures[0].reason}" if info.failures else text


def _described(request: JobRequest) -> str:
    target = f" to {request.destination}" if request.destination else ""
    return f"{request.kind.value.capitalize()} {request.path}{target}"
