"""Predicts the unread parts around a reader that takes a large file out of order, as far as its `Coverage` allows."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

from pyalluxio.client.read.predictors.interface import File, Guess, GuessedRanges

CELLS_MAX = 16  # at a time, since further ones should be chosen near the reader's position by then


def predict_surroundings(file: File, reads: list[range], now_s: float) -> Iterator[Guess]:
    """Yield the nearest cells. Parquet files get none, since their footers say more."""
    if (coverage := file.coverage) is not None and file.jumped_to is not None and file.chunks is None:
        for ranges in islice(coverage.take_cells(file.jumped_to, file.is_cached), max(0, CELLS_MAX - file.fetch_count)):
            yield GuessedRanges(file, ranges)
