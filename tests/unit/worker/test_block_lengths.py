"""Blocks that a power failure cut short: found at the start, and when a reader expects more."""

from __future__ import annotations

import asyncio
import os
import time
from contextlib import closing
from pathlib import Path

import pytest

from pyalluxio.errors import DataLoss, NotFound, Unavailable
from pyalluxio.ids import BlockId, block_id
from pyalluxio.wire.blocks.checksums import PIECE_BYTES
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker.disk.blocks import UNWRITTEN_S_MAX, FoundBlock, unwritten
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.new_blocks import new_session
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.masters.block_lengths import LengthCheck, lengths_of, many_lengths_of
from pyalluxio.worker.store import DirectorySpec
from tests.support.waiting import until
from tests.support.worker.fake_master import running_master
from tests.support.worker.harness import running_worker
from tests.support.worker.local_blocks import adding_to

A, B, C = (block_id(n, 0) for n in (1, 2, 3))
HOUR_S = 3600.0


def open_after_power_failure(path: Path, lengths: dict[BlockId, int], boot_s: float) -> LocalBlocks:
    """Return the blocks of a worker whose host went down a minute after it had written these files."""
    folder = path / "alluxioworker"
    folder.mkdir(exist_ok=True)
    for block, length in lengths.items():
        file = folder / str(block)
        file.write_bytes(b"x" * length)
        os.utime(file, (boot_s - 60, boot_s - 60))
    directory = TierDirectory(DirectorySpec(0, "SSD", "SSD", 1000), str(folder))
    return LocalBlocks.open([directory], ".tmp_blocks", 1024, boot_s=boot_s)


async def test_a_block_cut_short_by_a_power_failure_is_dropped(tmp_path: Path) -> None:
    """It was reported as cached, and reads of a file that the under storage has whole failed."""
    async with running_master() as (master, link):
        master.lengths = {A: 10, B: 10}
        # The master does not know the last one; it will order that block deleted.
        blocks = open_after_power_failure(tmp_path, {A: 4, B: 10, C: 5}, time.time() - HOUR_S)
        await LengthCheck(blocks, lengths_of(link)).look()
        assert {block.block_id for block in blocks.store.blocks()} == {B, C}
        assert {file.name for file in (tmp_path / "alluxioworker").iterdir() if file.is_file()} == {str(B), str(C)}
        blocks.close()


async def test_many_doubtful_blocks_are_compared_together(tmp_path: Path) -> None:
    """After a reboot, a worker that had loaded a million files made a million calls before it served."""
    async with running_master() as (master, link):
        master.is_ours, master.lengths = True, {block_id(number, 0): 2 for number in range(1, 100)}
        asked_singly: list[BlockId] = []

        async def ask(block: BlockId) -> int | None:
            asked_singly.append(block)
            return await lengths_of(link)(block)

        with closing(open_after_power_failure(tmp_path, master.lengths | {B: 1}, time.time() - HOUR_S)) as blocks:
            await LengthCheck(blocks, ask, many_lengths_of(link)).look()
            assert asked_singly == [B] and blocks.store.committed(B) is None and blocks.store.block_count == 98


async def test_an_only_copy_that_is_cut_outlives_a_restart(tmp_path: Path) -> None:
    """Its other pieces exist nowhere else. A copy from the under storage is deleted."""
    content = os.urandom(3 * PIECE_BYTES)
    directory = TierDirectory(DirectorySpec(0, "SSD", "SSD", 1 << 20), str(tmp_path))
    (tmp_path / ".worker").write_text('{"format": 3}')
    with closing(LocalBlocks.open([directory], ".tmp_blocks", 1024)) as blocks:
        for block in (A, B):
            new_blocks = adding_to(blocks)
            await new_blocks.create(session := new_session(), block, len(content), pin=block == A)
            with closing(new_blocks.open_writer(session, block)) as writer:
                await writer.write(content)
            await new_blocks.commit(session, block, checksums=writer.checksums)
            os.truncate(tmp_path / str(block), 2 * PIECE_BYTES + 5)
    async with running_master() as (master, link):
        master.lengths = dict.fromkeys((A, B), len(content))
        with closing(LocalBlocks.open([directory], ".tmp_blocks", 1024, boot_s=time.time() + 60)) as blocks:
            await LengthCheck(blocks, lengths_of(link)).look()
            assert [(block.block_id, block.length_bytes) for block in blocks.store.blocks()] == [(A, len(content))]
            assert blocks.store.directories[0].committed_bytes == len(content)
            assert await blocks.open_for_client(A, 0) is None
            reader = await blocks.open_reader(A, len(content))
            assert reader is not None
            with closing(reader):
                assert await reader.read(0, 2 * PIECE_BYTES) == content[: 2 * PIECE_BYTES]
                with pytest.raises(DataLoss):
                    await reader.read(2 * PIECE_BYTES, 1)


def test_only_what_the_host_may_have_had_in_memory_is_doubted() -> None:
    """A worker with a million blocks must not ask a million questions at each start."""
    boot_s = 1_000_000.0
    last_s = boot_s - HOUR_S
    found = [
        FoundBlock(A, 1, False, last_s),
        FoundBlock(B, 1, False, last_s - UNWRITTEN_S_MAX + 1),
        FoundBlock(C, 1, False, last_s - UNWRITTEN_S_MAX - 1),  # on disk long before
        FoundBlock(block_id(4, 0), 1, False, boot_s + 1),  # no power failure since
    ]
    assert unwritten(found, boot_s) == {A, B}
    assert unwritten(found[3:], boot_s) == set()


async def test_an_interrupted_check_goes_on_with_the_rest(tmp_path: Path) -> None:
    """Masters and workers start at the same time after a power failure."""
    blocks = open_after_power_failure(tmp_path, {A: 4, B: 4}, time.time() - HOUR_S)
    answers: list[int | None] = [10]

    async def ask(block: BlockId) -> int | None:
        if not answers:
            raise Unavailable("no master leads")
        return answers.pop()

    check = LengthCheck(blocks, ask)
    results = await asyncio.gather(check.look(), return_exceptions=True)
    assert isinstance(results[0], Unavailable) and blocks.store.block_count == 1 == len(blocks.doubtful)
    answers.append(10)
    await check.look()
    assert blocks.store.block_count == 0 and not blocks.doubtful
    blocks.close()


@pytest.mark.parametrize("is_ours", [True, False], ids=["Python master", "official master"])
async def test_every_block_found_at_the_start_is_compared(tmp_path: Path, is_ours: bool) -> None:
    """A disk may come from another host, and a file may have been cut without a power failure."""
    async with running_master() as (master, link):
        master.is_ours, master.lengths = is_ours, {A: 10, B: 10}
        blocks = open_after_power_failure(tmp_path, {A: 4, B: 10, C: 5}, time.time() - HOUR_S)
        blocks.doubtful.clear()
        check = LengthCheck(blocks, lengths_of(link), many_lengths_of(link))
        await check.look_on()
        assert blocks.doubtful == blocks.unchecked == {A}
        await check.look()
        await check.look_on()
        assert {block.block_id for block in blocks.store.blocks()} == {B, C} and not blocks.unchecked
        blocks.close()


async def test_a_client_opens_no_file_that_was_cut(tmp_path: Path) -> None:
    """The official client took what it found for all there was, and failed at each attempt."""
    folder = tmp_path / "tier" / "alluxioworker"
    folder.mkdir(parents=True)
    for block in (A, B, C):
        (folder / str(block)).write_bytes(b"cut")
    async with running_master() as (master, link), running_worker(tmp_path) as worker:
        master.lengths = {A: 9, B: 3}
        worker.cluster.length_of = LengthCheck(worker.blocks, lengths_of(link)).length_of

        async def path_of(block: BlockId) -> str:
            stream = await worker.stream("OpenLocalBlock")
            await stream.write(pb.OpenLocalBlockRequest(block_id=block))
            path = str((await stream.read()).path)
            await stream.done_writing()
            assert await stream.read() is None
            return path

        for _ in range(2):
            with pytest.raises(NotFound):
                await path_of(A)
        assert worker.blocks.doubtful == {A}
        assert [await path_of(block) for block in (B, C)] == [str(folder / str(block)) for block in (B, C)]
        assert worker.blocks.unchecked == {A}


async def test_without_a_master_files_are_opened_as_they_are(tmp_path: Path) -> None:
    """What is cached can be read while no master leads, without a wait at each block."""
    blocks = open_after_power_failure(tmp_path, {A: 4, B: 4}, time.time() - HOUR_S)
    asked = []

    async def ask(block: BlockId) -> int | None:
        asked.append(block)
        raise Unavailable("no master leads")

    length_of = LengthCheck(blocks, ask).length_of
    for block in (A, B):
        reader = await blocks.open_for_client(block, await length_of(block))
        assert reader is not None
        reader.close()
    assert asked == [A] and blocks.unchecked == {A, B}
    blocks.close()


async def test_a_reader_who_expects_more_gets_the_other_copy(tmp_path: Path) -> None:
    """Also when the block was adopted long ago, by a version that did not ask."""
    async with running_worker(tmp_path) as worker:
        await worker.write_block(A, b"cut")
        (worker.ufs / "file").write_bytes(b"cut short")
        read = await worker.read_block(A, 0, 9, ufs_path=str(worker.ufs / "file"), block_size=9)
        assert read == b"cut short"
        assert worker.blocks.doubtful == {A}

        async def ask(block: BlockId) -> int | None:
            return 9

        checking = asyncio.create_task(LengthCheck(worker.blocks, ask).run())
        await until(lambda: worker.blocks.store.committed(A) is None)
        checking.cancel()
        read = await worker.read_block(A, 0, 9, ufs_path=str(worker.ufs / "file"), block_size=9)
        assert read == b"cut short"
        block = worker.blocks.store.committed(A)
        assert block is not None and block.length_bytes == 9
