"""The hosts whose programs have lately reported that they cannot open links to a worker.

They read by gRPC, which works but is several times as slow. Only the client notices that, and its log is rarely read.
"""

from __future__ import annotations

from collections.abc import Sequence

from pyalluxio.runtime.bounded_map import BoundedMap

# A client that keeps reading tries again, and reports again, every minute.
KEPT_MS = 180_000
PAIRS_MAX = 1000
ADDRESS_CHARACTERS_MAX = 260


class SlowClients:
    """Pairs of a client's host and a worker's `host:port`."""

    def __init__(self) -> None:
        self._reported_ms: BoundedMap[tuple[str, str], int] = BoundedMap(PAIRS_MAX)  # the oldest first

    def add(self, host: str, workers: Sequence[str], now_ms: int) -> None:
        for worker in workers[:PAIRS_MAX]:
            pair = host, worker[:ADDRESS_CHARACTERS_MAX]
            self._reported_ms[pair] = now_ms

    def recent(self, now_ms: int) -> list[tuple[str, str]]:
        return [pair for pair, at_ms in self._reported_ms.items() if now_ms - at_ms < KEPT_MS]
