"""Admission and eviction: the hits that users get from a full cache, and what the policy needs for them."""

from __future__ import annotations

import random
from collections import OrderedDict
from collections.abc import Callable
from itertools import pairwise

import pytest

from pyalluxio.ids import BlockId, block_id, file_id_of_block
from pyalluxio.worker.store import Role, SimulatedCache, passes, recency
from pyalluxio.worker.store import policy as rules
from pyalluxio.worker.store.history import History, Record
from pyalluxio.worker.store.passes import Passes
from pyalluxio.worker.store.policy import Policy
from pyalluxio.worker.store.recency import Recency
from tests.support.cache_traces import GOALS, LOADS, Loads, Trace, Use, hit_percent
from tests.support.worker.stores import MB, SESSION, cache, full_store, new_store, replay

# --- hits ---


@pytest.mark.parametrize("name", GOALS)
@pytest.mark.parametrize(("block_count", "seed"), [(40, 1), (97, 2), (310, 3)])
def test_goals_hold_for_any_size(name: str, block_count: int, seed: int) -> None:
    loads = Loads(block_count, seed)
    assert hit_percent(SimulatedCache(loads.capacity_bytes), getattr(loads, name)()) >= GOALS[name]


@pytest.mark.parametrize("title", LOADS)
def test_no_load_is_much_worse_than_with_lru(title: str) -> None:
    """An upgrade must not cost the hits of users whose load suits LRU."""
    loads = Loads(48, 5)
    trace = LOADS[title](loads)
    lru = hit_percent(SimulatedCache(loads.capacity_bytes, is_lru=True), trace)
    assert hit_percent(SimulatedCache(loads.capacity_bytes), trace) >= lru - 5


def back_and_forth(loads: Loads) -> list[Use]:
    blocks = loads.data(3)
    return 8 * (blocks + blocks[::-1])


def two_blocks_twice(loads: Loads) -> list[Use]:
    return [use for _ in range(80) for use in 2 * loads.data(2 * MB / loads.capacity_bytes)]


def one_block_behind(loads: Loads) -> list[Use]:
    return [use for earlier, later in pairwise(loads.data(8)) for use in (later, earlier)]


@pytest.mark.parametrize("block_count", [16, 64])
@pytest.mark.parametrize("make", [back_and_forth, two_blocks_twice, one_block_behind])
def test_loads_that_mislead_the_rules_stay_close_to_lru(make: Callable[[Loads], list[Use]], block_count: int) -> None:
    loads = Loads(block_count, 1)
    uses = make(loads)
    trace = Trace(uses[: len(uses) // 4], uses[len(uses) // 4 :])
    lru = hit_percent(SimulatedCache(loads.capacity_bytes, is_lru=True), trace)
    assert hit_percent(SimulatedCache(loads.capacity_bytes), trace) >= lru - 5


def test_the_policy_stops_acting_as_lru_when_the_load_changes() -> None:
    loads = Loads(40, 1)
    misleading, loop = back_and_forth(loads), loads.data(1.5)
    assert hit_percent(SimulatedCache(loads.capacity_bytes), Trace(misleading + 10 * loop, 3 * loop)) >= GOALS["loop"]


@pytest.mark.parametrize("name", GOALS)
@pytest.mark.parametrize(
    ("directories", "readers", "steps"), [(1, 12, 1), (1, 1, 8), (3, 4, 1)], ids=["12 readers", "ranges", "3 disks"]
)
def test_goals_hold_in_the_store(name: str, directories: int, readers: int, steps: int) -> None:
    """Readers that ask at the same time, range requests, and the unusable rest of each disk must not look like room."""
    loads = Loads(90, 7)
    store = new_store(*[loads.capacity_bytes // directories + (directories > 1) * MB * 2 // 3] * directories)
    assert replay(store, getattr(loads, name)(), readers, steps) >= GOALS[name]


def test_history_of_twice_the_cache_is_enough(monkeypatch: pytest.MonkeyPatch) -> None:
    """A worker with a million blocks remembers fewer others for each of them than a small one."""
    monkeypatch.setattr(rules, "HISTORY_MIN", 1)
    for name, goal in GOALS.items():
        loads = Loads(200, 4)
        assert hit_percent(SimulatedCache(loads.capacity_bytes), getattr(loads, name)()) >= goal, name


def test_blocks_that_are_never_read_again_give_way_at_last() -> None:
    """Otherwise a loop that is longer than the history would never get any of the cache."""
    store, loads, blocks = full_store(10)
    replay(store, Trace([], loads.data(rules.EXPIRED + 3)))
    assert not any(store.committed(use.block_id) for use in blocks)


def test_lru_admits_everything_and_evicts_the_oldest() -> None:
    store, loads, blocks = full_store(is_lru=True)
    new = loads.data(0.5)
    replay(store, Trace([], new))
    assert {block.block_id for block in store.blocks()} == {use.block_id for use in blocks[25:] + new}


# --- what is admitted ---


def test_a_refusal_holds_for_the_whole_pass_and_the_next_use_is_admitted() -> None:
    store, loads, _ = full_store()
    block = loads.data(0.01)[0].block_id
    for begin in range(0, MB, MB // 4):
        store.note_read(block, MB, begin, begin + MB // 4)
        assert not store.admits(block, MB // 4) and store.has_refused(block)
    store.note_read(block, MB)
    assert store.admits(block, MB)


def test_a_large_cache_has_room_for_a_first_read() -> None:
    """A user who reads a file twice expects the second time to be a hit, also in a full cache."""
    store, loads, _ = full_store(300)
    new = loads.data(0.005)
    assert replay(store, Trace(new, new)) == 100


def test_pinned_written_and_loaded_blocks_are_always_cached() -> None:
    store, loads, _ = full_store()
    pinned, written, *loaded = (use.block_id for use in loads.data(0.5))
    store.change_master_pins([file_id_of_block(pinned)], [])
    store.note_read(pinned, MB)
    assert store.admits(pinned, MB)
    for block in loaded:
        store.note_read(block, MB)
        assert not store.admits(block, MB)
        cache(store, block)
    cache(store, written, is_written=True)
    assert all(store.committed(block) for block in (written, *loaded))


def test_a_stream_of_written_blocks_does_not_flush_blocks_in_use() -> None:
    store, loads, blocks = full_store()
    for block, length, _ in loads.data(3):
        cache(store, block, length, is_written=True)
        store.release_creation_pins([file_id_of_block(block)])
    assert replay(store, Trace([], blocks)) >= 95


def test_replicas_are_evicted_first_on_any_disk() -> None:
    store, blocks = new_store(2 * MB, 2 * MB), [block_id(file, 0) for file in range(1, 6)]
    for block in blocks[:4]:
        cache(store, block)
    store.assign_role(blocks[3], Role.REPLICA)
    store.note_read(blocks[3])
    store.note_read(blocks[4], MB)
    assert store.admits(blocks[4], MB)
    assert [each.block_id for each in store.create(SESSION, blocks[4], MB).evicted] == [blocks[3]]


def test_reads_without_caching_teach_nothing() -> None:
    store, loads, _ = full_store()
    block = loads.data(0.01)[0].block_id
    for _ in range(3):
        store.note_read(block, MB, may_cache=False)
    store.note_read(block, MB)
    assert not store.admits(block, MB)


def test_space_promised_to_a_reader_that_left_is_given_back() -> None:
    store, left, other = new_store(MB), block_id(1, 0), block_id(2, 0)
    assert store.admits(left, MB) and not store.admits(other, MB)
    for file in range(passes.PROMISE_USES_MAX):
        store.note_read(block_id(10 + file, 0), 1)
    assert store.admits(block_id(3, 0), MB)


# --- parts ---

KB = 1024


@pytest.mark.parametrize(
    ("requests", "use_count"),
    [
        ([(0, MB)] * 3, 3),
        ([(begin, begin + 4 * KB) for begin in range(0, MB, 4 * KB)] * 2, 2),
        ([(begin * 128 * KB, (begin + 1) * 128 * KB) for begin in (1, 0, 3, 2, 7, 4, 6, 5)], 1),
        ([(MB - 8, MB), (MB - 9000, MB - 8), (100 * KB, 200 * KB), (600 * KB, 700 * KB)] * 3, 3),
        ([(0, 100), (0, MB)], 1),
        ([(0, 10), (300 * KB, 301 * KB), (600 * KB, 601 * KB), (300 * KB, 301 * KB)], 2),
    ],
    ids=["whole", "small steps", "out of order", "footer and columns", "header first", "a hot page"],
)
def test_requests_of_one_pass_are_one_use(requests: list[tuple[int, int]], use_count: int) -> None:
    latest = Passes(Policy([], MB))
    assert sum(latest.begins_use(block_id(1, 0), MB, begin, end) for begin, end in requests) == use_count


def test_history_is_bounded_and_keeps_the_newest() -> None:
    history, count_max = History(), 2000
    for now in range(1, 10 * count_max):
        history.put(block_id(now // 3, now % 3), Record(now, now - 1, 5), count_max)
        assert len(history) <= count_max
    assert max(map(len, history.buckets)) <= 24 * 2 * 64, "a search stays short"
    for now in range(10 * count_max - count_max // 4, 10 * count_max):
        assert history.take(block_id(now // 3, now % 3)) == Record(now, now - 1, 5)
        assert history.take(block_id(now // 3, now % 3)) is None


def test_history_does_not_mistake_a_time_for_an_id() -> None:
    history = History()
    history.put(BlockId(1), Record(77, 0, 5), 10)
    assert history.take(BlockId(77)) is None


def test_reuse_distances_are_those_of_an_lru_list() -> None:
    chance, capacity, spans = random.Random(1), 300, Recency()
    last_uses: OrderedDict[int, int] = OrderedDict()
    for now in range(1, 6000):
        block = int(chance.paretovariate(0.2)) % 2000
        if block in last_uses:
            if now % 20 == 0:
                exact = len(last_uses) - list(last_uses).index(block)
                assert spans.distance(last_uses[block], now) == pytest.approx(exact, abs=0.05 * max(exact, capacity))
            spans.change(last_uses.pop(block), -1)
        last_uses[block] = now
        spans.add(now, 1, capacity)
        assert len(spans.starts) <= recency.SPANS_MAX
