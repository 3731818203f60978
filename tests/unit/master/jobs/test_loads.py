"""Loads into the cache on a whole master; the test plays the workers."""

from __future__ import annotations

import asyncio
import gc

import pytest

from pyalluxio.errors import AccessDenied, AlluxioError, InvalidArgument, NotFound
from pyalluxio.journal import codec
from pyalluxio.journal.entries import JobEntry, JobState, LoadJobEntry
from pyalluxio.journal.node import EntryKind
from pyalluxio.master.jobs.job_numbers import number_of
from pyalluxio.master.jobs.load.load_job import LoadJob
from pyalluxio.master.jobs.scheduling import task_queue
from pyalluxio.master.jobs.scheduling.task_queue import Refusal
from pyalluxio.master.state.tx import JOBS
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.loading_workers import Workers, ended, report, stop, stored_files, submit, workers
from tests.support.master.master_harness import Disk, settle
from tests.support.waiting import until

__all__ = ["workers"]


def journaled(disk: Disk) -> list[JobState]:
    """Return the states of loads in the order in which they were written."""
    return [
        entry.state
        for logged in disk.log
        if logged.kind is EntryKind.DATA
        for _, entry in codec.decode_batch(logged.data)
        if isinstance(entry, LoadJobEntry | JobEntry)
    ]


async def test_a_folder_that_only_the_storage_has_is_spread_over_the_workers(workers: Workers) -> None:
    """The official scheduler fails on a path that no one has listed, and says so only when asked."""
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        for host in ("w1", "w2", "w3"):
            await cluster.worker(host)
        expected = await stored_files(disk, "a", 100)
        job_id = await submit(cluster, "/a")
        assert len(job_id) == 36
        found = await ended(cluster, "/a")
        assert workers.loaded == expected
        assert {host for host, _ in workers.calls} == {"w1", "w2", "w3"}
        assert (found["mProcessedFileCount"], found["mLoadedByteCount"]) == (100, 500)
        assert journaled(disk) == [JobState.CREATED, JobState.SUCCEEDED]
        # Everything is cached: a second load finds nothing to do.
        assert await submit(cluster, "/a") not in ("", job_id)
        found = await ended(cluster, "/a")
        assert (found["mProcessedFileCount"], found["cachedByteCount"], found["mLoadedByteCount"]) == (100, 500, 0)
        assert workers.loaded == expected
    disk.check()


async def test_a_file_that_cannot_be_loaded_is_named_and_fails_the_load(workers: Workers) -> None:
    """The official scheduler reports SUCCEEDED even if every block failed."""
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        await cluster.worker()
        await stored_files(disk, "a", 3)
        workers.refused["/a/f001"] = Refusal("/data/a/f001 (No such file or directory)", code=5)
        await submit(cluster, "/a")
        found = await ended(cluster, "/a", "FAILED")
        assert found["failures"] == [{"path": "/a/f001", "reason": "/data/a/f001 (No such file or directory)"}]
        text = await report(cluster, "/a", form=messages.TEXT)
        uri = f"mem://{disk.bucket}/data/a/f001"
        assert text == (
            "\tSettings:\tbandwidth: unlimited\tverify: false\n"
            "\tJob State: FAILED\n"
            "\tFiles Processed: 3\n"
            "\tBytes Loaded: 10B out of 15B\n"
            "\tBlock load failure rate: 33.33%\n"
            "\tFiles Failed: 1\n"
            f"\t\t{uri}: Status code: 5, message: /data/a/f001 (No such file or directory)\n"
        )
        # Others see how many files failed, but not their names.
        assert (await report(cluster, "/a", "eve"))["mFailedFileCount"] == 1
        assert (await report(cluster, "/a", "eve"))["failures"] == []
        assert journaled(disk) == [JobState.CREATED, JobState.FAILED]


async def test_the_share_of_a_dead_worker_is_repeated_by_others(workers: Workers) -> None:
    """Blocks that it had loaded are gone with it, long before the master counts it as lost."""
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        for host in ("w1", "w2"):
            await cluster.worker(host)
        files = await stored_files(disk, "a", 300)
        workers.pauses_after = 6
        await submit(cluster, "/a")
        await until(lambda: len(workers.calls) > 6)
        assert {host for host, _ in workers.calls} == {"w1", "w2"}
        workers.down.add("w1")
        workers.goes_on.set()
        found = await ended(cluster, "/a")
        of_w2 = {path for host, paths in workers.calls if host == "w2" for path in paths}
        assert of_w2 == set(files)
        assert found["mProcessedFileCount"] == 300


async def test_a_new_leader_continues_and_skips_what_is_cached(workers: Workers) -> None:
    """Official masters run every load of the journal again, and load what was freed since."""
    disk = Disk()
    async with disk.master() as workers.cluster:
        await workers.cluster.worker()
        await stored_files(disk, "done", 3)
        await submit(workers.cluster, "/done")
        await ended(workers.cluster, "/done")
        await stored_files(disk, "stopped", 3)
        await stored_files(disk, "half", 200)
        workers.goes_on.clear()
        await submit(workers.cluster, "/stopped")
        assert await stop(workers.cluster, "/stopped")
        job_id = await submit(workers.cluster, "/half", bandwidth=1 << 40)
        await until(lambda: any("/half" in path for path in workers.loaded))
        half = await workers.cluster.infos("/half")
    workers.calls.clear()
    workers.goes_on.set()
    disk.properties["alluxio.master.worker.connect.wait.time"] = "5sec"
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        await cluster.worker("w2", [info.blockIds[0] for info in half[:150]])
        await settle()
        assert not workers.calls, "other workers may report their blocks"
        disk.clock.ms += 5_000
        found = await ended(cluster, "/half")
        assert workers.loaded == [info.path for info in half[150:]]
        assert (found["mProcessedFileCount"], found["cachedByteCount"], found["mLoadedByteCount"]) == (200, 750, 250)
        assert found["mBandwidth"] == 1 << 40
        assert (await report(cluster, "/done"))["mJobState"] == "SUCCEEDED"
        assert (await report(cluster, "/stopped"))["mJobState"] == "STOPPED"
        with disk.store.read() as tx:
            entry = tx.get(JOBS, number_of(job_id))
        assert entry is not None
        assert entry.state is JobState.SUCCEEDED
    disk.check()


async def test_a_client_that_gives_up_changes_no_load_by_halves(workers: Workers) -> None:
    """Its call ends while the journal has the change: this leader and the next one have to do the same."""
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        await cluster.worker()
        files = await stored_files(disk, "a", 2)
        journal = cluster.journal
        journal.is_held = True
        call = asyncio.create_task(submit(cluster, "/a"))

        def begins() -> bool:
            if not journal.pending:
                return False
            if any(isinstance(entry, JobEntry) for _, entry in codec.decode_batch(journal.pending[0][0])):
                return True
            journal.commit_one()  # the metadata of the path
            return False

        await until(begins)
        call.cancel()
        await asyncio.wait([call])
        journal.release()
        assert journaled(disk) == [JobState.CREATED]
        await until(lambda: workers.loaded == files)
        await ended(cluster, "/a")


async def test_stopping_changing_and_going_on(workers: Workers) -> None:
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        await cluster.worker()
        await stored_files(disk, "a", 100)
        workers.goes_on.clear()
        assert not await stop(cluster, "/a")
        await submit(cluster, "/a", "ann")
        await until(lambda: bool(workers.calls))
        with pytest.raises(AccessDenied, match="eve may not change the load of /a, which ann started"):
            await stop(cluster, "/a", "eve")
        assert await submit(cluster, "/a", "ann", bandwidth=1 << 40, verify=True) == "", "it runs already"
        found = await report(cluster, "/a")
        assert (found["mJobState"], found["mBandwidth"], found["mVerificationEnabled"]) == ("RUNNING", 1 << 40, True)
        assert await stop(cluster, "/a", "ann")
        assert not await stop(cluster, "/a", "ann")
        assert (await report(cluster, "/a"))["mJobState"] == "STOPPED"
        workers.goes_on.set()
        assert await submit(cluster, "/a", "ann") == ""
        await ended(cluster, "/a")
        assert journaled(disk) == [
            JobState.CREATED,
            JobState.CREATED,
            JobState.STOPPED,
            JobState.CREATED,
            JobState.SUCCEEDED,
        ]


async def test_a_stopped_load_keeps_nothing_of_its_work(workers: Workers) -> None:
    """A leader remembers a hundred ended jobs."""

    def count_of_works() -> int:
        gc.collect()
        return sum(type(each) is LoadJob for each in gc.get_objects())

    disk = Disk()
    async with disk.master() as workers.cluster:
        await workers.cluster.worker()
        await stored_files(disk, "a", 100)
        workers.goes_on.clear()
        await submit(workers.cluster, "/a")
        await until(lambda: bool(workers.calls))
        before = count_of_works()
        assert await stop(workers.cluster, "/a")
        await until(lambda: count_of_works() < before, what="the end of the work")


async def test_a_load_of_which_nothing_works_ends_before_the_last_file(
    workers: Workers, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It would be shown as running for ever otherwise, and `fs load` would wait for it."""
    monkeypatch.setattr(task_queue, "PIECES_MAX", 20)
    monkeypatch.setattr(task_queue, "FAILED_IN_ROW_MAX", 10)
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        await cluster.worker()
        for path in await stored_files(disk, "a", 200):
            workers.refused[path] = Refusal("access denied", code=7)
        await submit(cluster, "/a")
        found = await ended(cluster, "/a", "FAILED")
        assert "The last 10 blocks could not be loaded" in found["mFailureReason"]["message"]


async def test_a_load_ends_when_its_last_block_is_lost_with_a_worker(
    workers: Workers, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No call returns then that could let the load go on."""
    monkeypatch.setattr(task_queue, "LOST_MAX", 1)
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        worker_id = await cluster.worker()
        await stored_files(disk, "a", 1)
        workers.goes_on.clear()
        await submit(cluster, "/a")
        await until(lambda: bool(workers.calls))
        registry = cluster.master.block_master.registry
        registry.leave(registry.live(worker_id))
        await ended(cluster, "/a", "FAILED")


async def test_a_stopped_load_does_not_keep_others_from_loading_the_path(workers: Workers) -> None:
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        await cluster.worker()
        files = await stored_files(disk, "a", 5)
        workers.goes_on.clear()
        job_id = await submit(cluster, "/a", "ann")
        assert await stop(cluster, "/a", "ann")
        workers.goes_on.set()
        workers.calls.clear()
        assert await submit(cluster, "/a", "eve") not in ("", job_id)
        await ended(cluster, "/a")
        assert workers.loaded == files


async def test_what_cannot_be_loaded_is_refused_at_once(workers: Workers) -> None:
    """A mistake in a path has to be seen when it is made, not in a report that nobody asks for."""
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        with pytest.raises(NotFound, match='"/none" does not exist'):
            await submit(cluster, "/none")
        with pytest.raises(InvalidArgument, match="must be above 0 bytes a second: 0"):
            await submit(cluster, "/", bandwidth=0)
        with pytest.raises(InvalidArgument, match="cannot be read: it is not a serialised Java object"):
            await cluster.call("submit_job", messages.SubmitJobPRequest(request_body=b"copy /a"))
        with pytest.raises(NotFound, match="Load for path '/none' cannot be found"):
            await report(cluster, "/none")
        await cluster.mkdir("/secret", mode=0o700)
        with pytest.raises(AlluxioError, match="ermission"):
            await submit(cluster, "/secret", "eve")


async def test_a_load_waits_for_workers(workers: Workers) -> None:
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        files = await stored_files(disk, "a", 2)
        await submit(cluster, "/a")
        text = await report(cluster, "/a", form=messages.TEXT)
        assert "\tJob State: RUNNING (No worker is registered; the load waits for one.)\n" in text
        await cluster.worker()
        await ended(cluster, "/a")
        assert workers.loaded == files


async def test_a_mistake_of_the_program_costs_no_load(
    workers: Workers, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """A load whose task has silently ended would be shown as running for ever."""
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        await cluster.worker()
        files = await stored_files(disk, "a", 5)
        with monkeypatch.context() as broken:
            broken.setattr(LoadJob, "begin_next_pass", None)
            await submit(cluster, "/a")
            await until(lambda: "The background task jobs failed" in caplog.text)
        # What follows after a pause.
        again = asyncio.create_task(cluster.master.jobs.run())
        await ended(cluster, "/a")
        again.cancel()
        assert workers.loaded == files


async def test_a_verifying_load_has_every_replica_scrubbed(workers: Workers) -> None:
    """Damaged files are named once, persisted or not, and a worker that is down does not hold up the others."""
    disk = Disk()
    async with disk.master() as workers.cluster:
        cluster = workers.cluster
        first = await cluster.worker("w1")
        stored = await stored_files(disk, "a", 2)
        await submit(cluster, "/a")
        assert "verifiedByteCount" not in await ended(cluster, "/a")
        assert not workers.verified
        others = [await cluster.worker(host) for host in ("w2", "w3")]
        workers.down.add("w3")
        await cluster.cached_file("/a/only", [first, *others])
        mended, lost, only = [(await cluster.status(path)).blockIds[0] for path in (*stored, "/a/only")]
        workers.damaged = {mended: True, lost: False, only: False}
        await submit(cluster, "/a", verify=True)
        found = await ended(cluster, "/a", "FAILED")
        assert sorted(workers.verified) == sorted([("w1", mended), ("w1", lost), ("w1", only), ("w2", only)])
        assert sorted(failure["path"] for failure in found["failures"]) == sorted([stored[1], "/a/only"])
        assert (found["mProcessedFileCount"], found["verifiedByteCount"], found["mendedBlockCount"]) == (3, 1, 1)
        assert "The blocks on w3:" in found["mFailureReason"]["message"]
