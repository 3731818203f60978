"""The steps by which a client creates a file in one commit."""

from __future__ import annotations

from itertools import count
from typing import Any

from tests.support.master.master_harness import Harness

NUMBERS = count(1000)


def identified(options: Any) -> Any:
    options.commonOptions.operationId.mostSignificantBits = next(NUMBERS)
    options.commonOptions.operationId.leastSignificantBits = next(NUMBERS)
    options.commonOptions.ttl = -1
    return options


async def prepared(cluster: Harness) -> int:
    """Make the directory, and return the id of a worker."""
    await cluster.mkdir("/d")
    return await cluster.worker()


async def pass_time(cluster: Harness, worker_id: int, duration_ms: float) -> None:
    """Let the block master do its work for so long, with a worker that keeps reporting."""
    blocks = cluster.master.block_master
    for _ in range(int(duration_ms) // 10_000 + 1):
        cluster.clock.ms += 10_000
        blocks.registry.live(worker_id).last_contact_ms = cluster.clock.ms
        await blocks.look_around()
