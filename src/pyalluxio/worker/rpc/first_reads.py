"""FirstReadService: a master has a file looked up with a GET, and the client that opens it gets that content."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from typing import Any

from pyalluxio.errors import AlluxioError, InvalidArgument, PermissionDenied
from pyalluxio.ids import BlockId
from pyalluxio.ufs.attributes import as_xattr
from pyalluxio.ufs.objects.objects import Fetched
from pyalluxio.wire.blocks.small_blocks import LOOKED_UP_BYTES_MAX
from pyalluxio.wire.gen.block_worker_pb2 import ReadRequest
from pyalluxio.wire.gen.first_read_pb2 import AwaitCachedResponse, LookUpResponse
from pyalluxio.worker.rpc.read_stream import ReadStreams
from pyalluxio.worker.rpc.stream_calls import check_block_id
from pyalluxio.worker.ufs.stored_ranges import StoredBlock

log = logging.getLogger(__name__)


class FirstReadService:
    """`run` is the number that this worker has registered with; `report` tells the leader about its new blocks."""

    def __init__(self, reads: ReadStreams, run: int, report: Callable[[], Awaitable[None]]) -> None:
        self._report = report
        self._reads = reads
        self._run = run

    async def look_up(self, request: Any, call: Any) -> Any:
        # Another caller could read any object, or have its content cached as the block of another file.
        if request.run != self._run:
            raise PermissionDenied("Only a master with which this worker has registered may call LookUp.")
        check_block_id(request.blockId, "LookUp")
        if not 0 < request.lengthMax <= LOOKED_UP_BYTES_MAX:
            raise InvalidArgument(f"LookUp asks for {request.lengthMax} bytes; 1 to {LOOKED_UP_BYTES_MAX} are allowed.")
        block = StoredBlock(BlockId(request.blockId), request.mountId, request.ufsPath, 0, request.lengthMax)
        known_hash = request.contentHash if request.HasField("contentHash") else None
        try:
            fetched = await self._reads.fetches.look_up(
                block, with_attributes=request.withAttributes, content_hash=known_hash
            )
        except AlluxioError as error:
            log.debug("The master has to look up %s itself: %s", request.ufsPath, error)
            return LookUpResponse(result=LookUpResponse.FAILED)
        if fetched is None:
            return LookUpResponse(result=LookUpResponse.NO_OBJECT)
        return response_for(fetched)

    async def get_looked_up(self, request: Any, call: Any) -> bytes:
        check_block_id(request.blockId, "GetLookedUp")
        length = await self._reads.fetches.looked_up_bytes(BlockId(request.blockId))
        if length > LOOKED_UP_BYTES_MAX:
            raise InvalidArgument(f"Block {request.blockId} has more than {LOOKED_UP_BYTES_MAX} bytes; use ReadBlock.")
        whole = ReadRequest(block_id=request.blockId, length=length)
        whole.open_ufs_block_options.block_size, whole.open_ufs_block_options.no_cache = length, request.noCache
        async with self._reads.opened(whole) as source:
            return await source.response(length, is_summed=True)

    async def await_cached(self, request: Any, call: Any) -> Any:
        await self._reads.fetches.until_kept()
        await self._report()
        return AwaitCachedResponse()


def response_for(fetched: Fetched) -> Any:
    return LookUpResponse(
        result=LookUpResponse.FOUND,
        lengthBytes=fetched.found.length_bytes,
        lastModifiedMs=fetched.found.last_modified_ms,
        contentHash=fetched.found.content_hash,
        isHashOpaque=fetched.found.is_hash_opaque,
        xattr=None if fetched.attributes is None else as_xattr(fetched.attributes),
    )
