"""The map for every cache that must not grow: when it is full, the entry that was stored or used longest ago goes."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from typing import NoReturn, TypeVar

K = TypeVar("K")
V = TypeVar("V")


class BoundedMap(OrderedDict[K, V]):
    """A dictionary with at most `limit` entries, the oldest first.

    Storing a key makes it the newest, and so does `use`. All other reads are those of a dictionary, at its speed, and
    leave the order alone. Threads that share a map need a lock.

    on_evict  is called with each entry that the map has dropped by itself, but not with deleted or replaced ones
    """

    def __init__(self, limit: int, on_evict: Callable[[K, V], object] | None = None) -> None:
        super().__init__()
        self.limit = limit
        self._on_evict = on_evict

    def __setitem__(self, key: K, value: V) -> None:
        super().__setitem__(key, value)
        self.move_to_end(key)
        while len(self) > self.limit:
            self._evict()

    def copy(self, *_: object) -> NoReturn:
        """Refuse the inherited ways of copying, which would pass the entries as the `limit`."""
        raise TypeError("A BoundedMap cannot be copied; use dict() for its entries.")

    __or__ = __ror__ = __reduce__ = copy

    def use(self, key: K) -> V | None:
        """Return the value of a key and make it the newest, or return None if it is missing."""
        if key not in self:
            return None
        self.move_to_end(key)
        return self[key]

    def evict_while(self, must_go: Callable[[V], bool]) -> None:
        """Evict the oldest entries up to the first that may stay, such as the first that has not expired."""
        while self and must_go(next(iter(self.values()))):
            self._evict()

    def _evict(self) -> None:
        key, value = self.popitem(last=False)
        if self._on_evict is not None:
            self._on_evict(key, value)
