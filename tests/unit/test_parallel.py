"""Steps that run at the same time: their limit, and what a failure does to the others."""

from __future__ import annotations

import asyncio

import pytest

from pyalluxio.concurrency.parallel import finish_all, for_each


@pytest.mark.parametrize("count", [0, 2, 10])
async def test_each_item_is_handled_once_and_within_the_limit(count):
    """A copy would skip files, or open all of them at once."""
    begun, running, loads = [], set(), [0]

    async def handle(item):
        begun.append(item)
        running.add(item)
        loads.append(len(running))
        await asyncio.sleep(0)
        running.remove(item)

    await for_each(iter(range(count)), handle, 3)
    assert (begun, max(loads), running) == (list(range(count)), min(count, 3), set())


async def test_a_failure_is_raised_only_after_the_other_steps_have_ended():
    """A writer would clean up while one of its replicas is still being written."""
    ended = []

    async def fail(turns):
        for _ in range(turns):
            await asyncio.sleep(0)
        ended.append(turns)
        raise OSError(f"after {turns} turns")

    with pytest.raises(OSError, match="after 0 turns"):
        await finish_all(map(fail, (0, 10)))
    assert ended == [0, 10]
