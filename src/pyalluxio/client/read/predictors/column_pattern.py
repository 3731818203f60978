"""Predicts which chunks of its Parquet files a query will read.

A query reads the same columns in every row group, but PyArrow asks a Python file for them one by one, and each would
wait for the storage. The footers say which columns those ranges were, and where they are in the other row groups:

    file 1   ░█░░█░█░ ░█░░▒░▒░ ░▒░░▒░▒░       █ read
    file 2   ░▒░░▒░▒░ ░░░░░░░░ ░░░░░░░░       ▒ predicted

Rule 1: a reader that begins a row group will need the query's other columns there.
Rule 2: after two row groups in a row it will need the following ones, too. A filter that skips one ends that.
Rule 3: the predicted and unread bytes stay below those that were read, and below a limit. Those that are still unread
        when their file is closed count fourfold from then on, so a long query wastes at most a quarter.
Rule 4: the first file that is closed settles the columns. A read of any other one begins a new query.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator

from pyalluxio.client.read.predictors.file_pattern import SHARE_AFTER_JUMP
from pyalluxio.client.read.predictors.interface import File, Guess, GuessedRanges, GuessedTables
from pyalluxio.client.read.predictors.parquet_footer import Chunk
from pyalluxio.runtime.bounded_map import BoundedMap

NEXT_FILES_MAX = 12  # of one guess
FILES_MAX = 64  # open and guessed ones together
QUERIES_MAX = 16
FORGOTTEN_AFTER_S = 60.0  # a file or a query that is not used
IN_ORDER_MIN = 2
GROUPS_AHEAD_MAX = 16  # in one file
# A worker fetches whole pages, so a smaller chunk may cost as much.
CHUNK_BYTES_MIN = 128 << 10


class TableFile:
    """The chunks of one file, and which of them were read or predicted."""

    used_s = 0.0

    def __init__(self, chunks: list[Chunk]) -> None:
        self._chunks = chunks
        self.groups: dict[int, dict[bytes, Chunk]] = {}
        for chunk in chunks:
            self.groups.setdefault(chunk.group, {})[chunk.column] = chunk
        self.schema = frozenset(chunk.column for chunk in chunks)
        self.read: set[Chunk] = set()
        self.predicted: set[Chunk] = set()  # and not read yet
        self.begun_groups: set[int] = set()
        self.current_group = 0

    def chunks_at(self, begin: int, end: int) -> list[Chunk]:
        """Return the chunks whose middle is in a range. Buffers and pages also touch the edges of their neighbours."""
        return self._chunks[bisect_left(self._chunks, begin, key=_middle) : bisect_left(self._chunks, end, key=_middle)]


class Query:
    """What a client reads of the files with one schema."""

    used_s = 0.0

    def __init__(self, ahead_bytes_max: int) -> None:
        self._ahead_bytes_max = ahead_bytes_max
        self._ahead_bytes = 0
        self._start_over()

    def _start_over(self) -> None:
        self._columns: set[bytes] = set()
        self._is_settled = False
        self._earned_bytes = 0
        self._in_order_count = 0

    @property
    def is_in_order(self) -> bool:
        """Whether it reads every row group, so that the next files are worth a look."""
        return self._in_order_count >= IN_ORDER_MIN

    def note_read(self, file: TableFile, begin: int, end: int) -> None:
        """Record that a reader needs a range."""
        for chunk in file.chunks_at(begin, end):
            if chunk in file.read:
                continue
            if self._is_settled and chunk.column not in self._columns and chunk.end - chunk.begin >= CHUNK_BYTES_MIN:
                self._start_over()  # a smaller one may only have been in the way
            self._columns.add(chunk.column)
            self._earned_bytes += _cost([chunk])
            file.read.add(chunk)
            if chunk in file.predicted:
                file.predicted.remove(chunk)
                self._ahead_bytes -= _cost([chunk])
            if chunk.group not in file.begun_groups:
                is_next = chunk.group == 0 or chunk.group - 1 in file.begun_groups
                self._in_order_count = self._in_order_count + 1 if is_next else 0
                file.begun_groups.add(chunk.group)
            file.current_group = chunk.group

    def note_close(self, file: TableFile) -> None:
        """Record that no more of a file will be read."""
        self._ahead_bytes -= _cost(file.predicted)
        self._earned_bytes -= SHARE_AFTER_JUMP * _cost(file.predicted)
        file.predicted.clear()
        if file.read:
            self._columns, self._is_settled = {chunk.column for chunk in file.read}, True
        if len(file.begun_groups) < len(file.groups):
            self._in_order_count = 0

    def predict(self, files: Iterable[TableFile]) -> Iterator[tuple[TableFile, list[Chunk]]]:
        """Yield the chunks to fetch now, by row group. `files` are the open ones, and then those that will follow."""
        files = list(files)
        groups = [(file, file.current_group) for file in files if file.read]
        for file in files if self.is_in_order else ():
            last = min(len(file.groups), file.current_group + GROUPS_AHEAD_MAX)
            groups += [(file, number) for number in range(file.current_group, last)]
        for file, number in groups:
            group = file.groups.get(number, {})
            chunks = sorted({group[name] for name in self._columns if name in group} - file.read - file.predicted)
            while _cost(chunks) > self._ahead_bytes_max:
                del chunks[len(chunks) // 2 :]
            if self._ahead_bytes + _cost(chunks) > min(self._earned_bytes, self._ahead_bytes_max):
                return
            if chunks:
                self._ahead_bytes += _cost(chunks)
                file.predicted.update(chunks)
                yield file, chunks


class Columns:
    """The queries of one client. `next_files` returns up to so many paths that will probably be opened next."""

    def __init__(self, ahead_bytes_max: int, next_files: Callable[[int], list[str]]) -> None:
        self._ahead_bytes_max = ahead_bytes_max
        self._next_files = next_files
        self._queries = BoundedMap[frozenset[bytes], Query](QUERIES_MAX)  # by schema
        self._scans: dict[File, tuple[TableFile, Query]] = {}

    def predict(self, file: File, reads: list[range], now_s: float) -> Iterator[Guess]:
        """Yield the next chunks of a file's query, and its next files whenever it reaches one."""
        if not file.chunks:
            return
        table, query = self._scans.get(file) or self._begin_scan(file, TableFile(file.chunks), now_s)
        was_unread, table.used_s, query.used_s = not table.read, now_s, now_s
        for read in reads:
            if read.stop < file.length:  # the request for the footer may cover the last chunks, too
                query.note_read(table, read.start, read.stop)
        if was_unread and table.read and query.is_in_order:
            known = {each.path for each in self._scans}
            yield GuessedTables([path for path in self._next_files(NEXT_FILES_MAX) if path not in known])
        if file.is_closed:
            self._end_scan(file)
        files = {each_table: each for each, (each_table, each_query) in self._scans.items() if each_query is query}
        for each_table, chunks in query.predict(sorted(files, key=lambda each: files[each].opened_s)):
            yield GuessedRanges(files[each_table], _joined(chunks))

    def _begin_scan(self, file: File, table: TableFile, now_s: float) -> tuple[TableFile, Query]:
        for old, (old_table, _) in sorted(self._scans.items(), key=lambda scan: scan[1][0].used_s):
            if len(self._scans) >= FILES_MAX or now_s - old_table.used_s > FORGOTTEN_AFTER_S:
                self._end_scan(old)
        query = self._queries.use(table.schema)
        if query is None or now_s - query.used_s > FORGOTTEN_AFTER_S:
            query = self._queries[table.schema] = Query(self._ahead_bytes_max)
        return self._scans.setdefault(file, (table, query))

    def _end_scan(self, file: File) -> None:
        table, query = self._scans.pop(file)
        query.note_close(table)


def _joined(chunks: list[Chunk]) -> list[range]:
    ranges: list[range] = []
    for chunk in chunks:
        begin = ranges.pop().start if ranges and ranges[-1].stop == chunk.begin else chunk.begin
        ranges.append(range(begin, chunk.end))
    return ranges


def _middle(chunk: Chunk) -> int:
    return (chunk.begin + chunk.end) // 2


def _cost(chunks: Iterable[Chunk]) -> int:
    return sum(max(CHUNK_BYTES_MIN, chunk.end - chunk.begin) for chunk in chunks)
