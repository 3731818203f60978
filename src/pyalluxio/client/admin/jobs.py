"""The long-running jobs of a cluster: copies, moves, loads and other work of users.

    number = await fs.jobs.copy("/data/2026", "/backup/2026")
    outcome = await fs.jobs.ended(number)
    assert outcome.is_complete, outcome.failures

The leading master runs them. A cluster of official masters has job masters for that, which take the same calls, but
report no progress and no reasons.
"""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio import path as paths
from pyalluxio.client.admin.metadata_walk import sync_if_due
from pyalluxio.client.masters.leader import JOB_MASTER, is_unreachable
from pyalluxio.client.masters.master_client import JOBS, MasterClient, OwnChanges
from pyalluxio.client.tracebacks import end_at_caller
from pyalluxio.errors import AlluxioError, Status, Unimplemented
from pyalluxio.wire.gen import job_master_pb2 as pb
from pyalluxio.wire.gen import own_jobs_pb2 as own
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration
    from pyalluxio.wire.java.job_configs import JobConfig

StrPath = str | os.PathLike[str]

# How often a waiting caller polls, and for how long the master may delay its answer.
POLL_S = 0.5
# As 2.9 does; a cluster may have none.
JOB_MASTER_UNREACHABLE_MAX_MS = 8_000
# The first failures of a command that an official job master is asked about.
REASONS_MAX = 20
COMPLETED, FAILED, CANCELED = "COMPLETED", "FAILED", "CANCELED"
ENDED = frozenset({COMPLETED, FAILED, CANCELED})
LOADED, COPIED, MOVED, PROCESSED = "loaded", "copied", "moved", "processed"
# 2.9's words for what a command does with a file.
VERBS = {pb.DIST_LOAD: LOADED, pb.DIST_CP: COPIED}
VERBS_OF_KINDS = {"load": LOADED, "copy": COPIED, "move": MOVED, "persist": "persisted", "free": "freed"}
_COMMA = re.compile(",(?=/|$)")


class FailedFile(NamedTuple):
    """A file that a job could not process, and the reason; "" if an official job master reports none."""

    path: str
    reason: str


class Progress(NamedTuple):
    """The progress of a job; None: unknown, as the rate is in the first second."""

    file_count: int
    failed_file_count: int
    total_file_count: int | None
    done_bytes: int
    total_bytes: int | None
    bytes_per_s: int | None


class Job(NamedTuple):
    """A job, or a task of one.

    state       CREATED, RUNNING, COMPLETED, FAILED or CANCELED
    error       why it failed, or what it waits for
    host        the worker of a task
    progress    None: an official job master runs it
    """

    number: int
    name: str
    state: str
    changed_ms: int
    description: str = ""
    paths: tuple[str, ...] = ()
    error: str = ""
    result: str = ""
    host: str = ""
    tasks: tuple[Job, ...] = ()
    progress: Progress | None = None
    failures: tuple[FailedFile, ...] = ()


class Outcome(NamedTuple):
    """What a job has done with its files so far.

    verb            loaded, copied, moved, persisted, freed or processed
    done            the files that are done, only the last ones of a large job
    failures        the files that failed, only the first ones if there are many
    error           why it failed as a whole, or what it waits for
    """

    number: int
    state: str
    verb: str
    done: tuple[str, ...]
    file_count: int
    failures: tuple[FailedFile, ...]
    failed_file_count: int
    error: str = ""
    progress: Progress | None = None

    @property
    def is_complete(self) -> bool:
        """Whether the job ended without a failure."""
        return self.state == COMPLETED and not self.failed_file_count


@end_at_caller
class Jobs:
    """The job service of one cluster; belongs to one event loop."""

    def __init__(
        self, master: MasterClient, job_masters: Callable[[], MasterClient], configuration: Configuration | None = None
    ) -> None:
        """Take the client of the masters, and how to reach the job masters of a cluster whose masters run no jobs.

        configuration  has the sync interval for the paths that jobs read
        """
        self._configuration = configuration
        self._master = master
        self._job_masters = job_masters
        self._official: MasterClient | None = None

    @classmethod
    def of(cls, master: MasterClient, configuration: Configuration) -> Jobs:
        """Return the jobs of the cluster of `master`."""

        def job_masters() -> MasterClient:
            from pyalluxio.client.masters.connection import channel_options
            from pyalluxio.conf.addresses import job_master_rpc_addresses

            # A URI may have named the masters, instead of the configuration.
            known = {"alluxio.master.rpc.addresses": ",".join(master.finder.addresses)}
            return MasterClient.of(
                configuration,
                job_master_rpc_addresses(configuration.with_overrides(known)),
                channel_options(configuration),
                unreachable_max_ms=JOB_MASTER_UNREACHABLE_MAX_MS,
                service=JOB_MASTER,
            )

        return cls(master, job_masters, configuration)

    async def close(self) -> None:
        """Close the connection to a job master, if there is one; the masters' belongs to the file system."""
        if self._official is not None:
            await self._official.close()

    # --- beginning --------------------------------------------------------------------------------------------------

    async def copy(
        self,
        source: StrPath,
        target: StrPath,
        *,
        overwrite: bool = False,
        batch_size: int = 1,
        bandwidth: int | None = None,
    ) -> int:
        """Copy a file or folder with the workers; return the job's number. `target` is the full path of the copy.

        batch_size   files per task; only official job masters use it
        bandwidth    bytes a second for all workers together, on average

        Raises:   Unimplemented: official job masters cannot limit the bandwidth.
        """
        from pyalluxio.wire.java.job_configs import MigrateCliConfig

        if bandwidth is not None:
            job = own.OwnJob(
                kind="copy", path=_path(source), destination=_path(target), overwrites=overwrite, bandwidth=bandwidth
            )
            return await self.submit_own(job, "limit the bandwidth of a copy")
        config = MigrateCliConfig(
            source=_path(source), destination=_path(target), overwrites=overwrite, batch_size=batch_size
        )
        return await self.submit(config)

    async def move(
        self, source: StrPath, target: StrPath, *, overwrite: bool = False, bandwidth: int | None = None
    ) -> int:
        """Move a file or folder with the workers; return the job's number. Sources are deleted after they are copied.

        Raises:   Unimplemented: official job masters cannot move.
        """
        job = own.OwnJob(
            kind="move", path=_path(source), destination=_path(target), overwrites=overwrite, bandwidth=bandwidth
        )
        return await self.submit_own(job, "move files: copy them, and delete the source after a check")

    async def load(
        self,
        path: StrPath,
        *,
        bandwidth: int | None = None,
        verify: bool = False,
        partial_listing: bool = False,
        metadata_only: bool = False,
        name_pattern: str = "",
    ) -> int:
        """Let the workers load a path into the cache; return the job's number.

        metadata_only   load only metadata, not the content
        name_pattern    a regular expression that must match a file's full name
        The rest is as for `submit_load` of the file system.

        Raises:   Unimplemented: official job masters do not have these options.
        """
        job = own.OwnJob(
            kind="load",
            path=_path(path),
            verifies=verify,
            skipsTheCount=partial_listing,
            metadataOnly=metadata_only,
            namePattern=name_pattern,
        )
        if bandwidth is not None:
            job.bandwidth = bandwidth
        return await self.submit_own(job, "load only metadata, or only files with certain names")

    async def persist(self, path: StrPath) -> int:
        """Write all files below a path that are only cached to the under storage; return the job's number."""
        return await self.submit_own(own.OwnJob(kind="persist", path=_path(path)), "persist folders: use `fs persist`")

    async def free(self, path: StrPath) -> int:
        """Drop the cached copies below a path; return the job's number. Pinned files and only copies fail, and stay."""
        return await self.submit_own(own.OwnJob(kind="free", path=_path(path)), "free files: use `fs free`")

    async def sync(self, path: StrPath) -> int:
        """Compare all metadata below a path with the under storage; return the job's number."""
        return await self.submit_own(own.OwnJob(kind="sync", path=_path(path)), "sync: use `fs loadMetadata -R -F`")

    async def submit(self, config: JobConfig) -> int:
        """Begin a job of 2.9; return its number."""
        from pyalluxio.wire.java import job_configs

        if isinstance(config, job_configs.LoadCliConfig):
            await self._sync_if_due(config.path)
        elif isinstance(config, job_configs.MigrateCliConfig):
            await self._sync_if_due(config.source)
        return int((await self._call("Submit", pb.SubmitRequest(cmdConfig=job_configs.write(config)))).jobControlId)

    async def submit_own(self, job: own.OwnJob, what: str) -> int:
        """Begin a job that 2.9 does not have; return its number. `what` describes it in errors of official job masters.

        Without the argument of 2.9, an official job master refuses the request.
        """
        if job.kind in ("copy", "move", "load"):
            await self._sync_if_due(job.path)
        request = pb.SubmitRequest(job=job)
        try:
            return int((await self._call("Submit", request)).jobControlId)
        except AlluxioError as error:
            if self._official is None or is_unreachable(error):
                raise
            raise Unimplemented(f"The official job master {await self.leader()} cannot {what}.") from None

    async def _sync_if_due(self, path: str) -> None:
        if self._configuration is not None:
            await sync_if_due(self._master, self._configuration, path)

    # --- looking ----------------------------------------------------------------------------------------------------

    async def all(self) -> list[Job]:
        """Return the running and recently finished jobs, the oldest first."""
        reply = await self._call("ListAll", pb.ListAllPRequest())
        return [_job(info) for info in reply.jobInfos]

    async def job(self, number: int) -> Job:
        """Return a job with its tasks. Raises NotFound."""
        request = pb.GetJobStatusDetailedPRequest(jobId=number)
        return _job((await self._call("GetJobStatusDetailed", request)).jobInfo)

    async def outcome(self, number: int) -> Outcome:
        """Return what a job of `copy`, `move` or a load has done so far. Raises NotFound."""
        request = pb.GetCmdStatusDetailedRequest(jobControlId=number)
        block = (await self._call("GetCmdStatusDetailed", request)).cmdStatusBlock
        return _outcome(block) if block.HasField("facts") else _official_outcome(block, await self._reasons(block))

    async def _reasons(self, block: pb.CmdStatusBlock) -> dict[int, str]:
        """Return why jobs of a command failed, by number; official job masters report this only for single jobs."""
        failed = [job.jobId for job in block.jobStatusBlock if job.jobStatus == pb.Status.FAILED]
        requests = (pb.GetJobStatusPRequest(jobId=number) for number in failed[:REASONS_MAX])
        replies = await asyncio.gather(*(self._call("GetJobStatus", request) for request in requests))
        return {reply.jobInfo.id: reply.jobInfo.errorMessage for reply in replies}

    async def ended(self, number: int, show: Callable[[Progress, str], None] | None = None) -> Outcome:
        """Wait until a job has ended, even if the leader changes; return what it has done.

        show   is called repeatedly with the progress, and with what the job waits for

        Raises:   NotFound: an official job master was restarted, and has forgotten the job.
        """
        options = pb.GetCmdStatusOptions(waitMs=int(POLL_S * 1000))
        request = pb.GetCmdStatusRequest(jobControlId=number, options=options)
        now_s = asyncio.get_running_loop().time
        while True:
            began_s = now_s()
            reply = await self._call("GetCmdStatus", request)
            if show is not None and reply.HasField("facts"):
                show(_progress(reply.facts), reply.facts.problem)
            if pb.Status.Name(reply.cmdStatus) in ENDED:
                OwnChanges.record()  # by the workers
                return await self.outcome(number)
            await asyncio.sleep(max(0.0, began_s + POLL_S - now_s()))

    async def cancel(self, number: int) -> None:
        """Cancel a job; finished files are kept. Raises NotFound."""
        await self._call("Cancel", pb.CancelPRequest(jobId=number))

    async def leader(self) -> str:
        """Return `host:port` of the master that runs the jobs."""
        await self._call("GetAllMasterStatus", pb.GetAllMasterStatusPRequest())
        return await (self._official or self._master).finder.leader()

    async def _call(self, name: str, request: Any) -> Any:
        """Return the answer of the leading master, or of the job master if the masters are official ones."""
        rpc = method(JOBS, name)
        if self._official is not None:
            return await self._official.call(rpc, request)
        try:
            return await self._master.call(rpc, request)
        except Unimplemented as error:
            refusal = str(error)
        official = self._job_masters()
        try:
            answer = await official.call(rpc, request)
        except AlluxioError as error:
            if is_unreachable(error) or error.status is Status.UNAVAILABLE:
                await official.close()
                raise Unimplemented(f"The leading master does not run such jobs: {refusal} {error}") from None
            self._official = official
            raise
        self._official = official
        return answer


def _path(named: StrPath) -> str:
    return paths.parse_own(os.fspath(named))


def _progress(facts: own.JobFacts) -> Progress:
    return Progress(
        facts.fileCount,
        facts.failedFileCount,
        facts.totalFileCount if facts.HasField("totalFileCount") else None,
        facts.doneBytes,
        facts.totalBytes if facts.HasField("totalBytes") else None,
        facts.bytesPerSecond if facts.HasField("bytesPerSecond") else None,
    )


def _failures(facts: own.JobFacts) -> tuple[FailedFile, ...]:
    return tuple(FailedFile(failure.path, failure.reason) for failure in facts.failures)


def _job(info: pb.JobInfo) -> Job:
    return Job(
        number=info.id,
        name=info.name,
        state=pb.Status.Name(info.status),
        changed_ms=info.lastUpdated,
        description=info.description,
        paths=tuple(info.affectedPaths),
        error=info.errorMessage,
        result=_text(info.result),
        host=info.workerHost,
        tasks=tuple(map(_job, info.children)),
        progress=_progress(info.facts) if info.HasField("facts") else None,
        failures=_failures(info.facts),
    )


def _text(result: bytes) -> str:
    """Return the text that a job leaves as its result, a serialised object of Java."""
    from pyalluxio.wire.java.java_stream import HEADER, decoded_text

    prefix = HEADER + b"t"
    return decoded_text(result[len(prefix) + 2 :]) if result.startswith(prefix) else ""


def _outcome(block: pb.CmdStatusBlock) -> Outcome:
    """Return the outcome of a job from the reply of this project's masters."""
    facts = block.facts
    return Outcome(
        number=block.jobControlId,
        state=_state_of({pb.Status.Name(job.jobStatus) for job in block.jobStatusBlock}),
        verb=VERBS_OF_KINDS.get(facts.kind, PROCESSED),
        done=tuple(facts.done),
        file_count=facts.fileCount,
        failures=_failures(facts),
        failed_file_count=facts.failedFileCount,
        error=facts.problem,
        progress=_progress(facts),
    )


def _official_outcome(block: pb.CmdStatusBlock, reasons: Mapping[int, str]) -> Outcome:
    """Return the outcome of a command from an official job master, which has a job for each file or batch of files.

    reasons   why jobs failed, by their numbers
    """
    done: list[str] = []
    failed: list[FailedFile] = []
    for job in block.jobStatusBlock:
        # The first list has the failed files as well. A job that failed before its first task names none.
        all_files, failures = _listed(job.filePath), _listed(job.filePathFailed)
        if job.jobStatus in (pb.Status.FAILED, pb.Status.CANCELED) and not failures:
            failures = all_files
        failed += [FailedFile(path, reasons.get(job.jobId, "")) for path in failures]
        if job.jobStatus not in (pb.Status.CREATED, pb.Status.RUNNING):
            unsuccessful = frozenset(failures)
            done += [path for path in all_files if path not in unsuccessful]
    return Outcome(
        number=block.jobControlId,
        state=_state_of({pb.Status.Name(job.jobStatus) for job in block.jobStatusBlock}),
        verb=VERBS.get(block.operationType, PROCESSED),
        done=tuple(done),
        file_count=len(done),
        failures=tuple(failed),
        failed_file_count=len(failed),
    )


def _listed(text: str) -> list[str]:
    """Return the paths of a list with commas; one inside a path is hardly ever followed by a slash."""
    return [path for path in _COMMA.split(text) if path]


def _state_of(states: Collection[str]) -> str:
    """Return the state of a command whose jobs are in `states`."""
    for state in ("RUNNING", "CREATED", FAILED, CANCELED):
        if state in states:
            return state
    return COMPLETED
