"""Locks on paths: what conflicts, who is served first, what a waiter sees."""

from __future__ import annotations

import asyncio
import random
import sys
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager

import pytest

from pyalluxio.errors import Busy, DeadlineExceeded
from pyalluxio.master.commit.path_locks import PathLock, PathLocks
from pyalluxio.path import has_prefix


async def holder(locks: PathLocks, paths: list[str], log: list[str], release: asyncio.Event) -> None:
    async with locks.hold(paths, 10):
        log.append(paths[0])
        await release.wait()


async def settle() -> None:
    for _ in range(5):
        await asyncio.sleep(0)


@pytest.mark.parametrize(
    ("first", "second", "conflict"),
    [
        ("/a", "/a", True),
        ("/a", "/a/b", True),
        ("/a/b", "/a", True),
        ("/", "/x/y", True),
        ("/a", "/ab", False),
        ("/a/b", "/a/c", False),
    ],
    ids=["same", "below", "above", "root", "name-prefix", "siblings"],
)
async def test_conflicts(first: str, second: str, conflict: bool) -> None:
    """A rename of a folder during the load of a file below it would give that file a parent that is gone."""
    locks, log, release = PathLocks(), [], asyncio.Event()
    tasks = [asyncio.create_task(holder(locks, [path], log, release)) for path in (first, second)]
    await settle()
    assert log == ([first] if conflict else [first, second])
    release.set()
    await asyncio.gather(*tasks)
    assert log == [first, second]
    assert len(locks) == 0


async def test_earlier_waiter_is_not_overtaken() -> None:
    """A stream of small operations must not starve one that wants the whole folder."""
    locks, log, release = PathLocks(), [], asyncio.Event()
    tasks = [
        asyncio.create_task(holder(locks, [path], log, event))
        for path, event in (("/a/1", release), ("/a", release), ("/a/2", release))
    ]
    await settle()
    assert log == ["/a/1"]
    release.set()
    await asyncio.gather(*tasks)
    assert log == ["/a/1", "/a", "/a/2"]


async def test_timed_out_waiter_lets_the_next_one_in() -> None:
    locks, log, release = PathLocks(), [], asyncio.Event()
    first = asyncio.create_task(holder(locks, ["/a/1"], log, release))
    await settle()

    async def impatient() -> None:
        async with locks.hold(["/a"], 0.01):
            raise AssertionError("granted while /a/1 was held")

    waiting = asyncio.create_task(impatient())
    await settle()
    third = asyncio.create_task(holder(locks, ["/a/2"], log, release))
    with pytest.raises(DeadlineExceeded, match="/a was locked"):
        await waiting
    await settle()
    assert log == ["/a/1", "/a/2"]
    release.set()
    await asyncio.gather(first, third)


async def test_cancelled_waiter_leaves_nothing_behind() -> None:
    """A client that hangs up while it waits must not block the path forever."""
    locks, log, release = PathLocks(), [], asyncio.Event()
    first = asyncio.create_task(holder(locks, ["/a"], log, release))
    await settle()
    second = asyncio.create_task(holder(locks, ["/a/b"], log, release))
    await settle()
    second.cancel()
    await asyncio.gather(second, return_exceptions=True)
    release.set()
    await first
    assert len(locks) == 0


async def test_blocked_only_by_granted_locks_of_others() -> None:
    """Renaming a folder while a file below it is given its final name in the storage would lose that file there."""
    locks = PathLocks()
    async with locks.hold(["/a"], 1) as lock:
        assert locks.blocks("/a/b")
        assert locks.blocks("/")
        assert not locks.blocks("/a/b", own=lock)
        assert not locks.blocks("/ab")
    assert not locks.blocks("/a/b")


async def test_table_is_bounded() -> None:
    locks = PathLocks(locks_max=1)
    async with locks.hold(["/a"], 1):
        with pytest.raises(Busy):
            async with locks.hold(["/b"], 1):
                pass


async def test_shared_locks_keep_only_the_others_away() -> None:
    """Writes that wait for one path block exclusive locks, but not each other, and the order is kept."""
    locks, log, release = PathLocks(), [], asyncio.Event()

    async def shared(path: str) -> None:
        async with locks.hold([path], 10, is_shared=True):
            log.append(path)
            await release.wait()

    first = asyncio.create_task(shared("/a/1"))
    second = asyncio.create_task(shared("/a"))
    await settle()
    assert log == ["/a/1", "/a"]
    assert not locks.blocks("/a/1")
    alone = asyncio.create_task(holder(locks, ["/a/2"], log, release))
    await settle()
    late = asyncio.create_task(shared("/a/2/3"))
    await settle()
    assert log == ["/a/1", "/a"]
    release.set()
    await asyncio.gather(first, second, alone, late)
    assert log == ["/a/1", "/a", "/a/2", "/a/2/3"]
    assert len(locks) == 0


def conflict(one: PathLock, other: PathLock) -> bool:
    return not (one.is_shared and other.is_shared) and any(
        has_prefix(mine, theirs) or has_prefix(theirs, mine) for mine in one.paths for theirs in other.paths
    )


@pytest.mark.parametrize("seed", range(8))
async def test_any_mixture_of_locks_keeps_the_rules(seed: int) -> None:
    """A waiter that is never woken hangs for a minute; two that both get a folder lose files."""
    chance = random.Random(seed)
    paths = ["/", "/a", "/a/b", "/a/b/c", "/a/d", "/ab", "/e", "/e/f"]
    locks = PathLocks()
    events: dict[asyncio.Task[None], asyncio.Event] = {}

    async def hold(wanted: list[str], is_shared: bool, release: asyncio.Event) -> None:
        async with locks.hold(wanted, None, is_shared=is_shared):
            await release.wait()

    for _ in range(80):
        if events and chance.random() < 0.45:
            task = chance.choice(list(events))
            if chance.random() < 0.3:
                task.cancel()
            events.pop(task).set()
        else:
            release = asyncio.Event()
            wanted = chance.sample(paths, chance.choice((1, 1, 2)))
            events[asyncio.create_task(hold(wanted, chance.random() < 0.4, release))] = release
        await settle()
        present = sorted(locks.all(), key=lambda lock: lock.number)
        held = [lock for lock in present if lock.is_granted]
        for lock in present:
            in_its_way = [one for one in present if one is not lock and conflict(one, lock)]
            if lock.is_granted:
                assert not any(one.is_granted for one in in_its_way)
            else:
                assert any(one.is_granted or one.number < lock.number for one in in_its_way)
        for path in paths:
            naive = any(
                has_prefix(path, own) or has_prefix(own, path) for one in held if not one.is_shared for own in one.paths
            )
            assert locks.blocks(path) is naive
    for release in events.values():
        release.set()
    await asyncio.gather(*events, return_exceptions=True)
    assert len(locks) == 0


@contextmanager
def counted_calls() -> Iterator[list[int]]:
    """Count the functions that are called within the block, those of C included."""
    calls = [0]

    def count(frame: object, event: str, argument: object) -> None:
        calls[0] += event in ("call", "c_call")

    sys.setprofile(count)
    try:
        yield calls
    finally:
        sys.setprofile(None)


async def test_a_write_costs_the_same_with_thousands_of_locks() -> None:
    """Each write looked at every lock: a sync that held thousands of them stopped all others."""
    locks = PathLocks()
    async with AsyncExitStack() as held:
        for number in range(3000):
            await held.enter_async_context(locks.hold([f"/data/{number % 100}/{number}"], 1))
        with counted_calls() as calls:
            assert not locks.blocks("/data/5/new")
            assert locks.blocks("/data/5/105/x")
            assert locks.blocks("/data")
            async with locks.hold(["/data/5/new"], 1):
                pass
        assert calls[0] < 1000


async def test_a_long_queue_is_served_a_part_at_a_time() -> None:
    """Thousands of writes that waited for one folder must not hold up the loop when it is free."""
    locks, log = PathLocks(), []
    free = asyncio.Event()

    async def write(number: int) -> None:
        async with locks.hold([f"/data/{number}"], None, is_shared=True):
            log.append(number)

    first = asyncio.create_task(holder(locks, ["/data"], [], free))
    await settle()
    writes = [asyncio.create_task(write(number)) for number in range(2000)]
    await settle()
    assert len(locks) == 2001
    free.set()
    while not log:  # noqa: ASYNC110 - one step of the loop after the other
        await asyncio.sleep(0)
    assert len(log) <= 500
    await asyncio.gather(first, *writes)
    assert log == list(range(2000))


async def test_a_queue_for_one_path_is_not_searched_at_each_turn() -> None:
    """Readers of one new file wait for its load in turn; the last of thousands must not wait for their searches."""
    locks, log = PathLocks(), []
    free = asyncio.Event()
    free.set()
    first = asyncio.Event()
    tasks = [asyncio.create_task(holder(locks, ["/new"], log, first))]
    await settle()
    tasks += [asyncio.create_task(holder(locks, ["/new"], log, free)) for _ in range(300)]
    await settle()
    with counted_calls() as calls:
        first.set()
        await asyncio.gather(*tasks)
    assert len(log) == 301
    assert calls[0] < 300 * 300


async def test_waits_behind_a_slow_bucket_do_not_time_out() -> None:
    """A slow upload would fail the rename of its folder, and all writers that are queued behind that."""
    locks = PathLocks()

    async def take(path: str, timeout_s: float) -> str:
        async with locks.hold([path], timeout_s):
            return path

    async with locks.hold(["/bucket/a"], 1) as upload, locks.hold(["/nas"], 1):
        upload.waits_for_bucket = True
        waiters = asyncio.gather(take("/bucket", 0.01), take("/bucket/b", 0.02))
        with pytest.raises(DeadlineExceeded):
            await take("/nas/file", 0.1)
    assert await waiters == ["/bucket", "/bucket/b"]
