"""Blocks in a folder: opening it, writing and reading."""

from __future__ import annotations

from pathlib import Path

from pyalluxio.ids import SessionId, block_id
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.store import DirectorySpec

WRITER = SessionId(0x1234ABCD)
A, B = block_id(1, 0), block_id(1, 1)
C = block_id(2, 0)  # of another file


def directory_at(path: Path, capacity: int = 1 << 20) -> TierDirectory:
    return TierDirectory(DirectorySpec(0, "MEM", "MEM", capacity), f"{path}/alluxioworker")


def open_at(path: Path, capacity: int = 1 << 20) -> LocalBlocks:
    return LocalBlocks.open([directory_at(path, capacity)], ".tmp_blocks", 1024)


async def put(blocks: LocalBlocks, block: int, data: bytes) -> None:
    await blocks.create(WRITER, block, len(data))  # type: ignore[arg-type]
    writer = blocks.open_writer(WRITER, block)  # type: ignore[arg-type]
    await writer.write(data)
    writer.close()
    await blocks.commit(WRITER, block)  # type: ignore[arg-type]


async def get(blocks: LocalBlocks, block: int) -> bytes | None:
    reader = await blocks.open_reader(block)  # type: ignore[arg-type]
    if reader is None:
        return None
    try:
        return await reader.read(0, reader.length_bytes)
    finally:
        reader.close()
