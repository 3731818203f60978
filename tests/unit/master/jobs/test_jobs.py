"""Jobs of every kind on a whole master; the test plays the workers."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any
from unittest.mock import AsyncMock

import pytest

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import FailedPrecondition, InvalidArgument, NotFound
from pyalluxio.journal.entries import LOST, FeatureLevelEntry, JobEntry, JobProgressEntry, JobState, UpdateInodeEntry
from pyalluxio.master.jobs import jobs as jobs_module
from pyalluxio.master.jobs import walk
from pyalluxio.master.jobs.job import FailedFile, JobInfo, JobKind, JobRequest
from pyalluxio.master.jobs.job_numbers import id_of, next_number, number_of
from pyalluxio.master.jobs.on_master import persist_run, sync_run
from pyalluxio.master.jobs.scheduling.task_queue import Failure, Refusal
from pyalluxio.master.state.features import HIGHEST
from pyalluxio.master.state.tx import JOB_PROGRESS, JOBS, LOAD_JOBS
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.loading_workers import Workers, ended, report, stored_files, submit, workers
from tests.support.master.master_harness import OWNER, Disk, Harness, eventually, settle
from tests.support.waiting import until

__all__ = ["workers"]


def test_numbers_are_in_ids_and_rise() -> None:
    """Jobs are listed by number, and a load of an older master needs one, too."""
    first = next_number(1_700_000_000_000, 0)
    second = next_number(1_600_000_000_000, first)
    assert (number_of(id_of(first)), number_of(id_of(second))) == (first, first + 1)
    of_2_9 = "2a5ff6a1-94cd-4c3c-bd3b-3ccf62a1b9a3"
    assert number_of(of_2_9) == number_of(of_2_9) < first


async def test_a_load_is_a_job(workers: Workers) -> None:
    """Commands, pages and official clients see the same job."""
    async with Disk().master() as workers.cluster:
        cluster = workers.cluster
        await cluster.worker()
        await stored_files(cluster.disk, "a", 3)
        jobs = cluster.master.jobs
        number = await jobs.submit_job(OWNER, JobRequest(kind=JobKind.LOAD, path="/a"))
        info = await jobs.job_ended(OWNER, number, timeout_s=30)
        assert (info.state, info.file_count, info.done_bytes, info.total_bytes) == (JobState.SUCCEEDED, 3, 15, 15)
        assert (await report(cluster, "/a"))["mProcessedFileCount"] == 3
        assert [each.number for each in await jobs.jobs(OWNER)] == [number]
        assert info.done == ("/a/f000", "/a/f001", "/a/f002")
        assert (await jobs.job("eve", number)).done == (), "names in a folder that she may not list"
        assert not await jobs.cancel_job(OWNER, number)
        with pytest.raises(NotFound, match="Job 5 does not exist"):
            await jobs.job(OWNER, 5)


async def test_a_new_leader_continues_where_the_journal_is(workers: Workers, monkeypatch: pytest.MonkeyPatch) -> None:
    """Progress that goes backwards looks like lost work, and a large load that begins anew takes hours longer."""
    monkeypatch.setattr(jobs_module, "FRESH_S", 0)
    disk = Disk()
    disk.properties["alluxio.job.batch.size"] = "2"
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        await cluster.worker()
        files = await stored_files(disk, "a", 300)
        workers.refused[files[0]] = Refusal("it is gone", code=5)
        workers.pauses_after = 80
        number = await cluster.master.jobs.submit_job(OWNER, JobRequest(kind=JobKind.LOAD, path="/a"))
        await until(lambda: not workers.goes_on.is_set())
        await settle()
        before = await cluster.master.jobs.job(OWNER, number)
        assert before.file_count > 100
        assert before.failures == (FailedFile(files[0], "it is gone"),)
        cached = [info for info in await cluster.infos("/a") if info.path in workers.loaded[1:]]
    first = workers.loaded
    workers.calls.clear()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        jobs = cluster.master.jobs
        now = await jobs.job(OWNER, number)
        assert (now.file_count, now.done_bytes) >= (before.file_count, before.done_bytes)
        assert now.failures == before.failures
        assert now.began_ms == before.began_ms
        await cluster.worker("w2", [info.blockIds[0] for info in cached])
        await until(lambda: bool(workers.calls))
        assert not {path for _, paths in workers.calls for path in paths} & set(first[:64]), "they are settled"
        del workers.refused[files[0]]
        workers.goes_on.set()
        end = await jobs.job_ended(OWNER, number, timeout_s=30)
        assert (end.state, end.file_count, end.failed_file_count) == (JobState.SUCCEEDED, 300, 0)
        assert (end.done_bytes, end.total_bytes, end.total_file_count) == (1500, 1500, 300)
        assert files[0] in workers.loaded, "the last pass tries again what had failed"
    disk.check()


async def test_the_level_rises_while_a_load_runs(workers: Workers) -> None:
    """Its record has the form of 2.9 until then, and official masters must not meet another one."""
    disk = Disk()
    disk.feature_level = 0
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        await cluster.worker()
        await stored_files(disk, "a", 3)
        workers.goes_on.clear()
        jobs = cluster.master.jobs
        number = await jobs.submit_job(OWNER, JobRequest(kind=JobKind.LOAD, path="/a", verifies=True))
        with pytest.raises(FailedPrecondition, match="needs feature level 8, which some masters do not support yet"):
            await jobs.submit_job(OWNER, JobRequest(kind=JobKind.LOAD, path="/a/f000", name_pattern="x"))
        await until(lambda: bool(workers.calls))
        with disk.store.read() as tx:
            assert [entry.load_path for _, entry in tx.scan(LOAD_JOBS)] == ["/a"]
        await cluster.master.pipeline.submit(lambda batch: batch.emit(FeatureLevelEntry(8)))
        workers.goes_on.set()
        assert (await jobs.job_ended(OWNER, number, timeout_s=30)).state is JobState.SUCCEEDED
    async with disk.master() as workers.cluster:
        info = await workers.cluster.master.jobs.job(OWNER, number)
        assert (info.state, info.file_count, info.done_bytes) == (JobState.SUCCEEDED, 3, 15)
        with disk.store.read() as tx:
            assert list(tx.scan(LOAD_JOBS)) == []
    disk.check()


async def test_the_journal_forgets_old_jobs(workers: Workers) -> None:
    """Each takes up to 500 reasons of failures: a cluster that loads every hour would keep them for years."""
    disk = Disk()
    disk.feature_level = 0
    async with disk.master() as workers.cluster:
        await workers.cluster.worker()
        await stored_files(disk, "a", 1)
        await submit(workers.cluster, "/a")
        await ended(workers.cluster, "/a")
    disk.feature_level = HIGHEST
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        await cluster.worker()
        await submit(cluster, "/a")
        await ended(cluster, "/a")
        disk.clock.ms += 25 * 3600_000

        def is_empty() -> bool:
            with disk.store.read() as tx:
                return not any(any(tx.scan(table)) for table in (LOAD_JOBS, JOBS, JOB_PROGRESS))  # type: ignore[arg-type]

        assert not is_empty()
        assert await cluster.master.jobs.jobs(OWNER) == []
        await until(is_empty)
    disk.check()


async def test_jobs_of_a_clock_that_was_wrong_displace_no_others(
    workers: Workers, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each new job was forgotten as it ended, and its command said that there was no such job."""
    monkeypatch.setattr(jobs_module, "ENDED_MAX", 2)
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster, jobs = workers.cluster, workers.cluster.master.jobs
        await cluster.worker()
        await stored_files(disk, "a", 1)

        async def load() -> JobInfo:
            number = await jobs.submit_job(OWNER, JobRequest(kind=JobKind.LOAD, path="/a"))
            return await jobs.job_ended(OWNER, number, timeout_s=30)

        disk.clock.ms += 365 * 24 * 3600_000
        before = [await load() for _ in range(2)]
        disk.clock.ms -= 365 * 24 * 3600_000
        after = await load()
        assert after.state is JobState.SUCCEEDED
        assert after.number > before[-1].number


async def test_a_load_that_continues_is_not_forgotten(workers: Workers) -> None:
    """It ran on, but nobody could see or stop it, and the next leader did not know it."""
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster, jobs = workers.cluster, workers.cluster.master.jobs
        await cluster.worker()
        await stored_files(disk, "a", 3)
        workers.goes_on.clear()
        request = JobRequest(kind=JobKind.LOAD, path="/a")
        number = await jobs.submit_job(OWNER, request)
        assert await jobs.cancel_job(OWNER, number)
        cluster.journal.is_held = True
        continued = asyncio.create_task(jobs.submit_job(OWNER, request))
        await until(lambda: bool(cluster.journal.pending))
        disk.clock.ms += 25 * 3600_000
        assert jobs.latest(OWNER, JobKind.LOAD, "/a") is not None
        cluster.journal.release()
        assert await continued == number
        assert (await jobs.job(OWNER, number)).is_running
    disk.check()


async def test_a_huge_request_is_refused_before_the_journal() -> None:
    """The journal refuses it together with the changes of others in the same batch."""
    async with Disk().master() as cluster:
        hosts = tuple(f"host-{number:07}" for number in range(1_000_000))
        request = JobRequest(kind=JobKind.LOAD, path="/", hosts=hosts)
        refused, made = await asyncio.gather(
            cluster.master.jobs.submit_job(OWNER, request), cluster.mkdir("/a"), return_exceptions=True
        )
        assert isinstance(refused, InvalidArgument)
        assert "are allowed" in str(refused)
        assert not isinstance(made, Exception)


class _Failing:
    """A job of which 500 files fail at once; their names have the maximum length, in Chinese."""

    problem = waits_for = ""
    has_failed = True
    done_paths = ()

    def __init__(self, goes_on: asyncio.Event) -> None:
        self.goes_on = goes_on
        self.failures = [
            Failure(f"/{number:03}{'字' * 7_990}", "", Refusal("\udcff is gone", 5)) for number in range(500)
        ]

    async def check(self, user: str, request: JobRequest) -> None:
        """Allow it."""

    def begin(self, record: JobEntry, last: JobProgressEntry, failures: Sequence[Failure]) -> _Failing:
        return _Failing(self.goes_on)

    async def carry_out(self) -> None:
        await self.goes_on.wait()

    def change(self, request: JobRequest) -> None:
        """Have no options."""

    def progress(self) -> JobProgressEntry:
        return JobProgressEntry(0, 0, failed_file_count=500)

    def take_failures(self, *, is_over: bool) -> list[Failure]:
        taken, self.failures = self.failures, []
        return taken


async def test_a_job_runs_once_after_the_leadership_was_lost_and_regained(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its request was committed after all, and two runs of one move would work on the same files."""
    disk = Disk()
    running: list[_Counted] = []

    class _Counted(_Failing):
        def begin(self, record: JobEntry, last: JobProgressEntry, failures: Sequence[Failure]) -> _Failing:
            return _Counted(self.goes_on)

        async def carry_out(self) -> None:
            running.append(self)
            try:
                await super().carry_out()
            finally:
                running.remove(self)

    async with disk.master() as cluster:
        jobs, journal = cluster.master.jobs, cluster.journal
        assert await jobs.jobs(OWNER) == []
        monkeypatch.setattr(jobs, "_kinds", {JobKind.FREE: _Counted(asyncio.Event())})
        journal.is_held = True
        request = asyncio.create_task(jobs.submit_job(OWNER, JobRequest(kind=JobKind.FREE, path="/a")))
        await until(lambda: bool(journal.pending))
        journal.lose(survives=True)
        journal.is_held = False
        journal.lead()
        await request
        await until(lambda: bool(running))
        await settle()
        assert len(await jobs.jobs(OWNER)) == 1
        assert len(running) == 1


async def test_failures_with_long_names_fit_into_the_journal(monkeypatch: pytest.MonkeyPatch) -> None:
    """An entry that is too large was tried again for ever, and calls of others in the same entry failed with it."""
    monkeypatch.setattr(jobs_module, "FRESH_S", 0)
    disk = Disk()
    goes_on = asyncio.Event()
    async with disk.master() as cluster:
        jobs = cluster.master.jobs
        monkeypatch.setattr(jobs, "_kinds", {JobKind.FREE: _Failing(goes_on)})
        numbers = [await jobs.submit_job(OWNER, JobRequest(kind=JobKind.FREE, path=path)) for path in ("/a", "/b")]

        async def first_has_all() -> bool:
            return len((await jobs.job(OWNER, numbers[0])).failures) == 500

        await eventually(first_has_all, True)
        goes_on.set()
        for number in numbers:
            info = await jobs.job_ended(OWNER, number, timeout_s=10)
            assert (info.state, len({each.path for each in info.failures})) == (JobState.FAILED, 500)
            assert {each.reason for each in info.failures} == {"? is gone"}, "messages have UTF-8 only, too"
    async with disk.master() as cluster:
        for number in numbers:
            assert len((await cluster.master.jobs.job(OWNER, number)).failures) == 500
    disk.check()


async def test_the_user_chooses_files_workers_and_copies(workers: Workers) -> None:
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        for host in ("w1", "w2", "w3", "w4"):
            await cluster.worker(host)
        files = await stored_files(disk, "a", 30)
        jobs = cluster.master.jobs

        async def load(**options: Any) -> JobInfo:
            number = await jobs.submit_job(OWNER, JobRequest(kind=JobKind.LOAD, path="/a", **options))
            return await jobs.job_ended(OWNER, number, timeout_s=30)

        info = await load(metadata_only=True)
        assert (info.state, info.file_count, info.done_bytes) == (JobState.SUCCEEDED, 30, 0)
        assert workers.calls == []
        info = await load(name_pattern="f00[0-4]", hosts=("W1",))
        assert (info.file_count, workers.loaded) == (5, files[:5])
        assert {host for host, _ in workers.calls} == {"w1"}
        info = await load(copies=3, excluded_hosts=("w4",))
        assert (info.state, info.file_count, info.problem) == (JobState.SUCCEEDED, 30, "")
        workers_of = cluster.master.block_master.registry.blocks.workers_of
        counts = {len(workers_of(info.blockIds[0])) for info in await cluster.infos("/a")}
        assert counts == {3}
        assert "w4" not in {host for host, _ in workers.calls}
        with pytest.raises(InvalidArgument, match="must be at least 1: 0"):
            await load(copies=0)
        # What a running load selects cannot change: the files that it has passed would be left out.
        await stored_files(disk, "b", 3)
        workers.goes_on.clear()
        number = await jobs.submit_job(OWNER, JobRequest(kind=JobKind.LOAD, path="/b", name_pattern="f001"))
        with pytest.raises(FailedPrecondition, match=f"is already running with other options.*job cancel {number}"):
            await jobs.submit_job(OWNER, JobRequest(kind=JobKind.LOAD, path="/b"))
        assert await jobs.cancel_job(OWNER, number)
        assert await jobs.submit_job(OWNER, JobRequest(kind=JobKind.LOAD, path="/b")) > number


async def test_a_pattern_that_only_an_earlier_version_took_fails_its_job_alone(workers: Workers, monkeypatch) -> None:
    """The leader finds it in the journal, and could start no job at all."""
    async with Disk().master() as workers.cluster:
        await workers.cluster.worker()
        await stored_files(workers.cluster.disk, "a", 1)
        jobs = workers.cluster.master.jobs
        monkeypatch.setattr(jobs._kinds[JobKind.LOAD], "check", AsyncMock())
        number = await jobs.submit_job(OWNER, JobRequest(kind=JobKind.LOAD, path="/a", name_pattern="a{1001}"))
        info = await jobs.job_ended(OWNER, number, timeout_s=30)
        assert info.state is JobState.FAILED and "is not supported" in info.problem


async def test_every_worker_gets_a_copy(workers: Workers) -> None:
    """`distributedLoad --replication 25` ended after 20 copies, and said that the workers had lost them."""
    async with Disk().master() as workers.cluster:
        cluster = workers.cluster
        for number in range(25):
            await cluster.worker(f"w{number}")
        [path] = await stored_files(cluster.disk, "a", 1)
        jobs = cluster.master.jobs
        number = await jobs.submit_job(OWNER, JobRequest(kind=JobKind.LOAD, path="/a", copies=2**31 - 1))
        info = await jobs.job_ended(OWNER, number, timeout_s=30)
        assert info.state is JobState.FAILED
        assert info.problem.startswith("2147483647 copies were requested, but the workers can hold only 25.")
        [block_id] = (await cluster.status(path)).blockIds
        assert len(cluster.master.block_master.registry.blocks.workers_of(block_id)) == 25


async def test_a_storage_that_is_down_does_not_hold_a_load_for_hours(
    workers: Workers, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each folder was tried for 20 seconds: a tree of 1,000 took more than five hours to fail."""
    monkeypatch.setattr(walk, "LIST_RETRIES", RetryPolicy.counted(2, 0, 0))
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        await cluster.worker()
        for number in range(20):
            await stored_files(disk, f"a/{number:02}", 1)
        await cluster.infos("/a")
        disk.ufs.break_down("list")
        number = await cluster.master.jobs.submit_job(OWNER, JobRequest(kind=JobKind.LOAD, path="/a"))
        info = await cluster.master.jobs.job_ended(OWNER, number, timeout_s=30)
        assert info.state is JobState.FAILED
        assert info.problem.startswith("The last 5 directories could not be listed; the last error was: ")
        assert len(disk.ufs.asked("list")) < 30


# --- other kinds ---------------------------------------------------------------------------------------------------


async def test_a_folder_is_freed(workers: Workers) -> None:
    """One file that exists only in the cache must not keep the others there, and must not be lost."""
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        worker = await cluster.worker()
        await stored_files(disk, "a", 3)
        await submit(cluster, "/a")
        await ended(cluster, "/a")
        await cluster.cached_file("/a/new", [worker])
        jobs, registry = cluster.master.jobs, cluster.master.block_master.registry
        number = await jobs.submit_job(OWNER, JobRequest(kind=JobKind.FREE, path="/a"))
        info = await jobs.job_ended(OWNER, number, timeout_s=30)
        assert (info.state, info.file_count, info.done_bytes) == (JobState.FAILED, 3, 15)
        assert (info.total_file_count, info.total_bytes) == (4, 20)
        assert info.failures == (FailedFile("/a/new", "Cannot free file /a/new which is not persisted"),)
        assert info.done == ("/a/f000", "/a/f001", "/a/f002")
        assert len(registry.live(worker).to_remove) == 3
        with pytest.raises(NotFound, match="/none"):
            await jobs.submit_job(OWNER, JobRequest(kind=JobKind.FREE, path="/none"))
    disk.check()


async def test_a_recursive_sync_of_the_shell_survives_its_leader() -> None:
    """`fs loadMetadata -v2 -R` of a large bucket takes minutes."""
    disk = Disk()
    async with disk.master() as cluster:
        await stored_files(disk, "a", 3)
        going = disk.ufs.waiting["list"] = asyncio.Event()
        request = messages.SyncMetadataPRequest(path="/a", options={"loadDescendantType": "ALL"})
        number = (await cluster.call("sync_metadata_async", request)).taskGroupId
    going.set()
    async with disk.master() as cluster:
        await cluster.master.jobs.job_ended(OWNER, number, timeout_s=30)
        [task] = (await cluster.call("get_sync_progress", messages.GetSyncProgressPRequest(taskGroupId=number))).task
        assert (task.state, task.successOpCount) == (messages.SUCCEEDED, 4)
        assert len(await cluster.names("/a", load=messages.NEVER)) == 3


async def test_a_lost_file_cannot_be_persisted() -> None:
    """Its job would wait for a day, and the file would look as if it were on its way to the storage."""
    disk = Disk()
    async with disk.master() as cluster:
        lost = (await cluster.cached_file("/f", [await cluster.worker()])).fileId
    async with disk.master() as cluster:
        files = cluster.master.file_system
        await files.write(None, lambda context: context.emit(UpdateInodeEntry(id=lost, persistence_state=LOST)))
        number = await cluster.master.jobs.submit_job(OWNER, JobRequest(kind=JobKind.PERSIST, path="/"))
        info = await cluster.master.jobs.job_ended(OWNER, number, timeout_s=30)
        assert info.state == JobState.FAILED
        assert [(each.path, each.reason) for each in info.failures] == [("/f", persist_run.WHY_LOST)]


async def test_files_are_persisted_and_followed() -> None:
    """`fs persist` waits for each file by itself; a job does that for a folder, and survives a fail-over."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await cluster.worker()
        await cluster.heartbeat(worker)
        await cluster.mkdir("/a")
        ids = [(await cluster.cached_file(f"/a/{name}", [worker])).fileId for name in "xyz"]
        number = await cluster.master.jobs.submit_job(OWNER, JobRequest(kind=JobKind.PERSIST, path="/a"))
        await until(lambda: len(cluster.master.persistence) == 3)
        await store(cluster, worker, ids[:1])
        await eventually(lambda: file_count(cluster, number), 1)
    async with disk.master() as cluster:
        worker = await cluster.worker("w1", [(await cluster.status(f"/a/{name}")).blockIds[0] for name in "yz"])
        await cluster.heartbeat(worker)
        assert await file_count(cluster, number) == 1
        await store(cluster, worker, ids[1:])
        info = await cluster.master.jobs.job_ended(OWNER, number, timeout_s=30)
        assert (info.state, info.file_count, info.done_bytes) == (JobState.SUCCEEDED, 3, 15)
        assert (info.total_file_count, info.total_bytes) == (3, 15)
        assert (await cluster.status("/a/x")).persisted
    disk.check()


async def test_metadata_are_compared(monkeypatch: pytest.MonkeyPatch) -> None:
    """Other programs write to the storage; a storage that is away for a minute does not end the job."""
    monkeypatch.setattr(sync_run, "RETRIES", RetryPolicy.counted(1000, 10, 10))
    disk = Disk()
    async with disk.master() as cluster:
        await stored_files(disk, "a", 3)
        assert len(await cluster.infos("/a")) == 3
        await disk.ufs.put("/data/a/new", b"1")
        disk.ufs.break_down()
        jobs = cluster.master.jobs
        number = await jobs.submit_job(OWNER, JobRequest(kind=JobKind.SYNC, path="/a"))

        async def problem() -> bool:
            return "Trying again" in (await jobs.job(OWNER, number)).problem

        await eventually(problem, True)
        disk.ufs.failing = {}
        info = await jobs.job_ended(OWNER, number, timeout_s=30)
        assert (info.state, info.problem) == (JobState.SUCCEEDED, "")
        assert info.file_count >= 4
        assert (await cluster.status("/a/new", load=messages.NEVER)).length == 1


async def store(cluster: Harness, worker: int, file_ids: Sequence[int]) -> None:
    """Let a worker write files to the storage."""
    for file_id in file_ids:
        await cluster.ufs.put(cluster.temp_path(file_id), b"12345")
    await cluster.heartbeat(worker, file_ids)


async def file_count(cluster: Harness, number: int) -> int:
    return (await cluster.master.jobs.job(OWNER, number)).file_count
