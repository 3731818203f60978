"""The blocks of this worker: the store's decisions, and the file operations that follow from them.

There is no `await` between a decision and queueing its file operations, and the queue of each disk keeps their order
(`disk`). So a block that was evicted and written again cannot lose its new file. The store commits a block only after
its file has its final name, so readers find a file for every block that the store knows.
"""

from __future__ import annotations

import asyncio
import logging
import math
import os
import time
from collections.abc import Awaitable, Callable, Collection
from functools import partial

from msgspec import Struct

from pyalluxio.errors import (
    DeadlineExceeded,
    Unavailable,
)
from pyalluxio.ids import BlockId, InodeId, file_id_of_block
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.blocks.checksums import Checksums
from pyalluxio.worker.disk.block_index import WrittenIndex
from pyalluxio.worker.disk.block_io import Mend
from pyalluxio.worker.disk.blocks import PERMISSIONS, BlockFiles, BlockUnreadable, FoundBlock, OpenBlock, unwritten
from pyalluxio.worker.disk.disk import Disk
from pyalluxio.worker.disk.open_blocks import BlockReader
from pyalluxio.worker.disk.startup import Saved, open_directories
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.disk.waiting_writers import WaitingWriters
from pyalluxio.worker.store import (
    BlockIsRead,
    BlockStore,
    CommittedBlock,
    Evicted,
    Location,
    PartialBlock,
)

log = logging.getLogger(__name__)

REMOVE_TIMEOUT_S = 60.0
# A new block trusts a measurement of its disk's free space for this long.
MEASURED_FOR_S = 1.0
# Deleting more files takes milliseconds even in memory.
DELETED_AT_ONCE_MAX = 32
# Larger numbers are evicted or forgotten in steps, between which the event loop serves other tasks.
EVICTED_AT_ONCE_MAX = 250
# Damage is counted and logged once, as long as it is among so many blocks that could not be mended.
DAMAGED_MAX = 10_000


class BlockCounts(Struct):
    """Numbers of blocks since the process started; `lost`: damaged, or on a disk that failed."""

    evicted: int = 0
    lost: int = 0
    moved: int = 0


class LocalBlocks:
    """The block store and its files."""

    def __init__(self, store: BlockStore, files: BlockFiles) -> None:
        self.store = store
        self.files = files
        self.abandoned: dict[str, list[str]] = {}  # see `Identity.abandoned`
        # Blocks found at the start that exceed a lowered quota: their files are kept until `lowered_quota` has decided.
        self.beyond_quota: list[tuple[Location, FoundBlock]] = []
        # Blocks whose length only the master knows for certain; `lengths` asks it.
        self.doubtful: set[BlockId] = set()
        self.has_doubts = asyncio.Event()
        # Found at the start and not compared with the master yet. Clients that open files themselves wait for that.
        self.unchecked: set[BlockId] = set()
        self.is_as_saved = False  # this process has begun with exactly the blocks that the last one stopped with
        self.examined = asyncio.Event()  # the store has learned all pins after a crash: see `found_blocks`
        self.counts = BlockCounts()
        # Blocks with damage that `mending` has found and not mended, the oldest first: a bit for each such piece.
        self.damaged: BoundedMap[BlockId, int] = BoundedMap(DAMAGED_MAX)
        # Tells the store of the latest hits and their locks: see `hit_log`. Without a log there are none.
        self.count_hits: Callable[[], None] = lambda: None
        self.index = WrittenIndex(store.locations)
        store.on_readable = self.index.change
        for part in store.parts(with_partial=True):
            self.index.fill(part)
        self.waiting_writers = WaitingWriters(store)
        # The space that partial blocks have for pages that are not on the disk yet; see `open_pages`.
        self.unwritten_bytes = dict.fromkeys(store.locations, 0)
        self._measured_s = dict.fromkeys(store.locations, -math.inf)
        self._waiting: dict[BlockId, list[asyncio.Future[None]]] = {}
        self._disks = {
            location: Disk(files.directory(location), is_in_memory=files.is_in_memory(location))
            for location in store.locations
        }

    @classmethod
    def open(
        cls,
        directories: list[TierDirectory],
        temporary_folder: str,
        subfolders_max: int,
        permissions: int = PERMISSIONS,
        boot_s: float | None = None,
        *,
        saved: Saved | None = None,
        is_private: bool = False,
    ) -> LocalBlocks:
        """Open every directory and add the blocks found there.

        A directory that cannot be opened becomes lost storage.

        boot_s  when this host started, in seconds since 1970; by default, the kernel's boot time

        Raises:   ConfigurationError: every directory is misconfigured.
        """
        saved = saved or Saved(BlockStore([directory.spec for directory in directories]))
        store = saved.store
        ordered = sorted(directories, key=lambda directory: directory.spec.tier)
        paths = {where: directory.path for where, directory in zip(store.locations, ordered, strict=True)}
        files = BlockFiles(
            paths,
            temporary_folder=temporary_folder,
            subfolders_max=subfolders_max,
            permissions=permissions,
            is_private=is_private,
        )
        outcome = open_directories(saved, files)
        opened = cls(store, files)
        opened.beyond_quota = outcome.beyond_quota
        opened.is_as_saved = len(files.unchanged) == len(paths) and not (outcome.beyond_quota or outcome.lost)
        for where, error in outcome.lost.items():
            opened._disks[where].give_up(str(error).rstrip("."))
            store.lose(where)
            log.error("Lost storage: %s", error)
        on_disks = [blocks for where, blocks in outcome.new.items() if not files.is_in_memory(where)]
        boot_s = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) if boot_s is None else boot_s
        opened.doubtful = unwritten([block for blocks in on_disks for block in blocks], boot_s)
        opened.unchecked = saved.unchecked
        opened.unchecked.update(block.block_id for blocks in outcome.new.values() for block in blocks)
        return opened

    def close(self) -> None:
        """Release the directories after their pending changes are done."""
        for disk in self._disks.values():
            disk.close()
        self.files.close()
        self.index.close()

    def disk(self, location: Location) -> Disk:
        return self._disks[location]

    def post_to(self, path: str, function: Callable[[], None]) -> None:
        """Run a function on the disk of a directory, unless it is lost, without waiting for it."""
        for location, disk in self._disks.items():
            if self.files.directory(location) == path:
                disk.post(function)

    def give_up(self, why: str) -> None:
        """Stop waiting for disks: the worker is about to exit."""
        for disk in self._disks.values():
            disk.give_up(why)

    @property
    def lost_storage(self) -> dict[str, list[str]]:
        """The directories that take no blocks, by tier alias."""
        lost = {alias: list(paths) for alias, paths in self.abandoned.items()}
        for where in (each.location for each in self.store.directories if not each.is_writable):
            lost.setdefault(where.tier_alias, []).append(self.files.directory(where))
        return lost

    def given_up(self) -> dict[str, str]:
        """Return the directories that are no longer used, with the reasons."""
        return {disk.path: disk.why_given_up for disk in self._disks.values() if not disk.is_usable}

    # --- space --------------------------------------------------------------------------------------------------

    def is_measured(self, location: Location) -> bool:
        """Return whether a new block may trust the last measurement of a directory's disk."""
        return time.monotonic() - self._measured_s[location] < MEASURED_FOR_S

    async def measure(self, location: Location) -> None:
        """Find out how much of a directory's quota its disk can hold. Raises Unavailable: the disk was given up."""
        self._measured_s[location] = time.monotonic()
        committed_bytes = self.store.directory(location).committed_bytes - self.unwritten_bytes[location]
        unfinished = [(block.session_id, block.block_id) for block in self.store.temporaries_in(location)]
        try:
            # As a change, so that the blocks evicted until now are deleted, and later ones are not.
            room_bytes = await self._disks[location].change(self.files.room_bytes, location, unfinished)
        finally:
            self._measured_s[location] = time.monotonic()
        self.store.limit_to_disk(location, None if room_bytes is None else committed_bytes + room_bytes)

    async def shrink_to_disk(self, location: Location) -> int:
        """Evict the copies that the disk of a directory can no longer hold; return their number."""
        await self.measure(location)
        count = 0
        while True:
            self.count_hits()
            if not (evicted := self.store.evict_surplus(location, EVICTED_AT_ONCE_MAX)):
                return count
            self.delete_evicted(evicted)
            count += len(evicted)
            await asyncio.sleep(0)

    def delete_evicted(self, evicted: list[Evicted]) -> None:
        """Delete the files of evicted blocks, all of one directory, before anything else is changed there."""
        if not evicted:
            return
        where = evicted[0].location
        disk = self._disks[where]
        is_slow = len(evicted) > DELETED_AT_ONCE_MAX
        if whole := [block.block_id for block in evicted if not block.is_partial]:
            disk.post(self.files.remove_all, where, whole, is_slow=is_slow)
        if len(whole) < len(evicted):
            partial_ids = [block.block_id for block in evicted if block.is_partial]
            disk.post(self.files.remove_partial, where, partial_ids, is_slow=is_slow)
        self.counts.evicted += len(evicted)

    # --- reading ------------------------------------------------------------------------------------------------

    async def open_reader(
        self, block_id: BlockId, length_bytes: int = 0, *, is_use: bool = True, mend: Mend | None = None
    ) -> BlockReader | None:
        """Return a reader that keeps the block from being removed; None if it is not here or its file is damaged.

        length_bytes  the length that the reader expects; 0: unknown. A shorter block counts as damaged, and stays until
                      the master has confirmed that.
        is_use        whether this read delays the block's eviction
        mend          without it, reading a damaged piece fails; `BlockReaders` passes it

        Raises:   Unavailable: the file cannot be opened now, which does not prove any damage.
        """
        block = self.store.lock(block_id, is_use=is_use)
        if block is None:
            return None
        if block.length_bytes < length_bytes:
            self.unlock(block)
            self.doubt(block_id)
            return None
        disk, may_be_only = self._disks[block.location], self.store.has_creation_pin(block_id)
        try:
            opened = await disk.transfer(
                self.files.open_block, block.location, block_id, block.length_bytes, may_be_only, unclaimed=_close_block
            )
        except Unavailable:
            self.unlock(block)
            if disk.is_usable:
                raise
            return None  # the disk was given up, and its blocks with it
        except BaseException:
            self.unlock(block)
            raise
        if opened is not None:
            if opened.checksums is not None and opened.checksums.length_bytes < block.length_bytes:
                self.store.shorten(block, opened.checksums.length_bytes)
            return BlockReader(self, block, disk, opened, mend)
        self.unlock(block)
        self.drop_damaged(block)
        return None

    def share_checksums(self, block: CommittedBlock, checksums: Checksums) -> None:
        """Spare the first hit of a new block on a disk the thread that would load its checksums."""
        if not self._disks[block.location].is_in_memory:
            self.index.keep_checksums(block.block_id, self.index.find(block.block_id), checksums)

    def doubt(self, block_id: BlockId) -> None:
        """Let `lengths` compare a block's length with the master's, and delete the block if they differ."""
        self.doubtful.add(block_id)
        self.has_doubts.set()

    async def open_for_client(self, block_id: BlockId, length_bytes: int) -> BlockReader | None:
        """Like `open_reader`, for a client that reads the file itself and would not notice known damage."""
        reader = await self.open_reader(block_id, length_bytes)
        if reader is None:
            return None
        if reader.is_cut or reader.file.is_unverifiable or block_id in self.damaged:
            reader.close()
            return None
        return reader

    async def drop_missing(self, location: Location) -> int:
        """Forget the blocks of a directory whose files another program deleted; return their number."""
        there = await self._disks[location].probe(self.files.listed, location)
        count = 0
        for part in self.store.parts():
            absent = [block for block in part if block.location == location and block.block_id not in there]
            for start in range(0, len(absent), EVICTED_AT_ONCE_MAX):
                blocks = {block.block_id: block for block in absent[start : start + EVICTED_AT_ONCE_MAX]}
                # A block written after the listing does exist; checking in the order of changes cannot miss it.
                missing = await self._disks[location].change(self.files.missing, location, blocks)
                count += sum(self._forget(blocks[block_id]) for block_id in missing)
                await asyncio.sleep(0)
            await asyncio.sleep(0)
        return count

    def _forget(self, block: CommittedBlock) -> bool:
        """Forget a block without a file, unless it was replaced meanwhile or is being read."""
        if self.store.committed(block.block_id) is not block or block.readers:
            return False
        self.store.remove(block.block_id)
        self.counts.lost += 1
        return True

    async def require_length(self, block_id: BlockId, length_bytes: int) -> None:
        """Delete a block whose length differs from the master's record, unless it is the rest of an only copy."""
        block = self.store.committed(block_id)
        if block is not None and block.length_bytes != length_bytes and not await self._keep_cut(block, length_bytes):
            log.error(
                "Deleting block %d in %s: it has %d of %d bytes, probably because the host crashed",
                block_id,
                self.files.directory(block.location),
                block.length_bytes,
                length_bytes,
            )
            self.counts.lost += 1
            await self.remove(block_id)

    async def _keep_cut(self, block: CommittedBlock, length_bytes: int) -> bool:
        """Keep a block whose checksums have that length, if an append has extended its file or a client wrote it."""
        if block.length_bytes < length_bytes and not self.store.has_creation_pin(block.block_id):
            return False
        try:
            reader = await self.open_reader(block.block_id, is_use=False)
        except BlockUnreadable:
            return False  # or the worker would never begin to serve
        if reader is None:
            return False
        reader.close()
        checksums, found_bytes = reader.file.checksums, block.length_bytes
        if not found_bytes or checksums is None or checksums.length_bytes != length_bytes:
            return False
        if found_bytes == length_bytes:
            return True
        if (evicted := self.store.lengthen(block, length_bytes)) is None:
            return False
        self.delete_evicted(evicted)
        log.error("%s has %d of %d bytes. It stays, as it may be the only copy", reader.path, found_bytes, length_bytes)
        return True

    def drop_damaged(self, block: CommittedBlock) -> None:
        if self.store.committed(block.block_id) is not block:
            return  # another reader has already handled it
        try:
            self.store.remove(block.block_id)
        except BlockIsRead:
            log.error("Damaged block %d stays until its readers have ended", block.block_id)
            return
        self.counts.lost += 1
        self._disks[block.location].post(self.files.remove, block.location, block.block_id)

    def unlock(self, block: CommittedBlock) -> None:
        self.store.unlock(block)
        if block.readers == 0:
            for waiter in self._waiting.pop(block.block_id, ()):
                if not waiter.done():
                    waiter.set_result(None)

    # --- removing -----------------------------------------------------------------------------------------------

    async def remove(
        self, block_id: BlockId, timeout_s: float = REMOVE_TIMEOUT_S, *, even_if_read: bool = False
    ) -> bool:
        """Delete a block; waits for its readers. False if it is not here.

        even_if_read  do not wait for the readers of a whole block; they keep the file that they have open

        Raises:   DeadlineExceeded: readers kept it for `timeout_s`.  FailedPrecondition: it is being written.
        """
        try:
            async with asyncio.timeout(timeout_s):
                while True:
                    try:
                        self.count_hits()
                        block = self.store.remove(block_id, even_if_read=even_if_read)
                        break
                    except BlockIsRead:
                        await self._until_unread(block_id)
        except TimeoutError:
            raise DeadlineExceeded(
                f"Block {block_id} was being read for {timeout_s:g} s; it can be removed once its readers have ended."
            ) from None
        if isinstance(block, PartialBlock):
            await self._disks[block.location].change(self.files.remove_partial, block.location, [block_id])
        elif block is not None:
            await self._disks[block.location].change(self.files.remove, block.location, block_id)
        return block is not None

    async def _until_unread(self, block_id: BlockId) -> None:
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting.setdefault(block_id, []).append(waiter)
        await waiter

    def discard_partial(self, block: PartialBlock) -> None:
        """Delete a partial block that is not locked."""
        if self.store.partial(block.block_id) is block:
            self.store.remove(block.block_id)
            self._disks[block.location].post(self.files.remove_partial, block.location, [block.block_id])

    async def lose(self, location: Location, why: str) -> None:
        """Continue without a directory whose disk failed; masters and the worker's web page report it."""
        path = self.files.directory(location)
        self._disks[location].give_up(why)
        self.store.lose(location)
        count = 0
        for part in self.store.parts(with_partial=True):
            count += self.store.forget_lost(part)
            await asyncio.sleep(0)
        self.counts.lost += count
        log.error("Lost storage: %s can no longer be used (%s); %d blocks were there", path, why, count)

    # --- pins ---------------------------------------------------------------------------------------------------

    def change_master_pins(self, pinned: Collection[InodeId], unpinned: Collection[InodeId]) -> None:
        self.store.change_master_pins(pinned, unpinned)

    def keep(self, block_id: BlockId) -> None:
        """Pin a copy like a block that a client wrote, because its source worker is leaving the cluster."""
        block = self.store.committed(block_id)
        if block is not None:
            self.store.pin_at_creation(file_id_of_block(block_id))
            self._disks[block.location].post(self.files.pin, block.location, block_id)

    def release_creation_pins(self, file_ids: Collection[InodeId]) -> None:
        """Release the writers' pins of files that are in the under storage, or deleted."""
        self.store.release_creation_pins(file_ids)
        self.waiting_writers.note_release()
        for file_id in file_ids:
            for block_id in self.store.blocks_of_file(file_id):
                block = self.store.committed(block_id)
                if block is not None:
                    self._disks[block.location].post(self.files.unpin, block.location, block_id)


class BlockReaders:
    """Opens blocks for this worker to read, so that damaged pieces are mended on the way.

    mend  replaces the damaged pieces in a range of a block: see `mending`
    """

    def __init__(self, blocks: LocalBlocks, mend: Callable[[BlockId, int, int], Awaitable[None]]) -> None:
        self.blocks = blocks
        self.mend = mend

    async def open(self, block_id: BlockId, length_bytes: int = 0, *, is_use: bool = True) -> BlockReader | None:
        """See `LocalBlocks.open_reader`."""
        return await self.blocks.open_reader(block_id, length_bytes, is_use=is_use, mend=partial(self.mend, block_id))


def _close_block(opened: OpenBlock | None) -> None:
    if opened is not None:
        os.close(opened.descriptor)
