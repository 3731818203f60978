"""Makes a worker own an object. A plain read may ask the leader instead if the machine is busy."""

from __future__ import annotations

from pyalluxio.client import AsyncFileSystem
from pyalluxio.client.file_info import FileInfo
from pyalluxio.wire.blocks.read_frames import CHECKS, FETCHES, ONLY_WHOLE, WITH_STATUS
from tests.support.waiting import until_answered


async def read_owned(fs: AsyncFileSystem, path: str) -> FileInfo:
    """Read a small object at its worker until that has it cached without an inode; return its status."""
    statuses = []

    async def is_cached() -> bool:
        hit = await fs.context.hits.look_up(path, CHECKS | FETCHES | ONLY_WHOLE | WITH_STATUS, 0, 1 << 20)
        if hit is not None and hit.is_owned and hit.status.in_alluxio_percentage:
            statuses.append(hit.status)
        return bool(statuses)

    await until_answered(is_cached, 60, f"an owner of {path}")
    return statuses[0]
