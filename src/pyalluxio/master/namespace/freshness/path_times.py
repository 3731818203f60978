"""The leader's memory of under storages: paths that they lack, for answers that never expire.

In memory only, bounded, and lost in a fail-over, after which the storages are checked again. Pure.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable
from enum import IntEnum

from pyalluxio import path as paths


class Descendants(IntEnum):
    """How far below a path an operation reads."""

    NONE = 0
    ONE = 1
    ALL = 2


class AbsentPaths:
    """Paths that an under storage was found to lack, by mount."""

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        # path -> (mount id, when it was found to be absent, as a number that increases with every event)
        self._found: OrderedDict[str, tuple[int, int]] = OrderedDict()
        self._moved: OrderedDict[str, int] = OrderedDict()
        self._event = 0
        self._trusted_after = 0
        self.hits = self.misses = 0  # of `covers`

    def __len__(self) -> int:
        return len(self._found)

    def add(self, path: str, mount_id: int) -> None:
        self._event += 1
        self._found[path] = (mount_id, self._event)
        self._found.move_to_end(path)
        if len(self._found) > self._capacity:
            self._found.popitem(last=False)

    def covers(self, path: str, mount_path: str, mount_id: int) -> bool:
        """Return whether the path, or one above it on the same mount, is known to be absent."""
        at = path
        while self._found and paths.is_below(at, mount_path):
            found = self._found.get(at)
            if found is not None and found[0] == mount_id and self._is_valid(at, found[1]):
                self.hits += 1
                return True
            at = paths.parent(at)
        self.misses += 1
        return False

    def _is_valid(self, path: str, event: int) -> bool:
        if event <= self._trusted_after:
            return False
        at = path
        while at != paths.ROOT:
            if self._moved.get(at, 0) > event:
                return False
            at = paths.parent(at)
        return True

    def forget(self, path: str) -> None:
        """Record that the path, and so its ancestors, may exist now."""
        if not self._found:
            return
        at = path
        while at != paths.ROOT:
            self._found.pop(at, None)
            at = paths.parent(at)

    def forget_children(self, path: str, names: Iterable[str]) -> None:
        """Record that a directory exists, with these children."""
        if not self._found:
            return
        self.forget(path)
        for name in names:
            self._found.pop(paths.join(path, name), None)

    def moved_to(self, path: str) -> None:
        """Record a rename to the path, which may have moved any path below it, too. Cost: O(components)."""
        if not self._found:
            return
        self.forget(path)
        self._event += 1
        self._moved[path] = self._event
        self._moved.move_to_end(path)
        if len(self._moved) > self._capacity:
            _, self._trusted_after = self._moved.popitem(last=False)

    def clear(self) -> None:
        """Forget everything."""
        self._found.clear()
        self._moved.clear()
