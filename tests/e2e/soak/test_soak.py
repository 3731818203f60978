"""Two users run their jobs on five hosts in front of SeaweedFS, while one part after another fails.

    PYALLUXIO_SOAK_MINUTES=60 bin/test -s tests/e2e/soak/test_soak.py     for an hour, as `make full` does
    SEED=7 PYALLUXIO_SOAK_FAULTS=kill,pause bin/test -s ...               a certain schedule, of these faults only
    PYALLUXIO_SOAK_CORES=16 bin/test -s ...                               one user's host is set up as on so many cores

It prints each event, error and slow step as it happens, and keeps the hosts' logs. Without a variable it runs two
minutes, which are enough for `faults.MOST_IMPORTANT`.
"""

from __future__ import annotations

import asyncio
import os
import random
import time
from collections import Counter

import pytest

from tests.support.churn.place import together
from tests.support.scale import rounds
from tests.support.soak import faults, headroom, jobs, resources
from tests.support.soak.errors import ENDPOINT, MASTER, MOUNT, WORKER
from tests.support.soak.rest import check_at_rest
from tests.support.soak.team import TABLES, team_before

MINUTES = rounds("PYALLUXIO_SOAK_MINUTES", 2, 60)
STEPS = {
    "read",
    "reread",
    "names",
    "query",
    "write",
    "rename",
    "delete",
    "close_log",
    "stored line",
    "count",
    "delta",
    "churn",
}

pytestmark = [
    pytest.mark.hosts,
    pytest.mark.seaweedfs,
    pytest.mark.alone,
    pytest.mark.timeout(60 * MINUTES + 900),
    pytest.mark.skipif(
        not TABLES.exists() and not os.environ.get("CI"), reason="needs `sh tests/peer/fetch_tables.sh .peer/tables`"
    ),
]


def test_jobs_get_what_guarantees_promises_while_parts_fail(seaweedfs, tmp_path):
    """Each feature has its own tests, but most faults lie between two of them."""
    seed = int(os.environ.get("SEED") or random.SystemRandom().getrandbits(32))
    only = os.environ.get("PYALLUXIO_SOAK_FAULTS", "").replace(",", " ").split()
    print(f"SEED={seed}; logs in {tmp_path}")
    contents, lives = jobs.fill(seaweedfs, random.Random(seed)), resources.Lives(resources.Life)

    async def soak():
        team.contents, team.ends_s = contents, time.monotonic() + 60 * MINUTES
        await together(
            faults.run(team, random.Random(seed), only),
            headroom.keep(team),
            resources.watch(team, lives, faults.LASTING if MINUTES >= 10 else ()),
            *(job(team, random.Random(f"{seed} {job.__name__}")) for job in jobs.JOBS),
        )
        report(team)
        await check_at_rest(team)

    with team_before(seaweedfs, tmp_path) as team:
        asyncio.run(soak())
    resources.save(lives, tmp_path / "lives.json")
    resources.report(lives)
    team.findings += [f"{process}: {phrase}" for process, life in lives.items() for phrase in resources.excesses(life)]
    assert not team.findings, "\n".join(team.findings[:10])
    assert team.steps.keys() >= STEPS
    assert MINUTES < 60 or len(team.events) >= len(faults.FAULTS), "not every fault has had its turn"
    assert MINUTES < 60 or team.steps["line in time"], "every line of a log had an excuse for being late"
    long_lived = {role for (_, role, _), life in lives.items() if len(life.censuses) >= resources.CENSUSES * 2 / 3}
    assert MINUTES < 60 or long_lived >= {MASTER, WORKER, ENDPOINT, MOUNT}, "too short a life hides a leak"
    assert {role for _, role, _ in lives} == dict(resources.ROLES.values()).keys()


def report(team):
    print(dict(team.steps), "\n| event | times | longest read | longest write | errors |")
    for name, count in sorted(Counter(event.name for event in team.events).items()):
        read_s, write_s = team.longest_s[name, "read"], team.longest_s[name, "write"]
        print(f"| {name} | {count} | {read_s:.1f} s | {write_s:.1f} s | {team.errors[name]} |")
