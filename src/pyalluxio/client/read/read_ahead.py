"""Requests the ranges that `file_pattern.py` predicts for an open file, within the budget of `unread.py`.

A worker fetches exactly the pages that a request covers, all at once. So the length of a request is the read-ahead:

    read        needed now, or announced      ahead
    ───────────┼─────────────────────────────┼───────────────┤
    run        position                      needed_to       horizon

Rule 1: what a caller needs or announces is requested at once, however long, up to the end of the next block.
Rule 2: after a jump, nothing is requested ahead that was read before: a reader that fills a gap ends there.
Rule 3: a positioned read that begins where an earlier one ends continues its run. Until a run earns read-ahead, its
        reads ask for their ranges alone: the storage answers them sooner side by side than in one request.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from time import monotonic
from typing import TYPE_CHECKING, Any, TypeVar
from weakref import WeakValueDictionary

from pyalluxio.client.read.block_sources import WorkerSource
from pyalluxio.client.read.failover import BlockRead
from pyalluxio.client.read.file_sources import FileSources, is_cold
from pyalluxio.client.read.predictors.file_pattern import FILE_BYTES_MIN, NEVER, SHARE_AFTER_JUMP, Coverage, Run
from pyalluxio.client.read.unread import GRANTED_BYTES_MIN, UNREAD
from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import AlluxioError
from pyalluxio.runtime.forks import cached_property
from pyalluxio.wire.blocks.checksums import SPAN_BYTES

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.read.watched_file import WatchedFile

_T = TypeVar("_T")

# A file of up to this size is requested whole when it is read from its start: that takes little longer than its header.
SMALL_FILE_BYTES_MAX = 1 << 20
# A shorter range is not worth a request before it is needed.
REQUEST_BYTES_MIN = 512 << 10
REQUESTS_MAX = 6  # of a run
# The kernel's requests for a mounted file form many short runs, which get no stream.
STREAM_AFTER_BYTES = 1 << 20
RUNS_MAX = 16  # of an open file

# By client and file id.
_COVERAGES: WeakValueDictionary[tuple[Context, int], Coverage] = WeakValueDictionary()


def _position(read: BlockRead) -> int:
    return read.block.offset + read.offset


def _end(read: BlockRead) -> int:
    return read.block.offset + read.end


class ReadAhead:
    """The positioned reads of one version of an open file, and its coverage. Many tasks may read; close it."""

    _has_jumped = False

    def __init__(self, context: Context, sources: FileSources, watched: WatchedFile | None) -> None:
        self.context, self.sources, self._watched = context, sources, watched
        self._streams: list[Stream] = []  # the latest last

    @cached_property
    def coverage(self) -> Coverage | None:
        status = self.sources.status
        if status.length < FILE_BYTES_MIN or not self.sources.is_caching or status.is_direct:
            return None
        return _COVERAGES.setdefault((self.context, status.file_id), Coverage(status.path, status.length))

    async def fill(self, offset: int, view: memoryview, callers_ahead_bytes: int, *, is_part: bool) -> None:
        """Fill `view`, which ends within the file.

        is_part  the caller cuts long reads into many, so this one may wait for its neighbours and share their request
        """
        stream, done = self._join(offset, len(view)), 0
        stream.run.callers_ahead_bytes, stream.is_positioned = callers_ahead_bytes, not is_part
        if not self._uses(stream, offset):
            if not (stream.users or stream.has_requests):
                stream.run.reached = offset + len(view)
            self.note_miss(offset, offset + len(view), has_jumped=True)
            while done < len(view):
                read = self.sources.read_at(offset + done, len(view) - done)
                done += await read.read_into(view[done:])
                await read.close()
            return
        stream.users += 1
        try:
            async with stream.lock:
                while done < len(view):
                    done += await stream.fill(offset + done, view[done:], len(view) - done)
        finally:
            stream.users -= 1
            if stream not in self._streams:
                stream.abandon()

    def _join(self, offset: int, count: int) -> Stream:
        """Add a read to its run, or to a new one."""
        streams = self._streams
        stream = next((each for each in reversed(streams) if each.run.expected_to == offset), None)
        # Another process that maps the file may have caused the reads in between.
        stream = stream or next((each for each in streams if each.run.expected_to < offset < each.requested_to), None)
        if stream is not None:
            streams.remove(stream)
        elif len(streams) >= RUNS_MAX:
            streams.pop(0).abandon()
        stream = stream or Stream(self, Run(offset))
        run = stream.run
        run.expected_to = offset + count
        if not self._has_jumped and run.has_jumped and run.expected_to - run.start >= STREAM_AFTER_BYTES:
            self._has_jumped = True
            for each in streams:  # a run from the start has requested much, for a reader that wants the whole file
                each.abandon()
        run.has_jumped |= self._has_jumped
        streams.append(stream)
        return stream

    def _uses(self, stream: Stream, offset: int) -> bool:
        """Return whether the latest read of a run goes through its stream."""
        sources, run, coverage = self.sources, stream.run, self.coverage
        fetches_pages = sources.fetches_pages(sources.block_at(offset))
        if stream.is_positioned:
            return fetches_pages and not stream.users and offset > run.start
        if stream.users or stream.has_requests or not run.start:
            return True
        if fetches_pages and (coverage is None or coverage.requested_to(offset) < run.expected_to):
            # From then on, the client reads as far ahead as its caller does.
            earned_at = 2 * SHARE_AFTER_JUMP * run.callers_ahead_bytes if sources.is_distant else 0
            return offset - run.start >= max(STREAM_AFTER_BYTES, earned_at)
        return max(offset - run.start, run.expected_to - offset) >= STREAM_AFTER_BYTES

    def note_miss(self, begin: int, end: int, *, has_jumped: bool) -> None:
        """Record that a range is about to be requested."""
        if begin >= end:
            return
        if self.coverage is not None:
            self.coverage.note_read(id(self), begin, end)
        if self._watched is not None:
            self._watched.file.coverage = self.coverage
            self._watched.note_miss(begin, end, has_jumped=has_jumped)

    async def close(self) -> None:
        """End all requests; a stream that is in use ends with its last read."""
        streams, self._streams, self.coverage, self._watched = self._streams, [], None, None
        for stream in streams:
            if not stream.users:
                await stream.close()


class Stream:
    """The requests of one run. One task at a time uses it; close it."""

    # Most files are read by one call, or from this host, and set none of these.
    is_positioned = False  # it serves `pread`, and only for blocks that are not cached
    users = 0  # the positioned reads that hold `lock`, or wait for it
    used_s = 0.0  # see `unread.py`
    _current: BlockRead | None = None
    _ahead: tuple[BlockRead, ...] = ()
    _needed_to = _horizon = _allowed_bytes = 0

    def __init__(self, file: ReadAhead, run: Run) -> None:
        self.run, self._file, self._sources = run, file, file.sources

    @cached_property
    def lock(self) -> asyncio.Lock:
        return asyncio.Lock()

    @property
    def has_requests(self) -> bool:
        return self._current is not None or bool(self._ahead)

    @property
    def requested_to(self) -> int:
        """The end of its requests; 0 if it has none."""
        last = self._ahead[-1] if self._ahead else self._current
        return 0 if last is None else _end(last)

    def plan_hit(self, position: int, needed_bytes: int) -> tuple[int, bool]:
        """Return how far to ask for cached bytes (0: not at all), and whether in a stream; from any thread."""
        run, sources = self.run, self._sources
        if self._current is not None or self._ahead:
            return 0, False
        if position != run.reached:
            self._seek(position)
        block, needed_to = sources.block_at(position), max(position + needed_bytes, run.expected_to)
        end, ahead_bytes = block.offset + block.length, self._wanted_bytes(is_cached=True)
        if position < run.limit < end:
            end = run.limit
        elif block.locations and needed_to + ahead_bytes > end and not sources.is_cached(end, end + 1):
            return 0, False  # the next block has to be requested ahead
        if not block.locations:  # a page that is not needed may be missing, and would turn the hit into a fetch
            return min(end, needed_to + (block.offset - needed_to) % SPAN_BYTES), False
        # A stream that is abandoned costs its link, so it has to save a request at least.
        is_streamed = ahead_bytes >= max(needed_bytes, REQUEST_BYTES_MIN) or run.expected_to > position
        return min(end, max(needed_to + ahead_bytes, position + SPAN_BYTES)), is_streamed

    async def fill(self, position: int, view: memoryview, needed_bytes: int) -> int:
        """Fill `view` from a position, as far as one request reaches; return the number of bytes."""
        return await self.take(position, needed_bytes, lambda read: read.read_into(view))

    async def take(self, position: int, needed_bytes: int, receive: Callable[[BlockRead], Awaitable[_T]]) -> _T:
        """Return what `receive` takes from the request at a position."""
        self.used_s, read = math.inf, self._current
        try:
            if position != self.run.reached:
                self._seek(position)
            self._plan(position + needed_bytes)
            if read is None or _position(read) != position:
                read = await self._start(position)
            if self._horizon > self.requested_to and self._sources.is_distant:
                await self._request_ahead(read)
            began_s = now_s()
            result = await receive(read)
            self.run.note_wait(_position(read) - position, now_s() - began_s)
            self.run.reached = _position(read)
            if read.is_done:
                self._current = None
                if self.run.reached >= self._horizon and not self._ahead:
                    UNREAD.release(self)
                # A worker commits what it has fetched before it ends a stream; otherwise that is only a round trip.
                if not (self.run.sought_to and read.block.locations and self._file.context.in_background(read.close())):
                    await read.close()
            return result
        finally:
            self.used_s = monotonic()

    def give_way(self) -> None:
        with suppress(RuntimeError):  # the loop has ended
            self._file.context.loop.call_soon_threadsafe(self.abandon)

    def abandon(self) -> None:
        """End the requests unless they are being read. The run has to earn them again, or it would soon lose more."""
        if self.used_s != math.inf and not self.users:
            UNREAD.release(self)
            if self.has_requests:
                self.run.start = self.run.reached
                self._file.context.in_background(self.close())

    def close(self) -> Coroutine[Any, Any, None]:
        """Give up the requests at once, and return the work of ending them."""
        current, ahead = self._current, self._ahead
        self._current, self._ahead, self._needed_to, self._horizon = None, (), 0, 0
        UNREAD.release(self)

        async def end() -> None:
            for read in ahead:
                await read.abort()
            if current is not None:
                await current.close()

        return end()

    def _seek(self, position: int) -> None:
        """Begin a new run, unless the reader has only skipped bytes that are cached, or requested anyway."""
        reached = self.run.reached
        is_skip = position > reached and (position < self.requested_to or self._sources.is_cached(reached, position))
        self.run.seek(position, is_jump=not is_skip)
        if not is_skip:
            self._needed_to = self._horizon = 0

    def _wanted_bytes(self, *, is_cached: bool) -> int:
        length = self._sources.status.length
        if not self.run.reached and length <= SMALL_FILE_BYTES_MAX and self._sources.is_caching:
            return length
        return self.run.ahead_bytes(is_cached=is_cached)

    def _plan(self, needed_to: int) -> None:
        """Move the horizon if the caller needs more than before."""
        run, sources, coverage = self.run, self._sources, self._file.coverage
        needed_to = min(max(needed_to, run.expected_to), sources.status.length)
        if needed_to <= self._needed_to:
            return
        begin, end = max(run.reached, self._needed_to), min(sources.status.length, run.limit)
        allowed = self._wanted_bytes(is_cached=False)
        horizon = needed_to + allowed
        if allowed >= REQUEST_BYTES_MIN:
            horizon += -horizon % SPAN_BYTES
        if coverage is not None and run.has_jumped:
            # Bytes that a worker has fetched ahead cost the storage nothing more, and a longer request saves calls.
            horizon = max(horizon, min(coverage.requested_to(needed_to), 2 * needed_to - run.sought_to))
            end = min(end, coverage.unread_to(begin))
        wanted = granted = max(0, min(horizon, end) - needed_to)
        if wanted > GRANTED_BYTES_MIN:
            granted = UNREAD.claim(self, wanted, monotonic(), self.requested_to - needed_to)
        self._needed_to, self._horizon = needed_to, needed_to + granted
        self._allowed_bytes = allowed if granted == wanted else granted
        if coverage is not None and granted and sources.fetches_pages(sources.block_at(needed_to)):
            coverage.note_ahead(needed_to, self._horizon)
        self._file.note_miss(begin, needed_to, has_jumped=run.has_jumped and run.limit == NEVER)

    async def _start(self, position: int) -> BlockRead:
        """Replace the current read by one from a position."""
        old = self._current
        dropped = [read for read in self._ahead if _position(read) < position or _position(read) >= self._horizon]
        ahead = self._ahead = tuple(read for read in self._ahead if read not in dropped)
        try:
            if ahead and _position(ahead[0]) == position:
                read, self._ahead = ahead[0], ahead[1:]
            else:
                read = self._window(position, _position(ahead[0]) if ahead else self._horizon)
                if read.is_window and (ahead or dropped or old is not None):
                    await read.open()  # before the others end, or the worker would drop pages that are on their way
            self._current = read
        finally:
            for each in dropped:
                await each.abort()
        if old is not None:
            await old.close()
        return read

    def _window(self, position: int, end: int) -> BlockRead:
        """Return a read within one block, up to `end` where the worker allows that."""
        read, limit = self._sources.read_at(position), self.run.limit
        read.is_positioned = self.is_positioned
        read.is_window = self.is_positioned or self._sources.fetches_pages(read.block)
        if read.block.locations:
            end = max(position + SPAN_BYTES, min(end, self._needed_to + self._wanted_bytes(is_cached=True)))
        elif not read.is_window:
            end = NEVER  # such a worker caches only a block that one request reads whole
        read.end = min(read.end, (min(end, limit) if position < limit else end) - read.block.offset)
        return read

    async def _request_ahead(self, current: BlockRead) -> None:
        """Request the next ranges, once half of the read-ahead is used up."""
        sources = self._sources
        next_block_end = current.block.offset + 2 * sources.status.block_size_bytes
        while len(self._ahead) < REQUESTS_MAX:
            position, end = self.requested_to, min(self._horizon, next_block_end)
            is_wide = self._allowed_bytes >= REQUEST_BYTES_MIN
            if position >= min(end, self._needed_to + (self._allowed_bytes // 2 if is_wide else 0)):
                return
            if sources.block_at(position).locations:
                return
            if current.source is None:
                await current.open()
                continue  # that may have changed its end
            if not isinstance(current.source, WorkerSource):
                return
            read = self._window(position, end)
            try:
                if not is_cold(source := await sources.choose(read)):
                    return
                await read.open_only(source)
            except AlluxioError:  # the read that needs these bytes fails over, or raises it
                return
            self._ahead += (read,)
