"""Block stores with a policy, and reads that are replayed against them."""

from __future__ import annotations

from pyalluxio.ids import BlockId, SessionId
from pyalluxio.worker.store import BlockStore, DirectorySpec
from tests.support.cache_traces import BLOCK_BYTES, Loads, Trace, Use

MB = BLOCK_BYTES
SESSION = SessionId(1)


def new_store(*capacities: int, is_lru: bool = False) -> BlockStore:
    return BlockStore([DirectorySpec(0, "MEM", "MEM", capacity) for capacity in capacities], is_lru=is_lru)


def cache(store: BlockStore, block: BlockId, length: int = MB, *, is_written: bool = False) -> None:
    store.create(SESSION, block, length, pin=is_written)
    store.commit(SESSION, block, length)


def read_together(store: BlockStore, uses: list[Use], steps: int = 1) -> int:
    """Read blocks at the same time, each by `steps` range requests, as a worker does; return the hits."""
    hit_count = sum(store.committed(use.block_id) is not None for use in uses)
    fetched = {}
    for step in range(steps):
        admitted = []
        for block, length, _ in uses:
            store.note_read(block, length, step * length // steps, (step + 1) * length // steps)
            if store.committed(block) is None and store.admits(block, length // steps):
                admitted.append((block, length))
        for block, length in admitted:
            if block in fetched:
                store.resize_partial(fetched[block], (step + 1) * length // steps)
            else:
                fetched[block], _ = store.create_partial(block, length, length // steps)
    for partial in fetched.values():
        store.unlock(store.complete_partial(partial))
    return hit_count


def replay(store: BlockStore, trace: Trace, readers: int = 1, steps: int = 1) -> float:
    hits = [0, 0]
    for is_counted, uses in enumerate(trace):
        batch: list[Use] = []
        for use in uses:
            if len(batch) == readers or use in batch:
                hits[is_counted] += read_together(store, batch, steps)
                batch = []
            batch.append(use)
        hits[is_counted] += read_together(store, batch, steps)
    store.validate()
    return 100 * hits[1] / len(trace.counted)


def full_store(block_count: int = 50, *, is_lru: bool = False) -> tuple[BlockStore, Loads, list[Use]]:
    """Return a store that is full of blocks which were loaded and read twice, and these blocks."""
    loads, store = Loads(block_count, 1), new_store(block_count * MB, is_lru=is_lru)
    blocks = loads.data(1)
    for block, length, _ in blocks:
        cache(store, block, length)
    replay(store, Trace(blocks, blocks))
    return store, loads, blocks
