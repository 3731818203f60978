"""A worker's part in persisting a file, played by the test."""

from __future__ import annotations

from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import Harness, eventually

NEVER = messages.NEVER


async def ordered(cluster: Harness, path: str, **options: object) -> tuple[int, int]:
    """Make a file that a worker was ordered to write; returns the worker and the file."""
    worker = await cluster.worker()
    await cluster.heartbeat(worker)
    info = await cluster.cached_file(path, [worker], persist_wait_ms=0, **options)
    assert await cluster.heartbeat(worker) == {info.fileId: list(info.blockIds)}
    await cluster.ufs.put(cluster.temp_path(info.fileId), b"12345")
    return worker, info.fileId


async def state(cluster: Harness, path: str) -> str:
    return (await cluster.status(path, load=NEVER)).persistenceState  # type: ignore[no-any-return]


async def persisted(cluster: Harness, path: str) -> None:
    await eventually(lambda: state(cluster, path), "PERSISTED")
