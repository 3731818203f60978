"""The simulator finds bugs that are put in: all of them with every change.

Each is looked for first where it showed last (`shown_by.py`). With ALL_MUTANTS=1 (`make sim-mutants`) from the
first seed on, which tells how soon chance would have found it.
"""

from __future__ import annotations

import os

import pytest

from tests.sim.cluster import mutants as of_cluster
from tests.sim.mutants import MUTANTS, find
from tests.sim.shown_by import SHOWN_BY, first_seeds


@pytest.mark.parametrize("name", MUTANTS)
def test_a_bug_is_found(name: str) -> None:
    """A simulator that never fails could be one that never looks."""
    first = () if "ALL_MUTANTS" in os.environ else first_seeds(name)
    assert find(name, first) is not None, f"{name} is not found"


def test_there_are_enough_bugs() -> None:
    assert len(MUTANTS) >= 20
    assert set(SHOWN_BY) <= {*MUTANTS, *of_cluster.MUTANTS}
