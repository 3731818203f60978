"""Durations and failures of a server's calls, by RPC."""

from __future__ import annotations

import time
from collections import Counter

from pyalluxio.errors import Status
from pyalluxio.obs.exposition import Samples
from pyalluxio.obs.histogram import Histogram

now_s = time.perf_counter

Durations = dict[str, tuple[list[int], float]]  # by RPC: the counts of its buckets, and the sum
Failures = dict[tuple[str, str], int]
Waits = dict[str, float]  # seconds by user

# The first users who have to wait get labels of their own.
USERS_MAX = 50
OTHER_USERS = "(others)"


class CallTimes:
    """Histograms by the name of an RPC, and failures by name and status; used from one event loop."""

    def __init__(self) -> None:
        self.by_rpc: dict[str, Histogram] = {}
        self.failures: Counter[tuple[str, str]] = Counter()
        self.direct_count = 0  # calls on the direct port
        self.waits: Waits = {}

    @property
    def called(self) -> dict[str, Histogram]:
        """Return the histograms of RPCs that were called."""
        return {rpc: histogram for rpc, histogram in self.by_rpc.items() if any(histogram.counts)}

    def of(self, rpc: str) -> Histogram:
        """Return the histogram of an RPC, always the same object."""
        histogram = self.by_rpc.get(rpc)
        if histogram is None:
            histogram = self.by_rpc[rpc] = Histogram()
        return histogram

    def failed(self, rpc: str, status: Status) -> None:
        self.failures[rpc, status.name] += 1

    def waited(self, user: str, duration_s: float) -> None:
        """Count time that a call has waited for its user's turn."""
        if user not in self.waits and len(self.waits) >= USERS_MAX:
            user = OTHER_USERS
        self.waits[user] = self.waits.get(user, 0.0) + duration_s

    def failure_count(self, rpc: str) -> int:
        return sum(count for (name, _), count in self.failures.items() if name == rpc)

    def labelled(self) -> dict[str, Samples]:
        """Return the samples for monitoring, for RPCs that were called."""
        called: Samples = {(rpc,): histogram for rpc, histogram in self.called.items()}
        failures: Samples = {labels: count for labels, count in self.failures.items()}  # noqa: C416 - its type
        return {
            "alluxio_rpc_seconds": called,
            "alluxio_rpc_failures_total": failures,
            "alluxio_rpc_direct_calls_total": {(): self.direct_count},
            "alluxio_rpc_queue_wait_seconds_total": {(user,): waited_s for user, waited_s in self.waits.items()},
        }

    def take(self) -> tuple[Durations, Failures, Waits]:
        """Return everything as plain values for `add`, and begin again."""
        taken = (
            {rpc: (each.counts, each.sum_s) for rpc, each in self.called.items()},
            dict(self.failures),
            dict(self.waits),
        )
        self.clear()
        return taken

    def add(self, durations: Durations, failures: Failures, waits: Waits | None = None) -> None:
        """Count the calls of another process."""
        for rpc, (counts, sum_s) in durations.items():
            histogram = self.of(rpc)
            histogram.counts = [own + other for own, other in zip(histogram.counts, counts, strict=True)]
            histogram.sum_s += sum_s
        self.failures.update(failures)
        for user, waited_s in (waits or {}).items():
            self.waited(user, waited_s)

    def clear(self) -> None:
        for histogram in self.by_rpc.values():
            histogram.clear()
        self.failures.clear()
        self.waits.clear()
        self.direct_count = 0
