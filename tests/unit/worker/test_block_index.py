"""The shared index: a wrong entry would serve a deleted block, or make readers take a good one for damaged."""

from __future__ import annotations

import random
from contextlib import closing

import pytest

from pyalluxio.ids import block_id
from pyalluxio.wire.blocks.checksums import Checksums
from pyalluxio.worker.disk import block_index
from pyalluxio.worker.disk.block_index import DIRECTORY_MASK, LEVELS, BlockIndex, WrittenIndex
from pyalluxio.worker.store import CommittedBlock, Location

PLACES = [Location(0, number, "SSD", "SSD") for number in range(3)]


@pytest.mark.parametrize("seed", [1, 2])
def test_blocks_of_one_slot_come_and_go(seed: int) -> None:
    """They are more than the slot has levels, so some find no place."""
    chance, ids = random.Random(seed), [block_id(number << 20, 0) for number in (*range(2 * LEVELS), 2**19 - 1)]
    stored: dict[int, CommittedBlock] = {}
    expected: dict[int, int] = {}
    with closing(WrittenIndex(PLACES)) as written:
        index = BlockIndex(written.descriptor)
        for one in chance.choices(ids, k=400):
            if one in stored:
                written.change(stored.pop(one), False)
                expected.pop(one, None)
            else:
                stored[one] = CommittedBlock(one, 1, location=chance.choice(PLACES))
                written.change(stored[one], True)
                if len(expected) < LEVELS:
                    expected[one] = stored[one].location.directory
            assert {each: entry & DIRECTORY_MASK for each in ids if (entry := index.find(each))} == expected


def test_overwritten_checksums_count_as_missing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(block_index, "RECORDS_BYTES", 300)
    records = {}
    with closing(WrittenIndex(PLACES)) as index:
        for number in range(1, 40):
            checksums, new = Checksums(), block_id(number, 0)
            checksums.append(bytes([number]) * (number % 7 + 1) * 20_000)
            records[new] = checksums.record()
            index.keep_checksums(new, 1, checksums)
            kept = {one: found.record() for one in records if (found := index.checksums(one, 1))}
            assert new in kept and kept.items() <= records.items()
            assert index.checksums(new, 2) is None, "that is another copy of the block"
        assert len(kept) < len(records)


def test_the_checksums_of_all_small_blocks_stay(monkeypatch: pytest.MonkeyPatch) -> None:
    """With millions of blocks several share each slot. A hit without its checksums takes two round trips."""
    monkeypatch.setattr(block_index, "RECORDS_BYTES", 300)
    ids, checksums = [block_id((level << 20) + slot, 0) for level in range(4) for slot in range(50)], Checksums(110_000)
    with closing(WrittenIndex(PLACES)) as index:
        for one in ids:
            index.change(CommittedBlock(one, 1, location=PLACES[0]), True)
            index.keep_checksums(one, index.find(one), checksums)
        assert all(index.checksums(one, index.find(one)) for one in ids)
