"""A block of this worker that is open for reading or for writing; `local_blocks` and `new_blocks` open them."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Protocol

from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId, SessionId
from pyalluxio.wire.blocks.checksums import Checksums
from pyalluxio.worker.disk.block_io import Mend, ReadFile, despite_full_disk, failed, write_all
from pyalluxio.worker.disk.blocks import BlockFiles, OpenBlock
from pyalluxio.worker.disk.disk import Disk
from pyalluxio.worker.store import CommittedBlock, TemporaryBlock

# A stream doubles its reservation, by steps between these sizes.
GROW_BYTES_MIN, GROW_BYTES_MAX = 1 << 20, 8 << 20
_COPY_BYTES = 2 << 20


class Opener(Protocol):
    """What a reader needs of `LocalBlocks`."""

    files: BlockFiles

    def unlock(self, block: CommittedBlock) -> None: ...


class Creator(Protocol):
    """What a writer needs of `NewBlocks`."""

    def keep_open(self, block: TemporaryBlock, descriptor: int) -> None: ...
    async def clear_disk(self, session_id: SessionId, block_id: BlockId, refused_bytes: int) -> None: ...
    async def grow(
        self, session_id: SessionId, block_id: BlockId, more_bytes: int, *, may_wait: bool = True
    ) -> None: ...


class BlockReader:
    """A block open for reading. It cannot be removed until this is closed."""

    def __init__(self, blocks: Opener, block: CommittedBlock, disk: Disk, opened: OpenBlock, mend: Mend | None) -> None:
        self._blocks = blocks
        self.block = block
        self.length_bytes = block.length_bytes
        self.is_cut = opened.is_cut
        self.path = blocks.files.block_path(block.location, block.block_id)
        self.file = ReadFile(disk, opened.descriptor, self.path, opened.checksums, mend)
        self._is_locked = True

    async def read(self, offset: int, length: int) -> bytes:
        """Return exactly `length` verified bytes from `offset`; raises as `ReadFile.read`."""
        return await self.file.read(offset, length)

    def close(self) -> None:
        if self._is_locked:
            self._is_locked = False
            self.file.close()
            self._blocks.unlock(self.block)


class BlockWriter:
    """Appends to a block being written and reserves room as it grows."""

    def __init__(self, blocks: Creator, block: TemporaryBlock, disk: Disk, path: str) -> None:
        self._blocks = blocks
        self._block = block
        self.disk = disk
        self.path = path
        self._descriptor = -1
        self.session_id = block.session_id
        self.block_id = block.block_id
        self.position = 0
        self.may_wait = True  # for space, until other files are persisted
        self.checksums = Checksums()  # for `NewBlocks.commit`

    async def write(self, data: bytes | memoryview) -> None:
        """Append. Raises OutOfSpace, and the position stays, if there is no room for `data`."""
        await self.reserve(self.position + len(data))
        write = partial(self.disk.transfer, self._write, data, self.position)
        await despite_full_disk(write, partial(self.clear_disk, len(data)), self.path)
        self.checksums.append(data)
        self.position += len(data)

    async def write_by(self, copy: Callable[[ReadFile, int, int], Awaitable[Checksums]], length: int) -> None:
        """Have `copy` append bytes that begin a span, as `RangeCopy.copy` does; raises as `write`."""
        await self.reserve(self.position + length)
        write = partial(copy, ReadFile(self.disk, await self.descriptor(), self.path), self.position, length)
        self.checksums.join(await despite_full_disk(write, partial(self.clear_disk, length), self.path))
        self.position += length

    async def clear_disk(self, refused_bytes: int) -> None:
        """Evict blocks because the disk has refused a write. Raises OutOfSpace."""
        await self._blocks.clear_disk(self.session_id, self.block_id, refused_bytes)

    @property
    def reserved_bytes(self) -> int:
        return self._block.reserved_bytes

    async def descriptor(self) -> int:
        """Return the descriptor of the file, for another process to write; it stays this writer's."""
        try:
            await self.disk.transfer(self._open)
        except OSError as error:
            raise failed(error, self.path) from error
        return self._descriptor

    async def reserve(self, length: int) -> None:
        """Make room for a block of `length` bytes. Raises OutOfSpace."""
        reserved, planned = self._block.reserved_bytes, self._block.planned_bytes
        missing = length - reserved
        if missing <= 0:
            return
        step = min(reserved, GROW_BYTES_MAX, planned - reserved) if planned > reserved else GROW_BYTES_MIN
        try:
            await self._blocks.grow(self.session_id, self.block_id, max(missing, step), may_wait=self.may_wait)
        except AlluxioError:
            if missing >= step:
                raise
            await self._blocks.grow(self.session_id, self.block_id, missing, may_wait=False)

    async def read(self, offset: int, length: int) -> bytes:
        """Return bytes written so far, to copy them elsewhere; verified if they were all written by this writer."""
        checksums = self.checksums if self.checksums.length_bytes == self.position else None
        return await ReadFile(self.disk, await self.descriptor(), self.path, checksums).read(offset, length)

    async def has_written(self) -> bool:
        """Return whether the file reaches the position."""
        return (await self.disk.transfer(os.fstat, await self.descriptor())).st_size >= self.position

    def close(self) -> None:
        """End writing; the block still has to be committed or aborted, which closes its file."""
        if self._descriptor >= 0:
            self._blocks.keep_open(self._block, self._descriptor)
            self._descriptor = -1

    # --- on the disk's threads ----------------------------------------------------------------------------------

    def _write(self, data: bytes | memoryview, offset: int) -> None:
        self._open()
        write_all(self._descriptor, data, offset)

    def _open(self) -> None:
        # Opened with the first bytes, so that a block of one chunk needs one call on the disk's threads, not two.
        if self._descriptor < 0:
            self._descriptor = os.open(self.path, os.O_RDWR | os.O_CLOEXEC)


async def copy_block(source: BlockReader, target: Disk, path: str) -> Checksums:
    """Copy a block into an empty file, and return its checksums; each disk is waited for by its own threads."""
    checksums = Checksums()
    for offset in range(0, source.length_bytes, _COPY_BYTES):
        data = await source.read(offset, min(_COPY_BYTES, source.length_bytes - offset))
        checksums.append(data)
        await target.transfer(_put_piece, path, offset, data)
    return checksums


def _put_piece(path: str, offset: int, data: bytes) -> None:
    try:
        with open(path, "r+b") as file:  # noqa: PTH123 - runs in a thread, paths are text
            file.seek(offset)
            file.write(data)
    except OSError as error:
        raise failed(error, path) from error
