"""Counts what the readers of this process wait for, so that `status` can say where the time goes.

Waits for a storage or a disk are summed in seconds. Their sum within one second is the mean number of requests that
were waiting, which is called the *load*. The load of a processor is the share of the time in which an event loop was
running or waiting for a core: near 1, every request queues for it.

Nothing is counted for a hit in the page cache. Everything here is used from the event loop only.
"""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

# The kinds of waits. A worker reports the first three.
STORAGE, DISK, PROCESSOR, LEADER, MOUNT = "storage", "disk", "processor", "leader", "mount"
# What is counted besides the seconds of each kind.
STORAGE_REQUESTS, RETRIES, THROTTLED, DISK_REQUESTS = "storage requests", "retries", "throttled", "disk requests"

WINDOW_S: Final = 10.0
SAMPLE_S: Final = 1.0
# Below these loads a wait is not worth a word.
WAITING_MIN: Final = 0.25
BUSY_MIN: Final = 0.8

# A name from above, and the id of a mount or of a process; 0 for the disks.
Key = tuple[str, int]

TOTALS: Final[defaultdict[Key, float]] = defaultdict(float)


def take_totals() -> list[tuple[str, int, float]]:
    """Return what was counted since the last call, for `add_totals` in the main process of a worker."""
    rows = [(*key, value) for key, value in TOTALS.items()]
    TOTALS.clear()
    return rows


def add_totals(rows: Iterable[tuple[str, int, float]]) -> None:
    for name, subject, value in rows:
        TOTALS[name, subject] += value


class LoopTime:
    """The busy time of the thread that calls `take`."""

    def __init__(self, statistics: Path = Path("/proc/thread-self/schedstat")) -> None:
        self._statistics = statistics
        self._taken_s = self._busy_s()

    def take(self) -> float:
        """Return the seconds since the last call in which the thread has run, or waited for a core."""
        before_s, self._taken_s = self._taken_s, self._busy_s()
        return max(0.0, self._taken_s - before_s)

    def _busy_s(self) -> float:
        queued_s = 0.0
        with suppress(OSError, ValueError, IndexError):  # not every system has it
            queued_s = int(self._statistics.read_bytes().split()[1]) / 1e9
        return time.thread_time() + queued_s


class Rates:
    """Turns samples of growing totals into their rates within the last `WINDOW_S`. Pure."""

    def __init__(self) -> None:
        self._samples: deque[tuple[float, dict[Key, float]]] = deque()

    def after(self, now_s: float, totals: Mapping[Key, float]) -> dict[Key, float]:
        """Add a sample, and return the rates per second that are not 0. The work of a start is spread over a window."""
        samples = self._samples
        samples.append((now_s, dict(totals)))
        while len(samples) > 2 and now_s - samples[1][0] >= WINDOW_S:
            samples.popleft()
        began_s, before = samples[0]
        gains = ((key, value - before.get(key, 0.0)) for key, value in totals.items())
        return {key: gain / max(WINDOW_S, now_s - began_s) for key, gain in gains if gain > 0}


async def report_loop_load(report: Callable[[float], None]) -> None:
    """Until cancelled, pass on the load of this event loop after each half window."""
    loop_time = LoopTime()
    while True:
        began_s = time.monotonic()
        await asyncio.sleep(WINDOW_S / 2)
        report(min(1.0, loop_time.take() / (time.monotonic() - began_s)))
