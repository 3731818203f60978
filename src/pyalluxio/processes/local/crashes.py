"""The record of crashes that the supervisor of `alluxio up` keeps, and the crash loops in it.

Nothing says that the cause of a crash was removed. So a loop counts as over when the process has run twice as long as
it did before its last crash.
"""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from pyalluxio.concurrency.retry import RetryPolicy

CRASHES_FILE = "run/crashes.json"
PAUSES = RetryPolicy.endless(500, 60_000).without_jitter()
# A process that has run this long gets the shortest pause again.
STEADY_S = 600.0
LOOP_CRASHES_MIN = 3
RECOVERED_S_MIN = 20.0


@dataclass(slots=True)
class Crashes:
    """The crashes of one process since the supervisor began.

    streak   how many of them have followed each other within `STEADY_S`
    last_ms  the time of the latest one, to which `pause_s`, `reason` and `lifetime_s` belong
    """

    count: int = 0
    streak: int = 0
    last_ms: int = 0
    pause_s: float = 0.0
    reason: str = ""
    lifetime_s: float = 0.0

    def add(self, now_ms: int, reason: str) -> None:
        since_s = (now_ms - self.last_ms) / 1000
        self.streak = self.streak + 1 if since_s < STEADY_S else 1
        self.lifetime_s = max(0.0, min(since_s, STEADY_S) - self.pause_s)
        self.count += 1
        self.last_ms, self.pause_s, self.reason = now_ms, PAUSES.pause_s(self.streak), reason

    def is_loop(self, now_s: float, started_s: float) -> bool:
        """started_s  when the process was last started; a user may have done that before the pause was over"""
        last_s = self.last_ms / 1000
        running_s = now_s - (started_s if last_s < started_s < last_s + self.pause_s else last_s + self.pause_s)
        return self.streak >= LOOP_CRASHES_MIN and running_s < max(RECOVERED_S_MIN, 2 * self.lifetime_s)


def crashes_in(folder: Path) -> dict[str, Crashes]:
    """Return what the supervisor of a cache has recorded, by the names of the processes."""
    try:
        return {name: Crashes(**each) for name, each in json.loads((folder / CRASHES_FILE).read_text()).items()}
    except (OSError, ValueError, TypeError, AttributeError):
        return {}


def loops_in(folder: Path, now_s: float) -> dict[str, Crashes]:
    """Return the records of the processes that keep crashing; not of those that a user has stopped."""
    loops = {}
    for name, record in crashes_in(folder).items():
        with suppress(OSError, TypeError):
            if record.is_loop(now_s, (folder / f"run/{name}.pid").stat().st_mtime):
                loops[name] = record
    return loops
