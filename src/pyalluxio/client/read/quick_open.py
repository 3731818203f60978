"""Opening small cached files without a call: `listed_files` knows them, and `block_folders` has their bytes."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pyalluxio.client.read.listed_files import FILES_MAX, ListedFiles, Moment

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.read.file_reader import AsyncFileReader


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
