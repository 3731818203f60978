"""How much read-ahead the readers of one file have earned. `read_ahead.py` sizes their requests by it.

A `Run` is what a reader has read in order. It earns the read-ahead, for cached blocks as for others:

Rule 1: a reader that began at the start and has never jumped probably wants the whole file, and gets a multiple of its
        run. Any other gets a quarter of it, so the columns of a table or the layers of a model waste at most that.
        On a slow line, neither gets more than arrives in `AHEAD_S`: it would only delay the bytes that are needed.

A loader takes a model's tensors by layer, while the file has them by name. It jumps every few megabytes, so no run
earns much, and yet it reads every byte. So the `Coverage` of a large file adds up all reads, and they earn in a similar
way: the unread bytes around the reader are fetched, the nearest first (`surroundings.py`).

Rule 2: readers of a model's weights probably want the whole file, once they have read several places of it. Only its
        name tells: at first, shuffled tensors look just like the columns of a table, or like a sample.
Rule 3: readers of any other file get half of what they have read, once large pieces have formed a long range: a read
        closes the gap before an earlier one, or continues where another reader has ended.
"""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator

GROWTH, SHARE_AFTER_JUMP = 8, 4
# Up to this much, read-ahead grows quickly after a jump, too: small reads would each wait for the storage.
SMALL_AHEAD_BYTES_MAX = 256 << 10
FIRST_REQUEST_BYTES_MAX = 1 << 20
# A run has shown the speed of its line once it has waited for half of this time. Any line gets the minimum.
AHEAD_S, SLOW_AHEAD_BYTES_MIN = 2.0, 512 << 10
NEVER = 1 << 63

# A shorter file has been read for the most part before its readers could prove anything.
FILE_BYTES_MIN = 64 << 20
WEIGHTS = re.compile(r"(\.(safetensors|gguf|pth?|ckpt)|/pytorch_model[^/]*\.bin)$")
WEIGHTS_BYTES_MIN, PLACES_MIN = 16 << 20, 3  # a header and one tensor are not enough
PIECE_BYTES_MIN, JOINED_BYTES_MIN = 2 << 20, 32 << 20
CELL_BYTES = 8 << 20  # fetched with one call
# Reads that would begin a further range are left out, which makes readers look sparser.
RANGES_MAX = 4096


class Run:
    """The reads from `start` on. Short seeks forward do not end it, but they move `sought_to`."""

    expected_to = 0  # the caller has announced that it reads on to here
    limit = NEVER  # and no further
    callers_ahead_bytes = 0  # how far the caller's own read-ahead may reach, which proves nothing
    _received_bytes, _waited_s = 0.0, 0.0  # of its latest reads that were not hits

    def __init__(self, start: int) -> None:
        self.start = self.sought_to = self.reached = start
        self.has_jumped = start > 0

    def seek(self, position: int, *, is_jump: bool) -> None:
        """Go on at another position. Skipped bytes earn nothing."""
        self.start = position if is_jump else self.start + position - self.reached
        self.sought_to = self.reached = position
        self.has_jumped |= is_jump

    def note_wait(self, received_bytes: int, waited_s: float) -> None:
        """Record how long a read has waited. Earlier ones count for at most `AHEAD_S`, so a stall is soon forgotten."""
        weight = AHEAD_S / max(AHEAD_S, self._waited_s)
        self._received_bytes = weight * self._received_bytes + received_bytes
        self._waited_s = weight * self._waited_s + waited_s

    def ahead_bytes(self, *, is_cached: bool) -> int:
        """Return how much to request beyond the next read. In a cached block, every seek ends the run."""
        earned_bytes = self._earned_bytes(is_cached=is_cached)
        if is_cached or self._waited_s < AHEAD_S / 2:
            return earned_bytes
        return min(earned_bytes, max(SLOW_AHEAD_BYTES_MIN, int(AHEAD_S * self._received_bytes / self._waited_s)))

    def _earned_bytes(self, *, is_cached: bool) -> int:
        start, has_jumped = (self.sought_to, self.sought_to > 0) if is_cached else (self.start, self.has_jumped)
        run_bytes = self.reached - start
        if run_bytes <= min(self.callers_ahead_bytes, FIRST_REQUEST_BYTES_MAX):
            return 0
        if not has_jumped:
            return run_bytes * GROWTH
        share = max(run_bytes // SHARE_AFTER_JUMP, min(run_bytes, SMALL_AHEAD_BYTES_MAX))
        return max(0, share - self.callers_ahead_bytes)


class Ranges:
    """A set of bytes."""

    def __init__(self) -> None:
        self._bounds: list[int] = []  # ascending: the start and the end of each range
        self.total_bytes = 0

    def add(self, begin: int, end: int) -> None:
        bounds = self._bounds
        first, last = bisect_left(bounds, begin), bisect_right(bounds, end)
        if begin >= end or (first == last and len(bounds) >= 2 * RANGES_MAX):
            return
        self.total_bytes += sum(map(len, self.gaps(begin, end)))
        bounds[first:last] = ([] if first % 2 else [begin]) + ([] if last % 2 else [end])

    def gaps(self, begin: int, end: int) -> list[range]:
        """Return the parts of a range that are not in the set."""
        bounds = self._bounds
        first = bisect_right(bounds, begin)
        edges = [begin, *bounds[first : bisect_left(bounds, end)], end][first % 2 :]
        return [range(start, stop) for start, stop in zip(edges[::2], edges[1::2], strict=False)]

    def around(self, position: int) -> range:
        """Return the range that has a byte; an empty one there if none has."""
        index = bisect_right(self._bounds, position)
        return range(*self._bounds[index - 1 : index + 1]) if index % 2 else range(position, position)

    def after(self, position: int) -> range:
        """Return the first range that begins after a byte; an empty one if none does."""
        index = bisect_right(self._bounds, position)
        index += index % 2
        return range(*self._bounds[index : index + 2] or (0,))


class Coverage:
    """The reads of one file by all who have it open. Processes that map it each cause only some of its page faults."""

    def __init__(self, path: str, length_bytes: int) -> None:
        self._length_bytes = length_bytes
        self._has_weights = WEIGHTS.search(path) is not None
        self._read = Ranges()
        self._requested = Ranges()  # read, fetched ahead, or found in the cache
        self._cached_bytes = 0
        self._place_count = 0
        self._have_pieces_met = False
        self._last_reader = self._last_end = 0

    def note_read(self, reader: int, begin: int, end: int) -> None:
        """Record that a reader needs a range; `reader` is any number that tells it from the others."""
        if not self._read.around(begin):
            earlier, later = self._read.around(begin - 1), self._read.after(begin)
            closes_gap = len(later) >= PIECE_BYTES_MIN and later.start <= end
            takes_over = begin == self._last_end and reader != self._last_reader
            joined_bytes = len(earlier) + (later.stop if closes_gap else end) - begin
            self._have_pieces_met |= (closes_gap or takes_over) and joined_bytes >= JOINED_BYTES_MIN
            self._place_count += takes_over or not earlier
        self._last_reader, self._last_end = reader, end
        self._read.add(begin, end)
        self._requested.add(begin, end)

    def note_ahead(self, begin: int, end: int) -> None:
        """Record the read-ahead of a run."""
        self._requested.add(begin, end)

    def unread_to(self, position: int) -> int:
        """Return where a run from a position will probably end: at the next large piece that was read already."""
        later = self._read.after(position)
        return later.start if len(later) >= PIECE_BYTES_MIN else self._length_bytes

    def requested_to(self, position: int) -> int:
        """Return up to where the bytes from a position on have been requested."""
        return self._requested.around(position).stop

    def take_cells(self, position: int, is_cached: Callable[[int, int], bool]) -> Iterator[list[range]]:
        """Yield the ranges to fetch for a reader at a position, cell by cell. From then on they count as requested."""
        requested, earned_bytes = self._requested, self._earned_bytes()
        while earned_bytes and (missing := self._nearest_missing(position)) is not None:
            begin = missing - missing % CELL_BYTES
            end = min(begin + CELL_BYTES, self._length_bytes)
            gaps = requested.gaps(begin, end)
            unread_bytes = requested.total_bytes - self._cached_bytes - self._read.total_bytes + sum(map(len, gaps))
            if unread_bytes > earned_bytes:
                return
            requested.add(begin, end)
            if self.requested_to(begin) < end:  # see RANGES_MAX
                return
            if is_cached(begin, end):
                self._cached_bytes += sum(map(len, gaps))
            else:
                yield gaps

    def _earned_bytes(self) -> int:
        """Return how many bytes may have been fetched ahead, and still be unread."""
        read_bytes = self._read.total_bytes
        if self._has_weights and read_bytes >= WEIGHTS_BYTES_MIN and self._place_count >= PLACES_MIN:
            return read_bytes * GROWTH
        return read_bytes // 2 if self._have_pieces_met else 0

    def _nearest_missing(self, position: int) -> int | None:
        """Return the byte next to a position that was not requested; None if all were."""
        known = self._requested.around(position)
        edges = (edge for edge in (known.stop, known.start - 1) if 0 <= edge < self._length_bytes)
        return min(edges, key=lambda edge: abs(edge - position), default=None)
