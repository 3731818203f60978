"""Bounds the work that one call or job does between two turns of the event loop.

A master has one loop. While a walk keeps it, no other call is answered, and after some seconds the master gives up its
leadership. So every loop over the paths of a tree charges each path to a `StepBudget`, and ends its step when that is
spent: an operation yields or returns a cursor, and a coroutine uses `master/loop_budget.py`.

Rule 1: every path that is looked at counts, also one that needs no work, or is left out of the result.
Rule 2: a deep path counts as several. Looking it up, checking its permissions and finding its mount each take a step
        for every component, and a path may have a thousand of them.
Rule 3: a new budget is never spent, so every step makes progress.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TypeVar

T = TypeVar("T")

# Walking so many components takes about as long as the other work on a path.
COMPONENTS_PER_PATH = 16


class StepBudget:
    """What is left of a step that may handle `paths_max` paths of a usual depth."""

    __slots__ = ("_paths_max", "left")

    def __init__(self, paths_max: int) -> None:
        self._paths_max = self.left = paths_max

    @property
    def is_spent(self) -> bool:
        return self.left <= 0

    def charge(self, path: str, count: int = 1) -> None:
        """Count a path, or several of its depth."""
        self.left -= count * (1 + path.count("/") // COMPONENTS_PER_PATH)

    def must_yield_before(self, path: str) -> bool:
        """Count a path; return whether it belongs to the next step, whose budget this then is."""
        was_spent = self.left <= 0
        if was_spent:
            self.left = self._paths_max
        self.charge(path)
        return was_spent

    def take(self, entries: Iterable[tuple[str, T]]) -> Iterator[tuple[str, T]]:
        """Yield paths with their values until the budget is spent, without reading a further one."""
        for entry in entries:
            self.charge(entry[0])
            yield entry
            if self.left <= 0:
                return
