"""Reads a block that a client on this host is writing, so that a written-through file's bytes reach the worker once.

Only blocks in memory serve as a source: a file must still be stored when a disk of the cache fails. The block's file
stays open while the stream uses it, so the block may be committed or discarded, or its directory given up, meanwhile.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from typing import Any

from pyalluxio.errors import InvalidArgument, Unavailable
from pyalluxio.ids import BlockId
from pyalluxio.wire.blocks.checksums import crc32c, require_sent
from pyalluxio.worker.disk.local_blocks import LocalBlocks

PIECE_BYTES = 2 << 20


class BlockSource:
    """The source of one stream."""

    def __init__(self, blocks: LocalBlocks) -> None:
        self._blocks = blocks
        self._block_id: BlockId | None = None
        self._descriptor: int | None = None

    async def pieces(self, part: Any) -> AsyncIterator[bytes]:
        """Yield the range that a `Block` message names; nothing if the block cannot be opened.

        Raises:   Unavailable: the block is shorter, or does not have the bytes that the client wrote.
        """
        block_id, offset, length = BlockId(part.block_id), part.offset_in_file, part.length
        if offset < 0 or length <= 0:
            raise InvalidArgument(f"WriteBlock cannot copy {length} bytes at {offset} from block {block_id}.")
        if self._blocks.files.is_private:
            return  # no client writes a block's file then, so the bytes would be another stream's
        if block_id != self._block_id or self._descriptor is None:
            self.close()
            self._block_id, self._descriptor = block_id, self._blocks.open_unfinished(block_id)
        if self._descriptor is None:
            return
        end, crc = offset + length, 0
        for start in range(offset, end, PIECE_BYTES):
            wanted = min(PIECE_BYTES, end - start)
            piece = os.pread(self._descriptor, wanted, start)
            if len(piece) < wanted:
                raise Unavailable(
                    f"The file of block {block_id} has fewer than the {end} bytes that were written: another program "
                    "has cut it. Write the file again."
                )
            crc = crc32c(piece, crc)
            if start + wanted == end and part.HasField("crc32c"):
                require_sent(part.crc32c, crc, f"block {block_id}")
            yield piece
            await asyncio.sleep(0)  # neither reading nor an upload that only gathers lets other calls run

    def close(self) -> None:
        """Close the block; the memory of a discarded one is in use until then."""
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None
