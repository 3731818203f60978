"""Lets other calls run while a coroutine goes through many paths; the rules are in `ops/step_budget.py`.

An `await` in the loop is not enough: one whose answer is known already, or that fails at once, keeps the event loop.
"""

from __future__ import annotations

import asyncio

from pyalluxio.master.ops.step_budget import StepBudget

# Some milliseconds, with a lookup for each path.
PATHS_MAX = 250


class LoopBudget(StepBudget):
    """The budget of a coroutine, or of several that work side by side for one call."""

    __slots__ = ("_is_renewal_due",)

    def __init__(self, paths_max: int = PATHS_MAX) -> None:
        super().__init__(paths_max)
        self._is_renewal_due = False

    async def spend(self, path: str) -> None:
        """Count a path before the work on it, and wait for the loop's next turn if needed. No view may be open."""
        while self.left <= 0:
            if not self._is_renewal_due:
                self._is_renewal_due = True
                asyncio.get_running_loop().call_soon(self._renew)
            await asyncio.sleep(0)
        self.charge(path)

    def _renew(self) -> None:
        self.left, self._is_renewal_due = self._paths_max, False
