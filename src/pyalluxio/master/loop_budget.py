"""Lets other calls run while a coroutine goes through many paths; the rules are in `ops/step_budget.py`.

An `await` in the loop is not enough: one whose answer is known already, or that fails at once, keeps the event loop.
"""

from __future__ import annotations

import asyncio

from pyalluxio.master.ops.step_budget import StepBudget

# Some milliseconds, with a lookup for each path.
PATHS_MAX = 250


class LoopBudget(StepBudget):
    """The budget of a coroutine."""

    __slots__ = ()

    def __init__(self, paths_max: int = PATHS_MAX) -> None:
        super().__init__(paths_max)

    async def spend(self, path: str) -> None:
        """Count a path before the work on it, and wait for the loop's next turn if needed. No view may be open."""
        if self.must_yield_before(path):
            await asyncio.sleep(0)
