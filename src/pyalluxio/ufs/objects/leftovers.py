"""Removes what a failed write has left in a bucket: its upload in parts, or a probe.

The outage that fails a write also fails its clean-up, and parts are billed for as long as they stay. So a removal is
repeated in the background. The list is only in memory, and ends with its process.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
from collections import deque
from collections.abc import Awaitable, Callable

from pyalluxio.concurrency.retry import Retry, RetryPolicy
from pyalluxio.errors import AlluxioError, Status
from pyalluxio.ufs.objects.object_errors import code_of
from pyalluxio.ufs.patience import briefly

log = logging.getLogger(__name__)

RETRIES = RetryPolicy(base_ms=1_000, sleep_max_ms=10_000, duration_max_ms=86_400_000)
WAITING_MAX = 10_000
_OF_OUTAGES = (Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED)

Removal = Callable[[], Awaitable[object]]


class Leftovers:
    """Those of one bucket. They are tried in turn, so an outage costs one request for each pause."""

    def __init__(self, bucket: str) -> None:
        self._bucket = bucket
        self._waiting: deque[tuple[str, Removal, Retry]] = deque()
        self._task: asyncio.Task[None] | None = None
        self._is_closed = False

    async def remove(self, what: str, removal: Removal) -> None:
        """Try a removal now, and again later if the bucket is away. A warning names `what` if it has to stay."""
        pause_s, retry = 0.0, Retry(RETRIES)
        try:
            pause_s = await self._attempt(what, removal, retry)
        except asyncio.CancelledError:  # the caller's deadline may end before that of a silent bucket
            if len(self._waiting) < WAITING_MAX:
                self._waiting.append((what, removal, retry))
            raise
        finally:
            if self._is_closed:
                self.close()
            elif self._waiting and (self._task is None or self._task.done()):
                self._task = asyncio.create_task(self._repeat(pause_s), context=contextvars.Context())

    def close(self) -> None:
        self._is_closed = True
        if self._task is not None:
            self._task.cancel()
        while self._waiting:
            self._give_up(self._waiting.popleft()[0], "the bucket was away until its storage was closed.")

    async def _repeat(self, pause_s: float) -> None:
        while self._waiting:
            await asyncio.sleep(pause_s)
            pause_s = await self._attempt(*self._waiting.popleft())

    async def _attempt(self, what: str, removal: Removal, retry: Retry) -> float:
        """Return the pause before the next request."""
        try:
            with briefly():
                await removal()
        except AlluxioError as error:
            if code_of(error) == "NoSuchUpload":
                return 0.0
            may_help = error.status in _OF_OUTAGES and len(self._waiting) < WAITING_MAX
            if may_help and (pause_s := retry.delay_s()) is not None:
                self._waiting.append((what, removal, retry))
                return pause_s
            self._give_up(what, str(error))
        return 0.0

    def _give_up(self, what: str, reason: str) -> None:
        log.warning("%s may stay in the bucket %s until a rule removes it: %s", what, self._bucket, reason)
