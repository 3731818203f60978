"""Copies files into the under storage that no worker can persist.

Blocks come from workers, or from the under storage if no worker had space for them.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from typing import Any

from pyalluxio.client.read.block_reader import ReadRange, RemoteBlockReader
from pyalluxio.errors import AlluxioError, BlockDoesNotExist, UfsError
from pyalluxio.master.namespace.under_storages import UnderStorages
from pyalluxio.master.persist.persistence import OwnTask
from pyalluxio.ufs.interface import CreateOptions, Ufs, UfsWriter
from pyalluxio.wire.channel import Channel, ChannelOptions

CHUNK_TIMEOUT_S = 60.0
COPY_BYTES = 4 << 20


class BlockCopier:
    """Streams files, one channel per block, with flow control from the storage back to the worker."""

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

    async def write(self, task: OwnTask) -> None:
        """Write a file to its temporary path.

        Raises:   the error of the storage or of the last worker; the partial file is deleted.
        """
        ufs = self._under_storages.of_mount(task.mount_id)
        length_bytes = sum(length_bytes for _, length_bytes in task.blocks)
        writer = await ufs.create(task.temp_ufs_path, CreateOptions(length_bytes=length_bytes))
        try:
            for block_id, length_bytes in task.blocks:
                await self._copy(block_id, length_bytes, writer, ufs)
        except BaseException:
            await writer.abort()
            raise
        await writer.close()

    async def _copy(self, block_id: int, length_bytes: int, writer: UfsWriter, ufs: Ufs) -> None:
        if length_bytes == 0:
            return
        addresses = list(self._addresses(block_id))
        self._rng.shuffle(addresses)
        if not addresses and (path := self._stored_at(block_id)) is not None:
            await _copy_stored(ufs, path, length_bytes, writer)
            return
        if not addresses:
            raise BlockDoesNotExist(f"No worker has block {block_id} now.")
        done = 0
        for number, address in enumerate(addresses, start=1):
            try:
                await self._copy_from(f"{address.host}:{address.dataPort}", block_id, done, length_bytes, writer)
                return
            except _Interrupted as interrupted:
                done = interrupted.position
                if number == len(addresses):
                    raise interrupted.error from interrupted
        raise AssertionError("unreachable: the last address returns or raises")

    async def _copy_from(self, address: str, block_id: int, done: int, length_bytes: int, writer: UfsWriter) -> None:
        """Append the rest of a block.

        Raises:   _Interrupted: the worker failed.  The storage's error: then its content is undefined.
        """
        channel = Channel(address, self._options)
        position = done
        reader: RemoteBlockReader | None = None
        try:
            while True:
                try:
                    if reader is None:
                        what = ReadRange(block_id, position, length_bytes - position)
                        reader = await RemoteBlockReader.open(channel, what, CHUNK_TIMEOUT_S)
                    chunk = await reader.next_chunk()
                except AlluxioError as error:
                    raise _Interrupted(position, error) from error
                if chunk is None:
                    await reader.close()
                    return
                await writer.write(chunk)
                position += len(chunk)
        except BaseException:
            if reader is not None:
                reader.cancel()
            raise
        finally:
            await channel.close()


async def _copy_stored(ufs: Ufs, path: str, length_bytes: int, writer: UfsWriter) -> None:
    source = await ufs.open_reader(path, 0, length_bytes)
    try:
        left = length_bytes
        while left > 0:
            data = await source.read(min(left, COPY_BYTES))
            if not data:
                raise UfsError(f"{path} is {left} bytes shorter than its block of {length_bytes}.")
            await writer.write(data)
            left -= len(data)
    finally:
        await source.close()


class _Interrupted(Exception):
    """A worker failed after some bytes; another one continues where it stopped."""

    def __init__(self, position: int, error: AlluxioError) -> None:
        super().__init__(str(error))
        self.position = position
        self.error = error
