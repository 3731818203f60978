"""The disks of the journal and the metastore, and the newest snapshot; read outside the event loop."""

from __future__ import annotations

import asyncio
import logging
import shutil
from pathlib import Path

from msgspec import Struct

from pyalluxio.master.metastore.snapshots import Snapshots
from pyalluxio.raft.messages import NO_INDEX
from pyalluxio.runtime import mountinfo

log = logging.getLogger(__name__)

PATIENCE_S = 1.0


class Space(Struct, frozen=True):
    """The disk of the metastore; `is_shared`: the journal is on it, too."""

    total_bytes: int
    free_bytes: int
    is_shared: bool = False

    @property
    def free_percent(self) -> float:
        return _percent(self.free_bytes, self.total_bytes)


class JournalDisk(Struct, frozen=True):
    """One observation of the disk.

    free_bytes      what an unprivileged process may still write; together with `used_bytes` it may be less than the
                    total
    device          the device mounted at `mount_path`, "" if unknown
    snapshot_index  the last entry in the newest snapshot, -1 if there is none
    snapshot_ms     when it was made or received, in ms since 1970; 0 if there is none
    """

    device: str
    mount_path: str
    total_bytes: int
    used_bytes: int
    free_bytes: int
    snapshot_index: int = NO_INDEX
    snapshot_ms: int = 0
    metastore: Space | None = None

    @property
    def free_percent(self) -> float:
        return _percent(self.free_bytes, self.total_bytes)


class JournalDiskWatch:
    """Reads the disk for each caller, one read at a time: a disk that hangs blocks one thread and no callers."""

    def __init__(self, folder: Path, snapshots: Snapshots, metastore: Path | None = None) -> None:
        self._metastore = metastore
        self._folder = folder
        self._snapshots = snapshots
        self._looking: asyncio.Task[JournalDisk] | None = None
        self._last: JournalDisk | None = None
        self._hangs = False

    async def read(self) -> JournalDisk | None:
        """Return the current state, or the last known one if the disk hangs; None if it cannot be read."""
        if self._looking is None or self._looking.done():
            self._looking = asyncio.create_task(asyncio.to_thread(self._look), name="journal-disk")
        looking = self._looking
        # Only one caller waits for a disk that hangs: load balancers ask, too.
        await asyncio.wait([looking], timeout=0 if self._hangs else PATIENCE_S)
        self._hangs = not looking.done()
        if not self._hangs:
            try:
                self._last = looking.result()
            except OSError as error:
                log.warning("The size of the disk of %s cannot be read: %s", self._folder, error)
                self._last = None
        return self._last

    def _look(self) -> JournalDisk:
        disk = shutil.disk_usage(self._folder)
        mount = next(
            folder for folder in (self._folder.resolve(), *self._folder.resolve().parents) if folder.is_mount()
        )
        index, made_ms = self._snapshots.newest_time() or (NO_INDEX, 0)
        metastore = None
        if self._metastore is not None:
            usage = shutil.disk_usage(self._metastore)
            metastore = Space(usage.total, usage.free, self._metastore.stat().st_dev == mount.stat().st_dev)
        device = _device_at(str(mount))
        return JournalDisk(device, str(mount), disk.total, disk.used, disk.free, index, made_ms, metastore)


def _percent(part: int, whole: int) -> float:
    return round(100 * part / whole, 2) if whole else 0.0


def _device_at(mount_path: str) -> str:
    try:
        return next((each.source for each in reversed(mountinfo.read()) if each.point == mount_path), "")
    except FileNotFoundError:
        return ""
