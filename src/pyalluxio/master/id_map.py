"""A map from the ids of files or blocks, of which there may be millions, that never blocks its caller for long.

Two things make one large dict slow. A dict finds its entries by their last bits, and the last 24 bits of Alluxio's ids
are the same for most files: so each look-up meets other entries first. And it copies all entries when it grows, which
takes 270 ms for 700,000 such ids. So the ids of 256 containers that follow each other have a dict of their own.

The garbage collector skips these dicts: see `untracked`. Keep only numbers and structs with `gc=False` in them, or each
full collection visits every value.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Generic, TypeVar

from pyalluxio.runtime.untracked import untracked_dict

V = TypeVar("V")

# The number of a container is the part of an id above its last 24 bits.
GROUP_BITS = 24 + 8


class IdMap(Generic[V]):
    """Values by id. The order of iteration is arbitrary, and stable while nothing changes."""

    __slots__ = ("_count", "_groups")

    def __init__(self) -> None:
        self._groups: dict[int, dict[int, V]] = {}
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def __contains__(self, key: object) -> bool:
        return isinstance(key, int) and key in self._groups.get(key >> GROUP_BITS, ())

    def __iter__(self) -> Iterator[int]:
        for group in self._groups.values():
            yield from group

    def get(self, key: int) -> V | None:
        group = self._groups.get(key >> GROUP_BITS)
        return None if group is None else group.get(key)

    def __setitem__(self, key: int, value: V) -> None:
        group = self._groups.get(key >> GROUP_BITS)
        if group is None:
            group = self._groups[key >> GROUP_BITS] = untracked_dict()
        before = len(group)
        group[key] = value
        self._count += len(group) - before

    def pop(self, key: int) -> V | None:
        """Remove an id if present; return its value."""
        group = self._groups.get(key >> GROUP_BITS)
        if group is None or key not in group:
            return None
        value = group.pop(key)
        self._count -= 1
        if not group:
            del self._groups[key >> GROUP_BITS]
        return value

    def clear(self) -> None:
        self._groups.clear()
        self._count = 0

    def changing(self) -> Iterator[int]:
        """Yield the ids while the map may change: each that is present all the time, once."""
        for group_key in list(self._groups):
            yield from list(self._groups.get(group_key, ()))

    def some(self, begin: int, count: int) -> list[int]:
        """Return up to `count` ids from a position on, which is valid until something is removed."""
        found: list[int] = []
        for group in self._groups.values():
            if begin < len(group):
                found += islice(group, begin, begin + count - len(found))
                if len(found) >= count:
                    break
            begin = max(0, begin - len(group))
        return found
