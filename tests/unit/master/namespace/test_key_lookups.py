"""The master looks up a file that is being opened by its key alone, with the usual answers."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

from pyalluxio.errors import AccessDenied, FileDoesNotExist, InvalidPath, StorageUnavailable
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.ufs.objects.objects import Permissions, Stored
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import OWNER, Harness
from tests.support.master.memory_bucket import MemoryBucket


class Site:
    """A master in front of a bucket."""

    def __init__(self, master: Harness, bucket: MemoryBucket) -> None:
        self.master = master
        self.bucket = bucket
        bucket.taken()

    def store(self, *keys: str, length_bytes: int = 10) -> None:
        for key in keys:
            self.bucket.objects[key] = Stored(key, length_bytes, 1000, self.bucket.store(key).content_hash)

    async def open(self, path: str, user: str = OWNER, **more: Any) -> Any:
        options = messages.GetStatusPOptions(loadMetadataType=messages.ONCE, accessMode=common_pb2.READ, **more)
        return await self.master.call("get_status", messages.GetStatusPRequest(path=path, options=options), user)


@pytest.fixture(params=["1min", "immutable"])
async def site(request: pytest.FixtureRequest) -> AsyncIterator[Site]:
    bucket = MemoryBucket()
    async with bucket.disk(**{MAX_AGE: request.param, "alluxio.master.ufs.outage.wait": "1ms"}).master() as master:
        yield Site(master, bucket)


async def test_a_file_in_unknown_folders_takes_one_request(site: Site) -> None:
    site.store("a/b/c/f")
    info = (await site.open("/a/b/c/f")).fileInfo
    assert info.length == 10
    assert (await site.open("/a/b/c/f")).fileInfo.fileId == info.fileId
    assert site.bucket.taken() == ["HEAD a/b/c/f"]
    assert (await site.master.status("/a/b/c/f", interval_ms=0)).fileId == info.fileId, "a HEAD finds the same version"
    assert await site.master.names("/a/b") == ["/a/b/c"]


async def test_a_file_that_a_listing_has_lacked_is_committed_before_it_is_read(site: Site) -> None:
    """A job reads `_SUCCESS`, and then lists the files that it announces."""
    site.store("run/part")
    assert await site.master.names("/run") == ["/run/part"]
    site.store("run/_SUCCESS")
    assert (await site.open("/run/_SUCCESS")).fileInfo.length == 10
    assert await site.master.names("/run") == ["/run/_SUCCESS", "/run/part"]


@pytest.mark.parametrize(("mode", "closed"), [(0o700, ""), (0o744, ""), (0o711, ""), (0o755, "/a")])
async def test_a_user_who_may_not_read_is_refused(
    site: Site, monkeypatch: pytest.MonkeyPatch, mode: int, closed: str
) -> None:
    monkeypatch.setattr(site.bucket, "permissions", lambda: asyncio.sleep(0, Permissions("account", "account", mode)))
    site.store("a/b/f")
    if closed:
        await site.master.status(closed)
        await site.master.set(closed, mode=0o700)
    with pytest.raises(AccessDenied):
        await site.open("/a/b/f", "stranger")


async def test_other_paths_cost_at_most_two_requests(site: Site) -> None:
    site.store("folder/f", "deep/er/folder/f", "marker/f")
    site.store("large", length_bytes=1 << 30)
    assert (await site.open("/folder")).fileInfo.folder
    assert site.bucket.taken() == ["HEAD folder", "LIST folder/"]
    assert (await site.open("/deep/er/folder")).fileInfo.folder
    assert site.bucket.taken() == ["HEAD deep/er/folder", "LIST deep/er/folder/"]
    with pytest.raises(FileDoesNotExist):
        await site.open("/folder/missing")
    assert site.bucket.taken() == ["HEAD folder/missing", "LIST folder/missing/"]
    large = (await site.open("/large")).fileInfo
    assert large.length == 1 << 30
    assert site.bucket.taken() == ["HEAD large"]


async def test_an_empty_object_above_others_is_a_directory(site: Site) -> None:
    site.store("marker/f")
    site.store("marker", "empty", length_bytes=0)
    assert (await site.open("/marker")).fileInfo.folder
    assert not (await site.open("/empty")).fileInfo.folder


async def test_paths_below_a_file_or_a_missing_folder_are_refused_as_usual(site: Site) -> None:
    site.store("file")
    with pytest.raises((InvalidPath, FileDoesNotExist)):
        await site.open("/file/f")
    with pytest.raises(FileDoesNotExist):
        await site.open("/no/such/f")
    site.bucket.taken()
    assert not await site.master.exists("/no/other")
    assert not site.bucket.taken()


async def test_a_failure_is_not_a_missing_parent(site: Site) -> None:
    """On a slow line, mkdir told its caller to create a folder that the bucket had."""
    site.store("a/b/f", "known")
    await site.master.status("/known")
    site.bucket.is_away = True
    with pytest.raises(StorageUnavailable):
        await site.master.call("rename", messages.RenamePRequest(path="/known", dstPath="/a/b/new"), OWNER)
    with pytest.raises(StorageUnavailable):
        await site.master.mkdir("/a/b/new", write_type=messages.CACHE_THROUGH, recursive=False)


async def test_a_failure_is_never_absence(site: Site) -> None:
    site.store("f", "g")
    assert (await site.open("/f")).fileInfo.length == 10
    assert site.bucket.taken() == ["HEAD f"]
    site.bucket.is_away = True
    with pytest.raises(StorageUnavailable):
        await site.open("/g")
