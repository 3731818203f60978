"""The budget for bytes that were requested ahead of their readers."""

from __future__ import annotations

import math

from pyalluxio.client.read.unread import GRANTED_BYTES_MIN, UnreadBudget

MB = 1 << 20


class Reader:
    def __init__(self, used_s: float) -> None:
        self.used_s, self.has_given_way = used_s, False

    def give_way(self) -> None:
        self.has_given_way = True


def test_only_as_many_resting_readers_give_way_as_needed() -> None:
    """Open files that are not read would keep the read-ahead from the one that is."""
    budget, readers = UnreadBudget(90 * MB), [Reader(2), Reader(1), Reader(math.inf)]
    assert [budget.claim(reader, 30 * MB, 0) for reader in readers] == [30 * MB] * 3
    assert budget.claim(Reader(10), 20 * MB, 10) == 20 * MB
    assert [reader.has_given_way for reader in readers] == [False, True, False]


def test_active_readers_come_to_equal_shares_and_lose_nothing() -> None:
    """Shards that are read in turn would cancel each other's requests, or the first would keep all of the budget."""
    budget, readers = UnreadBudget(90 * MB), [Reader(0) for _ in range(3)]
    assert [budget.claim(reader, 128 * MB, 0) for reader in readers] == [90 * MB, GRANTED_BYTES_MIN, GRANTED_BYTES_MIN]
    assert budget.claim(readers[0], 128 * MB, 0, requested_bytes=80 * MB) == 30 * MB
    assert budget.claim(readers[1], 128 * MB, 0) == 10 * MB - GRANTED_BYTES_MIN
    assert [budget.claim(reader, 128 * MB, 0) for reader in readers] == [30 * MB] * 3
    assert not any(reader.has_given_way for reader in readers)
    budget.release(readers[0])
    assert budget.claim(readers[1], 128 * MB, 0) == 45 * MB
