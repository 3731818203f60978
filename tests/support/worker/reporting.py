"""Blocks of a worker that reports to masters."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from pyalluxio.ids import BlockId, SessionId, block_id
from pyalluxio.wire.gen import common_pb2
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.masters.heartbeat import ReportSettings
from pyalluxio.worker.store import CommittedBlock, DirectorySpec
from tests.support.worker.local_blocks import adding_to

WRITER = SessionId(5)
A, B, C = block_id(1, 0), block_id(1, 1), block_id(2, 0)
ADDRESS = common_pb2.WorkerNetAddress(host="w", rpcPort=1, dataPort=1, webPort=2)
QUICK = ReportSettings(interval_s=0.01, rpc_timeout_s=5)


def open_blocks(path: Path, capacity: int = 1000) -> LocalBlocks:
    return LocalBlocks.open(
        [TierDirectory(DirectorySpec(0, "MEM", "MEM", capacity), f"{path}/alluxioworker")], ".tmp_blocks", 1024
    )


async def put(blocks: LocalBlocks, block: BlockId, data: bytes, pin: bool = False) -> CommittedBlock:
    Path(await adding_to(blocks).create(WRITER, block, len(data), pin=pin)).write_bytes(data)
    return await adding_to(blocks).commit(WRITER, block)


@asynccontextmanager
async def in_background(coroutine: Any) -> AsyncIterator[asyncio.Task[None]]:
    task = asyncio.create_task(coroutine)
    try:
        yield task
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


def reported(messages: list[Any], name: str) -> list[int]:
    return [block for message in messages for entry in getattr(message, name) for block in entry.value.blockId]
