"""How fast a job may read: a budget of bytes that grows with time, and that one block may overdraw."""

from __future__ import annotations

# Unused budget is kept for this long, so that a job that had to wait does not read a large part at once afterwards.
SAVED_MS = 1_000


class Bandwidth:
    """The budget of one job, or of all; without a limit it never waits."""

    def __init__(self, bytes_per_s: int | None, now_ms: int) -> None:
        self.bytes_per_s = bytes_per_s
        self._balance_bytes = 0.0
        self._at_ms = now_ms

    def change(self, bytes_per_s: int | None, now_ms: int) -> None:
        """Apply another limit from now on; debts remain, and are paid at the new rate."""
        self.wait_ms(now_ms)
        self.bytes_per_s = bytes_per_s
        if bytes_per_s is None:
            self._balance_bytes = 0.0

    def wait_ms(self, now_ms: int) -> int:
        """Return how long the next block has to wait; 0 if it may be read now."""
        if self.bytes_per_s is None:
            return 0
        earned = max(0, now_ms - self._at_ms) * self.bytes_per_s / 1000
        self._balance_bytes = min(self._balance_bytes + earned, self.bytes_per_s * SAVED_MS / 1000)
        self._at_ms = now_ms
        if self._balance_bytes >= 0:
            return 0
        return max(1, round(-self._balance_bytes * 1000 / self.bytes_per_s))

    def spend(self, count_bytes: int) -> None:
        """Take the bytes of a block from the budget."""
        if self.bytes_per_s is not None:
            self._balance_bytes -= count_bytes
