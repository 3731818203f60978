"""Copies blocks away from workers that are out of service, so that these can be stopped; runs on the leading master.

A block has to be copied if only such workers have it and the under storage does not. A copy that another worker made
for its readers may be evicted there at any time, until that worker is asked to keep it. Another worker with free space
fetches a copy, using the call by which clients cache a block, so official workers do it as well. If no worker has
space, the file is written to the under storage: eviction would only lose other data instead. A file that waits to be
persisted anyway becomes due at once, and is left alone for a while.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterator
from typing import Any, Protocol

from msgspec import Struct, field

from pyalluxio.errors import AlluxioError, NotLeader
from pyalluxio.ids import file_id_of_block
from pyalluxio.journal.entries import NOT_PERSISTED, PERSISTED, TO_BE_PERSISTED
from pyalluxio.master.blocks.block_master import SLICE_COUNT, BlockMaster
from pyalluxio.master.blocks.workers import Worker, WorkerState
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import schedule_persist
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.state import inode_tree
from pyalluxio.master.state.tx import BLOCKS, INODES
from pyalluxio.wire.key_folders import is_passed_part

log = logging.getLogger(__name__)

LOOK_INTERVAL_S = 1.0
COPIES_AT_ONCE = 4
# Blocks processed before everything is counted again; there may be millions.
ROUND_MAX = 512
# Persisting usually takes seconds; if it takes longer than this, the block is copied.
PERSIST_PATIENCE_MS = 30_000

# Makes the worker at the first address fetch a block from the one at the second: block id, length in bytes.
Copy = Callable[[Any, Any, int, int], Awaitable[None]]


class Queue(Protocol):
    """The files that wait to be persisted."""

    def __contains__(self, file_id: int) -> bool: ...

    def add(self, file_id: int, wait_ms: int = 0) -> None:
        """Queue a file, or make it due earlier."""


class OnlyThere(Struct, frozen=True):
    """A block that is lost if its worker stops.

    holder  another worker that has a copy, and may evict it; 0: there is none
    is_awaited  a worker keeps a copy, but has sent no heartbeat since the drain began, and may be dead
    """

    block_id: int
    length_bytes: int
    file_id: int
    persistence_state: str
    holder: int = 0
    is_awaited: bool = False


class Room(Struct):
    """Free space of the other workers, in bytes, usable without evictions; shared by all copies of one round."""

    free_bytes: dict[int, int] = field(default_factory=dict)  # worker id -> bytes
    of_files: dict[int, int] = field(default_factory=dict)  # file id -> the worker that got its last block

    def take(self, block: OnlyThere) -> int | None:
        """Return the worker to copy a block to, None if none has space: the one with its file, else the emptiest.

        A worker can persist a file only if it has all of its blocks.
        """
        chosen = self.of_files.get(block.file_id)
        if chosen is None or self.free_bytes[chosen] < block.length_bytes:
            chosen = max(self.free_bytes, key=self.free_bytes.__getitem__, default=None)
        if chosen is None or self.free_bytes[chosen] < block.length_bytes:
            return None
        self.free_bytes[chosen] -= block.length_bytes
        self.of_files[block.file_id] = chosen
        return chosen


class WorkerDrain:
    """Drains the workers that are out of service; `run` while this master leads."""

    def __init__(self, master: FileSystemMaster, blocks: BlockMaster, copy: Copy, queue: Queue) -> None:
        self._queue = queue
        self._master = master
        self._blocks = blocks
        self._copy = copy
        self._waits_since_ms: dict[int, int] = {}  # file id -> since when its persistence is waited for
        self._hurried: set[int] = set()
        self._kept: dict[int, int] = {}  # block id -> the worker that was asked to keep its copy
        self._began_ms: dict[int, int] = {}  # by the id of a leaving worker

    async def run(self) -> None:
        """Drain workers until cancelled, or until this master no longer leads."""
        while True:
            await asyncio.sleep(LOOK_INTERVAL_S)
            leaving = self._blocks.registry.leaving()
            self._began_ms = {each.id: self._began_ms[each.id] for each in leaving if each.id in self._began_ms}
            if not leaving:
                self._waits_since_ms.clear()
                self._hurried.clear()
                self._kept.clear()
                continue
            try:
                room = self.room()
                await asyncio.gather(*(self.look_after(worker, room) for worker in leaving))
            except NotLeader:
                # A leader whose handover fails refuses changes for a short time, and continues.
                if not self._master.pipeline.is_leading:
                    return

    def room(self) -> Room:
        """Return the free space of the workers in service, without those that have fallen silent."""
        live = self._blocks.registry.in_state(WorkerState.LIVE)
        heard = self._blocks.heard_until(max((worker.last_contact_ms for worker in live), default=0))
        return Room({worker.id: _free_bytes(worker) for worker in heard})

    async def look_after(self, worker: Worker, room: Room) -> None:
        """Count the blocks that only this worker has, and copy them; failures are tried again in the next round."""
        found: list[OnlyThere] = []
        for page in self._only_there(worker):
            found += page
            await asyncio.sleep(0)
        self._blocks.registry.set_only_there(worker, len(found))
        slots = asyncio.Semaphore(COPIES_AT_ONCE)
        persisting: set[int] = set()
        due = [block for block in found if not (block.is_awaited or self._is_left_to_its_persistence(block))]

        async def save(block: OnlyThere) -> None:
            async with slots:
                try:
                    await self._save(worker, block, room, persisting)
                except NotLeader:
                    raise
                except AlluxioError as error:
                    log.warning("Block %d still exists only on %s: %s", block.block_id, worker.address.host, error)

        await asyncio.gather(*(save(block) for block in due[:ROUND_MAX]))

    def _is_left_to_its_persistence(self, block: OnlyThere) -> bool:
        if block.persistence_state != TO_BE_PERSISTED:
            return False
        now_ms = self._blocks.clock.now_ms()
        if block.file_id not in self._hurried and block.file_id in self._queue:
            self._hurried.add(block.file_id)  # once: after a failure it has to pause
            self._queue.add(block.file_id)
        return now_ms - self._waits_since_ms.setdefault(block.file_id, now_ms) < PERSIST_PATIENCE_MS

    def _only_there(self, worker: Worker) -> Iterator[list[OnlyThere]]:
        """Yield the blocks that would be lost with a worker, a page at a time; other calls may run in between."""
        registry = self._blocks.registry
        began_ms = self._began_ms.setdefault(worker.id, self._blocks.clock.now_ms())
        heard = self._blocks.heard_until(worker.last_contact_ms)
        staying = {other.id for other in heard}
        running = {other.id for other in heard if other.last_contact_ms >= began_ms}
        for slice_ in registry.blocks_of(worker.id, SLICE_COUNT):
            page = []
            with self._master.view() as context:
                for block_id in slice_:
                    holders = staying.intersection(registry.blocks.workers_of(block_id))
                    keepers = holders & {self._kept.get(block_id)}
                    if keepers & running:
                        continue
                    inode = context.tx.get(INODES, file_id_of_block(block_id))
                    length_bytes = context.tx.get(BLOCKS, block_id)
                    if inode is None or block_id not in inode.block_ids or inode.persistence_state == PERSISTED:
                        continue
                    if is_passed_part(inode.xattr):
                        continue
                    if inode.pinned or inode.persistence_state == TO_BE_PERSISTED:
                        keepers = holders  # the list of pinned files keeps the other copies
                    if length_bytes is not None and length_bytes > 0 and not keepers & running:
                        holder = min(holders, default=0)
                        page.append(
                            OnlyThere(block_id, length_bytes, inode.id, inode.persistence_state, holder, bool(keepers))
                        )
            yield page

    async def _save(self, worker: Worker, block: OnlyThere, room: Room, persisting: set[int]) -> None:
        target_id = block.holder or room.take(block)
        if target_id is not None:
            target = self._blocks.registry.live(target_id)
            await self._copy(target.address.message, worker.address.message, block.block_id, block.length_bytes)
            self._kept[block.block_id] = target_id
        elif block.file_id not in persisting and block.file_id not in self._queue:
            persisting.add(block.file_id)
            await self._master.write(None, lambda context: _persist(context, block.file_id))


def _free_bytes(worker: Worker) -> int:
    """Return the free space of the emptiest tier: a block needs it in one tier, and must not evict anything there."""
    capacity, used = worker.capacity_on_tiers, worker.used_on_tiers
    return max((size_bytes - used.get(tier, 0) for tier, size_bytes in capacity.items()), default=0)


def _persist(context: OpContext, file_id: int) -> None:
    """Schedule the persistence of a file that is complete and not in the under storage yet."""
    inode = context.tx.get(INODES, file_id)
    if inode is None or not inode.completed or inode.persistence_state not in (NOT_PERSISTED, TO_BE_PERSISTED):
        return
    path = inode_tree.path_of(context.tx, inode)
    log.info("%s is written to the under storage: no worker has space for its blocks on a worker to be removed.", path)
    schedule_persist.queue(context, inode, path, wait_ms=0)
