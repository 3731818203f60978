"""Whole masters under random trouble: safety at every step, liveness after healing.

SEED=8172 pytest tests/sim            one seed again
SEEDS=5000 pytest tests/sim           that many, all fresh
"""

from __future__ import annotations

import os
import random
import subprocess
import sys
from collections import Counter
from pathlib import Path
from unittest.mock import Mock

import pytest

from pyalluxio.ids import Index, Term
from pyalluxio.raft.messages import Configuration, Entry, EntryKind
from tests.sim.checker import CHECKS, HEALED, SHARED_TRANSACTION, Violation
from tests.sim.disk import SimDisk
from tests.sim.plots import PLOTS
from tests.sim.simulation import BATCHES_FROM, Simulation
from tests.support.scale import IS_FULL

# The gate has no fresh seeds, so that a commit always has the same result.
FIXED, FRESH = (200, 300) if IS_FULL else (30, 0)
# From this many on each kind of trouble has to show up; in a short run nine of ten do.
MANY = 200
FAILURES_SHOWN = 3
# What the members have to live with, and what is asked of them meanwhile; each in one run of 40 at least.
TROUBLES = (
    "message lost",
    "message delayed",
    "message reordered",
    "message duplicated",
    "message lost with its connection",
    "message lost to a partition",
    "message lost to a one-way partition",
    "killed",
    "power cut",
    "crashed before a write",
    "crashed in the middle of a write",
    "crashed behind a write",
    "crashed after a vote",
    "unsynced tail lost",
    "unsynced tail torn",
    "write torn",
    "wiped",
    "damaged",
    "write to a slow disk",
    "write to a full disk",
    "commit to a full store",
    "clock jumped",
    "uneven clock",
    "paused",
    "change done",
    "transfer done",
    "snapshot installed",
    "repeated call",
    "read by lease",
    "read by heartbeats",
    *(f"plot: {plot.__name__}" for plot in PLOTS),
)


def seeds() -> list[int]:
    """Return the seeds to run: the requested ones, or the fixed ones and the new ones."""
    if "SEED" in os.environ:
        return [int(os.environ["SEED"])]
    fresh = random.Random()
    if "SEEDS" in os.environ:
        return [fresh.getrandbits(40) for _ in range(int(os.environ["SEEDS"]))]
    return [*range(1, FIXED + 1), *(fresh.getrandbits(40) for _ in range(FRESH))]


def test_safety_always_and_liveness_after_healing() -> None:
    """A broken rule shows only in rare orders of events: a change that was acknowledged is gone, a read is stale."""
    reports = []
    seen: Counter[str] = Counter()
    runs: Counter[str] = Counter()
    entries = 0
    chosen = seeds()
    for seed in chosen:
        sim = Simulation(seed)
        try:
            sim.run()
        except Violation as violation:
            reports.append(str(violation))
            if len(reports) >= FAILURES_SHOWN:
                break
        entries += len(sim.checker.agreed)
        seen.update(sim.checker.seen)
        runs.update(sim.checker.seen.keys())
    print(f"{len(chosen)} seeds, {entries} entries")
    for what, count in sorted(seen.items()):
        print(f"{count:8} in {runs[what]:4} runs: {what}")
    if reports:
        pytest.fail("\n\n".join(reports))
    if len(chosen) >= FIXED + FRESH:
        # Trouble in which nothing works, or in which nothing happens, would prove nothing; nor would idle checks.
        assert entries > 50 * len(chosen)
        rare = [what for what in TROUBLES if runs[what] < max(1, len(chosen) // 40)]
        assert len(rare) <= (0 if len(chosen) >= MANY else len(TROUBLES) // 10), rare
        for what in CHECKS:
            assert runs[what] >= len(chosen) // 2, f"{what}: in {runs[what]} of {len(chosen)} runs"
        assert runs[HEALED] == len(chosen)


def test_entries_share_transactions() -> None:
    """Half of the fresh seeds apply entries in batches, too; these show that such runs test something."""
    seen: Counter[str] = Counter()
    for seed in range(BATCHES_FROM, BATCHES_FROM + 10, 2):
        sim = Simulation(seed)
        sim.run()
        seen.update(sim.checker.seen)
    assert seen[SHARED_TRANSACTION]


def test_a_change_that_is_first_applied_with_older_ones_may_be_read() -> None:
    """A full store and a power cut delay a rename here; the checker took a true answer for a violation."""
    sim = Simulation(702433249707)
    sim.run()
    assert sim.checker.seen[HEALED]


def test_an_entry_that_survived_a_power_cut_survives_the_next() -> None:
    """Its member acknowledges it without writing it again."""
    entries = [Entry(Term(1), Index(index), EntryKind.DATA, b"x") for index in range(5)]
    survivor_count = 0
    for seed in range(20):
        disk = SimDisk(Configuration(()), random.Random(seed), Mock())
        disk.append(entries)
        disk.crash(Mock(), is_power_cut=True)
        last_index = disk.log.last_index
        survivor_count += last_index + 1
        disk.crash(Mock(), is_power_cut=True)
        assert disk.log.last_index == last_index
    assert survivor_count


def test_the_same_seed_gives_the_same_run() -> None:
    """A failure that cannot be repeated cannot be understood: not even another process may make a difference."""
    code = "from tests.sim.simulation import Simulation as S; s = S(17); s.run(); print(s.event_hash, len(s.events))"
    runs = {
        subprocess.run(
            [sys.executable, "-c", code],
            env={**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))},
            cwd=Path.cwd(),
            check=True,
            capture_output=True,
            text=True,
        ).stdout
        for hash_seed in ("1", "2")
    }
    assert len(runs) == 1, runs
