"""Records the paths that clients change while a sync still uses an older listing of them.

A sync compares a listing of the under storage with the namespace without a lock: that would stop all writers in a large
folder. It leaves out the paths that were changed since the listing was requested.
"""

from __future__ import annotations

from pyalluxio import path as paths

PATHS_MAX = 10_000


class TouchedPaths:
    """The paths below or above one directory that operations have changed, or have locked, since it was created."""

    def __init__(self, top: str) -> None:
        self.top = top
        self._paths: dict[str, bool] = {}  # whether only workers have changed it

    def note(self, path: str, *, is_by_worker: bool = False) -> None:
        """Record a change."""
        if len(self._paths) < PATHS_MAX and (paths.has_prefix(path, self.top) or paths.has_prefix(self.top, path)):
            self._paths[path] = is_by_worker and self._paths.get(path, True)

    @property
    def is_empty(self) -> bool:
        return not self._paths

    def has(self, path: str) -> bool:
        """Return whether the leader may have changed a path itself. A worker's change ends the evidence about it."""
        return not self._paths.get(path, True) or len(self._paths) >= PATHS_MAX

    def covers(self, path: str) -> bool:
        """Return whether a path, or a directory above it, may have changed."""
        touched = self._paths
        if not touched:
            return False
        if len(touched) >= PATHS_MAX:
            return True
        while path not in touched:
            if path == paths.ROOT:
                return False
            path = paths.parent(path)
        return True
