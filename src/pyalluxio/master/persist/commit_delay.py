"""Lets concurrent writers to a bucket share their commits.

A commit costs the leader about as much as all other steps of a small file. Operations share one only if they arrive
while the previous one is written, and a fast disk makes that rare. But a writer that waits 30 ms for its bucket hardly
notices 3 ms more. So while several files are being stored, their operations wait for each other, for a small part of
the time that the storage takes. PostgreSQL's `commit_delay` and `commit_siblings` work alike.
"""

from __future__ import annotations

import asyncio

SIBLINGS_MIN = 5
PART_OF_REQUEST = 1 / 8
DELAY_MIN_S, DELAY_MAX_S = 0.001, 0.004


class CommitDelay:
    """request_s  how long the latest writer took from its grant to its report"""

    def __init__(self) -> None:
        self.request_s = 0.0
        self._due: asyncio.Event | None = None

    async def wait(self, sibling_count: int) -> None:
        """Return together with the other callers of the next milliseconds, or at once if few files are being stored."""
        if self._due is None or self._due.is_set():
            delay_s = min(DELAY_MAX_S, self.request_s * PART_OF_REQUEST)
            if sibling_count < SIBLINGS_MIN or delay_s < DELAY_MIN_S:
                return
            self._due = asyncio.Event()
            asyncio.get_running_loop().call_later(delay_s, self._due.set)
        await self._due.wait()
