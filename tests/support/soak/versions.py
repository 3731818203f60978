"""The versions that another program has given an object, and which of them a reader may get."""

from __future__ import annotations

import math
from collections.abc import Sequence

FILE_AGE_S = 60.0 + 1.0  # the default, and the timeout of a mount


class Versions:
    """Each is a digest, or None for a missing object."""

    def __init__(self, created_s: float) -> None:
        self.ends_s: dict[str | None, float] = {}  # when each was replaced
        self._created_s = created_s
        self._last_read: list[str | None] = []

    def add(self, version: str | None, now_s: float) -> None:
        self.ends_s = {each: min(end_s, now_s) for each, end_s in self.ends_s.items()} | {version: math.inf}

    def note_read(self, version: str | None) -> None:
        self._last_read = [version]

    def valid(self, began_s: float, outages_s: Sequence[float]) -> set[str | None]:
        """Return those for a read. outages_s  when the outages of the bucket began that it has met"""
        if not outages_s:
            return {each for each, end_s in self.ends_s.items() if end_s >= began_s - FILE_AGE_S}
        # Then a listing answers for an open, and a known answer has no age. But the cluster knows what was last read.
        ends_s = {None: self._created_s} | self.ends_s
        known_s = min((ends_s.get(each, math.inf) for each in self._last_read), default=self._created_s)
        oldest_s = min(known_s, min(began_s, *outages_s) - FILE_AGE_S)
        return {each for each, end_s in ends_s.items() if end_s >= oldest_s}
