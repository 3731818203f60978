"""Read-ahead for lookups: one page of a listing answers those of a program that goes through a directory in order.

A listing gives the kernel the attributes of its entries. But `os.walk`, `rsync` and `tar` read a whole directory before
they look at its first file. In a large one, those attributes have expired by then, or the kernel has forgotten them.
Workers answer for cached files and small objects; this spares the master a call for each of the others.

Rule 1: only a directory that was listed through this mount is read ahead, and only after RUN_MIN lookups with rising
        names, which a shuffled reader practically never makes.
Rule 2: a page is twice as long as the part of the last one that was used. If hardly any was, the run starts again.
Rule 3: a page only saves calls. It answers each name at most once, never says that a name is missing, and is void after
        its age or any change by this process.
Rule 4: a page gives its files inodes, so a run starts again at each object that a worker owns.
Rule 5: in a mount with several processes, one requests the page, and each gets the part with its own names.

Reads no clock.
"""

from __future__ import annotations

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.masters.master_client import OwnChanges
from pyalluxio.client.status_cache import Kept, StatusCache
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.runtime.bounded_map import BoundedMap

RUN_MIN = 8
PAGE_ENTRIES_MIN, PAGE_ENTRIES_MAX = 16, 1000
# A call costs about as much as ten entries of a page, and so a page pays if at least this share of it is used.
USED_SHARE_MIN = 1 / 8
DIRECTORIES_MAX = 16
# Also under longer timeouts: the kernel repeats a lookup before an exclusive creation, and expects a fresh answer.
AGE_MAX_S = 5.0
_NO_PAGE = StatusCache(0)


class Run:
    """The latest lookups with rising names in one directory, and the page that was requested for the next ones."""

    def __init__(self) -> None:
        self.last_name = ""
        self.length = 0
        self.page = _NO_PAGE
        self.own_change = 0  # the latest one of this process when the page was requested
        self.page_entries = self.used_entries = 0

    def take_page(self, page: list[FileInfo], asked_s: float = 0.0, own_change: int = 0) -> None:
        """Replace the page."""
        self.page = StatusCache(AGE_MAX_S)
        for status in page:
            self.page.keep(status, asked_s)
        self.own_change, self.page_entries, self.used_entries = own_change, len(page), 0
        if not page:  # the directory ends here
            self.length = 0


class LookupsAhead:
    """The runs of one mount. With a `timeout_s` of 0, nothing is read ahead."""

    def __init__(self, timeout_s: float) -> None:
        self._age_s = min(timeout_s, AGE_MAX_S)
        self._runs: BoundedMap[int, Run] = BoundedMap(DIRECTORIES_MAX)  # by node id

    def follow(self, directory: Node, name: str) -> Run | None:
        """Note a lookup; return its run if that is long enough."""
        if not (self._age_s and directory.was_listed):
            return None
        run = self._runs.get(directory.id)
        if run is None or name <= run.last_name:
            run = Run()
        run.last_name, run.length = name, run.length + 1
        self._runs[directory.id] = run
        return run if run.length >= RUN_MIN else None

    def adopt(self, directory_id: int, after: str, page: list[FileInfo], asked_s: float) -> None:
        """Go on with the run of another process, which has listed the names after one."""
        run = self._runs[directory_id] = Run()
        run.last_name = after
        run.length = RUN_MIN
        run.take_page(page, asked_s, OwnChanges.latest)

    def end_run(self, directory: Node) -> None:
        """Apply rule 4."""
        self._runs.pop(directory.id, None)

    def answer(self, run: Run, directory: Node, path: str, now_s: float) -> Kept | None:
        """Return the status for the latest lookup of a run, if its page has one that may be used."""
        kept = run.page.find(path, now_s) if run.own_change == OwnChanges.latest else None
        if kept is None or now_s - kept.asked_s >= self._age_s or directory.changed_s > kept.asked_s:
            return None
        run.used_entries += 1  # only once, since a name that does not rise starts another run
        return kept

    def entries_to_request(self, run: Run, process_count: int = 1) -> int:
        """Return how many entries should be listed after a lookup that the page has not answered; 0 for none."""
        if run.used_entries < run.page_entries * USED_SHARE_MIN:
            run.take_page([])
            return 0
        return min(max(2 * run.used_entries, PAGE_ENTRIES_MIN) * process_count, PAGE_ENTRIES_MAX)
