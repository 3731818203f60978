"""The content of a file that the master does not know yet, from the worker that is looking it up in its bucket.

The master has checked the permission, and commits the file meanwhile; see `master/namespace/sync/first_reads.py`.
"""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING, Any

from pyalluxio.client.file_info import worker_address
from pyalluxio.errors import AlluxioError
from pyalluxio.wire.blocks.checksums import chunk_checksum
from pyalluxio.wire.blocks.small_blocks import FIRST_READS, SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.gen.first_read_pb2 import AwaitCachedRequest, GetLookedUpRequest
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import WorkerAddress

log = logging.getLogger(__name__)

TIMEOUT_S = 10.0  # the master gives up on the worker earlier
CACHED_TIMEOUT_S = 2.0


async def content_of(context: Context, path: str, reply: Any, *, no_cache: bool) -> bytes | None:
    """Return the file for which a GetStatusPResponse names a worker; None if it has to be opened in the usual way.

    That is so for a large file, a directory, a missing path, and after any failure.
    """
    address = worker_address(reply.lookedUpAt)
    request = GetLookedUpRequest(blockId=reply.lookedUpBlockId, noCache=no_cache, grant=reply.lookedUpGrant or None)
    try:
        await context.workers()  # a hedge needs to know whether there is another one
        if context.silent.is_avoided(address):
            return None
        with context.silent.leaving(path, address, TIMEOUT_S, "looked up", SMALL_BLOCK_BYTES_MAX, is_cold=True):
            response = await context.channel(address).unary(method(FIRST_READS, "GetLookedUp"), request, TIMEOUT_S)
    except AlluxioError as error:
        log.debug("%s has not sent %s: %s", address, path, error)
        return None
    content: bytes = response.chunk.data
    if not content or chunk_checksum(content) != response.chunkChecksum:
        log.warning("%s was damaged on its way from the worker %s, and is read again.", path, address)
        return None
    return content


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
