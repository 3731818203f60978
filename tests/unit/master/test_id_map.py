"""Tables of a million ids: what they answer, and how little of them the garbage collector looks at."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any

import pytest

from pyalluxio.ids import block_id
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.blocks.block_ids import BlockIds
from pyalluxio.master.blocks.block_locations import BlockLocations, Location, LocationState, LostBlocks
from pyalluxio.master.blocks.unknown_blocks import UnknownBlocks
from pyalluxio.master.id_map import IdMap
from pyalluxio.master.persist.persist_queue import PersistQueue
from pyalluxio.master.state.acl import plain
from pyalluxio.master.state.inode import Inode
from tests.support.collector import entries_looked_at

COUNT = 20_000


def ids() -> list[int]:
    return [block_id(1000 + number, 0) for number in range(COUNT)]


def test_it_answers_as_a_dict_does() -> None:
    """A block that is found at the wrong worker, or nowhere, cannot be read."""
    chance = random.Random(5)
    table: IdMap[int] = IdMap()
    model: dict[int, int] = {}
    for step in range(20_000):
        key = block_id(chance.randrange(2_000), chance.randrange(2))
        if chance.random() < 0.6:
            table[key] = model[key] = step
        else:
            assert table.pop(key) == model.pop(key, None)
        assert len(table) == len(model)
        assert table.get(key) == model.get(key)
        assert (key in table) == (key in model)
    assert {key: table.get(key) for key in table} == model
    for key in model:
        table.pop(key)
    assert not table
    assert not table._groups, "ids that are gone take no memory"


@pytest.mark.parametrize("count", [1, 7, 1000, 5000])
def test_parts_are_all_of_it(count: int) -> None:
    """A part that is skipped is a block that no list shows."""
    table: IdMap[bool] = IdMap()
    for key in ids()[:5000]:
        table[key] = True
    found: list[int] = []
    while part := table.some(len(found), count):
        assert len(part) <= count
        found += part
    assert found == list(table)


def test_no_dict_of_it_grows_large() -> None:
    """A dict copies its entries when it grows: with a million of them that is a quarter of a second."""
    table: IdMap[bool] = IdMap()
    for key in ids():
        table[key] = True
    assert max(map(len, table._groups.values())) <= 256


def waiting_files() -> PersistQueue:
    queue = PersistQueue(1000)
    for key in ids():
        queue.add(key, 0)
    return queue


def located_blocks() -> BlockLocations:
    blocks = BlockLocations(UnknownBlocks(), lambda block_ids: None)
    for worker_id in (1, 2):
        blocks.add(Location(worker_id, "MEM", "MEM", LocationState.LIVE), ids())
    return blocks


def unknown_blocks() -> UnknownBlocks:
    unknown = UnknownBlocks()
    unknown.watch(ids(), 0)
    return unknown


def filled(table: BlockIds) -> BlockIds:
    table.update(ids())
    return table


def inodes() -> list[Inode]:
    acl = plain("root", "root", 0o644)
    return [Inode(key, 0, "f", False, 1, 1, 1, acl, PERSISTED, block_ids=(key,)) for key in ids()]


@pytest.mark.parametrize(
    ("make", "most"),
    [
        pytest.param(waiting_files, COUNT / 20, id="files to be persisted"),
        pytest.param(located_blocks, COUNT / 20, id="places of blocks"),
        pytest.param(unknown_blocks, COUNT / 20, id="unknown blocks"),
        pytest.param(lambda: filled(LostBlocks()), COUNT / 20, id="lost blocks"),
        pytest.param(lambda: filled(BlockIds()), COUNT / 20, id="blocks to be removed"),
        pytest.param(inodes, COUNT * 1.05, id="cached inodes: the list, and no field of theirs"),
    ],
)
def test_the_collector_looks_at_few_entries(make: Callable[[], Any], most: float) -> None:
    """The collector stops the process meanwhile: a master with a million waiting files did not respond for 0.3 s."""
    assert entries_looked_at(make) <= most + 1000
