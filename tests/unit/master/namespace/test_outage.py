"""A storage that is away: known answers come at once, and no others are made up."""

from __future__ import annotations

from itertools import product
from typing import Any

import pytest

from pyalluxio.concurrency.retry import is_retryable
from pyalluxio.errors import (
    FileDoesNotExist,
    StorageMisconfigured,
    StorageRefusesLookup,
    StorageUnavailable,
    UfsAccessDenied,
    UfsError,
    from_status,
)
from pyalluxio.master.namespace.storage.storage_health import StorageFailed
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.status import describe
from tests.support.master.master_harness import ASYNC_THROUGH, OWNER, Disk, Harness

ASKING = {"alluxio.user.file.metadata.sync.interval": "0"}


def test_clients_do_not_look_for_another_leader() -> None:
    """They would repeat the master's wait for two minutes."""
    error = from_status(*describe(StorageFailed("s3://b/k cannot be read."), "GetStatus"))
    assert isinstance(error, StorageUnavailable)
    assert isinstance(error, OSError)
    assert not is_retryable(error)


async def rename(cluster: Harness, path: str) -> None:
    await cluster.call("rename", messages.RenamePRequest(path=path, dstPath="/new"), OWNER)


async def mkdir_beside(cluster: Harness, path: str) -> None:
    await cluster.mkdir(f"{path}.new", write_type=messages.CACHE_THROUGH, recursive=False)


@pytest.mark.parametrize("call", [Harness.status, Harness.exists, Harness.names, Harness.delete, rename, mkdir_beside])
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


@pytest.mark.parametrize("error", [UfsAccessDenied("The keys have expired."), StorageMisconfigured("No bucket.")])
@pytest.mark.parametrize("ages", [ASKING, {"alluxio.underfs.metadata.max.age": "60s"}])
async def test_a_refusal_gives_no_old_answer(error: Exception, ages: dict[str, str]) -> None:
    """A deleted file would be served for as long as the keys are refused, and a new one would be missing."""
    disk = Disk(**ages)
    async with disk.master() as cluster:
        await disk.ufs.put("/data/d/f")
        assert await cluster.names("/d") == ["/d/f"]
        disk.ufs.failing = {"status": error, "list": error}
        cluster.clock.ms += 61_000
        for call, path in product((cluster.status, cluster.exists, cluster.names), ("/d", "/d/f", "/d/new")):
            with pytest.raises(StorageFailed, match=str(error)) as caught:
                await call(path)
            assert isinstance(from_status(*describe(caught.value, "GetStatus")), StorageRefusesLookup)
        with pytest.raises(StorageFailed):
            await cluster.names("/", recursive=True)
        disk.ufs.failing = {}
        assert await cluster.names("/d") == ["/d/f"]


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
