"""The master has new files looked up by their workers: with the right permissions, ids and answers, whatever fails."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

from pyalluxio.errors import AccessDenied, FileDoesNotExist, InvalidPath, StorageUnavailable
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.master.namespace.sync.first_reads import Lengths
from pyalluxio.ufs.objects.object_store import key_of
from pyalluxio.ufs.objects.objects import Permissions, Stored
from pyalluxio.wire.blocks.small_blocks import LOOKED_UP_BYTES_MAX, SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.first_read_pb2 import LookUpResponse
from tests.support.master.master_harness import OWNER, Harness
from tests.support.master.memory_bucket import MemoryBucket
from tests.support.waiting import until


class Site:
    """A master in front of a bucket, and the worker that owns all blocks."""

    address = common_pb2.WorkerNetAddress(host="w1", dataPort=1)

    def __init__(self, master: Harness, bucket: MemoryBucket) -> None:
        self.master = master
        self.bucket = bucket
        self.block_ids: dict[str, int] = {}
        self.fails = False
        self.may_answer = asyncio.Event()
        self.may_answer.set()
        master.master.metadata.first_reads._owner_of = lambda block_id: self
        bucket.taken()

    async def look_up(self, request: Any) -> Any:
        key = key_of(request.ufsPath)
        self.block_ids[key] = request.blockId
        self.bucket.requests.append(f"GET {key}")
        found = self.bucket.objects.get(key)
        await self.may_answer.wait()
        if self.fails or self.bucket.is_away:
            return LookUpResponse(result=LookUpResponse.FAILED)
        if found is None:
            return LookUpResponse(result=LookUpResponse.NO_OBJECT)
        return LookUpResponse(
            result=LookUpResponse.FOUND,
            lengthBytes=found.length_bytes,
            lastModifiedMs=found.last_modified_ms,
            contentHash=found.content_hash,
        )

    def store(self, *keys: str, length_bytes: int = 10) -> None:
        for key in keys:
            self.bucket.objects[key] = Stored(key, length_bytes, 1000, self.bucket.store(key).content_hash)

    async def open(self, path: str, user: str = OWNER, **more: Any) -> Any:
        options = messages.GetStatusPOptions(
            loadMetadataType=messages.ONCE, accessMode=common_pb2.READ, readsWhole=True, **more
        )
        return await self.master.call("get_status", messages.GetStatusPRequest(path=path, options=options), user)


@pytest.fixture(params=["1min", "immutable"])
async def site(request: pytest.FixtureRequest) -> AsyncIterator[Site]:
    bucket = MemoryBucket()
    async with bucket.disk(**{MAX_AGE: request.param, "alluxio.master.ufs.outage.wait": "1ms"}).master() as master:
        yield Site(master, bucket)


async def test_a_file_in_unknown_folders_takes_one_request(site: Site) -> None:
    site.store("a/b/c/f")
    info = (await site.open("/a/b/c/f")).fileInfo
    assert (info.length, list(info.blockIds)) == (10, [site.block_ids["a/b/c/f"]])
    assert (await site.open("/a/b/c/f")).fileInfo.fileId == info.fileId
    assert site.bucket.taken() == ["GET a/b/c/f"]
    assert (await site.master.status("/a/b/c/f", interval_ms=0)).fileId == info.fileId, "a HEAD finds the same version"
    assert await site.master.names("/a/b") == ["/a/b/c"]


async def test_the_reader_is_sent_to_the_worker_before_anything_is_committed(site: Site) -> None:
    site.store("d/f", "d/g")
    site.may_answer.clear()
    replies = [await site.open(path, takesContent=True) for path in ("/d/f", "/d/g")]
    assert [reply.lookedUpBlockId for reply in replies] == [site.block_ids["d/f"], site.block_ids["d/g"]]
    assert replies[0].lookedUpAt == site.address and not replies[0].HasField("fileInfo")
    second = asyncio.ensure_future(site.open("/d/f", takesContent=True))
    site.may_answer.set()
    assert list((await second).fileInfo.blockIds) == [site.block_ids["d/f"]]
    await until(lambda: not site.master.master.metadata.in_background)
    assert site.bucket.taken() == ["GET d/f", "GET d/g"]


@pytest.mark.parametrize(
    ("name", "asked"),
    [
        ("check_access", messages.CheckAccessPRequest(path="/d/f", options={"bits": common_pb2.READ})),
        ("check_access", messages.CheckAccessPRequest(path="/d", options={"bits": common_pb2.READ})),
        ("get_status", messages.GetStatusPRequest(path="/d/f", options={"loadMetadataType": messages.NEVER})),
        ("schedule_async_persistence", messages.ScheduleAsyncPersistencePRequest(path="/d/f")),
    ],
)
async def test_calls_that_load_nothing_find_a_file_that_was_just_read(site: Site, name: str, asked: Any) -> None:
    site.store("d/f")
    site.may_answer.clear()
    assert (await site.open("/d/f", takesContent=True)).lookedUpBlockId
    asking = asyncio.ensure_future(site.master.call(name, asked, OWNER))
    asyncio.get_running_loop().call_soon(site.may_answer.set)
    await asking
    assert site.bucket.taken().count("GET d/f") == 1


async def test_a_file_that_a_listing_has_lacked_is_committed_before_it_is_read(site: Site) -> None:
    """A job reads `_SUCCESS`, and then lists the files that it announces."""
    site.store("run/part")
    assert await site.master.names("/run") == ["/run/part"]
    site.store("run/_SUCCESS")
    assert (await site.open("/run/_SUCCESS", takesContent=True)).fileInfo.length == 10
    assert await site.master.names("/run") == ["/run/_SUCCESS", "/run/part"]


async def test_a_listing_leaves_a_file_its_reserved_id(site: Site) -> None:
    """With another id, the content that the worker holds or has cached would belong to no file."""
    site.store("f", "g")
    site.may_answer.clear()
    reply = await site.open("/f", takesContent=True)
    listing = asyncio.ensure_future(site.master.names("/"))
    await until(lambda: "LIST " in site.bucket.requests)
    await until(lambda: site.master.master.metadata.revalidation._inode("/g"))
    await site.open("/g")
    site.may_answer.set()
    assert await listing == ["/f", "/g"]
    assert site.bucket.taken() == ["GET f", "LIST "]
    assert list((await site.master.status("/f")).blockIds) == [reply.lookedUpBlockId]


@pytest.mark.parametrize(("mode", "closed"), [(0o700, ""), (0o744, ""), (0o711, ""), (0o755, "/a")])
async def test_no_worker_is_asked_for_a_user_who_may_not_read(
    site: Site, monkeypatch: pytest.MonkeyPatch, mode: int, closed: str
) -> None:
    monkeypatch.setattr(site.bucket, "permissions", lambda: asyncio.sleep(0, Permissions("account", "account", mode)))
    site.store("a/b/f")
    if closed:
        await site.master.status(closed)
        await site.master.set(closed, mode=0o700)
    with pytest.raises(AccessDenied):
        await site.open("/a/b/f", "stranger", takesContent=True)
    assert not site.block_ids


async def test_other_paths_cost_no_more_than_with_a_head(site: Site) -> None:
    site.store("folder/f", "deep/er/folder/f", "marker/f")
    site.store("large", length_bytes=1 << 30)
    assert (await site.open("/folder")).fileInfo.folder
    assert site.bucket.taken() == ["GET folder", "LIST folder/"]
    assert (await site.open("/deep/er/folder")).fileInfo.folder
    assert site.bucket.taken() == ["GET deep/er/folder", "LIST deep/er/folder/"]
    with pytest.raises(FileDoesNotExist):
        await site.open("/folder/missing")
    assert site.bucket.taken() == ["GET folder/missing", "LIST folder/missing/"]
    large = (await site.open("/large")).fileInfo
    assert (large.length, large.blockIds[0]) == (1 << 30, site.block_ids["large"])
    assert site.bucket.taken() == ["GET large"]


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


async def test_a_failure_is_never_absence(site: Site) -> None:
    site.store("f", "g")
    site.fails = True
    assert (await site.open("/f")).fileInfo.length == 10
    assert site.bucket.taken() == ["GET f", "HEAD f"]
    site.bucket.is_away = True
    with pytest.raises(StorageUnavailable):
        await site.open("/g")


async def test_only_readers_cause_a_get(site: Site) -> None:
    site.store("f", "g")
    await site.master.status("/f")
    await site.open("/g", willRead=False)
    assert site.bucket.taken() == ["HEAD f", "HEAD g"]


def test_the_lengths_of_earlier_files_decide_how_much_is_requested() -> None:
    lengths = Lengths()

    def after(*lengths_bytes: int) -> tuple[int, int]:
        for length_bytes in lengths_bytes:
            lengths.note(1, length_bytes)
        return lengths.bytes_to_ask(1, is_read_whole=True), lengths.bytes_to_ask(1, is_read_whole=False)

    assert after() == (SMALL_BLOCK_BYTES_MAX, 0)
    assert after(1 << 30) == (0, 0)
    assert after(100) == (SMALL_BLOCK_BYTES_MAX, SMALL_BLOCK_BYTES_MAX)
    assert after(500_000, 500_000) == (LOOKED_UP_BYTES_MAX, 0)
    assert after(*[1 << 30] * 4) == (0, 0)
