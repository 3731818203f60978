"""Giving a new file the blocks of other files: the workers that have them link them, and no byte is sent."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pyalluxio.errors import AlluxioError, BlockHasNoCopy
from pyalluxio.wire.gen import block_link_pb2
from pyalluxio.wire.methods import method
from pyalluxio.wire.small_blocks import BLOCK_LINKS

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import BlockInfo

AT_ONCE = 16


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
