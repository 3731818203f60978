"""What the processes of one mount prefetch. All of them run in this event loop, and their clients are mocks."""

from __future__ import annotations

import copy
import random
import socket
from collections import defaultdict
from collections.abc import AsyncIterator
from unittest import mock

import pytest

from pyalluxio.client.read.predictors.interface import GuessedFiles, GuessedTables
from pyalluxio.client.read.predictors.read_order import ReadOrder
from pyalluxio.client.read.scheduler import GUESSED_FILES_MAX, WRONG_AFTER_OPENS
from pyalluxio.fuse.kernel.routing import owner_of_path
from pyalluxio.fuse.kernel.siblings import Siblings
from pyalluxio.fuse.read.recent_opens import OPEN_BYTES_MAX, OPENS_KEPT, RecentOpens
from pyalluxio.fuse.read.shared_order import SharedOrders

PATHS = [f"/top/{number:04}" for number in range(1000)]


def owner(path: str) -> int:
    return owner_of_path(path.removeprefix("/top/"), 2)


class Process:
    def __init__(self, siblings: Siblings, opens: RecentOpens) -> None:
        self.siblings = siblings
        self.orders = SharedOrders(siblings, opens, "/top/", self.log_in)
        self.clients: dict[str, mock.Mock] = {}
        siblings.handle("ping", mock.AsyncMock(return_value=None))

    async def log_in(self, user: str) -> ReadOrder:
        if user not in self.clients:
            self.clients[user] = mock.Mock(context=mock.Mock(clock=lambda: 0.0, workers_known=[]))
            self.orders.attach(user, self.clients[user])
        return self.clients[user].prefetcher.order


class Mount:
    def __init__(self) -> None:
        (one, other), opens = socket.socketpair(), RecentOpens(2)
        self.processes = [Process(Siblings(0, {1: one}), opens), Process(Siblings(1, {0: other}), copy.copy(opens))]

    async def settle(self) -> None:
        """Wait for the messages that are under way, and for those that they cause."""
        for _ in range(2):
            await self.processes[1].siblings.ask(0, "ping")

    async def read(self, user: str, paths: list[str], *, is_miss: bool = True) -> None:
        for path in paths:
            (order := await self.processes[owner(path)].log_in(user)).add_open(path)
            if is_miss:
                order.after_whole_read(0.0)
                await self.settle()

    def guessed(self, kind: type[GuessedFiles | GuessedTables]) -> dict[str, list[str]]:
        """Return the paths that the clients were to fetch, by user. Each has to be in the process that will open it."""
        paths = defaultdict(list)
        for number, process in enumerate(self.processes):
            for user, client in process.clients.items():
                for call in client.prefetcher.schedule.mock_calls:
                    assert {owner(path) for path in call.args[0].paths} <= {number}
                    paths[user] += call.args[0].paths if isinstance(call.args[0], kind) else []
        return {user: sorted(each) for user, each in paths.items()}

    def given_up(self, user: str) -> list[str]:
        schedulers = (process.clients[user].prefetcher.scheduler for process in self.processes)
        return sorted(call.args[0] for scheduler in schedulers for call in scheduler.release.mock_calls)


@pytest.fixture
async def mount() -> AsyncIterator[Mount]:
    made = Mount()
    for process in made.processes:
        await process.siblings.start()
    (await made.processes[1].log_in("ann")).add_listing(PATHS)
    await made.settle()
    yield made
    for process in made.processes:
        process.siblings.close()
        await process.orders.aclose()


async def test_guesses_need_as_few_opens_as_in_one_process_and_stay_with_their_user(mount: Mount) -> None:
    """A file that is fetched by another user's client would be checked against that user's permissions."""
    await mount.read("bob", PATHS[500:503])
    await mount.read("ann", PATHS[100:104])
    assert mount.guessed(GuessedFiles) == {"ann": PATHS[104:112]}


async def test_wrong_guesses_are_limited_and_given_up_in_all_processes(mount: Mount) -> None:
    for start in range(0, 800, 100):
        await mount.read("ann", PATHS[start : start + 12])
    read = {path for start in range(0, 800, 100) for path in PATHS[start : start + 12]}
    wrong = sorted(set(mount.guessed(GuessedFiles)["ann"]) - read)
    assert 0 < len(wrong) <= GUESSED_FILES_MAX
    await mount.read("ann", [f"/top/other{-number}" for number in range(WRONG_AFTER_OPENS)])
    assert mount.given_up("ann") == wrong


async def test_a_shuffled_reader_costs_the_first_process_little_and_hides_no_later_order(mount: Mount) -> None:
    """With a message for each miss, the first process was the busiest by half."""
    await mount.read("ann", random.Random(1).sample(PATHS[:600], 300))
    with mock.patch.object(mount.processes[0].orders, "catch_up", wraps=mount.processes[0].orders.catch_up) as guesses:
        await mount.read("ann", random.Random(2).sample(PATHS[:600], 160))
    assert 0 < guesses.call_count <= 160 / 7
    await mount.read("ann", PATHS[900:920])
    assert set(mount.guessed(GuessedFiles)["ann"]) >= set(PATHS[920:928])


async def test_the_next_tables_of_a_query_are_guessed(mount: Mount) -> None:
    await mount.read("ann", [PATHS[number] for number in (11, 10, 13, 12)], is_miss=False)
    assert (await mount.processes[1].log_in("ann")).guess(5, in_any_order=True) == []
    await mount.settle()
    assert mount.guessed(GuessedTables) == {"ann": PATHS[14:19]}


def test_opens_keep_their_order_and_a_loss_is_noticed() -> None:
    """A guess whose open was overwritten would count as wrong, and the next ones would need twice the evidence."""
    first = RecentOpens(2)
    second = copy.copy(first)
    for number, path in [(1, "/é"), (0, "/b"), (1, "/" * OPEN_BYTES_MAX), (1, "/a")]:
        (first, second)[number].add(number, "ann", path)
    assert first.take() == ([("ann", "/é"), ("ann", "/b"), ("ann", "/a")], True)
    for path in PATHS[: OPENS_KEPT + 1]:
        second.add(1, "ann", path)
    assert first.take() == ([("ann", path) for path in PATHS[1 : OPENS_KEPT + 1]], False)
    assert first.take() == ([], True)
