"""The job service of 2.9 on the leading master: commands, jobs, and reports, which also have the files to persist."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest

from pyalluxio.errors import FailedPrecondition, InvalidArgument, NotFound
from pyalluxio.journal.entries import JobState
from pyalluxio.master.cluster.masters import MasterRow
from pyalluxio.master.jobs.job import FailedFile, JobInfo, JobKind, JobRequest
from pyalluxio.master.rpc.jobs.job_service import JobMasterClientService
from pyalluxio.master.rpc.meta_service import MasterStatus
from pyalluxio.wire.gen import job_master_pb2 as pb
from pyalluxio.wire.gen.own_jobs_pb2 import OwnJob
from pyalluxio.wire.java import job_configs
from pyalluxio.wire.java.job_configs import LoadCliConfig, MigrateCliConfig, NoopPlanConfig, PersistConfig
from tests.support.master.block_master_fakes import CALL
from tests.support.master.loading_workers import Workers, stop, stored_files, submit, workers
from tests.support.master.master_harness import Disk, Harness
from tests.support.master.persisting import ordered

__all__ = ["workers"]


class ListedJobs:
    """Answers for jobs as a test sets them, and records those that are submitted."""

    def __init__(self, *infos: JobInfo) -> None:
        self.infos = {info.number: info for info in infos}
        self.submitted: list[JobRequest] = []
        self.waits_s: list[float] = []

    async def submit_job(self, user: str, request: JobRequest, login: object = None) -> int:
        self.submitted.append(request)
        return len(self.submitted)

    async def cancel_job(self, user: str, number: int) -> bool:
        return (await self.job(user, number)).is_running

    async def job(self, user: str, number: int) -> JobInfo:
        if number not in self.infos:
            raise NotFound(f"Job {number} is not known.")
        return self.infos[number]

    async def jobs(self, user: str) -> Sequence[JobInfo]:
        return list(self.infos.values())

    async def job_ended(self, user: str, number: int, timeout_s: float) -> JobInfo:
        self.waits_s.append(timeout_s)
        return await self.job(user, number)


def service_of(cluster: Harness, jobs: ListedJobs | None = None) -> JobMasterClientService:
    master = cluster.master
    rows = [MasterRow("m1", 19998, "PRIMARY", "2.9.6", 5), MasterRow("m2", 19998, "STANDBY", "2.9.6")]
    status = MasterStatus("m1:19998", 19998, 19999, 5, "c", rows, [])
    return JobMasterClientService(
        master.persistence,
        jobs or master.jobs,
        lambda: status,
        master.block_master.registry.worker,
        may_know=lambda user, path: True,
    )


async def summary(service: JobMasterClientService) -> tuple[dict[str, int], Any]:
    answer = (await service.get_job_service_summary(pb.GetJobServiceSummaryPRequest(), CALL)).summary
    return {pb.Status.Name(each.status): each.count for each in answer.summaryPerStatus if each.count}, answer


async def test_a_file_is_waiting_then_running_then_completed() -> None:
    """An operator wants to know whether the storage keeps up before a worker is removed."""
    async with Disk().master() as cluster:
        service = service_of(cluster)
        worker, file_id = await ordered(cluster, "/f")
        await cluster.cached_file("/later", [worker], persist_wait_ms=60_000)
        counts, answer = await summary(service)
        assert counts == {"CREATED": 1, "RUNNING": 1}
        assert [(job.id, list(job.affectedPaths)) for job in answer.longestRunning] == [(file_id, ["/f"])]
        [health] = (await service.get_all_worker_health(pb.GetAllWorkerHealthPRequest(), CALL)).workerHealths
        assert (health.workerId, health.numActiveTasks) == (worker, 1)
        await cluster.heartbeat(worker, [file_id])
        counts, answer = await summary(service)
        assert counts == {"CREATED": 1, "COMPLETED": 1}
        assert [(job.status, list(job.affectedPaths)) for job in answer.recentActivities] == [
            (pb.Status.COMPLETED, ["/f"])
        ]
        masters = (await service.get_all_master_status(pb.GetAllMasterStatusPRequest(), CALL)).jobMasterStatus
        assert [(each.state, each.startTime) for each in masters] == [("PRIMARY", 5), ("STANDBY", 0)]


async def test_a_failure_is_reported_with_its_reason() -> None:
    """Files that cannot be stored are retried silently; this report has the reason."""
    disk = Disk()
    async with disk.master() as cluster:
        worker, file_id = await ordered(cluster, "/f")
        disk.ufs.break_down("rename_file")
        await cluster.heartbeat(worker, [file_id])
        counts, answer = await summary(service_of(cluster))
        assert counts == {"CREATED": 1}, "another attempt follows"
        [failure] = answer.recentFailures
        assert (failure.status, list(failure.affectedPaths)) == (pb.Status.FAILED, ["/f"])
        assert failure.errorMessage


async def test_loads_are_listed() -> None:
    """It is the only list of them: who has submitted one and forgot its path finds it here."""
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put("/data/f", b"12345")
        await submit(cluster, "/f")
        counts, answer = await summary(service_of(cluster))
        assert counts == {"RUNNING": 1}
        [running] = answer.longestRunning
        assert (running.name, list(running.affectedPaths)) == ("Load", ["/f"])
        assert running.errorMessage == "No worker is registered; the load waits for one."
        assert await stop(cluster, "/f")
        counts, answer = await summary(service_of(cluster))
        assert counts == {"CANCELED": 1}
        assert [job.id for job in answer.recentActivities] == [running.id]
        assert running.id > 0


async def test_a_load_from_an_official_client(workers: Workers) -> None:
    """Older shells have `distributedLoad`: they submit, wait for the end, and then ask what became of each file."""
    async with Disk().master() as workers.cluster:
        cluster = workers.cluster
        service = service_of(cluster)
        await cluster.worker()
        await stored_files(cluster.disk, "a", 3)
        sent = pb.SubmitRequest(cmdConfig=job_configs.write(LoadCliConfig(path="/a/", batch_size=5)))
        number = (await service.submit(sent, CALL)).jobControlId
        answer = await service.get_cmd_status(pb.GetCmdStatusRequest(jobControlId=number), CALL)
        assert (answer.cmdStatus, answer.facts.fileCount) == (pb.Status.COMPLETED, 3)
        asked = pb.GetCmdStatusDetailedRequest(jobControlId=number)
        block = (await service.get_cmd_status_detailed(asked, CALL)).cmdStatusBlock
        assert (block.jobControlId, block.operationType) == (number, pb.OperationType.DIST_LOAD)
        [part] = block.jobStatusBlock
        assert (part.jobId, part.filePath, part.filePathFailed) == (number, "/a/f000,/a/f001,/a/f002", "")
        job = (await service.get_job_status_detailed(pb.GetJobStatusDetailedPRequest(jobId=number), CALL)).jobInfo
        assert (job.id, job.name, job.status, job.description) == (number, "Load", pb.Status.COMPLETED, "Load /a")
        assert list((await service.list_all(pb.ListAllPRequest(), CALL)).jobInfos) == [job]  # no file failed
        await service.cancel(pb.CancelPRequest(jobId=number), CALL)  # it has ended, which is not an error


async def test_files_being_persisted_are_jobs() -> None:
    """The ids that the report shows lead to the same jobs in `job stat`; cancelling one would lose data."""
    async with Disk().master() as cluster:
        service = service_of(cluster)
        worker, file_id = await ordered(cluster, "/f")
        found = (await service.get_job_status(pb.GetJobStatusPRequest(jobId=file_id), CALL)).jobInfo
        assert (found.name, found.status) == ("Persist", pb.Status.RUNNING)
        with pytest.raises(FailedPrecondition, match="/f is being written"):
            await service.cancel(pb.CancelPRequest(jobId=file_id), CALL)
        await cluster.heartbeat(worker, [file_id])
        found = (await service.get_job_status(pb.GetJobStatusPRequest(jobId=file_id), CALL)).jobInfo
        assert found.status == pb.Status.COMPLETED
        for call in (service.get_job_status, service.get_job_status_detailed, service.cancel):
            with pytest.raises(NotFound):
                await call(pb.GetJobStatusPRequest(jobId=5), CALL)  # type: ignore[arg-type]


COPY = JobRequest(kind=JobKind.COPY, path="/a", destination="/b", overwrites=True)


async def test_arguments_of_all_kinds() -> None:
    async with Disk().master() as cluster:
        jobs = ListedJobs()
        service = service_of(cluster, jobs)
        for config, wanted in (
            (MigrateCliConfig(source="/a", destination="/b/", overwrites=True, write_type="THROUGH"), COPY),
            (
                LoadCliConfig(path="/a", replication=2, hosts=frozenset(("W2", "W1"))),
                JobRequest(kind=JobKind.LOAD, path="/a", copies=2, hosts=("W1", "W2")),
            ),
            (
                PersistConfig(path="/a", mount_id=1, ufs_path="/ufs/a"),
                JobRequest(kind=JobKind.PERSIST, path="/a"),
            ),
        ):
            data = job_configs.write(config)
            await service.submit(pb.SubmitRequest(cmdConfig=data), CALL)
            await service.run(pb.RunPRequest(jobConfig=data), CALL)
            assert jobs.submitted[-2:] == [wanted, wanted]
        own = OwnJob(kind="move", path="/a", destination="/b", bandwidth=5, namePattern=".*", copies=3)
        await service.submit(pb.SubmitRequest(job=own), CALL)
        assert jobs.submitted[-1] == JobRequest(
            kind=JobKind.MOVE, path="/a", destination="/b", bandwidth=5, name_pattern=".*", copies=3
        )
        submitted = len(jobs.submitted)
        for refused, why in (
            (pb.SubmitRequest(cmdConfig=b"rm"), "cannot be read"),
            (pb.SubmitRequest(cmdConfig=job_configs.write(NoopPlanConfig())), "NoopPlanConfig"),
            (pb.SubmitRequest(job=OwnJob(kind="delete", path="/a")), "delete.*load, copy"),
        ):
            with pytest.raises(InvalidArgument, match=why):
                await service.submit(refused, CALL)
        assert len(jobs.submitted) == submitted


async def test_every_failed_file_is_named() -> None:
    """The official job master counts some failures as copied; its shells split names at commas."""
    failures = (FailedFile("/a/x,y", "disk full"), FailedFile("/a/z", "no such file"))
    partly = JobInfo(
        number=7,
        request=COPY,
        user="",
        state=JobState.FAILED,
        file_count=3,
        failed_file_count=5,
        done=("/a/1", "/a/2"),
        failures=failures,
    )
    wholly = JobInfo(number=8, request=COPY, user="", state=JobState.FAILED, problem="/a does not exist.")
    unnamed = JobInfo(number=9, request=COPY, user="", state=JobState.SUCCEEDED, file_count=3)
    async with Disk().master() as cluster:
        jobs = ListedJobs(partly, wholly, unnamed)
        service = service_of(cluster, jobs)

        async def command(number: int) -> pb.CmdStatusBlock:
            asked = pb.GetCmdStatusDetailedRequest(jobControlId=number)
            return (await service.get_cmd_status_detailed(asked, CALL)).cmdStatusBlock

        block = await command(7)
        [part] = block.jobStatusBlock
        assert part.filePath.split(",") == ["/a/1", "/a/2", "/a (further files: 1)"]
        assert part.filePathFailed.split(",") == ["/a/x%2Cy", "/a/z", "/a (further files: 3)"]
        assert [(each.path, each.reason) for each in block.facts.failures] == [
            ("/a/x,y", "disk full"),
            ("/a/z", "no such file"),
        ]
        assert [part.filePathFailed for part in (await command(8)).jobStatusBlock] == ["/a"]
        assert [part.filePath for part in (await command(9)).jobStatusBlock] == ["/a (files: 3)"]
        listed = await service.list_all(pb.ListAllPRequest(options=pb.ListAllPOptions(name="Migrate")), CALL)
        assert not any(job.facts.failures for job in listed.jobInfos), "too much for one reply"
        assert [job.errorMessage for job in listed.jobInfos] == [
            "Files that failed: 5; /a/x,y: disk full",
            "/a does not exist.",
            "",
        ]
        ids = pb.ListAllPOptions(status=[pb.Status.RUNNING], jobIdOnly=True)
        assert not (await service.list_all(pb.ListAllPRequest(options=ids), CALL)).jobIds


async def test_the_state_of_a_command_is_held_back() -> None:
    """Official shells ask again after 5 ms; a progress bar sets its own time."""
    async with Disk().master() as cluster:
        jobs = ListedJobs(JobInfo(number=7, request=COPY, user="", state=JobState.CREATED))
        service = service_of(cluster, jobs)
        for options in (None, pb.GetCmdStatusOptions(waitMs=500), pb.GetCmdStatusOptions(waitMs=10**9)):
            asked = pb.GetCmdStatusRequest(jobControlId=7, options=options)
            assert (await service.get_cmd_status(asked, CALL)).cmdStatus == pb.Status.RUNNING
        assert jobs.waits_s == [2.0, 0.5, 5.0]
