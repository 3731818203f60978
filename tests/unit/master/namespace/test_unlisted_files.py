"""Creating a file in the cache over one that the under storage has, in a directory that was never listed."""

from __future__ import annotations

import asyncio

import pytest

from pyalluxio.errors import FileAlreadyExists
from pyalluxio.master.namespace.calls import unlisted_files
from tests.support.master.master_harness import ASYNC_THROUGH, CACHE_THROUGH, MUST_CACHE, Disk, Harness

STORED = "/data/d/f"


async def refusal(cluster: Harness, write_type: int) -> str:
    with pytest.raises(FileAlreadyExists) as caught:
        await cluster.create("/d/f", write_type=write_type)
    return str(caught.value)


@pytest.mark.parametrize("parent", ["unknown", "known"])
async def test_a_stored_file_is_in_the_way(parent: str) -> None:
    """The new file stayed in the cache alone, and only the master's log said why."""
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put(STORED, b"theirs")
        if parent == "known":
            await cluster.mkdir("/d")
        disk.ufs.calls.clear()
        refused = await refusal(cluster, ASYNC_THROUGH)
        assert disk.ufs.calls == [("status", STORED)]
        assert refused == await refusal(cluster, CACHE_THROUGH)
        assert await disk.ufs.read(STORED, 0, 99) == b"theirs"
    disk.check()


async def test_the_storage_is_only_asked_if_need_be() -> None:
    """A job creates thousands of files: each question to a bucket takes as long as the creation itself."""
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put("/data/d/other")
        disk.ufs.calls.clear()
        await cluster.create("/d/f", write_type=ASYNC_THROUGH, operation=1)
        assert disk.ufs.calls == [("status", STORED)]
        await cluster.create("/d/f", write_type=ASYNC_THROUGH, operation=1)  # a client that missed the answer
        await cluster.create("/d/cached", write_type=MUST_CACHE)
        assert disk.ufs.calls == [("status", STORED)]
        await cluster.names("/d")
        disk.ufs.calls.clear()
        await cluster.create("/d/g", write_type=ASYNC_THROUGH)
        assert not disk.ufs.calls
    disk.check()


async def test_a_storage_that_fails() -> None:
    """Writing into the cache is what goes on while a storage is down."""
    disk = Disk()
    async with disk.master() as cluster:
        disk.ufs.break_down()
        await cluster.create("/d/f", write_type=ASYNC_THROUGH)
        assert await cluster.exists("/d/f")
    disk.check()


async def test_a_storage_that_hangs(monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    """Each of a job's files would wait for it."""
    monkeypatch.setattr(unlisted_files, "ANSWER_TIMEOUT_S", 0.05)
    disk = Disk()
    async with disk.master() as cluster:
        disk.ufs.waiting["status"] = asyncio.Event()
        for number in range(3):
            await cluster.create(f"/d/f{number}", write_type=ASYNC_THROUGH)
        assert disk.ufs.asked("status") == [("/data/d/f0",)]
        assert "The under storage of /d/f0 did not answer within 0.05 s." in caplog.text
        disk.ufs.waiting.clear()
        await disk.ufs.put(STORED)
        disk.clock.ms += int(unlisted_files.PAUSE_S * 1000)
        await refusal(cluster, ASYNC_THROUGH)
    disk.check()
