"""A request to persist a file that is stored already must neither hide it nor leave a copy behind."""

from __future__ import annotations

import pytest

from pyalluxio.errors import FileDoesNotExist
from pyalluxio.journal.entries import TO_BE_PERSISTED, UpdateInodeEntry
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import Disk, Harness, eventually


async def is_persisted(cluster: Harness, path: str) -> bool:
    return bool((await cluster.status(path)).persisted)


async def request_persistence(cluster: Harness, path: str) -> None:
    await cluster.call("schedule_async_persistence", messages.ScheduleAsyncPersistencePRequest(path=path))


async def test_persisting_what_is_stored_changes_nothing() -> None:
    """Freed from the workers, it was unreadable afterwards, and a deletion left it in the storage."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/f")
        await request_persistence(cluster, "/f")
        assert (await cluster.status("/f")).persisted
        await cluster.delete("/f")
        assert disk.ufs.paths() == ["/data"]
    disk.check()


async def test_persisting_a_cached_file_that_the_storage_lost_stores_it_again() -> None:
    """Answered with success as "persisted already", the only copy would go with the next eviction."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await cluster.worker()
        await cluster.cached_file("/f", [worker], persist_wait_ms=0)
        await cluster.persist("/f", worker)
        await disk.ufs.delete_file("/data/f")
        await request_persistence(cluster, "/f")
        await cluster.persist("/f", worker)
        assert "/data/f" in disk.ufs.paths()
        assert (await cluster.status("/f")).persisted
    disk.check()


async def test_persisting_what_is_nowhere_is_refused() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/f")
        await disk.ufs.delete_file("/data/f")
        with pytest.raises(FileDoesNotExist, match="neither its under storage nor the workers"):
            await request_persistence(cluster, "/f")
    disk.check()


async def test_a_stored_file_that_waits_is_settled_by_the_next_leader() -> None:
    """Masters of 2.9 let a persisted file wait again: uncached, it could neither be read nor ever be written."""
    disk = Disk()
    async with disk.master() as cluster:
        ids = {name: (await cluster.through_file(f"/{name}")).fileId for name in ("same", "changed")}
        for file_id in ids.values():
            entry = UpdateInodeEntry(id=file_id, persistence_state=TO_BE_PERSISTED)
            await cluster.master.pipeline.submit(lambda batch, entry=entry: batch.emit(entry))
        await disk.ufs.put("/data/changed", b"another")
    async with disk.master() as cluster:
        await eventually(lambda: is_persisted(cluster, "/same"), True)
        assert not (await cluster.status("/changed")).persisted
    disk.check()
