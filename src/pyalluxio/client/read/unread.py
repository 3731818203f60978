"""The one budget of a process for bytes that were requested ahead of their readers.

They count from their request on, wherever they wait: in a worker, a socket or gRPC's buffers.

Rule 1: a reader gets what is free, up to an equal share among the readers that are active.
Rule 2: if that is too little, resting readers give their requests up, the longest resting first. Active ones never do:
        files that are read in turn would each lose their bytes just before they need them.
Rule 3: every reader may request `GRANTED_BYTES_MIN`, or small reads would each take a round trip.

Reads no clock. Any thread may use it.
"""

from __future__ import annotations

import threading
from typing import Protocol
from weakref import ref

from pyalluxio.runtime.portable import at_fork

UNREAD_BYTES_MAX = 128 << 20
GRANTED_BYTES_MIN = 256 << 10
RESTING_AFTER_S = 1.0


class Reader(Protocol):
    """The owner of some requests. `used_s` is the monotonic time of its last read, and infinite during one."""

    used_s: float

    def give_way(self) -> None:
        """Cancel the requests without blocking, unless a read has begun meanwhile. Any thread may call it."""


class UnreadBudget:
    """The bytes that each reader may have requested."""

    def __init__(self, bytes_max: int) -> None:
        self.bytes_max = bytes_max
        self.reset()

    def reset(self) -> None:
        """Forget all readers, as a forked child must."""
        self._claims: dict[ref[Reader], int] = {}
        self._lock = threading.Lock()

    def claim(self, reader: Reader, wanted_bytes: int, now_s: float, requested_bytes: int = 0) -> int:
        """Return how far a reader may be ahead from now on. Its earlier `requested_bytes` count until they are read."""
        with self._lock:
            claims = self._claims.copy()  # finalizers remove theirs without the lock
            others = {other: size for key, size in claims.items() if (other := key()) and other is not reader}
            resting = [other for other in others if now_s - other.used_s >= RESTING_AFTER_S]
            share = min(wanted_bytes, self.bytes_max // (len(others) - len(resting) + 1))
            free, yielding = self.bytes_max - sum(others.values()), []
            for other in sorted(resting, key=lambda one: one.used_s):
                if free >= share:
                    break
                free += others[other]
                self.release(other)
                yielding.append(other)
            granted = max(min(share, free), min(wanted_bytes, GRANTED_BYTES_MIN))
            self._claims[ref(reader, lambda key: self._claims.pop(key, None))] = max(granted, requested_bytes)
        for other in yielding:
            other.give_way()
        return granted

    def release(self, reader: Reader) -> None:
        """Record that a reader has no requests left."""
        self._claims.pop(ref(reader), None)


UNREAD = UnreadBudget(UNREAD_BYTES_MAX)
at_fork(after_in_child=UNREAD.reset)
