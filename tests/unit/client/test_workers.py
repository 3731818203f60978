"""Taking workers out of service as an operator sees it; the master's answers are played by the test."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.client.admin import workers as client_workers
from pyalluxio.client.admin.workers import WorkerAdministration
from pyalluxio.client.worker_groups import TIER
from pyalluxio.errors import NotFound
from pyalluxio.wire.gen import block_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import WorkerNetAddress


class Master:
    """Answers the reports one after the other, the last one for ever; time passes with each."""

    def __init__(self, *reports: list[pb.WorkerInfo]) -> None:
        self.reports = list(reports)
        self.now_s = 0.0

    async def call(self, rpc: Any, request: Any) -> Any:
        self.now_s += 1.0
        return pb.GetWorkerInfoListPResponse(
            workerInfos=self.reports.pop(0) if len(self.reports) > 1 else self.reports[0]
        )


def worker(host: str = "w1", *, only_there: int = 0, streams: int = 0, silent_s: int = 0, port: int = 30000) -> Any:
    address = WorkerNetAddress(host=host, rpcPort=port - 1, webPort=port)
    return pb.WorkerInfo(id=port, address=address, onlyThere=only_there, activeStreams=streams, lastContactSec=silent_s)


async def waited(master: Master, *, timeout_s: float = 100, asks_every_s: float = 0) -> tuple[list[str], list[int]]:
    """Return who may not be stopped, and the numbers of blocks that were told of meanwhile."""
    administration = WorkerAdministration(master)  # type: ignore[arg-type]
    told: list[int] = []
    left = await administration.until_idle(
        await administration.workers(),
        clients_ask_every_s=asks_every_s,
        timeout_s=timeout_s,
        report=lambda one: told.append(one.only_there or 0),
        clock=lambda: master.now_s,
    )
    return [one.name for one in left], told


@pytest.fixture(autouse=True)
def no_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client_workers, "POLL_S", 0)


async def test_a_worker_may_stop_when_nothing_is_only_there_and_no_one_uses_it() -> None:
    """One quiet moment between two reads is not enough."""
    master = Master(
        [worker()],
        [worker(only_there=2)],
        [worker(only_there=1)],
        [worker()],
        [worker(streams=1)],
        [worker()],
        [worker()],
    )
    assert await waited(master) == ([], [2, 1, 0, 0, 0])
    assert master.now_s == 7


async def test_clients_that_have_not_asked_again_may_still_write_there() -> None:
    """Their list of workers is some seconds old: a block could arrive while the operator stops the worker."""
    master = Master([worker()])
    await waited(master, asks_every_s=10)
    assert master.now_s >= 11


async def test_waiting_ends_and_says_who_is_needed() -> None:
    master = Master([worker(only_there=5), worker("w2")])
    assert (await waited(master, timeout_s=20))[0] == ["w1:30000"]
    assert master.now_s < 25


async def test_a_worker_that_is_silent_is_not_waited_for() -> None:
    """It was killed meanwhile, or its machine is gone."""
    master = Master([worker(only_there=5, silent_s=16)])
    assert (await waited(master))[0] == ["w1:30000"]
    assert master.now_s < 5


async def test_a_host_names_the_workers_that_divide_it() -> None:
    """`fs freeWorker HOST` and `remove-worker HOST` would fail on each large host."""
    group = [worker("w2", port=port) for port in (30000, 31000)]
    for each in group:
        each.address.tieredIdentity.tiers.add(tierName=TIER, value="w2")
    administration = WorkerAdministration(Master([worker(), *group]))  # type: ignore[arg-type]
    assert [one.name for one in await administration.named(["w2"])] == ["w2:30000", "w2:31000"]
    assert [one.name for one in await administration.named(["w2:31000"])] == ["w2:31000"]


async def test_names_of_workers() -> None:
    """Somebody else's worker must not be taken out of service for a name that is not clear."""
    administration = WorkerAdministration(Master([worker(), worker("w2"), worker("w2", port=31000)]))  # type: ignore[arg-type]
    for name in ("w1", "w1:30000", "w1:29999"):
        assert [one.name for one in await administration.named([name, name])] == ["w1:30000"]
    assert [one.name for one in await administration.named(["w2:31000", "w1"])] == ["w2:31000", "w1:30000"]
    with pytest.raises(NotFound, match="Several workers are named w2"):
        await administration.named(["w2"])
    with pytest.raises(NotFound, match="No worker is named w9.*w1:30000"):
        await administration.named(["w9"])
