"""What clients and workers agree on for blocks: the services, and the sizes up to which a block is small."""

from __future__ import annotations

WORKER = "alluxio.grpc.block.BlockWorker"
BLOCK_LINKS = "pyalluxio.block.BlockLinkService"
SMALL_BLOCKS = "pyalluxio.block.SmallBlockService"
# Up to this size, setting up a stream or a short circuit takes longer than sending the bytes.
SMALL_BLOCK_BYTES_MAX = 256 << 10
# A read or write of a local file this small is done on the event loop: a thread costs more than the copy.
INLINE_BYTES_MAX = 128 << 10
