"""When the operations of concurrent writers wait for each other."""

from __future__ import annotations

import asyncio

import pytest

from pyalluxio.master.persist.commit_delay import CommitDelay


@pytest.mark.parametrize(
    ("request_s", "sibling_count", "waits"), [(0.03, 16, True), (0.03, 1, False), (0.002, 16, False)]
)
async def test_only_many_writers_to_a_slow_storage_wait(request_s: float, sibling_count: int, waits: bool) -> None:
    """A lone writer would gain nothing, and one with a fast storage would lose most of its speed."""
    delay, steps = CommitDelay(), []
    delay.request_s = request_s

    async def write() -> None:
        steps.append("arrives")
        await delay.wait(sibling_count)
        steps.append("commits")

    for _ in range(2):
        await asyncio.gather(write(), write())
    assert steps == (["arrives", "arrives", "commits", "commits"] * 2 if waits else ["arrives", "commits"] * 4)
