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
# In the error of a worker that may not store a file, since the leader has allowed another one to.
PUBLISHED_ELSEWHERE = "is being stored by another worker"
# In the error of a worker that was refused before its request to the under storage, since the file does not exist.
NOTHING_STORED = "Nothing was stored."
# As the length in CompleteFile: that of the file's own object, if the leader finds it. Else any leader refuses it.
LENGTH_AS_STORED = -2
# In the refusal of a secure leader to let a block be written that it has not added to its file.
UNLISTED_BLOCK = "ask the master for a new block first"
