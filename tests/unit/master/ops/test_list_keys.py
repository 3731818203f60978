"""Pages of keys for the S3 endpoint."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.errors import StorageUnavailable
from pyalluxio.master.ops import list_keys
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.key_listing_pb2 import Wanted
from tests.support.master.master_harness import Disk, Harness


async def page(cluster: Harness, after: str = "", count: int = 1000, prefix: str = "") -> Any:
    listing = messages.ListStatusPOptions(recursive=True, loadMetadataType=messages.ONCE)
    options = messages.ListStatusPartialPOptions(options=listing, keys=Wanted(after=after, count=count, prefix=prefix))
    return (
        await cluster.call("list_status_partial", messages.ListStatusPartialPRequest(path="/m", options=options))
    ).keys


async def positions(cluster: Harness, after: str = "", count: int = 1000, prefix: str = "") -> list[str]:
    found: list[str] = []
    while True:
        got = await page(cluster, after, count, prefix)
        found += got.positions
        if not got.HasField("next"):
            return found
        after = got.next


async def test_only_the_directories_of_a_listing_are_loaded() -> None:
    """A prefix in a bucket of millions of keys must not list its neighbours; every key below it must be found."""
    async with Disk().master() as cluster:
        storage = await cluster.new_mount("/m")
        for path in ("a/x/1", "a-b/2", "ab", "other/3"):
            await storage.put(f"/top/{path}")
        assert await positions(cluster, prefix="a") == ["a-b/", "a-b/2", "a/", "a/x/", "a/x/1", "ab"]
        assert (await cluster.status("/m/other", load=messages.NEVER)).length == 0


async def test_a_storage_that_fails_does_not_look_empty() -> None:
    """`aws s3 sync --delete` would delete the copies of the keys that are missing."""
    async with Disk().master() as cluster:
        storage = await cluster.new_mount("/m")
        await storage.put("/top/d/f")
        await cluster.names("/m")
        storage.break_down()
        with pytest.raises(StorageUnavailable, match="top/d cannot be listed"):
            await positions(cluster)


@pytest.mark.parametrize("count", [1, 2, 1000])
async def test_a_step_is_bounded_also_among_files_that_are_not_shown(
    monkeypatch: pytest.MonkeyPatch, count: int
) -> None:
    """Many open files would block the leader in one step, or end the listing early."""
    monkeypatch.setattr(list_keys, "EXAMINED_MAX", 3)
    async with Disk().master() as cluster:
        storage = await cluster.new_mount("/m")
        for path in ("a", "z"):
            await storage.put(f"/top/{path}")
        for number in range(7):
            await cluster.create(f"/m/open{number}")
        assert (await page(cluster, "a", count)).next == "open2"
        assert await positions(cluster, count=count) == ["a", "z"]
