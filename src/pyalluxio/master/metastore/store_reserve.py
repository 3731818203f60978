"""Keeps disk space allocated for the store's next commits, so that a master with a full disk still serves reads.

A change is journaled before the store commits it. If that commit failed, the state would lack a committed change, and
the master could answer no call at all. So the store's file always extends `RESERVE_BYTES` beyond its last used page,
and these bytes are allocated: no other program can take them. When the reserve cannot be refilled, the store counts as
full. The journal then refuses new changes, while those in progress still fit.

The store also counts as full while its disk has less free space than half of the state. Deleting inodes needs that
space, first for the journal and then for a smaller copy of the file. But a master may always use half of the space
that it finds at its start, so that an upgrade does not stop its writes.

A commit can still fail: on a standby, whose leader continues to write, and on a file system that copies on write. The
pipeline handles that (its rule 8).
"""

from __future__ import annotations

import asyncio
import errno
import logging
import math
import os
import shutil
from collections.abc import Callable
from pathlib import Path

log = logging.getLogger(__name__)

# Several times the pages that the largest batch writes.
RESERVE_BYTES = 16 << 20
# The file grows by this much at once. A disk with less free space is full.
STEP_BYTES = 4 << 20
INTERVAL_S = 1.0


class StoreReserve:
    """The reserve of one store's file; used on the thread that writes the store."""

    def __init__(
        self,
        path: Path,
        used_bytes: Callable[[], int],
        report: Callable[[str], None],
        live_bytes: Callable[[], int] = int,
        is_copying: Callable[[], bool] = bool,
    ) -> None:
        """
        used_bytes  the size of the used part of the file
        report      gets the reason when the store becomes full, and "" when it has space again
        live_bytes  the size of the state
        is_copying  whether a copy of the state may be taking space that it will give back
        """
        self._live_bytes = live_bytes
        self._is_copying = is_copying
        self._path = path
        self._used_bytes = used_bytes
        self._report = report
        self.free_bytes = 0  # of the disk
        self._allocated_bytes = 0
        self._spare_bytes_max: float | None = None
        self._is_full = False

    def committed(self) -> None:
        """Refill the reserve if a commit has used some of it. While the disk is full, only `run` tries again."""
        if not self._is_full and self._used_bytes() + RESERVE_BYTES > self._allocated_bytes:
            self.refill()

    async def run(self) -> None:
        """Notice when other programs fill the disk or free space on it, until cancelled."""
        while True:
            await asyncio.sleep(INTERVAL_S)
            self.refill()

    def refill(self) -> None:
        """Allocate what the reserve lacks, and report if the store has become full or is no longer full."""
        try:
            self._allocate()
        except OSError as error:
            # Other errors, such as a lack of descriptors, say nothing about the space; the next check tries again.
            if error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG) and not self._is_full:
                self._is_full = True
                why = (
                    f"The namespace in {self._path.parent} cannot grow ({error.strerror}): free space on its disk, "
                    "or drop inodes with `alluxio fs rm -R --alluxioOnly`. This master then continues by itself."
                )
                log.error("%s", why)
                self._report(why)
            return
        if self._is_full:
            self._is_full = False
            log.info("The namespace in %s has space again.", self._path.parent)
            self._report("")

    def _allocate(self) -> None:
        self.free_bytes = shutil.disk_usage(self._path).free
        used_bytes = self._used_bytes()
        # Read each time, because a snapshot may have replaced the file.
        self._allocated_bytes = self._path.stat().st_size
        if used_bytes + RESERVE_BYTES > self._allocated_bytes:
            start = min(used_bytes, self._allocated_bytes)
            end = used_bytes + RESERVE_BYTES + STEP_BYTES
            with self._path.open("r+b", buffering=0) as file:
                os.posix_fallocate(file.fileno(), start, end - start)
            self._allocated_bytes = end
        wanted_bytes, room_bytes = self._live_bytes() // 2, max(0, self.free_bytes - STEP_BYTES)
        if room_bytes >= 2 * wanted_bytes:
            self._spare_bytes_max = math.inf
        elif self._spare_bytes_max is None:
            self._spare_bytes_max = room_bytes // 2
        spare_bytes = 0 if self._is_copying() and not self._is_full else min(wanted_bytes, self._spare_bytes_max)
        if self.free_bytes < STEP_BYTES + spare_bytes:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
