"""Keeps a worker's store (`store/saved_store.py`) across restarts, in the file `.saved/index`.

The file is in the last usable directory, which is the most likely one to outlast a reboot. It is replaced as a whole,
from time to time and when the worker stops. A clean stop adds the *seal*: when each directory was last changed. The
next start deletes the seal, and need not read a directory that still has that time (`startup`).

Without an index, or with a damaged one, every file is examined, and the policy learns anew.
"""

from __future__ import annotations

import asyncio
import errno
import logging
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from msgspec import DecodeError, msgpack

from pyalluxio.concurrency.shielding import wait_for
from pyalluxio.errors import AlluxioError, DataLoss
from pyalluxio.worker.disk import found_blocks
from pyalluxio.worker.disk.blocks import Stamp, stamp_of
from pyalluxio.worker.disk.disk import Disk, in_own_thread
from pyalluxio.worker.disk.identity import Identity
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.saved_folder import INDEX, SEAL, SavedFolder
from pyalluxio.worker.disk.startup import Saved
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.store import BlockStore, Location, saved_store

log = logging.getLogger(__name__)

# Saving takes about a second for a million blocks, so a large cache is saved less often, and a stop waits longer.
INTERVAL_S_MIN, BLOCKS_PER_S = 60.0, 2000
READ_TIMEOUT_S, STOP_TIMEOUT_S, STOP_S_PER_BLOCK = 60.0, 5.0, 10e-6
WRITE_BYTES = 64 << 10
ROOM_SLACK_BYTES = 1 << 20  # new blocks measure their disk only once a second, and their files are rounded up


async def load(directories: Sequence[TierDirectory], *, is_lru: bool = False) -> Saved:
    """Return what the last process has saved, or else an empty store."""
    new_store = partial(BlockStore, [directory.spec for directory in directories], is_lru=is_lru)
    for directory in reversed(directories):
        try:
            data, stamps, cluster_id = await in_own_thread(_read, directory, timeout_s=READ_TIMEOUT_S)
            unchecked = await in_own_thread(saved_store.load, store := new_store(), data, cluster_id)
            return Saved(store, unchecked, stamps, has_cluster=bool(cluster_id))
        except FileNotFoundError:
            continue
        except (OSError, DataLoss) as error:
            why = str(error) or f"its disk has not answered for {READ_TIMEOUT_S:g} s"
            log.warning("Ignoring the saved index in %s, so this start takes longer: %s", directory.path, why)
    return Saved(new_store())


def _read(directory: TierDirectory) -> tuple[bytes, dict[Location, Stamp], str]:
    folder, stamps = SavedFolder(directory.path), {}
    with suppress(OSError, DataLoss, DecodeError):  # as after a crash
        stamps = msgpack.decode(b"".join(folder.chunks(SEAL, once=True)), type=dict[Location, Stamp])
    return b"".join(folder.chunks(INDEX)), stamps, Identity([directory]).cluster_id


class IndexFile:
    """Saves the index of a worker: `run` it while that serves, and `close` it when nothing changes any more."""

    def __init__(self, blocks: LocalBlocks, identity: Identity) -> None:
        self._blocks = blocks
        self._identity = identity
        self._has_served = False

    @property
    def folder(self) -> SavedFolder | None:
        """Where this worker saves its state; None if all its disks have failed."""
        return None if self._disk is None else SavedFolder(self._disk.path)

    @property
    def folders(self) -> list[SavedFolder]:
        """Where an earlier process may have saved its state, also on read-only disks."""
        return [SavedFolder(self._blocks.disk(where).path) for where in self._blocks.store.usable_locations]

    @property
    def _location(self) -> Location | None:
        return next((each.location for each in reversed(self._blocks.store.directories) if each.is_writable), None)

    @property
    def _disk(self) -> Disk | None:
        return None if self._location is None else self._blocks.disk(self._location)

    async def make_room(self, size_bytes: int) -> None:
        """Keep so much of the disk of `folder` free from now on, beside a master's headroom. Copies give way to that.

        Raises:   OSError: too little can be evicted.  Unavailable: the disk was given up.
        """
        if (where := self._location) is None:
            return
        blocks, disk = self._blocks, self._blocks.disk(where)
        blocks.files.saving_bytes = {where: size_bytes + ROOM_SLACK_BYTES}

        async def missing_bytes() -> int:
            return -(await disk.after_changes(blocks.files.room_bytes, where, ()) or 0) - ROOM_SLACK_BYTES

        if await missing_bytes() > 0:
            await blocks.shrink_to_disk(where)
            if (missing := await missing_bytes()) > 0:
                raise OSError(errno.ENOSPC, f"its disk lacks {missing} of {size_bytes} bytes; free some space there")

    @property
    def stop_timeout_s(self) -> float:
        return STOP_TIMEOUT_S + STOP_S_PER_BLOCK * self._blocks.store.block_count

    async def run(self) -> None:
        """Examine what the start has left, and then save from time to time, so that a crash loses little."""
        self._has_served, store = True, self._blocks.store
        saved_use_count = store.use_count if self._blocks.is_as_saved else -1
        await found_blocks.examine(self._blocks)
        while True:
            await asyncio.sleep(max(INTERVAL_S_MIN, store.block_count / BLOCKS_PER_S))
            if (use_count := store.use_count) != saved_use_count and await self.save():
                saved_use_count = use_count

    async def close(self) -> None:
        """Save and seal the index, unless its disk is too slow. A start that has failed leaves the old one."""
        try:
            if self._has_served:
                await wait_for(self.save(is_last=True), self.stop_timeout_s)
        except TimeoutError:
            log.warning("The index was not saved within %.0f s, so the next start takes longer", self.stop_timeout_s)

    async def save(self, *, is_last: bool = False) -> bool:
        """Replace the file, and return whether that has worked."""
        store, disk, folder = self._blocks.store, self._disk, self.folder
        if disk is None or folder is None:
            return False
        try:
            await disk.after_changes(folder.begin, INDEX)
            # Before the store is read, so that any later change of a directory breaks the seal.
            stamps = await self._stamps() if is_last else {}
            is_settled = store.knows_pins and not store.files_being_written()
            await self._write(disk, folder)
            if is_last and is_settled:
                await disk.after_changes(_seal, folder, stamps)
        except (OSError, AlluxioError) as error:
            log.warning("Cannot save the index in %s, so the next start takes longer: %s", folder.path, error)
            disk.post(folder.abandon, INDEX)
            return False
        return True

    async def _stamps(self) -> dict[Location, Stamp]:
        disks = {
            one.location: self._blocks.disk(one.location) for one in self._blocks.store.directories if one.is_writable
        }
        return {where: await disk.after_changes(stamp_of, disk.path) for where, disk in disks.items()}

    async def _write(self, disk: Disk, folder: SavedFolder) -> None:
        pending = bytearray()
        for piece in saved_store.saved(self._blocks.store, self._identity.cluster_id, list(self._blocks.unchecked)):
            pending += piece
            if len(pending) >= WRITE_BYTES:
                await disk.after_changes(folder.append, INDEX, bytes(pending))
                pending.clear()
        await disk.after_changes(folder.append, INDEX, bytes(pending))
        await disk.after_changes(folder.publish, INDEX)


def _seal(folder: SavedFolder, stamps: dict[Location, Stamp]) -> None:
    folder.begin(SEAL)
    folder.append(SEAL, msgpack.encode(stamps))
    folder.publish(SEAL)
