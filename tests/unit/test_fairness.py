"""The fair queue, and the limits and threads that are built on it; time is virtual."""

from __future__ import annotations

import asyncio
import threading
from collections import Counter
from collections.abc import Coroutine
from typing import Any, TypeVar

import pytest

from pyalluxio.errors import Unavailable
from pyalluxio.fairness import queue as fair_queue
from pyalluxio.fairness.queue import NODES, FairQueue
from pyalluxio.fairness.threads import FairThreads
from pyalluxio.fairness.throttle import Throttle
from pyalluxio.fairness.turns import Turns, current_share
from pyalluxio.master.namespace.storage.storage_health import StorageHealth
from pyalluxio.ufs.limits import Allowance, Limiter, storage_timeout, urgently
from pyalluxio.ufs.objects import hedged_requests
from pyalluxio.ufs.objects.sender import Sender
from pyalluxio.ufs.patience import Patience
from pyalluxio.wire.gen.storage_limit_pb2 import AllowanceResponse
from pyalluxio.worker.ufs.allowances import LeadersAllowance
from tests.sim.loop import VirtualLoop
from tests.support.waiting import pace, wait_until

T = TypeVar("T")


def run(work: Coroutine[Any, Any, T]) -> T:
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(work)


def filled(**lengths: int) -> FairQueue[int]:
    queue: FairQueue[int] = FairQueue()
    for user, length in lengths.items():
        for number in range(length):
            queue.push(user, number)
    return queue


def test_users_alternate_whatever_their_backlog() -> None:
    """A user with two calls would wait for the thousand of another one."""
    queue = filled(bob=1000, ann=2)
    assert [queue.pop(1) for _ in range(5)] == [("bob", 0), ("ann", 0), ("bob", 1), ("ann", 1), ("bob", 2)]
    assert len(queue) == 997


def test_costs_are_shared_and_not_items() -> None:
    """A user would get ten times the time of others by making his calls ten times as large."""
    queue, served = filled(bob=1000, ann=1000), Counter[str]()
    for _ in range(110):
        user, _ = queue.pop()
        queue.charge(user, 10 if user == "bob" else 1)
        served[user] += 1
    assert served == {"bob": 10, "ann": 100}


def test_absent_user_saves_nothing_up() -> None:
    """After an idle hour, a user would have the server to himself."""
    queue = filled(bob=1000)
    for _ in range(500):
        queue.pop(1)
    for number in range(100):
        queue.push("ann", number)
    assert 4 <= sum(queue.pop(1)[0] == "bob" for _ in range(10)) <= 5


def test_nodes_come_first() -> None:
    """Heartbeats would wait behind users, and their workers count as lost."""
    queue = filled(bob=3, ann=3, **{NODES: 3})
    assert [queue.pop(100)[0] for _ in range(4)] == [NODES, NODES, NODES, "bob"]


def test_departed_users_are_forgotten() -> None:
    """Without secure mode a client can state any number of names."""
    queue = filled(bob=1)
    for number in range(3 * fair_queue.SUMS_MAX):
        queue.charge(str(number), 1)
    assert len(queue._sums) <= fair_queue.SUMS_MAX + 1
    assert queue.pop() == ("bob", 0)


def test_threads_take_users_in_turns() -> None:
    """A read would wait for every read that a scan has queued for the same disk."""
    turns, order, release = Turns(lambda *_: None), [], threading.Event()
    with FairThreads(1, "test") as threads:
        threads.submit(release.wait, 30)
        for user in ["bob"] * 50 + ["ann"]:
            token = current_share.set(turns.of_user(user))
            threads.submit(order.append, user)
            current_share.reset(token)
        release.set()
    assert order.index("ann") == 1 and len(order) == 51


# --- limits ---------------------------------------------------------------------------------------------------------


async def used_in(seconds: float, *takers: tuple[Allowance, str, int]) -> Counter[str]:
    """Return what each user gets if every taker asks for its amount again and again."""
    used = Counter[str]()

    async def take(allowance: Allowance, user: str, amount: int) -> None:
        while True:
            await allowance.take(user, amount)
            used[user] += amount

    tasks = [asyncio.create_task(take(*taker)) for taker in takers]
    await pace(seconds)
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    return used


class Leader:
    """Answers as `StorageLimitService` does, a millisecond away."""

    def __init__(self, per_s: int, worker_count: int) -> None:
        self.throttle = Throttle(per_s)
        self.is_away = False
        self.call_count = 0
        self.workers = [LeadersAllowance(self.ask, "s3://b/", per_s, is_bytes=False) for _ in range(worker_count)]

    async def ask(self, request: Any) -> Any:
        await pace(0.001)
        if self.is_away:
            raise Unavailable("There is no leader.")
        self.call_count += 1
        await self.throttle.take(request.user, request.amount)
        return AllowanceResponse(perSecond=self.throttle.per_s, workerCount=len(self.workers))


def test_limit_is_shared_by_users_and_not_by_workers() -> None:
    """Each worker would allow the whole limit, or a user would get more by reading through more of them."""

    async def main() -> None:
        leader = Leader(1000, 4)
        bobs = [(worker, "bob", 1) for worker in leader.workers for _ in range(8)]
        used = await used_in(10, *bobs, (leader.workers[0], "ann", 1))
        assert 9_500 <= used.total() <= 11_020
        assert used["ann"] >= 0.42 * used.total()
        assert leader.call_count < used.total() / 5

    run(main())


def test_unused_part_of_a_limit_is_lent() -> None:
    """One busy worker among ten would get a tenth of the limit."""

    async def main() -> None:
        assert (await used_in(10, (Leader(1000, 10).workers[0], "bob", 30)))["bob"] >= 9_500

    run(main())


def test_workers_divide_the_limit_without_a_leader() -> None:
    """During a fail-over, reads would either stop or flood the storage."""

    async def main() -> None:
        leader = Leader(200, 4)
        takers = [(worker, "bob", 1) for worker in leader.workers]
        await used_in(1, *takers)
        leader.is_away = True
        assert 1_900 <= (await used_in(10, *takers))["bob"] <= 2_220

    run(main())


def test_small_request_does_not_wait_for_a_large_one() -> None:
    """A footer would wait for the minute that another user's block takes under the limit."""

    async def main() -> None:
        throttle, now_s = Throttle(1 << 20), asyncio.get_running_loop().time
        large = asyncio.create_task(throttle.take("bob", 64 << 20))
        await pace(5)
        began_s = now_s()
        await throttle.take("ann", 4096)
        assert now_s() - began_s < 0.05
        await large
        assert now_s() - began_s > 55

    run(main())


def test_throttled_requests_are_no_stragglers_and_no_outage() -> None:
    """A limit would cause hedges that use it up, and reports that the storage is away."""

    async def main() -> None:
        throttle, sent = Throttle(1), Counter[str]()
        limiter = Limiter([throttle])
        sender = Sender("S3", Patience(), lambda: limiter)

        async def head(why: str) -> None:
            async def request() -> None:
                sent[why] += 1
                await pace(0.02)

            await sender.read(hedged_requests.HEAD, request)

        async def status() -> None:
            async with storage_timeout(3):
                await health.ask(lambda: head("status"), "The status cannot be read")

        health = StorageHealth("s3://b/", lambda: urgently(lambda: head("probe")), 30, lambda: throttle.has_waiters)
        await asyncio.gather(*(status() for _ in range(60)))
        assert sent["status"] == 60 and sent["probe"] <= 1 and not health.is_away
        await health.close()
        with pytest.raises(TimeoutError):  # a storage that is silent after the wait is still noticed
            async with storage_timeout(3):
                await limiter.request()
                await pace(4)

    run(main())


def test_the_threads_of_a_burst_end(monkeypatch):
    """A master had more of them after each outage of its bucket. Those that hang still count for the limit."""
    monkeypatch.setattr("pyalluxio.fairness.threads.RENEWAL_S", 0)
    is_back = threading.Event()

    def thread_count():
        return sum(thread.name.startswith("burst") for thread in threading.enumerate())

    with FairThreads(8, "burst") as threads:
        hanging = [threads.submit(is_back.wait, 60) for _ in range(20)]
        assert thread_count() == 8
        is_back.set()
        assert all(each.result(60) for each in hanging)
        wait_until(lambda: threads.submit(thread_count).result(60) <= 2)
    with pytest.raises(RuntimeError, match="after shutdown"):
        threads.submit(thread_count)
