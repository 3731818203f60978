"""Reads a block that a client on this host is writing, so that a written-through file's bytes reach the worker once.

Only blocks in memory serve as a source: a file must still be stored when a disk of the cache fails. The block's file
stays open until the next one is needed, so it may be committed, evicted or discarded meanwhile.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

from pyalluxio.errors import InvalidArgument
from pyalluxio.ids import BlockId
from pyalluxio.worker.block_io import ReadFile
from pyalluxio.worker.local_blocks import LocalBlocks

PIECE_BYTES = 2 << 20


class BlockSource:
    """The source of one stream."""

    def __init__(self, blocks: LocalBlocks) -> None:
        self._blocks = blocks
        self._block_id: BlockId | None = None
        self._file: ReadFile | None = None

    async def pieces(self, block_id: BlockId, offset: int, length: int) -> AsyncIterator[bytes]:
        """Yield a range of a block; nothing if it cannot be opened. Raises OutOfRange: the block is shorter."""
        if offset < 0 or length <= 0:
            raise InvalidArgument(f"WriteBlock cannot copy {length} bytes at {offset} from block {block_id}.")
        if block_id != self._block_id or self._file is None:
            self.close()
            self._block_id, self._file = block_id, self._blocks.open_unfinished(block_id)
        if self._file is None:
            return
        for start in range(offset, offset + length, PIECE_BYTES):
            yield await self._file.read(start, min(PIECE_BYTES, offset + length - start))
            await asyncio.sleep(0)  # neither reading nor an upload that only gathers lets other calls run

    def close(self) -> None:
        if self._file is not None:
            self._file.close()
            self._file = None
