"""Records what a reader does with a file that is not wholly cached, for the predictors.

Hits run in the caller's thread, and waking the event loop would cost more than they do. So reads are only queued, and
the next miss has them evaluated. The exception is a Parquet file whose columns are being fetched ahead: its reader no
longer misses, so its hits have to move the prediction on.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING

from pyalluxio.client.read.predictors.parquet_footer import MAGIC
from pyalluxio.concurrency.background import BackgroundTasks

if TYPE_CHECKING:
    from pyalluxio.client.read.file_sources import FileSources
    from pyalluxio.client.read.predictors.interface import File

# What Parquet readers request first, in the hope that it has the whole footer.
TAIL_BYTES = 64 << 10
READS_MAX = 1024


class WatchedFile:
    """One open version of a file. Only `note_miss` and `take_reads` need the event loop.

    on_miss    evaluates the reads at once, so that a guess can still change the request that follows
    on_change  has them evaluated soon
    """

    def __init__(
        self,
        file: File,
        sources: FileSources,
        on_miss: Callable[[WatchedFile], None],
        on_change: Callable[[WatchedFile], None],
    ) -> None:
        self.file, self.sources = file, sources
        self._on_miss, self._on_change = on_miss, on_change
        self.reads: deque[range] = deque(maxlen=READS_MAX)  # that are not evaluated yet
        self.tail = b""  # of a Parquet file, until it is parsed
        self.fetches = BackgroundTasks()  # of guessed ranges; they end with the file
        self.is_closed = False
        self.has_failed = False  # after an error, nothing more of it is fetched ahead

    def note_read(self, begin: int, end: int) -> None:
        """Record that a range is needed."""
        self.reads.append(range(begin, min(end, self.file.length)))
        if self.file.chunks:
            self._on_change(self)

    def note_miss(self, begin: int, end: int, *, has_jumped: bool) -> None:
        """Record that a range is about to be requested as a miss, including what the caller has announced."""
        file, sources = self.file, self.sources
        file.read.add(begin, end)
        file.miss_count += 1
        can_fetch = sources.fetches_pages(sources.block_at(end - 1)) and not self.has_failed
        file.jumped_to = end - 1 if has_jumped and can_fetch else None
        self._on_miss(self)

    def note_data(self, offset: int, data: memoryview) -> None:
        """Keep the bytes that a read has returned, if they end a Parquet file."""
        if offset + len(data) == self.file.length and self.file.chunks is None and data[-len(MAGIC) :] == MAGIC:
            self.tail = bytes(data[-TAIL_BYTES:])

    def take_reads(self) -> list[range]:
        """Bring `file` up to date, and return the queued reads. Those of a Parquet file wait for its chunks."""
        file = self.file
        file.is_closed, file.fetch_count = self.is_closed, len(self.fetches)
        return [] if file.chunks == [] else [self.reads.popleft() for _ in range(len(self.reads))]

    def close(self) -> None:
        self.is_closed, self.file.coverage = True, None  # the next reader of the file starts afresh
        if self.file.miss_count or self.file.chunks is not None:
            self._on_change(self)
