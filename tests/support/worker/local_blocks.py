"""Blocks in a folder: opening it, writing and reading."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Any

from pyalluxio.ids import BlockId, InodeId, SessionId, block_id
from pyalluxio.worker.disk.local_blocks import BlockReaders, LocalBlocks
from pyalluxio.worker.disk.new_blocks import NewBlocks
from pyalluxio.worker.disk.paused_writers import PausedWriters
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.store import DirectorySpec

WRITER = SessionId(0x1234ABCD)
A, B = block_id(1, 0), block_id(1, 1)
C = block_id(2, 0)  # of another file


def directory_at(path: Path, capacity: int = 1 << 20) -> TierDirectory:
    return TierDirectory(DirectorySpec(0, "MEM", "MEM", capacity), f"{path}/alluxioworker")


def open_at(path: Path, capacity: int = 1 << 20) -> LocalBlocks:
    return LocalBlocks.open([directory_at(path, capacity)], ".tmp_blocks", 1024)


class Cluster:
    """What the rest of a cluster answers to a worker under test; a test replaces the methods that it cares about."""

    def is_in_service(self) -> bool:
        return True

    async def stored_files(self, file_ids: Sequence[InodeId]) -> Collection[InodeId]:
        return file_ids

    async def overflowing_file(self, file_id: InodeId) -> Any:
        return None

    async def length_of(self, block: BlockId) -> int:
        return 0

    async def mend(self, block: BlockId, begin: int, end: int) -> None:
        """Leave the damage as it is, so that the read fails."""


def adding_to(blocks: LocalBlocks, cluster: Cluster | None = None) -> NewBlocks:
    """Return what writes blocks, in a cluster whose master releases no pins."""
    answers = cluster or Cluster()
    return NewBlocks(
        BlockReaders(blocks, lambda *damaged: answers.mend(*damaged)),
        PausedWriters(lambda: answers.is_in_service()),
        make_room=lambda: asyncio.sleep(0, False),
        stored_files=lambda file_ids: answers.stored_files(file_ids),
        learn_pinner=lambda file_id: asyncio.sleep(0),
    )


async def put(blocks: LocalBlocks, block: int, data: bytes) -> None:
    new_blocks = adding_to(blocks)
    await new_blocks.create(WRITER, block, len(data))  # type: ignore[arg-type]
    writer = new_blocks.open_writer(WRITER, block)  # type: ignore[arg-type]
    await writer.write(data)
    writer.close()
    await new_blocks.commit(WRITER, block)  # type: ignore[arg-type]


async def get(blocks: LocalBlocks, block: int) -> bytes | None:
    reader = await blocks.open_reader(block)  # type: ignore[arg-type]
    if reader is None:
        return None
    try:
        return await reader.read(0, reader.length_bytes)
    finally:
        reader.close()
