"""Reads the blocks of an unpersisted file for a server that stores it.

They come from workers, or from the under storage if no worker had space for them. They are read by the loop that
clients use, but without pauses: if every source of a block fails, the file is tried again later.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import NamedTuple

from pyalluxio.client.file_info import BlockInfo, WorkerAddress
from pyalluxio.client.policy import Source, SourceKind
from pyalluxio.client.read.block_reader import ReadRange
from pyalluxio.client.read.block_sources import BlockSource, WorkerSource
from pyalluxio.client.read.failover import BlockRead, Sources
from pyalluxio.client.read.overflowed import open_verified
from pyalluxio.errors import BlockDoesNotExist, UfsError
from pyalluxio.ufs.checked_reader import open_checked
from pyalluxio.ufs.interface import Ufs, UfsReader, UfsWriter
from pyalluxio.wire.client.channel import Channel, ChannelOptions

CHUNK_TIMEOUT_S = 60.0
COPY_BYTES = 4 << 20


class BlockPlaces(NamedTuple):
    """A block, the workers that have it, and its path in the under storage if it has overflowed."""

    block_id: int
    length_bytes: int
    holders: Sequence[WorkerAddress]
    stored_at: str | None = None


class ServerReads:
    """The connections for one file. Workers that have failed are asked last: a silent one costs a minute each time."""

    def __init__(self, options: ChannelOptions) -> None:
        self._options = options
        self._channels: dict[WorkerAddress, Channel] = {}
        self.have_failed: set[WorkerAddress] = set()

    async def copy(self, block: BlockPlaces, ufs: Ufs | None, writer: UfsWriter) -> None:
        """Append a block. An error of the writer ends the copy, since the file's content is undefined after it."""
        sources = _Replicas(self, sorted(block.holders, key=self.have_failed.__contains__), ufs, block.stored_at)
        read = BlockRead(sources, BlockInfo(block.block_id, block.length_bytes, 0), 0, block.length_bytes)
        try:
            while not read.is_done:
                await writer.write(await read.read(COPY_BYTES))
        except BaseException:
            await read.abort()
            raise
        await read.close()
        self.have_failed.update(sources.failed.intersection(block.holders))

    def channel(self, address: WorkerAddress) -> Channel:
        if address not in self._channels:
            self._channels[address] = Channel(address.target, self._options)
        return self._channels[address]

    async def close(self) -> None:
        await asyncio.gather(*(channel.close() for channel in self._channels.values()))


class _Replicas(Sources):
    """The sources of one block, each tried once: the workers in the given order, and then its file in the storage."""

    def __init__(
        self, workers: ServerReads, holders: Sequence[WorkerAddress], ufs: Ufs | None, stored_at: str | None
    ) -> None:
        super().__init__()
        self._workers = workers
        self._ufs = ufs
        self._places: list[WorkerAddress | str] = [*holders] if stored_at is None else [*holders, stored_at]

    async def choose(self, read: BlockRead) -> BlockSource:
        place = next((place for place in self._places if place not in self.failed), None)
        if place is None:
            raise BlockDoesNotExist(f"No worker has block {read.block.block_id} now.")
        what = ReadRange(read.block.block_id, read.offset, read.end - read.offset, is_for_server=True)
        if isinstance(place, str):
            assert self._ufs is not None
            return _StoredBlock(self._ufs, place, what)
        return WorkerSource(self._workers, Source(place, SourceKind.REMOTE), what, CHUNK_TIMEOUT_S)

    def has_other_replica(self, block: BlockInfo, source: BlockSource) -> bool:
        return any(place not in self.failed and place != source.name for place in self._places)


class _StoredBlock(BlockSource):
    """A block that has a file of its own in the under storage, because no worker had space for it."""

    def __init__(self, ufs: Ufs, path: str, what: ReadRange) -> None:
        self.name = self._path = path
        self._ufs = ufs
        self._what = what
        self._left = what.length
        self._reader: UfsReader | None = None

    async def open(self) -> None:
        if verified := await open_verified(self._ufs, self._path, self._what.offset, self._what.length):
            self._reader = verified
        elif self._what.offset:  # a worker has sent the bytes before that
            self._reader = await self._ufs.open_reader(self._path, self._what.offset, self._what.length)
        else:
            self._reader = await open_checked(self._ufs, self._path)

    async def read(self, size: int) -> memoryview:
        assert self._reader is not None
        data = await self._reader.read(size)
        if not data:
            raise UfsError(f"{self._path} is {self._left} bytes shorter than block {self._what.block_id}.")
        self._left -= len(data)
        return memoryview(data)

    async def close(self) -> None:
        reader, self._reader = self._reader, None
        if reader is not None:
            await reader.close()
