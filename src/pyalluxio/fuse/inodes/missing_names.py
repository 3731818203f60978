"""The names that the kernel remembers as missing, with `negative_timeout`. It can only forget them one by one.

Reads no clock.
"""

from __future__ import annotations

import math

from pyalluxio.runtime.bounded_map import BoundedMap

NAMES_MAX = 10_000

Name = tuple[int, bytes]  # with the node id of its directory
KERNEL_LAG_S = 1.0  # the kernel starts its timer a little later


class MissingNames:
    """Those of one mount. The kernel may remember no name that is not here."""

    def __init__(self, timeout_s: float) -> None:
        self._timeout_s = timeout_s
        self._asked_s: BoundedMap[Name, float] = BoundedMap(NAMES_MAX)
        self._outdated_s = -math.inf

    def add(self, name: Name, asked_s: float, now_s: float) -> float:
        """Note the result of a lookup that began at `asked_s`; return for how long the kernel may remember it."""
        self._asked_s.evict_while(lambda oldest_s: self._has_expired(oldest_s, now_s))
        self.remove(name)
        valid_s = asked_s + self._timeout_s - now_s
        if valid_s <= 0 or asked_s <= self._outdated_s or len(self._asked_s) >= NAMES_MAX:
            return 0.0
        self._asked_s[name] = asked_s
        return valid_s

    def remove(self, name: Name) -> None:
        """Note that the kernel no longer remembers a name as missing."""
        self._asked_s.pop(name, None)

    def note_change(self, changed_s: float) -> None:
        """Note that another host may have created any name up to this time."""
        self._outdated_s = max(self._outdated_s, changed_s)

    def outdated(self, now_s: float) -> list[Name]:
        """Return the names that the kernel has to forget."""
        outdated = filter(self.is_outdated, self._asked_s)
        return [name for name in outdated if not self._has_expired(self._asked_s[name], now_s)]

    def is_outdated(self, name: Name) -> bool:
        return self._asked_s.get(name, math.inf) <= self._outdated_s

    def _has_expired(self, asked_s: float, now_s: float) -> bool:
        return asked_s + self._timeout_s + KERNEL_LAG_S < now_s
