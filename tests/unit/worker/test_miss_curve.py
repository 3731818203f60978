"""The sampled miss-ratio curve against the real policy at each size, without sampling.

The gate replays a few loads on a smaller sample. PYALLUXIO_FULL=1 replays all of `cache_traces` with the real sample,
and prints the errors (`-s`).
"""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest

from pyalluxio.ids import BlockId, SessionId, block_id, file_id_of_block
from pyalluxio.obs.read_counts import SIZE_FACTORS
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.store import BlockStore, DirectorySpec, SimulatedCache, miss_curve
from pyalluxio.worker.store.miss_curve import MissCurve
from tests.support.cache_traces import BLOCK_BYTES, LOADS, Loads, Trace, hit_percent
from tests.support.scale import IS_FULL
from tests.support.waiting import until
from tests.support.worker.harness import running_worker

POINTS_MAX = 5
SEED = 1
PAGE_BYTES = BLOCK_BYTES // 8
IN_THE_GATE = ("loop: a fixed order, 1.5 times", "epochs, blocks of mixed sizes")


def percents(curve: MissCurve) -> list[float]:
    read_bytes, *missed = curve.take()
    return [max(0, 100 * (1 - each / read_bytes)) for each in missed]


def estimate(curve: MissCurve, trace: Trace) -> list[float]:
    for uses in trace:
        curve.take()
        for block, length, is_write in uses:
            if is_write:
                curve.note_stored(block, length, is_written=True)
            else:
                curve.note_read(block, length, 0, length, True)
    return percents(curve)


@pytest.mark.parametrize("name", LOADS if IS_FULL else IN_THE_GATE)
def test_the_curve_is_within_five_points(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Operators buy memory by this answer. A curve of LRU would promise nothing for a loop until all of it fits."""
    if not IS_FULL:
        monkeypatch.setattr(miss_curve, "UNITS", 256)
    loads = Loads(miss_curve.UNITS * 3, SEED)
    trace = LOADS[name](loads)
    estimated = estimate(MissCurve(loads.capacity_bytes, SIZE_FACTORS, PAGE_BYTES), trace)
    real = [hit_percent(SimulatedCache(int(factor * loads.capacity_bytes)), trace) for factor in SIZE_FACTORS]
    errors = [guess - truth for guess, truth in zip(estimated, real, strict=True)]
    print(f"seed {SEED}, {name}:", *(f"{truth:.0f}{error:+.1f}" for truth, error in zip(real, errors, strict=True)))
    assert max(map(abs, errors)) <= POINTS_MAX


def test_parts_of_blocks_take_their_own_space_in_a_bounded_sample(monkeypatch: pytest.MonkeyPatch) -> None:
    """Two columns of a table fit into a cache that its files do not fit into; other pages of them still miss."""
    monkeypatch.setattr(miss_curve, "UNITS", 64)
    curve = MissCurve(256 * BLOCK_BYTES, SIZE_FACTORS, PAGE_BYTES)
    blocks = [block_id(number, 0) for number in range(3072)]  # a page of each: 1.5 times the cache

    def read(page: int) -> list[float]:
        for block in Random(SEED).sample(blocks, len(blocks)):
            curve.note_read(block, BLOCK_BYTES, page * PAGE_BYTES, (page + 1) * PAGE_BYTES, True)
        assert curve.entry_count <= len(SIZE_FACTORS) * 4 * 64 * miss_curve.ENTRIES_PER_UNIT_MAX
        return percents(curve)

    half, _, twice, four_times = [read(0) for _ in range(3)][-1]
    assert (twice, four_times) == (100, 100)
    assert half < 50
    assert max(read(1)) < 15


def test_the_store_feeds_writes_pins_and_deletions() -> None:
    """Data that was written or loaded is a hit at its first read, and pinned data leaves less room for the rest."""
    store = BlockStore([DirectorySpec(tier=0, tier_alias="MEM", medium="MEM", capacity_bytes=40)])
    store.curve = MissCurve(40, SIZE_FACTORS, 10)
    pinned, *loaded = (block_id(number, 0) for number in range(1, 4))

    def write(block: BlockId, length: int, *, pin: bool = False) -> None:
        store.create(SessionId(1), block, length, pin=pin)
        store.commit(SessionId(1), block, length)

    def read(*blocks: BlockId) -> list[float]:
        for block in blocks:
            store.note_read(block, 10, may_cache=False)
        return percents(store.curve)

    write(pinned, 10, pin=True)
    store.curve.take(pinned_bytes=10)
    for block in loaded:
        write(block, 10)
    assert read(pinned) == [100, 100, 100, 100]
    assert read(*loaded) == [50, 100, 100, 100]
    store.curve.note_unseen(store.committed(loaded[0]), 30)  # by short circuit
    assert read(loaded[1]) == [25, 100, 100, 100]
    store.remove(loaded[1])
    assert read(loaded[1]) == [0, 0, 0, 0]
    store.release_creation_pins([file_id_of_block(pinned)])
    assert read(pinned)[1:] == [100, 100, 100]


async def test_a_reader_that_leaves_early_counts_with_the_bytes_that_it_was_sent(tmp_path: Path) -> None:
    """Official clients request the rest of a block, however little they need of it."""
    block, length = block_id(1, 0), 16 << 20
    async with running_worker(tmp_path) as worker:
        worker.metrics.watch(worker.blocks.store)
        await worker.write_block(block, bytes(length))
        stream = await worker.stream("ReadBlock")
        await stream.write(pb.ReadRequest(block_id=block, offset=0, length=length, chunk_size=1000))
        await stream.read()
        stream.cancel()
        await until(lambda: not worker.metrics.active_reads)
        assert worker.blocks.store.curve.take()[0] == worker.metrics.value(counters.BYTES_READ_REMOTE) < length
