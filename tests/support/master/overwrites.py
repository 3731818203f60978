"""The steps by which a client replaces a stored file."""

from __future__ import annotations

from typing import Any

from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import (
    ASYNC_THROUGH,
    Disk,
    Harness,
)
from tests.support.master.master_harness import plain as plain_path


async def overwrite(cluster: Harness, path: str, **options: Any) -> Any:
    return await cluster.create(path, overwrite=True, replaceWhenComplete=True, **options)


async def take_place(cluster: Harness, source: str, path: str, ttl: int = -1, **options: Any) -> None:
    common = messages.FileSystemMasterCommonPOptions(ttl=ttl)
    await cluster.rename(source, path, replaceFile=True, commonOptions=common, **options)


async def stored(cluster: Harness, info: Any, data: bytes) -> None:
    """Write a file through and complete it."""
    await cluster.ufs.put(plain_path(info.ufsPath), data)
    await cluster.complete(info.path, ufsLength=len(data), fileId=info.fileId)


OLD, NEW = b"old..", b"newer"  # of one length, by which a storage cannot tell them apart
STORED = "/data/d/f"


async def replaced(cluster: Harness, path: str = "/d/f") -> tuple[int, int]:
    """Replace a stored file; return the worker that has the new one and is to store it, and the file."""
    await cluster.through_file(path, OLD)
    worker = await cluster.worker()
    await cluster.heartbeat(worker)
    return worker, await replace_again(cluster, worker, path)


async def replace_again(
    cluster: Harness, worker: int, path: str = "/d/f", *, beside: bool = True, **options: int
) -> int:
    new = await cluster.create(path, write_type=ASYNC_THROUGH, overwrite=True, replaceWhenComplete=beside, **options)
    await cluster.block(new.path, worker, len(NEW))
    soon = messages.ScheduleAsyncPersistencePOptions(persistenceWaitTime=0)
    await cluster.complete(new.path, fileId=new.fileId, asyncPersistOptions=soon)
    if new.path != path:
        await take_place(cluster, new.path, path)
    await cluster.heartbeat(worker)
    file_id: int = new.fileId
    return file_id


def lose(cluster: Harness, worker: int) -> None:
    """Let a worker stay away for longer than a restart takes."""
    registry = cluster.master.block_master.registry
    registry.leave(registry.live(worker))
    while registry.purge():
        pass
    cluster.clock.ms += 300_001


def files(disk: Disk) -> list[str]:
    return [path for path in disk.ufs.paths() if path.count("/") > 1 and "persistence" not in path]
