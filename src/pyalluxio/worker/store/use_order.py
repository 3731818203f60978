"""The blocks of one directory that could be evicted, least recently used first.

A list linked by block ids. An `OrderedDict` would move all entries when it grows, for seconds at a million blocks.
"""

from __future__ import annotations

from collections.abc import Iterator

from pyalluxio.worker.store.block_table import NONE, BlockTable, CommittedBlock


class UseOrder:
    """Holds committed blocks, whose `older` and `newer` belong to this list."""

    def __init__(self, blocks: BlockTable) -> None:
        self._blocks = blocks
        self._oldest = self._newest = NONE
        self.sum_bytes = 0

    def __iter__(self) -> Iterator[CommittedBlock]:
        """Yield the blocks, the least recently used first; the list may not change meanwhile."""
        block_id = self._oldest
        while block_id != NONE:
            block = self._blocks[block_id]
            yield block
            block_id = block.newer

    def append(self, block: CommittedBlock) -> None:
        """Add a block as the most recently used one; it must be in the table."""
        block.is_evictable = True
        block.older, block.newer = self._newest, NONE
        if self._newest == NONE:
            self._oldest = block.block_id
        else:
            self._blocks[self._newest].newer = block.block_id
        self._newest = block.block_id
        self.sum_bytes += block.length_bytes

    def remove(self, block: CommittedBlock) -> None:
        """Remove a block, if it is in this list; it and its neighbours must still be in the table."""
        if not block.is_evictable:
            return
        block.is_evictable = False
        if block.older == NONE:
            self._oldest = block.newer
        else:
            self._blocks[block.older].newer = block.newer
        if block.newer == NONE:
            self._newest = block.older
        else:
            self._blocks[block.newer].older = block.older
        self.sum_bytes -= block.length_bytes
