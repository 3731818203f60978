"""The soak's team goes through new names without a pause or a fault, several times as fast as its jobs."""

from __future__ import annotations

import asyncio
import json
import random
import time

import pytest

from tests.support.churn.place import together
from tests.support.soak import jobs, resources
from tests.support.soak.errors import ENDPOINT, MASTER, MOUNT, WORKER
from tests.support.soak.on_hosts import census
from tests.support.soak.team import COLLEAGUE, OWNER, team_before
from tests.support.waiting import pace

pytestmark = [pytest.mark.full, pytest.mark.hosts, pytest.mark.seaweedfs, pytest.mark.alone]

DURATION_S = 480
SOUND, LEAKING = ("h1", "h2", COLLEAGUE), ("h3", OWNER)
# In the whole run: 3 MB of small objects, 12 MB of other memory, and 20 descriptors.
LEAK = (50_000 // DURATION_S, 12_000_000 // DURATION_S, 20 / DURATION_S)


def test_each_kind_of_process_levels_off_and_a_planted_leak_is_found(seaweedfs, tmp_path):
    """What a server keeps for each name, call or client would fill its host within days."""
    seaweedfs.client.create_bucket(Bucket="lake")
    lives = resources.Lives(resources.Life)

    async def end():
        await pace(DURATION_S)
        team.is_over = True

    with team_before(seaweedfs, tmp_path) as team:
        for host in LEAKING:
            team.site.run(host, f"echo '{json.dumps(LEAK)}' > /tmp/new && mv /tmp/new {census.LEAK}")
        team.ends_s = time.monotonic() + DURATION_S
        asyncio.run(together(end(), resources.watch(team, lives, SOUND + LEAKING), jobs.haste(team, random.Random())))
    print(dict(team.steps))
    resources.report(lives)
    assert not team.findings, "\n".join(team.findings[:10])
    found = {process: list(resources.excesses(life)) for process, life in lives.items() if life.is_long}
    assert not {process: phrases for process, phrases in found.items() if phrases and process[0] in SOUND}
    for hosts in (SOUND, LEAKING):
        assert {role for host, role, _ in found if host in hosts} >= {MASTER, WORKER, ENDPOINT, MOUNT}
    for process in (process for process in found if process[0] in LEAKING):
        assert {phrase.split()[0] for phrase in found[process]} >= {"kept_mb", "native_mb", "descriptors"}, process
