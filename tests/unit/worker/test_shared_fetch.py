"""Blocks of a bucket: only the pages that are read, several ranges at once, one fetch for all readers, and failures."""

from __future__ import annotations

import asyncio
import errno
import os
import random
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from pyalluxio.errors import NotFound, ObjectArchived, OutOfRange
from pyalluxio.wire.blocks import checksums
from pyalluxio.wire.blocks.frames import data_and_checksum
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk import page_file
from pyalluxio.worker.disk.block_io import ReadFile, failed, write_all
from pyalluxio.worker.ufs import budget, range_copy, shared_fetch, stored_ranges, ufs_blocks
from pyalluxio.worker.ufs.ufs_blocks import UfsBlockReader, UfsBlocks
from tests.support.waiting import until
from tests.support.worker.harness import MOUNT_ID, WorkerUnderTest, running_worker

BLOCK = 1 << 24
CONTENT = random.Random(1).randbytes(1050)


class Bucket:
    """A worker's folder, as a bucket whose ranges of 100 bytes begin when the test lets them. A page has 50 bytes."""

    def __init__(self, worker: WorkerUnderTest) -> None:
        self.worker = worker
        self.requested: list[int] = []
        self.ranges: list[tuple[int, int]] = []
        self.answers = asyncio.Event()
        self.replaced_from = len(CONTENT)

    def read(self, begin: int = 0, end: int = len(CONTENT), block: int = BLOCK, **options: Any) -> asyncio.Task[bytes]:
        where = {"ufs_path": str(self.worker.ufs / "file"), "block_size": len(CONTENT)}
        return asyncio.create_task(self.worker.read_block(block, begin, end - begin, 64, **where | options))

    async def fetched_for(self, begin: int, end: int, block: int = BLOCK, **options: Any) -> list[tuple[int, int]]:
        """Read a range, wait until its fetch has ended, and return the ranges that the bucket was asked for."""
        self.answers.set()
        self.ranges.clear()
        assert await self.read(begin, end, block, **options) == CONTENT[begin:end]
        await self.until_idle()
        return sorted(self.ranges)

    async def until_idle(self) -> None:
        store = self.worker.blocks.store
        await until(lambda: not any(block.readers for part in store.parts(with_partial=True) for block in part))
        store.validate()

    @property
    def used_bytes(self) -> int:
        return self.worker.blocks.store.used_bytes_on_tiers()["MEM"]

    @property
    def page_file(self) -> Path:
        return self.worker.folder / ".partial" / f"{BLOCK}.pages"

    @asynccontextmanager
    async def restarted(self, capacity: int = 1 << 20) -> AsyncIterator[None]:
        """Let another worker answer, on a copy of the folder as it is at this moment, as after a SIGKILL."""
        before, root = self.worker, self.worker.ufs.parent
        shutil.rmtree(root / "later", ignore_errors=True)
        shutil.copytree(before.folder, root / "later" / before.folder.name, symlinks=True)
        async with running_worker(root, capacity, name="later") as self.worker:
            yield
        self.worker = before

    async def until_nothing_is_left(self) -> None:
        await until(lambda: not self.worker.metrics.active_reads)
        await until(lambda: not self.used_bytes and not self.page_file.exists())
        assert not self.worker.committed and not self.worker.blocks.store.partial_count


@pytest.fixture(params=[False, True], ids=["main process", "serving process"])
async def bucket(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Bucket]:
    opened = UfsBlocks.open

    async def open_range(self: UfsBlocks, *where: Any, **how: Any) -> UfsBlockReader:
        made.requested.append(where[3])
        made.ranges.append((where[3], where[3] + where[4]))
        await made.answers.wait()
        source = await opened(self, *where, **how)
        if where[3] >= made.replaced_from:
            source.version = (len(CONTENT), "newer")
        return source

    monkeypatch.setattr(UfsBlocks, "open", open_range)
    monkeypatch.setattr(UfsBlocks, "is_bucket", lambda *_: asyncio.sleep(0, True))
    monkeypatch.setattr(stored_ranges, "RANGE_BYTES", 100)
    monkeypatch.setattr("pyalluxio.worker.ufs.fetches.SMALL_BLOCK_BYTES_MAX", 10)
    monkeypatch.setattr(checksums, "SPAN_BYTES", 50)
    monkeypatch.setattr(checksums, "PIECE_BYTES", 10)
    monkeypatch.setattr(range_copy, "PIECE_BYTES_MAX", 30)
    monkeypatch.setattr(shared_fetch, "FIRST_STEP_BYTES", 50)
    monkeypatch.setattr(shared_fetch, "CACHED_BYTES_MAX", 10)
    for module in (ufs_blocks, stored_ranges):
        monkeypatch.setattr(module, "HOSTED_BYTES_MIN", 20)
    monkeypatch.setattr(shared_fetch, "BORROWED_MAX", 3)
    async with running_worker(tmp_path, is_lent=request.param) as worker:
        (worker.ufs / "file").write_bytes(CONTENT)
        made = Bucket(worker)
        yield made


async def test_many_readers_share_one_fetch_in_ranges(bucket: Bucket) -> None:
    """All tasks of a job open the same model at once; the one that began the fetch may end first."""
    first = bucket.read()
    await until(lambda: len(bucket.requested) >= 4)
    readers = [bucket.read() for _ in range(5)]
    await until(lambda: bucket.worker.metrics.active_reads == 6)
    first.cancel()
    await until(lambda: bucket.worker.metrics.active_reads == 5)
    assert bucket.requested == [0, 100, 200, 300]
    bucket.answers.set()
    assert await asyncio.gather(*readers) == [CONTENT] * 5
    assert bucket.requested == list(range(0, 1050, 100))
    assert bucket.worker.committed == {BLOCK: len(CONTENT)}
    assert await bucket.worker.read_block(BLOCK, 0, len(CONTENT)) == CONTENT
    await until(lambda: not bucket.worker.blocks.store.committed(BLOCK).readers, what="the block can be evicted")


async def test_a_fetch_ends_with_its_last_reader(bucket: Bucket) -> None:
    for count in (4, 8):  # the second one has all connections again
        reader = bucket.read()
        await until(lambda count=count: len(bucket.requested) == count)
        reader.cancel()
        await bucket.until_nothing_is_left()


async def test_ranges_of_two_versions_are_never_joined(bucket: Bucket) -> None:
    bucket.replaced_from = 500
    bucket.answers.set()
    with pytest.raises(OutOfRange, match="was replaced while it was being read"):
        await bucket.read()
    await bucket.until_nothing_is_left()


async def test_a_missing_object_is_reported(bucket: Bucket) -> None:
    await bucket.worker.files.known_file(0)
    (bucket.worker.ufs / "file").unlink()
    bucket.answers.set()
    with pytest.raises(NotFound, match="neither on this worker nor in the under storage"):
        await bucket.read()
    await bucket.until_nothing_is_left()


async def test_a_final_refusal_of_a_later_range_is_not_repeated(
    bucket: Bucket, monkeypatch: pytest.MonkeyPatch
) -> None:
    opened, refused = UfsBlocks.open, []

    async def until_archived(self: UfsBlocks, *where: Any, **how: Any) -> UfsBlockReader:
        if where[3] == 1000:
            refused.append(where)
            raise ObjectArchived("It cannot be read or copied: restore it.")
        return await opened(self, *where, **how)

    monkeypatch.setattr(UfsBlocks, "open", until_archived)
    bucket.answers.set()
    with pytest.raises(ObjectArchived):
        await bucket.read()
    assert len(refused) == 1


async def test_a_disk_that_is_full_once_loses_no_byte(bucket: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    full_at = {130, 660}

    def full_once(descriptor: int, data: bytes, position: int) -> None:
        if reached := full_at.intersection(range(position, position + len(data))):
            full_at.difference_update(reached)
            raise OSError(errno.ENOSPC, "No space left on device")
        write_all(descriptor, data, position)

    monkeypatch.setattr(range_copy, "write_all", full_once)
    monkeypatch.setattr(bucket.worker.new_blocks, "grow_partial", lambda *_: asyncio.sleep(0))  # as if it had evicted
    monkeypatch.setattr(shared_fetch, "STEP_S", 0)  # as with a slow bucket, steps end within pieces
    assert len(await bucket.fetched_for(0, len(CONTENT))) == 11
    assert not full_at and (bucket.worker.folder / str(BLOCK)).read_bytes() == CONTENT


async def test_a_full_disk_costs_only_the_copy(bucket: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    def until_full(descriptor: int, data: bytes, position: int) -> None:
        if position >= 630:
            raise OSError(errno.ENOSPC, "No space left on device")
        write_all(descriptor, data, position)

    monkeypatch.setattr(range_copy, "write_all", until_full)
    bucket.answers.set()
    assert await bucket.read() == CONTENT
    await bucket.until_nothing_is_left()


async def test_an_unreadable_copy_is_bypassed(bucket: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    """The disk fails in the middle of a block; the rest comes from the bucket, from the same position."""
    response, broken_at = ReadFile.response, []

    async def until_broken(self: ReadFile, offset: int, length: int, *, is_summed: bool) -> bytes:
        if offset >= 640 and self.path == str(bucket.page_file):
            broken_at.append(offset)
            raise failed(OSError(errno.EIO, "Input/output error"), self.path)
        return await response(self, offset, length, is_summed=is_summed)

    monkeypatch.setattr(ReadFile, "response", until_broken)
    bucket.answers.set()
    assert await bucket.read() == CONTENT
    assert bucket.requested.count(broken_at[0]) == (1 if broken_at[0] % 100 else 2)


async def test_only_the_pages_that_are_read_are_fetched_until_the_block_is_whole(bucket: Bucket) -> None:
    """Two columns of a table must not cost the whole file, in requests or in space, and a second query nothing."""
    worker = bucket.worker
    assert await bucket.fetched_for(1040, 1050) == [(1000, 1050)]
    assert await bucket.fetched_for(210, 260) == [(200, 300)]
    assert await bucket.fetched_for(1001, 1050) == await bucket.fetched_for(200, 300) == []
    assert worker.metrics.value(counters.BYTES_READ_CACHE) == 149
    assert await bucket.fetched_for(170, 330) == [(150, 200), (300, 350)]
    assert worker.metrics.value(counters.BYTES_READ_CACHE) == 249
    assert bucket.used_bytes == worker.blocks.store.partial(BLOCK).held_bytes == 250
    assert not worker.committed and not worker.blocks.store.block_count and not (worker.folder / str(BLOCK)).exists()
    with pytest.raises(NotFound):  # as a client asks that believes the block to be here
        await worker.read_block(BLOCK, 200, 10)

    assert sum(end - begin for begin, end in await bucket.fetched_for(0, 1000)) == 800
    assert worker.committed == {BLOCK: len(CONTENT)} and bucket.used_bytes == len(CONTENT)
    assert (worker.folder / str(BLOCK)).read_bytes() == CONTENT and not bucket.page_file.exists()
    async with bucket.restarted():
        assert await bucket.worker.read_block(BLOCK, 0, len(CONTENT)) == CONTENT
        reader = await bucket.worker.blocks.open_reader(BLOCK)
        reader.close()
        assert reader.file.checksums.of_block() == checksums.crc32c(CONTENT)


async def test_neighbouring_and_overlapping_readers_share_a_request(bucket: Bucket) -> None:
    fetches, bytes_of = bucket.worker.caching._fetches, {}
    stored = stored_ranges.StoredBlock(BLOCK, MOUNT_ID, str(bucket.worker.ufs / "file"), 0, len(CONTENT))
    spans = [(460, 480), (410, 420), (440, 470), (800, 801)]
    readers = [fetches.follow(stored, *span) for span in spans]
    bucket.answers.set()
    for span, reader in zip(spans, readers, strict=True):
        bytes_of[span] = pb.ReadResponse.FromString(await reader.response(64, is_summed=False)).chunk.data
        await reader.close()
    assert bytes_of == {(begin, end): CONTENT[begin:end] for begin, end in spans}
    assert bucket.ranges == [(400, 500), (800, 850)]
    await bucket.until_idle()


async def test_a_small_read_does_not_wait_behind_a_whole_one(bucket: Bucket) -> None:
    whole = bucket.read()
    await until(lambda: len(bucket.ranges) == 4)
    small = bucket.read(1010, 1020)
    await until(lambda: (1000, 1050) in bucket.ranges)
    bucket.answers.set()
    assert await asyncio.gather(whole, small) == [CONTENT, CONTENT[1010:1020]]
    assert sum(end - begin for begin, end in bucket.ranges) == len(CONTENT)


async def test_a_reader_without_caching_uses_the_pages_and_adds_none(bucket: Bucket) -> None:
    assert await bucket.fetched_for(110, 120, no_cache=True) == [(110, 120)]
    await bucket.fetched_for(200, 300)
    assert await bucket.fetched_for(110, 620, no_cache=True) == [(110, 200), (300, 620)]
    assert bucket.used_bytes == 100


@pytest.mark.parametrize("why", ["not admitted", "no space"])
async def test_a_refused_block_is_read_in_parallel_ranges(
    bucket: Bucket, monkeypatch: pytest.MonkeyPatch, why: str
) -> None:
    """A scan that the cache turns away must be as fast as one that it takes, within a bound on memory."""
    store = bucket.worker.blocks.store
    monkeypatch.setattr(budget, "BYTES_MAX", 500)
    if why == "no space":
        monkeypatch.setattr(store.directories[0], "capacity_bytes", 1000)
    else:
        monkeypatch.setattr(store, "admits", lambda *_: False)
    for is_cancelled in (True, False):
        bucket.ranges.clear()
        reader = bucket.read()
        await until(lambda: len(bucket.ranges) >= 6)
        assert sorted(bucket.ranges) == [(begin, begin + 100) for begin in range(0, 600, 100)]
        if is_cancelled:
            reader.cancel()
            await bucket.until_nothing_is_left()
    bucket.answers.set()
    assert await reader == CONTENT
    assert sum(end - begin for begin, end in bucket.ranges) == len(CONTENT)
    await bucket.until_nothing_is_left()


async def test_a_refused_reader_joins_the_fetch_of_a_second_one(
    bucket: Bucket, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A full cache admits a new model only for its second reader, and a crowd would fetch it twice."""
    worker, answers = bucket.worker, iter([False, True])
    monkeypatch.setattr(worker.blocks.store, "admits", lambda *_: next(answers))
    first = bucket.read()
    await until(lambda: bucket.ranges)
    second = bucket.read()
    await until(lambda: worker.blocks.store.partial_count)
    bucket.answers.set()
    assert await asyncio.gather(first, second) == [CONTENT] * 2
    fetched = [value for (name, _), value in worker.metrics.values().items() if name == "BytesReadPerUfs"]
    assert (fetched, worker.committed) == ([len(CONTENT)], {BLOCK: len(CONTENT)})


@pytest.mark.parametrize("is_replaced", [False, True])
async def test_a_reader_that_joins_a_fetch_midway_gets_one_version(
    bucket: Bucket, monkeypatch: pytest.MonkeyPatch, is_replaced: bool
) -> None:
    fetches, answers = bucket.worker.caching._fetches, iter([False, True])
    monkeypatch.setattr(bucket.worker.blocks.store, "admits", lambda *_: next(answers))
    bucket.answers.set()
    block = stored_ranges.StoredBlock(BLOCK, MOUNT_ID, str(bucket.worker.ufs / "file"), 0, len(CONTENT))
    first = fetches.follow(block, 0, 90)
    assert data_and_checksum(await first.response(30, is_summed=False))[0] == CONTENT[:30]
    bucket.replaced_from = 0 if is_replaced else len(CONTENT)
    second = fetches.follow(block, 0, 90)
    with pytest.raises(OutOfRange, match="was replaced") if is_replaced else nullcontext():
        assert data_and_checksum(await first.response(60, is_summed=False))[0] == CONTENT[30:90]
    await asyncio.gather(first.close(), second.close())
    await until(lambda: not fetches.running)
    assert not fetches.refused


async def test_pages_survive_a_kill_at_any_write(bucket: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each write is cut in the middle, too. A page whose bytes or slot are incomplete is fetched again."""
    await bucket.fetched_for(1000, 1050)
    states = []

    def in_halves(descriptor: int, data: bytes, position: int) -> None:
        for part, at in ((data[: len(data) // 2], position), (data[len(data) // 2 :], position + len(data) // 2)):
            write_all(descriptor, part, at)
            states.append(bucket.page_file.read_bytes())

    with monkeypatch.context() as patch:
        patch.setattr(range_copy, "write_all", in_halves)
        patch.setattr(page_file, "write_all", in_halves)
        await bucket.fetched_for(100, 200)
    held = []
    for state in states:
        bucket.page_file.write_bytes(state)
        async with bucket.restarted():
            held.append(bucket.used_bytes)
            assert await bucket.fetched_for(1000, 1050) == []
            assert sum(end - begin for begin, end in await bucket.fetched_for(100, 200)) == 150 - held[-1]
            assert not bucket.worker.metrics.value(counters.PIECES_DAMAGED)
    assert held == sorted(held) and set(held) == {50, 100, 150} and held.count(150) == 1


async def test_damaged_pages_are_fetched_again(bucket: Bucket) -> None:
    """After a power failure a slot may be on the disk without its page, and a footer may be missing."""
    await bucket.fetched_for(100, 300)
    with bucket.page_file.open("r+b") as file:
        os.pwrite(file.fileno(), bytes(5), 210)
    async with bucket.restarted():
        assert await bucket.fetched_for(200, 250) == [(200, 250)]
        assert await bucket.fetched_for(100, 300) == []
        assert bucket.worker.metrics.value(counters.PIECES_DAMAGED) == 1
        bucket.page_file.unlink()
        assert await bucket.fetched_for(100, 150) == [(100, 150)] and bucket.used_bytes == 50
    os.truncate(bucket.page_file, bucket.page_file.stat().st_size - 1)
    (bucket.page_file.parent / "stray").write_bytes(b"x")
    async with bucket.restarted():
        assert not bucket.used_bytes and not list(bucket.page_file.parent.iterdir())


@pytest.mark.parametrize("by_load", [False, True])
async def test_a_page_that_a_power_failure_has_emptied_enters_no_whole_block(bucket: Bucket, by_load: bool) -> None:
    """Official clients on this host read the file of a whole block without its checksums."""
    await bucket.fetched_for(0, 300)
    with bucket.page_file.open("r+b") as file:
        os.pwrite(file.fileno(), bytes(50), 200)
    async with bucket.restarted():
        worker = bucket.worker
        if by_load:
            block = pb.Block(block_id=BLOCK, length=len(CONTENT), ufs_path=str(worker.ufs / "file"), mountId=MOUNT_ID)
            request = pb.LoadRequest(blocks=[block], options=pb.UfsReadOptions(tag="", position_short=False))
            assert (await worker.unary("Load", request)).status == pb.SUCCESS
        else:
            await bucket.fetched_for(300, len(CONTENT))
            assert not worker.committed and bucket.used_bytes == len(CONTENT) - 50
            assert await bucket.fetched_for(0, 300) == [(200, 250)]
        assert (worker.folder / str(BLOCK)).read_bytes() == CONTENT
        assert worker.metrics.value(counters.PIECES_DAMAGED) == 1


async def test_pages_from_before_a_rename_fail_no_reader(bucket: Bucket) -> None:
    """A bucket renames by copying, and the copy may have another ETag, although the file keeps its id."""
    await bucket.fetched_for(100, 200)
    worker, bucket.replaced_from = bucket.worker, 0
    (worker.ufs / "file").rename(renamed := worker.ufs / "renamed")
    assert worker.files.known is not None
    worker.files.known = replace(worker.files.known, ufs_path=str(renamed))
    assert await bucket.fetched_for(100, 300, ufs_path=str(renamed)) == [(100, 200), (200, 300)]
    assert await bucket.fetched_for(100, 300, ufs_path=str(renamed)) == [] and bucket.used_bytes == 200


async def test_pages_from_before_a_restart_are_not_joined_with_another_version(bucket: Bucket) -> None:
    await bucket.fetched_for(100, 200)
    bucket.replaced_from = 0
    async with bucket.restarted():
        with pytest.raises(OutOfRange, match="was replaced while it was being read"):
            await bucket.read(100, 300)
        await bucket.until_nothing_is_left()


async def test_pages_of_a_file_that_was_moved_meanwhile_are_not_kept(bucket: Bucket) -> None:
    """Another file may have its path by now, with the same length and time."""
    await bucket.fetched_for(0, 10, no_cache=True)
    bucket.worker.files.path = "/moved"
    await asyncio.gather(bucket.read(100, 200), return_exceptions=True)
    await bucket.until_nothing_is_left()


async def test_partial_blocks_are_evicted_and_removed_like_others(bucket: Bucket) -> None:
    await bucket.fetched_for(0, 200)
    async with bucket.restarted(capacity=199):  # a lowered quota
        assert not bucket.used_bytes and not bucket.page_file.exists()
    async with bucket.restarted(capacity=1100):
        worker = bucket.worker
        await worker.write_block(2 * BLOCK, CONTENT, space_to_reserve=len(CONTENT))
        assert bucket.used_bytes == len(CONTENT) and not bucket.page_file.exists()
    for name, request in (
        ("RemoveBlock", pb.RemoveBlockRequest(block_id=BLOCK)),
        ("FreeWorker", pb.FreeWorkerRequest()),
    ):
        await bucket.fetched_for(0, 200)
        await bucket.worker.unary(name, request)
        await bucket.until_nothing_is_left()


@pytest.mark.parametrize("call", ["Load", "Cache"])
async def test_a_load_or_a_cache_request_fetches_only_the_missing_pages(bucket: Bucket, call: str) -> None:
    """Official clients ask for the whole block after they have read a part of it."""
    await bucket.fetched_for(100, 900)
    bucket.ranges.clear()
    path = str(bucket.worker.ufs / "file")
    if call == "Load":
        block = pb.Block(block_id=BLOCK, length=len(CONTENT), ufs_path=path, mountId=MOUNT_ID)
        request = pb.LoadRequest(blocks=[block], options=pb.UfsReadOptions(tag="", position_short=False))
    else:
        request = pb.CacheRequest(block_id=BLOCK, length=len(CONTENT), source_host="here", **{"async": True})
        request.open_ufs_block_options.ufs_path, request.open_ufs_block_options.mountId = path, MOUNT_ID
    await bucket.worker.unary(call, request)
    await until(lambda: bucket.worker.committed)
    assert sorted(bucket.ranges) == [(0, 100), (900, 1000), (1000, 1050)]
    assert await bucket.worker.read_block(BLOCK, 0, len(CONTENT)) == CONTENT


async def test_a_wrong_length_of_the_block_harms_no_later_reader(bucket: Bucket) -> None:
    assert await bucket.fetched_for(0, 10, block_size=1 << 60) == [(0, 10)] and not bucket.used_bytes
    await bucket.fetched_for(0, 10, block_size=700)
    await bucket.fetched_for(0, len(CONTENT))
    assert bucket.worker.committed == {BLOCK: len(CONTENT)}
