"""Guesses which files a program reads next, from the listings that it has made and the files that it has opened.

All listed files form one sequence, in the order of their arrival; so the pages of a listing, and the directories of a
walk, follow each other. The same files sorted by name form a second one. An open is a position in each of them, and
nearby positions form a trail. A trail predicts the next positions if it has one of these shapes:

    7 8 9 10, or 3 7 11 15 19     equal steps: one reader, or one of four that share the files
    0 1 2 3 8 9 10 11 16 17       batches with equal gaps: a data loader's worker, which gets every other batch
    1 0 2 4 3 5 7 6 8 ...         threads that take turns: the positions rise, and leave no gap behind

Rule 1: the evidence is so long that a shuffled reader practically never provides it. Wrong guesses double it.
Rule 2: a guess is at most twice as long as its evidence, and stays in the directory that contains all of the evidence.
Rule 3: an open is only written down. It is evaluated when a guess is needed, which for cached files is never.
Rule 4: a program may have the listing from elsewhere, such as a manifest or its parent process. If it opens files in
        the order of their names, the client lists one page there, and further ones only while they lead to guesses.
Rule 5: only a small file that was read whole leads to a guess, so readers of headers or columns cause no fetch.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import islice, pairwise
from typing import NamedTuple
from weakref import WeakSet

from pyalluxio.client.read.predictors.interface import File, Guess, GuessedFiles

GUESS_FILES_MAX = 32
# A guess has at most twice the files that were read in this time, since they wait in their workers for only a minute.
PACE_S = 15.0
PATHS_MAX = 100_000
OPENS_MAX = 512
TRAILS_MAX = 8
# Also the largest step, and the largest gap between batches.
NEAR = 512
# Equal steps of 1 need so many opens; one fewer from the start of a directory, and one more for larger steps.
EVIDENCE_MIN = 4
EVIDENCE_MAX = 128
# The numbers of opens among which threads are looked for. A quarter of each is the disorder that it tolerates.
SPANS = (EVIDENCE_MAX, 48, 16)
RIGHT_TO_FORGIVE = 128
# Listings that keep arriving are sorted again at most once for so many paths per open.
SORTED_PER_OPEN = 1000
# Opens of unlisted files with rising names that lead to a listing. Each listing that leads to no guess doubles them.
RISING_MIN = 6
# The next page of the client's own listing is requested when so few files are left of the last one.
PAGE_MARGIN = 256


class WantedPage(NamedTuple):
    """The files below `directory`, which ends with a slash, whose paths follow `after`.

    is_first  the page begins a listing, whose first file is `after`
    """

    directory: str
    after: str
    is_recursive: bool
    is_first: bool = False


class _Pattern(NamedTuple):
    """The last `evidence` opens began at position `first` and have reached `last`, after which `following` come."""

    evidence: int
    first: int
    last: int
    following: Iterator[int]


class _Trail:
    """The positions of one reader."""

    def __init__(self, position: int) -> None:
        self.positions = deque([position], maxlen=EVIDENCE_MAX)
        self._step = 0
        self._run = 1  # positions that have followed each other by `_step`
        self._batch = self._gap = 0  # the length of the previous run, and the step from it to this one
        self._batch_count = 0  # of the runs before this one that had this length and gap

    def add(self, position: int) -> None:
        step = position - self.positions[-1]
        if not step:
            return
        self.positions.append(position)
        if step == self._step:
            self._run += 1
            if self._run > self._batch:
                self._batch_count = 0
        elif self._run >= EVIDENCE_MIN and step > self._step > 0:
            is_repeated = (self._run, step) == (self._batch, self._gap)
            self._batch_count = self._batch_count + 1 if is_repeated else 1
            self._batch, self._gap, self._run = self._run, step, 1
        else:
            self._step, self._run, self._batch_count = step, 2, 0

    def pattern(self, evidence_min: int, begins_directory: Callable[[int], bool]) -> _Pattern | None:
        """Return the shape with the longest evidence, if that is long enough."""
        last, step, run = self.positions[-1], self._step, self._run
        first = last - step * (run - 1)
        if self._batch_count > 1:
            first -= self._batch_count * (step * (self._batch - 1) + self._gap)
            evidence = self._batch_count * self._batch + run
            return _Pattern(evidence, first, last, self._batches()) if evidence >= evidence_min else None
        in_steps = None
        if step > 0 and run + (step == 1 and begins_directory(first)) - (step > 1) >= evidence_min:
            # After a single gap, the next one is expected at the same place, but not its size.
            end = first + step * self._batch if self._batch_count else 1 << 62
            in_steps = _Pattern(run, first, last, iter(range(last + step, end, step)))
        if self._batch_count or run >= len(self.positions):
            return in_steps
        spans = (span for span in SPANS if max(evidence_min, run) <= span <= len(self.positions))
        return next(filter(None, map(self._of_threads, spans)), in_steps)

    def neighbours(self) -> _Pattern | None:
        """Return a pattern if the highest positions have no gap, in whichever order they were opened."""
        top, seen = max(self.positions), set(self.positions)
        count = next(count for count in range(EVIDENCE_MAX + 1) if top - count not in seen)
        if count < EVIDENCE_MIN or self.positions[-1] <= top - EVIDENCE_MIN:
            return None
        return _Pattern(count, top - count + 1, top, iter(range(top + 1, 1 << 62)))

    def _batches(self) -> Iterator[int]:
        position, run = self.positions[-1], self._run
        while True:
            position, run = (position + self._gap, 1) if run == self._batch else (position + self._step, run + 1)
            yield position

    def _of_threads(self, span: int) -> _Pattern | None:
        """Return the pattern of the last `span` positions if they rise, and the middle half of them has no gap."""
        recent, quarter = list(self.positions)[-span:], span // 4
        if not all(earlier < later for earlier, later in zip(recent, recent[quarter:], strict=False)):
            return None
        recent.sort()
        step = math.gcd(*(later - earlier for earlier, later in pairwise(recent)))
        has_no_gap = all(later - earlier == step for earlier, later in pairwise(recent[quarter:-quarter]))
        if not has_no_gap or recent[-1] - recent[0] > step * (span + quarter):
            return None
        return _Pattern(span, recent[0], recent[-1], iter(range(recent[-1] + step, 1 << 62, step)))


class _Sequence:
    """Paths in one order, and the trails through them. `paths[0]` has the position `first`."""

    def __init__(self, paths: list[str]) -> None:
        self.paths = paths
        self.first = 0
        self._trails: list[_Trail] = []  # the latest one is last

    def visit(self, position: int) -> None:
        trail = min(reversed(self._trails), key=lambda one: abs(position - one.positions[-1]), default=None)
        if trail is None or abs(position - trail.positions[-1]) > NEAR:
            self._trails = [*self._trails[1 - TRAILS_MAX :], _Trail(position)]
            return
        trail.add(position)
        self._trails.remove(trail)
        self._trails.append(trail)

    def guess(self, evidence_min: int, count_max: int, in_any_order: bool) -> tuple[int, list[str]]:
        """Return the length of the latest trail's evidence, and the paths that follow it."""
        pattern = self._trails[-1].pattern(evidence_min, self._begins_directory) if self._trails else None
        if pattern is None and in_any_order and self._trails:
            pattern = self._trails[-1].neighbours()
        if pattern is None or pattern.last < self.first:
            return 0, []
        directory = _common_directory(self._at(max(pattern.first, self.first)), self._at(pattern.last))
        # A thread may have overtaken the one that opened the last file.
        opened = set(islice(reversed(self._trails[-1].positions), SPANS[-1]))
        following = []
        for position in islice(pattern.following, min(count_max, 2 * pattern.evidence)):
            if position >= self.first + len(self.paths) or not self._at(position).startswith(directory):
                break
            if position not in opened:
                following.append(self._at(position))
        return pattern.evidence, following

    def _at(self, position: int) -> str:
        return self.paths[position - self.first]

    def _begins_directory(self, position: int) -> bool:
        """Return whether a position is the first of a directory that is too large to be read in order by chance."""
        if not self.first <= position < self.first + len(self.paths) - SPANS[-1]:
            return False
        directory = _directory(self._at(position))
        is_first = position == self.first or _directory(self._at(position - 1)) != directory
        return is_first and _directory(self._at(position + SPANS[-1])) == directory


def _directory(path: str) -> str:
    return path[: path.rfind("/") + 1]


def _common_directory(one: str, other: str) -> str:
    directory = _directory(one)
    while not other.startswith(directory):
        directory = _directory(directory[:-1])
    return directory


class _OwnListing:
    """Decides which pages the client lists for a program that opens unlisted files."""

    def __init__(self) -> None:
        self.rising: deque[str] = deque(maxlen=EVIDENCE_MAX)  # the latest such opens, of one directory
        self._earlier: deque[str] = deque(maxlen=OPENS_MAX)
        self._rising_min = RISING_MIN
        self._first = self._last = ""  # of the listed paths
        self._next: WantedPage | None = None
        self._has_led_to_guess = False  # the latest page

    def add_open(self, path: str) -> None:
        rising = self.rising
        if rising and not (rising[-1] < path and _directory(rising[-1]) == _directory(path)):
            if rising[-1] == path:
                return
            self._earlier += rising
            rising.clear()
        rising.append(path)

    def confirm(self, path: str) -> None:
        """Take note that the opens up to this listed file form a pattern."""
        if self._first <= path <= self._last:
            self._has_led_to_guess, self._rising_min = True, RISING_MIN

    def wanted_page(self, *, is_near_end: bool) -> WantedPage | None:
        rising, page = self.rising, None
        if self._has_led_to_guess and self._next is not None and is_near_end:
            page = self._next
        elif self._has_led_to_guess and rising and _directory(rising[-1]) > _directory(self._last):
            page = WantedPage(_common_directory(self._first, rising[-1]), self._last, is_recursive=True)
        elif len(rising) >= self._rising_min and not any(rising[0] < one < rising[-1] for one in self._earlier):
            page = WantedPage(_directory(rising[0]), rising[0], is_recursive=False, is_first=True)
            self._rising_min *= 2
            self._first = self._last = rising[0]
        if page is not None:
            self._has_led_to_guess, self._next = False, None
        return page

    def add_page(self, page: WantedPage, paths: Sequence[str], next_after: str | None) -> None:
        self._last = max([self._last, *paths[-1:]])
        self._next = None if next_after is None else page._replace(after=next_after, is_first=False)


class ReadOrder:
    """What one client has listed and opened; it remembers up to `paths_max` files."""

    def __init__(self, paths_max: int = PATHS_MAX) -> None:
        self.paths_max = paths_max
        self._listed = _Sequence([])
        self._positions: dict[str, int] = {}  # the latest of each path
        self._listing_began = 0
        self._by_name: _Sequence | None = None  # made when it is needed
        self._is_by_name = True  # the listed order is the sorted one
        self._has_unsorted = False  # `_by_name` lacks listings
        self._opens_since_sort = 0
        self._new_opens: deque[str] = deque(maxlen=OPENS_MAX)
        self._old_opens: deque[str] = deque(maxlen=OPENS_MAX)
        self._own = _OwnListing()
        self.evidence_min = EVIDENCE_MIN
        self._right_count = 0
        self._whole_files = WeakSet[File]()
        self._whole_at_s: deque[float] = deque(maxlen=GUESS_FILES_MAX)

    def __len__(self) -> int:
        return len(self._listed.paths)

    def inherit(self, parent: ReadOrder) -> None:
        """Take over the listings of the process that this one was forked from, perhaps in the middle of a change."""
        self.add_listing(parent._listed.paths[:])

    def add_listing(self, paths: Sequence[str], *, is_continued: bool = False) -> None:
        """Take the files of a listing, or of its next page.

        Older listings make room for them, and so does the part of this one that has been read. The rest is left out.
        """
        listed = self._listed
        end = listed.first + len(listed.paths)
        if not is_continued:
            self._listing_began = end
        known_at = self._positions.get(paths[0], end) - listed.first if paths else 0
        if listed.paths[known_at : known_at + len(paths)] == list(paths):
            return
        if len(listed.paths) + len(paths) > self.paths_max:
            self._make_room(len(paths))
        new = list(paths[: max(0, self.paths_max - len(listed.paths))])
        if new:
            self._is_by_name = self._is_by_name and listed.paths[-1:] < new[:1] and new == sorted(new)
            self._has_unsorted = not self._is_by_name
            self._positions.update(zip(new, range(end, end + len(new)), strict=True))
            listed.paths += new

    def _make_room(self, count: int) -> None:
        listed, opens = self._listed, self._new_opens or self._old_opens
        needed_from = max(self._listing_began, self._positions.get(opens[-1], 0) if opens else 0)
        # An eighth at least, because it moves all others.
        dropped = max(0, min(needed_from - listed.first, max(count, self.paths_max // 8)))
        for position, path in enumerate(listed.paths[:dropped], listed.first):
            if self._positions[path] == position:
                del self._positions[path]
        del listed.paths[:dropped]
        listed.first += dropped

    def add_open(self, path: str) -> None:
        """Take note that the program opens a file."""
        self._new_opens.append(path)

    def predict(self, file: File, reads: list[range], now_s: float) -> Iterator[Guess]:
        """Yield the next files, once for each small file that is read whole from the storage."""
        if (
            file.is_evidence
            and file.miss_count
            and file.read.total_bytes >= file.length
            and file not in self._whole_files
        ):
            self._whole_files.add(file)
            yield self.after_whole_read(now_s)

    def after_whole_read(self, now_s: float) -> GuessedFiles:
        """Take note of such a file, and return the next ones."""
        self._whole_at_s.append(now_s)
        return self.next_files(now_s)

    def next_files(self, now_s: float) -> GuessedFiles:
        """Return as many of the next files as suit the reader's pace."""
        pace = len(self._whole_at_s) - bisect_left(self._whole_at_s, now_s - PACE_S)
        return GuessedFiles(self.guess(min(GUESS_FILES_MAX, 2 * pace)), partial(self.note_outcome, self.evidence_min))

    def guess(self, count_max: int, *, in_any_order: bool = False) -> list[str]:
        """Return the files that the reader of the latest one will probably open next, in that order.

        in_any_order  a few neighbouring files are enough evidence, since a query opens several at once
        """
        self._evaluate_opens()
        evidence, following = self._listed.guess(self.evidence_min, count_max, in_any_order)
        if evidence and self._old_opens:
            self._own.confirm(self._old_opens[-1])
        if not following and self._has_unsorted and self._is_worth_sorting():
            self._sort()
        if self._by_name is not None:
            evidence_by_name, following_by_name = self._by_name.guess(self.evidence_min, count_max, in_any_order)
            if evidence_by_name > evidence:
                return following_by_name
        return following

    def wanted_page(self) -> WantedPage | None:
        """Return the page that the client should list, after a `guess`; `add_page` takes it."""
        listed = self._listed
        position = self._positions.get(self._old_opens[-1], 0) if self._old_opens else 0
        return self._own.wanted_page(is_near_end=listed.first + len(listed.paths) - position <= PAGE_MARGIN)

    def add_page(self, page: WantedPage, paths: Sequence[str], next_after: str | None) -> None:
        """Take the files of a wanted page. More may follow after the path `next_after`, unless that is None."""
        self._evaluate_opens()
        self.add_listing([page.after, *paths] if page.is_first else paths, is_continued=not page.is_first)
        self._own.add_page(page, paths, next_after)
        self._new_opens += self._own.rising  # they may have positions now
        self._own.rising.clear()

    def _evaluate_opens(self) -> None:
        while self._new_opens:
            path = self._new_opens.popleft()
            if (position := self._positions.get(path)) is not None:
                self._listed.visit(position)
                self._visit_by_name(path)
                self._old_opens.append(path)
                self._opens_since_sort += 1
            else:
                self._own.add_open(path)

    def _visit_by_name(self, path: str) -> None:
        if self._by_name is not None:
            position = bisect_left(self._by_name.paths, path)
            if self._by_name.paths[position : position + 1] == [path]:
                self._by_name.visit(position)

    def _is_worth_sorting(self) -> bool:
        opens_min = EVIDENCE_MIN - 1 if self._by_name is None else max(1, len(self) // SORTED_PER_OPEN)
        return self._opens_since_sort >= opens_min

    def _sort(self) -> None:
        self._by_name = _Sequence(sorted(self._positions))
        self._has_unsorted, self._opens_since_sort = False, 0
        for path in list(self._old_opens)[-EVIDENCE_MAX:]:
            self._visit_by_name(path)

    def note_outcome(self, evidence_min: int, was_opened: bool) -> None:
        """Learn from a file that was fetched after a guess for which `evidence_min` opens were enough."""
        self._right_count += 1
        if not was_opened:
            self.evidence_min, self._right_count = max(self.evidence_min, min(EVIDENCE_MAX, 2 * evidence_min)), 0
        elif self._right_count >= RIGHT_TO_FORGIVE:
            self.evidence_min, self._right_count = max(EVIDENCE_MIN, self.evidence_min // 2), 0
