"""Five hosts share this machine's processors. On a slow one the jobs pause longer, so that times are the cluster's own.

At full speed they would fill two slow cores. Each call would then wait for its turn, again and again, and a chain of
them could pass a limit of Guarantees without any fault of the cluster.
"""

from __future__ import annotations

import contextlib
import math
import os
import statistics
from pathlib import Path

from tests.support.soak.errors import FULL_CORES, MASTER
from tests.support.soak.resources import processes_of
from tests.support.soak.team import LARGE_CORES, MASTERS, Team
from tests.support.waiting import pace

BUSY_SHARE_MAX = 0.85
# It falls slowly: an outage leaves the processors idle, and the calls that have waited come back all at once.
PAUSE_S_MAX, RISE_S, FALL_S = 2.0, 0.15, 0.05
MASTER_NICENESS = -10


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
        if LARGE_CORES:
            _favour_masters(team)
    team.note(f"the jobs have added {statistics.mean(pauses_s):.1f} s to their pauses, on average")


def _favour_masters(team: Team) -> None:
    """Keep the processes of a large host from taking the masters' processors, which it could not on real hosts.

    Linux shares the processors among sessions, and each server has its own. While jobs fill the cores, no server is
    favoured.
    """
    are_cores_full = any(event.name == FULL_CORES and event.over_s == math.inf for event in team.events)
    for host in MASTERS:
        for pid, role in processes_of(team.site.host(host)):
            if role == MASTER:
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                    Path(f"/proc/{pid}/autogroup").write_text(str(0 if are_cores_full else MASTER_NICENESS))


def _ticks() -> tuple[int, int]:
    """Return the busy and the whole time of this process's processors. Work at a low priority counts as idle."""
    names = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    rows = [row[1:9] for row in map(str.split, Path("/proc/stat").read_text().splitlines()) if row[0] in names]
    user, nice, system, idle, iowait, *others = (sum(map(int, column)) for column in zip(*rows, strict=True))
    busy = user + system + sum(others[:2])  # interrupts; the third is the time that a hypervisor has taken
    return busy, busy + nice + idle + iowait
