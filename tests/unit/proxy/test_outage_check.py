"""When the endpoint takes its cluster for away."""

from __future__ import annotations

import asyncio
from contextlib import nullcontext
from types import SimpleNamespace

from pyalluxio.client.masters.patience import DURATION
from pyalluxio.proxy.outage import OutageCheck
from tests.support.configuration import conf_of


async def test_a_leader_that_answers_other_calls_is_only_busy():
    """Readers would get 503 from an overloaded cluster, and add their retries to its load."""
    other_answers = [3, 0]

    async def workers(with_usage):
        master.answer_count += other_answers.pop(0)
        await asyncio.Future()

    master = SimpleNamespace(answer_count=7, workers=workers)
    users = SimpleNamespace(client=lambda: nullcontext(SimpleNamespace(context=SimpleNamespace(master=master))))
    check = OutageCheck(users, conf_of({DURATION: "10ms"}))
    assert await check.failure() is None
    assert "No master of the cache has answered" in str(await check.failure())
