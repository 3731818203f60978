"""A set of block ids, of which there may be millions: see `id_map` for why it is not a plain set."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Set

from pyalluxio.master.id_map import IdMap


class BlockIds(Set[int]):
    """Ids of blocks."""

    __slots__ = ("_ids",)

    def __init__(self) -> None:
        self._ids: IdMap[bool] = IdMap()

    def __contains__(self, block_id: object) -> bool:
        return block_id in self._ids

    def __iter__(self) -> Iterator[int]:
        return iter(self._ids)

    def __len__(self) -> int:
        return len(self._ids)

    def add(self, block_id: int) -> None:
        self._ids[block_id] = True

    def discard(self, block_id: int) -> None:
        self._ids.pop(block_id)

    def update(self, block_ids: Iterable[int]) -> None:
        for block_id in block_ids:
            self.add(block_id)

    def difference_update(self, block_ids: Iterable[int]) -> None:
        for block_id in block_ids:
            self.discard(block_id)

    def changing(self) -> Iterator[int]:
        """Yield the ids while the set may change."""
        return self._ids.changing()

    def some(self, begin: int, count: int) -> list[int]:
        """Return up to `count` ids from a position on, which is valid until something is removed."""
        return self._ids.some(begin, count)

    def clear(self) -> None:
        self._ids.clear()
