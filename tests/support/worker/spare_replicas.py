"""Stored files, and requests that a worker cache them."""

from __future__ import annotations

import random
from typing import Any

from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker import metrics as counters
from tests.support.waiting import until
from tests.support.worker.harness import MOUNT_ID, WorkerUnderTest

DATA = random.Random(1).randbytes(100_000)


async def load(worker: WorkerUnderTest, *block_ids: int) -> None:
    for one in block_ids:
        block = pb.Block(block_id=one, length=len(DATA), ufs_path=f"{worker.ufs}/file", mountId=MOUNT_ID)
        request = pb.LoadRequest(blocks=[block], options=pb.UfsReadOptions(tag="t", position_short=False))
        assert (await worker.unary("Load", request)).status == pb.SUCCESS


def stored(worker: WorkerUnderTest) -> dict[str, Any]:
    return {"ufs_path": f"{worker.ufs}/file", "block_size": len(DATA), "mountId": MOUNT_ID}


async def request_spare(worker: WorkerUnderTest, source: WorkerUnderTest, block: int, **fields: Any) -> None:
    """Return when the worker has carried out the request."""
    request = pb.CacheRequest(
        block_id=block, length=len(DATA), source_host="127.0.0.1", source_port=source.server.port, **fields
    )
    setattr(request, "async", True)
    await worker.unary("Cache", request)
    await until(lambda: not worker.metrics.active_caching)


def fetched_bytes(worker: WorkerUnderTest) -> int:
    return sum(value for (name, _), value in worker.metrics.values().items() if name == counters.BYTES_READ_PER_UFS)
