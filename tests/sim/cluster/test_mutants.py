"""The simulation of the cluster finds bugs that are put in: all of them with ALL_MUTANTS=1, else a few quick ones."""

from __future__ import annotations

import os

import pytest

from tests.sim.cluster.mutants import MUTANTS, find

# One for each kind of check. Most seeds show them, so they stay quick when a change of the product changes every run.
QUICK = ("checked_and_then_replaced", "pinned_blocks_evicted", "older_version_deleted_early", "block_file_left_open")


@pytest.mark.parametrize("name", MUTANTS if "ALL_MUTANTS" in os.environ else QUICK)
def test_a_bug_is_found(name: str) -> None:
    """A simulator that never fails could be one that never looks."""
    report = find(name)
    assert report is not None, f"{name} is not found"
    print(report.splitlines()[0])


def test_every_bug_still_fits_the_product() -> None:
    """A function that is renamed should fail the gate, and not `make full` weeks later."""
    assert len(MUTANTS) >= 10
    changes = [change for bug in MUTANTS.values() for change in bug.changes()]
    assert [(owner, name) for owner, name, _ in changes if not hasattr(owner, name)] == []
