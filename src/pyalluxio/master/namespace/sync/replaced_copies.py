"""The cached files that a listing has found replaced, until somebody asks for the new version. Pure.

A listing may run in the background, or tags may be read, between a program's read and its deletion. The cluster then
knows the new version, but has given it to nobody. `calls/unseen_versions.py` must still keep it.
"""

from __future__ import annotations

from pyalluxio import path as paths
from pyalluxio.runtime.bounded_map import BoundedMap

PATHS_MAX = 100_000


class ReplacedCopies(BoundedMap[str, float]):
    """By path, when the storage has last confirmed the old version."""

    def __init__(self) -> None:
        super().__init__(PATHS_MAX)

    def note_shown(self, path: str) -> None:
        """Forget a path whose new version a caller has got."""
        self.pop(path, None)

    def at(self, top: str, *, recursive: bool) -> dict[str, float]:
        """Return the entry of a file, or those of a tree."""
        if recursive:
            return {path: confirmed_s for path, confirmed_s in self.items() if paths.has_prefix(path, top)}
        return {top: self[top]} if top in self else {}
