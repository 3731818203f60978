"""The leader's calls to workers that copy files, and its own process for workers that cannot."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from pyalluxio import conf
from pyalluxio.client import FileSystem
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.errors import AlluxioError, PermissionDenied
from pyalluxio.master.jobs.copy.copy_calls import CopyCalls
from pyalluxio.master.jobs.copy.file_job import File, FileJob
from tests.support.e2e import cluster
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.full]


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("copies")) as running:
        yield running


@contextlib.asynccontextmanager
async def calls(served: Cluster, user: str = "root") -> AsyncIterator[CopyCalls]:
    properties = {
        **served.client,
        "alluxio.home": str(served.folder / "client"),
        "alluxio.security.login.username": user,
    }
    configuration = conf.load("master", overrides=properties)
    opened = CopyCalls(configuration, channel_options(configuration))
    try:
        yield opened
    finally:
        await opened.close()


def job(number: int, user: str = "root") -> FileJob:
    return FileJob(str(number), user, None, 0, source="/a", target="/b")


def address_of(served: Cluster) -> str:
    return f"{HOST}:{served.worker.properties['alluxio.worker.rpc.port']}"


def children_of(pid: int) -> list[int]:
    text = "".join(file.read_text() for file in Path(f"/proc/{pid}/task").glob("*/children"))
    return [int(word) for word in text.split()]


def moved_by(pid: int) -> int:
    """Return the bytes that a process has read from files and connections."""
    first = Path(f"/proc/{pid}/io").read_text().splitlines()[0]
    return int(first.removeprefix("rchar: "))


def write(served: Cluster, count: int, size: int = 10) -> list[File]:
    with served.file_system() as files:
        for number in range(count):
            files.write_bytes(f"/a/{number}", bytes([number]) * size, recursive=True, overwrite=True)
    return [File(f"/a/{number}", f"/b/{number}", number) for number in range(count)]


def content(files: FileSystem, count: int) -> list[bytes]:
    return [files.read_bytes(f"/b/{number}")[:1] for number in range(count)]


async def test_a_worker_copies_and_names_what_it_could_not(served: Cluster) -> None:
    wanted = await asyncio.to_thread(write, served, 5)
    missing = File("/a/missing", "/b/missing", 99)
    async with calls(served) as opened:
        refused = await opened.copy(address_of(served), job(1), [*wanted, missing])
        assert list(refused) == [99]
        assert "/a/missing was deleted before it was copied" in refused[99].reason
        assert not refused[99].is_retryable
        assert await opened.copy(address_of(served), job(1), wanted) == {}, "a lost answer is no failure"
        assert len(await opened.copy(address_of(served), job(2), wanted)) == 5, "another job replaces nothing"
    with served.file_system() as files:
        assert content(files, 5) == [bytes([number]) for number in range(5)]


async def test_only_superusers_order_copies(served: Cluster) -> None:
    """The worker acts as the user whom the order names."""
    async with calls(served, "eve") as opened:
        with pytest.raises(PermissionDenied, match="not a superuser"):
            await opened.copy(address_of(served), job(3), [])


async def test_a_process_that_is_killed_fails_its_batch_alone(served: Cluster) -> None:
    wanted = await asyncio.to_thread(write, served, 1, 300 << 20)
    wanted = [File(wanted[0].path, "/killed/0", 0)]
    async with calls(served) as opened:
        copying = asyncio.create_task(opened.copy(address_of(served), job(4), wanted))

        await until(lambda: any(moved_by(pid) > 50 << 20 for pid in children_of(served.worker.pid)), what="half a copy")
        for pid in children_of(served.worker.pid):
            os.kill(pid, signal.SIGKILL)
        with pytest.raises(AlluxioError, match="The process that copies files has ended"):
            await copying
        assert await opened.copy(address_of(served), job(4), wanted) == {}
    with served.file_system() as files:
        assert files.get_status("/killed/0").length == 300 << 20
        files.delete("/killed", recursive=True)
        files.delete("/a/0")


async def test_the_master_copies_for_workers_that_cannot(served: Cluster) -> None:
    """Official workers do not have the service; neither has the master's port."""
    wanted = [File(file.path, f"/c{file.path}", file.key) for file in await asyncio.to_thread(write, served, 5)]
    async with calls(served) as opened:
        refused = await opened.copy(served.address, job(5), wanted)
        assert refused == {}
    with served.file_system() as files:
        assert [files.read_bytes(file.target) for file in wanted] == [bytes([number]) * 10 for number in range(5)]
