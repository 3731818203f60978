"""A file that gets its block when it is created."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.errors import FileDoesNotExist, NotLeader
from pyalluxio.master.rpc.block_service import BlockMasterWorkerService
from pyalluxio.master.state import features
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.block_master_pb2 import CommitBlockPRequest
from tests.support.master.master_harness import Disk, Harness


async def create(
    cluster: Harness, operation: int, length_bytes: int = 5, write_type: str = "MUST_CACHE", path: str = "/f"
) -> Any:
    options = messages.CreateFilePOptions(
        blockSizeBytes=10, replicationMax=-1, writeType=write_type, lengthBytes=length_bytes, recursive=True
    )
    options.commonOptions.operationId.mostSignificantBits = operation
    options.commonOptions.operationId.leastSignificantBits = operation
    return await cluster.call("create_file", messages.CreateFilePRequest(path=path, options=options))


async def test_a_repeated_call_gets_its_own_block_and_never_another() -> None:
    """After a fail-over, a writer would add a second block, or write into that of the file that replaced its own."""
    disk = Disk()
    async with disk.master() as cluster:
        block_id = (await create(cluster, 1)).onlyBlockId
    async with disk.master() as cluster:
        again = await create(cluster, 1)
        assert [again.onlyBlockId] == list(again.fileInfo.blockIds) == [block_id]
        await cluster.call("remove", messages.DeletePRequest(path="/f"))
        assert cluster.master.block_master.metadata.block_length(block_id) is None
        assert (await create(cluster, 2)).onlyBlockId not in (0, block_id)
        assert not (await create(cluster, 1)).HasField("onlyBlockId")
    disk.check()


async def test_a_file_that_is_written_through_needs_its_folder_first() -> None:
    """It would be acknowledged in a folder that the under storage does not have."""
    disk = Disk()
    async with disk.master() as cluster:
        assert (await create(cluster, 1, 5, "CACHE_THROUGH", "/d/first")).HasField("onlyBlockId")
        assert await disk.ufs.status("/data/d") is not None
        assert (await create(cluster, 2, 5, "CACHE_THROUGH", "/d/second")).HasField("onlyBlockId")
        assert not (await create(cluster, 3, 5, "THROUGH", "/d/uncached")).HasField("onlyBlockId")
    disk.check()


async def test_only_its_own_writer_completes_it() -> None:
    """An official client whose file was replaced names only the path, and would complete a file without content."""
    async with Disk().master() as cluster:
        await create(cluster, 1)
        with pytest.raises(FileDoesNotExist, match="replaced by another client"):
            await cluster.call("complete_file", messages.CompleteFilePRequest(path="/f"))


async def new_block(cluster: Harness, file_id: int, operation: int, length_bytes: int) -> int:
    options = messages.GetNewBlockIdForFilePOptions(fileId=file_id, lengthBytes=length_bytes)
    options.commonOptions.operationId.mostSignificantBits = operation
    options.commonOptions.operationId.leastSignificantBits = operation
    request = messages.GetNewBlockIdForFilePRequest(path="/f", options=options)
    return int((await cluster.call("get_new_block_id_for_file", request)).id)


async def test_a_writer_may_name_the_length_when_it_asks_for_the_block() -> None:
    """Most programs know it only when they close the file."""
    disk = Disk()
    async with disk.master() as cluster:
        file_id = (await create(cluster, 1, 0)).fileInfo.fileId
        block_id = await new_block(cluster, file_id, 2, 5)
    async with disk.master() as cluster:
        assert await new_block(cluster, file_id, 2, 5) == block_id
        assert cluster.master.block_master.metadata.block_length(block_id) == 5
        with pytest.raises(FileDoesNotExist, match="replaced by another client"):
            await cluster.call("complete_file", messages.CompleteFilePRequest(path="/f"))
        await cluster.call("remove", messages.DeletePRequest(path="/f"))
        assert cluster.master.block_master.metadata.block_length(block_id) is None
    disk.check()


@pytest.mark.parametrize("lengths", [[-1], [0], [10], [0, 5]])
async def test_a_length_that_is_not_that_of_a_single_block_is_ignored(lengths: list[int]) -> None:
    async with Disk().master() as cluster:
        file_id = (await create(cluster, 1, 0)).fileInfo.fileId
        blocks = [await new_block(cluster, file_id, 2 + number, length) for number, length in enumerate(lengths)]
        assert {cluster.master.block_master.metadata.block_length(block) for block in blocks} == {None}


async def test_a_leader_that_was_cut_off_does_not_accept_its_block(monkeypatch: pytest.MonkeyPatch) -> None:
    """The client would complete the file at the next leader, which does not know where the block is."""

    async def refuse() -> None:
        raise NotLeader("Another master leads.")

    async with Disk().master() as cluster:
        blocks, block_id = cluster.master.block_master, (await create(cluster, 1)).onlyBlockId
        request = CommitBlockPRequest(workerId=await cluster.worker(), blockId=block_id, length=5, tierAlias="MEM")
        monkeypatch.setattr(blocks, "_confirm", refuse)
        with pytest.raises(NotLeader):
            await BlockMasterWorkerService(blocks, cluster.master.metrics).commit_block(request, None)


@pytest.mark.parametrize(("length_bytes", "is_on"), [(-1, True), (0, True), (10, True), (11, True), (5, False)])
async def test_other_files_get_their_blocks_later(
    monkeypatch: pytest.MonkeyPatch, length_bytes: int, is_on: bool
) -> None:
    async with Disk().master() as cluster:
        monkeypatch.setattr(features, "is_on", lambda *_: is_on)
        assert not (await create(cluster, 1, length_bytes)).HasField("onlyBlockId")
        assert not (await cluster.status("/f")).blockIds
