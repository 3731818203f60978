"""Files that tests of the client read."""

from __future__ import annotations

import random

from tests.support.client.small_cluster import BLOCK, SmallCluster

DATA = random.Random(5).randbytes(2 * BLOCK + 1234)


async def write(cluster: SmallCluster, path: str, data: bytes = DATA, write_type: str = "MUST_CACHE") -> None:
    await cluster.fs.write_bytes(path, data, write_type=write_type, block_size_bytes=BLOCK)
