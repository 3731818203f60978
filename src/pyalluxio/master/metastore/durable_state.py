"""The state's folder: the LMDB store, its marker, its snapshots, and the choice between them at start.

    <metastore>/store/            the live LMDB environment, not fsynced per commit
    <metastore>/store.next, .old  the new store during a replacement, and the replaced one
    <metastore>/marker.json       whether the live store may be trusted (see `store_marker`)
    <metastore>/snapshots/        see `snapshots`

Rule 1: the Raft log is the truth. A store that may be torn is removed; the newest snapshot, if any, replaces it, and
        the log is applied from there.
Rule 2: the log is only shortened up to a snapshot that is complete on disk.
Rule 3: a snapshot is a copy of one committed state, made in a thread while writes continue.
Rule 4: another master's snapshot only replaces the live state after it was published here: from then on, any crash
        leaves a complete state, the old one or the new one, and the journal continues after either.
"""

from __future__ import annotations

import asyncio
import logging
import os
import shutil
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing
from pathlib import Path

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import AlluxioError, DataLoss, FailedPrecondition
from pyalluxio.ids import Index
from pyalluxio.master.commit.applied import read_applied
from pyalluxio.master.metastore.paced_writes import BYTES_PER_S, Pace, write_paced
from pyalluxio.master.metastore.snapshots import FREE_BYTES_MIN, Snapshot, Snapshots, copy_of
from pyalluxio.master.metastore.store import LmdbStore
from pyalluxio.master.metastore.store_marker import StoreMarker, Trust
from pyalluxio.master.metastore.store_reserve import STEP_BYTES
from pyalluxio.master.state import features
from pyalluxio.raft.messages import LogPosition

log = logging.getLogger(__name__)

# At a start there are no clients that could be disturbed.
UNLIMITED = Pace(1 << 62)


class DurableState:
    """Opens the store at start, keeps snapshots of it, and closes it in order."""

    def __init__(self, folder: Path, bytes_per_s: int = BYTES_PER_S) -> None:
        """bytes_per_s   the rate at which the state is copied, here and for other masters"""
        self._folder = folder
        self._live = folder / "store"
        self._next = folder / "store.next"
        self._old = folder / "store.old"
        self.snapshots = Snapshots(folder / "snapshots")
        self._marker = StoreMarker(folder)
        self.pace = Pace(bytes_per_s)
        # Held while the live state is copied or replaced.
        self._in_use = asyncio.Lock()
        self._taking = BackgroundTasks(expected=(AlluxioError, OSError))  # they end when `close` stops the pace
        self._is_lost = False
        self.store: LmdbStore

    def open(self) -> LmdbStore:
        """Open the live store, or its replacement if it cannot be trusted.

        Raises:   FailedPrecondition: a newer version wrote it.
        """
        self._folder.mkdir(mode=0o750, parents=True, exist_ok=True)
        trust = self._marker.judge((self._live / "data.mdb").exists())
        # A crash between the two renames of `restore` leaves no live store at all.
        if trust is Trust.EMPTY and self._marker.is_replacing():
            trust = Trust.LOST
        self.remove_replaced()
        self.snapshots.let_go()
        self.snapshots.sync()
        if trust is Trust.LOST:
            self._replace_by_snapshot()
        self._marker.set_dirty()
        self.store = LmdbStore(self._live)
        try:
            features.check(self.feature_level(), f"The namespace in {self._live}")
        except FailedPrecondition:
            self.close()
            raise
        return self.store

    def feature_level(self) -> int:
        """Return the feature level of the live store."""
        with self.store.read() as tx:
            return features.level_of(tx)

    def _replace_by_snapshot(self) -> None:
        shutil.rmtree(self._live, ignore_errors=True)
        folder, snapshot = self.snapshots.newest_folder(), self.snapshots.newest()
        if folder is None:
            log.warning(
                "The namespace in %s cannot be trusted after a crash; it is rebuilt from the journal.", self._live
            )
            return
        log.warning("The namespace in %s cannot be trusted after a crash; %s replaces it.", self._live, folder.name)
        self._live.mkdir(mode=0o750)
        if snapshot is None:  # from an earlier version
            shutil.copyfile(folder / "data.mdb", self._live / "data.mdb")
            return
        try:
            copy_of(snapshot, self._live, UNLIMITED)
        except DataLoss as error:
            log.error("%s It is not used.", error)
            shutil.rmtree(self._live)
            self.snapshots.discard(snapshot)

    def close(self) -> None:
        """Write everything to disk and record that the store is complete; call it after the last write."""
        self.pace.stop()
        try:
            self._sync()
        finally:
            self.store.close()
        if not self._is_lost:
            try:
                self._marker.set_clean()
            except OSError as error:
                log.warning("Could not record that the namespace is complete; after a reboot it is rebuilt: %s", error)

    def _sync(self) -> None:
        """Write everything to disk, or make sure that the store is not trusted again."""
        try:
            self.store.sync()
        except DataLoss:
            self._is_lost = True
            self._marker.set_lost()
            raise

    # --- snapshots -------------------------------------------------------------------------------------------------

    def take_snapshot(self) -> Snapshot:
        """Copy the last committed state to disk, whatever the role; blocks as long as `pace` requires.

        Returns the newest snapshot if nothing was applied since.
        """
        index, term = read_applied(self.store)
        newest = self.snapshots.newest()
        if newest is not None and newest.position == LogPosition(term, index):
            return newest
        return self.snapshots.take(self.store, self.pace)

    async def checkpoint(self, state_durable: Callable[[Index], None]) -> Snapshot:
        """Take a snapshot now, one at a time, and pass its index to `state_durable`: the log up to it may be deleted.

        It is completed even if the caller is cancelled: half a snapshot is useless.

        Raises:   DiskFull.  OSError.  DataLoss: the state cannot be read.  Unavailable: this master stops.
        """
        return await shield(self._taking.start(self._checkpoint(state_durable), "snapshot"))

    async def _checkpoint(self, state_durable: Callable[[Index], None]) -> Snapshot:
        async with self._in_use:
            snapshot = await asyncio.to_thread(self.take_snapshot)
        log.info("The newest snapshot of the namespace ends at index %d.", snapshot.position.index)
        state_durable(snapshot.position.index)
        return snapshot

    @asynccontextmanager
    async def frozen(self, state_durable: Callable[[Index], None]) -> AsyncIterator[Path]:
        """Yield a folder with the state as committed now, which does not change until the end of the block.

        It is a snapshot, taken like those of `checkpoint`, with the same errors.
        """
        folder = None
        while folder is None:
            folder = self.snapshots.held(await self.checkpoint(state_durable))
        try:
            yield folder
        finally:
            self.snapshots.let_go()

    # --- giving space back -----------------------------------------------------------------------------------------

    def should_compact(self) -> bool:
        """Return whether space is short, a quarter of the store's file is unused, and a copy of the rest fits."""
        size_bytes, live_bytes = self.store.size_bytes(), self.store.live_bytes()
        if size_bytes - live_bytes < max(STEP_BYTES, size_bytes // 4):
            return False
        return live_bytes + STEP_BYTES < shutil.disk_usage(self._folder).free < size_bytes + FREE_BYTES_MIN

    async def compact(self) -> bool:
        """Replace the store's file by a copy without its free pages; False if the state has changed meanwhile.

        Both files have the same state, and the copy is on disk before the rename, so a crash needs no recovery.

        Raises:   OSError.  DataLoss: the state cannot be read.  Unavailable: this master stops.
        """
        copy = self._next / "data.mdb"

        def write() -> None:
            self.remove_replaced()
            self._next.mkdir(mode=0o750)
            with closing(self.store.copied()) as parts:
                write_paced(parts, copy, self.pace)
            copy.chmod(0o640)

        def swap() -> None:
            try:
                copy.replace(self._live / "data.mdb")
            except OSError as error:  # the store has to be opened again in any case
                log.warning("The namespace keeps its larger file: %s", error)

        async with self._in_use:
            version = self.store.version
            folder = os.open(self._live, os.O_RDONLY | os.O_DIRECTORY)
            try:
                await asyncio.to_thread(write)
                async with self.store.unused_elsewhere():
                    if not await self.store.comes_to_rest(version):
                        return False
                    self.store.replace(swap)
                    os.fsync(folder)  # or the old file could return after a clean stop
                return True
            finally:
                os.close(folder)
                await asyncio.to_thread(self.remove_replaced)

    def scrub(self) -> None:
        """Leave no remains of deleted values in the store and its snapshot; only while nothing else uses them.

        Raises:   DiskFull.  OSError.  DataLoss.  StoreFailed.
        """
        self.snapshots.check_space(self.store.live_bytes())
        folder = os.open(self._live, os.O_RDONLY | os.O_DIRECTORY)
        try:
            self.store.write_rows(self._next)
            (self._next / "data.mdb").replace(self._live / "data.mdb")
            self.store.replace(lambda: None)
            os.fsync(folder)
        finally:
            os.close(folder)
            self.remove_replaced()
        self.snapshots.take(self.store, self.pace, overwrites=True)

    # --- another state in its place --------------------------------------------------------------------------------

    def installing(self) -> asyncio.Lock:
        """Return the lock to hold around `prepare` and `restore`, so that the state is not copied meanwhile."""
        return self._in_use

    def prepare(self, snapshot: Snapshot) -> None:
        """Copy a snapshot to where `restore` expects it; blocks as long as `pace` requires.

        Raises:   DataLoss: it is damaged.  DiskFull.  OSError.
        """
        self.snapshots.check_space(snapshot.size_bytes)
        shutil.rmtree(self._next, ignore_errors=True)
        self._next.mkdir(mode=0o750)
        copy_of(snapshot, self._next, self.pace)

    async def restore(self) -> None:
        """Replace the live state by the prepared snapshot, while the process runs and nothing is written.

        From its first step on the live state counts as lost: after a crash before the last step, the newest snapshot,
        which is the prepared one, replaces it. Call it on the thread of the event loop; it waits for a copy of the
        state in progress. `remove_replaced` removes the previous state.
        """
        began_s = time.monotonic()
        async with self.store.unused_elsewhere():
            self._marker.set_replacing()
            shutil.rmtree(self._old, ignore_errors=True)
            self.store.replace(self._swap)
            self._marker.set_dirty()
        self.snapshots.numbers.restored_entry_count = self.store.entry_count()
        self.snapshots.numbers.restored_ms = int(1000 * (time.monotonic() - began_s))

    def remove_replaced(self) -> None:
        """Remove what a restore has left, or what was prepared for one that was not needed."""
        for leftover in (self._next, self._old):
            shutil.rmtree(leftover, ignore_errors=True)

    def _swap(self) -> None:
        self._live.rename(self._old)
        self._next.rename(self._live)

    async def write_back(self) -> None:
        """Write the live state to its disk. Raises DataLoss."""
        async with self._in_use:
            await asyncio.to_thread(self._sync)
