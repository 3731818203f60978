"""Times of events at paths, which also concern the paths above and below them. Bounded and pure."""

from __future__ import annotations

import math
from enum import IntEnum

from pyalluxio import path as paths
from pyalluxio.runtime.bounded_map import BoundedMap

NEVER_S = -math.inf


class Descendants(IntEnum):
    """How far below a path an operation reads."""

    NONE = 0
    ONE = 1
    ALL = 2


class Marks:
    """For each path, the time of the last event at it, at one of its children, and anywhere below it.

    newest_s   the latest time of all
    dropped_s  the latest time among the marks that were dropped for lack of room
    """

    def __init__(self, capacity: int) -> None:
        self._times_s: BoundedMap[str, list[float]] = BoundedMap(capacity, self._evicted)  # indexed by `Descendants`
        self.newest_s = self.dropped_s = NEVER_S

    def add(self, path: str, at_s: float) -> None:
        self.newest_s = max(self.newest_s, at_s)
        for height, at in enumerate(paths.upwards(path)):
            times_s = self._times_s.get(at) or [NEVER_S] * len(Descendants)
            depth = min(height, Descendants.ALL)
            times_s[depth] = max(times_s[depth], at_s)
            self._times_s[at] = times_s

    def _evicted(self, path: str, times_s: list[float]) -> None:
        self.dropped_s = max(self.dropped_s, *times_s)

    def latest_s(self, path: str, descendants: Descendants) -> float:
        """Return the time of the last event at or above a path, or among its `descendants`."""
        marks = self._times_s
        if not marks:
            return NEVER_S
        latest_s = max(marks[path][: descendants + 1]) if path in marks else NEVER_S
        for at in paths.upwards(path):
            if at in marks:
                latest_s = max(latest_s, marks[at][Descendants.NONE])
        return latest_s

    def remove_below(self, path: str) -> None:
        for at in [at for at in self._times_s if paths.has_prefix(at, path)]:
            del self._times_s[at]
