"""Keeps `BlockLocations.missing` current on the leader: the blocks that exist neither on a worker nor in a storage.

Most blocks that lose their last location were simply evicted, and their files are persisted. Telling the two apart
needs the inode, and there may be millions, so each file is examined only when something happens to it:

    a new leader             reads the files that are not persisted, once; the journal does not record locations
    a worker stops           the same: its locations are parked, and none of its blocks is visited
    a block loses its last location                          -> its file is examined
    a worker falls silent, or is heard again                 -> the files of its blocks are examined
    a commit changes a file that has missing blocks          -> it is examined again: it may be persisted or deleted
    a worker reports a missing block                         -> `BlockLocations.add` removes it from the set

A file counts from the moment it cannot be read. That is earlier than it is marked LOST, which is permanent and
therefore waits for workers that may return (`periodic.py`). For the same reason a killed worker counts as lost only
after minutes; here its blocks are missing as soon as it is silent.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Sequence
from typing import Protocol

from pyalluxio.conf import Configuration
from pyalluxio.ids import WorkerId, file_id_of_block
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.blocks.block_ids import BlockIds
from pyalluxio.master.blocks.block_master import MISSED_HEARTBEATS, BlockMaster
from pyalluxio.master.blocks.workers import Worker, WorkerState
from pyalluxio.master.ops.lost_files import is_lost_version
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import path_of
from pyalluxio.master.state.tx import BLOCKS, INODES, Store, View
from pyalluxio.path import is_temporary
from pyalluxio.wire.key_folders import is_passed_part

INTERVAL_S = 1.0
# Files that are examined in one step of the event loop: about 3 ms.
PAGE = 200
BLOCKS_PAGE = 5_000
# After each step, the watch pauses for this many times the step's duration.
REST = 3
SILENT_AFTER_MS = 20_000


def silent_workers(workers: Iterable[Worker], now_ms: int, conf: Configuration) -> list[Worker]:
    """Return the workers that do not count as lost yet, but have sent no heartbeat for suspiciously long."""
    interval_ms = conf.duration_ms("alluxio.worker.block.heartbeat.interval")
    since_ms = now_ms - max(SILENT_AFTER_MS, MISSED_HEARTBEATS * interval_ms)
    return [each for each in workers if each.contact is WorkerState.LIVE and each.last_contact_ms <= since_ms]


class StoredBlocks(Protocol):
    """The blocks that are stored in the under storage by themselves; `OverflowedBlocks` knows them."""

    def __contains__(self, block_id: object) -> bool: ...
    def may_have(self, block_id: int) -> bool: ...


class LostFileWatch:
    """The watch of one master; it runs while the master leads."""

    def __init__(
        self,
        store: Store,
        blocks: BlockMaster,
        stored: StoredBlocks,
        conf: Configuration,
        on_incomplete: Callable[[int], None],
    ) -> None:
        """on_incomplete  gets the id of each incomplete file that a new leader finds"""
        self._conf = conf
        self._store = store
        self._blocks = blocks
        self._locations = blocks.registry.blocks
        self._stored = stored
        # Ids of files. Those that are being written are examined when they change, the undecided ones in each round.
        self._to_examine = BlockIds()
        self._being_written = BlockIds()
        self._undecided = BlockIds()
        self._silent: set[WorkerId] = set()
        # The numbers of missing blocks and of undecided files, and the lost workers.
        self._judged: tuple[tuple[int, int], list[Worker]] = ((0, 0), [])
        self.lost_versions = BlockIds()  # of reverted files; they are reported separately
        self._on_incomplete = on_incomplete

    def changed(self, inode_ids: Collection[int]) -> None:
        """Note the inodes that a commit has changed."""
        missing, being_written = self._locations.missing, self._being_written
        if self.lost_versions:
            self._to_examine.update(each for each in inode_ids if each in self.lost_versions)
        if missing or being_written:
            self._to_examine.update(each for each in inode_ids if missing.has_file(each) or each in being_written)

    async def run(self) -> None:
        """Watch until cancelled."""
        locations = self._locations
        try:
            while not self._blocks.safe_mode.is_settled(self._blocks.clock.now_ms()):  # noqa: ASYNC110 - a time passes
                await asyncio.sleep(INTERVAL_S)
            locations.files_with_losses = self._to_examine
            parking_count = self._blocks.registry.parking_count
            await self._examine_unpersisted(is_first=True)
            while True:
                undecided_count = len(self._undecided)
                if parking_count != self._blocks.registry.parking_count:
                    parking_count = self._blocks.registry.parking_count
                    await self._examine_unpersisted(is_first=False)
                await self._notice_silence()
                await self._examine_all(self._to_examine)
                if len(self._undecided) > undecided_count:  # as many others may be decided in this round
                    self._judged = ((0, 0), [])
                undecided, self._undecided = self._undecided, BlockIds()
                await self._examine_all(undecided)
                await self._find_needed_workers()
                await asyncio.sleep(INTERVAL_S)
        finally:
            for worker in self._blocks.registry.in_state(*WorkerState):
                worker.holds_only_copies = False
            locations.files_with_losses, self._silent, self._judged = None, set(), ((0, 0), [])
            for ids in (locations.missing, self._to_examine, self._being_written, self._undecided, self.lost_versions):
                ids.clear()

    async def lost_without(self, host: str) -> str | None:
        """Return the path of a complete file that needs a host: no storage and no running worker of another one has it.

        If this master does not know the blocks of that host, any such file counts.
        """
        of_host = await self._blocks_at(host)
        heard = self._blocks.heard_until(self._blocks.clock.now_ms())
        others = {worker.id for worker in heard if worker.address.host != host}
        start: int | None = 0
        while start is not None:
            began_s = time.monotonic()
            with self._store.read() as tx:
                inodes, start = tx.unpersisted_inodes(start, PAGE)
                for inode in inodes:
                    if inode.is_directory or not inode.completed or _is_dispensable(inode):
                        continue
                    needed = [each for each in inode.block_ids if (tx.get(BLOCKS, each) or 0) > 0]
                    if any(
                        others.isdisjoint(self._locations.workers_of(each))
                        for each in needed
                        if each not in self._stored and (of_host is None or each in of_host)
                    ):
                        return path_of(tx, inode)
            await _rest(began_s)
        return None

    async def _blocks_at(self, host: str) -> BlockIds | None:
        """Return the blocks that a host's workers may have; None if that is unknown."""
        workers = [each for each in self._blocks.registry.in_state(*WorkerState) if each.address.host == host]
        arrays = [each.block_ids[:] if each.contact is WorkerState.LIVE else each.last_block_ids for each in workers]
        if not workers or any(each.registration is not None or not each.has_reported for each in workers):
            return None
        found = BlockIds()
        for block_ids in arrays:
            if block_ids is None:
                return None
            async for some in _slices(block_ids):
                found.update(some)
        return found

    async def _find_needed_workers(self) -> None:
        """Mark the lost workers that may have a missing block, and keep the registry from forgetting them.

        A block also counts while its storage has not said whether it has it.
        """
        missing, undecided = self._locations.missing, self._undecided
        now = (len(missing), len(undecided)), self._blocks.registry.in_state(WorkerState.LOST)
        if now == self._judged:
            return
        self._judged = now
        for worker in now[1]:
            is_needed = any(now[0]) and not worker.has_reported
            async for some in _slices((worker.last_block_ids or ()) if any(now[0]) and not is_needed else ()):
                if is_needed := any(each in missing or file_id_of_block(each) in undecided for each in some):
                    break
            worker.holds_only_copies = is_needed and worker.contact is WorkerState.LOST

    async def _examine_unpersisted(self, *, is_first: bool) -> None:
        start: int | None = 0
        while start is not None:
            began_s = time.monotonic()
            with self._store.read() as tx:
                inodes, start = tx.unpersisted_inodes(start, PAGE)
                for inode in inodes:
                    self._examine(tx, inode.id, inode)
            for inode in inodes:
                if is_first and inode.is_incomplete:
                    self._on_incomplete(inode.id)
            await _rest(began_s)

    async def _notice_silence(self) -> None:
        registry, earlier = self._blocks.registry, self._silent
        silent = silent_workers(registry.in_state(*WorkerState), self._blocks.clock.now_ms(), self._conf)
        self._silent = {worker.id for worker in silent}
        for worker_id in self._silent ^ earlier:
            began_s = time.monotonic()
            for block_ids in registry.blocks_of(worker_id):
                self._to_examine.update(map(file_id_of_block, block_ids))
                await _rest(began_s)
                began_s = time.monotonic()

    async def _examine_all(self, file_ids: BlockIds) -> None:
        while page := file_ids.some(0, PAGE):
            began_s = time.monotonic()
            file_ids.difference_update(page)
            with self._store.read() as tx:
                for file_id in page:
                    self._examine(tx, file_id, tx.get(INODES, file_id))
            await _rest(began_s)

    def _examine(self, tx: View, file_id: int, inode: Inode | None) -> None:
        self._being_written.discard(file_id)
        self.lost_versions.discard(file_id)
        if inode is None:
            return  # its blocks were removed from the set when they were deleted
        missing = self._locations.missing
        if missing.has_file(file_id):
            missing.difference_update(inode.block_ids)
        if is_lost_version(inode):
            self.lost_versions.add(file_id)
        if inode.is_directory or inode.persistence_state == PERSISTED or _is_dispensable(inode):
            return
        if inode.completed:
            self._add_missing(tx, file_id, inode.block_ids)
        else:
            # Its writer notices a loss; and if it writes through, the workers may evict its blocks.
            self._being_written.add(file_id)

    def _add_missing(self, tx: View, file_id: int, block_ids: Iterable[int]) -> None:
        for block_id in block_ids:
            is_held = not self._silent.issuperset(self._locations.workers_of(block_id))
            if is_held or block_id in self._stored or not tx.get(BLOCKS, block_id):
                continue
            if self._stored.may_have(block_id):
                self._undecided.add(file_id)
            else:
                self._locations.missing.add(block_id)
                self._judged = ((0, 0), [])  # another block may have returned, so that the number stays the same


def _is_dispensable(inode: Inode) -> bool:
    """Listings do not show a file with a temporary name, and a passed part is in its bucket."""
    return is_temporary(inode.name) or is_passed_part(inode.xattr)


async def _slices(block_ids: Sequence[int]) -> AsyncIterator[Sequence[int]]:
    for start in range(0, len(block_ids), BLOCKS_PAGE):
        began_s = time.monotonic()
        yield block_ids[start : start + BLOCKS_PAGE]
        await _rest(began_s)


async def _rest(began_s: float) -> None:
    await asyncio.sleep(REST * (time.monotonic() - began_s))
