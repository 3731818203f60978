"""The files that a reused listing has missed, until a program reads them. Pure.

`mv` copies a folder by one listing, and deletes it by a second one. If the first is a few seconds old, it lacks what
another program has just added. The second has that file, so it would be deleted without a copy, which cannot happen on
the storage. `calls/unseen_versions.py` therefore keeps it once.

Only a program's open counts as a read. That a file is cached proves nothing, since the cache fetches by guesses, too.
So the leader leases no status of such a file, and a worker says at a hand-over whether its object was opened.
"""

from __future__ import annotations

import math

from pyalluxio import path as paths
from pyalluxio.runtime.bounded_map import BoundedMap

PATHS_MAX = 100_000


class MissedFiles:
    """Those of one leadership. Times are on the leader's monotonic clock."""

    def __init__(self) -> None:
        self._reused_s: BoundedMap[str, float] = BoundedMap(PATHS_MAX)  # by folder
        self._missed_s: BoundedMap[str, float] = BoundedMap(PATHS_MAX)  # by file, or by the top of a new tree
        self._seen: BoundedMap[str, float] = BoundedMap(PATHS_MAX)  # by file: the time of the mark that has ended
        self._arrived_s: BoundedMap[str, float] = BoundedMap(PATHS_MAX)  # by the target of a rename

    @property
    def has_any(self) -> bool:
        return bool(self._missed_s)

    def clear(self) -> None:
        self._reused_s.clear()
        self._missed_s.clear()
        self._seen.clear()
        self._arrived_s.clear()

    def note_reuse(self, folder: str, now_s: float) -> None:
        """Record that a caller gets a listing which is older than its call."""
        self._reused_s[folder] = now_s

    def note_absent(self, folder: str, now_s: float) -> None:
        """Record that a caller gets no listing of a folder, which was missing before its call."""
        self._missed_s[folder] = now_s

    def was_reused(self, folder: str) -> bool:
        return folder in self._reused_s

    def note_new(self, path: str, listed_s: float) -> None:
        """Record a name that the listing of its folder from a time has lacked."""
        if (reused_s := self._reused_s.get(paths.parent(path), -math.inf)) > listed_s:
            self._missed_s[path] = reused_s

    def note_seen(self, path: str) -> None:
        """Record that a file was opened, or named in the refusal of its deletion."""
        if (missed_s := self.missed_s(path)) > -math.inf:
            self._seen[path] = missed_s
            self._missed_s.pop(path, None)

    def note_arrived(self, top: str) -> None:
        """Record the target of a rename. Its files may be old, but no earlier listing can have missed them here."""
        if (missed_s := self._marked_s(top)) > -math.inf:
            self._arrived_s[top] = missed_s

    def missed_s(self, path: str) -> float:
        """Return when a caller last got a listing without a file; -inf if none did, or if it was seen since."""
        if not self._missed_s:
            return -math.inf
        missed_s = self._marked_s(path)
        arrived_s = max(self._arrived_s.get(each, -math.inf) for each in paths.upwards(path))
        return missed_s if missed_s > max(arrived_s, self._seen.get(path, -math.inf)) else -math.inf

    def _marked_s(self, path: str) -> float:
        return max(self._missed_s.get(each, -math.inf) for each in paths.upwards(path))
