"""Blocks that no worker had room for lie in the under storage by themselves: part of a file, and then rubbish."""

from __future__ import annotations

import pytest

from pyalluxio.master.periodic import PeriodicChecks, PeriodicSettings
from pyalluxio.master.persist import overflowed_blocks, persistence
from pyalluxio.ufs.reserved_paths import overflow_folder, overflow_path
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import block_master_pb2 as block_messages
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.server.handlers import Call
from tests.support.master.master_harness import ASYNC_THROUGH, OWNER, Disk, Harness
from tests.support.master.persisting import persisted
from tests.support.waiting import until

FOLDER = overflow_folder("/data")


@pytest.fixture(autouse=True)
def _soon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(overflowed_blocks, "INTERVAL_S", 0.01)
    monkeypatch.setattr(overflowed_blocks, "FIRST_AFTER_S", 0.0)


def overflowed(disk: Disk) -> list[str]:
    return [path for path in disk.ufs.paths() if path.startswith(f"{FOLDER}/")]


async def overflow(cluster: Harness, path: str, *parts: bytes, persists: bool = True) -> list[str]:
    """Write a file as official clients do while all workers are full; return where its blocks are."""
    await cluster.create(path, write_type=ASYNC_THROUGH, blockSizeBytes=len(parts[0]))
    places = []
    for part in parts:
        request = messages.GetNewBlockIdForFilePRequest(path=path)
        block_id = (await cluster.call("get_new_block_id_for_file", request)).id
        await cluster.ufs.put(overflow_path("/data", block_id), part)
        commit = block_messages.CommitBlockInUfsPRequest(blockId=block_id, length=len(part))
        await cluster.blocks.commit_block_in_ufs(commit, Call(Identity(OWNER, OWNER)))
        places.append(overflow_path("/data", block_id))
    wait = {"asyncPersistOptions": messages.ScheduleAsyncPersistencePOptions()} if persists else {}
    await cluster.complete(path, **wait)
    return places


async def read(disk: Disk, path: str) -> bytes:
    reader = await disk.ufs.open_reader(path)
    return await reader.read(1 << 20)


async def test_the_file_is_persisted_and_its_blocks_are_deleted() -> None:
    """It waited forever for a worker with all blocks."""
    disk = Disk()
    async with disk.master() as cluster:
        await overflow(cluster, "/d/f", b"first", b"2nd")
        await persisted(cluster, "/d/f")
        assert await read(disk, "/data/d/f") == b"first2nd"
        await until(lambda: not overflowed(disk))
        assert len(cluster.master.overflowed) == 0
    disk.check()


async def test_a_file_on_a_worker_and_in_the_storage() -> None:
    """The worker got full in the middle of it, so no worker has the whole file. An official one cannot persist it."""
    async with Disk().master() as cluster:
        written = []

        async def write(task: persistence.OwnTask) -> None:
            written.append([block_id for block_id, _ in task.blocks])

        cluster.master.persistence._write = write
        worker = await cluster.worker()
        await cluster.create("/f", write_type=ASYNC_THROUGH, blockSizeBytes=4)
        first = await cluster.block("/f", worker, 4)
        second = (await cluster.call("get_new_block_id_for_file", messages.GetNewBlockIdForFilePRequest(path="/f"))).id
        commit = block_messages.CommitBlockInUfsPRequest(blockId=second, length=1)
        await cluster.blocks.commit_block_in_ufs(commit, Call(Identity(OWNER, OWNER)))
        await cluster.complete("/f", asyncPersistOptions=messages.ScheduleAsyncPersistencePOptions())
        await until(lambda: written == [[first, second]])


@pytest.mark.parametrize("how", ["deleted", "overwritten"])
async def test_blocks_go_with_their_file(how: str) -> None:
    """They cost money forever, and no listing of the cluster shows them."""
    disk = Disk()
    async with disk.master() as cluster:
        await overflow(cluster, "/f", b"one", persists=False)
        kept = await overflow(cluster, "/kept", b"two", persists=False)
        if how == "deleted":
            await cluster.delete("/f")
        else:
            await cluster.create("/f", overwrite=True)
        await until(lambda: overflowed(disk) == kept)


async def test_a_new_leader_finds_them_but_takes_none_of_another_cluster() -> None:
    """Clusters that share an under storage use the same names there; the journal does not say where a block lies."""
    disk = Disk()
    disk.ufs._now_ms = disk.clock.now_ms
    async with disk.master() as cluster:
        await overflow(cluster, "/f", b"one", persists=False)
        worker = await cluster.worker()
        ours = await cluster.cached_file("/g", [worker], 3)
    disk.clock.ms += 3_600_000
    foreign = [overflow_path("/data", number) for number in (ours.blockIds[0], 77 << 24)]
    for path in foreign:
        await disk.ufs.put(path, b"abc")
    async with disk.master() as cluster:
        await until(lambda: len(cluster.master.overflowed) == 1)
        await cluster.call("schedule_async_persistence", messages.ScheduleAsyncPersistencePRequest(path="/f"))
        await persisted(cluster, "/f")
        assert await read(disk, "/data/f") == b"one"
        await cluster.delete("/g")
        await until(lambda: overflowed(disk) == sorted(foreign))
    disk.check()


async def test_a_storage_that_is_away_keeps_them_for_later() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        await overflow(cluster, "/f", b"one", persists=False)
        disk.ufs.break_down()
        await cluster.delete("/f", alluxioOnly=True)
        await until(lambda: bool(disk.ufs.asked("delete_file")))
        disk.ufs.failing.clear()
        await until(lambda: not overflowed(disk))


async def test_a_file_whose_block_no_one_has_says_so(caplog: pytest.LogCaptureFixture) -> None:
    """It waited silently, and its owner believed that it was stored."""
    async with Disk().master() as cluster:
        await cluster.create("/f", write_type=ASYNC_THROUGH)
        request = messages.GetNewBlockIdForFilePRequest(path="/f")
        block_id = (await cluster.call("get_new_block_id_for_file", request)).id
        await cluster.master.commit_block(block_id, 5)  # by a worker that has died since then
        await cluster.complete("/f", asyncPersistOptions=messages.ScheduleAsyncPersistencePOptions())
        cluster.clock.ms += persistence.MISSING_MS
        await until(lambda: f"/f cannot be persisted: no live worker has block {block_id}" in caplog.text)


async def test_a_cached_copy_that_goes_is_not_the_last_one() -> None:
    """Readers cache such blocks. When the copy was evicted, the file was LOST forever, and was no longer persisted."""
    disk = Disk()
    async with disk.master() as cluster:
        await overflow(cluster, "/f", b"one", persists=False)
        worker = await cluster.worker()
        await cluster.cached_file("/cached", [worker])
        registry = cluster.master.block_master.registry
        block_id = (await cluster.status("/f")).blockIds[0]
        registry.commit_block(worker, block_id, "MEM", "MEM", 3, disk.clock.ms)
        registry.leave(registry.live(worker))
        while registry.purge():
            pass
        disk.clock.ms += 300_001  # the worker does not return
        master = cluster.master
        settings = PeriodicSettings(-1, -1, -1, integrity_repair=False)
        await PeriodicChecks(
            settings, master.file_system, master.metadata, master.block_master, master.overflowed.may_have
        ).mark_lost_files()
        assert (await cluster.status("/f")).persistenceState == "TO_BE_PERSISTED"
        assert (await cluster.status("/cached")).persistenceState == "LOST"
