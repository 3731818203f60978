"""Reads that follow each other: which ranges are requested for them, and how far ahead of the reader.

A cached block is streamed to its end once a reader goes on in order, which wastes a few MB if it stops early. Of any
other block, a worker fetches exactly the pages that a request covers, all at once. So the length of a request is the
read-ahead:

    read        needed now, or announced      ahead
    ───────────┼─────────────────────────────┼───────────────┤
    run        position                      needed_to       horizon

Rule 1: what a caller needs or announces is requested at once, however long, up to the end of the next block.
Rule 2: only the run, which is what it has read in order before, earns more. A first read after a seek earns nothing.
Rule 3: a reader that began at the start and has never jumped probably wants the whole file, and gets a multiple of its
        run. Any other gets a quarter of it, so the columns of a table or the layers of a model waste at most that.
Rule 4: after a jump, nothing is requested ahead that was read before: a reader that fills a gap ends there.

Readers that jump all the time and still take the whole file are the subject of `coverage.py`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pyalluxio.client.read.block_sources import WorkerSource
from pyalluxio.wire.blocks.checksums import SPAN_BYTES

if TYPE_CHECKING:
    from pyalluxio.client.read.coverage import Coverage
    from pyalluxio.client.read.failover import BlockRead
    from pyalluxio.client.read.file_sources import FileSources

GROWTH = 8
SHARE_AFTER_JUMP = 4
AHEAD_BYTES_MAX = 128 << 20
# Up to this much, read-ahead grows quickly after a jump, too: small reads would each wait for the storage.
SMALL_AHEAD_BYTES_MAX = 256 << 10
# A file of up to this size is fetched whole when it is read from its start: that takes little longer than its header.
SMALL_FILE_BYTES_MAX = 1 << 20
# A shorter range is not worth a request before it is needed.
REQUEST_BYTES_MIN = 512 << 10
REQUESTS_MAX = 6
FIRST_REQUEST_BYTES_MAX = 1 << 20
# After a seek, requests for a cached block on another host are a multiple of the run, until that is so long.
CACHED_GROWTH, STREAMED_AFTER_BYTES = 4, 2 << 20
# The first read of a larger file has a request of its own, too: it may be for the header alone.
STREAMED_FILE_BYTES_MAX = 8 << 20
NEVER = 1 << 63


def ahead_bytes(run_bytes: int, callers_ahead_bytes: int, *, has_jumped: bool) -> int:
    """Return how much to request beyond what a reader needs, after it has read `run_bytes` in order.

    callers_ahead_bytes  how far the reader's own read-ahead may reach. Its first request is no proof of anything.
    """
    if run_bytes <= min(callers_ahead_bytes, FIRST_REQUEST_BYTES_MAX):
        return 0
    if not has_jumped:
        return min(AHEAD_BYTES_MAX, run_bytes * GROWTH)
    share = max(run_bytes // SHARE_AFTER_JUMP, min(run_bytes, SMALL_AHEAD_BYTES_MAX))
    return min(AHEAD_BYTES_MAX, max(0, share - callers_ahead_bytes))


def _position(read: BlockRead) -> int:
    return read.block.offset + read.offset


def _end(read: BlockRead) -> int:
    return read.block.offset + read.end


class ReadAhead:
    """The requests of one reader in one version of a file. One task at a time uses it; close it."""

    # Most files are read by one call, or from this host, and set none of these.
    expected_to = 0  # the caller has announced that it reads on to here
    limit = NEVER  # and no further
    callers_ahead_bytes = 0  # see `ahead_bytes`
    has_jumped = False
    _current: BlockRead | None = None
    _ahead: tuple[BlockRead, ...] = ()
    _reached = _run_start = _needed_to = _horizon = _allowed_bytes = 0
    _sought_to = 0  # unlike `_run_start`, also by a short seek forward
    _unread_to = NEVER  # see rule 4

    def __init__(self, sources: FileSources, *, is_positioned: bool = False) -> None:
        """is_positioned  it serves `pread`, and only for blocks that are not cached"""
        self._sources = sources
        self._is_positioned = is_positioned

    @property
    def has_requests(self) -> bool:
        return self._current is not None or bool(self._ahead)

    @property
    def fetched_to(self) -> int:
        """The end of the ranges that a worker is fetching from the storage for it; 0 if there are none."""
        last = self._ahead[-1] if self._ahead else self._current
        return _end(last) if last is not None and last.is_window else 0

    def continue_run(self, start: int, position: int) -> None:
        """Begin at a position, for a caller that has read from `start` to there by other means."""
        self._run_start = self._sought_to = start
        self._reached, self.has_jumped = position, start > 0

    def plan_hit(self, position: int, needed_bytes: int) -> tuple[int, bool]:
        """Return how far to ask for cached bytes (0: not at all), and whether in a stream; call `note_hit` then."""
        if self._current is not None or self._ahead:
            return 0, False
        if position != self._reached:
            self._note_move(position)
        sources = self._sources
        block, needed_to = sources.block_at(position), max(position + needed_bytes, self.expected_to)
        end = block.offset + block.length
        if block.locations and not sources.is_cached(end, end + 1) and not self._is_early(position):
            return 0, False  # the next block has to be requested ahead
        if position < self.limit:
            end = min(end, self.limit)
        if not block.locations:  # the pages that an earlier reader has left reach at least so far
            return min(end, needed_to + self._proven_bytes(position) // (2 * SHARE_AFTER_JUMP)), False
        if not self._is_early(position):
            return end, True
        if self.expected_to > position:
            return min(end, needed_to), True
        return min(end, max(needed_to, position + max(SPAN_BYTES, CACHED_GROWTH * self._proven_bytes(position)))), False

    def note_hit(self, end: int) -> None:
        self._reached = end

    def current_at(self, position: int) -> BlockRead | None:
        """Return the current read if it continues at a position."""
        read = self._current
        return read if read is not None and read.block.offset + read.offset == position else None

    async def read_at(self, position: int, count: int) -> BlockRead:
        """Return a read from a position, of which the caller needs `count` bytes; `end` it when it is done."""
        read = self.current_at(position)
        if read is None:
            self._note_move(position)
        self._plan(position, position + count)
        if read is None:
            read = await self._start(position)
        if self._horizon > _end(self._ahead[-1] if self._ahead else read) and self._sources.is_distant:
            await self._request_ahead(read)
        return read

    async def fill(self, position: int, view: memoryview, needed_bytes: int) -> int:
        """Fill `view` from a position, as far as one request reaches; return the number of bytes."""
        read = await self.read_at(position, needed_bytes)
        count = await read.read_into(view)
        if read.is_done:
            await self.end(read)
        return count

    async def take(self, position: int, count: int) -> bytes | memoryview:
        """Return `count` bytes from a position. They are copied only if they have arrived in several pieces."""
        pieces, end = [], position + count
        while position < end:
            read = await self.read_at(position, end - position)
            pieces.append(await read.read(end - position))
            position += len(pieces[-1])
            if read.is_done:
                # A worker commits what it has fetched before it ends a stream; otherwise that is only a round trip.
                await self.end(read, waits=not (self.has_jumped and read.block.locations))
        return pieces[0] if len(pieces) == 1 else b"".join(pieces)

    async def end(self, read: BlockRead, *, waits: bool = True) -> None:
        self._current, self._reached = None, _position(read)
        if waits or not self._sources.in_background(read.close()):
            await read.close()

    async def close(self) -> None:
        ahead, self._ahead = self._ahead, ()
        for read in ahead:
            await read.abort()
        if self._current is not None:
            await self.end(self._current)

    def _note_move(self, position: int) -> None:
        """Begin a new run, unless the reader has only skipped bytes that are cached, or requested anyway."""
        current, sources = self._current, self._sources
        reached = self._reached if current is None else _position(current)
        last = self._ahead[-1] if self._ahead else current
        if position != reached:
            self._sought_to = position
        is_requested = last is not None and position < _end(last)
        if position == reached or (position > reached and (is_requested or sources.is_cached(reached, position))):
            self._run_start += position - reached
        else:
            self._run_start, self.has_jumped = position, True
            self._needed_to = self._horizon = 0
        self._reached = position

    def _plan(self, position: int, needed_to: int) -> None:
        """Move the horizon if the caller needs more than before."""
        length = self._sources.status.length
        needed_to = min(max(needed_to, self.expected_to), length)
        if needed_to <= self._needed_to:
            return
        allowed = ahead_bytes(position - self._run_start, self.callers_ahead_bytes, has_jumped=self.has_jumped)
        if not (position or self._is_positioned) and length <= SMALL_FILE_BYTES_MAX and self._sources.is_caching:
            allowed = length
        horizon = needed_to + allowed
        if allowed >= REQUEST_BYTES_MIN:
            horizon += -horizon % SPAN_BYTES
        begin = max(self._sought_to, self._needed_to)
        self._needed_to, self._allowed_bytes = needed_to, allowed
        self._horizon = max(needed_to, min(horizon, length, self.limit))
        if not self._is_positioned and (coverage := self._sources.coverage) is not None:
            self._plan_by(coverage, begin)

    def _plan_by(self, coverage: Coverage, begin: int) -> None:
        """Fit the horizon to what is known of the whole file, and record the needed bytes from `begin` on."""
        sources, needed_to = self._sources, self._needed_to
        if self.has_jumped:
            self._unread_to = max(needed_to, coverage.unread_to(begin))
            # Bytes that a worker has fetched ahead cost the storage nothing more, and a longer request saves calls.
            run_bytes = needed_to - self._sought_to
            free_to = min(coverage.requested_to(needed_to), needed_to + run_bytes, self.limit)
            self._horizon = min(max(self._horizon, free_to), self._unread_to)
        if self._horizon > needed_to and sources.fetches_pages(sources.block_at(needed_to)):
            coverage.note_ahead(needed_to, self._horizon)
        sources.note_read(begin, needed_to, may_fetch_around=self.has_jumped and self.limit == NEVER)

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
        """Return a read within one block: up to `end` if the storage is asked for its bytes, else up to the limit."""
        read = self._sources.read_at(position)
        read.is_positioned = self._is_positioned
        if self._is_positioned or self._sources.fetches_pages(read.block):
            read.end, read.is_window = min(read.end, end - read.block.offset), True
            return read
        for limit in (self.limit, self._unread_to):
            if position < limit:
                read.end = min(read.end, limit - read.block.offset)
        if self._may_stop_soon(read, position):
            end = max(self._needed_to, position + max(SPAN_BYTES, CACHED_GROWTH * self._proven_bytes(position)))
            read.end = min(read.end, end - read.block.offset)
        return read

    def _proven_bytes(self, position: int) -> int:
        """Return how much the reader has gone on in order since its last seek, less its own read-ahead."""
        return max(0, position - self._sought_to - self.callers_ahead_bytes)

    def _is_early(self, position: int) -> bool:
        if self._sought_to:
            return self._proven_bytes(position) < STREAMED_AFTER_BYTES
        return not position and self._sources.status.length > STREAMED_FILE_BYTES_MAX

    def _may_stop_soon(self, read: BlockRead, position: int) -> bool:
        """Return whether a worker would send a cached block to a reader that has not yet gone on in order."""
        sources = self._sources
        if not self._is_early(position) or not read.block.locations or read.block.offset in sources.files.by_offset:
            return False
        return not sources.can_open_at(position)

    async def _request_ahead(self, current: BlockRead) -> None:
        """Request the next ranges, once half of the read-ahead is used up."""
        sources = self._sources
        next_block_end = current.block.offset + 2 * sources.status.block_size_bytes
        while len(self._ahead) < REQUESTS_MAX:
            position = _end(self._ahead[-1] if self._ahead else current)
            end = min(self._horizon, next_block_end)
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
            if not await sources.open_ahead(read):
                return
            self._ahead += (read,)
