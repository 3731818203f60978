"""A job asks for the names of a manifest: few of them may cost a request, and a huge folder must not be listed."""

from __future__ import annotations

import asyncio
import random
from collections import Counter

import pytest

from pyalluxio.master.namespace.freshness.busy_trees import BusyTrees
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.master.namespace.freshness.sync_times import END
from tests.support.master.master_harness import Harness
from tests.support.master.memory_bucket import MemoryBucket, methods
from tests.support.waiting import until


async def ask_for(master: Harness, keys: list[str]) -> None:
    for key in keys:
        assert (await master.status(f"/{key}")).path == f"/{key}"
        await asyncio.gather(*master.master.file_system.syncs)


async def test_a_folder_with_many_lookups_is_listed_once() -> None:
    keys = [f"images/{number % 3}/{number}.jpg" for number in range(150)]
    bucket = MemoryBucket(keys)
    async with bucket.disk().master() as master:
        await master.status("/images")
        bucket.taken()
        await ask_for(master, random.Random(1).sample(keys, len(keys)))
        assert methods(bucket) == {"HEAD": 3 * (1 + 4), "LIST": 3 * 2}


async def test_a_walk_down_many_paths_lists_the_tree() -> None:
    """The kernel looks up each directory on the way to a file."""
    bucket = MemoryBucket(f"{number}/a/file" for number in range(50))
    async with bucket.disk().master() as master:
        bucket.taken()
        await ask_for(master, [f"{number}{rest}" for number in range(50) for rest in ("", "/a", "/a/file")])
        assert methods(bucket).total() <= 4 * 5 + 1


async def test_a_short_age_lists_nothing_ahead() -> None:
    keys = [str(number) for number in range(20)]
    bucket = MemoryBucket(keys)
    async with bucket.disk(**{MAX_AGE: "0"}).master() as master:
        bucket.taken()
        await ask_for(master, keys)
        assert methods(bucket) == {"HEAD": 20}


async def test_lookups_do_not_wait_for_the_listing(monkeypatch: pytest.MonkeyPatch) -> None:
    keys = [str(number) for number in range(20)]
    bucket = MemoryBucket(keys)
    request, may_answer = bucket._request, asyncio.Event()

    async def listings_hang(method: str, key: str) -> None:
        await request(method, key)
        if method == "LIST":
            await may_answer.wait()

    async with bucket.disk().master() as master:
        bucket.taken()
        monkeypatch.setattr(bucket, "_request", listings_hang)
        for key in keys[:10]:
            await master.status(f"/{key}")
        assert methods(bucket) == {"HEAD": 10, "LIST": 1}
        may_answer.set()
        await until(lambda: not master.master.file_system.syncs)
        await ask_for(master, keys[10:])
        assert not bucket.taken()


def requests_for(asked: list[int], folder_size: int) -> Counter[str]:
    """Return the lookups and pages that the policy needs for some of the names of one folder."""
    folders, known, counts = BusyTrees(lambda directory: True), set[int](), Counter[str]()
    used = set[int]()
    for number in asked:
        used.add(number)
        if number in known:
            continue
        known.add(number)
        counts["lookups"] += 1
        account = folders.found(f"/d/{number:07}x", 0.0, is_directory=False)
        if (after := account.next_page()) is not None:
            counts["pages"] += 1
            first = int(after[:7] or 0)
            listed = range(first, min(first + 1000, folder_size))
            new_count = len(set(listed) - known)
            known.update(listed)
            upto = f"{listed.stop:07}" if listed.stop < folder_size else END
            account.pay(upto, len(used.intersection(listed)), new_count, is_useful=new_count > 0)
    return counts


@pytest.mark.parametrize("is_sorted", [False, True])
def test_a_few_names_out_of_a_million_cost_a_few_pages(is_sorted: bool) -> None:
    asked = random.Random(2).sample(range(1_000_000), 2_000)
    assert requests_for(sorted(asked) if is_sorted else asked, 1_000_000)["pages"] <= 5


@pytest.mark.parametrize("is_sorted", [False, True])
@pytest.mark.parametrize("folder_size", [100, 5_000, 100_000])
def test_all_names_of_a_folder_cost_less_than_a_tenth_of_a_request_each(folder_size: int, is_sorted: bool) -> None:
    asked = list(range(folder_size)) if is_sorted else random.Random(3).sample(range(folder_size), folder_size)
    assert requests_for(asked, folder_size).total() < folder_size / 10
