"""A small file whose writer can start over: it only has an id until one commit creates and completes it."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.errors import AccessDenied, DirectoryNotEmpty, FileAlreadyExists, FileDoesNotExist
from pyalluxio.ids import first_block_id
from pyalluxio.master.blocks.unknown_blocks import PATIENCE_MS
from pyalluxio.master.state.ids import CONTAINER_RESERVATION
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.block_master_pb2 import BlockHeartbeatPRequest, CommitBlockPRequest, NotifyWorkerIdPRequest
from tests.support.master.block_master_fakes import first_message, net_address, stream_of
from tests.support.master.master_harness import ASYNC_THROUGH, CACHE_THROUGH, MUST_CACHE, OWNER, Disk, Harness
from tests.support.master.publishing import BEGIN, step
from tests.support.master.whole_files import identified, pass_time, prepared
from tests.support.waiting import until


class Writer:
    """Makes the calls of `write_bytes`, and that of its worker."""

    def __init__(self, cluster: Harness, path: str = "/d/f", **options: Any) -> None:
        self.cluster, self.path = cluster, path
        usual = {"blockSizeBytes": 10, "replicationMax": -1, "writeType": MUST_CACHE, "mayBeDeferred": True}
        self.options = identified(messages.CreateFilePOptions(**{**usual, "lengthBytes": 5, **options}))

    async def create(self, user: str = OWNER) -> Writer:
        request = messages.CreateFilePRequest(path=self.path, options=self.options)
        self.created = await self.cluster.call("create_file", request, user)
        self.file_id = self.created.fileInfo.fileId
        self.completion = identified(messages.CompleteFilePOptions(fileId=self.file_id, xattr={"sum": b"1"}))
        if self.options.writeType == ASYNC_THROUGH:
            self.completion.asyncPersistOptions.SetInParent()
        return self

    async def put(self, worker_id: int) -> Writer:
        request = CommitBlockPRequest(workerId=worker_id, blockId=self.created.onlyBlockId, length=5, tierAlias="MEM")
        request.needsFile = True
        await self.cluster.blocks.commit_block(request, None)
        return self

    async def complete(self) -> None:
        await self.cluster.call("complete_file", messages.CompleteFilePRequest(path=self.path, options=self.completion))


@pytest.mark.parametrize("is_pinned", [False, True])
@pytest.mark.parametrize("write_type", [MUST_CACHE, ASYNC_THROUGH])
async def test_one_commit_makes_the_same_file_as_two(write_type: int, is_pinned: bool) -> None:
    disk, statuses, commits = Disk(), [], []
    async with disk.master() as cluster:
        worker_id = await prepared(cluster)
        await cluster.set("/d", pinned=is_pinned)
        await cluster.heartbeat(worker_id)
        for path, may_be_deferred in (("/d/a", False), ("/d/b", True)):
            before = len(disk.log)
            writer = Writer(cluster, path, mayBeDeferred=may_be_deferred, writeType=write_type, xattr={"own": b"2"})
            writer.options.commonOptions.ttl, writer.options.xattrPropStrat = 10**9, messages.LEAF_NODE
            await (await writer.create()).put(worker_id)
            assert await cluster.exists(path) is not may_be_deferred
            await writer.complete()
            commits.append(len(disk.log) - before)
            status = await cluster.status(path)
            assert [(each.blockInfo.blockId, each.blockInfo.length) for each in status.fileBlockInfos] == [
                (writer.created.onlyBlockId, 5)
            ]
            assert (writer.file_id in await cluster.heartbeat(worker_id)) is (write_type == ASYNC_THROUGH)
            for own in ("fileId", "name", "path", "ufsPath", "blockIds", "fileBlockInfos"):
                status.ClearField(own)
            statuses.append(status)
        assert (commits, statuses[1], dict((await cluster.status("/d")).xattr)) == ([2, 1], statuses[0], {})
    async with disk.master() as writer.cluster:
        await writer.complete()  # the reply was lost with the leader
    disk.check()


async def test_of_two_writers_the_first_to_complete_gets_the_path() -> None:
    async with Disk().master() as cluster:
        worker_id = await prepared(cluster)
        late, early = [await (await Writer(cluster).create()).put(worker_id) for _ in range(2)]
        await early.complete()
        with pytest.raises(FileAlreadyExists):
            await late.complete()
        await cluster.delete("/d/f", alluxioOnly=True, unfinishedFileId=late.file_id)
        assert (await cluster.status("/d/f")).fileId == early.file_id
        keepers_of = cluster.master.block_master.registry.keepers_of
        assert [bool(keepers_of(each.created.onlyBlockId)) for each in (late, early)] == [False, True]


async def test_refusals_come_before_any_byte_is_sent() -> None:
    async with Disk().master() as cluster:
        await cluster.cached_file("/d/f", [await prepared(cluster)])
        for path, user, error in (
            ("/d/f", OWNER, FileAlreadyExists),
            ("/e/f", OWNER, FileDoesNotExist),
            ("/d/g", "stranger", AccessDenied),
        ):
            with pytest.raises(error):
                await Writer(cluster, path).create(user)


@pytest.mark.parametrize(
    ("path", "options"),
    [("/d/f", {"writeType": CACHE_THROUGH}), ("/d/f", {"lengthBytes": 11}), ("/d/new/f", {"recursive": True})],
)
async def test_other_files_are_created_at_once(path: str, options: dict[str, Any]) -> None:
    async with Disk().master() as cluster:
        await prepared(cluster)
        writer = await Writer(cluster, path, **options).create()
        assert (writer.created.isDeferred, await cluster.exists(path)) == (False, True)


async def test_a_dead_writer_does_not_keep_its_directory() -> None:
    """The directory looks empty, and could not be deleted for ten minutes."""
    async with Disk().master() as cluster:
        worker_id = await prepared(cluster)
        writer = await (await Writer(cluster, recursive=True).create()).put(worker_id)
        await cluster.delete("/d")
        with pytest.raises(FileDoesNotExist):
            await writer.complete()
        assert not await cluster.exists("/d")


async def test_the_block_of_an_earlier_leaders_reservation_is_freed() -> None:
    """In the journal it would count as known, and stay until the next check of integrity."""
    disk = Disk()
    async with disk.master() as cluster:
        worker_id = await prepared(cluster)
        writer = await Writer(cluster).create()
        cluster.journal.lose()
        cluster.journal.lead()
        await until(lambda: cluster.master.is_serving)
        await writer.put(worker_id)
        await pass_time(cluster, worker_id, 2 * PATIENCE_MS)
        blocks, block_id = cluster.master.block_master, writer.created.onlyBlockId
        assert (blocks.metadata.block_length(block_id), [*blocks.registry.keepers_of(block_id)]) == (None, [])


async def test_a_standby_misses_a_block_that_it_heard_of_before_its_file() -> None:
    """It took the block for an orphan, and as the next leader it showed no loss."""
    disk, standby_disk = Disk(), Disk()
    async with disk.master() as cluster:
        worker_id = await prepared(cluster)
        writer = await (await Writer(cluster).create()).put(worker_id)
        await writer.complete()
    block_id = writer.created.onlyBlockId
    async with standby_disk.master(leads=False) as standby:
        await standby.blocks.notify_worker_id(
            NotifyWorkerIdPRequest(workerId=worker_id, workerNetAddress=net_address("w1")), None
        )
        stream = stream_of([first_message(worker_id, [block_id])])
        assert [answer async for answer in standby.blocks.register_worker_stream(stream, None)]
        standby_disk.log.extend(disk.log)
        standby.journal.replay()
        await until(lambda: standby.master.pipeline.applied_index == len(disk.log) - 1)
        report = BlockHeartbeatPRequest(workerId=worker_id, removedBlockIds=[block_id])
        await standby.blocks.block_heartbeat(report, None)
        assert {*standby.master.block_master.registry.blocks.lost} == {block_id}


async def test_no_leader_gives_a_reserved_id_to_another_file() -> None:
    """A worker may have a block of it, which would pass for the content of the other file."""
    file_ids = []
    async with Disk().master() as cluster:
        await prepared(cluster)
        for count in (CONTAINER_RESERVATION + 10, 10, 10):
            for _ in range(count):
                writer = await Writer(cluster).create()
                file_ids.append(writer.file_id)
                await cluster.delete("/d/f", alluxioOnly=True, unfinishedFileId=writer.file_id)
            cluster.journal.lose()
            cluster.journal.lead()
            await until(lambda: cluster.master.is_serving)
    assert len(set(file_ids)) == len(file_ids)


async def test_a_path_that_was_absent_meanwhile_is_found_in_the_storage_later() -> None:
    async with Disk().master() as cluster:
        worker_id = await cluster.worker()
        writer = await (await Writer(cluster, "/f", writeType=ASYNC_THROUGH).create()).put(worker_id)
        assert not await cluster.exists("/f")
        await writer.complete()
        await cluster.persist("/f", worker_id)
        await cluster.delete("/f", alluxioOnly=True)
        assert await cluster.exists("/f")


async def test_no_writer_completes_a_reserved_file_without_its_publication() -> None:
    """It would count as stored, and show whatever object another program has at that path."""
    async with Disk().master() as cluster:
        worker_id = await prepared(cluster)
        writer = await Writer(
            cluster, "/f", writeType=CACHE_THROUGH, mayAwaitPublication=True, session={"id": 1}
        ).create()
        assert writer.created.isDeferred
        writer.created.onlyBlockId = first_block_id(writer.file_id)
        with pytest.raises(FileDoesNotExist, match="no worker has stored it"):
            await (await writer.put(worker_id)).complete()
        assert not await cluster.exists("/f")


async def test_a_reserved_file_is_not_stored_with_outdated_permissions() -> None:
    """Its worker has the mode from before the chmod."""
    async with Disk().master() as cluster:
        await cluster.through_file("/f")
        options = {"mayAwaitPublication": True, "overwrite": True, "hasDefaultMode": True, "session": {"id": 1}}
        info = (await Writer(cluster, "/f", writeType=CACHE_THROUGH, **options).create()).created.fileInfo
        await cluster.set("/f", mode=0o600)
        with pytest.raises(FileDoesNotExist, match="other permissions"):
            await step(cluster, BEGIN, info.ufsPath, fileId=info.fileId, number=1, length=5)


@pytest.mark.parametrize("fate", ["deleted", "lost"])
async def test_a_block_that_waits_for_its_completion_is_not_overlooked(fate: str) -> None:
    """No file lists it yet. It would keep its space, or be missing without a report."""
    async with Disk().master() as cluster:
        worker_id, registry = await prepared(cluster), cluster.master.block_master.registry
        await pass_time(cluster, worker_id, PATIENCE_MS)
        writer = await Writer(cluster, lengthBytes=None, session={"id": 1}).create()
        block_id = writer.created.onlyBlockId = writer.completion.onlyBlockId = first_block_id(writer.file_id)
        await writer.put(worker_id)
        if fate == "deleted":
            await cluster.delete("/d/f")
            assert not registry.keepers_of(block_id)
        else:
            await cluster.blocks.block_heartbeat(
                BlockHeartbeatPRequest(workerId=worker_id, removedBlockIds=[block_id]), None
            )
            writer.completion.onlyBlockBytes = 5
            await writer.complete()
            assert {*registry.blocks.lost} == {block_id}


async def test_a_writer_that_never_publishes_keeps_its_directory_only_briefly() -> None:
    """At first it counts as an incomplete file would. But no user could see or delete what keeps the directory."""
    async with Disk().master() as cluster:
        worker_id = await cluster.worker()
        await cluster.through_file("/d/first")
        await cluster.delete("/d/first")
        await Writer(cluster, writeType=CACHE_THROUGH, mayAwaitPublication=True, session={"id": 1}).create()
        with pytest.raises(DirectoryNotEmpty):
            await cluster.delete("/d")
        await pass_time(cluster, worker_id, 60_000)
        await cluster.delete("/d")
