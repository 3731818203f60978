"""What the maximum age of known files has cost in the last minutes, by data set. Pure.

A data set is a folder directly below a mount point, or below a path that has an age of its own. It is reported by the
deepest folder that contains all its revalidated files, so that advice about it reaches no further than necessary.
"""

from __future__ import annotations

from collections import deque

from msgspec import Struct

from pyalluxio import path as paths

MINUTES = 10
WAITS_MIN = 100  # fewer are the start of a busy tree, or a few files that are polled
DATA_SETS_MAX = 1000  # in each minute


class AgeCost(Struct, gc=False):
    """Since `began_s`: requests to the storage, and calls that waited for one."""

    folder: str
    began_s: float
    requests: int = 0
    waits: int = 0

    def add(self, folder: str, requests: int, waits: int) -> None:
        while folder != self.folder and not paths.has_prefix(folder, self.folder):
            self.folder = paths.parent(self.folder)
        self.requests += requests
        self.waits += waits


class AgeCosts:
    """The costs of one leadership."""

    def __init__(self) -> None:
        self._minutes: deque[tuple[float, dict[str, AgeCost]]] = deque(maxlen=MINUTES)

    def add(self, folder: str, origin: str, now_s: float, requests: int, waits: int) -> None:
        """Count work for files in a folder, whose age is set at or above `origin`."""
        if not self._minutes or now_s >= self._minutes[-1][0] + 60:
            self._minutes.append((now_s, {}))
        costs, end = self._minutes[-1][1], folder.find("/", len(origin) + 1)
        data_set = folder if end < 0 else folder[:end]
        if data_set not in costs:
            data_set = data_set if len(costs) < DATA_SETS_MAX else origin
            costs.setdefault(data_set, AgeCost(folder, now_s))
        costs[data_set].add(folder, requests, waits)

    def recent(self, now_s: float) -> list[tuple[str, int, int]]:
        """Return folder, requests an hour and waits an hour of the data sets with many waits, the worst first."""
        sums: dict[str, AgeCost] = {}
        for began_s, costs in self._minutes:
            for data_set, cost in costs.items() if now_s < began_s + 60 * MINUTES else ():
                total = sums.setdefault(data_set, AgeCost(cost.folder, cost.began_s))
                total.add(cost.folder, cost.requests, cost.waits)
        rates = []
        for cost in sums.values():
            if cost.waits >= WAITS_MIN:
                hours = max(60.0, now_s - cost.began_s) / 3600  # a burst counts as a whole minute
                rates.append((cost.folder, round(cost.requests / hours), round(cost.waits / hours)))
        return sorted(rates, key=lambda rate: -rate[2])
