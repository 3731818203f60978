"""`JobMasterClientService` for an official master that leads: what it needs to persist files and to keep copies."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from pyalluxio.errors import FailedPrecondition, InvalidArgument
from pyalluxio.journal.entries import JobState
from pyalluxio.master.jobs.official_jobs import OfficialJob, OfficialJobs
from pyalluxio.master.persist.persistence import RECENT_MAX
from pyalluxio.master.rpc.jobs.job_messages import STATUS
from pyalluxio.wire.gen import job_master_pb2 as pb
from pyalluxio.wire.java import job_configs
from pyalluxio.wire.java.java_stream import NotReadable
from pyalluxio.wire.server.handlers import Call

ENDED = frozenset(JobState) - {JobState.CREATED}
# The order in which the official report has them.
STATUSES = (pb.Status.CREATED, pb.Status.CANCELED, pb.Status.FAILED, pb.Status.RUNNING, pb.Status.COMPLETED)


class OfficialJobService:
    """Run, Cancel, the questions for a state, and the lists; users cannot submit commands."""

    def __init__(self, jobs: OfficialJobs, check_superuser: Callable[[str], None]) -> None:
        """check_superuser   raises AccessDenied for other users: jobs write to any path as this process's user"""
        self._jobs = jobs
        self._check_superuser = check_superuser

    def submit(self, request: pb.SubmitRequest, call: Call) -> pb.SubmitResponse:
        raise FailedPrecondition(
            "While an official master leads, this one only persists files and copies blocks for it. Submit this when "
            "one of this program's masters leads."
        )

    def run(self, request: pb.RunPRequest, call: Call) -> pb.RunPResponse:
        self._check_superuser(call.user)
        try:
            config = job_configs.read(request.jobConfig)
        except NotReadable as error:
            raise InvalidArgument(f"The job cannot be read: {error}.") from error
        return pb.RunPResponse(jobId=self._jobs.run(config))

    def cancel(self, request: pb.CancelPRequest, call: Call) -> pb.CancelPResponse:
        self._check_superuser(call.user)
        self._jobs.cancel(request.jobId)
        return pb.CancelPResponse()

    def get_job_status(self, request: pb.GetJobStatusPRequest, call: Call) -> pb.GetJobStatusPResponse:
        return pb.GetJobStatusPResponse(jobInfo=_plan(self._jobs.job(request.jobId)))

    def get_job_status_detailed(
        self, request: pb.GetJobStatusDetailedPRequest, call: Call
    ) -> pb.GetJobStatusDetailedPResponse:
        return pb.GetJobStatusDetailedPResponse(jobInfo=_plan(self._jobs.job(request.jobId)))

    def list_all(self, request: pb.ListAllPRequest, call: Call) -> pb.ListAllPResponse:
        """Return the known jobs, the oldest first; the leader asks which copies are being made."""
        options = request.options
        found = [
            job
            for job in self._jobs.jobs()
            if (not options.status or STATUS[job.state] in options.status) and options.name in ("", job.config.name)
        ]
        if options.jobIdOnly:
            return pb.ListAllPResponse(jobIds=[job.number for job in found])
        return pb.ListAllPResponse(jobInfos=map(_plan, found))

    def get_job_service_summary(
        self, request: pb.GetJobServiceSummaryPRequest, call: Call
    ) -> pb.GetJobServiceSummaryPResponse:
        """Return how many jobs run and ended, the latest ones, and the latest failures with their reasons."""
        jobs = sorted(self._jobs.jobs(), key=lambda job: job.changed_ms, reverse=True)
        counts = Counter(STATUS[job.state] for job in jobs)
        running, failed, ended = (
            [_plan(job) for job in jobs if job.state in states]
            for states in ({JobState.CREATED}, {JobState.FAILED}, ENDED)
        )
        summary = pb.JobServiceSummary(
            summaryPerStatus=[pb.StatusSummary(status=status, count=counts[status]) for status in STATUSES],
            recentActivities=ended[:RECENT_MAX],
            recentFailures=failed[:RECENT_MAX],
            longestRunning=running[::-1][:RECENT_MAX],
        )
        return pb.GetJobServiceSummaryPResponse(summary=summary)

    def get_all_worker_health(
        self, request: pb.GetAllWorkerHealthPRequest, call: Call
    ) -> pb.GetAllWorkerHealthPResponse:
        """Return an empty list: this master does the work."""
        return pb.GetAllWorkerHealthPResponse()

    def get_all_master_status(
        self, request: pb.GetAllMasterStatusPRequest, call: Call
    ) -> pb.GetAllMasterStatusPResponse:
        """Return an empty list: every standby answers only for itself."""
        return pb.GetAllMasterStatusPResponse()


def _plan(job: OfficialJob) -> pb.JobInfo:
    path = getattr(job.config, "path", None)
    return pb.JobInfo(
        id=job.number,
        name=job.config.name,
        type=pb.JobType.PLAN,
        status=STATUS[job.state],
        lastUpdated=job.changed_ms,
        description=" ".join(filter(None, (job.config.name, path))),
        affectedPaths=[path] if path else [],
        errorMessage=job.problem,
        errorType="",
    )
