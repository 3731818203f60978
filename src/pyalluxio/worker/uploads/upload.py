"""One file on its way into an under storage: it is opened, filled, and published with the leader's permission.

Its bytes come from a writer's stream, from this worker's blocks, or from those of its peers. Nothing of it is visible
before it is published, so an upload can begin long before its file is complete, and be dropped at any time.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import closing
from functools import partial

from pyalluxio.errors import AlluxioError, BlockDoesNotExist
from pyalluxio.ids import BlockId
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.local_blocks import BlockReaders
from pyalluxio.worker.disk.open_blocks import BlockReader
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.ufs.publishing import Publication, Published
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts
from pyalluxio.worker.uploads.transfer import Destination, LocalTransfer, Transfer

log = logging.getLogger(__name__)

# Up to this length, a file costs the main process less than the messages to another one.
SMALL_BYTES_MAX = 1 << 20


class Uploader:
    """Begins the uploads of a worker.

    peer_options  of the channels to other workers
    elsewhere     returns a transfer in a serving process; None if the worker has none
    """

    def __init__(
        self,
        readers: BlockReaders,
        mounts: UfsMounts,
        metrics: WorkerMetrics,
        peer_options: ChannelOptions,
        elsewhere: Callable[[], Transfer | None] = lambda: None,
    ) -> None:
        self.readers = readers
        self.mounts = mounts
        self._count_sent = partial(metrics.add, counters.BYTES_WRITTEN_PER_UFS)
        self._peer_options = peer_options
        self._elsewhere = elsewhere

    def local_transfer(self) -> Transfer:
        """Return a transfer for bytes that arrive in this process."""
        return LocalTransfer(self.mounts, lambda: self._peer_options, self._count_sent)

    async def open(self, destination: Destination, transfer: Transfer | None = None) -> Upload:
        """Begin an upload; `discard` it in any case. Without a transfer, one is chosen for a file made of blocks."""
        self.mounts.require_in_use(destination.mount_id)
        length_bytes = destination.options.length_bytes
        if transfer is None and (length_bytes is None or length_bytes > SMALL_BYTES_MAX):
            transfer = self._elsewhere()
        upload = Upload(self.readers, destination, transfer or self.local_transfer())
        try:
            await upload.transfer.open(destination)
        except BaseException:
            await upload.discard()
            raise
        return upload


class Upload:
    """An unpublished file."""

    def __init__(self, readers: BlockReaders, destination: Destination, transfer: Transfer) -> None:
        self.destination = destination
        self.transfer = transfer
        self._readers = readers

    async def append_block(self, block_id: int) -> None:
        """Append a block of this worker. Raises BlockDoesNotExist; DataLoss: it is damaged."""
        await self.append(require_block(block_id, await self._readers.open(BlockId(block_id))))

    async def append(self, reader: BlockReader) -> None:
        """Append an open block, and close it."""
        with closing(reader):
            await self.transfer.append_file(reader.file, reader.block.block_id, 0, reader.length_bytes)

    async def publish(self, publication: Publication | None, *, outlives_caller: bool = False) -> str | None:
        """Give the file its name, and return its content hash. Raises ConditionFailed, and as `Publication.agreed`.

        publication      None if the name is a temporary one, or the master leaves publishing to the worker
        outlives_caller  a cancelled call waits for a request that was sent, since the leader has to learn its outcome
        """
        transfer = self.transfer
        if publication is None:
            return await transfer.close()
        expected_hash = await transfer.expected_hash()
        async with publication.agreed(transfer.position, expected_hash, transfer.digest) as published:
            storing = asyncio.create_task(self._store(publication, published))
            try:
                await (asyncio.wait([storing]) if outlives_caller else storing)
            except asyncio.CancelledError:
                await asyncio.gather(storing, return_exceptions=True)
                raise
            storing.result()
        return published.content_hash

    async def _store(self, publication: Publication, published: Published) -> None:
        published.content_hash = await publication.close(self.transfer, published)
        published.length_bytes, published.was_repeated = self.transfer.position, self.transfer.was_repeated

    async def discard(self) -> None:
        """Drop the file unless it is published; may be repeated."""
        try:
            await self.transfer.abort()
        except AlluxioError as error:
            log.warning("The unfinished content of %s stays in the under storage: %s", self.destination.path, error)


def require_block(block_id: int, reader: BlockReader | None) -> BlockReader:
    """Return the reader of a block. Raises BlockDoesNotExist if there is none."""
    if reader is None:
        raise BlockDoesNotExist(f"Block {block_id} is not on this worker.")
    return reader
