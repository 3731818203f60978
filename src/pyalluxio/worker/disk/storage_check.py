"""Checks the disks of this worker: if one fails, the worker continues without its blocks and its space.

A directory whose files another program deletes, like systemd-logind in /dev/shm or cleaners in /tmp, stays in use; the
blocks are reported as removed, so that clients are no longer sent here for them.
"""

from __future__ import annotations

import asyncio
import logging
import shutil
import time

from pyalluxio.errors import Unavailable
from pyalluxio.worker.disk.identity import Identity
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.store import Location

log = logging.getLogger(__name__)

INTERVAL_S = 5.0
# Longer than the kernel needs to reset a disk that lost a command, and than a disk needs to spin up.
ANSWERS_WITHIN_S = 40.0
# Listing a million files takes a second, so it is rarely done, and less often the longer it takes.
LIST_INTERVAL_S = 60.0
LIST_SHARE_MAX = 0.01


class StorageCheck:
    """Checks every directory periodically."""

    def __init__(
        self,
        blocks: LocalBlocks,
        interval_s: float = INTERVAL_S,
        answers_within_s: float = ANSWERS_WITHIN_S,
        identity: Identity | None = None,
    ) -> None:
        """identity  is written again into a directory that was emptied"""
        self._blocks = blocks
        self._identity = identity or Identity(())
        self._interval_s = interval_s
        self._answers_within_s = answers_within_s

    async def run(self) -> None:
        """Check until cancelled.

        Raises:   Unavailable: the last directory failed; a worker without any is useless.
        """
        while True:
            await asyncio.sleep(self._interval_s)
            await self.look()

    async def look(self) -> None:
        """Check all directories at the same time, and continue without those that fail or do not respond."""
        await asyncio.gather(*(self.look_at(location) for location in self._blocks.store.usable_locations))
        if not self._blocks.store.usable_locations:
            paths = ", ".join(path for paths in self._blocks.lost_storage.values() for path in paths)
            raise Unavailable(
                f"All storage directories of this worker have failed: {paths}. Repair one and restart it."
            )

    async def look_at(self, location: Location) -> None:
        """Check one directory; if it fails or does not respond, continue without it."""
        files = self._blocks.files
        directory = self._blocks.store.directory(location)
        try:
            probe = self._blocks.disk(location).probe(self._probe, location, timeout_s=self._answers_within_s)
            why, directory.disk_free_bytes = await probe
        except TimeoutError:
            why = f"it has not answered for {self._answers_within_s:g} s"
        if why is not None:
            await self._blocks.lose(location, why)
            return
        if directory.withheld_bytes and directory.disk_free_bytes is not None:
            # New blocks measure their disk. One that was full may get none, until it is known to have space again.
            room_bytes = directory.committed_bytes + directory.disk_free_bytes
            if room_bytes > directory.capacity_bytes - directory.withheld_bytes:
                self._blocks.store.limit_to_disk(location, room_bytes)
        if location in files.emptied:
            files.emptied.discard(location)
            if self._identity.worker_id:
                self._identity.keep(self._identity.worker_id, self._identity.cluster_id, self._blocks.post_to)
            await self.find_missing(location)

    def _probe(self, location: Location) -> tuple[str | None, int | None]:
        """Return the problem of a directory, if it has one, and the free bytes of its disk; runs in a thread."""
        files = self._blocks.files
        why = files.problem(location)
        try:
            return why, shutil.disk_usage(files.directory(location)).free
        except OSError:
            return why, None

    async def run_lists(self) -> None:
        """Compare the files in every directory with the blocks that should be there, until cancelled."""
        pause_s = LIST_INTERVAL_S
        while True:
            await asyncio.sleep(pause_s)
            began_s = time.monotonic()
            for location in self._blocks.store.usable_locations:
                await self.find_missing(location)
            pause_s = max(LIST_INTERVAL_S, (time.monotonic() - began_s) / LIST_SHARE_MAX)

    async def find_missing(self, location: Location) -> None:
        """Forget the blocks of one directory whose files are missing; the next reports contain them as removed."""
        try:
            count = await self._blocks.drop_missing(location)
        except (Unavailable, OSError) as error:
            log.info("The files of %s are not compared: %s", self._blocks.files.directory(location), error)
            return
        if count:
            log.error(
                "Another program deleted the files of %d blocks in %s. In /dev/shm systemd-logind does that when the "
                "user logs out; `init validate` says how to prevent it.",
                count,
                self._blocks.files.directory(location),
            )
