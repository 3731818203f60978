"""Tracks the opens that the kernel retries after ESTALE. It retries once; a second ESTALE reaches the program.

Requests do not say which attempt they are, so the mount remembers it, also for its next process. A change is saved with
the reply to its thread: until then the next process would run the same attempt again.
"""

from __future__ import annotations

import math
from collections.abc import Iterable

from pyalluxio.runtime.bounded_map import BoundedMap

# The maximum age and number of remembered opens.
RESTARTED_S, RESTARTED_MAX = 10.0, 1024

Open = tuple[int, int, str]  # the thread, the directory's node, and the name
Restart = tuple[Open, float]  # with its time; -inf: it has ended


class Restarts:
    """The retried opens of one mount."""

    def __init__(self) -> None:
        self._times_s: BoundedMap[Open, float] = BoundedMap(RESTARTED_MAX)
        self._unsaved: dict[int, list[Restart]] = {}  # by thread

    def is_last(self, attempt: Open, now_s: float) -> bool:
        """Return whether an open is the kernel's second attempt."""
        return now_s - self._times_s.get(attempt, -math.inf) < RESTARTED_S

    def note(self, attempt: Open, now_s: float) -> None:
        """Note that an open is about to get ESTALE."""
        self._unsaved.setdefault(attempt[0], []).append((attempt, now_s))

    def end(self, attempt: Open) -> None:
        """Note that the thread's next open of this name is a first attempt."""
        if attempt in self._times_s:
            self.note(attempt, -math.inf)

    def reply_to(self, pid: int) -> list[Restart]:
        """Let the changes by a thread's open take effect, and return them."""
        self.apply(changes := self._unsaved.pop(pid, []))
        return changes

    def apply(self, changes: Iterable[Restart]) -> None:
        """Take over what `reply_to` or `all` has returned."""
        for attempt, time_s in changes:
            self._times_s.pop(attempt, None)
            if time_s > -math.inf:
                self._times_s[attempt] = time_s

    def all(self) -> list[Restart]:
        """Return them for a snapshot, oldest first."""
        return [*self._times_s.items()]
