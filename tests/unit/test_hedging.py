"""When requests are hedged, how the race ends, and what a bucket gets to see of it."""

from __future__ import annotations

import asyncio
import random
import threading
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio import ufs
from pyalluxio.hedging import policy
from pyalluxio.hedging.policy import Hedges, size_class
from pyalluxio.hedging.waits import Overtaken, Wait, Watchdog
from pyalluxio.ufs import Ufs
from pyalluxio.ufs.objects import hedged_requests
from pyalluxio.ufs.objects.hedged_requests import HedgedRequests
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import until

WITHIN_S = 30
CONTENT = random.Random(1).randbytes(3 << 20)


def having_seen(latency_s: float, count: int = 100) -> Hedges:
    hedges = Hedges()
    for _ in range(count):
        hedges.record("kind", latency_s)
    return hedges


# --- the policy -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("advance", [0, 16])
def test_hedges_stay_within_five_percent(advance: int) -> None:
    """If every request is late, hedges would double the load of an overloaded cluster."""
    hedges = Hedges(advance)
    for _ in range(2000):
        while hedges.spend():
            assert hedges.sent <= max(advance, 0.05 * hedges.answered)
        hedges.earn()
    assert hedges.sent == 99


def test_a_quiet_day_does_not_pay_for_a_storm() -> None:
    hedges = Hedges()
    for _ in range(20_000):
        hedges.earn()
    assert sum(hedges.spend() for _ in range(1000)) == policy.SAVED_HEDGES_MAX


def test_the_limit_follows_the_usual_latency_and_not_its_outliers() -> None:
    """A distant bucket is not late, and neither does one pause teach that pauses are usual."""
    assert having_seen(2.0).bucket_after_s("kind", 0.3, 0, is_overtaken=True) == 6.0
    hedges = having_seen(0.001)
    for _ in range(8):
        hedges.record("kind", 2.0)
    assert hedges.replica_after_s("kind") == policy.REPLICA_AFTER_S
    for _ in range(50):
        hedges.record("kind", 0.5)
    assert hedges.replica_after_s("kind") == 1.5
    assert hedges.bucket_after_s("another kind", 0.3, 0, is_overtaken=True) is None


def test_expensive_hedges_wait_longer() -> None:
    """A short stall of a model's owner would otherwise make each of its readers fetch the model from the bucket."""
    hedges = having_seen(0.001)
    small, large = (hedges.storage_after_s("kind", size, 0, is_cold=False) for size in (100_000, 64 << 20))
    assert hedges.replica_after_s("kind") < small < 0.1 < 0.5 < large < 1
    assert hedges.storage_after_s("kind", 64 << 20, 0, is_cold=True) > 1
    assert hedges.storage_after_s("new", 100, 0, is_cold=True) == policy.UNKNOWN_COLD_AFTER_S


def test_a_busy_host_delays_hedges_into_the_storage_for_a_while() -> None:
    hedges = having_seen(0.001)
    hedges.note_stall(2.0, 10)  # a fault, and not load
    calm_s = hedges.storage_after_s("kind", 0, 10, is_cold=False)
    hedges.note_stall(0.2, 10)
    assert (calm_s, hedges.storage_after_s("kind", 0, 10, is_cold=False)) == (policy.STORAGE_AFTER_S, 0.4)
    assert hedges.storage_after_s("kind", 0, 70, is_cold=False) == calm_s


def test_sizes_differ_by_factors_of_four() -> None:
    sizes = (0, 64 << 10, (64 << 10) + 1, 256 << 10, (256 << 10) + 1, 1 << 20, 4 << 20)
    assert [size_class(size) for size in sizes] == [0, 0, 1, 1, 2, 2, 3]


# --- the race ---------------------------------------------------------------------------------------------------------


async def test_requests_on_time_share_one_timer_and_have_no_task(monkeypatch: pytest.MonkeyPatch) -> None:
    watchdog, loop, timers, tasks = Watchdog(Hedges(), tick_s=60), asyncio.get_running_loop(), [], asyncio.all_tasks()
    call_later = loop.call_later
    monkeypatch.setattr(loop, "call_later", lambda *arguments: timers.append(call_later(*arguments)) or timers[-1])
    for _ in range(100):
        with Wait(watchdog):
            assert asyncio.all_tasks() == tasks
    watchdog.close()
    assert [timer.cancelled() for timer in timers] == [True]


async def test_a_pause_of_this_process_is_not_counted_as_waiting() -> None:
    """A client that wakes up would hedge all its reads, although their answers are in its sockets."""
    ticks: list[Any] = []
    clock = SimpleNamespace(time=lambda: now_s, call_later=lambda _, tick: ticks.append(tick))
    watchdog = Watchdog(Hedges())
    wait = Wait(watchdog)
    wait.began_s, wait.context = 0.0, SimpleNamespace(run=lambda *_: None)  # type: ignore[assignment]
    watchdog.add(wait, clock)  # type: ignore[arg-type]
    for now_s in (0.01, 60.0, 60.01):  # noqa: B007 - the clock reads it
        ticks.pop()()
    assert wait.waited_s == pytest.approx(0.03)


async def test_the_loser_is_cancelled() -> None:
    watchdog, never = Watchdog(Hedges()), asyncio.Event()
    hedge_waits_for = asyncio.get_running_loop().create_future()
    with Wait(watchdog) as wait:
        wait.race(lambda: hedge_waits_for)
        await asyncio.sleep(0)
    await until(hedge_waits_for.cancelled)

    async def overtaken() -> None:
        with Wait(watchdog) as wait:
            wait.race(lambda: asyncio.sleep(0, "second"))
            await never.wait()

    with pytest.raises(Overtaken) as caught:
        await overtaken()
    task = asyncio.current_task()
    assert task is not None
    assert (caught.value.result, task.cancelling(), watchdog.waits, watchdog.hedges.won) == ("second", 0, {}, 1)


async def test_a_caller_that_is_cancelled_as_the_hedge_wins_stays_cancelled() -> None:
    """Its timeout must not be swallowed, and the hedge's stream must not stay open."""
    discarded: list[str] = []

    async def hedge() -> str:
        caller.cancel()
        return "stream"

    async def request() -> None:
        with Wait(Watchdog(Hedges())) as wait:
            wait.race(hedge, discarded.append)
            await asyncio.Event().wait()

    caller = asyncio.create_task(request())
    await asyncio.wait({caller})
    assert (caller.cancelled(), discarded) == (True, ["stream"])


# --- buckets ----------------------------------------------------------------------------------------------------------


class Stalling:
    """A bucket with the object `f`, in front of which requests can be held until the test ends."""

    def __init__(self, s3: S3Server, odd: OddService, **options: str) -> None:
        self.odd, self.bucket, self.goes_on = odd, s3.new_bucket(), threading.Event()
        s3.put(self.bucket, "f", CONTENT)
        self.path = f"s3://{self.bucket}/f"
        self.store: Ufs = ufs.open(
            f"s3://{self.bucket}", {**s3.options, "alluxio.underfs.s3.endpoint": odd.endpoint, **options}
        )
        self.requests: HedgedRequests = self.store._objects.hedged  # type: ignore[attr-defined]

    def hold_first(self, method: str) -> None:
        def held(request: Request) -> Answer:
            self.goes_on.wait(2 * WITHIN_S)
            return Answer(500)

        self.odd.serve(lambda request: request.method == method, held, times=1)

    def hold_in_the_middle(self) -> None:
        def pieces(body: bytes) -> Iterator[bytes]:
            yield body[: len(body) // 2]
            self.goes_on.wait(2 * WITHIN_S)
            yield body[len(body) // 2 :]

        self.odd.change(lambda _: True, lambda _, answer: replace(answer, pieces=pieces(answer.body)), times=1)

    async def read(self, offset: int = 0) -> bytes:
        async with await self.store.open_reader(self.path, offset) as reader:
            return await reader.read(len(CONTENT))


@pytest.fixture
async def bucket(s3: S3Server, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Stalling]:
    """Return a bucket that may hedge one request, and does so once `odd` has seen the request that it holds."""
    with odd_service(s3.endpoint) as odd:
        stalling = Stalling(s3, odd)
        await stalling.store.status(stalling.path)
        odd.requests.clear()
        hedges = stalling.requests.hedges = stalling.requests.watchdog.hedges = Hedges(advance=1)
        monkeypatch.setattr(hedges, "bucket_after_s", lambda *_, **__: 0 if odd.requests else None)
        yield stalling
        stalling.goes_on.set()
        await stalling.store.close()


@pytest.mark.parametrize("call", ["read", "status", "missing"])
async def test_a_stalled_request_is_overtaken(bucket: Stalling, call: str) -> None:
    won = hedged_requests.TOTALS[hedged_requests.WON]
    bucket.hold_first("GET" if call == "read" else "HEAD")
    async with asyncio.timeout(WITHIN_S):
        if call == "read":
            assert await bucket.read() == CONTENT
        else:
            status = await bucket.store.status(bucket.path + "g" * (call == "missing"))
            assert (status and status.length_bytes) == (None if call == "missing" else len(CONTENT))
    assert hedged_requests.TOTALS[hedged_requests.WON] == won + 1


@pytest.mark.parametrize("is_replaced", [False, True])
async def test_an_answer_that_stalls_continues_only_with_the_same_version(
    bucket: Stalling, s3: S3Server, monkeypatch: pytest.MonkeyPatch, is_replaced: bool
) -> None:
    monkeypatch.setattr(bucket.requests.hedges, "bucket_after_s", lambda *_, **__: None)
    bucket.hold_in_the_middle()
    async with asyncio.timeout(WITHIN_S), await bucket.store.open_reader(bucket.path, 10) as reader:
        first = await reader.read(1 << 20)
        if is_replaced:
            s3.put(bucket.bucket, "f", bytes(len(CONTENT)))
        monkeypatch.setattr(bucket.requests.hedges, "bucket_after_s", lambda *_, **__: 0)
        rest = asyncio.ensure_future(reader.read(len(CONTENT)))
        if is_replaced:
            await until(lambda: bucket.requests.hedges.answered == 2, WITHIN_S)
            bucket.goes_on.set()
        assert first + await rest == CONTENT[10:]
    assert (bucket.requests.hedges.sent, bucket.requests.hedges.won) == (1, not is_replaced)
    assert int(bucket.odd.requests[1].headers["range"].removeprefix("bytes=").partition("-")[0]) >= 1 << 20


async def test_writes_are_not_watched(bucket: Stalling) -> None:
    """A second PUT could replace a newer object, long after its writer has returned."""
    bucket.hold_first("PUT")
    writer = await bucket.store.create(bucket.path)
    await writer.write(b"new")
    closing = asyncio.ensure_future(writer.close())
    await until(lambda: bucket.odd.seen(lambda request: request.method == "PUT"), WITHIN_S)
    assert not bucket.requests.watchdog.waits
    closing.cancel()
    await asyncio.wait({closing})


async def test_a_mount_can_turn_it_off(s3: S3Server) -> None:
    with odd_service(s3.endpoint) as odd:
        stalling = Stalling(s3, odd, **{"alluxio.underfs.object.store.hedging.enabled": "false"})
        assert await stalling.read() == CONTENT
        assert stalling.requests.hedges.answered == 0
        await stalling.store.close()


async def test_a_bucket_that_is_slow_as_a_whole_is_given_more_time() -> None:
    """Only the answer to a later request shows that a second attempt may be faster."""
    requests, kind, attempts = HedgedRequests(), hedged_requests.Kind("get", 0.3), []
    for _ in range(40):
        await requests.send(kind, lambda: asyncio.sleep(0))

    async def first_stalls() -> int:
        attempts.append(1)
        return len(attempts) if len(attempts) > 1 else await asyncio.Future()

    stalled = asyncio.ensure_future(requests.send(kind, first_stalls))
    await until(lambda: any(wait.waited_s > 0.4 for wait in requests.watchdog.waits), WITHIN_S)
    assert requests.hedges.sent == 0
    await requests.send(kind, lambda: asyncio.sleep(0))
    [wait] = requests.watchdog.waits
    assert (await stalled, wait.waited_s < 0.3 * policy.ALONE_FACTOR) == (2, True)
