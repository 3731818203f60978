"""Learns which kinds of files a program reads whole, although in steps. Pure.

A reader of `.npz` takes the start of a file, its end, and then the rest; others read in small pieces. Each step would
wait for the storage, since no single file proves enough for read-ahead (`file_pattern.py`). The files before it do: if
they were read whole, the first request for this one has its worker fetch all of it (`worker/rpc/fetched_ahead.py`).

Rule 1: a file that was read whole in several requests earns a quarter of its length for the files of its kind.
Rule 2: a guess costs the file's length, and a right one gets it back. So wrong ones waste at most that quarter.
Rule 3: a file that is closed with a part unread takes all that was earned.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from pyalluxio.client.read.predictors.file_pattern import Ranges

EARNED_SHARE = 4
EARNED_BYTES_MAX = 64 << 20
# A file counts as whole without this share, such as members of an archive that are not needed.
UNREAD_SHARE = 8
KINDS_MAX = 256


@dataclass(slots=True)
class _Kind:
    earned_bytes: int = 0


class SteppedRead:
    """The requests for one open file that is not cached. `on_fetched` is called once all of it has been received."""

    on_fetched: Callable[[], None] | None = None

    def __init__(self, length_bytes: int, kind: _Kind | None = None) -> None:
        self._kind = kind or _Kind()
        self._length_bytes = length_bytes
        self._received = Ranges()
        self._request_count = self._paid_bytes = 0
        self._is_whole = False

    def note_request(self, count: int) -> bool:
        """Record a request for `count` bytes; return whether the whole file should be fetched with it."""
        self._request_count += 1
        if self._request_count > 1 or not count < self._length_bytes <= self._kind.earned_bytes:
            return False
        self._paid_bytes = self._length_bytes
        self._kind.earned_bytes -= self._paid_bytes
        return True

    def note_received(self, begin: int, end: int) -> None:
        """Record the bytes that the reader has taken from a request."""
        length, kind = self._length_bytes, self._kind
        self._received.add(begin, end)
        if not self._is_whole and self._received.total_bytes >= length - length // UNREAD_SHARE:
            self._is_whole = True
            earned_bytes = length // EARNED_SHARE if self._request_count > 1 else 0
            kind.earned_bytes = min(EARNED_BYTES_MAX, kind.earned_bytes + self._paid_bytes + earned_bytes)
        if self.on_fetched is not None and self._received.total_bytes >= length:
            on_fetched, self.on_fetched = self.on_fetched, None
            on_fetched()

    def close(self) -> None:
        """Record that the reader has all that it wants."""
        if self._request_count and not self._is_whole:
            self._kind.earned_bytes = 0


class WholeReads:
    """What one client has learned. Files of one mount with the same extension are of one kind."""

    def __init__(self) -> None:
        self._kinds: dict[tuple[int, str], _Kind] = {}  # the latest last

    def open(self, mount_id: int, path: str, length_bytes: int) -> SteppedRead:
        """Return the record of a file that is being opened."""
        _, dot, extension = path.rpartition("/")[2].rpartition(".")
        key = mount_id, extension if dot and not extension.isdigit() else ""
        kind = self._kinds[key] = self._kinds.pop(key, _Kind())
        if len(self._kinds) > KINDS_MAX:
            del self._kinds[next(iter(self._kinds))]
        return SteppedRead(length_bytes, kind)
