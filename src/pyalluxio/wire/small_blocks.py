"""What clients and workers agree on for blocks, and ranges of them, that take one call instead of a stream."""

from __future__ import annotations

BLOCK_LINKS = "pyalluxio.block.BlockLinkService"
SMALL_BLOCKS = "pyalluxio.block.SmallBlockService"
# Up to this size, setting up a stream or a short circuit takes longer than sending the bytes.
SMALL_BLOCK_BYTES_MAX = 256 << 10
