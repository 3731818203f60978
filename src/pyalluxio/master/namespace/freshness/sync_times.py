"""When the under storage last confirmed what the namespace shows, and so whether an answer is young enough.

There are two kinds of evidence, each with the time at which the storage was asked:

- A check of one path: the namespace was right about it, whether it exists or not.
- A span of a listing: the namespace was right about all positions in a range of keys (`ufs.key_order`) of a directory,
  either about its children or about everything below it. Each page of a listing is a span, so a page after
  `start-after` is evidence for its own range, and the first page of a long listing is older than the last.

Changes by the cluster reach the namespace at once, so they leave the evidence valid. For example, if `/run` was absent
at 10:00:00 and a client has created `/run/a` since, then `/run/b` is known to be absent as of 10:00:00. The exceptions
are changes after which the storage may have paths that the namespace lacks, such as a mount; `forget` records those.

Evidence never reaches across a mount point: queries name the mount point `top` at or above their path.

In memory only and bounded: lost evidence costs a request, never an old answer. Pure: times are passed in.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import OrderedDict
from collections.abc import Callable, Iterator
from operator import attrgetter

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.ufs.key_order import LAST

NEVER_S = -math.inf
END = LAST * 2  # follows every position
_COSTED_MAX = 64  # spans that are added up for the cost of a listing

# Whether the listings are recursive that can contain a path.
_OF_PARENT, _OF_HIGHER = (False, True), (True,)

_upto = attrgetter("upto")


class Span(Struct, frozen=True, gc=False):
    """The positions behind `after` and up to `upto`, as they were at `asked_s` or later.

    page_count  1 for a full page, 0 for the rest of a listing
    waited_s    how long the storage took for it
    """

    after: str
    upto: str
    asked_s: float
    page_count: int = 0
    waited_s: float = 0.0


class _Marks:
    """For each path, the time of the last event at it, at one of its children, and anywhere below it.

    newest_s   the latest time of all
    dropped_s  the latest time among the marks that were dropped for lack of room
    """

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self._times_s: OrderedDict[str, list[float]] = OrderedDict()  # indexed by `Descendants`
        self.newest_s = self.dropped_s = NEVER_S

    def add(self, path: str, at_s: float) -> None:
        self.newest_s = max(self.newest_s, at_s)
        for height, at in enumerate(_upwards(path, paths.ROOT)):
            times_s = self._times_s.setdefault(at, [NEVER_S] * len(Descendants))
            depth = min(height, Descendants.ALL)
            times_s[depth] = max(times_s[depth], at_s)
            self._times_s.move_to_end(at)
        while len(self._times_s) > self._capacity:
            self.dropped_s = max(self.dropped_s, *self._times_s.popitem(last=False)[1])

    def latest_s(self, path: str, descendants: Descendants) -> float:
        """Return the time of the last event at or above a path, or among its `descendants`."""
        marks = self._times_s
        if not marks:
            return NEVER_S
        latest_s = max(marks[path][: descendants + 1]) if path in marks else NEVER_S
        for at in _upwards(path, paths.ROOT):
            if at in marks:
                latest_s = max(latest_s, marks[at][Descendants.NONE])
        return latest_s

    def remove_below(self, path: str) -> None:
        for at in [at for at in self._times_s if paths.has_prefix(at, path)]:
            del self._times_s[at]


class SyncTimes:
    """The evidence of one leadership. It keeps up to `capacity` checks, and as many spans."""

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self._stamp_s = NEVER_S
        # Increases whenever evidence becomes invalid before its time, for callers that cache answers.
        self.version = 0
        # For leases, which carry evidence to workers.
        self.on_listed: Callable[[str, Span, bool], None] = lambda directory, span, recursive: None
        self.on_invalid: Callable[[str], None] = lambda path: None
        self.clear()

    def clear(self) -> None:
        """Forget everything."""
        self.version += 1
        self._checked_s: OrderedDict[str, float] = OrderedDict()
        # By (directory, recursive); sorted, and without overlaps.
        self._spans: OrderedDict[tuple[str, bool], list[Span]] = OrderedDict()
        self._span_count = 0
        self._invalid = _Marks(self._capacity)
        self._forgotten = _Marks(self._capacity)
        self._stale = _Marks(self._capacity)

    def stamp(self, now_s: float) -> float:
        """Return the time for an event: later than all earlier ones, even if the clock has not moved."""
        self._stamp_s = now_s if now_s > self._stamp_s else math.nextafter(self._stamp_s, math.inf)
        return self._stamp_s

    # --- adding evidence -------------------------------------------------------------------------------------------

    def checked(self, path: str, asked_s: float) -> None:
        """Record that the namespace was right about a path."""
        self._checked_s[path] = max(asked_s, self._checked_s.pop(path, NEVER_S))
        if len(self._checked_s) > self._capacity:
            self._checked_s.popitem(last=False)

    def listed(self, directory: str, span: Span, *, recursive: bool) -> None:
        """Record a part of a listing; where it overlaps with others, the younger one counts."""
        if span.upto <= span.after:
            return
        self.on_listed(directory, span, recursive)
        spans = self._spans.pop((directory, recursive), [])
        self._span_count -= len(spans)
        _insert(spans, span)
        self._spans[directory, recursive] = spans
        self._span_count += len(spans)
        while self._span_count > self._capacity:
            self._span_count -= len(self._spans.popitem(last=False)[1])

    def whole(self, path: str, asked_s: float) -> None:
        """Record that the namespace was right about a path and everything below it, for example as it was absent."""
        self.checked(path, asked_s)
        self.listed(path, Span("", END, asked_s), recursive=True)

    def trust(self, path: str, now_s: float) -> None:
        """Count a path with everything below it as just compared, even if it was declared stale."""
        self._stale.remove_below(path)
        self.whole(path, self.stamp(now_s))

    # --- invalidating it -------------------------------------------------------------------------------------------

    def forget(self, path: str, now_s: float) -> None:
        """Invalidate the evidence about a path, everything below it, and the listings that contain it."""
        self.version += 1
        self._invalid.add(path, self.stamp(now_s))
        self.on_invalid(path)

    def forgot_in(self, directory: str, now_s: float) -> None:
        """Record that inodes of a directory were forgotten. The evidence about those that remain is still valid."""
        self._forgotten.add(paths.join(directory, "?"), self.stamp(now_s))  # one mark stands for all; no name has a "?"

    def changed(self, path: str, top: str, asked_s: float) -> None:
        """Record that a request found a path changed, which proves older listings of it wrong.

        Otherwise a program could see a new `_SUCCESS`, and then get a listing from before the files that it announces.
        """
        if self.confirmed_s(path, top) != NEVER_S:
            self._invalid.add(path, math.nextafter(asked_s, NEVER_S))

    def declare_stale(self, path: str, now_s: float) -> None:
        """Like `forget`, but the path is compared again even where answers never expire."""
        self.version += 1
        self._stale.add(path, self.stamp(now_s))
        self.on_invalid(path)

    # --- using it --------------------------------------------------------------------------------------------------

    def is_declared_stale(self, path: str, descendants: Descendants) -> bool:
        """Return whether `declare_stale` has ever concerned a path or its `descendants`."""
        return self._stale.latest_s(path, descendants) != NEVER_S

    def since_s(self, path: str, descendants: Descendants, oldest_s: float, *, is_missing: bool = False) -> float:
        """Return the time after which evidence must date: `oldest_s`, or when the evidence was last invalidated.

        is_missing  the path has no inode, and its parent has one
        """
        if (descendants or is_missing) and (marks := self._forgotten).newest_s > oldest_s:
            listing = (paths.parent(path), Descendants.ONE) if is_missing else (path, descendants)
            oldest_s = max(oldest_s, marks.latest_s(*listing), marks.dropped_s)
        for marks in (self._invalid, self._stale):
            if marks.newest_s > oldest_s:
                oldest_s = max(oldest_s, marks.latest_s(path, descendants), marks.dropped_s)
        return oldest_s

    def confirmed_s(self, path: str, top: str) -> float:
        """Return when the storage was last asked about a path, by a check or a listing; NEVER_S if it was not."""
        confirmed_s = self._checked_s.get(path, NEVER_S)
        end, top_length = len(path), len(top)
        kinds: tuple[bool, ...] = _OF_PARENT
        while end > top_length:
            end = path.rfind("/", 0, end)
            directory = path[:end] or paths.ROOT
            for recursive in kinds:
                spans = self._spans.get((directory, recursive))
                if spans and (asked_s := _asked_s(spans, path[end + 1 :])) > confirmed_s:
                    confirmed_s = asked_s
            kinds = _OF_HIGHER
        return confirmed_s

    def listed_s(self, path: str, directory: str) -> float:
        """Return when a path was last in the recursive listing of a directory above it; at most `confirmed_s`."""
        spans = self._spans.get((directory, True))
        return _asked_s(spans, path[len(directory) + (directory != paths.ROOT) :]) if spans else NEVER_S

    def confirmed_upto(self, directory: str, top: str, after: str, since_s: float, *, recursive: bool) -> str:
        """Return how far a listing from behind `after` has evidence later than `since_s`: `after` itself up to END."""
        sources = list(self._listings_of(directory, top, recursive=recursive))
        while after != END:
            reached = max((_reached(spans, prefix, after, since_s) for spans, prefix in sources), default=after)
            if reached != END and not recursive and "/" in reached:
                reached = reached[: reached.index("/") + 1]
            if reached <= after:
                break
            after = reached
        return after

    def cost(self, directory: str, after: str, *, recursive: bool) -> tuple[int, float]:
        """Return the requests and the seconds that it took to list a directory from behind a position to its end."""
        spans = self._spans.get((directory, recursive), [])
        first = bisect_right(spans, after, key=_upto)
        rest = spans[first : first + _COSTED_MAX]
        return 1 + sum(span.page_count for span in rest), sum(span.waited_s for span in rest)

    def _listings_of(self, directory: str, top: str, *, recursive: bool) -> Iterator[tuple[list[Span], str]]:
        """Yield the listings that can contain the content of a directory, each with the position of that directory."""
        if not recursive and (spans := self._spans.get((directory, False))):
            yield spans, ""
        for at in _upwards(directory, top):
            if spans := self._spans.get((at, True)):
                yield spans, "" if at == directory else f"{paths.relative(directory, at)}/"


def _upwards(path: str, top: str) -> Iterator[str]:
    """Yield a path and the directories above it, up to `top`."""
    yield path
    while len(path) > len(top):
        path = path[: path.rfind("/")] or paths.ROOT
        yield path


def _asked_s(spans: list[Span], name: str) -> float:
    """Return the time of the spans with a relative path, whose position differs for a file and for a directory."""
    asked_s = math.inf
    for position in (name, name + "/"):
        index = bisect_left(spans, position, key=_upto)
        if index == len(spans) or (span := spans[index]).after >= position:
            return NEVER_S
        if span.asked_s < asked_s:
            asked_s = span.asked_s
        if not span.upto.startswith(name):
            break  # it reaches beyond both
    return asked_s


def _reached(spans: list[Span], prefix: str, after: str, since_s: float) -> str:
    """Return the end of the unbroken run of young spans behind `prefix + after`, relative to `prefix`."""
    at = prefix + after
    for index in range(bisect_right(spans, at, key=_upto), len(spans)):
        span = spans[index]
        if span.after > at or span.asked_s <= since_s:
            break
        at = span.upto
        if not at.startswith(prefix):
            return END
    return at[len(prefix) :]


def _insert(spans: list[Span], new: Span) -> None:
    """Add a span. The remainder of a span that it cuts counts as free, so that no cost is counted twice."""
    first = last = bisect_right(spans, new.after, key=_upto)
    merged: list[Span] = []
    after = new.after
    while last < len(spans) and (old := spans[last]).after < new.upto:
        last += 1
        if old.asked_s > new.asked_s:
            if old.after > after:
                merged.append(Span(after, old.after, new.asked_s))
            merged.append(old)
            after = old.upto
            continue
        if old.after < new.after:
            merged.append(Span(old.after, new.after, old.asked_s))
        if old.upto > new.upto:
            merged.append(Span(new.upto, old.upto, old.asked_s))
    if after < new.upto:
        merged.append(new if after == new.after else Span(after, new.upto, new.asked_s))
    spans[first:last] = sorted(merged, key=_upto)
