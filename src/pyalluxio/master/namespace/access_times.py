"""When files were last opened and directories last listed: recorded at once, written in batches.

A time is only updated if the known one is older than the precision, a day by default, so that reads do not cause
writes. 2.9 keeps the times in memory for an hour; here they are written within a second, which costs the same number of
entries and loses nothing in a fail-over.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Mapping

from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, NotLeader

log = logging.getLogger(__name__)

FLUSH_INTERVAL_S = 1.0
# Further accesses are dropped: their times are updated by the next access.
PENDING_MAX = 10_000


class AccessTimes:
    """Accessed inodes whose times are not written yet."""

    def __init__(self, *, is_enabled: bool, precision_ms: int) -> None:
        self._is_enabled = is_enabled
        self._precision_ms = precision_ms
        self._pending: dict[int, int] = {}

    @classmethod
    def of(cls, conf: Configuration) -> AccessTimes:
        return cls(
            is_enabled=conf.boolean("alluxio.master.file.access.time.updater.enabled"),
            precision_ms=conf.duration_ms("alluxio.master.file.access.time.update.precision"),
        )

    def __len__(self) -> int:
        return len(self._pending)

    def due_ms(self, last_accessed_ms: int) -> float:
        """Return after when an access changes this time."""
        return last_accessed_ms + self._precision_ms if self._is_enabled else math.inf

    def note(self, inode_id: int, last_accessed_ms: int, now_ms: int) -> None:
        """Record an access to an inode whose last access time is known."""
        if now_ms - last_accessed_ms > self._precision_ms and self._is_enabled and len(self._pending) < PENDING_MAX:
            self._pending[inode_id] = now_ms

    def take(self) -> dict[int, int]:
        """Return the recorded times in ms by inode id, and clear them."""
        taken, self._pending = self._pending, {}
        return taken

    async def run(self, write: Callable[[Mapping[int, int]], Awaitable[None]]) -> None:
        """Write recorded times until cancelled."""
        self.take()
        while True:
            await asyncio.sleep(FLUSH_INTERVAL_S)
            if not self._pending:
                continue
            try:
                await write(self.take())
            except NotLeader:
                continue  # this ends with the leadership, not with a failed handover
            except AlluxioError as error:
                log.warning("Access times were not written: %s", error)
