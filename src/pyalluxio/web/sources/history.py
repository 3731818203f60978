"""The last hour of a master in small steps, for charts: data transferred by clients, their calls, the cache.

Pure: the process reads a `Reading` at each step. A master that does not lead has no calls: there its steps are gaps.
Workers report to all masters, so each knows the cache.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import Any

from msgspec import Struct

from pyalluxio.master.cluster.takeovers import Leadership
from pyalluxio.obs.histogram import Histogram

STEP_S = 5.0
STEPS_MAX = 720


class Reading(Struct, frozen=True):
    """A snapshot of counters; `calls` are those of clients.

    cached_bytes, capacity_bytes  the used space and the capacity of live workers
    """

    time_ms: int
    is_serving: bool
    read_bytes: float
    written_bytes: float
    calls: Histogram
    cached_bytes: int = 0
    capacity_bytes: int = 0


class Step(Struct, frozen=True):
    """The differences between two readings; None if this master did not lead, and for durations without a call."""

    time_ms: int
    read_bytes_s: float | None = None
    written_bytes_s: float | None = None
    calls_s: float | None = None
    median_ms: float | None = None
    p99_ms: float | None = None
    cached_bytes: int | None = None
    capacity_bytes: int | None = None


class History:
    """Keeps the latest steps."""

    def __init__(self) -> None:
        self.steps: deque[Step] = deque(maxlen=STEPS_MAX)
        self._last: Reading | None = None

    def add(self, now: Reading) -> None:
        """Take the next reading; a sum that became smaller was set back, and began at 0."""
        before, self._last = self._last, now
        if before is None or now.time_ms <= before.time_ms:
            return
        if not (before.is_serving and now.is_serving):
            self.steps.append(Step(now.time_ms, cached_bytes=now.cached_bytes, capacity_bytes=now.capacity_bytes))
            return
        seconds = (now.time_ms - before.time_ms) / 1000
        calls = since(before.calls, now.calls)
        count = calls.count
        self.steps.append(
            Step(
                now.time_ms,
                _grown(before.read_bytes, now.read_bytes) / seconds,
                _grown(before.written_bytes, now.written_bytes) / seconds,
                count / seconds,
                1000 * calls.quantile_s(0.5) if count else None,
                1000 * calls.quantile_s(0.99) if count else None,
                now.cached_bytes,
                now.capacity_bytes,
            )
        )


def since(before: Histogram, now: Histogram) -> Histogram:
    """Return the difference of two histograms; if it was cleared in between, the new one."""
    gained = Histogram(now.bounds_s)
    counts = [later - earlier for earlier, later in zip(before.counts, now.counts, strict=True)]
    gained.counts = counts if min(counts) >= 0 else list(now.counts)
    return gained


def _grown(before: float, now: float) -> float:
    return now - before if now >= before else now


def as_json(steps: Sequence[Step], leaders: Sequence[Leadership]) -> dict[str, Any]:
    """Return the data of the charts: each value over time, and the times of fail-overs."""
    columns = {name: [getattr(step, name) for step in steps] for name in Step.__struct_fields__}
    return {**columns, "takeovers_ms": [each.since_ms for each in leaders if each.gap_s is not None]}
