"""How many requests of one kind a bucket gets at once, like the congestion window of TCP.

Dozens of uploads on a slow line starve each other, and every small request beside them, until connections time out.
A service that throttles needs fewer requests, too. So each request that was throttled or slow takes one place from the
window, and four others give one back. A service that refuses a few percent at random therefore keeps its window.
"""

from __future__ import annotations

import asyncio
import math

from pyalluxio.fairness.queue import FairQueue
from pyalluxio.fairness.turns import current_name

PLACES_MIN = 4
SUCCESSES_PER_PLACE = 4
FORGOTTEN_AFTER_S = 10.0  # without any request


class Window:
    """The places of one kind of request; users get them in turns.

    places  at the start. Until the first congestion, each success adds one, up to `places_max`
    """

    def __init__(self, places: float = math.inf, places_max: float = math.inf) -> None:
        self.places = self._places_at_start = places
        self._places_max = places_max
        self._growth = 1.0
        self._taken = 0
        self._left_at_s = -math.inf
        self._waiting: FairQueue[asyncio.Future[None]] = FairQueue()

    async def enter(self, now_s: float) -> bool:
        """Take a place, which the caller must `leave`; return whether it had to wait for it."""
        if not self._taken and now_s - self._left_at_s > FORGOTTEN_AFTER_S:
            self.places, self._growth = self._places_at_start, 1.0
        if self._taken + 1 <= self.places and not self._waiting:
            self._taken += 1
            return False
        turn: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting.push(current_name(), turn)
        try:
            await turn
        except asyncio.CancelledError:
            if not turn.cancelled():
                self.leave(self._left_at_s)
            raise
        return True

    def widen(self) -> None:
        """Note that a request in the window has succeeded in good time."""
        self.places = min(self.places + self._growth, self._places_max)

    def narrow(self) -> None:
        """Note that a request in the window was throttled or slow."""
        self.places = max(min(self.places, self._taken) - 1, PLACES_MIN)
        self._growth = 1 / SUCCESSES_PER_PLACE

    def leave(self, now_s: float) -> None:
        self._taken -= 1
        self._left_at_s = now_s
        while self._waiting and self._taken + 1 <= self.places:
            if not (turn := self._waiting.pop(1.0)[1]).cancelled():
                self._taken += 1
                turn.set_result(None)
