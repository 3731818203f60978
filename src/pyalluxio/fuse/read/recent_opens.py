"""The files that the processes of a mount have opened lately, in memory that they share; see `shared_order`.

A message for each open would wake the first process for each hit. Here an open is only written down, and read when a
miss needs a guess. Each process has a ring that it alone writes. Nothing is locked, since a torn entry only spoils a
guess.
"""

from __future__ import annotations

import mmap
from struct import Struct
from time import monotonic

# Of each process. A path that does not fit is left out, and leads to no guess.
OPENS_KEPT, OPEN_BYTES_MAX = 256, 1024
_COUNT, _OPEN = Struct("=Q"), Struct("=dH")  # an open is its time and its length, and then user and path
_RING_BYTES = (1 + OPENS_KEPT) * OPEN_BYTES_MAX  # the count of all its opens comes first


class RecentOpens:
    """Make it before the processes are forked."""

    def __init__(self, process_count: int) -> None:
        self._memory = mmap.mmap(-1, process_count * _RING_BYTES)
        self._taken_counts = [0] * process_count
        self._written_count = 0

    def add(self, number: int, user: str, path: str) -> None:
        """Write down an open of this process, which has this number."""
        text = f"{user}\0{path}".encode()
        if _OPEN.size + len(text) <= OPEN_BYTES_MAX:
            start = _slot(number, self._written_count)
            entry = _OPEN.pack(monotonic(), len(text)) + text
            self._memory[start : start + len(entry)] = entry
            self._written_count += 1
            _COUNT.pack_into(self._memory, number * _RING_BYTES, self._written_count)

    def take(self) -> tuple[list[tuple[str, str]], bool]:
        """Return the users and paths of all opens since the last call, in their order; and whether none is missing."""
        memory = self._memory
        opens = []
        is_complete = True
        for number, taken_count in enumerate(self._taken_counts):
            count = self._taken_counts[number] = max(taken_count, *_COUNT.unpack_from(memory, number * _RING_BYTES))
            is_complete &= count - taken_count <= OPENS_KEPT
            for index in range(max(taken_count, count - OPENS_KEPT), count):
                opened_s, length = _OPEN.unpack_from(memory, start := _slot(number, index))
                text = memory[start + _OPEN.size : start + _OPEN.size + length].decode(errors="replace")
                user, _, path = text.partition("\0")
                opens.append((opened_s, user, path))
        return [(user, path) for _, user, path in sorted(opens)], is_complete


def _slot(number: int, index: int) -> int:
    return number * _RING_BYTES + (1 + index % OPENS_KEPT) * OPEN_BYTES_MAX
