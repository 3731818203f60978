"""How much of a test runs: enough to notice a fault with every change, or all of it, by `make full`."""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import Any

import pytest

FULL_VARIABLE = "PYALLUXIO_FULL"
IS_FULL = bool(os.environ.get(FULL_VARIABLE))


def rounds(variable: str, usual: int, full: int | None = None) -> int:
    """Return how often a test repeats itself: the environment's number, else the usual one or that of `make full`."""
    return int(os.environ.get(variable) or (full if IS_FULL and full is not None else usual))


def sample(cases: Iterable[Any], *in_gate: Any) -> list[Any]:
    """Return the parameters of a test or fixture, with the marker `full` on all but those that are named again.

    A tuple holds the values of several parameters.
    """
    cases = list(cases)
    assert in_gate and all(case in cases for case in in_gate), f"{in_gate} is not a sample of {cases}"
    return [case if case in in_gate else _full(case) for case in cases]


def _full(case: Any) -> Any:
    return pytest.param(*(case if isinstance(case, tuple) else [case]), marks=pytest.mark.full)
