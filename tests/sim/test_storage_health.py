"""How long calls wait for a storage that is away, in virtual time."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

import pytest

from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import UfsAccessDenied, UfsError
from pyalluxio.master.namespace.storage.storage_health import (
    LATE_WAIT_S,
    SILENCE_S,
    SLOW_S,
    StorageFailed,
    StorageHealth,
)
from tests.sim.loop import VirtualLoop

WAIT_S = 20.0


class Storage:
    """Answers after `delay_s`, or fails; a request that meets `is_silent` is never answered."""

    def __init__(self) -> None:
        self.delay_s = 0.01
        self.error: Exception | None = None
        self.is_silent = False
        self.requests = 0
        self.health = StorageHealth("s3://b", self.request, WAIT_S)

    async def request(self) -> str:
        self.requests += 1
        if self.is_silent:
            await asyncio.Event().wait()
        await asyncio.sleep(self.delay_s)
        if self.error is not None:
            raise self.error
        return "answer"

    async def ask(self) -> str:
        return await self.health.ask(self.request, "It cannot be read")

    async def insist(self) -> str:
        return await self.health.insist(self.ask, now_s())


def run(main: Coroutine[Any, Any, None]) -> None:
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.run(main)


async def seconds_to_fail(call: Callable[[], Awaitable[Any]]) -> float:
    began_s = now_s()
    with pytest.raises(StorageFailed):
        await call()
    return now_s() - began_s


def test_only_the_first_call_waits_for_a_silent_storage() -> None:
    """Each open of a cached file would take as long as the storage's timeouts."""

    async def main() -> None:
        storage = Storage()
        storage.is_silent = True
        assert await seconds_to_fail(storage.ask) == pytest.approx(SLOW_S + SILENCE_S, abs=0.1)
        assert await seconds_to_fail(storage.ask) == 0
        await asyncio.sleep(600)
        assert storage.requests < 200
        storage.is_silent = False
        await asyncio.sleep(SILENCE_S + 1)
        assert await storage.ask() == "answer"

    run(main())


def test_a_wait_ends_although_its_last_moment_is_too_short_for_a_timer() -> None:
    """The call would spin on the event loop."""

    async def main() -> None:
        storage = Storage()
        storage.is_silent = True
        await seconds_to_fail(storage.ask)
        await asyncio.sleep(WAIT_S)
        began_s = now_s() - LATE_WAIT_S + 1e-12
        assert await seconds_to_fail(lambda: storage.health.insist(storage.ask, began_s)) < 0.01
        await storage.health.close()

    run(main())


def test_retries_do_not_multiply_the_wait() -> None:
    """boto3 sends a request five times."""

    async def main() -> None:
        storage = Storage()
        storage.error = UfsError("It is busy.")
        waits = [await seconds_to_fail(storage.insist) for _ in range(3)]
        assert waits == pytest.approx([WAIT_S, LATE_WAIT_S, LATE_WAIT_S], abs=0.1)
        await storage.health.close()

    run(main())


@pytest.mark.parametrize("is_silent", [False, True])
def test_a_call_outlasts_a_short_outage(is_silent: bool) -> None:
    async def main() -> None:
        storage = Storage()
        storage.error, storage.is_silent = UfsError("It is busy."), is_silent
        call = asyncio.create_task(storage.insist())
        await asyncio.sleep(10)
        storage.error, storage.is_silent = None, False
        assert await call == "answer"

    run(main())


def test_a_slow_storage_stays_usable() -> None:
    """Its requests must not all be cancelled before their replies."""

    async def main() -> None:
        storage = Storage()
        storage.delay_s = 8
        assert await storage.insist() == "answer"
        assert await storage.ask() == "answer"
        await storage.health.close()

    run(main())


def test_a_storage_that_refuses_everything_is_reported_and_still_asked() -> None:
    """Calls would wait for it, or get old answers, and new keys would count only after the next probe."""

    async def main() -> None:
        storage = Storage()
        storage.error = UfsError("It is down.")
        await seconds_to_fail(storage.ask)
        await asyncio.sleep(10)
        assert storage.health.has_outage
        storage.error = UfsAccessDenied("The keys have expired.")
        assert await seconds_to_fail(storage.insist) < 1
        assert (storage.health.is_away, storage.health.has_outage, storage.health.is_down) == (True, False, False)
        for call in (storage.insist, lambda: storage.health.until_back("It cannot be changed")):
            assert await seconds_to_fail(call) == pytest.approx(storage.delay_s)
        storage.error = None
        assert await storage.ask() == "answer"

    run(main())


def test_one_refused_path_is_not_an_outage() -> None:
    """The other paths would get old answers."""

    async def main() -> None:
        storage = Storage()

        async def refused() -> None:
            raise UfsAccessDenied("Access is denied.")

        assert await seconds_to_fail(lambda: storage.health.insist(lambda: storage.health.ask(refused, "No"), 0)) == 0
        await asyncio.sleep(10)
        assert not storage.health.is_away

    run(main())
