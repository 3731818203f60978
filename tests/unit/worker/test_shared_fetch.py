"""Blocks of a bucket: several ranges at once, one fetch for all readers, and what is left after a failure."""

from __future__ import annotations

import asyncio
import errno
import random
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import NotFound, OutOfRange
from pyalluxio.wire import checksums
from pyalluxio.worker.disk.block_io import ReadFile, failed, write_all
from pyalluxio.worker.ufs import shared_fetch
from pyalluxio.worker.ufs.ufs_blocks import UfsBlockReader, UfsBlocks
from tests.unit.worker.harness import WorkerUnderTest, running_worker
from tests.waiting import until

BLOCK = 1 << 24
CONTENT = random.Random(1).randbytes(1050)


class Bucket:
    """A worker's folder, as a bucket whose ranges of 100 bytes begin when the test lets them."""

    def __init__(self, worker: WorkerUnderTest) -> None:
        self.worker = worker
        self.requested: list[int] = []
        self.answers = asyncio.Event()
        self.replaced_from = len(CONTENT)

    def read(self) -> asyncio.Task[bytes]:
        where = {"ufs_path": str(self.worker.ufs / "file"), "block_size": len(CONTENT)}
        return asyncio.create_task(self.worker.read_block(BLOCK, 0, len(CONTENT), 64, **where))

    async def until_nothing_is_left(self) -> None:
        await until(lambda: not self.worker.metrics.active_reads)
        assert not self.worker.committed
        assert [each.used_bytes for each in self.worker.blocks.store.directories] == [0]


@pytest.fixture
async def bucket(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Bucket]:
    opened = UfsBlocks.open

    async def open_range(self: UfsBlocks, *where: Any) -> UfsBlockReader:
        made.requested.append(where[3])
        await made.answers.wait()
        source = await opened(self, *where)
        if where[3] >= made.replaced_from:
            source.version = (len(CONTENT), "newer")
        return source

    monkeypatch.setattr(UfsBlocks, "open", open_range)
    monkeypatch.setattr(UfsBlocks, "is_bucket", lambda *_: asyncio.sleep(0, True))
    monkeypatch.setattr(shared_fetch, "RANGE_BYTES", 100)
    monkeypatch.setattr(checksums, "SPAN_BYTES", 50)
    monkeypatch.setattr(checksums, "PIECE_BYTES", 10)
    monkeypatch.setattr(shared_fetch, "PIECE_BYTES_MAX", 30)
    monkeypatch.setattr(shared_fetch, "BORROWED_MAX", 3)
    async with running_worker(tmp_path) as worker:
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


async def test_a_full_disk_costs_only_the_copy(bucket: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    def until_full(descriptor: int, data: bytes, position: int) -> None:
        if position >= 630:
            raise OSError(errno.ENOSPC, "No space left on device")
        write_all(descriptor, data, position)

    monkeypatch.setattr(shared_fetch, "write_all", until_full)
    bucket.answers.set()
    assert await bucket.read() == CONTENT
    await bucket.until_nothing_is_left()


async def test_an_unreadable_copy_is_bypassed(bucket: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    """The disk fails in the middle of a block; the rest comes from the bucket, from the same position."""
    response = ReadFile.response

    async def until_broken(self: ReadFile, offset: int, length: int, *, is_summed: bool) -> bytes:
        if offset >= 640:
            raise failed(OSError(errno.EIO, "Input/output error"), self.path)
        return await response(self, offset, length, is_summed=is_summed)

    monkeypatch.setattr(ReadFile, "response", until_broken)
    bucket.answers.set()
    assert await bucket.read() == CONTENT
    assert 640 in bucket.requested
