"""Spares a worker the periodic calls that would bring nothing new.

The leader's replies to renewals and heartbeats have a `News` message (`master/cluster/worker_news.py`). One of the two
arrives at least every second. Each part of the worker compares it with what it knows, and calls only if they differ.

Rule 1: without recent news, every call is due. Official masters and those of 0.6 send none, so they are polled.
Rule 2: news end a pause at once, but a part calls no more often than it would poll. So nothing takes effect later than
        with polling, and nothing costs more.
Rule 3: while a worker renews its lease and has nothing to report, the renewals stand in for its heartbeats.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.wire.gen.news_pb2 import News

# News count for so many of a caller's pauses, since a heartbeat's reply is a little more than one pause after the last.
RECENT_PAUSES = 1.5

Differs = Callable[[News], bool]


class LeaderNews:
    """The latest news for one worker.

    is_reporting  the last heartbeat to the leader has succeeded, so the leader may count renewals as further ones
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self.is_reporting = False
        self._clock = clock
        self._latest: News | None = None
        self._arrived_s = -math.inf
        self._renewed_s = -math.inf
        self._watches: dict[asyncio.Event, Differs] = {}

    def take(self, news: News | None, *, is_of_renewal: bool) -> None:
        """Take a reply of the leader; None if it has no news."""
        self._latest = news
        self._arrived_s = self._clock()
        if is_of_renewal:
            self._renewed_s = self._arrived_s
        for event, differs in self._watches.items():
            if news is None or differs(news):
                event.set()

    def is_due(self, differs: Differs, pause_s: float) -> bool:
        """Return whether a part that would poll after each pause has to call."""
        if self._latest is None or self._clock() > self._arrived_s + RECENT_PAUSES * pause_s:
            return True
        return differs(self._latest)

    def since_renewal_s(self) -> float:
        """Return how long ago a renewal was answered, which is when the next one was sent."""
        return self._clock() - self._renewed_s

    @contextmanager
    def watching(self, differs: Differs, event: asyncio.Event) -> Iterator[None]:
        """Set an event if news arrive meanwhile that make a call due."""
        self._watches[event] = differs
        try:
            yield
        finally:
            del self._watches[event]

    async def pause(self, differs: Differs, pause_s: float, *, has_called: bool) -> None:
        """Wait for the next round of a part, by rule 2."""
        if has_called:
            await asyncio.sleep(pause_s)
        elif not self.is_due(differs, pause_s):
            with self.watching(differs, event := asyncio.Event()):
                await wait_for_event(event, pause_s)
