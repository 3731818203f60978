"""Times of events at paths, which also concern the paths above and below them. Bounded and pure."""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Iterator
from enum import IntEnum

from pyalluxio import path as paths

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
        self._capacity = capacity
        self._times_s: OrderedDict[str, list[float]] = OrderedDict()  # indexed by `Descendants`
        self.newest_s = self.dropped_s = NEVER_S

    def add(self, path: str, at_s: float) -> None:
        self.newest_s = max(self.newest_s, at_s)
        for height, at in enumerate(upwards(path, paths.ROOT)):
            times_s = self._times_s.setdefault(at, [NEVER_S] * len(Descendants))
            depth = min(height, Descendants.ALL)
            times_s[depth] = max(times_s[depth], at_s)
            self._times_s.move_to_end(at)
        while len(self._times_s) > self._capacity:
            self.dropped_s = max(self.dropped_s, *self._times_s.popitem(last=False)[1])

    def latest_s(self, path: str, descendants: Descendants) -> float:
        """Return the time of the last event at or above a path, or among its `descendants`."""
        marks = self._times_s
        if not marks:
            return NEVER_S
        latest_s = max(marks[path][: descendants + 1]) if path in marks else NEVER_S
        for at in upwards(path, paths.ROOT):
            if at in marks:
                latest_s = max(latest_s, marks[at][Descendants.NONE])
        return latest_s

    def remove_below(self, path: str) -> None:
        for at in [at for at in self._times_s if paths.has_prefix(at, path)]:
            del self._times_s[at]


def upwards(path: str, top: str) -> Iterator[str]:
    """Yield a path and the directories above it, up to `top`."""
    yield path
    while len(path) > len(top):
        path = path[: path.rfind("/")] or paths.ROOT
        yield path
