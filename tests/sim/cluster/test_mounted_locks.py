"""The locks of simulated mounts: fixed seeds, or SEEDS fresh ones, and bugs that are planted in their table."""

from __future__ import annotations

import os
import random
from collections import Counter
from typing import Any, NamedTuple

import pytest

from pyalluxio.client.masters.locks import LockKey
from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.fuse.ops import locks
from pyalluxio.fuse.ops.lock_table import Claim, LockTable
from pyalluxio.fuse.ops.locks import Locks
from pyalluxio.fuse.recovery import continuation
from tests.sim.checker import Violation
from tests.sim.cluster import system
from tests.sim.cluster.mounted_locks import COUNTER, EXPIRED, GUARD, LockedMounts
from tests.sim.cluster.mounts import KILLED

FIRST_SEED, LAST_SEED = 24, 100
OVERLAP, LEAK, LOSS = "two owners hold", "lock without an owner", "lost the increments"
_set = Locks.set


class Bug(NamedTuple):
    """`locked_name` is that of a run with a counter; without one the programs make random calls."""

    change: system.Change
    violation: str
    locked_name: str = ""
    fault: str = "kill_some_client"
    first_seed: int = FIRST_SEED  # of the search; an even one


async def _nothing(*_: object) -> None:
    pass


async def _set_despite_signals(*arguments: Any, waits: bool) -> None:
    await shield(quiet_task(_set(*arguments, waits=waits)))


def _of_any_owner(table: LockTable, node: Any, owner: int, is_flock: bool) -> Claim | None:
    return next((each for each in table if (each.node, each.is_flock) == (node, is_flock)), None)


BUGS = {
    "a mount is one owner": Bug((LockTable, "find", _of_any_owner), OVERLAP),
    "a new process forgets the locks": Bug((Locks, "restore", lambda *_: None), OVERLAP),
    "flock excludes fcntl": Bug((locks, "_key", lambda claim, path: LockKey(path, claim.name)), LEAK, first_seed=26),
    "a lock outlives its descriptor": Bug((Locks, "_end", _nothing), LEAK, first_seed=32),
    "an interrupted wait goes on": Bug((Locks, "set", _set_despite_signals), f"{LEAK}|{OVERLAP}"),
    "an unlock stores nothing": Bug((Locks, "_store_before", _nothing), LOSS, COUNTER),
    "an unlock hides a crash": Bug((continuation, "is_unlock", lambda _: False), LOSS, COUNTER),
    "a lost lock guards no other file": Bug((Locks, "_guard_of", lambda *_: 0), LOSS, GUARD, "pause_mount"),
    "an unlock wakes no waiter": Bug((Locks, "_wake", lambda _: None), "has no end", COUNTER, "pause_mount"),
}
QUICK = ("a mount is one owner", "a lock outlives its descriptor", "an unlock stores nothing")


def test_locks_exclude_and_no_increment_is_lost() -> None:
    fresh_count, seen = int(os.environ.get("SEEDS", "0")), Counter[str]()
    for seed in random.sample(range(1 << 30), fresh_count) or (20, 21, 22, 25, 359553661):
        print(f"seed {seed}")
        cluster = LockedMounts(seed)
        cluster.run()
        seen += cluster.checker.seen
    assert [
        what for what in (KILLED, EXPIRED, "done: increment", "lock: EAGAIN", "lock: EINTR") if not seen[what]
    ] == []


@pytest.mark.parametrize("name", [pytest.param(name, marks=() if name in QUICK else pytest.mark.full) for name in BUGS])
def test_a_bug_is_found(name: str) -> None:
    """A simulator that never fails could be one that never looks."""
    bug = BUGS[name]

    def run_seeds() -> None:
        for seed in range(bug.first_seed + (not bug.locked_name), LAST_SEED, 2):
            print(f"seed {seed}")
            cluster = LockedMounts(seed)
            cluster.faults.kinds, cluster.locked_name = [bug.fault], bug.locked_name
            cluster.run()

    with system.changed(bug.change), pytest.raises(Violation, match=bug.violation):
        run_seeds()
