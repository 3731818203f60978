"""Learns which kinds of files a program reads whole, although in steps.

A reader of `.npz` takes the start of a file, its end, and then the rest; others read in small pieces. Each step would
wait for the storage, since no single file proves enough for read-ahead (`file_pattern.py`). The files before it do: if
they were read whole, the first request for this one has its worker fetch all of it (`worker/rpc/fetched_ahead.py`).

Rule 1: a file that was read whole in several steps earns a quarter of its length for the files of its kind.
Rule 2: a guess costs the file's length, and a right one gets it back. So wrong ones waste at most that quarter.
Rule 3: a file that is closed with a part unread takes all that was earned.
"""

from __future__ import annotations

from collections.abc import Iterator
from weakref import WeakKeyDictionary

from pyalluxio.client.read.predictors.interface import File, Guess, GuessedRanges
from pyalluxio.runtime.bounded_map import BoundedMap

STEPPED_BYTES_MIN = 256 << 10  # up to this size, a file comes with its open
EARNED_SHARE = 4
EARNED_BYTES_MAX = 64 << 20
# A file counts as whole without this share, such as members of an archive that are not needed.
UNREAD_SHARE = 8
KINDS_MAX = 256


class WholeReads:
    """What one client has learned. Files of one mount with the same extension are of one kind."""

    def __init__(self) -> None:
        self._earned_bytes = BoundedMap[tuple[int, str], int](KINDS_MAX)
        self._paid_bytes = WeakKeyDictionary[File, int | None]()  # None once the file counts as whole

    def predict(self, file: File, reads: list[range], now_s: float) -> Iterator[Guess]:
        """Yield all of a file at its first miss, if its kind has earned that."""
        if not (file.is_evidence and file.miss_count) or file.is_prefetched or file.length <= STEPPED_BYTES_MIN:
            return
        _, dot, extension = file.path.rpartition("/")[2].rpartition(".")
        kind = file.mount_id, extension if dot and not extension.isdigit() else ""
        earned_bytes = self._earned_bytes.get(kind, 0)
        if file not in self._paid_bytes and file.read.total_bytes < file.length <= earned_bytes:
            self._paid_bytes[file] = file.length
            earned_bytes -= file.length
            yield GuessedRanges(file, [range(file.length)])
        if (paid_bytes := self._paid_bytes.setdefault(file, 0)) is None:
            return
        if file.read.total_bytes >= file.length - file.length // UNREAD_SHARE:
            self._paid_bytes[file] = None
            earned_bytes += paid_bytes + (file.length // EARNED_SHARE if file.miss_count > 1 else 0)
        elif file.is_closed:
            earned_bytes = 0
        self._earned_bytes[kind] = min(EARNED_BYTES_MAX, earned_bytes)
