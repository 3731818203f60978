"""When the under storage last confirmed what the namespace shows, and so whether an answer is young enough.

There are two kinds of evidence, each with the time at which the storage was asked:

- A check of one path: the namespace was right about it, whether it exists or not.
  Where answers never expire, only absence is recorded.
- A span of a listing: the namespace was right about all positions in a range of keys (`ufs.key_order`) of a directory,
  either about its children or about everything below it. Each page of a listing is a span, so a page after
  `start-after` is evidence for its own range, and the first page of a long listing is older than the last.

A span can carry its page. Then the namespace was right about its inodes, and the page has the objects without one.
Deletions and renames through the cluster do not reach pages, so their times are kept beside them; see `removed`.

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
from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.master.namespace.freshness.path_times import NEVER_S as NEVER_S
from pyalluxio.master.namespace.freshness.path_times import Descendants, Marks
from pyalluxio.master.ops.listed_page import ListedPage
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs.key_order import END as END
from pyalluxio.ufs.key_order import among_children

REMOVALS_MAX = 100_000
_COSTED_MAX = 64  # spans that are added up for the cost of a listing
_SEARCHED_MAX = 500  # pages; the rest count as if they concerned any folder

# Whether the listings are recursive that can contain a path.
_OF_PARENT, _OF_HIGHER = (False, True), (True,)

_upto = attrgetter("upto")


class Span(Struct, frozen=True, gc=False):
    """The positions behind `after` and up to `upto`, as they were at `asked_s` or later.

    page_count  1 for a full page, 0 for the rest of a listing
    waited_s    how long the storage took for it
    page        its entries, unless they all have inodes
    is_compared  False: it only shows which names exist, and confirms no inode
    """

    after: str
    upto: str
    asked_s: float
    page_count: int = 0
    waited_s: float = 0.0
    page: ListedPage | None = None
    is_compared: bool = True

    def part(self, after: str, upto: str) -> Span:
        """Return a part, which counts as free so that no cost is counted twice."""
        return Span(after, upto, self.asked_s, page=self.page, is_compared=self.is_compared)


class Segment(Struct, frozen=True):
    """A span of the listing of `directory`, as seen from the folder at the position `folder`.

    end   the span's last position within that folder, or END
    upto  the child that this position is in
    """

    directory: str
    recursive: bool
    span: Span
    folder: str
    end: str
    upto: str

    def children(self, after: str) -> Sequence[str]:
        """Return the positions of the children in its page, behind a position."""
        return () if self.span.page is None else self.span.page.children(self.folder, after, self.upto)

    def status(self, child: str) -> FoundStatus | None:
        return None if self.span.page is None else self.span.page.status(self.folder, child)


def segment_of(directory: str, span: Span, folder: str, *, recursive: bool) -> Segment:
    end = span.upto[len(folder) :] if span.upto.startswith(folder) else END
    return Segment(directory, recursive, span, folder, end, among_children(end))


class Listed(Struct, frozen=True):
    """What the youngest listing says about a path without an inode; `status` is None if it does not exist."""

    segment: Segment
    status: FoundStatus | None


class SyncTimes:
    """The evidence of one leadership. It keeps up to `capacity` checks, as many spans, and pages up to a size."""

    def __init__(self, capacity: int, page_bytes_max: int = 0) -> None:
        self.page_bytes_max = page_bytes_max
        self._capacity = capacity
        self._stamp_s = NEVER_S
        # Increases whenever evidence becomes invalid before its time, for callers that cache answers.
        self.version = 0
        self.clear()

    def clear(self) -> None:
        """Forget everything."""
        self.version += 1
        self._checked_s: BoundedMap[str, float] = BoundedMap(self._capacity)
        self.absent_s: BoundedMap[tuple[str, int], float] = BoundedMap(self._capacity)  # by path and mount id
        # By (directory, recursive); sorted, and without overlaps.
        self._spans: OrderedDict[tuple[str, bool], list[Span]] = OrderedDict()
        self._span_count = 0
        # Oldest first: the listing of each page, and the span with which it came. Younger ones may have cut that.
        self._pages: OrderedDict[ListedPage, tuple[tuple[str, bool], Span]] = OrderedDict()
        self.page_bytes = 0
        self._removed_s: OrderedDict[str, float] = OrderedDict()
        self._last_removal_s = self._lost_removal_s = NEVER_S
        self._invalid = Marks(self._capacity)
        self._forgotten = Marks(self._capacity)
        self._stale = Marks(self._capacity)
        self._remounted = Marks(self._capacity)
        self._trusted = Marks(self._capacity)

    def stamp(self, now_s: float) -> float:
        """Return the time for an event: later than all earlier ones, even if the clock has not moved."""
        self._stamp_s = now_s if now_s > self._stamp_s else math.nextafter(self._stamp_s, math.inf)
        return self._stamp_s

    # --- adding evidence -------------------------------------------------------------------------------------------

    def checked(self, path: str, asked_s: float) -> None:
        """Record that the namespace was right about a path."""
        self._checked_s[path] = max(asked_s, self._checked_s.get(path, NEVER_S))

    def lacked(self, path: str, mount_id: int, now_s: float) -> None:
        """Record that the storage lacks a path whose parent has an inode."""
        self.absent_s[path, mount_id] = self.stamp(now_s)

    def listed(self, directory: str, span: Span, *, recursive: bool) -> None:
        """Record a part of a listing; where it overlaps with others, the younger one counts."""
        if span.upto <= span.after or not self.is_usable(span):
            return
        spans = self._spans.pop((directory, recursive), [])
        self._span_count -= len(spans)
        covered = _insert(spans, span)
        self._spans[directory, recursive] = spans
        self._span_count += len(spans)
        if span.page is not None:
            self.version += 1  # the status of a directory counts the children in pages
            self._pages[span.page] = (directory, recursive), span
            self.page_bytes += span.page.size_bytes
        while self._span_count > self._capacity:
            dropped = self._spans.popitem(last=False)[1]
            self._span_count -= len(dropped)
            covered += dropped
        for page in (each.page for each in (*covered, span)):
            if page is not None and page in self._pages and not self._indexes_of(page):
                self._drop(page)
        while self.page_bytes > self.page_bytes_max:
            self._drop(next(iter(self._pages)))

    def _indexes_of(self, page: ListedPage) -> list[int]:
        key, whole = self._pages[page]
        spans = self._spans.get(key, [])
        near = range(bisect_right(spans, whole.after, key=_upto), bisect_right(spans, whole.upto, key=_upto))
        return [index for index in near if spans[index].page is page]

    def _drop(self, page: ListedPage) -> None:
        """Remove a page with its spans: without it, they would deny its objects."""
        key, _ = self._pages[page]
        for index in reversed(self._indexes_of(page)):
            del self._spans[key][index]
            self._span_count -= 1
        if not self._spans.get(key):
            self._spans.pop(key, None)
        del self._pages[page]
        self.page_bytes -= page.size_bytes

    def removed(self, path: str, now_s: float, *, is_directory: bool) -> None:
        """Record that a file or a whole directory is gone, whatever the pages that were requested so far say."""
        self.version += 1
        path += "/" * is_directory
        self._removed_s.pop(path, None)
        self._removed_s[path] = self._last_removal_s = self.stamp(now_s)
        if len(self._removed_s) > REMOVALS_MAX:
            for _ in range(REMOVALS_MAX // 10 + 1):
                _, self._lost_removal_s = self._removed_s.popitem(last=False)
            for page in [page for page, (_, span) in self._pages.items() if not self.is_usable(span)]:
                self._drop(page)

    def is_usable(self, span: Span) -> bool:
        """Return False if a span has a page, and the removals since then are no longer all known."""
        return span.page is None or span.asked_s > self._lost_removal_s

    def whole(self, path: str, asked_s: float) -> None:
        """Record that the namespace was right about a path and everything below it, for example as it was absent."""
        self.checked(path, asked_s)
        self.listed(path, Span("", END, asked_s), recursive=True)

    def trust(self, path: str, now_s: float) -> None:
        """Count a path with everything below it as just compared, even if it was declared stale."""
        self._stale.remove_below(path)
        self.whole(path, trusted_s := self.stamp(now_s))
        self._trusted.add(path, trusted_s)

    def trusted_s(self, path: str) -> float:
        """Return the time up to which the evidence about a path may come from `trust`, and not from its storage."""
        return max(self._trusted.latest_s(path, Descendants.NONE), self._trusted.dropped_s)

    # --- invalidating it -------------------------------------------------------------------------------------------

    def forget(self, path: str, now_s: float) -> None:
        """Invalidate the evidence about a path, everything below it, and the listings that contain it."""
        self.version += 1
        self._invalid.add(path, self.stamp(now_s))

    def remounted(self, mount_point: str, now_s: float) -> None:
        """Like `forget`, for a mount that was added, removed or updated. That changes nothing in its storage."""
        self.version += 1
        self._remounted.add(mount_point, self.stamp(now_s))

    def forgot_in(self, directory: str, now_s: float) -> None:
        """Record that inodes of a directory were forgotten. The evidence about those that remain is still valid."""
        self._forgotten.add(paths.join(directory, "?"), self.stamp(now_s))  # one mark stands for all; no name has a "?"

    def changed(self, path: str, top: str, asked_s: float, *, is_listed: bool = False) -> None:
        """Record that a request found a path changed, which proves older listings of it wrong.

        Otherwise a program could see a new `_SUCCESS`, and then get a listing from before the files that it announces.

        is_listed  a page reaches the path, although it may confirm nothing
        """
        if is_listed or self.confirmed_s(path, top) != NEVER_S:
            self._invalid.add(path, math.nextafter(asked_s, NEVER_S))

    def changed_by_worker(self, path: str, now_s: float) -> None:
        """Like `forget`, also for requests that are under way. The worker that has made the change stays its owner."""
        self.version += 1
        self._invalid.add(path, self.stamp(now_s))

    def declare_stale(self, path: str, now_s: float) -> None:
        """Like `forget`, but the path is compared again even where answers never expire."""
        self.version += 1
        self._stale.add(path, self.stamp(now_s))

    def require_evidence(self, path: str) -> None:
        """Record that a path was declared stale before all evidence that this leader has or inherits."""
        self.version += 1
        self._stale.add(path, math.nextafter(NEVER_S, 0))

    # --- using it --------------------------------------------------------------------------------------------------

    def is_declared_stale(self, path: str, descendants: Descendants) -> bool:
        """Return whether `declare_stale` may ever have concerned a path or its `descendants`."""
        return self._stale.latest_s(path, descendants) != NEVER_S or self._stale.dropped_s != NEVER_S

    def since_s(self, path: str, descendants: Descendants, oldest_s: float, *, is_missing: bool = False) -> float:
        """Return the time after which evidence must date: `oldest_s`, or when the evidence was last invalidated.

        is_missing  the path has no inode, and its parent has one
        """
        if (descendants or is_missing) and (marks := self._forgotten).newest_s > oldest_s:
            listing = (paths.parent(path), Descendants.ONE) if is_missing else (path, descendants)
            oldest_s = max(oldest_s, marks.latest_s(*listing), marks.dropped_s)
        return self.invalid_s(path, descendants, oldest_s)

    def invalid_s(self, path: str, descendants: Descendants, oldest_s: float) -> float:
        """Like `since_s`, for evidence about the inodes that exist."""
        for marks in (self._invalid, self._stale, self._remounted):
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

    def is_absent(self, path: str, mount_id: int) -> bool:
        """Return whether `lacked` still holds, at any age, for a path without an inode: it has had none since."""
        absent_s = self.absent_s.get((path, mount_id), NEVER_S)
        return absent_s > self.since_s(path, Descendants.NONE, self._lost_removal_s, is_missing=True) and not (
            self.is_removed(path, absent_s) or self.is_removed(f"{path}/", absent_s)
        )

    def listed_s(self, path: str, directory: str) -> float:
        """Return when a path was last in the recursive listing of a directory above it; at most `confirmed_s`."""
        spans = self._spans.get((directory, True))
        return _asked_s(spans, path[len(directory) + (directory != paths.ROOT) :]) if spans else NEVER_S

    def confirmed_upto(
        self, directory: str, top: str, after: str, since_s: float, *, recursive: bool, is_loaded: bool = True
    ) -> str:
        """Return how far a listing from behind `after` has evidence later than `since_s`: `after` itself up to END.

        is_loaded  all its entries must have inodes
        """

        def counts(span: Span) -> bool:
            return span.asked_s > since_s and not (is_loaded and span.page) and span.is_compared

        sources = list(self._listings_of(directory, top, recursive=recursive))
        while after != END:
            reached = max((_reached(spans, prefix, after, counts) for spans, prefix, _ in sources), default=after)
            if reached != END and not recursive and "/" in reached:
                reached = reached[: reached.index("/") + 1]
            if reached <= after:
                break
            after = reached
        return after

    def loaded_s(self, directory: str) -> float:
        """Return the time of the oldest span of a directory's own listing, if it is whole and loaded; else NEVER_S."""
        spans = self._spans.get((directory, False), [])
        is_whole = _reached(spans, "", "", lambda span: span.is_compared and span.page is None) == END
        return min(span.asked_s for span in spans) if is_whole else NEVER_S

    def cost(self, directory: str, after: str, *, recursive: bool) -> tuple[int, float]:
        """Return the requests and the seconds that it took to list a directory from behind a position to its end."""
        spans = self._spans.get((directory, recursive), [])
        first = bisect_right(spans, after, key=_upto)
        rest = spans[first : first + _COSTED_MAX]
        return 1 + sum(span.page_count for span in rest), sum(span.waited_s for span in rest)

    def is_listed(self, directory: str, top: str) -> bool:
        """Return whether any listing can contain a child of a directory."""
        return any(self._listings_of(directory, top, recursive=False))

    def _listings_of(
        self, directory: str, top: str, *, recursive: bool
    ) -> Iterator[tuple[list[Span], str, tuple[str, bool]]]:
        """Yield the listings that can contain the content of a directory: spans, its position in them, and key."""
        if not recursive and (spans := self._spans.get((directory, False))):
            yield spans, "", (directory, False)
        for at in paths.upwards(directory, top):
            if spans := self._spans.get((at, True)):
                yield spans, "" if at == directory else f"{paths.relative(directory, at)}/", (at, True)

    # --- pages -----------------------------------------------------------------------------------------------------

    def segment(
        self, directory: str, top: str, after: str, since_s: float, *, is_compared: bool, skips_content: bool = True
    ) -> Segment | None:
        """Return the youngest span after `since_s` that continues a directory behind a position in it.

        skips_content  of a subdirectory at that position, so that the span reaches a later child
        """
        youngest = None
        for spans, prefix, (listed, recursive) in self._listings_of(directory, top, recursive=False):
            at = prefix + after + END if skips_content and after.endswith("/") else prefix + after
            index = bisect_right(spans, at, key=_upto)
            span = spans[index] if index < len(spans) else None
            if span and span.after <= at and span.asked_s > since_s and (span.is_compared or not is_compared):
                youngest, since_s = segment_of(listed, span, prefix, recursive=recursive), span.asked_s
        return None if youngest and skips_content and youngest.upto == after else youngest

    def _segment_at(self, directory: str, top: str, child: str) -> Segment | None:
        """Return the youngest span that contains the position of a child."""
        youngest, since_s = None, NEVER_S
        for spans, prefix, (listed, recursive) in self._listings_of(directory, top, recursive=False):
            index = bisect_left(spans, prefix + child, key=_upto)
            if index < len(spans) and (span := spans[index]).after < prefix + child and span.asked_s > since_s:
                youngest, since_s = segment_of(listed, span, prefix, recursive=recursive), span.asked_s
        return youngest

    def entry(self, path: str, top: str) -> Listed | None:
        """Return what listings of any age say about a path without an inode; None if none that is valid reaches it."""
        directory, name, listed = paths.parent(path), paths.name(path), None
        since_s = self.since_s(path, Descendants.NONE, NEVER_S)
        is_covered = path != top
        for child in (name, f"{name}/") if is_covered else ():
            segment = self._segment_at(directory, top, child)
            if segment is None or segment.span.asked_s <= since_s:
                is_covered = False
            elif (listed := Listed(segment, self.shown(segment, directory, top, child))).status is not None:
                return listed
        return listed if is_covered else None

    def pages_below(self, path: str, top: str, *, recursive: bool) -> list[Segment]:
        """Return the valid parts of pages with a directory's children, or with anything below it; parents first."""
        found = []
        for spans, prefix, (listed, is_recursive) in self._listings_of(path, top, recursive=False):
            first, last = (bisect_right(spans, at, key=_upto) for at in (prefix, prefix + END))
            for span in spans[first : last + 1]:
                if span.page is not None and (recursive or prefix in span.page.folders):
                    part = span.part(max(span.after, prefix), min(span.upto, prefix + END)) if prefix else span
                    found.append(segment_of(listed, part, "", recursive=is_recursive))
        below = {key for key, _ in self._pages.values() if paths.is_below(key[0], path)} if recursive else ()
        for key in sorted(below):
            found += [segment_of(key[0], span, "", recursive=key[1]) for span in self._spans[key] if span.page]
        return [
            each
            for each in found
            if each.span.after < each.span.upto
            and each.span.asked_s > self.since_s(max(path, each.directory, key=len), Descendants.NONE, NEVER_S)
        ]

    def oldest_page_s(self, folder: str) -> float:
        """Return a time before which no kept page of a folder, or of one above or below it, was requested."""
        for number, ((listed, recursive), span) in enumerate(self._pages.values()):
            if (
                number == _SEARCHED_MAX
                or paths.has_prefix(listed, folder)
                or (recursive and paths.is_below(folder, listed))
            ):
                return span.asked_s
        return math.inf

    def is_unloaded(self, path: str, top: str) -> bool:
        """Return whether a page has a path without an inode, so that no evidence means that it is absent."""
        listed = self.entry(path, top) if self._pages else None
        return listed is not None and listed.status is not None

    def has_entry(self, segment: Segment, directory: str, child: str) -> bool:
        """Return whether a page has an entry that was not removed since; it may be hidden."""
        position = directory.rstrip("/") + "/" + child
        return segment.status(child) is not None and not self.is_removed(position, segment.span.asked_s)

    def shown(self, segment: Segment, directory: str, top: str, child: str) -> FoundStatus | None:
        """Return a page's entry, unless it was removed since, or the other position of its name hides it."""
        status = segment.status(child)
        if status is None or self.is_removed(directory.rstrip("/") + "/" + child, segment.span.asked_s):
            return None
        if status.length_bytes:
            return status
        # An object hides the directory of its name, unless it is empty.
        other = status.name if status.is_directory else f"{child}/"
        is_inside = segment.span.after < segment.folder + other <= segment.span.upto
        beside = segment if is_inside else self._segment_at(directory, top, other)
        twin = None if beside is None else beside.status(other)
        return status if twin is None or not (twin.is_directory or twin.length_bytes) else None

    def existing(self, segment: Segment, directory: str, after: str) -> Sequence[str]:
        """Return the children in a page behind a position, without those that were removed since."""
        asked_s, children, inside = segment.span.asked_s, segment.children(after), directory.rstrip("/") + "/"
        if self._last_removal_s < asked_s:
            return children
        if self.is_removed(inside, asked_s):
            return ()
        return [at for at in children if self._removed_s.get(inside + at, NEVER_S) < asked_s]

    def may_be_outdated(self, path: str, asked_s: float) -> bool:
        """Return whether the cluster may have removed a file, or invalidated the answers about it, since a time."""
        return self.is_removed(path, asked_s) or self.since_s(path, Descendants.NONE, self._lost_removal_s) >= asked_s

    def may_be_superseded(self, path: str, asked_s: float) -> bool:
        """Like `may_be_outdated` for a path without an inode, but without `declare_stale` and `remounted`."""
        invalid_s = max(self._invalid.latest_s(path, Descendants.NONE), self._invalid.dropped_s)
        forgotten_s = max(self._forgotten.latest_s(paths.parent(path), Descendants.ONE), self._forgotten.dropped_s)
        return self.is_removed(path, asked_s) or max(self._lost_removal_s, invalid_s, forgotten_s) >= asked_s

    def file_removed_s(self, path: str) -> float:
        """Return when a file was last removed from a path; NEVER_S if that is not known."""
        return self._removed_s.get(path, NEVER_S)

    def is_removed(self, position: str, since_s: float) -> bool:
        """Return whether an absolute position, or a directory above it, was removed after a time."""
        while self._last_removal_s > since_s and position:
            if self._removed_s.get(position, NEVER_S) > since_s:
                return True
            position = position[: position.rfind("/", 0, -1) + 1]
        return False


def _asked_s(spans: list[Span], name: str) -> float:
    """Return the time of the spans with a relative path, whose position differs for a file and for a directory."""
    asked_s = math.inf
    for position in (name, name + "/"):
        index = bisect_left(spans, position, key=_upto)
        if index == len(spans) or (span := spans[index]).after >= position or not span.is_compared:
            return NEVER_S
        if span.asked_s < asked_s:
            asked_s = span.asked_s
        if not span.upto.startswith(name):
            break  # it reaches beyond both
    return asked_s


def _reached(spans: list[Span], prefix: str, after: str, counts: Callable[[Span], bool]) -> str:
    """Return the end of the unbroken run of spans that count behind `prefix + after`, relative to `prefix`."""
    at = prefix + after
    for index in range(bisect_right(spans, at, key=_upto), len(spans)):
        span = spans[index]
        if span.after > at or not counts(span):
            break
        at = span.upto
        if not at.startswith(prefix):
            return END
    return at[len(prefix) :]


def _insert(spans: list[Span], new: Span) -> list[Span]:
    """Add a span; return those that it has overlapped."""
    first = last = bisect_right(spans, new.after, key=_upto)
    merged: list[Span] = []
    after = new.after
    while last < len(spans) and (old := spans[last]).after < new.upto:
        last += 1
        if old.asked_s > new.asked_s:
            if old.after > after:
                merged.append(new.part(after, old.after))
            merged.append(old)
            after = old.upto
            continue
        if old.after < new.after:
            merged.append(old.part(old.after, new.after))
        if old.upto > new.upto:
            merged.append(old.part(new.upto, old.upto))
    if after < new.upto:
        merged.append(new if after == new.after else new.part(after, new.upto))
    overlapped, spans[first:last] = spans[first:last], sorted(merged, key=_upto)
    return overlapped
