"""Files that a writer gives up while its under storage is unavailable must not stay there: no listing shows them."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import AlluxioError, FailedPrecondition
from pyalluxio.master.periodic import TTL_ATTEMPTS_MAX
from pyalluxio.master.persist import given_up_files, reconciler
from pyalluxio.ufs.reserved_paths import PERSISTENCE_FOLDER
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import ASYNC_THROUGH, CACHE_THROUGH, THROUGH, Disk, Harness
from tests.support.master.master_harness import plain as plain_path
from tests.support.master.overwrites import overwrite, stored, take_place
from tests.support.master.periodic_checks import checks
from tests.support.master.publishing import BEGIN, DATA, END, publish, step
from tests.support.waiting import until, until_answered

STORED = ["/data", "/data/d", "/data/d/f"]


@pytest.fixture(autouse=True)
def _soon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(given_up_files, "RETRIES", RetryPolicy.endless(1, 10))
    monkeypatch.setattr(reconciler, "PAUSES_S", (0.01, 0.01, 0.01))


async def give_up(cluster: Harness, info: Any, **options: Any) -> None:
    """Delete an unfinished file as the Python client does."""
    await cluster.delete(info.path, unfinishedFileId=info.fileId, unchecked=True, **options)


async def left_over(cluster: Harness, write_type: int = THROUGH) -> Any:
    """Overwrite `/d/f`, and give up when the new file is stored and the storage has just gone."""
    await cluster.through_file("/d/f", b"old")
    new = await overwrite(cluster, "/d/f", write_type=write_type)
    await stored(cluster, new, b"newer")
    cluster.ufs.break_down()
    with pytest.raises(AlluxioError, match="Failed to rename"):
        await take_place(cluster, new.path, "/d/f")
    await give_up(cluster, new, operation=7)
    assert len(cluster.ufs.paths()) == len(STORED) + 1
    return new


async def is_gone(cluster: Harness, path: str) -> bool:
    return not await cluster.exists(path, load=messages.NEVER)


@pytest.mark.parametrize("write_type", [THROUGH, CACHE_THROUGH])
async def test_its_object_is_deleted_when_the_storage_is_back(write_type: int) -> None:
    disk = Disk()
    async with disk.master() as cluster:
        new = await left_over(cluster, write_type)
        assert await cluster.names("/d", load=messages.NEVER) == ["/d/f"]
        await give_up(cluster, new, operation=7)  # the client has not heard the answer
        attempts = len(disk.ufs.asked("delete_file"))
        await until(lambda: len(disk.ufs.asked("delete_file")) > attempts + TTL_ATTEMPTS_MAX)
        disk.ufs.failing.clear()
        await until(lambda: disk.ufs.paths() == STORED)
        await until_answered(lambda: is_gone(cluster, new.path))
        assert len(cluster.master.given_up_files) == 0
    disk.check()


async def test_a_storage_that_answers_only_after_the_writer_has_gone() -> None:
    """A bucket lets every call wait for minutes, and then fails it; the writer waits for seconds."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/d/f", b"old")
        new = await overwrite(cluster, "/d/f", write_type=THROUGH)
        await stored(cluster, new, b"newer")
        answer = disk.ufs.waiting["delete_file"] = asyncio.Event()
        disk.ufs.break_down("delete_file")
        giving_up = asyncio.create_task(give_up(cluster, new))
        await until(lambda: disk.ufs.asked("delete_file"))
        giving_up.cancel()
        answer.set()
        await until(lambda: len(disk.ufs.asked("delete_file")) > 1)
        disk.ufs.failing.clear()
        await until(lambda: disk.ufs.paths() == STORED)
        with pytest.raises(asyncio.CancelledError):
            await giving_up
    disk.check()


async def test_the_next_leader_deletes_it() -> None:
    """What only the memory of a leader knew would be lost with it."""
    disk = Disk()
    async with disk.master() as cluster:
        await left_over(cluster)
    disk.ufs.failing.clear()
    async with disk.master():
        await until(lambda: disk.ufs.paths() == STORED)
    disk.check()


async def given_up_at_its_path(cluster: Harness) -> None:
    """Write `/d/f` through, where nothing was, and give it up when it is stored and the storage has just gone."""
    await cluster.mkdir("/d", write_type=THROUGH)
    await cluster.names("/d")
    info = await cluster.create("/d/f", write_type=THROUGH)
    file = {"fileId": info.fileId, "number": 7}
    await step(cluster, BEGIN, info.ufsPath, **file)
    await step(cluster, END, info.ufsPath, **file, **await publish(cluster, info))
    cluster.ufs.break_down()
    with pytest.raises(AlluxioError):
        await cluster.complete("/d/f", ufsLength=len(DATA), fileId=info.fileId)
    await give_up(cluster, info)
    assert await is_gone(cluster, "/d/f")


@pytest.mark.parametrize("is_replaced", [False, True])
async def test_the_next_attempt_may_replace_what_is_left(is_replaced: bool) -> None:
    """It is not another program's file, although the storage has it."""
    disk = Disk()
    async with disk.master() as cluster:
        await given_up_at_its_path(cluster)
        disk.ufs.failing.clear()
        disk.ufs.break_down("delete_file")
        info = await cluster.create("/d/f", write_type=THROUGH)
        assert disk.ufs.paths() == STORED
        if is_replaced:
            await disk.ufs.put("/data/d/f", b"theirs")
        assert (await step(cluster, BEGIN, info.ufsPath, fileId=info.fileId, number=8)).onlyNew is is_replaced


async def test_one_that_replaced_nothing_leaves_nothing_either() -> None:
    """Its object would reappear with the next metadata sync, although its writer got an error."""
    disk = Disk()
    async with disk.master() as cluster:
        await given_up_at_its_path(cluster)
        attempts = len(disk.ufs.asked("status"))
        await until(lambda: len(disk.ufs.asked("status")) > attempts + 3)
        assert disk.ufs.paths() == STORED
        disk.ufs.failing.clear()
        await until(lambda: disk.ufs.paths() == STORED[:-1])
    disk.check()


async def test_the_next_file_at_its_path_is_persisted() -> None:
    """An unknown object in the way is kept: the file written next would never be stored."""
    disk = Disk()
    async with disk.master() as cluster:
        await given_up_at_its_path(cluster)
        info = await cluster.create("/d/f", write_type=ASYNC_THROUGH)
        await cluster.complete("/d/f", fileId=info.fileId, asyncPersistOptions={})
        disk.ufs.failing.clear()

        async def is_persisted() -> bool:
            disk.clock.ms += 1000  # until the next attempt
            return await _is_persisted(cluster, "/d/f")

        await until_answered(is_persisted)
        assert (await disk.ufs.status("/data/d/f")).length_bytes == 0
    disk.check()


@pytest.mark.parametrize("fate", ["replaced by another program", "written through again"])
async def test_what_others_have_put_at_its_path_stays(fate: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """While the storage is away from the master, others may reach it: deleting their file would be data lost."""
    disk = Disk()
    monkeypatch.setattr(disk.ufs, "_now_ms", lambda: 1)  # the same bytes have the same hash, as in a bucket
    async with disk.master() as cluster:
        await given_up_at_its_path(cluster)
        disk.ufs.break_down("delete_file")
        if fate == "replaced by another program":
            await disk.ufs.put("/data/d/f", b"theirs")
        else:
            await publish(cluster, await cluster.create("/d/f", write_type=THROUGH))
        disk.ufs.failing.clear()
        for publication in list(cluster.master.file_system.published.open.values()):
            await cluster.master.reconciler.look(publication)
        assert disk.ufs.paths() == STORED
    disk.check()


async def test_its_directory_is_renamed_and_deleted_meanwhile() -> None:
    """The user sees an empty directory, and may do with it what is possible with one."""
    disk = Disk()
    async with disk.master() as cluster:
        new = await left_over(cluster)
        path = plain_path(new.ufsPath)
        disk.ufs.break_down(f"delete_file {path}", f"delete_file {path.replace('/d/', '/e/')}")
        await cluster.rename("/d", "/e")
        await cluster.delete("/e/f")
        await cluster.delete("/e")
        assert disk.ufs.paths() == ["/data"]
        await until(lambda: not len(cluster.master.given_up_files))
    disk.check()


async def test_a_directory_with_a_file_of_a_living_writer_is_not_empty() -> None:
    async with Disk().master() as cluster:
        await cluster.create("/d/f")
        await overwrite(cluster, "/d/f")
        await cluster.delete("/d/f")
        with pytest.raises(AlluxioError, match="non-empty"):
            await cluster.delete("/d")


async def test_one_that_was_persisted_before_its_writer_gave_up() -> None:
    """The writer has stored nothing itself and says so, but the master has persisted the complete file since."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/d/f", b"old")
        new = await overwrite(cluster, "/d/f", write_type=ASYNC_THROUGH)
        await cluster.complete(new.path, fileId=new.fileId, asyncPersistOptions={})
        await until(lambda: plain_path(new.ufsPath) in disk.ufs.paths())
        await until_answered(lambda: _is_persisted(cluster, new.path))
        await give_up(cluster, new, alluxioOnly=True)
        assert [path for path in disk.ufs.paths() if PERSISTENCE_FOLDER not in path] == STORED
    disk.check()


async def _is_persisted(cluster: Harness, path: str) -> bool:
    return bool((await cluster.status(path)).persistenceState == "PERSISTED")


async def test_a_storage_that_is_away_does_not_hold_up_the_others() -> None:
    """Files of one mount fail for hours; those of another are deleted as soon as it is back."""
    disk = Disk()
    async with disk.master() as cluster:
        await left_over(cluster)
        disk.ufs.failing = {f"delete_file {path}": FailedPrecondition("Not this one.") for path in disk.ufs.paths()}
        refused = next(path for path in disk.ufs.paths() if path not in STORED)
        other = await overwrite(cluster, "/d/f", write_type=THROUGH)
        await stored(cluster, other, b"newest")
        await give_up(cluster, other)
        await until(lambda: disk.ufs.paths() == sorted([*STORED, refused]))


async def test_one_whose_writer_died_is_tried_until_it_is_gone() -> None:
    """Its time ends while the storage is away for a day: after some hours it would be forgotten."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/d/f", b"old")
        new = await overwrite(cluster, "/d/f", write_type=THROUGH)
        await stored(cluster, new, b"newer")
        disk.clock.ms += new.ttl
        disk.ufs.break_down()
        periodic = checks(cluster)
        for _ in range(TTL_ATTEMPTS_MAX + 1):
            await periodic.expire_ttl()
        disk.ufs.failing.clear()
        await periodic.expire_ttl()
        assert disk.ufs.paths() == STORED
    disk.check()
