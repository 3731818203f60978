"""Which protocol creates a file, and why one that is written through gets its inode before its object."""

from __future__ import annotations

import asyncio
import hashlib
from typing import Any

import pytest
from msgspec.structs import replace

from pyalluxio.master.persist import publications
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.block_master_pb2 import CommitBlockPRequest
from tests.support.master.master_harness import CACHE_THROUGH, Disk, Harness
from tests.support.master.publishing import BEGIN, DATA, END, is_waiting, publish, step
from tests.support.master.whole_files import identified
from tests.support.storage import memory_ufs
from tests.support.waiting import until

SMALL = {"lengthBytes": len(DATA)}
REPEATABLE = {**SMALL, "mayBeDeferred": True}
PUBLISHED = {**SMALL, "mayAwaitPublication": True, "session": {"id": 1}}
REPLACING = {"overwrite": True, "replaceWhenComplete": True}
UPLOAD = {"lengthBytes": 25, "withAllBlocks": True, "hiddenUntilComplete": True}


async def create(cluster: Harness, path: str, write_type: int, **options: Any) -> Any:
    usual = {"blockSizeBytes": 10, "replicationMax": -1, "recursive": True, "writeType": write_type}
    request = messages.CreateFilePRequest(path=path, options=identified(messages.CreateFilePOptions(**usual | options)))
    return await cluster.call("create_file", request)


async def test_the_choice_of_a_protocol() -> None:
    """Clients learn from the reply which protocol applies."""
    cache, through = messages.MUST_CACHE, CACHE_THROUGH
    rows = [
        # path, write type, options; the file is: reserved, given its blocks, at a temporary path
        ("/d/official", cache, {}, (False, False, False)),
        ("/d/known length", cache, SMALL, (False, True, False)),
        ("/d/two blocks", cache, {**REPEATABLE, "lengthBytes": 15}, (False, False, False)),
        ("/d/repeatable", cache, REPEATABLE, (True, True, False)),
        ("/missing/directory", cache, REPEATABLE, (False, True, False)),
        ("/d/first", cache, REPEATABLE | REPLACING, (True, True, True)),
        ("/d/first", cache, REPLACING, (False, False, True)),
        ("/d/upload", cache, UPLOAD, (True, True, True)),
        ("/d/through", through, REPEATABLE | REPLACING, (False, True, False)),
        ("/d/first", through, REPEATABLE | REPLACING, (False, True, True)),
        ("/not/stored", through, REPEATABLE, (False, True, False)),
        ("/d/published", through, PUBLISHED, (True, False, False)),
        ("/d/first", through, PUBLISHED | REPLACING, (True, False, True)),
        ("/d/only stored", messages.THROUGH, PUBLISHED, (True, False, False)),
        ("/d/no session", through, PUBLISHED | {"session": None}, (False, True, False)),
        ("/missing/in the storage", through, PUBLISHED, (False, True, False)),
        ("/nor/stored", through, UPLOAD | REPLACING, (False, True, True)),
        ("/d/uncached", messages.THROUGH, REPEATABLE, (False, False, False)),
    ]
    async with Disk().master() as cluster:
        await cluster.through_file("/d/first")
        for path, write_type, options, expected in rows:
            reply = await create(cluster, path, write_type, **options)
            chosen = (reply.isDeferred, reply.HasField("onlyBlockId"), reply.fileInfo.path != path)
            assert chosen == expected, (path, options)


class Put:
    """The calls of a writer of the object /d/f, and those of its worker."""

    def __init__(self, info: Any) -> None:
        self.info = info
        self.named = {"fileId": info.fileId, "number": info.fileId}

    @classmethod
    async def cached(cls, cluster: Harness, **changed: Any) -> Put:
        await cluster.through_file("/d/first")
        assert await cluster.names("/d") == ["/d/first"]
        worker_id = await cluster.worker()
        reply = await create(cluster, "/d/f", CACHE_THROUGH, **REPEATABLE | REPLACING | changed)
        if reply.HasField("onlyBlockId"):
            block = CommitBlockPRequest(
                workerId=worker_id, blockId=reply.onlyBlockId, length=len(DATA), tierAlias="MEM"
            )
            await cluster.blocks.commit_block(block, None)
        return cls(reply.fileInfo)

    async def begin(self, cluster: Harness, **announced: Any) -> None:
        await step(cluster, BEGIN, self.info.ufsPath, **self.named, **{"length": len(DATA), **announced})

    async def end(self, cluster: Harness, **report: Any) -> None:
        await step(cluster, END, self.info.ufsPath, **self.named, **report)

    async def give_up(self, cluster: Harness) -> None:
        await cluster.delete("/d/f", unfinishedFileId=self.info.fileId)


async def complete_files(cluster: Harness) -> dict[str, dict[str, bytes]]:
    """Return the attributes of the files that readers get after a sync, except the first one."""
    infos = await cluster.infos("/d", interval_ms=0)
    return {info.path: dict(info.xattr) for info in infos if info.completed and info.path != "/d/first"}


@pytest.mark.parametrize("is_reported", [False, True])
@pytest.mark.parametrize("writer", ["completes", "dies"])
async def test_a_leader_that_dies_leaves_no_object_without_its_attributes(writer: str, is_reported: bool) -> None:
    """It would be loaded as another program's object, and served without its ETag, content type and tags."""
    disk = Disk()
    async with disk.master() as cluster:
        put = await Put.cached(cluster)
        await put.begin(cluster)
        report = await publish(cluster, put.info)
        if is_reported:
            await put.end(cluster, **report)
    async with disk.master() as cluster:
        assert await complete_files(cluster) == {}
        if not is_reported:
            await put.end(cluster, **report)
        if writer == "completes":
            await cluster.complete("/d/f", fileId=put.info.fileId, ufsLength=len(DATA), xattr={"etag": b"1"})
            assert await complete_files(cluster) == {"/d/f": {"etag": b"1"}}
        else:
            await cluster.delete("/d/f")
            assert "/data/d/f" not in disk.ufs.paths()
    disk.check()


@pytest.mark.parametrize("length_bytes", [len(DATA), None], ids=["known length", "stream"])
@pytest.mark.parametrize("worker", ["dies", "loses the storage's reply"])
async def test_an_object_that_no_worker_reports_is_deleted_with_its_file(
    worker: str, length_bytes: int | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The client got an error, and the object would appear after all, without its attributes."""
    disk = Disk()
    async with disk.master() as cluster:
        put = await Put.cached(cluster, lengthBytes=length_bytes)
        await put.begin(cluster)
        await publish(cluster, put.info)
        if worker == "dies":
            monkeypatch.setattr(publications, "SILENT_S", 0.01)
        await (put.begin if worker == "dies" else put.end)(cluster)
        await put.give_up(cluster)
        assert await complete_files(cluster) == {}
        assert disk.ufs.paths() == ["/data", "/data/d", "/data/d/first"]
    disk.check()


@pytest.mark.parametrize("theirs", ["is older", "has another length", "must not be replaced"])
async def test_the_object_of_another_program_stays_when_a_worker_fails(theirs: str) -> None:
    """Neither version would be left."""
    disk = Disk()
    async with disk.master() as cluster:
        put = await Put.cached(cluster, overwrite=theirs != "must not be replaced")
        if theirs == "is older":
            await publish(cluster, put.info, b"their")
        await put.begin(cluster)
        if theirs != "is older":
            await publish(cluster, put.info, b"theirs" if theirs == "has another length" else b"their")
        await put.end(cluster)
        await put.give_up(cluster)
        assert "/data/d/f" in disk.ufs.paths()


@pytest.fixture
def md5_hashes(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the storage content hashes that a worker can predict, like those of S3."""
    monkeypatch.setattr(memory_ufs, "_content_hash", lambda node: md5_of(node.data))


def md5_of(data: bytes) -> str:
    return hashlib.md5(data, usedforsecurity=False).hexdigest()


@pytest.mark.usefixtures("md5_hashes")
@pytest.mark.parametrize("stored", ["ours", "theirs", "an equal older one"])
async def test_an_announced_object_is_known_after_worker_and_leader_died_together(stored: str) -> None:
    """Their host lost power. Deleting the incomplete file made its object appear, without its attributes."""
    disk = Disk()
    async with disk.master() as cluster:
        put = await Put.cached(cluster)
        if stored == "an equal older one":
            await publish(cluster, put.info)
        await put.begin(cluster, contentHash=md5_of(DATA))
        if stored != "an equal older one":
            await publish(cluster, put.info, DATA if stored == "ours" else b"their")
    async with disk.master() as cluster:
        await cluster.delete("/d/f")
        assert ("/data/d/f" in disk.ufs.paths()) == (stored != "ours")
    disk.check()


@pytest.mark.usefixtures("md5_hashes")
@pytest.mark.parametrize("length_bytes", [len(DATA), None], ids=["known length", "stream"])
@pytest.mark.parametrize("data", [DATA, b"their"])
async def test_an_announced_hash_protects_another_object_of_that_length(data: bytes, length_bytes: int | None) -> None:
    """Another program stores its version while the worker fails, and versions often have one length."""
    disk = Disk()
    async with disk.master() as cluster:
        put = await Put.cached(cluster, lengthBytes=length_bytes)
        await put.begin(cluster, contentHash=md5_of(DATA))
        await publish(cluster, put.info, data)
        await put.end(cluster)
        await put.give_up(cluster)
        assert ("/data/d/f" in disk.ufs.paths()) == (data != DATA)


@pytest.mark.parametrize("is_reported", [False, True])
async def test_an_object_is_deleted_with_its_file_despite_a_wrong_prediction(
    is_reported: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In a bucket that encrypts with KMS, an ETag is not the MD5 that the worker has announced."""
    as_status = memory_ufs._as_status
    monkeypatch.setattr(memory_ufs, "_as_status", lambda *of: replace(as_status(*of), is_hash_opaque=True))
    disk = Disk()
    async with disk.master() as cluster:
        put = await Put.cached(cluster)
        await put.begin(cluster, contentHash=md5_of(DATA))
        report = await publish(cluster, put.info)
        await put.end(cluster, **(report if is_reported else {}))
        await put.give_up(cluster)
        assert "/data/d/f" not in disk.ufs.paths()


@pytest.mark.parametrize("is_bucket", [False, True])
async def test_only_a_file_in_a_folder_waits_for_a_look_at_its_path(is_bucket: bool) -> None:
    """An object that overtakes the look counts as an older one. In a bucket, a condition saves the look."""
    disk = Disk()
    async with disk.master() as cluster:
        put = await Put.cached(cluster)
        disk.ufs.is_object_store = is_bucket
        disk.ufs.waiting["status"] = answered = asyncio.Event()
        if not is_bucket:
            beginning = await is_waiting(put.begin(cluster))
            answered.set()
            await beginning
        else:
            await asyncio.wait_for(put.begin(cluster), 5)
            answered.set()
        await put.end(cluster, **await publish(cluster, put.info))
        await until(lambda: len(cluster.master.file_system.locks) == 0)


async def test_the_new_folders_of_a_hidden_file_do_not_expire() -> None:
    """They got the TTL that cleans up after a dead writer, and were deleted with all their files."""
    async with Disk().master() as cluster:
        hidden = await cluster.create("/a/b/f", hiddenUntilComplete=True)
        assert hidden.ttl > 0
        assert [(await cluster.status(path)).ttl for path in ("/a", "/a/b")] == [-1, -1]
