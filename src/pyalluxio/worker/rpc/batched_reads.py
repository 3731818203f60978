"""GetBlocks: the GetBlock calls of many small files in one call."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from pyalluxio.errors import AlluxioError, InvalidArgument
from pyalluxio.wire.blocks.frames import varint
from pyalluxio.wire.blocks.small_blocks import BATCH_BLOCKS_MAX, BATCH_BYTES_MAX
from pyalluxio.wire.gen import small_block_pb2
from pyalluxio.wire.status import describe

_FIELD_1 = b"\x0a"  # with a length


async def small_ranges(requests: Sequence[Any], get_block: Callable[[Any], Awaitable[bytes]]) -> bytes:
    """Return a GetBlocksResponse. The blocks are read side by side, and the error of one is only its own result."""
    total_bytes = sum(max(0, request.length) for request in requests)
    if len(requests) > BATCH_BLOCKS_MAX or total_bytes > BATCH_BYTES_MAX:
        raise InvalidArgument(
            f"GetBlocks requests {total_bytes} bytes of {len(requests)} blocks; the limits are {BATCH_BYTES_MAX} bytes "
            f"and {BATCH_BLOCKS_MAX} blocks. Use several calls."
        )

    async def result(request: Any) -> tuple[bytes, ...]:
        """Return the parts of a serialized BlockResult, so that the block's bytes are copied only once."""
        try:
            response = await get_block(request)
        except AlluxioError as error:
            status, text = describe(error, "GetBlocks")
            return (small_block_pb2.BlockResult(status=status, error=text).SerializeToString(),)
        return _FIELD_1 + varint(len(response)), response

    try:
        async with asyncio.TaskGroup() as group:
            reads = [group.create_task(result(request)) for request in requests]
    except ExceptionGroup as bugs:
        raise bugs.exceptions[0] from None
    parts: list[bytes] = []
    for read in reads:
        parts += (_FIELD_1 + varint(sum(map(len, read.result()))), *read.result())
    return b"".join(parts)
