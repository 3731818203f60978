"""Checks the disks of this worker: if one fails, the worker continues without its blocks and its space.

It also continues without any disk, and then passes reads and writes through to the under storage. A disk that has only
become read-only keeps serving its blocks, so files that exist nowhere else are still persisted. Each check tries to
take such directories back (`reopening`).

A directory whose files another program deletes, like systemd-logind in /dev/shm or cleaners in /tmp, stays in use; the
blocks are reported as removed, so that clients are no longer sent here for them.
"""

from __future__ import annotations

import asyncio
import logging
import shutil
import time

from pyalluxio.errors import ConfigurationError, Unavailable
from pyalluxio.worker.disk.blocks import Fault
from pyalluxio.worker.disk.identity import Identity
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.reopening import reopen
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
        self._reopening: dict[Location, asyncio.Task[None]] = {}  # one at a time, since a disk may hang
        self._refusals: dict[Location, str] = {}  # the latest ones that were logged

    async def run(self) -> None:
        """Check until cancelled."""
        try:
            while True:
                await asyncio.sleep(self._interval_s)
                await self.look()
                for location in [location for location, task in self._reopening.items() if task.done()]:
                    self._reopening.pop(location).result()
                for each in self._blocks.store.directories:
                    if not each.is_writable and each.location not in self._reopening:
                        self._reopening[each.location] = asyncio.create_task(self.take_back(each.location))
        finally:
            for task in self._reopening.values():
                task.cancel()

    async def take_back(self, location: Location) -> None:
        """Use a lost or read-only directory again, if its disk works."""
        try:
            await reopen(self._blocks, self._identity, location)
        except (OSError, ConfigurationError, Unavailable) as error:
            if self._refusals.get(location) != str(error):
                self._refusals[location] = str(error)
                log.warning("%s still cannot be used: %s", self._blocks.files.directory(location), error)

    async def look(self) -> None:
        """Check all directories at the same time, and continue without those that fail or do not respond."""
        await asyncio.gather(*(self.look_at(location) for location in self._blocks.store.usable_locations))

    async def look_at(self, location: Location) -> None:
        """Check one directory; if it fails or does not respond, continue without it."""
        files = self._blocks.files
        directory = self._blocks.store.directory(location)
        try:
            probe = self._blocks.disk(location).probe(self._probe, location, timeout_s=self._answers_within_s)
            fault, free_bytes = await probe
        except TimeoutError:
            fault, free_bytes = Fault(f"it has not answered for {self._answers_within_s:g} s"), None
        directory.disk_free_bytes = None if free_bytes is None else max(0, free_bytes)
        if fault is not None:
            if not fault.is_read_only:
                await self._blocks.lose(location, fault.why)
            elif not directory.is_read_only:
                self._blocks.store.restore(location, is_read_only=True)
                log.error("%s is read-only: its blocks are served, but it gets no new ones", files.directory(location))
            return
        if directory.withheld_bytes and free_bytes is not None:
            # New blocks measure their disk. One that was full may get none, until it is known to have space again.
            room_bytes = directory.committed_bytes + free_bytes
            if room_bytes > directory.capacity_bytes - directory.withheld_bytes:
                self._blocks.store.limit_to_disk(location, room_bytes)
        if location in files.emptied:
            files.emptied.discard(location)
            if self._identity.worker_id:
                self._identity.keep(self._identity.worker_id, self._identity.cluster_id, self._blocks.post_to)
            await self.find_missing(location)

    def _probe(self, location: Location) -> tuple[Fault | None, int | None]:
        """Return the problem of a directory, if it has one, and its free bytes for blocks; runs in a thread."""
        files = self._blocks.files
        fault = files.problem(location)
        try:
            return fault, shutil.disk_usage(files.directory(location)).free - files.kept_free_bytes(location)
        except OSError:
            return fault, None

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
