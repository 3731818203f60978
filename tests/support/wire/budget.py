"""The memory that a server's calls hold."""

from __future__ import annotations

from pyalluxio.wire.budget import Budget


def held(budget: Budget) -> tuple[int, int, int, int]:
    return budget.small_bytes, budget.large_bytes, budget.reply_bytes, len(budget.accounts)
