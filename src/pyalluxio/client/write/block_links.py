"""Giving a new file the blocks of other files: the workers that have them link them, and no byte is sent.

A file that is written through is stored by one worker that has all of them. It may have begun while they arrived, see
`worker/ufs/head_starts.py`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio.errors import AlluxioError, BlockHasNoCopy
from pyalluxio.wire.gen import block_link_pb2
from pyalluxio.wire.methods import method
from pyalluxio.wire.small_blocks import BLOCK_LINKS

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import BlockInfo, WorkerAddress
    from pyalluxio.client.policy import Policy

AT_ONCE = 16
# The time for the under storage: this much, and a second more for each `STORED_BYTES_PER_S`.
STORED_WITHIN_S = 120.0
STORED_BYTES_PER_S = 5 << 20
AHEAD_TIMEOUT_S = 10.0
DROP_TIMEOUT_S = 2.0


class HeadStart(NamedTuple):
    """Where the file that consists of some parts will probably be stored.

    id  of an inode that exists as long as the parts
    """

    id: int
    mount_id: int
    ufs_path: str
    replaces_file: bool


class Stored(NamedTuple):
    """The blocks that a worker is to store as a file."""

    address: WorkerAddress
    sources: Sequence[BlockInfo]
    head_start_id: int

    @property
    def length(self) -> int:
        return sum(source.length for source in self.sources)

    @property
    def timeout_s(self) -> float:
        return STORED_WITHIN_S + self.length / STORED_BYTES_PER_S


def common_block_size(lengths: Sequence[int]) -> int | None:
    """Return the block size of a file whose blocks have these lengths; None if there can be no such file."""
    if not lengths or lengths[-1] < 1:
        return None
    size = lengths[0]
    return size if all(length == size for length in lengths[:-1]) and lengths[-1] <= size else None


async def link_all(
    context: Context, first_id: int, sources: Sequence[BlockInfo], copies: int, timeout_s: float
) -> None:
    """Commit the blocks from `first_id` on, each on up to `copies` workers that have its source.

    Raises:  the error of a block that no worker has linked.
    """
    waiting = enumerate(sources, first_id)

    async def link_some(rest: Iterator[tuple[int, BlockInfo]]) -> None:
        for block_id, source in rest:
            await _link(context, block_id, source, copies, timeout_s)

    tasks = [asyncio.create_task(link_some(waiting)) for _ in range(min(AT_ONCE, len(sources)))]
    try:
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _link(context: Context, block_id: int, source: BlockInfo, copies: int, timeout_s: float) -> None:
    request = block_link_pb2.LinkBlockRequest(id=block_id, sourceId=source.block_id, length=source.length)
    failure: AlluxioError = BlockHasNoCopy(f"No live worker has block {source.block_id}.")
    linked = 0
    for location in source.locations:
        try:
            await context.channel(location.address).unary(method(BLOCK_LINKS, "LinkBlock"), request, timeout_s)
        except AlluxioError as error:
            failure = error
            continue
        linked += 1
        if linked == copies:
            return
    if not linked:
        raise failure


async def worker_with_all(context: Context, sources: Sequence[BlockInfo], policy: Policy) -> WorkerAddress:
    """Return the policy's choice among the workers that have all these blocks. Raises BlockHasNoCopy."""
    common = set.intersection(*({location.address for location in source.locations} for source in sources))
    for fresh in (False, True):
        if candidates := [each for each in await context.workers(fresh=fresh) if each.address in common]:
            return policy.pick(candidates, context.settings.locality).address
    raise BlockHasNoCopy(f"No live worker has all {len(sources)} blocks from {sources[0].block_id} on.")


async def store(context: Context, blocks: Stored, command: Any) -> str | None:
    """Write and publish a file of the under storage; return its content hash, if the storage has one."""
    request = block_link_pb2.StoreBlocksRequest(
        command=command,
        blockIds=[source.block_id for source in blocks.sources],
        length=blocks.length,
        headStart=blocks.head_start_id,
    )
    reply = await context.channel(blocks.address).unary(method(BLOCK_LINKS, "StoreBlocks"), request, blocks.timeout_s)
    return str(reply.contentHash) or None


async def store_ahead(
    context: Context, start: HeadStart, number: int, sources: Sequence[BlockInfo], policy: Policy
) -> None:
    """Offer a part to the worker that has it; return when that has written it, or after a few seconds."""
    request = block_link_pb2.StoreAheadRequest(
        headStart=start.id,
        mountId=start.mount_id,
        ufsPath=start.ufs_path,
        replacesFile=start.replaces_file,
        number=number,
        blockIds=[source.block_id for source in sources],
    )
    channel = context.channel(await worker_with_all(context, sources, policy))
    await channel.unary(method(BLOCK_LINKS, "StoreAhead"), request, AHEAD_TIMEOUT_S)


async def drop_head_start(context: Context, start: HeadStart, address: WorkerAddress) -> None:
    request = block_link_pb2.DropHeadStartRequest(headStart=start.id)
    await context.channel(address).unary(method(BLOCK_LINKS, "DropHeadStart"), request, DROP_TIMEOUT_S)
