"""Statuses that a process reuses for a while, because an option such as a mount's `open_timeout` allows that.

Without such an option nothing is cached here: workers answer under leases, which a change recalls at once.

Rule 1: the age of a status counts from the start of its request, and no status replaces one that was requested later.
Rule 2: a status that the master marks as volatile is never kept, since its maximum age leaves no room for that.
Rule 3: only cached files are opened by a kept status. That of any other is outdated by its first read, and a call
        costs little beside the under storage. If blocks have moved since, the reader fails over as usual.
Rule 4: the master checks more for an open than for a listing. So it must have allowed an open of the file within the
        timeout; or one in the same directory, if the file's mode lets the user read it.

Reads no clock. Any thread may use a cache.
"""

from __future__ import annotations

import math
import threading
from functools import lru_cache
from typing import NamedTuple

from pyalluxio.client.file_info import BlockInfo, BlockLocation, FileInfo
from pyalluxio.runtime.bounded_map import BoundedMap

# Of all statuses in a cache; one without blocks counts as one. That of a file of one block takes about 1 kB.
BLOCKS_MAX = 100_000


class Kept(NamedTuple):
    """A status, and when its request began."""

    status: FileInfo
    asked_s: float

    def may_open(self, user: str, read_since_ms: float, *, was_opened: bool, was_directory_entered: bool) -> bool:
        """Return whether the file may be opened without asking anyone; see rules 3 and 4.

        read_since_ms  if the file was last read before, the master has to record the access
        """
        status = self.status
        if not is_cached_file(status):
            return False
        return was_opened or (
            was_directory_entered and status.last_access_time_ms >= read_since_ms and status.is_readable_by(user)
        )


class StatusCache:
    """The statuses of one user, by path. With a `timeout_s` of 0 it keeps nothing."""

    def __init__(self, timeout_s: float) -> None:
        self.timeout_s = timeout_s
        self._kept: BoundedMap[str, Kept] = BoundedMap(BLOCKS_MAX, on_evict=self._uncount)
        self._block_count = 0
        self._cleared_s = -math.inf
        self._lock = threading.Lock()  # of changes; `find` needs none

    def __len__(self) -> int:
        return len(self._kept)

    def keep(self, status: FileInfo, asked_s: float) -> None:
        """Cache the answer to a request that began at `asked_s`."""
        if not self.timeout_s:
            return
        with self._lock:
            known = self._kept.get(status.path)
            if asked_s <= self._cleared_s or (known is not None and known.asked_s > asked_s):
                return
            self._remove(status.path)
            if not status.is_volatile:
                self._kept[status.path] = Kept(_compact(status), asked_s)
                self._block_count += _weight(status)
            self._kept.evict_while(
                lambda oldest: self._block_count > BLOCKS_MAX or asked_s - oldest.asked_s >= self.timeout_s
            )

    def find(self, path: str, now_s: float) -> Kept | None:
        """Return the status of a path, unless it has expired."""
        kept = self._kept.get(path)
        return kept if kept is not None and now_s - kept.asked_s < self.timeout_s else None

    def drop(self, path: str) -> None:
        """Forget the status of a path."""
        with self._lock:
            self._remove(path)

    def clear(self, now_s: float) -> None:
        """Forget all statuses, and refuse the answers to requests that are under way."""
        with self._lock:
            self._kept.clear()
            self._block_count, self._cleared_s = 0, now_s

    def _remove(self, path: str) -> None:
        if (kept := self._kept.pop(path, None)) is not None:
            self._uncount(path, kept)

    def _uncount(self, _path: str, kept: Kept) -> None:
        self._block_count -= _weight(kept.status)


def is_cached_file(status: FileInfo) -> bool:
    """Return whether a status is that of a complete file of which workers have every block."""
    is_file = status.is_completed and not status.is_directory and not status.is_direct
    return is_file and all(block.locations for block in status.blocks)


def _weight(status: FileInfo) -> int:
    return max(1, len(status.blocks))


def _compact(status: FileInfo) -> FileInfo:
    """Return a status that shares its locations with others: they take half of its memory."""
    blocks = [BlockInfo(one.block_id, one.length, one.offset, _shared(one.locations)) for one in status.blocks]
    return status._replace(blocks=tuple(blocks))


@lru_cache(maxsize=4096)
def _shared(locations: tuple[BlockLocation, ...]) -> tuple[BlockLocation, ...]:
    return locations
