"""Decides when a folder is listed because many of its names are asked for one by one, as from a manifest. Pure.

One page of a listing loads a thousand names, and saves a request and a commit for each that is asked for later. But the
folder may have a million names of which a job needs a few. So the lookups that a listing would have saved pay for it:

Rule 1: a page is listed after PAGE_POINTS. A name that took a request of its own counts ASKED_POINTS, and one that came
        with its content counts one, so listings add less than a tenth to the requests of a job that only reads.
Rule 2: the pages follow each other from the start of the folder. If the names move upwards, the manifest is sorted, and
        a page begins at the lowest of the names that paid for it.
Rule 3: a full page shows how densely the job reads the folder, since it contains the names that were asked for before.
        If they are fewer than DENSE_SHARE of it, it has mostly loaded names that are not needed. The next page then
        costs twice as much as this one, including those.
Rule 4: if the names are mostly directories, a program is walking down paths, and the listing is recursive.

For example, 100 names in a folder cost 4 lookups and a page, and 2,000 names out of a million cost 4 pages.
"""

from __future__ import annotations

from collections import OrderedDict

from msgspec import Struct

from pyalluxio.master.namespace.freshness.busy_trees import NEW_PATHS_PER_REQUEST
from pyalluxio.master.namespace.freshness.sync_times import END
from pyalluxio.ufs.key_order import just_before

PAGE_POINTS = 12
ASKED_POINTS = 3
DENSE_SHARE = 1 / NEW_PATHS_PER_REQUEST
FORGOTTEN_AFTER_S = 600.0
FOLDERS_MAX = 20_000


class Page(Struct, frozen=True):
    """A page to list: it begins behind the position `after`."""

    after: str
    recursive: bool


class _Folder(Struct, gc=False):
    """The names that were found in a folder since its last page.

    price    the points that the next page costs
    balance  directories among these names, less files
    first    the first of these names; `earlier`: that of the names before the last page
    upto     where the pages from the start of the folder have ended
    """

    asked_s: float
    price: float = PAGE_POINTS
    points: int = 0
    balance: int = 0
    lowest: str = ""
    first: str = ""
    earlier: str = ""
    upto: str = ""
    is_listing: bool = False


class AskedFolders:
    """The folders in which names were found by single lookups, during one leadership."""

    def __init__(self) -> None:
        self._folders: OrderedDict[str, _Folder] = OrderedDict()

    def found(self, directory: str, name: str, now_s: float, *, is_directory: bool, was_free: bool) -> Page | None:
        """Count a name that a lookup has loaded; return the page to list now, if any, and then call `listed`.

        was_free  the request that found it also read its content
        """
        folder = self._folders.pop(directory, None)
        if folder is None or now_s > folder.asked_s + FORGOTTEN_AFTER_S:
            folder = _Folder(now_s)
        self._folders[directory] = folder
        if len(self._folders) > FOLDERS_MAX:
            self._folders.popitem(last=False)
        folder.asked_s = now_s
        if folder.is_listing:
            return None  # the page probably has this name
        folder.points += 1 if was_free else ASKED_POINTS
        folder.balance += 1 if is_directory else -1
        folder.first = folder.first or name
        folder.lowest = min(folder.lowest or name, name)
        if folder.points < folder.price:
            return None
        is_sorted = bool(folder.upto) and folder.lowest > folder.earlier
        page = Page(just_before(folder.lowest) if is_sorted else folder.upto, recursive=folder.balance > 0)
        folder.earlier, folder.is_listing = folder.first, True
        folder.points, folder.balance, folder.lowest, folder.first = 0, 0, "", ""
        return page

    def listed(self, directory: str, page: Page, upto: str, path_count: int, new_count: int) -> None:
        """Note the end of a page with so many paths, of which `new_count` were unknown; both are 0 after a failure.

        upto  its last position, or END
        """
        folder = self._folders.get(directory)
        if folder is None:
            return
        folder.is_listing, has_more = False, upto != END
        if page.after == folder.upto:
            folder.upto = upto if has_more else ""
        # A folder that ended without any new path is being written by another program, and a listing cannot keep up.
        is_dense = new_count > 0 and (not has_more or path_count - new_count >= path_count * DENSE_SHARE)
        loaded_points = ASKED_POINTS * new_count / NEW_PATHS_PER_REQUEST if has_more else 0
        folder.price = PAGE_POINTS if is_dense else 2 * max(folder.price, loaded_points)
