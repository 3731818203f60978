"""Bytes that were read, by user and file, in bounded memory. Workers count them, and masters sum them by folder.

A worker does not know the paths of its blocks, so it counts by file id, and a master looks each file up. A job that
reads 50,000 small files a second must not cause as many lookups. So `thin` merges small counts: files are taken in the
order of their ids, and the bytes of each run of them go to one file of the run, which is chosen in proportion to its
bytes. The sums of each user stay exact. Those of a folder are right on average, and are only off where a run has files
of several folders. That is rare, since the files of a folder mostly have neighbouring ids.

No master can look up an object that has no inode. Its worker knows the path, and reports sums by top-level folder.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import IntEnum
from typing import Generic, TypeVar

OTHER_USER = ""  # also the user of a cluster without authentication
USERS_MAX = 200
NAME_CHARS_MAX = 128
# With more counts than the first number, they are thinned to the second; that takes about 2 ms.
ROWS_MAX, ROWS_AFTER_THINNING = 4096, 1024
PAGE_CACHE_ROWS_MAX = 100  # to which a mount thins its report

# The tag of a client's `BytesReadLocal` whose bytes it has also reported to their workers, block by block.
COUNTED_BY_WORKER = "CountedByWorker"
# The sizes for which workers simulate their caches, as multiples of the real one.
SIZE_FACTORS = (0.5, 1.0, 2.0, 4.0)

_GOLDEN = 0.6180339887498949  # its multiples spread evenly between 0 and 1
# Beside reads, workers report the bytes that were written, and their requests to buckets.
TO_CACHE, TO_STORAGE = "toCache", "toStorage"
REQUEST_KINDS = ("GET", "HEAD", "LIST", "PUT", "DELETE")


# A file id, and the path of a folder above that file, or "". The folder counts if there is no inode with that id.
Origin = tuple[int, str]
OWNED = -1  # in place of the id, for the sum of the objects that a worker owns in a folder

K = TypeVar("K", int, Origin)


class Kind(IntEnum):
    """What a number of bytes stands for. The values are sent to masters."""

    HIT = 0  # a user read them, and they were in the cache
    MISS = 1  # a user read them, and waited for the storage
    FETCHED = 2  # they came from the storage, for whatever reason
    OPENED = 3  # the length of a block whose file a client opened, without reporting how much of it was read


class ReadCounts(Generic[K]):
    """Bytes by user, kind and file."""

    def __init__(self) -> None:
        self.row_count = 0
        self._groups: dict[tuple[str, int], dict[K, int]] = {}
        self._phase = 0.0

    def __iter__(self) -> Iterator[tuple[str, int, dict[K, int]]]:
        """Yield each user and kind with its bytes by file id."""
        for (user, kind), files in self._groups.items():
            yield user, kind, files

    def add(self, user: str, kind: int, file_id: K, count: int) -> None:
        files = self._groups.get((user, kind))
        if files is None:
            is_kept = len(self._groups) < USERS_MAX * len(Kind) and len(user) <= NAME_CHARS_MAX
            files = self._groups.setdefault((user if is_kept else OTHER_USER, kind), {})
        if file_id in files:
            files[file_id] += count
            return
        files[file_id] = count
        self.row_count += 1
        if self.row_count > ROWS_MAX:
            self.thin(ROWS_AFTER_THINNING)

    def add_all(self, other: ReadCounts[K]) -> None:
        for user, kind, files in other:
            for file_id, count in files.items():
                self.add(user, kind, file_id, count)

    def clear(self) -> None:
        self._groups, self.row_count = {}, 0

    def thin(self, rows_max: int) -> None:
        """Merge counts until at most `rows_max` are left, and one more for each user and kind."""
        if self.row_count <= rows_max:
            return
        # Small groups stay as they are, and leave the rest of their share to the larger ones.
        groups = sorted(self._groups.items(), key=lambda group: len(group[1]))
        for position, (key, files) in enumerate(groups):
            share = max(1, rows_max // (len(groups) - position))
            if len(files) > share:
                self._groups[key] = self._merged(files, share)
            rows_max -= len(self._groups[key])
        self.row_count = sum(map(len, self._groups.values()))

    def _merged(self, files: dict[K, int], rows_max: int) -> dict[K, int]:
        """Lay the bytes end to end, cut them into equal runs, and give each run to the file at one point of it."""
        total = sum(files.values())
        run = max(1, -(-total // rows_max))
        self._phase = (self._phase + _GOLDEN) % 1
        merged: dict[K, int] = {}
        start = end = 0
        point = int(self._phase * min(run, total))
        for file_id in sorted(files):
            end += files[file_id]
            while point < end:
                length = min(run, total - start)
                merged[file_id] = merged.get(file_id, 0) + length
                start += length
                point = start + int(self._phase * min(run, total - start))
        return merged
