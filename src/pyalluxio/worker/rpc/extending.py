"""ExtendBlocks: commits the blocks of a file that an append makes; `disk/extensions.py` has the rules."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from pyalluxio.errors import InvalidArgument
from pyalluxio.ids import file_id_of_block
from pyalluxio.wire.appends import EXTENSION_BLOCKS_MAX, EXTENSION_BYTES_MAX
from pyalluxio.wire.blocks.checksums import crc32c, require_sent
from pyalluxio.wire.gen.block_link_pb2 import ExtendBlocksResponse
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.extensions import Extensions
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.store import CommittedBlock

CommitAll = Callable[[Sequence[CommittedBlock]], Awaitable[None]]  # reports blocks of one file to the master


class Extending:
    """Handles ExtendBlocks."""

    def __init__(self, extensions: Extensions, commit_all: CommitAll, metrics: WorkerMetrics) -> None:
        self._extensions = extensions
        self._commit_all = commit_all
        self._metrics = metrics

    async def extend_blocks(self, request: Any, call: Any) -> Any:
        data, source_bytes, block_bytes = memoryview(request.data), request.sourceLength, request.blockBytes
        ids = request.fileId, request.sourceFileId
        if ids[0] == ids[1] or any(each < 0 or each != file_id_of_block(each) for each in ids):
            raise InvalidArgument(f"ExtendBlocks needs the ids of two different files, not {ids[0]} and {ids[1]}.")
        if not 0 < source_bytes <= EXTENSION_BLOCKS_MAX * block_bytes - len(data) or len(data) > EXTENSION_BYTES_MAX:
            raise InvalidArgument(
                f"ExtendBlocks cannot add {len(data)} bytes to {source_bytes} in blocks of {block_bytes}: it adds "
                f"up to {EXTENSION_BYTES_MAX} bytes to a file of 1 to {EXTENSION_BLOCKS_MAX} blocks. Use WriteBlock."
            )
        require_sent(request.crc32c, crc32c(data), f"an append to file {request.sourceFileId}")
        self._metrics.active_writes += 1
        try:
            await self._commit_all(await self._extensions.extend(*ids, source_bytes, block_bytes, data))
        finally:
            self._metrics.active_writes -= 1
        self._metrics.add(counters.BYTES_WRITTEN_REMOTE, len(data))
        return ExtendBlocksResponse()
