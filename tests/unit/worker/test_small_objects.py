"""Small objects in a worker's memory: readers share them and wait for no cache, and the memory is always given back."""

from __future__ import annotations

import asyncio
import errno
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.client.read.block_reader import ReadRange, UfsBlock
from pyalluxio.errors import OutOfRange
from pyalluxio.ids import BlockId
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker.disk import blocks as block_files
from pyalluxio.worker.disk.new_blocks import NewBlocks
from pyalluxio.worker.ufs import budget, fetches, memory_fetch
from pyalluxio.worker.ufs.memory_fetch import OVERHEAD_BYTES
from pyalluxio.worker.ufs.stored_ranges import StoredBlock
from pyalluxio.worker.ufs.ufs_blocks import UfsBlocks
from tests.support.waiting import until
from tests.support.worker.harness import MOUNT_ID, WorkerUnderTest, running_worker
from tests.support.worker.local_blocks import adding_to
from tests.support.worker.ranges import read_range

CONTENT = bytes(range(250)) * 4
A, B = BlockId(1 << 24), BlockId((1 << 24) + 1)


class Site:
    """A worker whose under storage counts as a bucket, and answers when it may."""

    worker: WorkerUnderTest
    fetches: fetches.Fetches

    def __init__(self) -> None:
        self.request_count = 0
        self.answers = asyncio.Event()
        self.answers.set()

    async def request(self) -> None:
        self.request_count += 1
        await self.answers.wait()

    async def read(self, block_id: int = A, offset: int = 0, length: int = 1000, *, no_cache: bool = False) -> bytes:
        stored = UfsBlock(str(self.worker.ufs / "file"), 0, len(CONTENT), MOUNT_ID, no_cache)
        return await read_range(self.worker.channel, ReadRange(block_id, offset, length, stored))

    def hold(self, block_id: BlockId = A) -> bool:
        """Do what follows the return of a ticket."""
        fetch = self.fetches.hold(StoredBlock(block_id, MOUNT_ID, str(self.worker.ufs / "file"), 0, 1000), CONTENT)
        if fetch is not None:
            fetch.leave()
        return fetch is not None


@pytest.fixture
async def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Site]:
    made, opened = Site(), UfsBlocks.open

    async def open_range(self: UfsBlocks, *where: Any, **_: Any) -> Any:
        await made.request()
        return await opened(self, *where)

    monkeypatch.setattr(UfsBlocks, "open", open_range)
    monkeypatch.setattr(UfsBlocks, "is_bucket", lambda *_: asyncio.sleep(0, True))
    async with running_worker(tmp_path) as made.worker:
        (made.worker.ufs / "file").write_bytes(CONTENT)
        made.fetches = made.worker.reads.fetches
        yield made
        await made.fetches.close()
        assert not made.fetches.budget.used_bytes


async def test_readers_share_one_request_and_do_not_wait_for_the_cache(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    put, has_space = NewBlocks.put, asyncio.Event()

    async def put_later(*arguments: Any) -> Any:
        await has_space.wait()
        return await put(*arguments)

    monkeypatch.setattr(NewBlocks, "put", put_later)
    site.answers.clear()
    readers = asyncio.gather(*(site.read() for _ in range(3)))
    await until(lambda: site.worker.metrics.active_reads == 3)
    site.answers.set()
    assert await readers == [CONTENT] * 3
    assert await site.read(offset=10, length=5) == CONTENT[10:15]
    assert (site.request_count, site.worker.committed) == (1, {})
    has_space.set()
    await until(lambda: site.worker.committed == {A: len(CONTENT)})
    assert not site.fetches.budget.used_bytes
    assert (await site.read(), site.request_count) == (CONTENT, 1)


async def test_the_master_is_asked_only_for_another_version_than_the_client_s(site: Site) -> None:
    opened = (await site.worker.files.known_file(0)).content_hash or ""
    stored = UfsBlock(str(site.worker.ufs / "file"), 0, len(CONTENT), MOUNT_ID, no_cache=True, content_hash=opened)
    site.worker.files.calls.clear()
    assert await read_range(site.worker.channel, ReadRange(A, 0, len(CONTENT), stored)) == CONTENT
    assert not site.worker.files.calls
    (site.worker.ufs / "file").write_bytes(CONTENT * 2)
    with pytest.raises(OutOfRange):
        await read_range(site.worker.channel, ReadRange(A, 0, len(CONTENT), stored))
    assert "resync" in site.worker.files.calls


async def test_content_that_is_not_admitted_serves_one_read(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(type(site.worker.blocks.store), "admits", lambda *_: False)
    assert site.hold()
    assert (await site.read(), site.request_count, site.fetches.budget.used_bytes) == (CONTENT, 0, 0)
    assert (await site.read(), site.request_count, site.worker.committed) == (CONTENT, 1, {})


async def test_content_without_a_reader_expires_uncached(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(memory_fetch, "HELD_S", 0.01)
    assert site.hold()
    await until(lambda: not site.fetches.budget.used_bytes)
    assert not site.worker.committed


async def test_the_memory_is_bounded(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(budget, "BYTES_MAX", len(CONTENT) + OVERHEAD_BYTES)
    assert site.hold(BlockId(7 << 24))
    site.answers.clear()
    first = asyncio.ensure_future(site.read())  # it takes the room of the content that has no reader
    await until(lambda: site.request_count == 1)
    assert not site.hold(BlockId(8 << 24))
    second = asyncio.ensure_future(site.read(B))
    await until(lambda: site.request_count == 2)
    assert site.fetches.budget.used_bytes == budget.BYTES_MAX
    site.answers.set()
    assert await asyncio.gather(first, second) == [CONTENT] * 2


async def test_the_read_of_a_looked_up_object_is_its_first_use(site: Site) -> None:
    """If a full cache refuses it, the next read must not look like the first again."""
    store = site.worker.blocks.store
    store.limit_to_disk(store.locations[0], len(CONTENT))
    store.adopt(B, len(CONTENT), store.locations[0])
    assert site.hold()
    assert await site.worker.read_block(A, 0, len(CONTENT), block_size=len(CONTENT)) == CONTENT
    assert store.has_refused(A)
    assert await site.read() == CONTENT
    await until(lambda: A in site.worker.committed)


@pytest.mark.parametrize(("code", "is_cached"), [(errno.ENOSPC, True), (errno.EIO, False)])
async def test_a_write_that_the_disk_refuses(
    site: Site, monkeypatch: pytest.MonkeyPatch, code: int, is_cached: bool
) -> None:
    """A full disk evicts another block. Any other error costs only the copy, and leaves neither file nor space."""
    blocks, write_all = site.worker.blocks, block_files.write_all
    await adding_to(blocks).put(B, CONTENT * 4)

    def refuse_once(descriptor: int, data: bytes, offset: int) -> None:
        monkeypatch.setattr(block_files, "write_all", write_all)
        write_all(descriptor, data[:10], offset)
        raise OSError(code, "refused")

    monkeypatch.setattr(block_files, "write_all", refuse_once)
    assert await site.read() == CONTENT
    await until(lambda: not site.fetches.budget.used_bytes)
    kept = A if is_cached else B
    assert blocks.store.used_bytes_on_tiers() == {"MEM": blocks.store.committed(kept).length_bytes}
    top = Path(blocks.files.directory(blocks.store.locations[0]))
    assert not [path for path in top.rglob("*") if path.is_file() and path.stat().st_size == 10]
    assert (await site.read(), site.request_count) == (CONTENT, 1 if is_cached else 2)


async def test_a_load_takes_the_content_of_a_ticket(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(type(site.worker.blocks.store), "admits", lambda *_: False)
    assert site.hold()
    block = pb.Block(block_id=A, length=len(CONTENT), ufs_path=str(site.worker.ufs / "file"), mountId=MOUNT_ID)
    request = pb.LoadRequest(blocks=[block], options=pb.UfsReadOptions(tag="load", position_short=False))
    assert (await site.worker.unary("Load", request)).status == pb.SUCCESS
    assert (site.request_count, site.worker.committed) == (0, {A: len(CONTENT)})
    assert not site.fetches.running
