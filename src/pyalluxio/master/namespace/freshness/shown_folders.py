"""The folders whose objects a listing has shown without loading them; their pages may be gone. Pure.

Where answers never expire, a recursive deletion refuses objects that the cluster has not shown. So if this memory is
lost, by a fail-over or because it is full, more deletions are refused, and nothing else happens.
"""

from __future__ import annotations

from bisect import bisect_left


class ShownFolders:
    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self._prefixes: list[str] = []  # sorted paths with a final slash, so that a tree is one slice

    def add(self, path: str) -> None:
        prefix = f"{path.rstrip('/')}/"
        index = bisect_left(self._prefixes, prefix)
        if self._prefixes[index : index + 1] != [prefix]:
            self._prefixes.insert(index, prefix)
            if len(self._prefixes) > self._capacity:
                self._prefixes = [prefix]

    def within(self, path: str) -> list[str]:
        """Return the folders at and below a path, parents first."""
        return [prefix[:-1] or "/" for prefix in self._prefixes[self._tree(path)]]

    def move(self, path: str, new_path: str | None) -> None:
        """Follow the rename of a folder, or with None its deletion."""
        moved = self._prefixes[tree := self._tree(path)]
        del self._prefixes[tree]
        if new_path:
            self._prefixes[self._tree(new_path)] = [new_path + prefix[len(path) :] for prefix in moved]

    def clear(self) -> None:
        self._prefixes.clear()

    def _tree(self, path: str) -> slice:
        top = path.rstrip("/")
        return slice(bisect_left(self._prefixes, f"{top}/"), bisect_left(self._prefixes, f"{top}0"))  # "0" follows "/"
