"""Copies files into the under storage that no worker can persist.

Blocks come from workers, or from the under storage if no worker had space for them. They are read by the loop that
clients use, but without pauses: if every source of a block fails, the queue of files to persist tries again later.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Sequence
from typing import Any

from pyalluxio.client.file_info import BlockInfo, WorkerAddress, worker_address
from pyalluxio.client.policy import Source, SourceKind
from pyalluxio.client.read.block_reader import ReadRange
from pyalluxio.client.read.block_sources import BlockSource, WorkerSource
from pyalluxio.client.read.failover import BlockRead, Sources
from pyalluxio.client.read.overflowed import open_verified
from pyalluxio.errors import AlluxioError, BlockDoesNotExist, UfsError
from pyalluxio.master.namespace.storage.under_storages import UnderStorages
from pyalluxio.master.persist.persistence import OwnTask
from pyalluxio.ufs.checked_reader import open_checked
from pyalluxio.ufs.digest import Digest
from pyalluxio.ufs.interface import CreateOptions, Ufs, UfsReader, UfsWriter
from pyalluxio.wire.client.channel import Channel, ChannelOptions

CHUNK_TIMEOUT_S = 60.0
PROBE_TIMEOUT_S = 1.0
COPY_BYTES = 4 << 20


class BlockCopier:
    """Streams files, with flow control from the storage back to the worker."""

    def __init__(
        self,
        under_storages: UnderStorages,
        addresses: Callable[[int], Sequence[Any]],
        options: ChannelOptions,
        rng: random.Random | None = None,
        stored_at: Callable[[int], str | None] = lambda block_id: None,
    ) -> None:
        """
        addresses  of the live workers that hold a block, as `WorkerNetAddress` messages
        stored_at  where a block is stored separately in the under storage, because no worker had space for it
        """
        self._stored_at = stored_at
        self._under_storages = under_storages
        self._addresses = addresses
        self._options = options
        self._rng = rng or random.SystemRandom()

    async def write(self, task: OwnTask, into: UfsWriter | None = None) -> None:
        """Write a file to its temporary path, or into a writer that stays open.

        Raises:   the error of the storage or of the last worker; the partial file is deleted.
        """
        if into is not None:
            await self._append(task, into)
            return
        ufs = self._under_storages.of_mount(task.mount_id)
        length_bytes = sum(length_bytes for _, length_bytes in task.blocks)
        writer = await ufs.create(task.temp_ufs_path, CreateOptions(length_bytes=length_bytes, xattr=task.xattr))
        try:
            await self._append(task, writer)
        except BaseException:
            await writer.abort()
            raise
        await writer.close()

    async def can_read(self, block_id: int) -> bool:
        """Return whether a worker sends the first byte of a block at once."""
        workers = _Workers(self._options)
        try:
            async with asyncio.timeout(PROBE_TIMEOUT_S):
                await self._copy(BlockInfo(block_id, 1, 0), workers, None, Digest())
        except (AlluxioError, TimeoutError):
            return False
        finally:
            await workers.close()
        return True

    async def _append(self, task: OwnTask, writer: UfsWriter) -> None:
        ufs, workers = self._under_storages.of_mount(task.mount_id), _Workers(self._options)
        try:
            for block_id, length_bytes in task.blocks:
                await self._copy(BlockInfo(block_id, length_bytes, 0), workers, ufs, writer)
        finally:
            await workers.close()

    async def _copy(self, block: BlockInfo, workers: _Workers, ufs: Ufs | None, writer: UfsWriter) -> None:
        """Append a block. An error of the writer ends the copy, since the file's content is undefined after it."""
        holders = [worker_address(message) for message in self._addresses(block.block_id)]
        self._rng.shuffle(holders)
        holders.sort(key=workers.have_failed.__contains__)
        sources = _Replicas(workers, holders, ufs, None if ufs is None else self._stored_at(block.block_id))
        read = BlockRead(sources, block, 0, block.length)
        try:
            while not read.is_done:
                await writer.write(await read.read(COPY_BYTES))
        except BaseException:
            await read.abort()
            raise
        await read.close()
        workers.have_failed.update(sources.failed.intersection(holders))


class _Workers:
    """The connections for one file. Workers that have failed are asked last: a silent one costs a minute each time."""

    def __init__(self, options: ChannelOptions) -> None:
        self._options = options
        self._channels: dict[WorkerAddress, Channel] = {}
        self.only_streams: set[WorkerAddress] = set()
        self.have_failed: set[WorkerAddress] = set()

    def channel(self, address: WorkerAddress) -> Channel:
        if address not in self._channels:
            self._channels[address] = Channel(address.target, self._options)
        return self._channels[address]

    async def close(self) -> None:
        await asyncio.gather(*(channel.close() for channel in self._channels.values()))


class _Replicas(Sources):
    """The sources of one block, each tried once: the workers in the given order, and then its file in the storage."""

    def __init__(
        self, workers: _Workers, holders: Sequence[WorkerAddress], ufs: Ufs | None, stored_at: str | None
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
