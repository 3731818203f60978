"""The jobs that an official master orders of this one while it leads."""

from __future__ import annotations

import asyncio

import pytest

from pyalluxio.errors import InvalidArgument, NotFound, ResourceExhausted, Unavailable
from pyalluxio.master.jobs.official_jobs import AT_ONCE, OfficialJobs
from pyalluxio.master.rpc.jobs.official_job_service import OfficialJobService
from pyalluxio.wire.gen import job_master_pb2 as pb
from pyalluxio.wire.java import job_configs
from pyalluxio.wire.java.job_configs import JobConfig, PersistConfig, SetReplicaConfig
from tests.support.master.block_master_fakes import CALL
from tests.support.waiting import until


class Work:
    """Does nothing until it may go on; a path `/bad` fails."""

    def __init__(self) -> None:
        self.began: list[JobConfig] = []
        self.goes_on = asyncio.Event()

    async def carry_out(self, config: JobConfig, ordered_ms: int) -> None:
        self.began.append(config)
        await self.goes_on.wait()
        if config == persist("/bad"):
            raise Unavailable("No worker answers.")


def persist(path: str) -> PersistConfig:
    return PersistConfig(path=path, ufs_path=f"/ufs{path}", mount_id=1)


async def test_an_official_master_orders_and_asks() -> None:
    work = Work()
    jobs = OfficialJobs(work.carry_out, lambda: 1_000)
    users: list[str] = []
    service = OfficialJobService(jobs, users.append)

    def run(config: JobConfig) -> int:
        return service.run(pb.RunPRequest(jobConfig=job_configs.write(config)), CALL).jobId

    def status(number: int) -> pb.JobInfo:
        return service.get_job_status(pb.GetJobStatusPRequest(jobId=number), CALL).jobInfo

    good, bad, copy = (
        run(persist("/good")),
        run(persist("/bad")),
        run(SetReplicaConfig(path="/c", block_id=1, replicas=2)),
    )
    gone = run(persist("/gone"))
    service.cancel(pb.CancelPRequest(jobId=gone), CALL)  # before it began
    assert (status(good).status, status(gone).status) == (pb.Status.RUNNING, pb.Status.CANCELED)
    options = pb.ListAllPOptions(status=[pb.Status.RUNNING, pb.Status.CREATED], jobIdOnly=True, name="Replicate")
    assert list(service.list_all(pb.ListAllPRequest(options=options), CALL).jobIds) == [copy]
    work.goes_on.set()
    await until(lambda: status(copy).status == pb.Status.COMPLETED)
    assert (status(good).status, status(bad).status) == (pb.Status.COMPLETED, pb.Status.FAILED)
    assert (status(bad).errorMessage, persist("/gone") in work.began) == ("No worker answers.", False)
    summary = service.get_job_service_summary(pb.GetJobServiceSummaryPRequest(), CALL).summary
    assert [each.count for each in summary.summaryPerStatus] == [0, 1, 1, 0, 2]
    assert [job.errorMessage for job in summary.recentFailures] == ["No worker answers."]
    service.cancel(pb.CancelPRequest(jobId=good), CALL)
    assert status(good).status == pb.Status.COMPLETED
    with pytest.raises(NotFound):
        status(5)
    with pytest.raises(InvalidArgument):
        service.run(pb.RunPRequest(jobConfig=b"rm"), CALL)
    assert len(users) == 7, "others could write to the under storage as this process"
    await jobs.close()


async def test_jobs_are_bounded() -> None:
    """An official master that has a million files to persist must not fill the memory of this one."""
    work = Work()
    jobs = OfficialJobs(work.carry_out, lambda: 1_000, capacity=AT_ONCE + 2)
    numbers = [jobs.run(persist(f"/{number}")) for number in range(AT_ONCE + 2)]
    await until(lambda: len(work.began) == AT_ONCE)
    with pytest.raises(ResourceExhausted):
        jobs.run(persist("/more"))
    jobs.cancel(numbers[3])
    jobs.run(persist("/more"))
    assert len(jobs) == AT_ONCE + 2
    with pytest.raises(NotFound):
        jobs.job(numbers[3])
    await jobs.close()
