"""A partial block that is open: its lock, its space, and the writes to its file (`page_file`).

One fetch at a time has a block open, and decides which pages it gets (`ufs/shared_fetch.py`).
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Awaitable, Callable
from functools import partial

from pyalluxio.errors import DataLoss
from pyalluxio.ids import BlockId
from pyalluxio.wire.blocks.checksums import Checksums
from pyalluxio.worker.disk import page_file
from pyalluxio.worker.disk.block_io import ReadFile, despite_full_disk, failed
from pyalluxio.worker.disk.new_blocks import NewBlocks
from pyalluxio.worker.disk.page_file import Pages, page_bytes, page_count
from pyalluxio.worker.store import CommittedBlock, PartialBlock

log = logging.getLogger(__name__)


class OpenPages:
    """Holds the lock of a partial block, or of the committed one that it has become, until `close` or `discard`."""

    def __init__(self, new_blocks: NewBlocks, block: PartialBlock, descriptor: int, found: Pages) -> None:
        self.block = block
        self.found = found  # when it was opened
        self.checksums = found.checksums
        self.is_sealed = bool(found.version)
        self.whole: CommittedBlock | None = None
        self._new_blocks = new_blocks
        self._blocks = blocks = new_blocks.blocks
        self._disk = blocks.disk(block.location)
        self._path = blocks.files.partial_path(block.location, block.block_id)
        self._descriptor = descriptor
        self._is_locked = True
        self._unwritten_bytes = 0

    @classmethod
    async def create(cls, new_blocks: NewBlocks, block_id: BlockId, block_bytes: int, reserve_bytes: int) -> OpenPages:
        """Create a partial block with space for its first pages. Raises as `NewBlocks.create`."""
        blocks = new_blocks.blocks
        block = await new_blocks.create_partial(block_id, block_bytes, reserve_bytes)
        block.is_trusted = True
        files, where = blocks.files, block.location
        create = partial(blocks.disk(where).change, files.create_partial, where, block_id, unclaimed=os.close)
        clear_disk = partial(new_blocks.grow_partial, block, 0, 0)
        try:
            descriptor = await despite_full_disk(create, clear_disk, files.partial_path(where, block_id))
        except BaseException:
            blocks.unlock(block)
            blocks.discard_partial(block)
            raise
        opened = cls(new_blocks, block, descriptor, Pages([], Checksums(block_bytes), b""))
        opened._set_unwritten(reserve_bytes)
        return opened

    @classmethod
    async def open(cls, new_blocks: NewBlocks, block: PartialBlock, known: Pages | None) -> OpenPages | None:
        """Open a partial block; delete it and return None if its file is missing, or its record damaged.

        known  its record, if the caller remembers it

        Raises:   Unavailable: the file cannot be opened now, which does not prove any damage.
        """
        blocks = new_blocks.blocks

        def open_file() -> tuple[int, Pages] | None:
            descriptor, found = -1, None
            try:
                descriptor = blocks.files.open_partial(block.location, block.block_id)
                found = known or page_file.read_pages(descriptor, block.block_id)
            except FileNotFoundError:
                return None
            except OSError as error:
                raise failed(error, blocks.files.partial_path(block.location, block.block_id)) from error
            finally:
                if found is None and descriptor >= 0:
                    os.close(descriptor)
            return None if found is None else (descriptor, found)

        blocks.store.lock_partial(block)
        try:
            opened = await blocks.disk(block.location).transfer(open_file, unclaimed=_close_opened)
        except BaseException:
            blocks.unlock(block)
            raise
        if opened is not None:
            return cls(new_blocks, block, *opened)
        log.warning("The pages of block %d are missing or damaged, and are fetched again", block.block_id)
        blocks.unlock(block)
        blocks.discard_partial(block)
        return None

    def file(self) -> ReadFile:
        """Return the file for one reader. Do not close it: all readers share its descriptor."""
        return ReadFile(self._disk, self._descriptor, self._path, self.checksums)

    async def fit(self, length_bytes: int, written_bytes: int) -> None:
        """Give the block space for `length_bytes`, of which the disk has `written_bytes`. Raises OutOfSpace."""
        if length_bytes > self.block.length_bytes:
            await self._new_blocks.grow_partial(self.block, length_bytes - self.block.length_bytes)
        elif length_bytes < self.block.length_bytes:
            self._blocks.store.resize_partial(self.block, length_bytes)
        self._set_unwritten(length_bytes - written_bytes)

    async def write(self, copy: Callable[[ReadFile, int, int], Awaitable[Checksums]], begin: int, end: int) -> int:
        """Have `copy` write whole pages, as `RangeCopy.copy` does, and return where they end; `record` them next."""
        clear_disk = partial(self._new_blocks.grow_partial, self.block, 0, end - begin)
        written = await despite_full_disk(partial(copy, self.file(), begin, end - begin), clear_disk, self._path)
        self.checksums.set_span(begin // page_bytes(), written.spans_record(0, written.length_bytes))
        self._set_unwritten(max(0, self._unwritten_bytes - written.length_bytes))
        return begin + written.length_bytes

    async def record(self, pages: range) -> None:
        """Write the slots of pages, by which other processes and later runs find them."""
        if len(pages) < page_count(self.block.block_bytes):  # a whole block is about to be committed
            slots = (self._descriptor, self.block.block_id, self.checksums, pages)
            write = partial(self._disk.transfer, page_file.write_slots, *slots)
            await despite_full_disk(write, partial(self._new_blocks.grow_partial, self.block, 0, 0), self._path)

    async def seal(self, version: bytes) -> None:
        """Record the version of all present and later pages, from when on they survive a restart."""
        block = self.block
        footer = (self._descriptor, block.block_id, block.block_bytes, version)
        write = partial(self._disk.transfer, page_file.write_footer, *footer)
        await despite_full_disk(write, partial(self._new_blocks.grow_partial, block, 0, 0), self._path)
        self.is_sealed = True

    async def damaged_pages(self) -> list[int]:
        """Read a block that has all its pages, and return those that fail their checksums. Raises Unavailable."""
        file, damaged, block_bytes = self.file(), [], self.block.block_bytes
        for page, start in enumerate(range(0, block_bytes, page_bytes())):
            try:
                await file.read(start, min(page_bytes(), block_bytes - start))
            except DataLoss:
                damaged.append(page)
            await asyncio.sleep(0)  # reading from memory does not let other calls run
        return damaged

    async def complete(self) -> CommittedBlock:
        """Commit the block, which has all its pages. It stays locked, and its file open."""
        blocks, block = self._blocks, self.block
        blocks.damaged.pop(block.block_id, None)  # of an earlier copy
        where = (block.location, block.block_id, self._descriptor, self.checksums)
        rename = partial(self._disk.change, blocks.files.complete_partial, *where)
        await despite_full_disk(rename, partial(self._new_blocks.grow_partial, block, 0, 0), self._path)
        self.whole = blocks.store.complete_partial(block)
        blocks.share_checksums(self.whole, self.checksums)
        return self.whole

    def discard(self) -> None:
        """Delete the partial block. Its descriptor stays open until `close`, since a reader may be using it."""
        self._unlock()
        self._blocks.discard_partial(self.block)

    def close(self) -> None:
        self._unlock()
        self._disk.post_close(os.close, self._descriptor)

    def _unlock(self) -> None:
        if self._is_locked:
            self._is_locked = False
            self._set_unwritten(0)
            self._blocks.unlock(self.whole or self.block)

    def _set_unwritten(self, length_bytes: int) -> None:
        self._blocks.unwritten_bytes[self.block.location] += length_bytes - self._unwritten_bytes
        self._unwritten_bytes = length_bytes


def _close_opened(opened: tuple[int, Pages] | None) -> None:
    if opened is not None:
        os.close(opened[0])
