"""A set of file ids that may be huge, in groups: one large set blocks for 50 ms when it grows past a million.

The groups are dicts: Python's garbage collector visits every number in a set, but none in an `untracked_dict`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from pyalluxio.ids import InodeId
from pyalluxio.runtime.untracked import untracked_dict

# A file's id is its container's, shifted by 24 bits, and containers are numbered as they are made.
GROUP_BITS = 24 + 14


class FileIds:
    """A set in groups of up to 16,384 ids."""

    def __init__(self, file_ids: Iterable[int] = ()) -> None:
        self._groups: dict[int, dict[int, None]] = {}
        self.add_all(file_ids)

    def __contains__(self, file_id: int) -> bool:
        group = self._groups.get(file_id >> GROUP_BITS)
        return group is not None and file_id in group

    def __len__(self) -> int:
        return sum(map(len, self._groups.values()))

    def among(self, file_ids: Iterable[int]) -> list[int]:
        """Return those that are here."""
        groups = self._groups
        return [each for each in file_ids if each in groups.get(each >> GROUP_BITS, ())] if groups else []

    def add_all(self, file_ids: Iterable[int]) -> None:
        groups = self._groups
        for file_id in file_ids:
            key = file_id >> GROUP_BITS
            group = groups.get(key)
            if group is None:
                group = groups[key] = untracked_dict()
            group[file_id] = None

    def remove_all(self, file_ids: Iterable[int]) -> None:
        """Remove those that are here."""
        for file_id in file_ids:
            key = file_id >> GROUP_BITS
            group = self._groups.get(key)
            if group is not None:
                group.pop(file_id, None)
                if not group:
                    del self._groups[key]

    def group_after(self, key: int) -> tuple[int, list[InodeId]]:
        """Return the next group after that of a key, with its own key; -1 and [] after the last one."""
        following = min((one for one in self._groups if one > key), default=-1)
        return following, [InodeId(file_id) for file_id in self._groups.get(following, ())]

    def missing_in(self, other: FileIds) -> Iterator[list[InodeId]]:
        """Yield the ids that `other` lacks, group by group; either set may change meanwhile."""
        for key in list(self._groups):
            there = other._groups.get(key, {})
            yield [InodeId(file_id) for file_id in self._groups.get(key, {}) if file_id not in there]
