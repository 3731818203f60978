"""Has workers fetch the columns that a query is about to read, in its open Parquet files and in the next ones.

    a reader gets a footer ──> `Scan` ──first miss──> its chunks ──> `column_pattern.Query` ──> FetchAhead
    `read_order.py` names the next files ──> their footers ──┘

Rule 1: reads are only written down, until one misses the cache. So a query of cached columns parses nothing.
Rule 2: the chunks wait in the workers' cache. Readers open and read their files as always, so a wrong or outdated
        footer can only waste a fetch.
Rule 3: nothing here fails. After an error, nothing more of that file is guessed.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Coroutine
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Protocol

from pyalluxio.client.read.file_sources import FileSources, has_other_content
from pyalluxio.client.read.predictors.column_pattern import Query, TableFile
from pyalluxio.client.read.predictors.parquet_footer import Chunk, chunks_in, footer_bytes
from pyalluxio.client.read.read_ahead import ReadAhead, cache_ranges
from pyalluxio.errors import AlluxioError
from pyalluxio.wire.blocks.small_blocks import AHEAD_HELD_S, LOOKED_UP_BYTES_MAX

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import FileInfo

log = logging.getLogger(__name__)

# What Parquet readers request first, in the hope that it has the whole footer.
TAIL_BYTES = 64 << 10
NEXT_FILES_MAX = 12  # of one guess
FILES_MAX = 64  # open and guessed ones together
QUERIES_MAX = 16
READS_MAX = 1024  # that one file remembers until they are evaluated
FETCHES_MAX = 16  # row groups at a time
TIMEOUT_S = 30.0


class Prefetcher(Protocol):
    """What this needs of `prefetching.py`."""

    def start(self, work: Coroutine[Any, Any, None]) -> object: ...
    def is_possible(self) -> bool: ...
    def is_wanted(self, path: str) -> bool: ...
    def next_files(self, count_max: int, *, in_any_order: bool) -> list[str]: ...
    async def status_of(self, path: str) -> FileInfo: ...


class Scan:
    """One pass over a Parquet file. Its reader calls these methods, from any thread."""

    sources: FileSources  # a guessed file has them once its status has arrived
    file: TableFile | None = None  # once the footer is parsed
    query: Query | None = None

    def __init__(self, scans: TableScans, path: str, tail: bytes = b"") -> None:
        self._scans = scans
        self.path, self.tail = path, tail
        self.reads: deque[tuple[int, int]] = deque(maxlen=READS_MAX)
        self.is_followed = self.is_closed = False
        self.used_s = 0.0

    def note_read(self, begin: int, end: int) -> None:
        """Record that a range is needed."""
        self.reads.append((begin, end))
        if self.query is not None:
            self._scans.wake()

    def note_miss(self) -> None:
        """Record that the latest range is not cached; only on the event loop."""
        if not self.is_followed:
            self._scans.follow(self)

    def close(self) -> None:
        self.is_closed = True
        if self.is_followed:
            self._scans.wake()


class TableScans:
    """The Parquet files of one client; belongs to its event loop, except where a method says otherwise."""

    def __init__(self, context: Context, prefetcher: Prefetcher, ahead_bytes_max: int) -> None:
        self._context = context
        self._prefetcher = prefetcher
        self._ahead_bytes_max = ahead_bytes_max
        self._scans: list[Scan] = []  # that are followed, the oldest first
        self._unopened: dict[str, Scan] = {}  # the guessed ones among them
        self._queries: dict[frozenset[bytes], Query] = {}  # by schema, the latest last
        self._used_s = 0.0
        self._fetches = asyncio.Semaphore(FETCHES_MAX)
        self._is_waking = False

    def guessed(self, status: FileInfo) -> Scan | None:
        """Return the scan of a file that is being opened, if that was expected; from any thread."""
        scan = self._unopened.pop(status.path, None)
        if scan is not None and scan.file is not None and has_other_content(scan.sources.status, status):
            scan.close()
            return None
        return scan

    def found(self, status: FileInfo, tail: memoryview) -> Scan | None:
        """Return a scan for a reader that has got the end of a Parquet file, if guesses can help; from any thread."""
        scan = Scan(self, status.path, bytes(tail[-TAIL_BYTES:]))
        scan.sources = FileSources(self._context, status, "CACHE")
        return scan if self._is_worth_guessing(scan.sources) else None

    def _is_worth_guessing(self, sources: FileSources) -> bool:
        status = sources.status
        is_large = status.length > LOOKED_UP_BYTES_MAX and sources.is_distant and not status.is_direct
        return (
            is_large and any(map(sources.fetches_pages, status.blocks)) and self._context.reads_at_owners(status.path)
        )

    def follow(self, scan: Scan) -> None:
        """Begin to evaluate the reads of a file. Old files make room, and after a pause no query is remembered."""
        now_s = self._context.clock()
        for old in [each for each in self._scans if now_s - each.used_s > AHEAD_HELD_S]:
            self._end(old)
        if len(self._scans) >= FILES_MAX:
            self._end(min(self._scans, key=lambda each: each.used_s))
        if now_s - self._used_s > AHEAD_HELD_S:
            self._queries.clear()
        scan.is_followed, scan.used_s, self._used_s = True, now_s, now_s
        self._scans.append(scan)
        self._prefetcher.start(self._load(scan))

    def _end(self, scan: Scan) -> None:
        self._scans.remove(scan)
        if self._unopened.get(scan.path) is scan:
            self._unopened.pop(scan.path, None)
        if scan.query is not None and scan.file is not None:
            scan.query.note_close(scan.file)
        scan.query = scan.file = None

    # --- footers ------------------------------------------------------------------------------------------------------

    async def _load(self, scan: Scan) -> None:
        """Find the chunks of a file, and the query that it belongs to."""
        try:
            async with asyncio.timeout(TIMEOUT_S):
                chunks = await self._chunks_of(scan)
        except (AlluxioError, TimeoutError) as error:
            log.debug("No columns of %s are fetched ahead: %r", scan.path, error)
            return
        if chunks and scan in self._scans:
            file = scan.file = TableFile(chunks)
            query = self._queries.pop(file.schema, None) or Query(self._ahead_bytes_max)
            scan.query = self._queries[file.schema] = query
            if len(self._queries) > QUERIES_MAX:
                del self._queries[next(iter(self._queries))]
            self.wake()

    async def _chunks_of(self, scan: Scan) -> list[Chunk]:
        tail, scan.tail = scan.tail, b""
        if not tail:
            scan.sources = FileSources(self._context, await self._prefetcher.status_of(scan.path), "CACHE")
            if not self._is_worth_guessing(scan.sources):
                return []
            tail = await self._read_end(scan.sources.status, TAIL_BYTES)
        status, size = scan.sources.status, footer_bytes(tail)
        if size > len(tail):
            tail = await self._read_end(status, size)
        if size > TAIL_BYTES:  # other reads would wait for the event loop
            return await asyncio.to_thread(chunks_in, tail, status.length)
        return chunks_in(tail, status.length)

    async def _read_end(self, status: FileInfo, count: int) -> bytes:
        sources, view = FileSources(self._context, status, "CACHE"), memoryview(bytearray(min(count, status.length)))
        file = ReadAhead(self._context, sources)
        try:
            await file.fill(status.length - len(view), view, 0, is_part=False)
        finally:
            await file.close()
            await sources.close()
        return bytes(view)

    # --- guesses ------------------------------------------------------------------------------------------------------

    def wake(self) -> None:
        """Have the latest reads evaluated; from any thread."""
        if not self._is_waking:
            self._is_waking = True
            with suppress(RuntimeError):  # the loop has ended
                self._context.loop.call_soon_threadsafe(self._advance)

    def _advance(self) -> None:
        self._is_waking, self._used_s = False, self._context.clock()
        by_query: dict[Query, dict[TableFile, Scan]] = {}
        has_reached_a_file = False
        for scan in list(self._scans):
            query, file, is_closed = scan.query, scan.file, scan.is_closed
            if query is not None and file is not None:
                was_unread = not file.read
                while scan.reads:
                    scan.used_s = self._used_s
                    query.note_read(file, *scan.reads.popleft())
                has_reached_a_file |= was_unread and bool(file.read) and query.is_in_order
                if not is_closed:
                    by_query.setdefault(query, {})[file] = scan
            if is_closed:
                self._end(scan)
        if not self._prefetcher.is_possible():
            return
        for query, scans in by_query.items():
            for file, chunks in query.predict(scans):
                self._prefetcher.start(self._fetch(scans[file], chunks))
        if has_reached_a_file:
            self._guess_files()

    def _guess_files(self) -> None:
        known = {scan.path for scan in self._scans}
        for path in self._prefetcher.next_files(NEXT_FILES_MAX, in_any_order=True):
            is_new = path not in known and not self._prefetcher.is_wanted(path)
            if is_new and self._context.defaults_at(path).read_type != "NO_CACHE":
                scan = self._unopened[path] = Scan(self, path)
                self.follow(scan)

    async def _fetch(self, scan: Scan, chunks: list[Chunk]) -> None:
        ranges: list[range] = []
        for chunk in chunks:
            begin = ranges.pop().start if ranges and ranges[-1].stop == chunk.begin else chunk.begin
            ranges.append(range(begin, chunk.end))
        async with self._fetches:
            if scan.query is not None and not await cache_ranges(self._context, scan.sources, ranges):
                scan.close()
