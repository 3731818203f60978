"""Blocks on their way into the cache: their space, their temporary files, and their commit.

Finding space may take more than an eviction. The master may have to say which pins can end and who is charged, and a
writer may have to wait. The parts that ask the master work on `LocalBlocks`, so this job is a layer above both.
The order of decisions and file operations is that of `local_blocks`.
"""

from __future__ import annotations

import asyncio
import os
import secrets
import time
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import TypeVar

from pyalluxio.concurrency.shielding import wait_for
from pyalluxio.errors import (
    AlluxioError,
    BlockDoesNotExist,
    OutOfSpace,
    Unavailable,
)
from pyalluxio.ids import BlockId, InodeId, SessionId, file_id_of_block
from pyalluxio.obs.request_id import current_user
from pyalluxio.wire.blocks.checksums import Checksums
from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX
from pyalluxio.worker.disk.block_io import checksums_of, despite_full_disk
from pyalluxio.worker.disk.local_blocks import EVICTED_AT_ONCE_MAX, BlockReaders
from pyalluxio.worker.disk.open_blocks import GROW_BYTES_MIN, BlockWriter, copy_block
from pyalluxio.worker.disk.paused_writers import PausedWriters
from pyalluxio.worker.disk.scrub import require_sound
from pyalluxio.worker.store import (
    CommittedBlock,
    Location,
    PartialBlock,
    Role,
    TemporaryBlock,
)

# How long a client's new block waits for space while pins are being released.
ROOM_TIMEOUT_S = 10.0
EXAMINED_TIMEOUT_S = 60.0  # likewise, while nothing may be evicted after a crash
ASK_TIMEOUT_S = 5.0

_T = TypeVar("_T")

# Returns which of these files are in the under storage, or deleted: see `writers_pins`.
StoredFiles = Callable[[Sequence[InodeId]], Awaitable[Collection[InodeId]]]


def new_session() -> SessionId:
    """Return a random id for one writer, which owns its temporary blocks under that id."""
    return SessionId(secrets.randbits(63))


class NewBlocks:
    """Adds blocks to the `LocalBlocks` of `readers`.

    make_room     releases pins that are no longer needed, and returns whether there were any: see `pins`
    learn_pinner  finds out who is charged for a pinned file: see `shares`
    """

    def __init__(
        self,
        readers: BlockReaders,
        paused: PausedWriters,
        make_room: Callable[[], Awaitable[bool]],
        stored_files: StoredFiles,
        learn_pinner: Callable[[InodeId], Awaitable[None]],
    ) -> None:
        self.readers = readers
        self.paused = paused
        self.blocks = blocks = readers.blocks
        self._store, self._files, self._waiting_writers = blocks.store, blocks.files, blocks.waiting_writers
        self._make_room = make_room
        self._stored_files = stored_files
        self._learn_pinner = learn_pinner
        self._committing: set[BlockId] = set()
        self._written: dict[BlockId, int] = {}  # descriptors that the next change of their block closes

    # --- whole blocks -------------------------------------------------------------------------------------------

    async def create(
        self,
        session_id: SessionId,
        block_id: BlockId,
        reserve_bytes: int,
        *,
        tier: int = 0,
        medium: str = "",
        pin: bool = False,
        planned_bytes: int = 0,
        may_wait: bool = True,
        is_copy: bool = False,
    ) -> str:
        """Create a block; return the path of its empty file. Cleans up if it fails or is cancelled.

        pin            the block is written by a client and may be the only copy: it is not evicted until
                       `release_creation_pins`
        planned_bytes  how large it may become, which decides its directory
        may_wait       whether such a block waits until other files are persisted; see `waiting_writers`
        is_copy        `shares.expect` has named who is charged; otherwise the user of the current call is

        Raises:   BlockAlreadyExists.  OutOfSpace.  DiskFull: the disk refuses the file even after evictions.
        """
        if not is_copy:
            self._store.shares.expect(block_id, current_user())
        where = await self._place(session_id, block_id, reserve_bytes, tier, medium, pin, planned_bytes, may_wait)
        create = partial(self.blocks.disk(where).change, self._files.create_temporary, where, session_id, block_id, pin)
        path = self._files.temporary_path(where, session_id, block_id)
        try:
            return await despite_full_disk(create, partial(self.clear_disk, session_id, block_id, 0), path)
        except BaseException:
            self.abort(session_id, block_id)
            raise

    async def put(
        self,
        block_id: BlockId,
        content: bytes | memoryview,
        *,
        tier: int = 0,
        medium: str = "",
        pin: bool = False,
        may_wait: bool = True,
    ) -> CommittedBlock:
        """Cache a small block with one call on its disk's thread instead of three. Options and errors: see `create`."""
        session_id, checksums = new_session(), Checksums()
        checksums.append(content)
        if pin:
            self._store.shares.expect(block_id, current_user())
        try:
            where = await self._place(session_id, block_id, len(content), tier, medium, pin, may_wait=may_wait)
            write = partial(self._files.put, where, session_id, block_id, content, checksums, pin)
            return await self._commit(self._temporary(session_id, block_id), checksums, lambda: write, len(content))
        finally:
            self.end_session(session_id)

    async def _place(
        self,
        session_id: SessionId,
        block_id: BlockId,
        reserve_bytes: int,
        tier: int = 0,
        medium: str = "",
        pin: bool = False,
        planned_bytes: int = 0,
        may_wait: bool = True,
    ) -> Location:
        """Create a block in the store, without a file."""

        async def reserve() -> Location:
            while True:
                is_planned = planned_bytes > reserve_bytes
                plan = planned_bytes, reserve_bytes, tier, medium, block_id
                where = self._store.location_for(*plan) if is_planned else None
                await self._evict_ahead(block_id, reserve_bytes, where, medium=medium, pin=pin)
                if (some := self._store.partial(block_id)) is not None and not some.readers:
                    self.blocks.discard_partial(some)  # the whole block replaces it
                placed = self._store.create(
                    session_id,
                    block_id,
                    reserve_bytes,
                    tier=tier,
                    medium=medium,
                    pin=pin,
                    location=where,
                    planned_bytes=planned_bytes,
                )
                self.blocks.delete_evicted(placed.evicted)
                if self.blocks.is_measured(placed.location):
                    return placed.location
                try:
                    await self.blocks.measure(placed.location)
                except BaseException:
                    self.abort(session_id, block_id)
                    raise
                if self._store.has_room(placed.location, 0):
                    return placed.location
                self.abort(session_id, block_id)  # the disk has filled up: place it again

        await self._know_payer(block_id, is_written=pin)
        return await self._reserve(block_id, reserve_bytes, reserve, is_written=pin, may_wait=may_wait)

    async def reserve_in(self, location: Location, session_id: SessionId, lengths: dict[BlockId, int]) -> None:
        """Create pinned blocks of one file in the store, for files that a directory has already. Raises OutOfSpace."""

        async def reserve() -> None:
            for block_id, length in lengths.items():
                if self._store.temporary(block_id) is None:
                    self._store.shares.expect(block_id, current_user())
                    if not self._store.has_room(location, length):
                        await self._evict_ahead(block_id, length, location, pin=True)
                    self.blocks.delete_evicted(
                        self._store.create(session_id, block_id, length, pin=True, location=location).evicted
                    )

        await self._attempt(reserve, may_unpin=True)

    async def _know_payer(self, block_id: BlockId, *, is_written: bool = False) -> None:
        if self._store.needs_pinner(block_id, is_written=is_written):
            await self._learn_pinner(file_id_of_block(block_id))

    async def grow(self, session_id: SessionId, block_id: BlockId, more_bytes: int, *, may_wait: bool = True) -> None:
        """Reserve more space; when this returns, the files of the blocks evicted for it are deleted."""
        block = self._temporary(session_id, block_id)
        evicted_count = self.blocks.counts.evicted

        async def reserve() -> None:
            await self._evict_ahead(block_id, more_bytes, block.location)
            self.blocks.delete_evicted(self._store.grow(session_id, block_id, more_bytes))

        length = block.reserved_bytes + more_bytes
        await self._reserve(block_id, length, reserve, is_written=block.is_written, may_wait=may_wait)
        if self.blocks.counts.evicted != evicted_count:
            await self.blocks.disk(block.location).change(_nothing)

    async def _reserve(
        self, block_id: BlockId, length: int, reserve: Callable[[], Awaitable[_T]], *, is_written: bool, may_wait: bool
    ) -> _T:
        """Call `reserve` until there is space for a block of `length` bytes, or none is to be expected."""
        if not is_written:
            return await self._attempt(reserve, may_unpin=False)

        async def attempt() -> _T:
            result = await self._attempt(reserve, may_unpin=True, may_wait=may_wait)
            self._waiting_writers.note_write()
            return result

        file_id = file_id_of_block(block_id)
        if not may_wait or all(length > directory.capacity_bytes for directory in self._store.directories):
            return await attempt()
        # A small block delays the older files very little, whereas it could wait for minutes behind them.
        if length <= SMALL_BLOCK_BYTES_MAX or not self._waiting_writers.has_older(file_id):
            with suppress(OutOfSpace):
                return await attempt()
        if not await self._needs_cache(file_id):
            return await attempt()
        return await self._waiting_writers.until_room(file_id, attempt, self.paused)

    async def _needs_cache(self, file_id: InodeId) -> bool:
        try:
            async with asyncio.timeout(ASK_TIMEOUT_S):
                return not await self._stored_files([file_id])
        except (AlluxioError, TimeoutError):
            return True

    async def _attempt(self, reserve: Callable[[], Awaitable[_T]], *, may_unpin: bool, may_wait: bool = True) -> _T:
        """Call `reserve`, and again after unneeded pins have ended."""
        until_s = time.monotonic() + ROOM_TIMEOUT_S
        while True:
            try:
                self.blocks.count_hits()
                return await reserve()
            except OutOfSpace:
                if may_unpin and may_wait and not self._store.knows_pins:
                    with suppress(TimeoutError):
                        await wait_for(self.blocks.examined.wait(), EXAMINED_TIMEOUT_S)
                        continue
                if not (may_unpin and time.monotonic() < until_s and await self._make_room()):
                    raise

    async def clear_disk(self, session_id: SessionId, block_id: BlockId, refused_bytes: int) -> None:
        """Evict blocks because the disk has refused bytes for which a block has a reservation. Raises OutOfSpace."""
        await self._measure_full(self._temporary(session_id, block_id).location, refused_bytes)
        await self.grow(session_id, block_id, 0)

    async def _measure_full(self, location: Location, refused_bytes: int) -> None:
        """Lower the space of a directory whose disk has refused a write, so that the next reservation evicts."""
        await self.blocks.measure(location)
        if self._store.has_room(location, 0):
            # The disk reports free space, so it is out of inodes, or the user has reached a quota of the file system.
            directory = self._store.directory(location)
            surplus_bytes = max(1, min(max(refused_bytes, GROW_BYTES_MIN), directory.evictable_bytes // 2))
            self._store.limit_to_disk(location, directory.used_bytes - surplus_bytes)

    async def _evict_ahead(
        self, block_id: BlockId, length: int, location: Location | None, *, medium: str = "", pin: bool = False
    ) -> None:
        """Free space in steps when a large block replaces very many small ones."""
        evict = partial(self._store.evict_ahead, length, EVICTED_AT_ONCE_MAX, medium=medium, block_id=block_id, pin=pin)
        while evicted := evict(location=location):
            self.blocks.delete_evicted(evicted)
            if len(evicted) < EVICTED_AT_ONCE_MAX:
                return
            location = evicted[0].location
            await asyncio.sleep(0)
            self.blocks.count_hits()

    def open_writer(self, session_id: SessionId, block_id: BlockId) -> BlockWriter:
        """Return a writer into a block that `create` began."""
        block = self._temporary(session_id, block_id)
        path = self._files.temporary_path(block.location, session_id, block_id)
        return BlockWriter(self, block, self.blocks.disk(block.location), path)

    def keep_open(self, block: TemporaryBlock, descriptor: int) -> None:
        """Keep a descriptor open for the block's next change to close, which saves a call on the disk's thread."""
        if self._store.temporary(block.block_id) is block and block.block_id not in self._written:
            self._written[block.block_id] = descriptor
        else:
            self.blocks.disk(block.location).post_close(_close, descriptor)

    async def commit(
        self, session_id: SessionId, block_id: BlockId, checksums: Checksums | None = None
    ) -> CommittedBlock:
        """Make a written block readable.

        checksums  of the bytes that were written; without them, the length and the content of the file count

        Raises:   BlockDoesNotExist: this session does not write it.  OutOfSpace: the file is longer than was reserved
                  and there is no space for the rest.  Unavailable: it is not as long as its checksums say.
        """
        block = self._temporary(session_id, block_id)
        disk, path = self.blocks.disk(block.location), self._files.temporary_path(block.location, session_id, block_id)
        checksums = checksums or await checksums_of(disk, path)
        length = checksums.length_bytes
        if length > block.reserved_bytes:
            await self.grow(session_id, block_id, length - block.reserved_bytes)

        def change() -> Callable[[], None]:
            return partial(self._close_and_commit, self._written.pop(block_id, -1), block, checksums)

        return await self._commit(block, checksums, change)

    async def _commit(
        self,
        block: TemporaryBlock,
        checksums: Checksums,
        change: Callable[[], Callable[[], None]],
        unwritten_bytes: int = 0,
    ) -> CommittedBlock:
        """Commit a block; `change` returns, for each attempt, the function that gives its file the final name."""
        session_id, block_id, length = block.session_id, block.block_id, checksums.length_bytes
        disk, path = self.blocks.disk(block.location), self._files.temporary_path(block.location, session_id, block_id)

        async def commit() -> None:
            self._committing.add(block_id)
            self.blocks.damaged.pop(block_id, None)  # of an earlier copy
            try:
                await disk.change(change(), unclaimed=partial(self._commit_unclaimed, block, length))
            finally:
                self._committing.discard(block_id)

        await despite_full_disk(commit, partial(self.clear_disk, session_id, block_id, unwritten_bytes), path)
        if block.is_written:
            self._waiting_writers.note_write()
        committed = self._store.commit(session_id, block_id, length)
        self.blocks.share_checksums(committed, checksums)
        return committed

    def _close_and_commit(self, descriptor: int, block: TemporaryBlock, checksums: Checksums) -> None:
        _close(descriptor)
        self._files.commit(block.location, block.session_id, block.block_id, checksums)

    def _commit_unclaimed(self, block: TemporaryBlock, length: int, _: None) -> None:
        """Commit a block whose writer has been cancelled: its file has its final name, so the store must know it."""
        if self._store.temporary(block.block_id) is block:
            with suppress(Unavailable):  # the disk failed meanwhile
                self._store.commit(block.session_id, block.block_id, length)

    async def link(self, session_id: SessionId, block_id: BlockId, source_id: BlockId, length: int) -> CommittedBlock:
        """Commit a pinned block with the content of another one: a second name of its file, or on another disk a copy.

        Both count towards the quota, since either may be deleted first.

        Raises:   BlockDoesNotExist: the source, with that length.  Those of `create`.
        """
        await require_sound(self.readers, source_id)
        source = await self.readers.open(source_id)
        try:
            if source is None or source.length_bytes != length or source.file.is_unverifiable:
                raise BlockDoesNotExist(f"Block {source_id} of {length} bytes is not on this worker.")
            medium = source.block.location.medium
            path = await self.create(session_id, block_id, length, medium=medium, pin=True, may_wait=False)
            disk = self.blocks.disk(self._temporary(session_id, block_id).location)
            is_linked = await disk.change(self._files.link, source.path, path, length)
            checksums = source.file.checksums if is_linked else await copy_block(source, disk, path)
            return await self.commit(session_id, block_id, checksums)
        finally:
            self.end_session(session_id)
            if source is not None:
                source.close()

    async def move(self, session_id: SessionId, block_id: BlockId, medium: str) -> None:
        """Move a block to a directory of `medium`; does nothing if it is there.

        Raises:   BlockDoesNotExist, InvalidArgument, OutOfSpace as the store does; BlockIsRead: it is being read.
        """
        self.blocks.count_hits()
        placed = self._store.begin_move(session_id, block_id, medium)
        if placed is None:
            return
        self.blocks.delete_evicted(placed.evicted)
        block = self._store.lock(block_id)
        assert block is not None, "a locked block cannot be removed"
        target = self.blocks.disk(placed.location)
        try:
            pin = self._store.has_creation_pin(block_id)
            copy = await target.change(self._files.create_temporary, placed.location, session_id, block_id, pin)
            if (source := await self.readers.open(block_id)) is None:
                raise BlockDoesNotExist(f"The file of block {block_id} is missing or too short.")
            with closing(source):
                checksums = await copy_block(source, target, copy)
            await target.change(self._files.commit, placed.location, session_id, block_id, checksums)
            self.blocks.count_hits()
            old = self._store.finish_move(block, placed.location)
        except BaseException:
            self._store.abort_move(block, placed.location)
            target.post(self._files.remove_temporary, placed.location, session_id, block_id)
            now = self._store.committed(block_id)
            if block_id not in self._committing and (now is None or now.location != placed.location):
                target.post(self._files.remove, placed.location, block_id)
            raise
        finally:
            self.blocks.unlock(block)
        self.blocks.counts.moved += 1
        self.blocks.disk(old).post(self._files.remove, old, block_id)

    def abort(self, session_id: SessionId, block_id: BlockId) -> None:
        """Discard a block being written."""
        self._discard(self._store.abort(session_id, block_id))

    def end_session(self, session_id: SessionId) -> None:
        """Discard the unfinished blocks of a session, except those that are being committed."""
        for block in self._store.end_session(session_id, self._committing):
            self._discard(block)

    # --- partial blocks -----------------------------------------------------------------------------------------

    async def create_partial(self, block_id: BlockId, block_bytes: int, reserve_bytes: int) -> PartialBlock:
        """Return a new, locked partial block without a file. Raises BlockAlreadyExists, OutOfSpace."""

        role: Role | None = None  # as admitted; a block that is created again would count as a load

        async def reserve() -> PartialBlock:
            nonlocal role
            while True:
                is_planned = block_bytes > reserve_bytes
                where = self._store.location_for(block_bytes, reserve_bytes, 0, "", block_id) if is_planned else None
                await self._evict_ahead(block_id, reserve_bytes, where)
                block, evicted = self._store.create_partial(block_id, block_bytes, reserve_bytes, where)
                self.blocks.delete_evicted(evicted)
                if role is not None:
                    self._store.assign_role(block_id, role)
                if self.blocks.is_measured(block.location):
                    return block
                role = block.role
                self.blocks.unlock(block)
                self.blocks.discard_partial(block)
                await self.blocks.measure(block.location)  # the disk may have filled up

        await self._know_payer(block_id)
        return await self._attempt(reserve, may_unpin=False)

    async def grow_partial(self, block: PartialBlock, more_bytes: int, refused_bytes: int | None = None) -> None:
        """Reserve space for further pages; as `grow`. With `refused_bytes`, as `clear_disk`."""
        if refused_bytes is not None:
            await self._measure_full(block.location, refused_bytes)
        elif not self.blocks.is_measured(block.location):
            await self.blocks.measure(block.location)
        evicted_count = self.blocks.counts.evicted

        async def reserve() -> None:
            await self._evict_ahead(block.block_id, more_bytes, block.location)
            self.blocks.delete_evicted(self._store.resize_partial(block, block.length_bytes + more_bytes))

        await self._attempt(reserve, may_unpin=False)
        if self.blocks.counts.evicted != evicted_count:
            await self.blocks.disk(block.location).change(_nothing)

    # --- parts --------------------------------------------------------------------------------------------------

    def _temporary(self, session_id: SessionId, block_id: BlockId) -> TemporaryBlock:
        block = self._store.temporary(block_id)
        if block is None or block.session_id != session_id:
            raise BlockDoesNotExist(f"Block {block_id} is not being written by this stream.")
        return block

    def _discard(self, block: TemporaryBlock) -> None:
        self.blocks.disk(block.location).post_close(
            self._close_and_remove, self._written.pop(block.block_id, -1), block
        )

    def _close_and_remove(self, descriptor: int, block: TemporaryBlock) -> None:
        _close(descriptor)
        self._files.remove_temporary(block.location, block.session_id, block.block_id)


def _close(descriptor: int) -> None:
    if descriptor >= 0:
        os.close(descriptor)


def _nothing() -> None:
    """Do nothing: waiting for this change means waiting for all earlier ones."""
