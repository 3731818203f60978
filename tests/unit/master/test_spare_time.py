"""Walks and listings of a tree with millions of files took the whole leader, and each call a second."""

from __future__ import annotations

import pytest

from pyalluxio.master.spare_time import PAUSE_MAX_S, SAVED_S, SpareTime
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import Disk
from tests.support.master.served_calls import Served


@pytest.mark.parametrize("steps_s", [[0.01], [0.01, 0.08], [0.02] * 20])
@pytest.mark.parametrize(("has_calls", "share"), [(True, 0.5), (False, 1)])
def test_all_work_together_leaves_half_to_calls(steps_s: list[float], has_calls: bool, share: float) -> None:
    now_s = worked_s = 0.0
    spare, due_s = SpareTime(lambda: now_s, lambda: has_calls), [0.0] * len(steps_s)
    while now_s < 200:
        number = due_s.index(min(due_s))
        began_s = max(now_s, due_s[number])
        now_s, worked_s = began_s + steps_s[number], worked_s + steps_s[number]
        due_s[number] = now_s + spare.spend(began_s)
    assert worked_s / now_s == pytest.approx(share, abs=0.01)


async def test_work_pauses_only_after_a_call() -> None:
    async with Disk().master() as cluster:

        def pause_s(work_ms: int) -> float:
            began_s = cluster.clock.monotonic_s()
            cluster.clock.ms += work_ms
            return cluster.master.file_system.spare_time.spend(began_s)

        for work_ms, expected_s in ((100, 0), (2000, 2 - SAVED_S), (60_000, PAUSE_MAX_S)):
            assert pause_s(10_000) == 0
            await Served(cluster).ask("GetStatus", messages.GetStatusPRequest(path="/"))
            assert pause_s(work_ms) == pytest.approx(expected_s, abs=0.001)
