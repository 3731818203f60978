"""How writers get space in a full cache: in turn, by waiting, from the under storage, and on a full disk."""

from __future__ import annotations

import asyncio
import errno
import os
import random
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import OutOfSpace, ResourceExhausted
from pyalluxio.ids import InodeId, SessionId, block_id, file_id
from pyalluxio.obs.request_id import count_for
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.worker.disk import waiting_writers
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.storage_check import StorageCheck
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.store import DirectorySpec
from pyalluxio.worker.store.shares import Rules
from tests.support.waiting import until
from tests.support.worker.harness import MOUNT_ID, WorkerUnderTest, running_worker
from tests.support.worker.local_blocks import Cluster, adding_to, open_at, put

MB = 1 << 20
DATA = random.Random(41).randbytes(3 * MB)
both_processes = pytest.mark.parametrize("is_lent", [False, True], ids=["main process", "serving process"])


class NothingStored(Cluster):
    async def stored_files(self, file_ids: Sequence[InodeId]) -> list[InodeId]:
        return []


async def begin(blocks: LocalBlocks, number: int, length: int = MB) -> None:
    """Begin the first block of a file, as a client."""
    await adding_to(blocks, NothingStored()).create(SessionId(number), block_id(number, 0), length, pin=True)


async def finish(blocks: LocalBlocks, number: int) -> None:
    Path(blocks.files.temporary_path(blocks.store.locations[0], SessionId(number), block_id(number, 0))).write_bytes(
        DATA[:MB]
    )
    await adding_to(blocks).commit(SessionId(number), block_id(number, 0))


@pytest.fixture
def blocks(tmp_path: Path) -> Iterator[LocalBlocks]:
    """A cache for one block, whose files are not stored."""
    opened = open_at(tmp_path, MB)
    yield opened
    opened.close()


async def test_the_oldest_file_gets_space_first(blocks: LocalBlocks) -> None:
    """In any other order an unlucky writer waits until its client gives up."""
    await begin(blocks, 1)
    await finish(blocks, 1)
    blocks.waiting_writers.is_persisting = True
    writers = {number: asyncio.create_task(begin(blocks, number)) for number in (5, 3, 2, 4)}
    await until(lambda: len(blocks.waiting_writers) == 4)
    writers.pop(2).cancel()
    for persisted, number in ((1, 3), (3, 4), (4, 5)):
        blocks.release_creation_pins([file_id(persisted)])
        await asyncio.wait_for(writers.pop(number), 30)
        assert not any(writer.done() for writer in writers.values())
        await finish(blocks, number)
    assert not len(blocks.waiting_writers)


async def test_a_writer_at_his_own_limit_waits_without_delaying_other_users(tmp_path: Path) -> None:
    """In one queue, his older file would hold up every other writer for two minutes."""

    async def write(user: str, number: int) -> None:
        count_for(user)
        await begin(blocks, number)
        await finish(blocks, number)

    with closing(open_at(tmp_path, 4 * MB)) as blocks:
        blocks.waiting_writers.is_persisting = True
        blocks.store.set_rules(Rules(4 * MB, 0.75, 0.25))
        await asyncio.create_task(write("him", 1))
        his = asyncio.create_task(write("him", 2))
        await until(lambda: len(blocks.waiting_writers))
        await asyncio.wait_for(asyncio.create_task(write("her", 3)), 30)
        assert not his.done()
        blocks.release_creation_pins([file_id(1)])
        await asyncio.wait_for(his, 30)


async def test_a_writer_waits_for_another_one_only_while_that_is_active(
    blocks: LocalBlocks, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A file that a program keeps open for hours must not hold up all others for minutes."""
    await begin(blocks, 1)
    writer = asyncio.create_task(begin(blocks, 2))
    await until(lambda: len(blocks.waiting_writers))
    monkeypatch.setattr(waiting_writers, "IDLE_S", 0.0)
    with pytest.raises(OutOfSpace, match="1048576 are being written"):
        await asyncio.wait_for(writer, 30)


async def test_a_wait_ends_and_is_not_repeated_in_vain(blocks: LocalBlocks, monkeypatch: pytest.MonkeyPatch) -> None:
    """While one huge file is persisted, every block of every other file would wait for the whole time again."""
    await begin(blocks, 1)
    await finish(blocks, 1)
    blocks.waiting_writers.is_persisting = True
    with monkeypatch.context() as patch:
        patch.setattr(waiting_writers, "WAIT_S_MAX", 0.05)
        with pytest.raises(OutOfSpace, match="has waited for 0.05 s"):
            await begin(blocks, 2)
    with pytest.raises(OutOfSpace):
        await asyncio.wait_for(begin(blocks, 3), 30)


async def test_a_file_that_is_written_through_does_not_wait(blocks: LocalBlocks) -> None:
    """It can go on without the cache."""
    await begin(blocks, 1)
    blocks.waiting_writers.is_persisting = True
    with pytest.raises(OutOfSpace):
        await asyncio.wait_for(adding_to(blocks).create(SessionId(2), block_id(2, 0), MB, pin=True), 30)


async def test_a_block_that_begins_small_is_placed_where_it_can_grow(tmp_path: Path) -> None:
    """It would begin in the last free megabyte of the first tier, and fail there beside an empty disk."""
    tiers = [DirectorySpec(0, "MEM", "MEM", 6 * MB), DirectorySpec(1, "SSD", "SSD", 6 * MB)]
    blocks = LocalBlocks.open([TierDirectory(spec, f"{tmp_path}/{spec.medium}") for spec in tiers], ".tmp_blocks", 16)
    for number in (1, 2):
        await adding_to(blocks).create(SessionId(number), block_id(number, 0), MB, pin=True, planned_bytes=4 * MB)
    for number in (1, 2):
        await adding_to(blocks).grow(SessionId(number), block_id(number, 0), 3 * MB)
    assert blocks.store.used_bytes_on_tiers() == {"MEM": 4 * MB, "SSD": 4 * MB}
    blocks.close()


def allow_overflow(worker: WorkerUnderTest, block_bytes: int) -> None:
    async def overflowing_file(file_id: InodeId) -> Any:
        return FileInfo(mountId=MOUNT_ID, blockSizeBytes=block_bytes)

    worker.cluster.overflowing_file = overflowing_file


@both_processes
@pytest.mark.parametrize("known", [{}, {"fileBytes": len(DATA)}], ids=["midway", "from the start"])
async def test_a_block_overflows_if_its_file_is_to_be_persisted(tmp_path: Path, is_lent: bool, known: Any) -> None:
    """Official clients keep the stream open until their file is closed; the upload must not wait for that."""
    async with running_worker(tmp_path, capacity=2 * MB, is_lent=is_lent) as worker:
        block, size = block_id(1, 0), len(DATA)
        command = pb.WriteRequestCommand(id=block, space_to_reserve=size, pin_on_create=True, **known)
        with pytest.raises(ResourceExhausted):  # as with an official master
            await worker.write_block(block, DATA, space_to_reserve=size, pin_on_create=True, **known)
        allow_overflow(worker, size)
        stream = await worker.stream("WriteBlock")
        await stream.write(pb.WriteRequest(command=command))
        for start in range(0, size, MB):
            await stream.write(pb.WriteRequest(chunk=pb.Chunk(data=DATA[start : start + MB])))
        await until(lambda: worker.committed_in_ufs == {block: size})
        await stream.done_writing()
        assert await stream.read() is None
        assert await worker.read_block(block, 0, size, block_in_ufs_tier=True, block_size=size) == DATA
        assert worker.blocks.store.used_bytes_on_tiers() == {"MEM": 0}


@both_processes
async def test_a_large_file_may_evict_everything_if_it_cannot_overflow(tmp_path: Path, is_lent: bool) -> None:
    """With an official master, a file that fits into the cache would fail at half of it."""
    async with running_worker(tmp_path, capacity=3 * MB, is_lent=is_lent) as worker:
        for number in (1, 2, 3):
            await put(worker.blocks, block_id(number, 0), DATA[:MB])
        for number in range(3):
            await worker.write_block(block_id(9, number), DATA[:MB], space_to_reserve=MB, pin_on_create=True)
        assert len(worker.blocks.store.blocks_of_file(file_id(9))) == 3


async def test_a_disk_that_was_full_is_used_again(blocks: LocalBlocks) -> None:
    """It gets no new block, so none would find out that an operator has freed space there."""
    blocks.store.limit_to_disk(blocks.store.locations[0], 0)
    with pytest.raises(OutOfSpace, match="its disk is full, and other files take 1048576 bytes"):
        await begin(blocks, 1)
    await StorageCheck(blocks).look()
    await begin(blocks, 1)


@both_processes
async def test_a_disk_that_refuses_bytes_despite_free_space_makes_the_worker_evict(
    tmp_path: Path, is_lent: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A user's quota on the file system does not show in its free space."""
    async with running_worker(tmp_path, is_lent=is_lent) as worker:
        cached = [block_id(number, 0) for number in range(1, 5)]
        for block in cached:
            await put(worker.blocks, block, DATA[:MB])
        pwrite = os.pwrite

        def within_quota(descriptor: int, data: Any, offset: int) -> int:
            if len(list(worker.folder.glob("[0-9]*"))) == len(cached):
                raise OSError(errno.EDQUOT, os.strerror(errno.EDQUOT))
            return pwrite(descriptor, data, offset)

        monkeypatch.setattr(os, "pwrite", within_quota)
        await worker.write_block(block_id(9, 0), DATA[:MB], space_to_reserve=MB)
        assert await worker.read_block(block_id(9, 0), 0, MB) == DATA[:MB]
        assert [block for block in cached if worker.blocks.store.committed(block)] == cached[1:]
