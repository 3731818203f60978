"""A file may be renamed while the master waits for the lock on its old path, to publish it."""

from __future__ import annotations

import asyncio

from pyalluxio.errors import UfsError
from tests.support.master.master_harness import Disk, settle
from tests.support.master.persisting import ordered, state


async def test_a_failure_at_the_new_path_keeps_the_file_in_the_queue() -> None:
    """Taken for another attempt's success, it would leave the file unpersisted until the next fail-over."""
    disk = Disk()
    async with disk.master() as cluster:
        worker, file_id = await ordered(cluster, "/f")
        async with cluster.master.file_system.locks.hold(("/f",), None):
            renaming = asyncio.create_task(cluster.rename("/f", "/g"))
            await settle()
            reporting = asyncio.create_task(cluster.heartbeat(worker, [file_id]))
            await settle()
            disk.ufs.failing["rename_file"] = UfsError("The storage is away.")
        await asyncio.gather(renaming, reporting)
        assert await state(cluster, "/g") == "TO_BE_PERSISTED"
        assert file_id in cluster.master.persistence
        disk.ufs.failing.clear()
        await cluster.heartbeat(worker, [file_id])
        assert await state(cluster, "/g") == "PERSISTED"
        assert await disk.ufs.read("/data/g", 0, 99) == b"12345"
    disk.check()
