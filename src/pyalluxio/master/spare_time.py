"""Limits long background work to half of the leader's time while it has calls.

Short steps are not enough for that (`ops/step_budget.py`). A call that asks a storage takes dozens of turns of the
event loop, and would wait in each of them for a step of every walk. So such work pauses, and calls have the loop alone.
"""

from __future__ import annotations

import math
from collections.abc import Callable

QUIET_AFTER_S = 0.1  # longer than the gap between two calls of one reader
SAVED_S = 1.0  # so much work needs no pause: the readers of a small tree are served best by the end of its walk
PAUSE_MAX_S = 3.0  # not all work can pause, and its debt must not stop the rest for long


class SpareTime:
    """One account for all such work, since two walks that each take half of the time would leave nothing.

    had_calls  whether a call is under way, or has arrived since the last question
    """

    def __init__(self, monotonic_s: Callable[[], float], had_calls: Callable[[], bool]) -> None:
        self._had_calls = had_calls
        self._now_s = monotonic_s
        self._called_s = self._paid_s = -math.inf

    def spend(self, began_s: float) -> float:
        """Count the work since a time, and return how long to pause before more of it."""
        now_s = self._now_s()
        if self._had_calls():
            self._called_s = now_s
        if now_s <= began_s:
            return 0.0
        if now_s <= self._called_s + QUIET_AFTER_S:
            self._paid_s = min(max(self._paid_s, began_s - SAVED_S) + 2 * (now_s - began_s), now_s + PAUSE_MAX_S)
        return max(0.0, self._paid_s - now_s)
