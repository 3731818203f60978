"""`JobMasterClientService`: the job service of 2.9, answered by the leading master.

There are no job masters and job workers here: the leading master schedules the jobs of users, and its workers carry
them out. The files that it writes to the under storage by itself are listed as `Persist` jobs, as a job master lists
them. A job has one number: official clients use it both for a command and for its job.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from pyalluxio.errors import FailedPrecondition, InvalidArgument, NotFound
from pyalluxio.master.blocks.workers import Worker
from pyalluxio.master.jobs.job import JobMaster
from pyalluxio.master.persist.persistence import ORDERS_MAX, RECENT_MAX, Attempt, Persistence
from pyalluxio.master.rpc.jobs import job_messages
from pyalluxio.master.rpc.meta_service import MasterStatus
from pyalluxio.wire.gen import job_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import BuildVersion, NetAddress
from pyalluxio.wire.java import job_configs
from pyalluxio.wire.java.java_stream import NotReadable
from pyalluxio.wire.server.handlers import Call

SERVICE = "alluxio.grpc.job.JobMasterClientService"
PERSIST = "Persist"
# Official shells poll the state of a command every 5 ms; delayed replies slow them down.
HELD_S = 2.0
HELD_MAX_S = 5.0
# Files being persisted that a list contains at most.
PERSISTING_MAX = 1000


class JobMasterClientService:
    """Implements `alluxio.grpc.job.JobMasterClientService`."""

    def __init__(
        self,
        persistence: Persistence,
        jobs: JobMaster,
        status: Callable[[], MasterStatus],
        worker: Callable[[int], Worker | None],
        may_know: Callable[[str, str], bool],
    ) -> None:
        """may_know  whether a user may be shown a path"""
        self._may_know = may_know
        self._persistence = persistence
        self._jobs = jobs
        self._status = status
        self._worker = worker

    # --- commands

    async def submit(self, request: pb.SubmitRequest, call: Call) -> pb.SubmitResponse:
        """Begin a job on a file or folder."""
        if request.HasField("job"):
            wanted = job_messages.own_request(request.job)
        else:
            wanted = job_messages.request_of(_read(request.cmdConfig))
        return pb.SubmitResponse(jobControlId=await self._jobs.submit_job(call.user, wanted, call.identity))

    async def get_cmd_status(self, request: pb.GetCmdStatusRequest, call: Call) -> pb.GetCmdStatusResponse:
        """Return the state of a command; while it runs, only after some time."""
        options = request.options
        held_s = min(max(options.waitMs, 0) / 1000, HELD_MAX_S) if options.HasField("waitMs") else HELD_S
        info = await self._jobs.job_ended(call.user, request.jobControlId, held_s)
        return pb.GetCmdStatusResponse(
            cmdStatus=job_messages.STATUS[info.state], facts=job_messages.facts(info, has_failures=False)
        )

    async def get_cmd_status_detailed(
        self, request: pb.GetCmdStatusDetailedRequest, call: Call
    ) -> pb.GetCmdStatusDetailedResponse:
        """Return which files of a command are done, and which failed."""
        info = await self._jobs.job(call.user, request.jobControlId)
        return pb.GetCmdStatusDetailedResponse(cmdStatusBlock=job_messages.command(info))

    # --- jobs

    async def run(self, request: pb.RunPRequest, call: Call) -> pb.RunPResponse:
        """Begin a job on a single file."""
        wanted = job_messages.request_of(_read(request.jobConfig))
        return pb.RunPResponse(jobId=await self._jobs.submit_job(call.user, wanted, call.identity))

    async def cancel(self, request: pb.CancelPRequest, call: Call) -> pb.CancelPResponse:
        """End a job; one that has ended stays as it is."""
        try:
            await self._jobs.cancel_job(call.user, request.jobId)
        except NotFound:
            for job in self._shown(call.user, self._persisting()):
                if job.id == request.jobId:
                    raise FailedPrecondition(
                        f"{job.affectedPaths[0]} is being written to the under storage, which cannot be cancelled; "
                        "delete the file if it is not needed."
                    ) from None
            raise
        return pb.CancelPResponse()

    async def get_job_status(self, request: pb.GetJobStatusPRequest, call: Call) -> pb.GetJobStatusPResponse:
        """Return the state of a job."""
        return pb.GetJobStatusPResponse(jobInfo=await self._job(call.user, request.jobId, is_detailed=False))

    async def get_job_status_detailed(
        self, request: pb.GetJobStatusDetailedPRequest, call: Call
    ) -> pb.GetJobStatusDetailedPResponse:
        """Return the state of a job, with the files that failed."""
        return pb.GetJobStatusDetailedPResponse(jobInfo=await self._job(call.user, request.jobId, is_detailed=True))

    async def list_all(self, request: pb.ListAllPRequest, call: Call) -> pb.ListAllPResponse:
        """Return the known jobs, the oldest first."""
        options = request.options
        jobs = [job_messages.plan(info) for info in await self._jobs.jobs(call.user)]
        found = [
            job
            for job in (*self._shown(call.user, self._persisting()), *jobs)
            if (not options.status or job.status in options.status) and options.name in ("", job.name)
        ]
        if options.jobIdOnly:
            return pb.ListAllPResponse(jobIds=[job.id for job in found])
        return pb.ListAllPResponse(jobInfos=found)

    async def _job(self, user: str, number: int, *, is_detailed: bool) -> pb.JobInfo:
        try:
            return job_messages.plan(await self._jobs.job(user, number), is_detailed=is_detailed)
        except NotFound:
            history = self._persistence.history
            for job in (*self._persisting(), *_ended(history.recent), *_ended(history.failures)):
                if job.id == number and self._shown(user, [job]):
                    return job
            raise

    def _shown(self, user: str, jobs: Iterable[pb.JobInfo]) -> list[pb.JobInfo]:
        """Return those of the master's own jobs whose file a user may know."""
        return [job for job in jobs if self._may_know(user, job.affectedPaths[0])]

    def _persisting(self) -> list[pb.JobInfo]:
        """Return the files that are being written to the under storage."""
        running = sorted(self._persistence.running(), key=lambda task: task.since_ms)[:PERSISTING_MAX]
        return [
            _job(task.file_id, self._persistence.path_of(task.file_id), pb.Status.RUNNING, task.since_ms)
            for task in running
        ]

    # --- reports

    async def get_all_master_status(
        self, request: pb.GetAllMasterStatusPRequest, call: Call
    ) -> pb.GetAllMasterStatusPResponse:
        return pb.GetAllMasterStatusPResponse(
            jobMasterStatus=[
                pb.JobMasterStatus(
                    state=row.state,
                    masterAddress=NetAddress(host=row.host, rpcPort=row.rpc_port),
                    startTime=row.start_time_ms,
                    version=BuildVersion(version=row.version),
                )
                for row in self._status().masters
            ]
        )

    async def get_all_worker_health(
        self, request: pb.GetAllWorkerHealthPRequest, call: Call
    ) -> pb.GetAllWorkerHealthPResponse:
        """Return the workers that persist files, with the number of files assigned to each."""
        answer = pb.GetAllWorkerHealthPResponse()
        for worker_id, (count, asked_ms) in self._persistence.workload().items():
            worker = self._worker(worker_id)
            if worker is not None:
                answer.workerHealths.add(
                    workerId=worker_id,
                    hostname=worker.address.host,
                    taskPoolSize=ORDERS_MAX,
                    numActiveTasks=count,
                    unfinishedTasks=count,
                    lastUpdated=asked_ms,
                    version=BuildVersion(version=worker.version, revision=worker.revision),
                )
        return answer

    async def get_job_service_summary(
        self, request: pb.GetJobServiceSummaryPRequest, call: Call
    ) -> pb.GetJobServiceSummaryPResponse:
        """Return the jobs, and how many files wait, are being written, were persisted, and failed.

        Files are counted since this master leads.
        """
        history = self._persistence.history
        running = self._persistence.running()
        counts = {
            pb.Status.CREATED: len(self._persistence) - len(running),
            pb.Status.CANCELED: 0,
            pb.Status.FAILED: history.given_up_count,
            pb.Status.RUNNING: len(running),
            pb.Status.COMPLETED: history.persisted_count,
        }
        jobs = [job_messages.plan(info) for info in await self._jobs.jobs(call.user)]
        for job in jobs:
            counts[job.status] += 1
        ended = sorted((job for job in jobs if job.status != pb.Status.RUNNING), key=_changed, reverse=True)
        persisting, persisted, given_up = (
            self._shown(call.user, own)
            for own in (self._persisting()[:RECENT_MAX], _ended(history.recent), _ended(history.failures))
        )
        longest = [*(job for job in jobs if job.status == pb.Status.RUNNING), *persisting]
        failures = [job for job in ended if job.status == pb.Status.FAILED]
        summary = pb.JobServiceSummary(
            summaryPerStatus=[pb.StatusSummary(status=status, count=count) for status, count in counts.items()],
            recentActivities=sorted([*ended, *persisted], key=_changed, reverse=True)[:RECENT_MAX],
            recentFailures=sorted([*failures, *given_up], key=_changed, reverse=True)[:RECENT_MAX],
            longestRunning=sorted(longest, key=_changed)[:RECENT_MAX],
        )
        return pb.GetJobServiceSummaryPResponse(summary=summary)


def _ended(attempts: Iterable[Attempt]) -> list[pb.JobInfo]:
    return [
        _job(
            attempt.file_id,
            attempt.path,
            pb.Status.FAILED if attempt.error else pb.Status.COMPLETED,
            attempt.ended_ms,
            attempt.error,
        )
        for attempt in attempts
    ]


def _read(data: bytes) -> job_configs.JobConfig:
    try:
        return job_configs.read(data)
    except NotReadable as error:
        raise InvalidArgument(f"The job cannot be read: {error}.") from error


def _changed(job: pb.JobInfo) -> int:
    return job.lastUpdated


def _job(job_id: int, path: str, status: pb.Status, at_ms: int, error: str = "") -> pb.JobInfo:
    return pb.JobInfo(
        id=job_id,
        name=PERSIST,
        description=f"{PERSIST} {path}",
        type=pb.JobType.PLAN,
        status=status,
        lastUpdated=at_ms,
        affectedPaths=[path],
        errorMessage=error,
        errorType="",
    )
