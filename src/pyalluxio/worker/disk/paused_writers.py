"""Decides how long a worker keeps a client that has stopped answering its keepalive probes.

Such a client is dead or only paused. A reader can begin again, and is dropped at once. A writer no longer has the bytes
that it has sent. So it is kept as long as the leader keeps its hidden file, unless it is in the way: another writer
lacks space, or this worker is taken out of service. Dropping it discards its blocks and aborts its uploads.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Collection
from contextlib import suppress

from pyalluxio.obs.request_id import current_request
from pyalluxio.retry import now_s

log = logging.getLogger(__name__)

KEPT_S = 600.0
CHECK_S = 1.0


class PausedWriters:
    """Those of one worker, in whichever of its processes their connections are. Its owner sets `is_in_service`."""

    def __init__(self) -> None:
        self.is_in_service: Callable[[], bool] = lambda: True
        self._stream_counts: Counter[str] = Counter()  # by channel id; "" without authentication
        self._kept: set[asyncio.Event] = set()  # setting one drops its client

    def begin_stream(self) -> Callable[[], None]:
        """Note that the current call writes; return the function to call at its end."""
        channel_id = getattr(current_request.get(), "channel_id", None) or ""
        self._stream_counts[channel_id] += 1

        def end() -> None:
            self._stream_counts[channel_id] -= 1
            if not self._stream_counts[channel_id]:
                del self._stream_counts[channel_id]

        return end

    async def keep(self, peer: str, channel_ids: Collection[str]) -> None:
        """Return when a silent connection with these channels has to be dropped. Cancel it if the client answers."""
        ends_s, given_up = now_s() + KEPT_S, asyncio.Event()
        if not self._may_stay(channel_ids):
            return
        log.info("The writer at %s is silent; its streams are kept for up to %g s.", peer, KEPT_S)
        self._kept.add(given_up)
        try:
            while now_s() < ends_s and not given_up.is_set() and self._may_stay(channel_ids):
                with suppress(TimeoutError):
                    async with asyncio.timeout(CHECK_S):
                        await given_up.wait()
        finally:
            self._kept.discard(given_up)

    def give_up(self) -> bool:
        """Drop all silent writers, since their space is needed; return whether there was one."""
        kept, self._kept = self._kept, set()
        for given_up in kept:
            given_up.set()
        return bool(kept)

    def _may_stay(self, channel_ids: Collection[str]) -> bool:
        return self.is_in_service() and any(each in self._stream_counts for each in channel_ids)
