"""Notices the two ways of writing that are expensive when files are written through, for `info doctor`. Pure.

A bucket copies a stored file to rename it, and each append stores a file again. With ASYNC_THROUGH, a checkpoint is
renamed before its upload, and the uploads of a log are merged. This is the leader's memory only.
"""

from __future__ import annotations

from typing import NamedTuple

from pyalluxio import path as paths
from pyalluxio.runtime.bounded_map import BoundedMap

RECENT_S, REPORTED_S = 600.0, 3600.0
FILES_MAX = 256
# A pattern is reported from these amounts on, within `RECENT_S`.
RENAMED_BYTES_MIN, APPENDS_MIN = 64 << 20, 100


class Pattern(NamedTuple):
    """The latest case of a pattern; `amount` is renamed bytes, or appends."""

    folder: str
    amount: int
    at_s: float


class _Stored(NamedTuple):
    length_bytes: int
    appends: int
    since_s: float


class CostlyWrites:
    """The files that were written through most recently."""

    def __init__(self) -> None:
        self._files: BoundedMap[str, _Stored] = BoundedMap(FILES_MAX)
        self._renames: Pattern | None = None
        self._appends: Pattern | None = None

    def stored(self, path: str, length_bytes: int, now_s: float) -> None:
        """Note a file that was written through. A longer version counts as an append, as older mounts make them."""
        old = self._files.get(path)
        if old is not None and old.length_bytes < length_bytes and now_s - old.since_s < RECENT_S:
            new = _Stored(length_bytes, old.appends + 1, old.since_s)
        else:
            new = _Stored(length_bytes, 0, now_s)
        self._files[path] = new
        if new.appends >= APPENDS_MIN:
            self._appends = Pattern(paths.parent(path), new.appends, now_s)

    def renamed(self, path: str, new_path: str, now_s: float) -> None:
        """Note the rename of a file or a folder in a bucket."""
        copied_bytes, below = 0, f"{path}/"
        for each in [each for each in self._files if each == path or each.startswith(below)]:
            file = self._files.pop(each)
            if now_s - file.since_s < RECENT_S:
                self._files[new_path + each[len(path) :]] = file
                copied_bytes += file.length_bytes
        if copied_bytes >= RENAMED_BYTES_MIN:
            self._renames = Pattern(paths.parent(new_path), copied_bytes, now_s)

    def forget(self, top: str) -> None:
        """End the reports about a tree, whose user has followed their advice."""
        if self._renames and paths.has_prefix(self._renames.folder, top):
            self._renames = None
        if self._appends and paths.has_prefix(self._appends.folder, top):
            self._appends = None

    def patterns(self, now_s: float) -> list[Pattern | None]:
        """Return the renames and the appends that are still worth a report."""
        return [each if each and now_s - each.at_s < REPORTED_S else None for each in (self._renames, self._appends)]
