"""A worker's part in publishing a file, played by the test."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any

from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen import publication_pb2
from pyalluxio.wire.server.handlers import Call
from tests.support.master.master_harness import OWNER, Harness, plain, settle

ASK, BEGIN, END = publication_pb2.ASK, publication_pb2.BEGIN, publication_pb2.END
DATA = b"12345"


async def step(cluster: Harness, kind: int, ufs_path: str, mount_id: int = 1, **fields: Any) -> Any:
    """Send one step of a worker's publication."""
    publication = publication_pb2.Step(kind=kind, ufsPath=ufs_path, **fields)
    request = messages.GetUfsInfoPRequest(mountId=mount_id, options={"publication": publication})
    reply = await cluster.workers.get_ufs_info(request, Call(Identity(OWNER, OWNER)))
    return reply.publication


async def publish(cluster: Harness, info: Any, data: bytes = DATA) -> dict[str, Any]:
    """Give a file its name in the storage; return what a worker reports of it."""
    path = plain(info.ufsPath)
    await cluster.ufs.put(path, data)
    status = await cluster.ufs.status(path)
    assert status is not None
    return {"length": len(data), "contentHash": status.content_hash}


async def is_waiting(work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
    task = asyncio.create_task(work)
    await settle()
    assert not task.done()
    return task
