"""One worker and several masters: living, dead, hung, deposed, and missing in its configuration."""

from __future__ import annotations

import asyncio
import socket
import sys
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from pyalluxio.client.masters.leader import ClusterInfo, LeaderFinder, StandsBy
from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import NotLeader, Unavailable, Unreachable
from pyalluxio.processes.worker.master_sync import _reported_masters, _same_master
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen import block_master_pb2 as pb
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.server.handlers import handlers_of
from pyalluxio.wire.server.server import Server
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.masters import heartbeat as heartbeat_module
from pyalluxio.worker.masters import reporting as reporting_module
from pyalluxio.worker.masters.heartbeat import ReportSettings
from pyalluxio.worker.masters.master_link import BLOCKS, FILES, MasterLink
from pyalluxio.worker.masters.reporting import KnownLeader, Reporting
from pyalluxio.worker.metrics import WorkerMetrics
from tests.support.configuration import conf_of
from tests.support.waiting import until
from tests.support.worker.fake_master import FakeMaster
from tests.support.worker.reporting import ADDRESS, A, B, in_background, open_blocks, put, reported

INTERVAL_S = 0.05
SETTINGS = ReportSettings(interval_s=INTERVAL_S, rpc_timeout_s=60)
# Ports are reused, and a shared connection would still report that the server of an earlier test has stopped.
OPTIONS = ChannelOptions(
    user="worker", extra=(("grpc.initial_reconnect_backoff_ms", 100), ("grpc.use_local_subchannel_pool", 1))
)


class OneOfMany(FakeMaster):
    """A master of ours, which may lead or stand by."""

    def __init__(self, leads: bool, term: int = 1) -> None:
        super().__init__()
        self.leads = leads
        self.term = term
        self.masters_version = 1
        self.notified: list[int] = []
        self.answered_s: list[float] = []
        self.asleep: asyncio.Event | None = None
        self.is_asked = False  # for a commit, while asleep

    async def get_worker_id(self, request: Any, call: Any) -> Any:
        if not self.leads:
            raise NotLeader("a standby")
        return await super().get_worker_id(request, call)

    async def notify_worker_id(self, request: Any, call: Any) -> Any:
        self.notified.append(request.workerId)
        return pb.NotifyWorkerIdPResponse(masterRun=id(self))

    async def block_heartbeat(self, request: Any, call: Any) -> Any:
        if self.asleep is not None:
            await self.asleep.wait()
        answer = await super().block_heartbeat(request, call)
        self.answered_s.append(time.monotonic())
        answer.leads, answer.term = self.leads, self.term
        answer.acknowledgedReport = request.reportNumber if self.is_worker_known else 0
        if self.leads:
            answer.mastersVersion = self.masters_version
        return answer

    async def commit_block(self, request: Any, call: Any) -> Any:
        if self.asleep is not None:
            self.is_asked = True
            await self.asleep.wait()
        if not self.leads:
            raise NotLeader("a standby")
        return await super().commit_block(request, call)


@dataclass
class Masters:
    """Masters on ports of their own, and the way in which a worker finds the leader among them."""

    masters: dict[str, OneOfMany]
    others: list[str]

    async def probe(self, address: str) -> None:
        master = self.masters.get(address)
        if master is None or not master.leads or master.asleep is not None:
            raise Unreachable(f"Cannot reach {address} as a leader")

    @property
    def addresses(self) -> list[str]:
        return [*self.others, *self.masters]


@asynccontextmanager
async def masters_of(*masters: OneOfMany, others: tuple[str, ...] = ()) -> AsyncIterator[Masters]:
    async with AsyncExitStack() as stack:
        addresses = {}
        for master in masters:
            server = Server("127.0.0.1", 0, [*handlers_of(BLOCKS, master), *handlers_of(FILES, master)])
            await server.start()
            stack.push_async_callback(server.stop, 0.1)
            addresses[f"127.0.0.1:{server.port}"] = master
        yield Masters(addresses, list(others))


@asynccontextmanager
async def a_worker(
    path: Path, cluster: Masters, **changes: Any
) -> AsyncIterator[tuple[Reporting, LocalBlocks, MasterLink]]:
    blocks = open_blocks(path)
    link = MasterLink(LeaderFinder(cluster.addresses, cluster.probe), OPTIONS, RetryPolicy(duration_max_ms=10_000))
    reporting = Reporting(
        link, blocks, WorkerMetrics(), ADDRESS, SETTINGS, masters=cluster.addresses, options=OPTIONS, **changes
    )
    try:
        yield reporting, blocks, link
    finally:
        await reporting.close()
        await link.close()
        blocks.close()


@pytest.fixture
def black_hole() -> Any:
    """Yield the address of a machine that takes connections and never says a word."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield f"127.0.0.1:{listener.getsockname()[1]}"


@pytest.fixture
def nobody() -> str:
    """Return an address without a listener."""
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{unused.getsockname()[1]}"


async def test_every_master_knows_the_worker_by_the_same_id(tmp_path: Path) -> None:
    """A new leader with another id for it would not find the worker that clients remember."""
    leader, standby = OneOfMany(True), OneOfMany(False)
    async with masters_of(leader, standby) as cluster, a_worker(tmp_path, cluster) as (reporting, blocks, _):
        await put(blocks, A, b"x")
        await reporting.register()
        assert (len(leader.registrations), len(standby.registrations)) == (1, 0)
        async with in_background(reporting.run()):
            await until(lambda: standby.registrations)
            await put(blocks, B, b"yy")
            for master in (leader, standby):
                await until(lambda master=master: reported(master.heartbeats, "addedBlocks") == [B])  # type: ignore[misc]
                assert reported(master.registrations[0], "currentBlocks") == [A]
                assert {beat.workerId for beat in master.heartbeats} == {77} == set(master.notified)


async def test_dead_and_hung_masters_delay_no_one(tmp_path: Path, black_hole: str, nobody: str) -> None:
    """With two of three masters gone the third must still hear everything in time, or it loses the worker too."""
    leader = OneOfMany(True)
    async with AsyncExitStack() as stack:
        cluster = await stack.enter_async_context(masters_of(leader, others=(black_hole, nobody)))
        reporting, blocks, _ = await stack.enter_async_context(a_worker(tmp_path, cluster))
        await reporting.register()
        async with in_background(reporting.run()):
            # One call to the hung master in between would take longer than this waits.
            await until(lambda: len(leader.heartbeats) > 20)
            await reporting.commit(await put(blocks, A, b"data"))
            await until(lambda: reporting.masters()[1]["error"], what="the dead master being noticed")
        assert [each["isRegistered"] for each in reporting.masters()] == [False, False, True]


async def test_a_master_that_comes_back_is_reported_everything(tmp_path: Path) -> None:
    """It was started again and knows nothing; the others must not be bothered."""
    leader, standby = OneOfMany(True), OneOfMany(False)
    async with masters_of(leader, standby) as cluster, a_worker(tmp_path, cluster) as (reporting, blocks, _):
        await reporting.register()
        async with in_background(reporting.run()):
            await until(lambda: standby.registrations)
            await put(blocks, A, b"x")
            standby.is_worker_known = False
            await until(lambda: len(standby.registrations) == 2)
            assert reported(standby.registrations[1], "currentBlocks") == [A]
        assert len(leader.registrations) == 1


async def test_a_commit_that_hangs_in_a_paused_leader_goes_to_the_next(tmp_path: Path) -> None:
    """A writer must not wait for a minute because a machine was suspended while it closed its file."""
    old, new = OneOfMany(True), OneOfMany(False)
    async with masters_of(old, new) as cluster, a_worker(tmp_path, cluster) as (reporting, blocks, _):
        await reporting.register()
        async with in_background(reporting.run()):
            await until(lambda: new.heartbeats)
            old.asleep = asyncio.Event()
            commit = asyncio.create_task(reporting.commit(await put(blocks, A, b"data")))
            new.leads, new.term = True, 2
            await asyncio.wait_for(commit, 10)
            old.asleep.set()
        assert [commit.blockId for commit in new.commits] == [A]


async def test_a_deposed_leader_frees_nothing(tmp_path: Path) -> None:
    """It wakes after half a minute and repeats an order of another age."""
    old, new = OneOfMany(True), OneOfMany(False)
    async with masters_of(old, new) as cluster, a_worker(tmp_path, cluster) as (reporting, blocks, _):
        await put(blocks, A, b"x")
        await reporting.register()
        free = common_pb2.Command(commandType=common_pb2.Free, data=[A])
        async with in_background(reporting.run()):
            new.leads, new.term = True, 2
            await until(lambda: new.answered_s and reporting._known.term == 2)
            old.commands = [free] * 3
            await until(lambda: not old.commands, what="the orders being read")
            await more(old.answered_s)
            assert blocks.store.block_count == 1
            new.commands = [free]
            await until(lambda: blocks.store.block_count == 0)


async def test_a_commit_to_a_leader_that_forgot_registers_there(tmp_path: Path) -> None:
    """Other masters know the worker; the one that counts does not."""
    leader, standby = OneOfMany(True), OneOfMany(False)
    slow = ReportSettings(interval_s=30, rpc_timeout_s=2)
    async with masters_of(leader, standby) as cluster, a_worker(tmp_path, cluster) as (reporting, blocks, _):
        reporting._settings = slow
        await reporting.register()
        async with in_background(reporting.run()):
            await until(lambda: standby.heartbeats)
            leader.is_worker_known = False
            await reporting.commit(await put(blocks, A, b"data"))
        assert [commit.blockId for commit in leader.commits] == [A]
        assert (len(leader.registrations), len(standby.registrations)) == (2, 1)


async def test_standbys_know_a_block_before_its_writer_goes_on(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The leader dies a moment after the commit; a Java client opens the file at the next one, and asks only once."""
    monkeypatch.setattr(sys.modules[__name__], "SETTINGS", replace(SETTINGS, interval_s=30))
    monkeypatch.setattr(reporting_module, "STANDBYS_TIMEOUT_S", 30)
    monkeypatch.setattr(heartbeat_module, "OVERDUE_S", 30)
    leader, standby = OneOfMany(True), OneOfMany(False)
    async with masters_of(leader, standby) as cluster, a_worker(tmp_path, cluster) as (reporting, blocks, _):
        await reporting.register()
        async with in_background(reporting.run()):
            await until(lambda: leader.heartbeats and standby.heartbeats)
            for block in (A, B):
                await reporting.commit(await put(blocks, block, b"data"))
                assert block in reported(standby.heartbeats, "addedBlocks")
            assert reported(leader.heartbeats, "addedBlocks") == [], "the leader knows by the commit"


async def test_small_blocks_reach_the_standbys_soon_and_together(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Their writers do not wait; but with the next regular report, a new leader would hold up readers for a second."""
    monkeypatch.setattr(sys.modules[__name__], "SETTINGS", replace(SETTINGS, interval_s=300))
    monkeypatch.setattr(reporting_module, "STANDBYS_TIMEOUT_S", 300)
    monkeypatch.setattr(heartbeat_module, "OVERDUE_S", 300)
    leader, standby = OneOfMany(True), OneOfMany(False)
    async with masters_of(leader, standby) as cluster, a_worker(tmp_path, cluster) as (reporting, blocks, _):
        await reporting.register()
        async with in_background(reporting.run()):
            await until(lambda: leader.heartbeats and standby.heartbeats)
            standby.asleep = asyncio.Event()
            for block in (A, B):
                async with asyncio.timeout(30):
                    await reporting.commit_small(await put(blocks, block, b"data"))
            standby.asleep.set()
            await until(lambda: {*reported(standby.heartbeats, "addedBlocks")} == {A, B})


async def test_a_hung_standby_holds_writers_up_only_once(tmp_path: Path) -> None:
    """One master under SIGSTOP must not cost every small file a tenth of a second."""
    leader, standby = OneOfMany(True), OneOfMany(False)
    async with masters_of(leader, standby) as cluster, a_worker(tmp_path, cluster) as (reporting, blocks, _):
        await reporting.register()
        async with in_background(reporting.run()):
            await until(lambda: leader.heartbeats and standby.heartbeats)
            standby.asleep = asyncio.Event()
            await asyncio.wait_for(reporting.commit(await put(blocks, A, b"data")), 10)
            (address,) = (address for address, master in cluster.masters.items() if master is standby)
            reporter = reporting._reporters[address]
            await until(lambda: not reporter.is_answering)
            asked = len(reporter._asked)
            await reporting.commit(await put(blocks, B, b"data"))
            assert len(reporter._asked) == asked
            standby.asleep.set()
            await until(lambda: set(reported(standby.heartbeats, "addedBlocks")) == {A, B})


async def test_masters_that_joined_are_reported_to(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The quorum grew while this worker ran; its configuration will follow some day."""
    leader, standby, joined = OneOfMany(True), OneOfMany(False), OneOfMany(False)
    async with masters_of(leader, standby, joined) as cluster:
        *configured, new = cluster.masters
        newcomer = {new: cluster.masters.pop(new)}
        async with a_worker(tmp_path, cluster) as (reporting, _, link):

            async def told() -> list[str]:
                return [*configured, new]

            monkeypatch.setattr(link, "master_addresses", told)
            await reporting.register()
            async with in_background(reporting.run()):
                await reporting.follow()
                await reporting.follow()
                await until(lambda: newcomer[new].registrations)
            assert [each["address"] for each in reporting.masters()] == [*configured, new]


async def test_a_master_that_has_just_joined_is_reported_to_at_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It may be elected in the next moment, and should know then what this worker has."""
    monkeypatch.setattr(reporting_module, "FOLLOW_SOON_S", INTERVAL_S)
    leader, standby, joined = OneOfMany(True), OneOfMany(False), OneOfMany(False)
    async with masters_of(leader, standby, joined) as cluster:
        *configured, new = cluster.masters
        cluster.masters.pop(new)
        known, asked = [*configured], 0
        async with a_worker(tmp_path, cluster, clock=lambda: 0.0) as (reporting, _, link):  # no interval ever ends

            async def told() -> list[str]:
                nonlocal asked
                asked += 1
                return [*known]

            monkeypatch.setattr(link, "master_addresses", told)
            await reporting.register()
            async with in_background(reporting.run()):
                async with asyncio.timeout(30):  # nothing is new after a while, and no master is asked
                    before = -1
                    while asked != before:
                        before = asked
                        await more(leader.heartbeats, 5)
                known.append(new)
                leader.masters_version += 1
                await until(lambda: joined.registrations)


async def test_a_commit_leaves_a_dead_leader_for_one_that_is_not_reported_to(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A master joined, and took over before this worker had heard of it. The old leader's host is without power."""
    leader, standby, joined = OneOfMany(True), OneOfMany(False), OneOfMany(True, term=2)
    async with masters_of(leader, standby, joined) as cluster:
        dead, _, new = cluster.masters
        cluster.masters.pop(new)
        told = ClusterInfo("cluster", (new,))

        async def probe(address: str) -> ClusterInfo:
            if address == dead:
                raise Unreachable(f"Cannot reach {address}")
            if address != new:
                raise StandsBy(new, told)
            return told

        async with a_worker(tmp_path, cluster) as (reporting, blocks, link):
            await reporting.register()
            async with in_background(reporting.run()):
                await until(lambda: link.called == dead and standby.heartbeats)
                monkeypatch.setattr(link.finder, "_probe", probe)
                monkeypatch.setattr(link, "master_addresses", asyncio.Event().wait)  # who would be asked is dead
                leader.asleep = asyncio.Event()
                commit = asyncio.create_task(reporting.commit(await put(blocks, A, b"data")))
                await until(lambda: leader.is_asked, what="the call that hangs")
                standby.term = 2
                await asyncio.wait_for(commit, 10)
                leader.asleep.set()
        assert [commit.blockId for commit in joined.commits] == [A]


async def test_a_master_at_two_addresses_gets_one_registration(tmp_path: Path) -> None:
    """With two network cards, no name service says that it is one. Each registration would end the other's session."""
    leader = OneOfMany(True)
    async with masters_of(leader, leader) as cluster, a_worker(tmp_path, cluster) as (reporting, blocks, _):
        await reporting.register()
        async with in_background(reporting.run()):
            await more(leader.notified, 3)
            assert len(leader.registrations) == 1
            leader.is_worker_known = False
            await reporting.commit(await put(blocks, A, b"data"))
            await more(leader.notified, 3)
        assert len({beat.reportSession for beat in leader.heartbeats}) == 1


@pytest.mark.parametrize("old_term", [1, 9])
async def test_masters_that_a_recovery_has_replaced_are_left(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, old_term: int
) -> None:
    """Their terms may be higher than the new leader's, and they take the blocks of all newer files for orphans."""
    monkeypatch.setattr(reporting_module, "FOLLOW_SOON_S", INTERVAL_S)
    old, new = OneOfMany(True, old_term), OneOfMany(False)
    async with masters_of(old, new) as cluster:
        listed = [*cluster.masters]
        async with a_worker(tmp_path, cluster, listed=lambda: [*listed]) as (reporting, blocks, link):
            await put(blocks, A, b"x")
            await reporting.register()
            async with in_background(reporting.run()) as running:
                await until(lambda: old.heartbeats and new.heartbeats)
                old.leads, new.leads, new.term = False, True, 2
                del listed[0]
                await until(lambda: len(reporting.masters()) == 1 and reporting._known.address == listed[0])
                free = common_pb2.Command(commandType=common_pb2.Free, data=[A])
                old.leads, old.term, old.commands = True, 10, [free] * 3
                await more(new.heartbeats, 3)
                assert (blocks.store.block_count, await link.leader()) == (1, listed[0])
                new.commands = [free]
                await until(lambda: blocks.store.block_count == 0)
                assert not running.done()


async def test_a_worker_outlasts_the_replacement_of_all_masters(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, nobody: str
) -> None:
    """The hour that it waits for a master must not count from its own start."""
    monkeypatch.setattr(reporting_module, "FOLLOW_SOON_S", INTERVAL_S)
    now_s, old, readings = 1.0, OneOfMany(True), list[str]()
    async with masters_of(old, others=(nobody,)) as cluster:
        (listed,) = cluster.masters
        changes = {"listed": lambda: readings.append(listed) or [listed], "clock": lambda: now_s}
        async with a_worker(tmp_path, cluster, **changes) as (reporting, _, _):
            await reporting.register()
            async with in_background(reporting.run()) as running:
                for now_s in (3000.0, 6000.0):
                    await until(lambda now_s=now_s: reporting._heard_s == now_s)
                old.leads, listed = False, nobody
                await until(lambda: [each["address"] for each in reporting.masters()] == [nobody])
                await more(readings, 4)
                assert not running.done()


async def more(items: list[Any], count: int = 2) -> None:
    """Return when the list has grown, so that what began before is over."""
    wanted = len(items) + count
    await until(lambda: len(items) >= wanted)


async def test_the_worker_ends_when_no_master_answers_for_very_long(
    tmp_path: Path, black_hole: str, nobody: str
) -> None:
    """Its supervisor shall notice; a standby that answers is a reason to stay."""
    now_s = 0.0
    standby = OneOfMany(False)
    async with AsyncExitStack() as stack:
        cluster = await stack.enter_async_context(masters_of(standby, others=(black_hole, nobody)))
        reporting, _, _ = await stack.enter_async_context(a_worker(tmp_path, cluster, clock=lambda: now_s))
        reporting._given_id = 77  # from a leader that is gone
        async with in_background(reporting.run()) as running:
            await until(lambda: standby.heartbeats)
            now_s = 3000.0
            await more(standby.heartbeats)
            now_s = 4000.0
            await more(standby.heartbeats)
            assert not running.done()
            standby.failing_heartbeats = 10**9
            await until(lambda: standby.failing_heartbeats < 10**9)
            now_s = 9000.0
            with pytest.raises(Unavailable, match="No master answered for 3600 s"):
                await asyncio.wait_for(running, 10)


def test_orders_count_in_the_latest_term_only() -> None:
    """Two masters may believe at once that they lead; the terms show which of them is right."""
    known = KnownLeader()
    assert known.record("a", 1, True)
    assert not known.record("b", 1, False)
    assert not known.record("c", 2, False), "a standby that knows a later term already"
    assert known.address is None
    assert not known.record("a", 1, True)
    assert known.record("b", 2, True)
    assert (known.term, known.address) == (2, "b")
    assert not known.record("b", 2, False)
    assert known.address is None
    assert not known.record("c", 0, False), "its journal was formatted"
    assert not known.record("a", 1, True)
    assert not known.record("b", 1, False), "all have started from a backup"
    assert known.record("a", 1, True)


JOURNAL = {"alluxio.master.embedded.journal.addresses": "m1:19200,m2:19200,m3:19200"}


@pytest.mark.parametrize(
    ("properties", "masters"),
    [
        pytest.param(JOURNAL, ["m1:19998", "m2:19998", "m3:19998"], id="the hosts of the journal"),
        pytest.param(
            {**JOURNAL, "alluxio.master.hostname": "elsewhere", "alluxio.master.rpc.port": "20000"},
            ["m1:20000", "m2:20000", "m3:20000"],
            id="the host name of a master means nothing to a worker",
        ),
        pytest.param(
            {**JOURNAL, "alluxio.master.rpc.addresses": "r1:1,r2:2"}, ["r1:1", "r2:2"], id="addresses for clients"
        ),
        pytest.param({**JOURNAL, "alluxio.worker.register.to.all.masters": "false"}, [], id="as 2.9"),
    ],
)
def test_which_masters_are_reported_to(properties: dict[str, str], masters: list[str]) -> None:
    """A site file that is copied to all machines names a master's own host; workers must not fall for it."""
    assert _reported_masters(conf_of(properties, role="worker")) == masters


def test_one_master_under_two_names_is_one() -> None:
    """Reported to twice it would ask for a registration every second, since each session ends the other."""
    conf = conf_of({}, role="worker")
    same: Callable[[str, str], bool] = lambda one, other: _same_master(conf, one, other)  # noqa: E731
    assert same("localhost:19998", "127.0.0.1:19998")
    assert not same("127.0.0.1:19998", "127.0.0.1:19997")
    assert not same("127.0.0.1:19998", "127.0.0.2:19998")
