"""Calls of workers that make, move and remove copies of blocks; official workers take them, too."""

from __future__ import annotations

import asyncio
from typing import Any

from pyalluxio.client.admin.block_fetches import BlockFetches
from pyalluxio.errors import DeadlineExceeded, ResourceExhausted, Status, UfsError
from pyalluxio.master.jobs.file_parts import Block
from pyalluxio.master.jobs.load.load_calls import LoadCalls
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.methods import method

LOAD_TIMEOUT_S = 300.0
MOVE_TIMEOUT_S = 180.0
# A worker waits for the readers of a block before it removes it; a busy one is removed another time.
REMOVE_TIMEOUT_S = 10.0


class WorkerCalls:
    """The calls; every address is a `WorkerNetAddress` message, every error that of the worker."""

    def __init__(self, options: ChannelOptions) -> None:
        self._options = options
        self._fetches = BlockFetches(options)
        self._loads = LoadCalls(options)

    async def copy(self, target: Any, source: Any, block_id: int, length_bytes: int) -> None:
        """Return when `target` has the block, and keeps it until the under storage has it."""
        await self._fetches.copy(target, source, block_id, length_bytes)

    async def load(self, target: Any, block: Block) -> None:
        """Let a worker read a block from the under storage.

        Raises:   UfsError: the worker answered that it cannot; another one probably cannot, either.
        """
        address = _address(target)
        try:
            async with asyncio.timeout(LOAD_TIMEOUT_S):
                refused = await self._loads.load(address, "replication", "", (block,))
        except TimeoutError:
            raise DeadlineExceeded(
                f"Worker {address} did not load block {block.block_id} of {block.path} in {LOAD_TIMEOUT_S:g} s."
            ) from None
        if refused:
            refusal = refused[block.block_id]
            kind = ResourceExhausted if refusal.code == Status.RESOURCE_EXHAUSTED else UfsError
            raise kind(f"Worker {address} did not load it: {refusal.reason}")

    async def move(self, target: Any, block_id: int, medium: str) -> None:
        """Let a worker move its copy to a directory of a medium."""
        request = pb.MoveBlockRequest(block_id=block_id, medium_type=medium)
        await self._call(target, "MoveBlock", request, MOVE_TIMEOUT_S)

    async def remove(self, target: Any, block_id: int) -> None:
        """Let a worker remove its copy."""
        await self._call(target, "RemoveBlock", pb.RemoveBlockRequest(block_id=block_id), REMOVE_TIMEOUT_S)

    async def close(self) -> None:
        """End all connections; later calls connect again."""
        await self._loads.close()

    async def _call(self, target: Any, name: str, request: Any, timeout_s: float) -> None:
        async with Channel(_address(target), self._options) as channel:
            await channel.unary(method("alluxio.grpc.block.BlockWorker", name), request, timeout_s)


def _address(target: Any) -> str:
    return f"{target.host}:{target.rpcPort}"
