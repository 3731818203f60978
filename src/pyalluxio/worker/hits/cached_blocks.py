"""Opens the files of cached blocks in any process of a worker, without the store.

Rule 1: only a block in the index is opened. If anything is wrong with its file, it counts as not cached here; the main
        process then reads it, and deals with the damage.
Rule 2: the event loop never waits for a disk. It opens a file only if the kernel has its path in memory, and sends only
        bytes that are in the page cache. Checksums on a disk come from the index, or else from a thread.
Rule 3: only the file of a large block on a disk stays open after its reply, for a moment: rule 2 makes opening it as
        expensive as a range. In memory its space would be missed after an eviction.
"""

from __future__ import annotations

import asyncio
import os
from collections import OrderedDict
from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec import Struct

from pyalluxio.errors import Unavailable
from pyalluxio.runtime import system_calls
from pyalluxio.wire.blocks.checksums import PIECE_BYTES, Checksums, stored_checksums
from pyalluxio.worker.disk import page_file
from pyalluxio.worker.disk.block_index import DIRECTORY_MASK, IS_PARTIAL, BlockIndex
from pyalluxio.worker.disk.block_io import ReadFile
from pyalluxio.worker.disk.blocks import PARTIAL_FOLDER, PARTIAL_SUFFIX
from pyalluxio.worker.disk.disk import Disk
from pyalluxio.worker.disk.local_blocks import LocalBlocks

# Each process remembers the checksums of large blocks, for their further ranges: those of 32 GB take 8 MB.
REMEMBERED_FROM_BYTES: Final = 4 << 20
REMEMBERED_BYTES_MAX = 32 << 30
KEPT_OPEN_MAX: Final = 64
KEPT_OPEN_S = 0.25

# Others, such as NFS and FUSE, may ask their server about a file that the kernel has in memory.
_LOCAL_TYPES: Final = ("ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "overlay")
_READING: Final = os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK


class NeedsDisk(Exception):
    """The kernel may have to wait for a disk, so a thread has to do this."""


class Folder(NamedTuple):
    """A storage directory. is_local  its file system answers from the kernel's caches without waiting"""

    disk: Disk
    is_local: bool
    is_top_tier: bool


def folders_of(blocks: LocalBlocks) -> list[Folder]:
    """Return the directories in the order of the index."""
    disks = {location: blocks.disk(location) for location in blocks.store.locations}
    top = blocks.store.locations[0].tier
    return [
        Folder(disk, blocks.files.types.get(location) in _LOCAL_TYPES, location.tier == top)
        for location, disk in disks.items()
    ]


class CachedBlock(Struct, gc=False):
    """The open file of a block, or of some of its pages.

    entry      of the index
    checksums  None for a block that an older worker has stored
    mapped_at  see `is_in_page_cache`
    """

    block_id: int
    entry: int
    length_bytes: int
    is_partial: bool
    folder: Folder
    path: str
    descriptor: int
    checksums: Checksums | None
    mapped_at: int = 0

    def is_warm(self, begin: int, end: int) -> bool:
        """Return whether the pieces around a range can be read without waiting for the disk."""
        disk = self.folder.disk
        if disk.why_given_up or not self.folder.is_local:
            return disk.is_in_memory and not disk.why_given_up
        begin, end = begin - begin % PIECE_BYTES, min(end + -end % PIECE_BYTES, self.length_bytes)
        return system_calls.is_in_page_cache(self.descriptor, begin, end, self.mapped_at)

    def close(self) -> None:
        if self.mapped_at:
            system_calls.unmap(self.mapped_at, self.length_bytes)
        os.close(self.descriptor)


class CachedBlocks:
    """The cache as one process sees it."""

    def __init__(self, index: BlockIndex, folders: Sequence[Folder]) -> None:
        self.index = index
        self._folders = folders
        self._remembered: OrderedDict[tuple[int, int], Checksums] = OrderedDict()  # by id and entry of the index
        self._remembered_bytes = 0
        self._kept_open: dict[int, CachedBlock] = {}  # while no reply uses them
        self._closing: asyncio.TimerHandle | None = None

    def open(self, block_id: int, block_bytes: int, begin: int, end: int, entry: int = 0) -> CachedBlock | None:
        """Return a block if it is whole, or has the pages of a range.

        block_bytes  the length that the reader expects; 0: unknown, which finds no pages
        entry        of the index, if a thread of its disk calls this

        Raises:   NeedsDisk: use `open_waiting`.
        """
        may_wait = entry != 0
        if not (entry := entry or self.index.find(block_id)):
            return None
        folder, is_partial = self._folders[entry & DIRECTORY_MASK], entry & IS_PARTIAL != 0
        disk = folder.disk
        if disk.why_given_up:
            return None
        if not may_wait and (kept := self._kept_open.pop(block_id, None)):
            if kept.entry == entry and kept.length_bytes >= block_bytes:
                kept.mapped_at = kept.mapped_at or system_calls.map_file(kept.descriptor, 0, kept.length_bytes)
                return kept
            self.close(kept)
        path = f"{disk.path}/{PARTIAL_FOLDER}/{block_id}{PARTIAL_SUFFIX}" if is_partial else f"{disk.path}/{block_id}"
        checksums = remembered = self._remembered.get((block_id, entry))
        if not (may_read := may_wait or disk.is_in_memory) and not remembered:
            checksums = self.index.checksums(block_id, entry)
        if not may_read and not (folder.is_local and (checksums or is_partial)):
            raise NeedsDisk
        descriptor = -1
        try:
            descriptor = (
                system_calls.open_unnoticed(path, _READING, may_wait) if folder.is_local else os.open(path, _READING)
            )
            length = os.lseek(descriptor, 0, os.SEEK_END)
            if is_partial:
                checksums = page_file.read_slots(descriptor, length, block_id, block_bytes, begin, end, may_read)
                length = block_bytes if checksums else -1
            elif checksums is None:
                checksums = stored_checksums(descriptor, path)
            if length >= REMEMBERED_FROM_BYTES and checksums and not (remembered or is_partial or may_wait):
                self._remember(block_id, entry, checksums)
            if length >= block_bytes >= 0 and (checksums is None or checksums.length_bytes == length):
                block = CachedBlock(block_id, entry, length, is_partial, folder, path, descriptor, checksums)
                descriptor = -1
                return block
        except OSError:
            if not may_read:
                raise NeedsDisk from None
        finally:
            if descriptor >= 0:
                os.close(descriptor)
        return None

    async def open_waiting(self, block_id: int, block_bytes: int, begin: int, end: int) -> CachedBlock | None:
        """Like `open`, in a thread of the block's disk if necessary."""
        try:
            return self.open(block_id, block_bytes, begin, end)
        except NeedsDisk:
            if not (entry := self.index.find(block_id)):
                return None
        disk = self.disk_of(entry)
        try:
            block = await disk.transfer(self.open, block_id, block_bytes, begin, end, entry, unclaimed=self.close)
        except Unavailable:  # the disk was given up, and its blocks with it
            return None
        return self.opened_in_thread(block)

    def disk_of(self, entry: int) -> Disk:
        return self._folders[entry & DIRECTORY_MASK].disk

    def opened_in_thread(self, block: CachedBlock | None) -> CachedBlock | None:
        """Keep the checksums that a thread has loaded. Return its block, or close it if it has left the cache."""
        if block is None or self.index.find(block_id := block.block_id) != (entry := block.entry):
            self.close(block)
            return None
        if block.checksums and not block.is_partial:
            if block.length_bytes >= REMEMBERED_FROM_BYTES:
                self._remember(block_id, entry, block.checksums)
            if block.folder.is_local and not self.index.checksums(block_id, entry):
                self.index.keep_checksums(block_id, entry, block.checksums)
        return block

    def of_fetch(self, block_id: int, file: ReadFile) -> CachedBlock:
        """Return the file that a fetch writes, for sending from it. Do not close it."""
        assert file.checksums is not None, "a fetch computes them"
        folder = next((each for each in self._folders if each.disk is file.disk), Folder(file.disk, False, False))
        length = file.checksums.length_bytes
        return CachedBlock(block_id, 0, length, True, folder, file.path, file.descriptor, file.checksums)

    def release(self, block: CachedBlock) -> None:
        """Close a block in the step that has opened it, or keep it by rule 3."""
        if block.length_bytes < REMEMBERED_FROM_BYTES or block.is_partial or not block.folder.is_local:
            os.close(block.descriptor)
        elif len(self._kept_open) >= KEPT_OPEN_MAX:
            block.close()
        else:
            self._kept_open[block.block_id] = block
            self._closing = self._closing or asyncio.get_running_loop().call_later(KEPT_OPEN_S, self._close_kept)

    def _close_kept(self) -> None:
        self._closing = None
        while self._kept_open:
            self.close(self._kept_open.popitem()[1])

    def close(self, block: CachedBlock | None) -> None:
        """Close a block that was open across a wait."""
        if block is None:
            return
        disk = block.folder.disk
        is_cached = disk.is_usable and self.index.find(block.block_id) == block.entry
        if disk.is_in_memory or (block.folder.is_local and is_cached):
            block.close()
        else:  # the last close of a deleted file writes to its disk
            disk.post_close(block.close)

    def forget(self, block_id: int) -> None:
        """Load the checksums of a block again at its next read, since a reader has found a mismatch."""
        self.close(self._kept_open.pop(block_id, None))
        if self.index.checksums(block_id, entry := self.index.find(block_id)):
            self.index.keep_checksums(block_id, entry, None)
        if checksums := self._remembered.pop((block_id, entry), None):
            self._remembered_bytes -= checksums.length_bytes

    def _remember(self, block_id: int, entry: int, checksums: Checksums) -> None:
        if (block_id, entry) not in self._remembered:
            self._remembered[block_id, entry] = checksums
            self._remembered_bytes += checksums.length_bytes
        while self._remembered_bytes > REMEMBERED_BYTES_MAX:
            self._remembered_bytes -= self._remembered.popitem(last=False)[1].length_bytes
