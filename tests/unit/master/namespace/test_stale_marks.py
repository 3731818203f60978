"""Where answers never expire, a forgotten `needs_sync` leaves the old bytes for good."""

from __future__ import annotations

import random

import pytest

from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.master.state import tree_marks
from pyalluxio.path import has_prefix
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.listing_calls import length
from tests.support.master.master_harness import Harness
from tests.support.master.memory_bucket import MemoryBucket, methods

KEYS = ["a/b/c/f", "a/b/c/g", "other/f"]


async def needs_sync(master: Harness, path: str) -> None:
    await master.call("needs_sync", messages.NeedsSyncRequest(path=path))


@pytest.mark.parametrize("path", ["/a", "/a/b/c", "/a/b/c/f"])
async def test_a_mark_outlasts_restarts(path: str) -> None:
    bucket = MemoryBucket(KEYS)
    disk = bucket.disk(**{MAX_AGE: "immutable"})
    async with disk.master() as master:
        for key in KEYS:
            await master.status(f"/{key}")
        new = bucket.store("a/b/c/f").length_bytes
        await needs_sync(master, path)
        assert not (await master.status("/")).xattr
    async with disk.master() as master:
        await master.status("/a/b/c/g")
        await master.master.metadata.stale.prune()
    async with disk.master() as master:
        assert await length(master, "/a/b/c/f") == new
        bucket.taken()
        for each in ("/a/b/c/f", "/other/f"):
            await master.status(each)
        assert not methods(bucket)


@pytest.mark.parametrize("path", ["/a", "/a/b/c/new"])
async def test_a_new_name_appears_after_a_restart(path: str) -> None:
    bucket = MemoryBucket(KEYS)
    disk = bucket.disk(**{MAX_AGE: "immutable"})
    async with disk.master() as master:
        await master.names("/a/b/c")
        bucket.store("a/b/c/new")
        await needs_sync(master, path)
    async with disk.master() as master:
        assert len(await master.names("/a/b/c")) == 3


@pytest.mark.parametrize("restarts", [False, True])
async def test_a_mark_moves_with_its_folder(restarts: bool) -> None:
    bucket = MemoryBucket(KEYS)
    disk = bucket.disk(**{MAX_AGE: "immutable"})
    async with disk.master() as master:
        await master.status("/a/b/c/f")
        new = bucket.store("a/b/c/f").length_bytes
        await needs_sync(master, "/a/b/c")
        await master.rename("/a", "/moved")
        assert restarts or await length(master, "/moved/b/c/f") == new
    async with disk.master() as master:
        assert await length(master, "/moved/b/c/f") == new


@pytest.mark.parametrize("how", ["trusted", "listed", "synced"])
async def test_a_settled_mark_costs_later_leaders_nothing(how: str) -> None:
    bucket = MemoryBucket(KEYS)
    disk = bucket.disk(**{MAX_AGE: "immutable"})
    async with disk.master() as master:
        await master.status("/a/b/c/f")
        await needs_sync(master, "/a")
        if how == "trusted":
            await master.call(
                "set_attribute", messages.SetAttributePRequest(path="/a", options={"countsAsSynced": True})
            )
        elif how == "listed":
            await master.names("/a", recursive=True)
        else:
            await master.call(
                "sync_metadata", messages.SyncMetadataPRequest(path="/a", options={"loadDescendantType": "ALL"})
            )
        if how != "trusted":
            await master.master.metadata.stale.prune()
    async with disk.master() as master:
        bucket.taken()
        await master.status("/a/b/c/f")
        assert not methods(bucket)


async def test_a_mark_outlasts_more_marks_than_the_leader_keeps() -> None:
    bucket = MemoryBucket(KEYS)
    async with bucket.disk(**{MAX_AGE: "immutable", "alluxio.master.ufs.path.cache.capacity": "10"}).master() as master:
        await master.status("/other/f")
        new = bucket.store("other/f").length_bytes
        for path in ("/other/f", *(f"/a/{number}" for number in range(20))):
            await needs_sync(master, path)
        assert await length(master, "/other/f") == new


@pytest.mark.parametrize("seed", range(3))
def test_the_stored_trees_stay_small_and_lose_no_path(seed: int) -> None:
    chance, tops, marked = random.Random(seed), [], ["/long" + "/ü" * 1000, "/quiet/f"]
    marked += [f"/busy/{chance.randrange(9)}/{chance.random()}" for _ in range(400)]
    for path in marked:
        tops = tree_marks.including(tops, path)
        assert len("?".join(tops).encode()) <= tree_marks.BYTES_MAX
    assert all(any(has_prefix(path, top) for top in tops) for path in marked)
    assert "/quiet/f" in tops
