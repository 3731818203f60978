"""Opens of objects that have just arrived in the bucket: fixed seeds, or SEEDS fresh ones, and planted bugs."""

from __future__ import annotations

import os
import random
from collections import Counter

import pytest

from pyalluxio.master.namespace.storage.storage_health import StorageHealth
from pyalluxio.worker.objects.pages import Pages
from tests.sim.checker import Violation
from tests.sim.cluster import system
from tests.sim.cluster.arrivals import FOUND, ArrivingCluster
from tests.support.scale import IS_FULL

SEEDS = range(1, 41 if IS_FULL else 3)


async def _at_once(health):
    return health.is_down


BUGS = {
    "a hiccup is an outage": (StorageHealth, "stays_down", _at_once),
    "a worker trusts its page": (Pages, "must_probe", lambda *_: False),
}


def test_an_open_finds_what_another_program_has_just_put():
    """A catalog or a queue names such objects, and its jobs fail if one looks missing."""
    seen = Counter()
    for seed in random.sample(range(1 << 30), int(os.environ.get("SEEDS", "0"))) or SEEDS:
        print(f"seed {seed}")
        (cluster := ArrivingCluster(seed)).run()
        seen += cluster.checker.seen
    assert seen[FOUND] >= 20


@pytest.mark.full
@pytest.mark.parametrize("bug", BUGS)
def test_a_planted_bug_is_found(bug):
    with system.changed(BUGS[bug]), pytest.raises(Violation, match="has read None of the new"):
        for seed in range(1, 41):
            ArrivingCluster(seed).run()
