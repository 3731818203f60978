"""Decides which blocks of other workers get a copy here, by what this host's programs read of them. No I/O, no clock.

A block is copied once reading it from elsewhere has cost as much as its copy would. Then neither choice can turn out
more than twice as dear as the other. A copy is sent and written, which counts as two reads, and it takes calls of both
workers and the leader whatever its size. So a model is copied at its third load, and a sample of 100 kB after hundreds.
"""

from __future__ import annotations

from pyalluxio.runtime.bounded_map import BoundedMap

READS_PER_COPY = 2
CALLS_BYTES = 16 << 20  # what the calls of a copy count as
BLOCKS_MAX = 16_384


class RemoteReads:
    """The bytes of the blocks that were reported most recently."""

    def __init__(self) -> None:
        self._bytes: BoundedMap[int, int] = BoundedMap(BLOCKS_MAX)

    def pay_for_copy(self, block_id: int, block_bytes: int, read_bytes: int) -> bool:
        """Count a report, and return whether the block is to be copied now. Its count then begins again."""
        total = self._bytes.pop(block_id, 0) + read_bytes
        if total >= READS_PER_COPY * block_bytes + CALLS_BYTES:
            return True
        self._bytes[block_id] = total
        return False
