"""Copies and moves on a whole master; the test plays the workers."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

import pytest

from pyalluxio.errors import InvalidPath, NotLeader
from pyalluxio.journal.entries import JobState
from pyalluxio.master.jobs import jobs as jobs_module
from pyalluxio.master.jobs import walk
from pyalluxio.master.jobs.copy import copy_run
from pyalluxio.master.jobs.copy.copy_calls import CopyCalls
from pyalluxio.master.jobs.copy.copy_run import CopyRun
from pyalluxio.master.jobs.copy.file_job import File, FileJob
from pyalluxio.master.jobs.job import JobInfo, JobKind, JobRequest
from pyalluxio.master.jobs.jobs import Jobs
from pyalluxio.master.jobs.scheduling.task_queue import Refusal
from pyalluxio.master.ops.delete import DeleteRequest
from pyalluxio.ufs import registry
from tests.support.master.master_harness import OWNER, Disk, Harness, eventually
from tests.support.waiting import until_answered


class Workers:
    """Says that everything was copied; `before` is awaited once, before the answer after so many files."""

    def __init__(self) -> None:
        self.files: list[File] = []
        self.before: Callable[[], Awaitable[object]] | None = None
        self.after_files = 0

    async def copy(self, address: str, job: FileJob, files: Sequence[File]) -> dict[int, Refusal]:
        if self.before is not None and len(self.files) >= self.after_files:
            before, self.before = self.before, None
            await before()
        self.files += files
        return {}


@pytest.fixture
def workers(monkeypatch: pytest.MonkeyPatch) -> Workers:
    """Take the place of the connections to workers."""
    found = Workers()
    monkeypatch.setattr(CopyCalls, "copy", lambda _, *arguments: found.copy(*arguments))
    return found


async def submit(cluster: Harness, kind: JobKind, path: str, destination: str) -> int:
    request = JobRequest(kind=kind, path=path, destination=destination, overwrites=True, skips_the_count=True)
    return await cluster.master.jobs.submit_job(OWNER, request)


async def carried_out(cluster: Harness, kind: JobKind, path: str, destination: str) -> JobInfo:
    return await cluster.master.jobs.job_ended(OWNER, await submit(cluster, kind, path, destination), timeout_s=30)


async def empty_files(cluster: Harness, folder: str, count: int) -> None:
    for number in range(count):
        await cluster.create(f"{folder}/f{number:03}")
        await cluster.complete(f"{folder}/f{number:03}")


def before_rename(monkeypatch: pytest.MonkeyPatch, happens: Callable[[], Awaitable[object]]) -> None:
    """Let something happen once, after a move has looked at its target, and before it renames the source."""
    rename = copy_run.rename

    async def later(*arguments: Any) -> None:
        monkeypatch.setattr(copy_run, "rename", rename)
        await happens()
        await rename(*arguments)

    monkeypatch.setattr(copy_run, "rename", later)


# --- moves inside one mount ----------------------------------------------------------------------------------------


async def test_a_move_never_replaces_a_directory(monkeypatch: pytest.MonkeyPatch) -> None:
    """With the S3 options, a rename deletes a directory that has just appeared at the target, with all its files."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await cluster.worker()
        await cluster.cached_file("/a", [worker])
        before_rename(monkeypatch, lambda: cluster.cached_file("/b/only", [worker]))
        info = await carried_out(cluster, JobKind.MOVE, "/a", "/b")
        assert info.state is JobState.FAILED
        assert "already exists" in info.problem
        assert await cluster.exists("/a")
        assert await cluster.exists("/b/only")
    disk.check()


async def test_a_replaced_file_does_not_appear_again() -> None:
    """The S3 options leave it in the storage if the new file exists only in the cache."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await cluster.worker()
        new = await cluster.cached_file("/a", [worker])
        await cluster.set("/a", ttl=86_400_000)
        await cluster.through_file("/b")
        assert (await carried_out(cluster, JobKind.MOVE, "/a", "/b")).state is JobState.SUCCEEDED
        info = await cluster.status("/b", interval_ms=0)
        assert (info.fileId, info.ttl) == (new.fileId, 86_400_000)
        await cluster.delete("/b")
        assert await cluster.names("/", interval_ms=0) == []
    disk.check()


async def test_a_move_whose_end_was_not_recorded_takes_nothing_new(
    workers: Workers, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A program goes on writing to `/log` after that was moved away: these files do not belong to the move."""
    disk = Disk()

    async def never(*_: object) -> None:
        await asyncio.Event().wait()

    async with disk.master() as cluster:
        await empty_files(cluster, "/log", 1)
        with monkeypatch.context() as patched:
            patched.setattr(Jobs, "_end", never)
            number = await submit(cluster, JobKind.MOVE, "/log", "/old")
            await eventually(lambda: cluster.exists("/old/f000"), True)
            await cluster.create("/log/new")
            await cluster.complete("/log/new")
    async with disk.master() as cluster:
        await cluster.worker()
        info = await cluster.master.jobs.job_ended(OWNER, number, timeout_s=30)
        assert (info.state, info.file_count) == (JobState.SUCCEEDED, 1)
        assert workers.files == []
    disk.check()


async def test_a_move_does_not_count_as_done_because_its_target_exists(monkeypatch: pytest.MonkeyPatch) -> None:
    disk = Disk()
    async with disk.master() as cluster:
        await empty_files(cluster, "/a", 2)
        check = copy_run.CopyKind.check

        async def then_deleted(*arguments: Any) -> None:
            await check(*arguments)
            await cluster.delete("/a/f000")

        monkeypatch.setattr(copy_run.CopyKind, "check", then_deleted)
        info = await carried_out(cluster, JobKind.MOVE, "/a/f000", "/a/f001")
        assert (info.state, info.problem) == (JobState.FAILED, 'Path "/a/f000" does not exist.')


async def test_a_leader_whose_handover_fails_goes_on_with_a_move(monkeypatch: pytest.MonkeyPatch) -> None:
    """It refuses changes for a moment; the job would never have ended."""
    monkeypatch.setattr(walk, "LEADS_AGAIN_PAUSE_S", 0.0)

    async def refuse() -> None:
        raise NotLeader("The leadership is being handed over.")

    async with Disk().master() as cluster:
        await empty_files(cluster, "/a", 1)
        before_rename(monkeypatch, refuse)
        assert (await carried_out(cluster, JobKind.MOVE, "/a", "/b")).state is JobState.SUCCEEDED


# --- what changes during a job -------------------------------------------------------------------------------------


@pytest.mark.parametrize("is_replaced", [False, True])
async def test_a_copy_fails_if_the_rest_of_its_source_is_gone(workers: Workers, is_replaced: bool) -> None:
    """It ended with success after the files that it had found until then."""
    async with Disk().master() as cluster:
        await cluster.worker()
        await empty_files(cluster, "/a", 200)

        async def rename() -> None:
            await cluster.rename("/a", "/elsewhere")
            if is_replaced:
                await empty_files(cluster, "/a", 1)

        workers.before = rename
        info = await carried_out(cluster, JobKind.COPY, "/a", "/b")
        assert info.state is JobState.FAILED
        assert info.problem == "/a was deleted, renamed or replaced before all of it was copied."


async def test_the_last_step_of_a_move_may_end_while_the_next_leader_continues(
    workers: Workers, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A worker goes on for a moment after its master has died; everything was moved."""
    monkeypatch.setattr(jobs_module, "FRESH_S", 0)
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.worker()
        await cluster.new_mount("/archive")
        await empty_files(cluster, "/a", 300)
        workers.before, workers.after_files = asyncio.Event().wait, 200
        number = await submit(cluster, JobKind.MOVE, "/a", "/archive/a")

        async def is_half_done() -> bool:
            return (await cluster.master.jobs.job(OWNER, number)).file_count > 200

        await until_answered(is_half_done)
    look = CopyRun._is_moved_at_once

    async def then_deleted(run: CopyRun) -> bool:
        is_moved = await look(run)
        await run._parts.master.change(OWNER, DeleteRequest("/a", recursive=True))
        return is_moved

    monkeypatch.setattr(CopyRun, "_is_moved_at_once", then_deleted)
    async with disk.master() as cluster:
        await cluster.worker()
        info = await cluster.master.jobs.job_ended(OWNER, number, timeout_s=30)
        assert (info.state, info.problem) == (JobState.SUCCEEDED, "")


async def test_files_do_not_end_up_in_another_storage(workers: Workers) -> None:
    """Workers create missing directories: after an unmount, in the storage of the mount point above."""
    async with Disk().master() as cluster:
        await cluster.worker()
        await cluster.new_mount("/archive")
        await empty_files(cluster, "/a", 200)
        workers.before = lambda: cluster.unmount("/archive")
        info = await carried_out(cluster, JobKind.MOVE, "/a", "/archive/a")
        assert info.state is JobState.FAILED
        assert "when the job began" in info.problem
        assert len(workers.files) < 200


async def test_an_object_is_not_moved_to_itself(monkeypatch: pytest.MonkeyPatch) -> None:
    """A bucket may be mounted with `s3://` and `s3a://`. A copy has the same ETag, so that no check saw the mistake."""
    disk = Disk()
    with monkeypatch.context() as patched:
        patched.setitem(
            registry._factories, "mems", lambda _, *rest: registry._factories["mem"](f"mem://{disk.bucket}/data", *rest)
        )
        async with disk.master() as cluster:
            await cluster.through_file("/a/f")
            await cluster.through_file("/a/g")
            await cluster.mount("/same", f"mems://{disk.bucket}/data/a")
            with pytest.raises(InvalidPath, match="the only copy would be deleted"):
                await submit(cluster, JobKind.MOVE, "/a/f", "/same/f")
            assert await submit(cluster, JobKind.MOVE, "/a/f", "/same/new")
