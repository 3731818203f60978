"""Real workers among a thousand imitated ones, whose master sets the pace of heartbeats."""

from __future__ import annotations

import statistics
import time
from itertools import pairwise
from pathlib import Path

import pytest

from tests.support.e2e import cluster
from tests.support.e2e.cluster import ServerProcess, worker_info
from tests.support.ports import free_port
from tests.support.waiting import wait_until

from bench.imitation import Plan, imitate
from bench.site import Site

pytestmark = [pytest.mark.e2e, pytest.mark.full, pytest.mark.timeout(600)]

WORKERS, PAUSES = 1000, 5


def pause_s(worker: ServerProcess) -> float:
    """Return the median of the next pauses between a worker's heartbeats."""
    beats_s: list[float] = []
    last_age_ms = 0

    def has_enough() -> bool:
        nonlocal last_age_ms
        age_ms = worker_info(worker)["masters"][0]["lastContactMs"]
        if age_ms < last_age_ms:
            beats_s.append(time.monotonic() - age_ms / 1000)
        last_age_ms = age_ms
        return len(beats_s) > PAUSES

    wait_until(has_enough, 120, "the heartbeats", 0.1)
    return statistics.median(later - earlier for earlier, later in pairwise(beats_s))


def test_a_worker_follows_the_pace_unless_its_interval_is_set(tmp_path: Path) -> None:
    """A heartbeat each second from a thousand workers would take most of the leader's time."""
    with cluster.running(tmp_path, workers=0) as running, Site(1, {}) as site:
        paced = running.add_worker()  # `running` would shorten the safe mode for it, which limits the pace
        fixed = running.add_worker({"alluxio.worker.block.heartbeat.interval": "1s"})
        before_s = pause_s(paced)
        plan = Plan([int(running.client["alluxio.master.rpc.port"])], free_port(), [{}] * WORKERS, 0, WORKERS)
        site.child(imitate, plan).receive()  # they have registered
        pauses_s = before_s, pause_s(paced), pause_s(fixed)
        assert pauses_s == pytest.approx((1, 5, 1), abs=0.9)
