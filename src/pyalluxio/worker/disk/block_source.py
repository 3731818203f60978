"""Reads a block that a client on this host is writing, so that a written-through file's bytes reach the worker once.

Only blocks in memory serve as a source: a file must still be stored when a disk of the cache fails. The block's file
stays open while the stream uses it, so the block may be committed or discarded, or its directory given up, meanwhile.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator

from pyalluxio.errors import InvalidArgument, Unavailable
from pyalluxio.ids import BlockId
from pyalluxio.worker.disk.local_blocks import LocalBlocks

PIECE_BYTES = 2 << 20


class BlockSource:
    """The source of one stream."""

    def __init__(self, blocks: LocalBlocks) -> None:
        self._blocks = blocks
        self._block_id: BlockId | None = None
        self._descriptor: int | None = None

    async def pieces(self, block_id: BlockId, offset: int, length: int) -> AsyncIterator[bytes]:
        """Yield a range of a block; nothing if it cannot be opened. Raises Unavailable: the block is shorter."""
        if offset < 0 or length <= 0:
            raise InvalidArgument(f"WriteBlock cannot copy {length} bytes at {offset} from block {block_id}.")
        if block_id != self._block_id or self._descriptor is None:
            self.close()
            self._block_id, self._descriptor = block_id, self._blocks.open_unfinished(block_id)
        if self._descriptor is None:
            return
        end = offset + length
        for start in range(offset, end, PIECE_BYTES):
            wanted = min(PIECE_BYTES, end - start)
            piece = os.pread(self._descriptor, wanted, start)
            if len(piece) < wanted:
                raise Unavailable(
                    f"The file of block {block_id} has fewer than the {end} bytes that were written: another program "
                    "has cut it. Write the file again."
                )
            yield piece
            await asyncio.sleep(0)  # neither reading nor an upload that only gathers lets other calls run

    def close(self) -> None:
        """Close the block; the memory of a discarded one is in use until then."""
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None
