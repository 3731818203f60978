"""Who owns a block: if clients disagree, or shares are uneven, the cluster fetches twice and caches less."""

from __future__ import annotations

import random
from collections import Counter

from pyalluxio.client.ownership import owner, ranked
from pyalluxio.client.policy import Owner, Source, SourceKind, source_for_block
from tests.support.client.statuses import HERE, MB, address, block, file, worker

# The first blocks of consecutive files, and consecutive blocks of one file.
BLOCK_IDS = [number << 24 for number in range(1, 3_001)] + [(7_000 << 24) + number for number in range(3_000)]
FOUR = [worker(host) for host in "abcd"]


def test_the_order_is_the_same_in_every_process_and_release() -> None:
    orders = ["".join(one.address.host for one in ranked(number << 24, FOUR)) for number in range(1, 6)]
    assert orders == ["acdb", "dbca", "abdc", "abcd", "bdac"]
    for block_id in BLOCK_IDS[:100]:
        assert ranked(block_id, FOUR[::-1]) == ranked(block_id, FOUR)
        assert ranked(block_id, FOUR)[0] == owner(block_id, FOUR)


def test_shares_follow_the_capacities() -> None:
    workers = [worker("a", 100 * MB), worker("b", 200 * MB), worker("c", 700 * MB), worker("empty", 0)]
    for block_ids in (BLOCK_IDS[:3_000], BLOCK_IDS[3_000:]):
        owned = Counter(owner(block_id, workers).address for block_id in block_ids)
        for one in workers:
            assert abs(owned[one.address] / len(block_ids) - one.capacity_bytes / (1000 * MB)) < 0.025


def test_a_fifth_worker_takes_a_fifth_and_nothing_else_moves() -> None:
    five = [*FOUR, worker("e")]
    moved = [block_id for block_id in BLOCK_IDS if owner(block_id, five) != owner(block_id, FOUR)]
    assert 0.18 < len(moved) / len(BLOCK_IDS) < 0.22
    assert all(ranked(block_id, five)[:2] == [five[4], owner(block_id, FOUR)] for block_id in moved)


def test_a_cold_block_is_read_through_its_owner_and_then_through_the_next() -> None:
    """Also on a worker's host; and readers agree on the second choice, too."""
    workers = [*FOUR, worker("here")]
    for block_id in BLOCK_IDS[:20]:
        order, cold = [one.address for one in ranked(block_id, workers)], block()._replace(block_id=block_id)
        for count, expected in enumerate(order):
            found = source_for_block(file(), cold, workers, HERE, Owner(random.Random()), order[:count])
            assert found == Source(expected, SourceKind.UFS)


def test_a_cached_block_is_read_where_it_is_whoever_owns_it() -> None:
    for host in "abcd":
        assert source_for_block(file(), block(host), FOUR, HERE, Owner()) == Source(address(host), SourceKind.REMOTE)


def test_readers_spread_over_the_nearest_replicas() -> None:
    def hosts(*holders: str) -> Counter[str]:
        workers, cached = [worker(host) for host in holders], block(*holders)
        return Counter(source_for_block(file(), cached, workers, HERE, Owner(), turn=n).address.host for n in range(30))

    assert hosts("a", "b", "c") == {"a": 10, "b": 10, "c": 10}
    assert hosts("a", "here", "c") == {"here": 30}
