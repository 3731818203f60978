"""The leading master is killed, stopped, replaced or paused under clients: others serve at once, nothing is lost.

One cluster and one load serve all tests here (tests/support/e2e/failover.py); each test adds its faults, and the last
ones look at what the clients saw. PYALLUXIO_LEADER_KILLS and its like make it long (`make soak-failover`), and
PYALLUXIO_IDLE=1 holds the times to their targets.
"""

from __future__ import annotations

import os
import random
import time
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from tests.support.e2e import failover
from tests.support.e2e.failover import Trial, quantile
from tests.support.scale import rounds

pytestmark = [pytest.mark.e2e, pytest.mark.alone, pytest.mark.asyncio(loop_scope="module")]

KILLS = rounds("PYALLUXIO_LEADER_KILLS", 2, full=10)
STOPS = rounds("PYALLUXIO_LEADER_STOPS", 1, full=3)
ELECTIONS = rounds("PYALLUXIO_LEADER_ELECTIONS", 1, full=3)
PAUSES = rounds("PYALLUXIO_LEADER_PAUSES", 1, full=2)
# Longer than it takes to elect another leader and to forget the old one's lease.
PAUSE_S = float(rounds("PYALLUXIO_LEADER_PAUSE_S", 4))
SEED = rounds("PYALLUXIO_FAILOVER_SEED", random.SystemRandom().getrandbits(31))
IS_IDLE = bool(os.environ.get("PYALLUXIO_IDLE"))
# Many times what is aimed at: machines that run tests are busy. The figures are printed, and judged on an idle one.
KILL_GAP_MAX_S, HANDOVER_GAP_MAX_S, PAUSE_GAP_MAX_S, OFFICIAL_CALL_MAX_S = (
    (2.0, 0.2, 4.0, 5.0) if IS_IDLE else (8.0, 3.0, 15.0, 20.0)
)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def trial(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Trial]:
    began_s = time.monotonic()
    print(f"PYALLUXIO_FAILOVER_SEED={SEED}")
    async with failover.trial(tmp_path_factory.mktemp("failover"), SEED) as running:
        print(f"set up in {time.monotonic() - began_s:.1f} s")
        yield running
        print(f"{time.monotonic() - began_s:.1f} s in all\n{running.table()}\n\n{running.facts()}")


async def test_killed_leader_is_replaced(trial: Trial) -> None:
    """The leader's process crashes: jobs see a pause of less than a second."""
    for _ in range(KILLS):
        await trial.kill()
    print(trial.row("kill -9"))
    gaps_s = [fault.gap_s for fault in trial.of_kind("kill -9")]
    assert quantile(gaps_s, 0.5) < KILL_GAP_MAX_S / 4
    assert max(gaps_s) < KILL_GAP_MAX_S


async def test_stopped_leader_hands_over_first(trial: Trial) -> None:
    """A rolling restart of the cluster must not be seen by those who use it."""
    for _ in range(STOPS):
        await trial.terminate()
    print(trial.row("SIGTERM"))
    assert max(fault.gap_s for fault in trial.of_kind("SIGTERM")) < HANDOVER_GAP_MAX_S


async def test_elected_leader_takes_over_at_once(trial: Trial) -> None:
    """An operator empties a host for maintenance, and has another master elected in the middle of the day."""
    for _ in range(ELECTIONS):
        await trial.elect()
    print(trial.row("elect"))
    assert max(fault.gap_s for fault in trial.of_kind("elect")) < HANDOVER_GAP_MAX_S


async def test_paused_leader_reports_nothing_stale(trial: Trial) -> None:
    """A virtual machine that was paused wakes up as a leader, and must not answer with what was true before."""
    for _ in range(PAUSES):
        await trial.pause(PAUSE_S)
    print(trial.row("SIGSTOP"))
    assert max(fault.gap_s for fault in trial.of_kind("SIGSTOP")) < PAUSE_GAP_MAX_S


async def any_fault(trial: Trial) -> None:
    """For a test that is run alone: what it looks at needs a cause."""
    if not trial.faults:
        await trial.kill()


async def test_no_cached_block_is_freed_or_forgotten(trial: Trial) -> None:
    """Files that only workers hold would be lost, and others be read from slow storage again, after each fail-over."""
    await any_fault(trial)
    await trial.progress()
    assert trial.cached_at_first
    assert trial.cached_blocks() == trial.cached_at_first
    assert not trial.not_cached
    for number in range(failover.CACHED_FILES):
        content = await trial.fs.read_bytes(failover.cached(number))
        assert content == bytes([number]) * failover.CACHED_BYTES


async def test_files_hold_what_was_acknowledged(trial: Trial) -> None:
    """Every acknowledged change of the Python client's writers is there, with the bytes that were written."""
    await any_fault(trial)
    await trial.end_load()
    for writer in trial.writers:
        assert writer.acknowledged > 0
        await writer.verify(trial.fs, everything=True)


async def test_histories_are_linearizable(trial: Trial) -> None:
    """Two leaders at a time, a stale read, a change that is lost or done twice: each leaves calls that fit nowhere."""
    await any_fault(trial)
    await trial.end_load()
    assert trial.check_histories() > failover.PROGRESS
    clients = {call.client.rstrip("0123456789") for call in trial.recorded.calls}
    assert {"python", "master"} <= clients


@pytest.mark.java
async def test_official_job_ends_well(trial: Trial) -> None:
    """A Spark job must end with exit 0 and every byte right, whatever happened to the masters meanwhile."""
    await any_fault(trial)
    await trial.end_load()
    assert trial.job is not None
    files, _, _, asked_twice = trial.job.done
    assert files > 0
    # It waits for a paused leader for as long as its own keepalive does, half a minute.
    noticed = [fault for fault in trial.faults if fault.kind != "SIGSTOP"]
    assert max((trial.longest_official_s(fault) for fault in noticed), default=0.0) < OFFICIAL_CALL_MAX_S
    # Java's own protocol cannot hide it, but only around a kill.
    assert asked_twice == len(trial.job.asked_twice) <= len(trial.of_kind("kill -9"))
