"""Tracks the settled part of a job: the position before which everything has ended, and the counts up to there.

Pieces end in any order, and some are tried again for a minute. A new leader continues from the settled position with
the settled counts, so it leaves nothing out and counts nothing twice.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence

from msgspec import Struct, field

from pyalluxio.master.jobs.scheduling.task_queue import FAILURES_LISTED_MAX, Failure

# Pages whose pieces have ended, behind one that is open, are joined when there are more than this.
PAGES_MAX = 256


class _Page(Struct, eq=False):
    """What the cursor has found in one step; `cursor` is the position after it, None while the step is not over."""

    counts: list[int]
    cursor: tuple[str, int] | None = None
    open_count: int = 0
    failures: list[Failure] = field(default_factory=list)


class Settled:
    """The settled part of one pass; what the counts mean is up to the kind of job."""

    def __init__(self, cursor: tuple[str, int], counts: Sequence[int], failures_listed: int = 0) -> None:
        """
        counts  one for each number that `found` and `ended` pass
        failures_listed  how many are known already; there is a limit for all together
        """
        self.cursor = cursor
        self.counts = list(counts)
        self.failures: list[Failure] = []  # settled since the caller last took them
        self._pages: deque[_Page] = deque()
        # Several for a piece whose file was renamed meanwhile, and found again.
        self._pages_of: dict[int, list[_Page]] = {}
        self._failures_listed = failures_listed

    def found(
        self, keys: Iterable[int], *counts: int, failure: Failure | None = None, within: int | None = None
    ) -> None:
        """Add pieces that have to end, and what counts as soon as they have.

        within  the key of an open piece from which they come, instead of from the cursor
        """
        page = self._open_page() if within is None else self._pages_of[within][-1]
        for key in keys:
            self._pages_of.setdefault(key, []).append(page)
            page.open_count += 1
        self._count(page, counts, failure)

    def read(self, after: str, block: int) -> None:
        """Note that the cursor is here now, and that no more is found before it."""
        self._open_page().cursor = (after, block)
        self._settle()

    def ended(self, key: int, *counts: int, failure: Failure | None = None) -> None:
        """Note that a piece is done or given up."""
        pages = self._pages_of[key]
        page = pages.pop()  # so that the first one stays open until all have ended
        if not pages:
            del self._pages_of[key]
        page.open_count -= 1
        self._count(page, counts, failure)
        self._settle()

    def _count(self, page: _Page, counts: Sequence[int], failure: Failure | None) -> None:
        _add(page.counts, counts)
        if failure is not None and self._failures_listed < FAILURES_LISTED_MAX:
            self._failures_listed += 1
            page.failures.append(failure)

    def take_failures(self, *, with_unsettled: bool = False) -> list[Failure]:
        """Return the failures that were settled since the last call; at the end of a job, all others, too."""
        failures, self.failures = self.failures, []
        if with_unsettled:
            for page in self._pages:
                failures += page.failures
                page.failures = []
        return failures

    def _open_page(self) -> _Page:
        if not self._pages or self._pages[-1].cursor is not None:
            self._pages.append(_Page([0] * len(self.counts)))
        return self._pages[-1]

    def _settle(self) -> None:
        while self._pages and self._pages[0].cursor is not None and not self._pages[0].open_count:
            page = self._pages.popleft()
            self.cursor = page.cursor  # type: ignore[assignment]
            _add(self.counts, page.counts)
            self.failures += page.failures
        if len(self._pages) > PAGES_MAX and len(self._pages) > 4 * len(self._pages_of):
            self._join()

    def _join(self) -> None:
        """Join neighbours without open pieces: a worker may take half an hour for one block."""
        joined: deque[_Page] = deque()
        for page in self._pages:
            last = joined[-1] if joined else None
            if last is None or last.open_count or page.open_count or page.cursor is None:
                joined.append(page)
                continue
            last.cursor = page.cursor
            _add(last.counts, page.counts)
            last.failures += page.failures
        self._pages = joined


def _add(counts: list[int], more: Sequence[int]) -> None:
    for position, count in enumerate(more):
        counts[position] += count
