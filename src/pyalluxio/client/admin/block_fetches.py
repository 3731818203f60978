"""Making one worker keep a block that another has: it fetches a copy, or holds on to the one that it made for a reader.

This is the call by which clients have a block cached, so official workers take it as well.
"""

from __future__ import annotations

from typing import Any

from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.methods import method

COPY_TIMEOUT_S = 180.0


class BlockFetches:
    """Asks workers, each over a connection of its own."""

    def __init__(self, options: ChannelOptions, timeout_s: float = COPY_TIMEOUT_S) -> None:
        self._options = options
        self._timeout_s = timeout_s

    async def copy(self, target: Any, source: Any, block_id: int, length_bytes: int) -> None:
        """Return when `target` has the block; both are `WorkerNetAddress` messages.

        Raises:   what the target answers, such as OutOfSpace, or Unavailable when it cannot reach the source.
        """
        channel = Channel(f"{target.host}:{target.rpcPort}", self._options)
        request = pb.CacheRequest(
            block_id=block_id, length=length_bytes, source_host=source.host, source_port=source.dataPort
        )
        try:
            await channel.unary(method("alluxio.grpc.block.BlockWorker", "Cache"), request, self._timeout_s)
        finally:
            await channel.close()
