"""FetchAhead: blocks that wait in memory for their reader."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.client.read.block_reader import ReadRange, UfsBlock
from pyalluxio.errors import InvalidArgument, NotFound
from pyalluxio.ids import BlockId
from pyalluxio.wire.blocks.frames import data_and_checksum
from pyalluxio.wire.blocks.small_blocks import AHEAD_BLOCK_BYTES_MAX, BATCH_BLOCKS_MAX, SMALL_BLOCKS
from pyalluxio.wire.gen import small_block_pb2
from pyalluxio.wire.methods import method
from pyalluxio.worker.rpc import fetched_ahead
from pyalluxio.worker.store.passes import Passes
from pyalluxio.worker.store.policy import Policy
from pyalluxio.worker.ufs import budget, memory_fetch
from pyalluxio.worker.ufs.ufs_blocks import UfsBlocks
from tests.support.waiting import until
from tests.support.worker.harness import MOUNT_ID, WorkerUnderTest, running_worker
from tests.support.worker.ranges import read_range

SIZE = 100
COUNTED_BYTES = SIZE + memory_fetch.OVERHEAD_BYTES


def whole(block_id: int, path: str = "s3://bucket/file", size: int = SIZE) -> ReadRange:
    return ReadRange(block_id, 0, size, UfsBlock(path, 0, size, MOUNT_ID, no_cache=True))


def ranges(*wanted: ReadRange) -> Any:
    return small_block_pb2.BlockRanges(blocks=[one.message() for one in wanted])


async def call(worker: WorkerUnderTest, name: str, *wanted: ReadRange) -> Any:
    return await worker.channel.unary(method(SMALL_BLOCKS, name), ranges(*wanted), 30)


async def test_calls_beyond_the_limits_are_refused(tmp_path: Path) -> None:
    """What is fetched ahead is in the worker's memory."""
    many = [whole(number + 1) for number in range(BATCH_BLOCKS_MAX + 1)]
    async with running_worker(tmp_path) as worker:
        for name, wanted in (
            ("FetchAhead", many),
            ("FetchAhead", [whole(1, size=AHEAD_BLOCK_BYTES_MAX + 1)]),
            ("FetchAhead", [ReadRange(1, 0, SIZE)]),
        ):
            with pytest.raises(InvalidArgument, match=name):
                await call(worker, name, *wanted)


@pytest.mark.parametrize("is_lent", [False, True])
async def test_every_kind_of_read_takes_what_was_fetched_ahead(tmp_path: Path, is_lent: bool) -> None:
    """A block that the cache does not keep would be fetched twice."""
    async with running_worker(tmp_path, is_lent=is_lent) as worker:
        stored = worker.ufs / "file"
        stored.write_bytes(b"0123456789")
        await call(worker, "FetchAhead", whole(1, str(stored), 10))
        assert await worker.read_block(1, 0, 4, ufs_path=str(stored), block_size=10) == b"0123"
        stored.unlink()
        assert await read_range(worker.channel, whole(1, str(stored), 10)) == b"0123456789"
        with pytest.raises(NotFound):
            await read_range(worker.channel, whole(1, str(stored), 10))  # it has left the memory


@pytest.mark.parametrize("is_lent", [False, True])
async def test_a_read_of_a_part_can_be_the_hint_for_its_block(tmp_path: Path, is_lent: bool) -> None:
    """A block that is too long for memory, or has no place in the storage, is read as without that."""
    async with running_worker(tmp_path, is_lent=is_lent) as worker:
        stored, long = worker.ufs / "file", AHEAD_BLOCK_BYTES_MAX + 1
        stored.write_bytes(b"0123456789".ljust(long))
        await worker.write_block(3, b"0123456789")
        small, large = whole(1, str(stored), 10), whole(2, str(stored), long)
        for what in (small, large, ReadRange(3, 0, 10)):
            assert await read_range(worker.channel, what._replace(offset=7, length=3, fetches_whole=True)) == b"789"
        stored.unlink()
        assert await read_range(worker.channel, small._replace(length=7)) == b"0123456"
        with pytest.raises(NotFound):
            await read_range(worker.channel, large._replace(length=7))


@pytest.mark.parametrize("is_lent", [False, True])
async def test_ranges_are_fetched_into_the_cache(tmp_path: Path, is_lent: bool) -> None:
    """A dense reader's hints must leave their pages, and nothing else, for the reads that follow."""
    content = bytes(range(256)) * 4096
    size, quarter = len(content), len(content) // 4
    async with running_worker(tmp_path, is_lent=is_lent) as worker:
        stored = worker.ufs / "file"
        stored.write_bytes(content)
        place = UfsBlock(str(stored), 0, size, MOUNT_ID, no_cache=False)

        async def hint(*wanted: ReadRange) -> None:
            request = ranges(*wanted)
            request.intoCache = True
            await worker.channel.unary(method(SMALL_BLOCKS, "FetchAhead"), request, 30)

        for offset, length in ((-1, 10), (0, 0), (10, -5), (size - 5, 6)):
            with pytest.raises(InvalidArgument, match="ranges within blocks"):
                await hint(ReadRange(1, offset, length, place))
        await hint(
            ReadRange(1, quarter, quarter, place),
            ReadRange(1, 0, quarter, place._replace(no_cache=True)),
            ReadRange(2, 0, size, place._replace(ufs_path=f"{stored}-missing")),
        )
        cached = ReadRange(1, quarter, quarter, place)
        assert worker.blocks.store.partial(BlockId(1)).length_bytes == quarter
        assert await read_range(worker.channel, cached) == content[:quarter]
        stored.unlink()
        assert await read_range(worker.channel, cached) == content[:quarter]


def test_a_fetch_ahead_and_its_reads_are_one_use() -> None:
    """A model that is loaded once would look as if it had been used again, and displace files that are."""
    passes, block_id, size = Passes(Policy([], 1 << 30)), BlockId(1), 64 << 20
    for _ in range(2):
        assert passes.expects_use(block_id, size)
        for begin in (16 << 20, 0, 48 << 20, 32 << 20):
            assert not passes.expects_use(block_id, size)
            assert not passes.begins_use(block_id, size, begin, begin + (16 << 20))


class Storage:
    """Counts the requests of a worker to its storage, by block; they end once `answers` is set."""

    def __init__(self, worker: WorkerUnderTest) -> None:
        self.worker, self.ahead = worker, worker.reads.ahead
        self.reads: Counter[int] = Counter()
        self.missing: set[int] = set()
        self.answers = asyncio.Event()
        self.answers.set()

    @property
    def held_count(self) -> float:
        return self.worker.reads.fetches.budget.used_bytes / COUNTED_BYTES

    async def hint(self, *block_ids: int) -> None:
        await self.ahead.fetch_ahead(ranges(*map(whole, block_ids)))
        await until(lambda: not self.ahead._hint_count if self.answers.is_set() else self.reads)

    async def read(self, block_id: int, path: str = "s3://bucket/file") -> None:
        await self.read_part(whole(block_id, path))

    async def read_part(self, what: ReadRange) -> None:
        data = b""
        async with self.ahead.opened(what.message()) as source:
            while response := await source.response(what.length, is_summed=True):
                data += data_and_checksum(response)[0]
        assert len(data) == what.length


@pytest.fixture
async def storage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Storage]:
    opened = UfsBlocks.open

    async def open_range(
        self: UfsBlocks, block_id: BlockId, mount_id: int, path: str, *more: Any, **options: Any
    ) -> Any:
        made.reads[block_id] += 1
        await made.answers.wait()
        if block_id in made.missing:
            raise NotFound("The object is gone.")
        return await opened(self, block_id, mount_id, str(worker.ufs / "file"), *more, **options)

    monkeypatch.setattr(UfsBlocks, "open", open_range)
    monkeypatch.setattr(fetched_ahead, "FETCHES_MAX", 2)
    async with running_worker(tmp_path) as worker:
        (worker.ufs / "file").write_bytes(bytes(SIZE))
        await worker.reads.fetches.ufs_blocks.is_bucket(MOUNT_ID)  # opens the mount
        made = Storage(worker)
        yield made


async def test_a_read_joins_the_fetch_in_flight_and_shares_its_error(storage: Storage) -> None:
    storage.answers.clear()
    storage.missing.add(2)
    await storage.hint(1, 2, 1)
    leaving, *reads = (asyncio.create_task(storage.read(block_id)) for block_id in (1, 1, 2))
    await asyncio.sleep(0)
    leaving.cancel()
    storage.answers.set()
    first, second = await asyncio.gather(*reads, return_exceptions=True)
    assert (first, type(second)) == (None, NotFound)
    assert (storage.reads, storage.held_count) == ({1: 1, 2: 1}, 0)


async def test_hints_for_cached_blocks_and_late_ones_fetch_nothing(
    storage: Storage, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A data loader's processes may read a file before the hint of its sampler arrives."""
    await storage.worker.write_block(1, bytes(SIZE))
    await storage.read(2)
    await storage.hint(1, 2)
    assert storage.reads == {2: 1}
    monkeypatch.setattr(fetched_ahead, "OVERTAKEN_WITHIN_S", 0)
    await storage.hint(2)
    assert storage.reads == {2: 2}, "the next epoch"
    await storage.read(2, "s3://bucket/other")
    assert storage.reads == {2: 3}, "another object never gets these bytes"


async def test_memory_is_bounded_and_released(storage: Storage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(budget, "BYTES_PER_USE_MAX", 3 * COUNTED_BYTES)
    await storage.hint(1, 2, 3)
    assert (set(storage.reads), storage.held_count) == ({1, 2, 3}, 3)
    await storage.worker.write_block(2, bytes(SIZE))  # so its reader loses nothing
    await storage.hint(5, 6)
    assert (set(storage.reads), storage.held_count) == ({1, 2, 3, 5}, 3)
    for block_id in (1, 3, 5):
        await storage.read(block_id)
    assert (storage.reads, storage.held_count) == (dict.fromkeys((1, 2, 3, 5), 1), 0)
    monkeypatch.setattr(memory_fetch, "AHEAD_HELD_S", 0)
    await storage.hint(7)
    for _ in range(3):
        await asyncio.sleep(0)
    assert storage.held_count == 0, "its client has died"


async def test_blocks_that_reads_have_hinted_stay_for_them_and_give_way(
    storage: Storage, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Readers of archives repeat some bytes and skip others, which must neither cost a fetch nor end all hints."""
    monkeypatch.setattr(budget, "BYTES_PER_USE_MAX", 4 * COUNTED_BYTES)
    await storage.hint(100)
    for block_id in range(1, 11):
        for step, offset in enumerate((0, 0, 30, 30, 60)):
            part = whole(block_id)._replace(offset=offset, length=30, fetches_whole=not step)
            await storage.read_part(part)
    await storage.hint(101)
    for block_id in (100, 101):
        await storage.read(block_id)
    assert storage.reads == dict.fromkeys((*range(1, 11), 100, 101), 1)


async def test_a_reader_does_not_queue_behind_hints(storage: Storage) -> None:
    storage.answers.clear()
    await storage.hint(1, 2, 3, 4)
    read = asyncio.create_task(storage.read(4))
    await asyncio.sleep(0)
    assert set(storage.reads) == {1, 2, 4}
    storage.answers.set()
    await read
    for block_id in (1, 2, 3):
        await storage.read(block_id)
    assert storage.reads == dict.fromkeys((1, 2, 3, 4), 1)


async def test_a_hint_fetches_the_ranges_of_a_block_at_once_and_counts_for_its_reader(
    storage: Storage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(UfsBlocks, "is_bucket", lambda *_: asyncio.sleep(0, True))
    monkeypatch.setattr("pyalluxio.worker.ufs.stored_ranges.RANGE_BYTES", 40)
    worker, content = storage.worker, bytes(range(SIZE))
    (worker.ufs / "file").write_bytes(content)
    block = ReadRange(1, 0, SIZE, UfsBlock("s3://bucket/file", 0, SIZE, MOUNT_ID, no_cache=False))
    storage.answers.clear()
    await call(worker, "FetchAhead", block)
    await until(lambda: storage.reads[1] == 3)
    storage.answers.set()
    await until(lambda: worker.committed == {1: SIZE})
    counted = worker.metrics.values()
    assert await read_range(worker.channel, block) == content
    assert (worker.metrics.values(), storage.held_count) == (counted, 0)
    assert await worker.read_block(1, 0, SIZE) == content
