"""Five hosts share this machine's processors. On a slow one the jobs pause longer, so that times are the cluster's own.

At full speed they would fill two slow cores. Each call would then wait for its turn, again and again, and a chain of
them could pass a limit of Guarantees without any fault of the cluster.
"""

from __future__ import annotations

import os
import statistics
from pathlib import Path

from tests.support.soak.team import Team
from tests.support.waiting import pace

BUSY_SHARE_MAX = 0.85
# It falls slowly: an outage leaves the processors idle, and the calls that have waited come back all at once.
PAUSE_S_MAX, RISE_S, FALL_S = 2.0, 0.15, 0.05


async def keep(team: Team) -> None:
    """Adjust the pause that each job adds to its own, until the run is over."""
    before, pauses_s = _ticks(), []
    while not team.is_over:
        await pace(1.0)
        ticks = _ticks()
        busy, total = ticks[0] - before[0], ticks[1] - before[1]
        change_s = RISE_S if busy > BUSY_SHARE_MAX * total else -FALL_S
        before, team.added_pause_s = ticks, min(max(0.0, team.added_pause_s + change_s), PAUSE_S_MAX)
        pauses_s.append(team.added_pause_s)
    team.note(f"the jobs have added {statistics.mean(pauses_s):.1f} s to their pauses, on average")


def _ticks() -> tuple[int, int]:
    """Return the busy and the whole time of this process's processors. Work at a low priority counts as idle."""
    names = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    rows = [row[1:9] for row in map(str.split, Path("/proc/stat").read_text().splitlines()) if row[0] in names]
    user, nice, system, idle, iowait, *others = (sum(map(int, column)) for column in zip(*rows, strict=True))
    busy = user + system + sum(others[:2])  # interrupts; the third is the time that a hypervisor has taken
    return busy, busy + nice + idle + iowait
