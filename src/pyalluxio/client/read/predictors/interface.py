"""What a predictor gets, and what it returns.

The first read of any byte waits for the storage, unless a worker has begun to fetch it earlier. Each predictor
recognises one way of reading, and knows nothing of the others. This one would fetch a video's index with its header:

    def predict_index(file: File, reads: list[range], now_s: float) -> Iterator[Guess]:
        if file.path.endswith(".mp4") and any(read.start == 0 for read in reads):
            yield GuessedRanges(file, [range(max(0, file.length - (1 << 20)), file.length)])

Add it to the end of `Prefetcher._predictors` in `prefetching.py`. It is then called before each miss of a file in a
remote storage, so not for a local folder or the demo; for a Parquet file also after hits. It is called once more after
the file is closed, which for a wholly read file waits until the next miss. A wrong guess can only waste a fetch, but
the predictor has to limit that waste itself, usually to a share of what the program has read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

from pyalluxio.client.read.predictors.file_pattern import Coverage, Ranges
from pyalluxio.client.read.predictors.parquet_footer import Chunk


@dataclass(eq=False)
class File:
    """What is known about one open of a file. A predictor keeps its own notes in a `WeakKeyDictionary` of these."""

    path: str
    length: int
    mount_id: int = 0
    opened_s: float = 0.0  # or guessed
    is_cached: Callable[[int, int], bool] = lambda begin, end: False
    is_evidence: bool = False  # for the next files: it is small, and the program has not named it in advance
    is_prefetched: bool = False  # a worker has fetched all of it before it was opened
    is_closed: bool = False
    read: Ranges = field(default_factory=Ranges)  # including the bytes for which the reader is about to wait
    miss_count: int = 0
    fetch_count: int = 0  # of the guesses for it that are being fetched
    jumped_to: int | None = None  # the last byte of the latest miss, if its reader jumps around
    coverage: Coverage | None = None  # of a large file, by all its readers
    chunks: list[Chunk] | None = None  # of a Parquet file; empty until its footer is parsed


class GuessedRanges(NamedTuple):
    """Parts of a file, which are fetched together. A guess of all of a small file counts only if that is one block."""

    file: File
    ranges: list[range]


class GuessedFiles(NamedTuple):
    """Small files that will be read whole. For each that was fetched, `on_outcome` learns whether it was opened."""

    paths: list[str]
    on_outcome: Callable[[bool], None]


class GuessedTables(NamedTuple):
    """Parquet files that will be opened. The predictors are called for each when its `chunks` are known."""

    paths: list[str]


Guess = GuessedRanges | GuessedFiles | GuessedTables
# Gets a file, the ranges of it that were needed since the last call, and the monotonic time in seconds.
Predictor = Callable[[File, list[range], float], Iterable[Guess]]
