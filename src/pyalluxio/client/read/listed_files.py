"""Files whose status the master has just returned. Opening one of them need not ask for the same status again.

Rule 1: a status is used for a few seconds, and not after this process has changed anything in the namespace. The
        master leaves room for these seconds in a maximum age, or marks the status as volatile, which is never kept.
Rule 2: the master checks more for an open than for a listing: whether the user may read the file, and pass through its
        directories. So only files that all users may read are opened from here, and only after the master has let this
        client open one in the same directory.
Rule 3: the master records when files are read, to the day. A file whose time is older is opened by asking.
Rule 4: only cached files of one block: a client that has opened the block has the whole file, in one version.

`ListedFiles` holds these rules and reads no clock. `QuickOpen` opens such files from `block_folders`, without a call.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import time
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, NamedTuple

from pyalluxio import path as paths
from pyalluxio.client.masters.master_client import OwnChanges

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.read.file_reader import AsyncFileReader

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
        if _has_one_cached_block(file) and may_be_read_by_all(file) and not file.is_volatile:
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


class QuickOpen:
    """Does nothing until `enable` is called; belongs to one event loop."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._listed = ListedFiles()
        self._forgetting: asyncio.TimerHandle | None = None
        self._long_calls = 0

    def enable(self, within_s: float) -> None:
        """Let files be opened with a status that is so old at most.

        If another process replaces or deletes a file within this time, it may be read as it was, but never in part.
        """
        self._listed.used_for_s = within_s

    def close(self) -> None:
        """Release the timer."""
        if self._forgetting is not None:
            self._forgetting.cancel()

    # --- what the master returns ------------------------------------------------------------------------------------

    def asks_for(self, path: str) -> Moment:
        """Forget a file, because the master is being asked for its status; `learn` takes the answer."""
        self._listed.forget(path)
        return self._listed.moment(self._context.clock())

    def learn(self, status: FileInfo, asked: Moment) -> None:
        """Take over a status."""
        self._listed.add(status, asked)
        self._forget_later()

    def listing(self, top: str, *, recursive: bool) -> Listing:
        """Return what collects a listing that begins now."""
        return Listing(self, top, recursive, self._listed.moment(self._context.clock()))

    def take_over(self, listing: Listing) -> None:
        """Take over a complete listing. Its time counts from its end: a large one takes seconds itself."""
        listed = listing.began._replace(at_s=self._context.clock())
        self._listed.add_listing(listing.top, listing.files, listed, recursive=listing.recursive)
        self._forget_later()

    @property
    def is_enabled(self) -> bool:
        return self._listed.used_for_s > 0

    def _forget_later(self) -> None:
        """Release the memory of listings once they are of no more use."""
        if self._forgetting is None and len(self._listed):
            self._forgetting = asyncio.get_running_loop().call_later(self._listed.used_for_s + 1, self.forget_old)

    def forget_old(self) -> None:
        """Forget what is too old, unless a long call may still use it."""
        self._forgetting = None
        if not self._long_calls:
            self._listed.expire(self._context.clock())
        self._forget_later()

    # --- opening ----------------------------------------------------------------------------------------------------

    @contextlib.contextmanager
    def long_call(self) -> Iterator[float]:
        """Return when a call that opens many files began, for `open`.

        However long the call takes, what was listed shortly before it began is used until its end.
        """
        self._long_calls += 1
        try:
            yield self._context.clock()
        finally:
            self._long_calls -= 1

    def was_listed(self, path: str) -> bool:
        """Return whether a cached file has just been there; makes no call."""
        return self._listed.find(path, self._context.clock()) is not None

    def open(self, path: str, read_type: str, began_s: float | None = None) -> AsyncFileReader | None:
        """Return a file that was just listed if all of it is on this host; else None, and the master must be asked."""
        from pyalluxio.client.read.file_reader import AsyncFileReader

        if not len(self._listed):
            return None
        settings = self._context.settings_at(path)
        if 0 <= settings.sync_interval_ms < self._listed.used_for_s * 1000:
            return None  # each open compares the file with the under storage
        read_since_ms = time.time() * 1000 - settings.access_precision_ms if settings.update_access_time else 0
        now_s = self._context.clock() if began_s is None else began_s
        status = self._listed.find_to_open(path, now_s, read_since_ms)
        if status is None:
            return None
        file = AsyncFileReader(self._context, status, read_type)
        return file if file.open_now() else None

    def opened(self, path: str, began_s: float | None = None) -> None:
        """Take note that the master has let this client open a file."""
        self._listed.opened(path, self._context.clock() if began_s is None else began_s)


class Listing:
    """The files of a listing, as they arrive."""

    def __init__(self, quick: QuickOpen, top: str, recursive: bool, began: Moment) -> None:
        self._quick = quick
        self.top, self.recursive, self.began = top, recursive, began
        self.files: list[FileInfo] = []

    def add(self, page: list[FileInfo]) -> None:
        if self._quick.is_enabled and len(self.files) < FILES_MAX:
            self.files += page

    def end(self) -> None:
        """Take note that the listing is complete."""
        self._quick.take_over(self)
