"""A file of linked blocks, which has no inode until one commit creates all of it."""

from __future__ import annotations

import asyncio

import pytest

from pyalluxio.errors import AccessDenied, DirectoryNotEmpty, FileAlreadyExists, FileDoesNotExist
from pyalluxio.master.blocks.unknown_blocks import PATIENCE_MS
from pyalluxio.master.namespace import reserved_files
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.block_master_pb2 import BlockHeartbeatPRequest, CommitBlockPRequest
from pyalluxio.wire.server.handlers import Call
from tests.support.master.master_harness import ASYNC_THROUGH, MUST_CACHE, OWNER, Disk, Harness, settle
from tests.support.master.whole_files import identified, pass_time, prepared
from tests.support.waiting import until

LENGTHS = (10, 10, 5)


class Writer:
    """Makes the calls of a client that links blocks, and those of its worker."""

    def __init__(self, cluster: Harness, worker_id: int, write_type: int = MUST_CACHE, overwrite: bool = True) -> None:
        self.cluster, self.worker_id = cluster, worker_id
        options = messages.CreateFilePOptions(
            blockSizeBytes=10, replicationMax=-1, writeType=write_type, lengthBytes=sum(LENGTHS), overwrite=overwrite
        )
        options.hiddenUntilComplete = options.withAllBlocks = True
        self.creation = messages.CreateFilePRequest(path="/d/f", options=identified(options))

    async def link(self, user: str = OWNER) -> Writer:
        created = await self.cluster.call("create_file", self.creation, user)
        self.path, self.file_id = created.fileInfo.path, created.fileInfo.fileId
        self.block_ids = [created.onlyBlockId + number for number in range(len(LENGTHS))]
        for block_id, length in zip(self.block_ids, LENGTHS, strict=True):
            request = CommitBlockPRequest(workerId=self.worker_id, blockId=block_id, length=length, tierAlias="MEM")
            await self.cluster.blocks.commit_block(request, None)
        overwrite = self.creation.options.overwrite
        options = identified(messages.RenamePOptions(replaceFile=overwrite, completeFile=not overwrite))
        self.renaming = messages.RenamePRequest(path=self.path, dstPath="/d/f", options=options)
        options = identified(messages.CompleteFilePOptions(fileId=self.file_id, nextRename=self.renaming))
        self.completion = messages.CompleteFilePRequest(path=self.path, options=options)
        return self

    async def complete(self, user: str = OWNER) -> None:
        await self.cluster.call("complete_file", self.completion, user)

    async def close(self) -> None:
        await self.complete()
        await self.cluster.call("rename", self.renaming)

    async def give_up(self) -> None:
        await self.cluster.delete(self.path, alluxioOnly=True, unfinishedFileId=self.file_id)

    async def lose(self, block_ids: list[int]) -> None:
        report = BlockHeartbeatPRequest(workerId=self.worker_id, removedBlockIds=block_ids)
        await self.cluster.blocks.block_heartbeat(report, None)

    async def is_evictable(self) -> bool:
        request = messages.GetPinnedFileIdsPRequest(askedFileIds=[self.file_id])
        answer = await self.cluster.workers.get_pinned_file_ids(request, Call(Identity(OWNER, OWNER)))
        return self.file_id in answer.evictableFileIds

    def is_freed(self) -> bool:
        return not any(map(self.cluster.master.block_master.registry.keepers_of, self.block_ids))

    async def is_there(self) -> bool:
        found = await self.cluster.status("/d/f")
        located = [len(block.blockInfo.locations) for block in found.fileBlockInfos]
        return (found.completed, found.length, found.ttl, list(found.blockIds), located) == (
            *(True, sum(LENGTHS), -1),
            *(self.block_ids, [1] * len(LENGTHS)),
        )


@pytest.mark.parametrize("old", [None, "cached", "stored"])
async def test_one_entry_makes_the_file_and_calls_may_be_repeated(old: str | None) -> None:
    disk = Disk()
    async with disk.master() as cluster:
        worker_id = await prepared(cluster)
        if old is not None:
            await (cluster.cached_file("/d/f", [worker_id]) if old == "cached" else cluster.through_file("/d/f"))
        before = len(disk.log)
        writer = await Writer(cluster, worker_id, ASYNC_THROUGH).link()
        assert len(disk.log) == before
        await writer.complete()
        assert await writer.is_there()
        await writer.close()
        assert len(disk.log) == before + 1
    async with disk.master() as writer.cluster:
        await writer.cluster.worker(block_ids=writer.block_ids)
        await writer.close()
        assert await writer.is_there()
        assert await writer.cluster.names("/d") == ["/d/f"]
    disk.check()


async def test_a_stored_file_is_replaced_only_after_its_storage_has_dropped_it() -> None:
    """Otherwise its content would come back when the new file is deleted."""
    disk = Disk()
    async with disk.master() as cluster:
        worker_id = await prepared(cluster)
        old = await cluster.through_file("/d/f")
        writer = await Writer(cluster, worker_id).link()
        await writer.complete()
        assert (await cluster.status("/d/f")).fileId == old.fileId
        await writer.close()
        assert await writer.is_there()
        assert await disk.ufs.status("/data/d/f") is None
    disk.check()


async def test_a_file_that_appears_meanwhile_stays_without_overwrite() -> None:
    async with Disk().master() as cluster:
        worker_id = await prepared(cluster)
        writer = await Writer(cluster, worker_id, overwrite=False).link()
        other = await cluster.cached_file("/d/f", [worker_id])
        with pytest.raises(FileAlreadyExists):
            await writer.close()
        await writer.give_up()
        assert (await cluster.status("/d/f")).fileId == other.fileId
        assert writer.is_freed()


async def test_its_blocks_stay_while_it_may_be_created() -> None:
    """Without an inode they look like those of a deleted file, and the parts that they come from are deleted next."""
    async with Disk().master() as cluster:
        worker_id = await prepared(cluster)
        writer, abandoned = [await Writer(cluster, worker_id).link() for _ in range(2)]
        await pass_time(cluster, worker_id, 3 * PATIENCE_MS)
        assert not await writer.is_evictable()
        await writer.close()
        await pass_time(cluster, worker_id, reserved_files.USABLE_S * 1000)
        with pytest.raises(FileDoesNotExist, match="write it again"):
            await abandoned.complete()
        await pass_time(cluster, worker_id, reserved_files.PROTECTED_S * 1000)
        assert (await abandoned.is_evictable(), abandoned.is_freed()) == (True, True)
        assert (await writer.is_evictable(), writer.is_freed()) == (False, False)


@pytest.mark.parametrize("when", ["during the commit", "after it"])
async def test_its_blocks_are_missed_from_the_first_moment(when: str) -> None:
    """Blocks that the master takes for orphans do not count as lost, and the file would look intact."""
    async with Disk().master() as cluster:
        writer = await Writer(cluster, await prepared(cluster)).link()
        cluster.journal.is_held = when == "during the commit"
        closing = asyncio.create_task(writer.close())
        await (settle() if cluster.journal.is_held else closing)
        await writer.lose(writer.block_ids)
        cluster.journal.release()
        await closing
        assert {*cluster.master.block_master.registry.blocks.lost} == {*writer.block_ids}


async def test_it_replaces_nothing_if_a_block_has_vanished() -> None:
    async with Disk().master() as cluster:
        worker_id = await prepared(cluster)
        old = await cluster.cached_file("/d/f", [worker_id])
        writer = await Writer(cluster, worker_id).link()
        await writer.lose(writer.block_ids[-1:])
        with pytest.raises(FileDoesNotExist, match="No worker has block"):
            await writer.close()
        assert (await cluster.status("/d/f")).fileId == old.fileId


async def test_another_leadership_does_not_create_it() -> None:
    """A master that led in between may have let its blocks be evicted."""
    async with Disk().master() as cluster:
        writer = await Writer(cluster, await prepared(cluster)).link()
        cluster.journal.lose()
        cluster.journal.lead()
        await until(lambda: cluster.master.is_serving)
        with pytest.raises(FileDoesNotExist):
            await writer.complete()
        assert await cluster.names("/d") == []
        assert (await Writer(cluster, writer.worker_id).link()).file_id != writer.file_id


async def test_a_writer_that_gives_up_cannot_take_the_blocks_of_a_proposed_file() -> None:
    """The entry is committed all the same, and the file would appear without its content."""
    async with Disk().master() as cluster:
        writer = await Writer(cluster, await prepared(cluster)).link()
        cluster.journal.is_held = True
        completing = asyncio.create_task(writer.complete())
        await settle()
        completing.cancel()
        giving_up = asyncio.create_task(writer.give_up())
        await settle()
        assert (await writer.is_evictable(), writer.is_freed()) == (False, False)
        cluster.journal.release()
        await asyncio.gather(completing, giving_up, return_exceptions=True)
        assert await writer.is_there()
        assert not writer.is_freed()


async def test_a_refused_file_is_freed_when_its_writer_gives_up() -> None:
    """Its blocks count towards the quota, and the proxy needs that room for another attempt."""
    async with Disk().master() as cluster:
        writer = await Writer(cluster, await prepared(cluster)).link()
        with pytest.raises(DirectoryNotEmpty):  # the proxy removes a folder with its last key
            await cluster.delete("/d", alluxioOnly=True)
        await cluster.delete("/d", alluxioOnly=True, recursive=True)
        with pytest.raises(FileDoesNotExist):
            await writer.complete()
        await writer.give_up()
        assert (await writer.is_evictable(), writer.is_freed()) == (True, True)


@pytest.mark.parametrize("is_new", [False, True], ids=["directory exists", "directory is new"])
@pytest.mark.parametrize("is_renamed", [False, True], ids=["deleted", "renamed"])
async def test_its_directory_does_not_come_back(is_new: bool, is_renamed: bool) -> None:
    """A writer that asks for missing parents gets them when it begins, and not again when it ends."""
    async with Disk().master() as cluster:
        writer = Writer(cluster, await (cluster.worker() if is_new else prepared(cluster)))
        writer.creation.options.recursive = True
        await writer.link()
        await (cluster.rename("/d", "/e") if is_renamed else cluster.delete("/d", alluxioOnly=True, recursive=True))
        with pytest.raises(FileDoesNotExist):
            await writer.close()
        assert not await cluster.exists("/d")


async def test_other_users_neither_reserve_nor_complete_it() -> None:
    async with Disk().master() as cluster:
        worker_id = await prepared(cluster)
        with pytest.raises(AccessDenied):
            await Writer(cluster, worker_id).link("stranger")
        writer = await Writer(cluster, worker_id).link()
        with pytest.raises(FileDoesNotExist):
            await writer.complete("stranger")
        await writer.close()
        assert await writer.is_there()


async def test_beyond_the_limit_files_are_created_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reserved_files, "FILES_MAX", 1)
    async with Disk().master() as cluster:
        worker_id = await prepared(cluster)
        first, second = [await Writer(cluster, worker_id).link() for _ in range(2)]
        assert (await cluster.exists(first.path), await cluster.exists(second.path)) == (False, True)
        await second.close()
        assert await second.is_there()
