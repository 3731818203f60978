"""A new leader must not ask the bucket for all that is in use, nor trust what its predecessor has invalidated."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator
from typing import Any

import pytest

from pyalluxio.master.namespace.freshness.inheritance import Evidence, Inheritance
from pyalluxio.master.namespace.freshness.max_ages import LISTING_AGE, MAX_AGE
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import END, SyncTimes
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.listing_calls import length
from tests.support.master.master_harness import Harness
from tests.support.master.memory_bucket import MemoryBucket, methods
from tests.support.waiting import until

SCATTERED = [f"far/{number}/f" for number in range(100)]
TREE = [f"tree/{number % 20}/{number}" for number in range(1_500)]
LISTED = [f"part={number}/{name}" for number in range(20) for name in "ab"]


class Pair:
    """A leader and its standby, whose clocks differ."""

    def __init__(self, bucket: MemoryBucket, old: Harness, new: Harness) -> None:
        self.bucket, self.old, self.new = bucket, old, new
        new.clock.ms += 12_345_678
        self.replicate()
        self.wait(1)

    def wait(self, seconds: int) -> None:
        for master in (self.old, self.new):
            master.clock.ms += seconds * 1000

    def replicate(self) -> None:
        entries = self.old.disk.log[len(self.new.disk.log) :]
        self.new.disk.log.extend(entries)
        self.new.master.pipeline.on_committed(entries)

    def report(self) -> None:
        self.wait(1)
        position, has_more = 0, True
        while has_more:
            batch = self.old.master.evidence.after(position)
            self.new.master.evidence.take(batch, self.new.clock.monotonic_s())
            position, has_more = batch.position, batch.hasMore
        self.wait(1)

    async def fail_over(self) -> Harness:
        self.replicate()
        self.new.journal.term = self.old.journal.term
        self.new.journal.lead()
        await until(lambda: self.new.master.is_serving)
        self.bucket.taken()
        return self.new


@pytest.fixture
async def pair() -> AsyncIterator[Pair]:
    bucket, ages = MemoryBucket([*SCATTERED, *TREE, *LISTED]), {MAX_AGE: "1h", LISTING_AGE: "1h"}
    async with bucket.disk(**ages).master() as old, bucket.disk(**ages).master(leads=False) as new:
        yield Pair(bucket, old, new)


@pytest.mark.parametrize("has_reported", [False, True])
async def test_a_warm_cache_costs_no_request_after_a_fail_over(pair: Pair, has_reported: bool) -> None:
    async def use(master: Harness) -> None:
        for key in (*SCATTERED, *TREE[::7]):
            await master.status(f"/{key}")
        for number in range(20):
            assert len(await master.names(f"/part={number}")) == 2

    await pair.old.names("/tree", recursive=True)
    await use(pair.old)
    if has_reported:
        pair.report()
    await use(await pair.fail_over())
    print(requests := methods(pair.bucket))
    assert not requests if has_reported else requests.total() > 40


async def test_inherited_answers_expire_at_their_own_time(pair: Pair) -> None:
    await pair.old.names("/part=0")
    old, new = await length(pair.old, "/far/0/f"), pair.bucket.store("far/0/f").length_bytes
    pair.bucket.store("part=0/c")
    pair.wait(3000)
    pair.report()
    master = await pair.fail_over()
    assert (await length(master, "/far/0/f"), len(await master.names("/part=0"))) == (old, 2)
    pair.wait(598)
    assert (await length(master, "/far/0/f"), len(await master.names("/part=0"))) == (new, 3)


async def replace_by_rename(master: Harness) -> None:
    await master.delete("/part=0", recursive=True)
    await master.rename("/part=1", "/part=0")


CHANGES: dict[str, Any] = {
    "needs sync": lambda master: master.call("needs_sync", messages.NeedsSyncRequest(path="/part=0")),
    "rename": replace_by_rename,
    "drop": lambda master: master.delete("/part=0/a", alluxioOnly=True),
}


@pytest.mark.parametrize("is_reported", [False, True])
@pytest.mark.parametrize("change", CHANGES)
async def test_what_the_leader_did_last_still_counts(pair: Pair, change: str, is_reported: bool) -> None:
    for folder in ("/part=0", "/part=1"):
        await pair.old.names(folder)
    pair.report()
    await CHANGES[change](pair.old)
    new = pair.bucket.store("part=0/a").length_bytes
    pair.bucket.store("part=0/c")
    if is_reported:
        pair.report()
    master = await pair.fail_over()
    assert (await length(master, "/part=0/a"), len(await master.names("/part=0"))) == (new, 3)


@pytest.mark.parametrize("is_compared", [False, True])
async def test_needs_sync_outlasts_its_leader_where_answers_never_expire(is_compared: bool) -> None:
    """The comparison is neither lost nor repeated."""
    bucket, ages = MemoryBucket(LISTED), {MAX_AGE: "immutable"}
    async with bucket.disk(**ages).master() as old, bucket.disk(**ages).master(leads=False) as standby:
        pair = Pair(bucket, old, standby)
        await old.status("/part=0/a", interval_ms=0)
        pair.report()
        new = bucket.store("part=0/a").length_bytes
        await CHANGES["needs sync"](old)
        if is_compared:
            pair.replicate()
            pair.wait(1)
            await old.status("/part=0/a")
            pair.report()
        assert await length(await pair.fail_over(), "/part=0/a") == new
        assert bool(methods(bucket)) != is_compared


async def test_who_has_seen_a_new_file_gets_no_older_listing_from_the_next_leader(pair: Pair) -> None:
    await pair.old.names("/part=0")
    pair.report()
    for name in ("c", "_SUCCESS"):
        pair.bucket.store(f"part=0/{name}")
    await pair.old.status("/part=0/_SUCCESS", interval_ms=0)
    assert len(await (await pair.fail_over()).names("/part=0")) == 4


@pytest.mark.parametrize("capacity", [1, 7, 1000])
@pytest.mark.parametrize("seed", range(3))
def test_a_repeated_question_is_kept_once(seed, capacity):
    """One busy file filled every master with 100,000 checks of itself, and each new standby fetched them all."""
    chance, inheritance, logged = random.Random(seed), Inheritance(SyncTimes(10), capacity), []
    spans = [("", END), ("", "m"), ("m", END), ("", "", (1,))]
    kinds = [(), (Descendants.ALL, "", END), *((Descendants.ONE, *span) for span in spans)]
    for now_s in range(1, 300):
        path, kind = chance.choice(["/a", "/b"]), chance.choice(kinds)
        inheritance.log(piece := Evidence(path, now_s, *kind))
        logged.append(((path, kind), piece))
        position = chance.randrange(now_s)
        expected, fetched, has_more = dict(logged[position:][-capacity:]).values(), [], True
        while has_more:
            pieces, position, has_more = inheritance.after(position, 5)
            fetched += pieces
        assert fetched == sorted(expected, key=lambda each: each.asked_s)


def test_a_late_answer_does_not_replace_a_younger_one():
    inheritance = Inheritance(SyncTimes(10), 10)
    for asked_s in (5, 3):
        inheritance.log(Evidence("/a", asked_s))
    assert inheritance.after(0, 10) == ([Evidence("/a", 5)], 2, False)
