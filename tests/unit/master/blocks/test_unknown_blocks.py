"""What protects cached data after a fail-over: unknown blocks, safe mode, leases."""

from __future__ import annotations

import pytest

from pyalluxio.errors import SafeMode
from pyalluxio.ids import WorkerId
from pyalluxio.master.blocks.block_master import RegisterLeases, SafeModeTimer
from pyalluxio.master.blocks.unknown_blocks import PASSED_MAX, PATIENCE_MS, UnknownBlocks


def test_an_unknown_block_waits_its_time() -> None:
    """Freed on first sight, a block whose commit is still on its way to this master would be destroyed."""
    unknown = UnknownBlocks()
    unknown.watch([1, 2], 0)
    unknown.watch([1, 3], 1000)
    assert unknown.take_due(PATIENCE_MS - 1, 10) == []
    assert unknown.take_due(PATIENCE_MS, 1) == [1]
    assert unknown.take_due(PATIENCE_MS, 10) == [2]
    assert unknown.forget(3)
    assert not unknown.forget(3)
    assert unknown.take_due(10 * PATIENCE_MS, 10) == []


def test_time_counts_from_the_begin_of_the_leadership_and_not_with_a_jump_of_the_clock() -> None:
    """Else all blocks that a new leader does not know yet would be freed at once."""
    unknown = UnknownBlocks()
    unknown.watch([1], 0)
    unknown.clock_jumped(5_000_000)
    assert unknown.take_due(5_000_000 + PATIENCE_MS - 1, 10) == []
    unknown.watch_anew(5_000_000 + PATIENCE_MS)
    assert unknown.take_due(5_000_000 + 2 * PATIENCE_MS - 1, 10) == []
    assert unknown.take_due(5_000_000 + 2 * PATIENCE_MS, 10) == [1]


def test_a_block_that_is_watched_again_begins_anew() -> None:
    """By the time of its first look it would be freed while its new commit is on its way."""
    unknown = UnknownBlocks()
    unknown.watch([1, 2], 0)
    assert unknown.forget(1)
    unknown.watch([1], 1000)
    assert unknown.take_due(PATIENCE_MS, 10) == [2]
    assert unknown.take_due(PATIENCE_MS + 999, 10) == []
    assert unknown.take_due(PATIENCE_MS + 1000, 10) == [1]
    assert len(unknown) == 0


def test_forgotten_blocks_are_passed_over_a_part_at_a_time() -> None:
    """A million blocks became known at once: the next look at them must not stop the master, nor the ones behind."""
    unknown = UnknownBlocks()
    count = 3 * PASSED_MAX
    unknown.watch(range(count + 1), 0)
    for block_id in range(count):
        unknown.forget(block_id)
    looks = 1
    while not (due := unknown.take_due(PATIENCE_MS, 1)):
        looks += 1
    assert (due, looks) == ([count], 3)


def test_safe_mode_lasts_from_the_gain_of_leadership() -> None:
    """Without it, clients of a new leader see no worker, and give up instead of trying again."""
    safe_mode = SafeModeTimer(5000)
    with pytest.raises(SafeMode):
        safe_mode.check(0)
    safe_mode.leading(1000, workers_known=False)
    with pytest.raises(SafeMode):
        safe_mode.check(5999)
    safe_mode.check(6000)
    safe_mode.not_leading()
    assert not safe_mode.is_over(9_000_000)


def test_a_leader_that_knows_its_workers_skips_safe_mode() -> None:
    """Five seconds of refused calls at each fail-over are the original's, and would be for nothing."""
    safe_mode = SafeModeTimer(5000)
    safe_mode.leading(1000, workers_known=True)
    safe_mode.check(1000)


def test_leases_are_counted_and_end() -> None:
    """All workers of a large cluster registering at once is what the lease is there to prevent."""
    leases = RegisterLeases(count_max=2, ttl_ms=60_000)
    assert leases.request(WorkerId(1), 0) == 60_000
    assert leases.request(WorkerId(2), 5) == 60_005
    assert leases.request(WorkerId(3), 10) is None
    assert leases.request(WorkerId(1), 20) == 60_000, "asking again does not prolong it"
    leases.release(WorkerId(1))
    assert leases.request(WorkerId(3), 30) == 60_030
    assert leases.holds(WorkerId(2), 60_004)
    assert not leases.holds(WorkerId(2), 60_005)
    assert leases.request(WorkerId(4), 60_010) == 120_010, "an expired lease is free again"
