"""The lock by which mounts take turns under masters without compare-and-swap."""

from __future__ import annotations

import asyncio

import pytest

from pyalluxio.fuse.write import replace_lock
from tests.support.client.master_in_process import Files
from tests.support.master.master_harness import Disk


async def test_one_holder_at_a_time() -> None:
    """Two mounts between their check and their rename would undo each other's changes."""
    async with Disk().master() as cluster:
        events = []

        async def hold() -> None:
            async with replace_lock.held(Files(cluster).context, "/f"):
                events.append("begins")
                await cluster.mkdir(f"/{len(events)}")
                events.append("ends")

        await asyncio.gather(hold(), hold(), hold())
        assert events == ["begins", "ends"] * 3


async def test_the_lock_of_a_dead_mount_is_broken(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise a crash would make the file unchangeable. A mount that was only slow leaves the new lock alone."""
    monkeypatch.setattr(replace_lock, "HELD_S_MAX", 0.5)
    async with Disk().master() as cluster:
        context = Files(cluster).context
        slow = replace_lock.held(context, "/f")
        await slow.__aenter__()
        async with replace_lock.held(context, "/f") as lock:
            await slow.__aexit__(None, None, None)
            assert (await cluster.status(lock.path)).fileId == lock.created.file_id
