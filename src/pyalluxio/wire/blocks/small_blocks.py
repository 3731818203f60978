"""What clients and workers agree on for blocks: the services, and the sizes up to which a block is small."""

from __future__ import annotations

WORKER = "alluxio.grpc.block.BlockWorker"
BLOCK_LINKS = "pyalluxio.block.BlockLinkService"
FIRST_READS = "pyalluxio.block.FirstReadService"
SMALL_BLOCKS = "pyalluxio.block.SmallBlockService"
# Up to this size, setting up a stream or a short circuit takes longer than sending the bytes.
SMALL_BLOCK_BYTES_MAX = 256 << 10
# The most that the lookup of a file fetches of its content.
LOOKED_UP_BYTES_MAX = 1 << 20
# A read or write of a local file this small is done on the event loop: a thread costs more than the copy.
INLINE_BYTES_MAX = 128 << 10
# The limit of one FetchAhead.
BATCH_BLOCKS_MAX = 64
# A block that is fetched ahead waits in the worker's memory. For larger ones, the first byte's latency matters little.
AHEAD_BLOCK_BYTES_MAX = 8 << 20
AHEAD_HELD_S = 60.0
# As the length in CompleteFile: that of the file's own object, if the leader finds it. Else any leader refuses it.
LENGTH_AS_STORED = -2
