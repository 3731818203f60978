"""A storage that is away: known answers come at once, and no others are made up. The event loop's time is simulated."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

import pytest

from pyalluxio.errors import FileDoesNotExist, StorageUnavailable, UfsAccessDenied, UfsError, from_status
from pyalluxio.master.namespace.storage_health import LATE_WAIT_S, SILENCE_S, SLOW_S, StorageFailed, StorageHealth
from pyalluxio.retry import is_retryable, now_s
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.status import describe
from tests.sim.loop import VirtualLoop
from tests.unit.master.master_harness import ASYNC_THROUGH, OWNER, Disk, Harness

WAIT_S = 20.0
ASKING = {"alluxio.user.file.metadata.sync.interval": "0"}


class Storage:
    """Answers after `delay_s`, or fails; a request that meets `is_silent` is never answered."""

    def __init__(self) -> None:
        self.delay_s = 0.01
        self.error: Exception | None = None
        self.is_silent = False
        self.requests = 0
        self.health = StorageHealth("s3://b", self.request, WAIT_S)

    async def request(self) -> str:
        self.requests += 1
        if self.is_silent:
            await asyncio.Event().wait()
        await asyncio.sleep(self.delay_s)
        if self.error is not None:
            raise self.error
        return "answer"

    async def ask(self) -> str:
        return await self.health.ask(self.request, "It cannot be read")

    async def insist(self) -> str:
        return await self.health.insist(self.ask, now_s())


def run(main: Coroutine[Any, Any, None]) -> None:
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.run(main)


async def seconds_to_fail(call: Callable[[], Awaitable[Any]]) -> float:
    began_s = now_s()
    with pytest.raises(StorageFailed):
        await call()
    return now_s() - began_s


def test_only_the_first_call_waits_for_a_silent_storage() -> None:
    """Each open of a cached file would take as long as the storage's timeouts."""

    async def main() -> None:
        storage = Storage()
        storage.is_silent = True
        assert await seconds_to_fail(storage.ask) == pytest.approx(SLOW_S + SILENCE_S, abs=0.1)
        assert await seconds_to_fail(storage.ask) == 0
        await asyncio.sleep(600)
        assert storage.requests < 200
        storage.is_silent = False
        await asyncio.sleep(SILENCE_S + 1)
        assert await storage.ask() == "answer"

    run(main())


def test_retries_do_not_multiply_the_wait() -> None:
    """boto3 sends a request five times."""

    async def main() -> None:
        storage = Storage()
        storage.error = UfsError("It is busy.")
        waits = [await seconds_to_fail(storage.insist) for _ in range(3)]
        assert waits == pytest.approx([WAIT_S, LATE_WAIT_S, LATE_WAIT_S], abs=0.1)
        await storage.health.close()

    run(main())


@pytest.mark.parametrize("is_silent", [False, True])
def test_a_call_outlasts_a_short_outage(is_silent: bool) -> None:
    async def main() -> None:
        storage = Storage()
        storage.error, storage.is_silent = UfsError("It is busy."), is_silent
        call = asyncio.create_task(storage.insist())
        await asyncio.sleep(10)
        storage.error, storage.is_silent = None, False
        assert await call == "answer"

    run(main())


def test_a_slow_storage_stays_usable() -> None:
    """Its requests must not all be cancelled before their replies."""

    async def main() -> None:
        storage = Storage()
        storage.delay_s = 8
        assert await storage.insist() == "answer"
        assert await storage.ask() == "answer"
        await storage.health.close()

    run(main())


def test_one_refused_path_is_not_an_outage() -> None:
    """The other paths would get old answers."""

    async def main() -> None:
        storage = Storage()

        async def refused() -> None:
            raise UfsAccessDenied("Access is denied.")

        assert await seconds_to_fail(lambda: storage.health.insist(lambda: storage.health.ask(refused, "No"), 0)) == 0
        await asyncio.sleep(10)
        assert not storage.health.is_away

    run(main())


def test_clients_do_not_look_for_another_leader() -> None:
    """They would repeat the master's wait for two minutes."""
    error = from_status(*describe(StorageFailed("s3://b/k cannot be read."), "GetStatus"))
    assert isinstance(error, StorageUnavailable)
    assert isinstance(error, OSError)
    assert not is_retryable(error)


async def rename(cluster: Harness, path: str) -> None:
    await cluster.call("rename", messages.RenamePRequest(path=path, dstPath="/new"), OWNER)


@pytest.mark.parametrize("call", [Harness.status, Harness.exists, Harness.names, Harness.delete, rename])
@pytest.mark.parametrize("error", [UfsError("It is busy."), UfsAccessDenied("The credentials have expired.")])
async def test_an_unknown_path_is_not_absent(call: Any, error: Exception) -> None:
    """A job would skip its input, or overwrite its output."""
    disk = Disk(**ASKING)
    async with disk.master() as cluster:
        await disk.ufs.put("/data/d/f")
        disk.ufs.failing = {"status": error, "list": error}
        with pytest.raises(StorageUnavailable, match=str(error)):
            await call(cluster, "/d/f")


async def test_known_answers_remain() -> None:
    """What the storage has said once is answered; a folder that was only seen from above is not empty."""
    disk = Disk(**ASKING)
    async with disk.master() as cluster:
        for path in ("listed/f", "listed/dropped", "listed/below/f", "unlisted/f"):
            await disk.ufs.put(f"/data/{path}")
        await cluster.names("/listed")
        await cluster.delete("/listed/dropped", alluxioOnly=True)
        assert not await cluster.exists("/unlisted/absent")
        disk.ufs.break_down()
        assert await cluster.names("/listed") == ["/listed/below", "/listed/f"]
        for path in ("/listed/other", "/listed/other/f", "/unlisted/absent", "/unlisted/absent/f"):
            with pytest.raises(FileDoesNotExist):
                await cluster.status(path)
        for path in ("/listed/below/f", "/listed/dropped", "/unlisted/f"):
            with pytest.raises(StorageUnavailable):
                await cluster.status(path)
        for path, recursive in (("/unlisted", False), ("/listed", True)):
            with pytest.raises(StorageUnavailable):
                await cluster.names(path, recursive=recursive)


async def test_a_job_continues_in_the_directory_that_it_created() -> None:
    """Programs ask for a name before they create it, also in a new directory, which nothing has listed."""
    disk = Disk()
    async with disk.master() as cluster:
        assert not await cluster.exists("/out")
        await cluster.through_file("/out/first")
        disk.ufs.break_down()
        for path in ("/out/second", "/out/below/third", "/out/below/fourth"):
            assert not await cluster.exists(path)
            await cluster.create(path, write_type=ASYNC_THROUGH)
        assert await cluster.names("/out/below") == ["/out/below/fourth", "/out/below/third"]
        # The storage was never asked for this one, and may have files in it.
        await cluster.create("/elsewhere/f", write_type=ASYNC_THROUGH)
        with pytest.raises(StorageUnavailable):
            await cluster.names("/elsewhere")
