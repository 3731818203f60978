"""A rate limit: a budget of bytes or requests that grows with time, and that one piece of work may overdraw. Pure."""

from __future__ import annotations

# Unused budget is kept for this long, so that work that had to wait does not take a large part at once afterwards.
SAVED_MS = 1_000


class TokenBucket:
    """The budget of one job, of all jobs, or of one storage; without a limit it never waits."""

    def __init__(self, per_s: int | None, now_ms: int, saved_ms: int = SAVED_MS) -> None:
        self.per_s = per_s
        self._saved_ms = saved_ms
        self._balance = 0.0
        self._at_ms = now_ms

    def change(self, per_s: int | None, now_ms: int) -> None:
        """Apply another limit from now on; debts remain, and are paid at the new rate."""
        self.wait_ms(now_ms)
        self.per_s = per_s
        if per_s is None:
            self._balance = 0.0

    def wait_ms(self, now_ms: int) -> int:
        """Return how long the next piece has to wait; 0 if it may begin now."""
        if self.per_s is None:
            return 0
        earned = max(0, now_ms - self._at_ms) * self.per_s / 1000
        self._balance = min(self._balance + earned, self.per_s * self._saved_ms / 1000)
        self._at_ms = now_ms
        if self._balance >= 0:
            return 0
        return max(1, round(-self._balance * 1000 / self.per_s))

    def spend(self, amount: int) -> None:
        """Take the bytes or requests of a piece from the budget."""
        if self.per_s is not None:
            self._balance -= amount
