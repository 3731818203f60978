"""The list of pinned files between a master and a worker: a stale one lets the worker evict the only copy of a file."""

from __future__ import annotations

import inspect
import random
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import Any, cast

import pytest

from pyalluxio.errors import NotFound, Unavailable
from pyalluxio.master.persist.pinned_files import PinnedFiles
from pyalluxio.master.rpc.files.file_worker_service import FileSystemMasterWorkerService
from pyalluxio.master.state.effects import PinChanged, PinsCleared
from pyalluxio.master.state.tx import PINNED, TO_BE_PERSISTED
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.masters.pins import PinList
from pyalluxio.worker.store.file_ids import FileIds
from tests.support.collector import entries_looked_at
from tests.support.master.dict_store import DictStore, DictTx
from tests.support.worker.pinned_blocks import Blocks

CALL = Call(Identity("worker", "worker"))


def file_id(number: int) -> int:
    return (number << 24) | 0xFFFFFF


class CountingStore(DictStore):
    """Counts the rows that are read."""

    rows = 0

    def read(self) -> DictTx:
        tx = super().read()
        scan = tx.scan

        def counted(*arguments: Any, **options: Any) -> Any:
            for row in scan(*arguments, **options):
                self.rows += 1
                yield row

        tx.scan = counted  # type: ignore[method-assign]
        return tx


class Master:
    """A master's state and service, as far as pins go."""

    def __init__(self, part_ids: int = 8, changes_kept: int = 40) -> None:
        self.store = CountingStore()
        self.pins = PinnedFiles(self.store, lambda: False, part_ids=part_ids, changes_kept=changes_kept)
        self.service = FileSystemMasterWorkerService(None, None, None, self.pins, None, None)  # type: ignore[arg-type]
        self.ids: set[int] = set()

    def change(self, added: Collection[int] = (), removed: Collection[int] = ()) -> None:
        tx = self.store.begin()
        for one in added:
            tx.put(PINNED if one >> 24 & 1 else TO_BE_PERSISTED, one, True)
        for one in removed:
            tx.delete(PINNED, one)
            tx.delete(TO_BE_PERSISTED, one)
        tx.commit()
        self.pins.committed([PinChanged(one, True) for one in added] + [PinChanged(one, False) for one in removed])
        self.ids = (self.ids | {*added}) - {*removed}

    async def answer(self, request: pb.GetPinnedFileIdsPRequest) -> pb.GetPinnedFileIdsPResponse:
        answer = self.service.get_pinned_file_ids(request, CALL)
        return pb.GetPinnedFileIdsPResponse.FromString(await answer if inspect.isawaitable(answer) else answer)


class Link:
    """What a worker sees of the leader; things happen after each answer."""

    def __init__(self, master: Master) -> None:
        self.master = master
        self.meanwhile: Callable[[], None] = lambda: None
        self.answers: list[pb.GetPinnedFileIdsPResponse] = []
        self.understands_versions = True

    async def pinned_file_ids(
        self, timeout_s: float, list_id: int = 0, version: int = 0, next_file_id: int | None = None
    ) -> pb.GetPinnedFileIdsPResponse:
        request = pb.GetPinnedFileIdsPRequest(listId=list_id, version=version, nextFileId=next_file_id)
        answer = await self.master.answer(request if self.understands_versions else pb.GetPinnedFileIdsPRequest())
        self.answers.append(answer)
        self.meanwhile()
        return answer

    async def file_info(self, one: int) -> Any:
        raise NotFound(f"File {one} does not exist.")


def worker_of(master: Master) -> tuple[PinList, Link, Blocks]:
    link, blocks = Link(master), Blocks()
    return PinList(cast(Any, link), cast(Any, blocks)), link, blocks


@pytest.mark.parametrize("seed", range(10))
async def test_a_worker_knows_the_list_whatever_happens_meanwhile(seed: int) -> None:
    """Files come and go while the list is read, the log of changes ends, and the leader changes in between."""
    chance = random.Random(seed)
    master = Master()
    always = {file_id(number) for number in range(0, 400, 7)}
    master.change(always)
    others = [file_id(number) for number in range(400) if file_id(number) not in always]

    def some_changes() -> None:
        for _ in range(chance.choice((0, 1, 3))):
            chosen = chance.sample(others, chance.randrange(15))
            master.change(
                [one for one in chosen if one not in master.ids], [one for one in chosen if one in master.ids]
            )

    pins, link, blocks = worker_of(master)
    for _ in range(30):
        some_changes()
        event = chance.random()
        if event < 0.1:
            ids = master.ids
            master = link.master = Master()
            master.change(sorted(ids))
        elif event < 0.15:
            master.pins.state_replaced()
        elif event < 0.25:
            master.change(others, [])
            master.change([], others)
        link.meanwhile = some_changes
        with suppress(Unavailable):
            await pins.refresh()
            blocks.never_free = always
        link.meanwhile = lambda: None
        await pins.refresh()
        assert blocks.pins() == master.ids
        link.understands_versions = False
        assert {*(await link.pinned_file_ids(1)).pinnedFileIds} == master.ids, "the list of official workers"
        link.understands_versions = True


async def test_an_unchanged_list_costs_nothing() -> None:
    """A million files wait to be persisted, and each worker asks every second: the leader lost its leadership."""
    master = Master(part_ids=100, changes_kept=1000)
    master.change([file_id(number) for number in range(5000)])
    pins, link, blocks = worker_of(master)
    await pins.refresh()
    assert len(blocks.pins()) == 5000
    assert max(len(answer.pinnedFileIds) for answer in link.answers) <= 2 * 100 * 8
    master.store.rows = blocks.changes = 0
    master.change([file_id(6000)], [file_id(17)])
    link.answers.clear()
    await pins.refresh()
    assert (master.store.rows, blocks.changes, len(link.answers)) == (0, 2, 1)
    assert list(link.answers[0].changes) == [file_id(6000), ~file_id(17)]
    official = await master.answer(pb.GetPinnedFileIdsPRequest())
    assert {*official.pinnedFileIds} == master.ids
    assert master.store.rows == 0


async def test_no_step_reads_a_long_list() -> None:
    """A new leader reads the list while it serves."""
    master = Master(part_ids=100)
    master.change([file_id(number) for number in range(5000)])
    master.pins.state_replaced()
    asking = master.pins.whole()
    longest = steps = 0
    try:
        while True:
            before = master.store.rows
            asking.send(None)
            steps, longest = steps + 1, max(longest, master.store.rows - before)
    except StopIteration as stop:
        assert {*pb.GetPinnedFileIdsPResponse.FromString(stop.value).pinnedFileIds} == master.ids
    assert longest <= 200
    assert steps > 20


async def test_another_leader_never_reuses_a_version() -> None:
    """Its changes since "version 3" say nothing to a worker that has version 3 of the leader before."""
    first, second = Master(), Master()
    first.change([file_id(1), file_id(2), file_id(3)])
    second.change([file_id(4), file_id(5), file_id(6)])
    pins, link, blocks = worker_of(first)
    await pins.refresh()
    link.master = second
    await pins.refresh()
    assert blocks.pins() == second.ids
    second.pins.committed([PinsCleared(), PinChanged(file_id(7), True)])
    await pins.refresh()
    assert blocks.pins() == {file_id(7)}


async def test_the_list_of_an_official_master_is_taken_in_when_it_changed() -> None:
    """Official masters send everything every second."""
    master = Master()
    master.change([file_id(number) for number in range(50)])
    pins, link, blocks = worker_of(master)
    link.understands_versions = False
    await pins.refresh()
    assert blocks.pins() == master.ids
    blocks.changes = 0
    await pins.refresh()
    assert blocks.changes == 0
    master.change([], [file_id(7)])
    await pins.refresh()
    assert blocks.pins() == master.ids
    link.understands_versions = True
    await pins.refresh()
    assert blocks.pins() == master.ids


def test_the_collector_does_not_look_at_pinned_files() -> None:
    """A worker stopped for 50 ms after it had read a list of a million files."""
    assert entries_looked_at(lambda: FileIds(map(file_id, range(50_000)))) <= 1000
