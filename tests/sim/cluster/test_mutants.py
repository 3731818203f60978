"""The simulation of the cluster finds bugs that are put in: all of them with ALL_MUTANTS=1, else a few quick ones."""

from __future__ import annotations

import os

import pytest

from tests.sim.cluster.mutants import MUTANTS, find
from tests.sim.shown_by import SHOWN_BY, first_seeds

# At least one for each kind of check. Many seeds show them, so they stay quick when their seeds are out of date.
QUICK = [name for name in MUTANTS if name in SHOWN_BY]


@pytest.mark.parametrize("name", MUTANTS if "ALL_MUTANTS" in os.environ else QUICK)
def test_a_bug_is_found(name: str) -> None:
    """A simulator that never fails could be one that never looks."""
    first = first_seeds(name)  # `shown_by.py` has run them without their bugs, as `make full` does again
    found = find(name, first, proven=() if "ALL_MUTANTS" in os.environ else first)
    assert found is not None, f"{name} is not found"
    print(found[1].splitlines()[0])


def test_every_bug_still_fits_the_product() -> None:
    """A function that is renamed should fail the gate, and not `make full` weeks later."""
    assert len(MUTANTS) >= 10
    changes = [change for bug in MUTANTS.values() for change in bug.changes()]
    assert [(owner, name) for owner, name, _ in changes if not hasattr(owner, name)] == []
