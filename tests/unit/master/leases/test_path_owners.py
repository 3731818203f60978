"""The worker that is asked for a path also owns the first block of its file."""

from __future__ import annotations

import itertools
import random

import pytest

from pyalluxio.client.ownership import score, slot_of
from pyalluxio.ids import block_id, container_id
from pyalluxio.master.leases.path_owners import SPARE_PER_WORKER, Member, PathOwners, Ring
from pyalluxio.master.state.ids import IdAllocator
from pyalluxio.master.state.tx import CONTAINER_LIMIT, COUNTERS
from tests.support.master.dict_store import DictStore


def members(count: int, capacities: tuple[int, ...] = (1 << 30,)) -> list[Member]:
    return [
        Member(number + 1, f"w{number}", 29999, capacities[number % len(capacities)], True) for number in range(count)
    ]


def owner(number: int, workers: list[Member]) -> int:
    return max(workers, key=lambda it: score(number, it.host, it.rpc_port, it.capacity_bytes)).worker_id


@pytest.mark.parametrize("capacities", [(1 << 30,), (0, 1 << 20, 1 << 30, 3 << 30)])
@pytest.mark.parametrize("count", [1, 2, 50])
def test_ring_agrees_with_clients(count: int, capacities: tuple[int, ...]) -> None:
    """Statuses would go to workers that no client asks."""
    workers, chance = members(count, capacities), random.Random(1)
    numbers = [chance.getrandbits(bits) for bits in (14, 63) * 200]
    assert list(map(Ring(workers).owner, numbers)) == [owner(number, workers) for number in numbers]


def test_ids_match_their_paths_and_none_is_burnt() -> None:
    """Most hits would take two round trips, or a large cluster would use up its ids."""
    owners, drawn, chosen = PathOwners(), itertools.count(), []
    for workers in (members(4, (1, 3)), members(20)):
        owners.update(workers)
        match_count = 0
        for path in (f"/set/{number}.jpg" for number in range(2000)):
            chosen.append(container := owners.container_for(path, drawn.__next__))
            assert container is not None
            match_count += owner(block_id(container, 0), workers) == owner(slot_of(path.encode()), workers)
        assert match_count > 1900
    assert len(set(chosen)) == len(chosen) >= next(drawn) - 20 * SPARE_PER_WORKER


def test_spare_id_of_an_aborted_batch_is_not_used() -> None:
    """The next leader would give the same id to another file."""
    tx = DictStore().begin()
    tx.put(COUNTERS, CONTAINER_LIMIT, 10)
    ids = IdAllocator(tx, choose=lambda path, draw: 15)
    assert ids.journaled_file(tx, "/a") is None
    entries: list[object] = []
    assert container_id(ids.file(tx, entries.append, "/a")) == 10
    assert len(entries) == 1
