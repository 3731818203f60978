"""A file has replaced a stored one and is not stored yet; it is deleted while its only worker restarts."""

from __future__ import annotations

import asyncio

import pytest

from pyalluxio.client import AsyncFileSystem
from pyalluxio.errors import FailedPrecondition
from tests.support.e2e import cluster as clusters
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

WAIT = "alluxio.user.block.read.retry.max.duration"


async def test_the_deletion_waits_for_the_worker(tmp_path, caplog, monkeypatch):
    monkeypatch.setattr("pyalluxio.client.context.REPORT_WAIT_AFTER_S", 0)
    monkeypatch.setattr("pyalluxio.client.context.REPORT_WAIT_EVERY_S", 0)
    with clusters.running(tmp_path) as cluster:
        (worker,), stored = cluster.workers, cluster.ufs / "f"
        async with (
            await AsyncFileSystem.connect(properties={**cluster.client, WAIT: "2min"}) as fs,
            await AsyncFileSystem.connect(properties={**cluster.client, WAIT: "200ms"}) as hasty,
        ):
            await fs.write_bytes("/f", b"old", write_type="CACHE_THROUGH")
            await fs.write_bytes("/f", b"new", write_type="ASYNC_THROUGH", overwrite=True, persistence_wait_ms=10**8)
            await asyncio.to_thread(worker.stop)
            with pytest.raises(FailedPrecondition, match="no live worker has its newest version"):
                await hasty.delete("/f")
            assert stored.read_bytes() == b"old"

            caplog.clear()
            deletion = asyncio.create_task(fs.delete("/f"))
            await until(lambda: deletion.done() or "/f is waiting for a worker" in caplog.text, 60)
            await asyncio.to_thread(worker.start)
            await deletion
            assert not stored.exists()
            assert not await fs.exists("/f")

            # The stored version returns during the wait, as it does when the master gives the new one up.
            await fs.write_bytes("/f", b"old", write_type="CACHE_THROUGH")
            await fs.write_bytes("/f", b"new", write_type="ASYNC_THROUGH", overwrite=True, persistence_wait_ms=10**8)
            await asyncio.to_thread(worker.stop)
            caplog.clear()
            deletion = asyncio.create_task(fs.delete("/f"))
            await until(lambda: deletion.done() or "/f is waiting for a worker" in caplog.text, 60)
            await hasty.delete("/f", alluxio_only=True)
            with pytest.raises(FailedPrecondition, match="was not deleted"):
                await deletion
            assert stored.read_bytes() == b"old"
