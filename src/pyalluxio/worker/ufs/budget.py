"""The memory in which bytes from the under storage wait for their readers, for a whole worker; pure."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from enum import Enum

BYTES_MAX = 288 << 20
BYTES_PER_USE_MAX = 128 << 20  # so that no two uses can starve the third


class Use(Enum):
    SMALL_OBJECT = "small object"  # or the first bytes of a larger one, which its lookup has brought
    HINT = "hint"
    UNCACHED_RANGE = "uncached range"


class Budget:
    """Counts bytes. It never waits: a fetch without memory uses the disk or fewer connections, and a hint is ignored.

    reclaimable  for each use, the oldest first: functions that may give memory back, each called at most once
    """

    def __init__(self) -> None:
        self._bytes = dict.fromkeys(Use, 0)
        self.reclaimable: dict[Use, OrderedDict[Callable[[], None], None]] = {use: OrderedDict() for use in Use}

    @property
    def used_bytes(self) -> int:
        return sum(self._bytes.values())

    def has_room(self, use: Use, length_bytes: int) -> bool:
        return length_bytes <= min(BYTES_MAX - self.used_bytes, BYTES_PER_USE_MAX - self._bytes[use])

    def take(self, use: Use, length_bytes: int) -> bool:
        """Reserve memory, and return whether there was enough."""
        while not self.has_room(use, length_bytes):
            if not self.reclaimable[use]:
                return False
            reclaim, _ = self.reclaimable[use].popitem(last=False)
            reclaim()
        self._bytes[use] += length_bytes
        return True

    def give_back(self, use: Use, length_bytes: int) -> None:
        self._bytes[use] -= length_bytes
