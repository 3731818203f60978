"""Keeps space free for a master that shares a disk with the cache, as under `alluxio up`.

A master without space refuses every change, also the first read of a file. A cached copy only saves a request. So new
blocks leave the master's *headroom* alone, and when other files grow into it, copies are evicted to restore it. Blocks
that are pinned or exist nowhere else stay.
"""

from __future__ import annotations

import asyncio
import logging
import shutil
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from pyalluxio.errors import Unavailable
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.store import Location

log = logging.getLogger(__name__)

INTERVAL_S = 1.0
# Twice the space below which a journal stops, since a mount stages files in up to half of what is free.
BASE_BYTES = 128 << 20


class Headroom:
    """Watches the free space of the disks that have both blocks and a master's folder."""

    def __init__(self, blocks: LocalBlocks, journal: Path, metastore: Path) -> None:
        self._blocks = blocks
        self._folders = (journal, metastore)
        self._metastore = metastore

    @property
    def locations(self) -> Sequence[Location]:
        """The directories to `run` it for; none if this host has no master."""
        return self._blocks.store.locations if self._master_devices() else ()

    async def run(self, location: Location) -> None:
        """Watch one directory until cancelled."""
        while True:
            with suppress(OSError, Unavailable):  # `storage_check` judges the disk
                await self.restore(location)
            await asyncio.sleep(INTERVAL_S)

    async def restore(self, location: Location) -> None:
        """Evict copies from a directory until its disk has the headroom, or none is left."""
        blocks, disk = self._blocks, self._blocks.disk(location)
        headroom_bytes, free_bytes = await disk.after_changes(self._measure, disk.path)
        blocks.files.headroom_bytes[location] = headroom_bytes
        if free_bytes < headroom_bytes and (count := await blocks.shrink_to_disk(location)):
            text = "Evicted %d blocks from %s: its disk had %d bytes free, and %d are kept for the master"
            log.warning(text, count, disk.path, free_bytes, headroom_bytes)

    def _measure(self, path: str) -> tuple[int, int]:
        """Return the headroom on the disk of a path, and its free bytes. A snapshot is as large as the metastore."""
        if Path(path).stat().st_dev not in self._master_devices():
            return 0, 0
        state_bytes = max((file.stat().st_size for file in self._metastore.rglob("data.mdb")), default=0)
        return BASE_BYTES + state_bytes, shutil.disk_usage(path).free

    def _master_devices(self) -> set[int]:
        devices = set()
        for folder in self._folders:
            with suppress(OSError):
                devices.add(folder.stat().st_dev)
        return devices
