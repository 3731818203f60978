"""Small files are cached, and reported to the leader, only after their reads have returned."""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING

from pyalluxio.errors import AlluxioError
from pyalluxio.wire.blocks.small_blocks import FIRST_READS
from pyalluxio.wire.gen.first_read_pb2 import AwaitCachedRequest
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import WorkerAddress

log = logging.getLogger(__name__)

CACHED_TIMEOUT_S = 2.0


async def until_cached(context: Context) -> None:
    """Wait until the master knows the copies of the small files that this client has read, so that it can free them."""

    async def ask(address: WorkerAddress) -> None:
        try:
            async with asyncio.timeout(CACHED_TIMEOUT_S):
                call = method(FIRST_READS, "AwaitCached")
                await context.channel(address).unary(call, AwaitCachedRequest(), CACHED_TIMEOUT_S)
        except (AlluxioError, TimeoutError) as error:  # official and older workers cache before they reply
            log.debug("%s has not confirmed its new copies: %r", address, error)

    await asyncio.gather(*(ask(each.address) for each in context.workers_known if context.has_called(each.address)))
