"""Files whose status the master has just returned. Opening one of them need not ask for the same status again.

Rule 1: a status is used for a few seconds, and not after this process has changed anything in the namespace.
Rule 2: the master checks more for an open than for a listing: whether the user may read the file, and pass through its
        directories. So only files that all users may read are opened from here, and only after the master has let this
        client open one in the same directory.
Rule 3: the master records when files are read, to the day. A file whose time is older is opened by asking.
Rule 4: only cached files of one block: a client that has opened the block has the whole file, in one version.

Pure: time comes from outside.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable
from typing import TYPE_CHECKING, NamedTuple

from pyalluxio import path as paths
from pyalluxio.client.masters.master_client import OwnChanges

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo

FILES_MAX = 20_000
READABLE_BY_ALL = 0o444


class Moment(NamedTuple):
    """Of a question to the master.

    at_s    from when on the answer counts
    change  the latest one of this process when the question began: the answer may not show a later one
    """

    at_s: float
    change: int


class _Known(NamedTuple):
    file: FileInfo
    at_s: float


class ListedFiles:
    """What one client knows."""

    def __init__(self, used_for_s: float = 0.0) -> None:
        """used_for_s  how long a status is used; 0: never"""
        self.used_for_s = used_for_s
        self._files: dict[str, dict[str, _Known]] = {}  # by directory and path
        self._may_enter: dict[str, float] = {}  # when the master has let the client open a file in a directory
        self._count = 0
        self._latest = Moment(0.0, 0)

    def __len__(self) -> int:
        return self._count

    @staticmethod
    def moment(now_s: float) -> Moment:
        """Return the moment of a question that begins now."""
        return Moment(now_s, OwnChanges.latest)

    def add_listing(self, top: str, files: Iterable[FileInfo], asked: Moment, *, recursive: bool) -> None:
        """Take over a complete listing in place of what was known there."""
        if not self._may_add(asked):
            return
        below = top.rstrip("/") + "/"
        for directory in list(self._files):
            if directory == top or (recursive and directory.startswith(below)):
                self._count -= len(self._files.pop(directory))
        for file in itertools.islice(files, FILES_MAX):
            self._add(file, asked.at_s)

    def add(self, file: FileInfo, asked: Moment) -> None:
        """Take over one status."""
        if self._may_add(asked):
            self._add(file, asked.at_s)

    def _may_add(self, asked: Moment) -> bool:
        if not self.used_for_s or asked.change != OwnChanges.latest:
            return False
        if self._latest.change != asked.change:
            self.clear()
        self._latest = max(self._latest, asked)
        return True

    def forget(self, path: str) -> None:
        """Forget one file, because the master is being asked for it."""
        if self._files.get(paths.parent(path), {}).pop(path, None) is not None:
            self._count -= 1

    def _add(self, file: FileInfo, at_s: float) -> None:
        self.forget(file.path)
        if _has_one_cached_block(file) and may_be_read_by_all(file):
            if self._count >= FILES_MAX:
                self.clear()
            self._files.setdefault(paths.parent(file.path), {})[file.path] = _Known(file, at_s)
            self._count += 1

    def find(self, path: str, now_s: float) -> FileInfo | None:
        """Return the status of a file that has just been there."""
        if not self._files or self._latest.change != OwnChanges.latest:
            return None
        known = self._files.get(paths.parent(path), {}).get(path)
        return known.file if known is not None and now_s - known.at_s <= self.used_for_s else None

    def find_to_open(self, path: str, now_s: float, read_since_ms: float) -> FileInfo | None:
        """Return the status of a file that may be opened without asking the master.

        read_since_ms  if the file was last read before, the master wants to record the access
        """
        file = self.find(path, now_s)
        if file is None or file.last_access_time_ms < read_since_ms:
            return None
        entered_at_s = self._may_enter.get(paths.parent(path))
        return file if entered_at_s is not None and now_s - entered_at_s <= self.used_for_s else None

    def opened(self, path: str, at_s: float) -> None:
        """Take note that the master has let this client open a file."""
        directory = paths.parent(path)
        if directory in self._files:
            self._may_enter[directory] = at_s

    def expire(self, now_s: float) -> bool:
        """Forget everything if it can no longer be used; return whether nothing is known."""
        if now_s - self._latest.at_s > self.used_for_s:
            self.clear()
        return not self._files

    def clear(self) -> None:
        """Forget everything."""
        self._files.clear()
        self._may_enter.clear()
        self._count = 0


def _has_one_cached_block(file: FileInfo) -> bool:
    return file.is_completed and len(file.blocks) == 1 and bool(file.blocks[0].locations)


def may_be_read_by_all(file: FileInfo) -> bool:
    """Return whether every user who reaches a file may read it."""
    return file.mode & READABLE_BY_ALL == READABLE_BY_ALL and not file.has_extended_acl
