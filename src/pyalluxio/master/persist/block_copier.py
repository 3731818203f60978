"""Copies files into the under storage that no worker can persist, as in a cluster of official workers."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Sequence
from typing import Any

from pyalluxio.client.file_info import BlockInfo, worker_address
from pyalluxio.client.read.server_reads import BlockPlaces, ServerReads
from pyalluxio.errors import AlluxioError
from pyalluxio.master.namespace.storage.under_storages import UnderStorages
from pyalluxio.master.persist.persistence import OwnTask
from pyalluxio.ufs.digest import Digest
from pyalluxio.ufs.interface import CreateOptions, Ufs, UfsWriter
from pyalluxio.wire.client.channel import ChannelOptions

PROBE_TIMEOUT_S = 1.0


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
        self.copied_bytes = 0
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
        workers = ServerReads(self._options)
        try:
            async with asyncio.timeout(PROBE_TIMEOUT_S):
                await self._copy(BlockInfo(block_id, 1, 0), workers, None, Digest())
        except (AlluxioError, TimeoutError):
            return False
        finally:
            await workers.close()
        return True

    async def _append(self, task: OwnTask, writer: UfsWriter) -> None:
        ufs, workers = self._under_storages.of_mount(task.mount_id), ServerReads(self._options)
        try:
            for block_id, length_bytes in task.blocks:
                await self._copy(BlockInfo(block_id, length_bytes, 0), workers, ufs, writer)
                self.copied_bytes += length_bytes
        finally:
            await workers.close()

    async def _copy(self, block: BlockInfo, workers: ServerReads, ufs: Ufs | None, writer: UfsWriter) -> None:
        holders = [worker_address(message) for message in self._addresses(block.block_id)]
        self._rng.shuffle(holders)
        stored_at = None if ufs is None else self._stored_at(block.block_id)
        await workers.copy(BlockPlaces(block.block_id, block.length, holders, stored_at), ufs, writer)
