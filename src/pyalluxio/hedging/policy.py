"""When a request is late, and whether it may be sent again. Pure: latencies and times in, decisions out.

Rule 1: a request is late after three times the latency that nine of ten recent requests of its kind and size stayed
        below. So a distant bucket or a busy cluster raises the limit instead of causing hedges.
Rule 2: twenty answers pay for one hedge. Savings are bounded, so a long quiet time does not pay for a storm.
Rule 3: the more a hedge costs, the longer it waits. Another replica is cheap. The storage charges for each request and
        byte, so a hedge to it waits about as long as fetching its bytes takes, and outlasts recent short stalls.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable

from pyalluxio.runtime.bounded_map import BoundedMap

ANSWERS_PER_HEDGE = 20
SAVED_HEDGES_MAX = 128

SAMPLES_MIN, SAMPLES_MAX = 16, 256
KINDS_MAX = 256
LATE_FACTOR = 3

# Schedulers and garbage collectors cause shorter delays.
REPLICA_AFTER_S = 0.04
STORAGE_AFTER_S = 0.06
STORAGE_BYTES_PER_S = 32 << 20
STORAGE_BYTES_MAX = 16 << 20
# While the usual latency is unknown. A worker's first request to a bucket loads libraries, which blocks it.
UNKNOWN_REPLICA_AFTER_S = 0.25
UNKNOWN_STORAGE_AFTER_S = 1.0
UNKNOWN_COLD_AFTER_S = 5.0

# A worker that answers probes, and still does not send a block that it has, has a disk that hangs.
STUCK_FACTOR, STUCK_AFTER_S = 4, 1.0

# A longer stall is a fault, which hedges are for. A shorter one shows how busy the hosts are.
HICCUP_MAX_S = 0.5
HICCUP_HALF_LIFE_S = 5.0

# If a bucket has answered no later request either, it is probably slow as a whole.
ALONE_FACTOR = 4


def size_class(size_bytes: int) -> int:
    """Return 0 up to 64 kB, and one more for each factor of four."""
    return (max(size_bytes - 1, 0) >> 15).bit_length() >> 1


def stuck_after_s(storage_after_s: float) -> float:
    """Return the wait for a cached block after which the storage is read although its worker answers probes."""
    return max(STUCK_AFTER_S, STUCK_FACTOR * storage_after_s)


class Hedges:
    """The latencies and the budget of one sender. A kind is any value that tells unlike requests apart.

    advance  so many hedges may be sent before answers have paid for them
    """

    def __init__(self, advance: int = 0) -> None:
        self.answered = 0
        self.sent = 0
        self.won = 0
        self._advance = advance
        self._credit = 0  # in answers
        self._latencies_s: BoundedMap[Hashable, deque[float]] = BoundedMap(KINDS_MAX)
        self._late_by_kind_s: dict[Hashable, float] = {}  # until the next answer: every tick asks for every wait
        self._hiccup_s = 0.0
        self._hiccup_at_s = 0.0

    def record(self, kind: Hashable, latency_s: float) -> None:
        """Note the latency of an answer."""
        samples = self._latencies_s.get(kind)
        if samples is None:
            samples = self._latencies_s[kind] = deque(maxlen=SAMPLES_MAX)
        samples.append(latency_s)
        if self._late_by_kind_s:
            self._late_by_kind_s.clear()

    def earn(self, count: int = 1) -> None:
        """Count answers towards the budget."""
        self.answered += count
        self._credit = min(self._credit + count, SAVED_HEDGES_MAX * ANSWERS_PER_HEDGE)

    def spend(self) -> bool:
        """Take one hedge from the budget; return False if it has none."""
        if self._credit < ANSWERS_PER_HEDGE and self.sent >= self._advance:
            return False
        self._credit -= ANSWERS_PER_HEDGE
        self.sent += 1
        return True

    def note_stall(self, duration_s: float, now_s: float) -> None:
        """Note that this process or a server did not run for a while."""
        if self._recent_hiccup_s(now_s) < duration_s <= HICCUP_MAX_S:
            self._hiccup_s, self._hiccup_at_s = duration_s, now_s

    def replica_after_s(self, kind: Hashable) -> float:
        """Return the wait for a worker after which another replica is asked."""
        late_s = self._late_s(kind)
        return UNKNOWN_REPLICA_AFTER_S if late_s is None else max(REPLICA_AFTER_S, late_s)

    def storage_after_s(self, kind: Hashable, size_bytes: int, now_s: float, *, is_cold: bool) -> float:
        """Return the wait for a worker after which `size_bytes` are read from the storage instead.

        is_cold  the worker itself fetches them from there, probably for other readers as well
        """
        late_s = self._late_s(kind)
        if late_s is None:
            late_s = UNKNOWN_COLD_AFTER_S if is_cold else UNKNOWN_STORAGE_AFTER_S
        return max(late_s, self.storage_cost_s(size_bytes, now_s, is_cold=is_cold))

    def storage_cost_s(self, size_bytes: int, now_s: float, *, is_cold: bool) -> float:
        """Return the part of `storage_after_s` that does not depend on the usual latency; see rule 3."""
        fetch_s = (STORAGE_AFTER_S + min(size_bytes, STORAGE_BYTES_MAX) / STORAGE_BYTES_PER_S) * (1 + is_cold)
        return max(fetch_s, 2 * self._recent_hiccup_s(now_s))

    def bucket_after_s(self, kind: Hashable, least_s: float, now_s: float, *, is_overtaken: bool) -> float | None:
        """Return the wait for a bucket after which a request is repeated; None while its usual latency is unknown.

        is_overtaken  the bucket has answered a request that was sent later
        """
        late_s = self._late_s(kind)
        if late_s is None:
            return None
        return max(least_s, late_s, 2 * self._recent_hiccup_s(now_s)) * (1 if is_overtaken else ALONE_FACTOR)

    def _late_s(self, kind: Hashable) -> float | None:
        samples = self._latencies_s.get(kind, ())
        if len(samples) < SAMPLES_MIN:
            return None
        if kind not in self._late_by_kind_s:
            self._late_by_kind_s[kind] = LATE_FACTOR * sorted(samples)[len(samples) * 9 // 10]
        return self._late_by_kind_s[kind]

    def _recent_hiccup_s(self, now_s: float) -> float:
        return float(self._hiccup_s * 0.5 ** (max(0.0, now_s - self._hiccup_at_s) / HICCUP_HALF_LIFE_S))
