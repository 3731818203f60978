"""Reading a directory page by page, so that one of any size needs the memory of one page.

Each page starts after the last name of the one before, so entries may be deleted meanwhile, as `rm -r` does.
"""

from __future__ import annotations

import errno
import logging
from itertools import count
from time import monotonic

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.masters.master_client import OwnChanges
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel.protocol import NAME_BYTES_MAX
from pyalluxio.fuse.kernel.refusals import Refused, stale
from pyalluxio.obs.log import once

log = logging.getLogger(__name__)

PAGE_ENTRIES = 1000
_LEFT_OUT = "The listing of %s lacks names with more than %d bytes. Rename them with `alluxio fs mv`."


class Listing:
    """One open directory.

    asked_s   when the current page was requested
    position  the indexes at which the kernel may continue: the first one, and for each the name before it. With that,
              the mount's next process neither skips nor repeats an entry, even if others were deleted meanwhile.
    """

    def __init__(self, tree: Tree, node: Node) -> None:
        self._tree = tree
        self.node = node
        self.user = tree.acting
        self.asked_s = 0.0
        self._own_change = 0
        self.rewind()

    def rewind(self) -> None:
        """Start again with what the directory has now."""
        self._page: list[FileInfo] = []
        self._first = 0  # the index of the page's first entry
        self._last_name: str | None = None
        self._name_before: str | None = None  # of the page
        self._has_more = True
        self.position: tuple[int, list[str | None]] = 0, []

    @property
    def is_unchanged(self) -> bool:
        """Whether this process has changed nothing since the current page was requested."""
        return self._own_change == OwnChanges.latest

    def note_sent(self, start: int, end: int) -> None:
        """Note that a reply has the entries between two indexes. The program's buffer may not take all of them."""
        names = [status.name for status in self._page[max(0, start - 1 - self._first) : end - self._first]]
        if self._first <= start <= self._first + len(self._page):
            self.position = start, [self._name_before, *names] if start == self._first else [*names]

    async def entries_from(self, index: int) -> list[FileInfo]:
        """Return the entries from an index to the end of their page; none at the end of the directory."""
        first, names = self.position
        if not self.asked_s and 0 <= index - first < len(names):  # the position is that of an earlier process
            self._first, self._last_name = index, names[index - first]
        elif index < self._first:
            self.rewind()
        while index >= self._first + len(self._page) and self._has_more:
            asked_s, own_change, path = monotonic(), OwnChanges.latest, self._tree.nodes.path(self.node)
            page, has_more, _ = await self._tree.fs.list_status_partial(
                path,
                batch_size=PAGE_ENTRIES,
                start_after=self._last_name,
                with_ids=False,
                with_percentages=False,
                with_left_out=True,
            )
            if page and page[0].path == path:  # another client has replaced it by a file
                raise stale()
            if self._tree.options.only_kernel_checks:  # it has checked the directory that had this path at the open
                await self._tree.make_current(self.node)
            page = await self._tree.links.cleared_page(page)
            self._first += len(self._page)
            self._page = [status for status in page if len(status.name.encode()) <= NAME_BYTES_MAX]
            self._name_before, self._last_name = self._last_name, page[-1].name if page else None
            self._has_more, self.asked_s = has_more and bool(page), asked_s
            self._own_change = own_change
            self._tree.folders.note_listed(self.node)
            if len(self._page) < len(page):
                once(log, logging.WARNING, _LEFT_OUT, path, NAME_BYTES_MAX)
        return self._page[index - self._first :]


class Listings:
    """The open directories of one mount, by handle."""

    def __init__(self) -> None:
        self.open: dict[int, Listing] = {}
        self._ids = count(1)

    def __getitem__(self, listing_id: int) -> Listing:
        try:
            return self.open[listing_id]
        except KeyError:
            raise Refused(errno.EBADF) from None

    def add(self, listing: Listing) -> int:
        """Return the handle of a directory that was just opened."""
        listing_id = next(self._ids)
        self.open[listing_id] = listing
        return listing_id

    def continue_ids(self, after: int) -> None:
        """Give new handles ids above a number, up to which earlier processes have used them."""
        self._ids = count(after + 1)
