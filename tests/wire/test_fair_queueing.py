"""Fair queueing on a real server: how many calls of a flooding user are served ahead of another user's.

Turns are measured in time. Their clock here moves only by the cost of each call, so a busy machine does not shift them.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack
from dataclasses import replace
from typing import Any

import pytest

from pyalluxio.errors import Unavailable
from pyalluxio.fairness import intake, turns
from pyalluxio.wire.budget import CALL_BYTES, Account, Budget
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.gen import sasl_pb2
from pyalluxio.wire.links import call_frames
from pyalluxio.wire.methods import Method, method
from pyalluxio.wire.server import direct_port
from pyalluxio.wire.server import engine as engines
from pyalluxio.wire.server.call_times import OTHER_USERS, USERS_MAX, CallTimes
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.handlers import Call, handlers_of
from pyalluxio.wire.server.server import Server
from tests.support.waiting import until
from tests.support.wire.http2_client import Client, framed
from tests.wire.conftest import BLOCK_SERVICE, FILE_SERVICE

GET_STATUS, EXISTS, LIST = (method(FILE_SERVICE, name) for name in ("GetStatus", "Exists", "ListStatus"))
HEARTBEAT = method(BLOCK_SERVICE, "BlockHeartbeat")
CALL_S = 0.0002
FLOOD = 1200


class Service:
    """Records the users of its calls; each takes the event loop's time, as a real one does."""

    def __init__(self) -> None:
        self.served: list[str] = []
        self.worked_s = 0.0
        self.on_flood: Callable[[], None] = lambda: None
        self.release = asyncio.Event()

    def _work(self, user: str) -> None:
        self.served.append(user)
        if len(self.served) == 50:
            self.on_flood()
        self.worked_s += CALL_S

    def get_status(self, request: Any, call: Call) -> bytes:
        self._work(call.user)
        return b""

    def block_heartbeat(self, request: Any, call: Call) -> bytes:
        self._work("node")
        return b""

    async def exists(self, request: Any, call: Call) -> bytes:
        self.served.append(call.user)
        await self.release.wait()
        return b""

    async def list_status(self, request: Any, call: Call) -> AsyncIterator[bytes]:
        for _ in range(3):
            self._work(call.user)
            await asyncio.sleep(0)
        yield b""


class Site:
    """A server, and raw connections to it that send many calls in one write."""

    def __init__(self, stack: AsyncExitStack) -> None:
        self.service = Service()
        self.times = CallTimes()
        self._stack = stack

    async def start(self, *, is_fair: bool = True) -> None:
        handlers = [*handlers_of(FILE_SERVICE, self.service), *handlers_of(BLOCK_SERVICE, self.service)]
        options = replace(ServerOptions(), is_fair=is_fair)
        self.server = Server("127.0.0.1", 0, handlers, options=options, times=self.times, direct_port=0)
        await self.server.start()
        self._stack.push_async_callback(self.server.stop, 0)

    async def channel(self, user: str) -> Channel:
        options = ChannelOptions(user=user, extra=(("grpc.use_local_subchannel_pool", 1),))
        channel = Channel(f"127.0.0.1:{self.server.port}", options)
        self._stack.push_async_callback(channel.close)
        await channel.connect()
        return channel

    async def _connect(self, port: int, user: str) -> tuple[str, asyncio.StreamReader, asyncio.StreamWriter]:
        known = set(self.server.registry._identities)
        await self.channel(user)
        (channel_id,) = set(self.server.registry._identities) - known
        reader, writer = await asyncio.open_connection("127.0.0.1", port, limit=1 << 20)
        self._stack.callback(writer.close)
        return channel_id, reader, writer

    async def link(self, user: str) -> tuple[int, asyncio.StreamReader, asyncio.StreamWriter]:
        """Greet the direct port, and return the status of its answer."""
        assert self.server.offer is not None
        channel_id, reader, writer = await self._connect(self.server.offer.port, user)
        greeting = sasl_pb2.SaslMessage(clientId=channel_id, directSecret=self.server.offer.secret)
        writer.write(call_frames.PREFACE + call_frames.frame(0, call_frames.GREETING, greeting.SerializeToString()))
        return (await call_frames.FRAMING.read(reader.readexactly, 1 << 20))[1], reader, writer

    async def sender(self, port: str, user: str, rpc: Method, count: int) -> Callable[[], None]:
        """Return a function that sends `count` calls of a user on a new connection."""
        if port == "direct":
            _, _, writer = await self.link(user)
            head = call_frames.head_of(rpc.path, ())
            data = b"".join(call_frames.frame(number + 1, call_frames.CALL, b"", head) for number in range(count))
        else:
            channel_id, _, writer = await self._connect(self.server.port, user)
            client = Client()
            for _ in range(count):
                client.h2.send_data(client.begin(rpc.path, channel_id=channel_id), framed(b""), end_stream=True)
            data = client.h2.data_to_send()
        return lambda: writer.write(data)

    async def served_ahead(self, port: str, rpc: Method, other: Method = GET_STATUS) -> int:
        """Return how many pieces of bob's flood on six connections are served while one further call is under way."""
        steps, served = 3 if rpc is LIST else 1, self.service.served
        floods = [await self.sender(port, "bob", rpc, FLOOD // 6 // steps) for _ in range(6)]
        self.service.on_flood = await self.sender(port, "bob" if other is HEARTBEAT else "ann", other, 1)
        (await self.sender(port, "ann", GET_STATUS, 1))()
        await until(lambda: served)
        for flood in floods:
            flood()
        await until(lambda: len(served) == 2 + FLOOD // 6 // steps * 6 * steps)
        return served.index("node" if other is HEARTBEAT else "ann", 1) - 50


@pytest.fixture
async def site(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Site]:
    async with AsyncExitStack() as stack:
        site = Site(stack)
        for module, clock in ((turns, "now_s"), (turns, "thread_s"), (intake, "now_s")):
            monkeypatch.setattr(module, clock, lambda: site.service.worked_s)
        yield site


@pytest.mark.parametrize(("port", "rpc"), [("direct", GET_STATUS), ("grpc", GET_STATUS), ("grpc", LIST)])
async def test_call_overtakes_a_flood(site: Site, port: str, rpc: Method) -> None:
    """One user's backlog would stall all others, the more the more connections he opens; he gets no errors either."""
    await site.start()
    assert await site.served_ahead(port, rpc) <= 12
    assert not site.times.failures
    assert site.times.waits["bob"] > site.times.waits.get("ann", 0)


async def test_flood_stalls_others_without_fair_queueing(site: Site) -> None:
    """The test above would pass with a flood that is too weak to show anything."""
    await site.start(is_fair=False)
    assert await site.served_ahead("direct", GET_STATUS) >= FLOOD // 2


@pytest.mark.parametrize("port", ["direct", "grpc"])
async def test_heartbeat_overtakes_a_flood_of_its_own_user(site: Site, port: str) -> None:
    """A worker that runs as the flooding user would be taken for lost."""
    await site.start()
    assert await site.served_ahead(port, GET_STATUS, HEARTBEAT) <= 12


async def test_single_user_needs_no_task_and_no_queue(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Fair queueing would slow down the cached reads of a cluster that has nothing to share."""
    await site.start()
    _, reader, writer = await site.link("ann")
    site.times.waits.clear()
    with monkeypatch.context() as patch:
        patch.setattr(asyncio.get_running_loop(), "create_task", None)
        for number in range(1, 100):
            writer.write(call_frames.frame(number, call_frames.CALL, b"", call_frames.head_of(GET_STATUS.path, ())))
            assert (await call_frames.FRAMING.read(reader.readexactly, 1 << 20))[:2] == (number, call_frames.OK)
    assert not site.times.waits


@pytest.mark.parametrize("port", ["direct", "grpc"])
async def test_slow_calls_hold_their_sender_back(site: Site, port: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Calls that wait for a commit or a storage would fill the server's queues and memory, and others get errors."""
    monkeypatch.setattr(turns, "RUNNING_MAX", 20)
    await site.start()
    (await site.sender(port, "bob", EXISTS, 400))()
    await until(lambda: len(site.service.served) >= 20)
    ann = await site.channel("ann")
    for _ in range(50):
        await ann.unary(GET_STATUS, pb.GetStatusPRequest(), 30)
    assert site.service.served.count("bob") <= 25
    assert site.server.budget.small_bytes + site.server.budget.large_bytes < 200 * CALL_BYTES
    site.service.release.set()
    await until(lambda: site.times.of("Exists").count == 400)
    assert not site.times.failures


async def test_cancelled_calls_give_their_places_back(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """A user whose calls have timed out in the queue would be locked out for good."""
    monkeypatch.setattr(turns, "RUNNING_MAX", 4)
    await site.start()
    bob = await site.channel("bob")
    calls = [asyncio.create_task(bob.unary(EXISTS, pb.ExistsPRequest(), 30)) for _ in range(7)]
    await until(lambda: len(site.service.served) == 4)
    for call in calls:
        call.cancel()
    await asyncio.wait(calls)
    await bob.unary(GET_STATUS, pb.GetStatusPRequest(), 30)
    assert site.server.shares is not None
    share = site.server.shares.turns.of_user("bob")
    await until(lambda: not share.running_count)


async def test_one_user_cannot_take_all_links(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """The other users would only have gRPC, which is several times as slow."""
    monkeypatch.setattr(direct_port, "LINKS_MAX", 8)
    await site.start()
    assert [(await site.link("bob"))[0] == call_frames.OK for _ in range(8)] == [True] * 6 + [False] * 2
    assert (await site.link("ann"))[0] == call_frames.OK


async def test_one_user_cannot_take_all_connections(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Idle logins of one user would lock all others out."""
    monkeypatch.setattr(engines, "CONNECTIONS_MAX", 8)
    await site.start()
    for _ in range(6):
        await site.channel("bob")
    for _ in range(3):
        with pytest.raises(Unavailable, match="User bob has most of the 8 connections"):
            await site.channel("bob")
    await (await site.channel("ann")).unary(GET_STATUS, pb.GetStatusPRequest(), 30)


def test_user_who_fills_the_budget_gives_way() -> None:
    """Open calls and unread replies of one user would make the calls of all others fail or wait."""
    budget, evicted = Budget(100 * CALL_BYTES), []
    for _ in range(100):
        account = Account(budget, evicted.append, user="bob")
        assert account.hold_small(CALL_BYTES) and account.hold_reply(3 * CALL_BYTES)
    bobs, anns = Account(budget, evicted.append, user="bob"), Account(budget, evicted.append, user="ann")
    assert not (bobs.hold_small(CALL_BYTES) or bobs.may_reply() or bobs.hold_reply(1))
    assert anns.may_reply() and anns.hold_reply(CALL_BYTES) and anns.hold_small(CALL_BYTES)
    assert len(evicted) == 1 and "User bob has the most open calls" in str(evicted[0])


def test_callers_without_a_login_displace_no_user() -> None:
    """Anyone who reaches the port could end the calls of its busiest user."""
    budget, evicted = Budget(100 * CALL_BYTES), []
    anns = Account(budget, evicted.append, user="ann")
    assert anns.hold_small(10 * CALL_BYTES)
    for _ in range(200):
        handshake = Account(budget, lambda error: None)
        handshake.set_anonymous(True)
        assert handshake.hold_small(CALL_BYTES)
    assert Account(budget, evicted.append, user="ann").hold_small(CALL_BYTES) and not evicted


def test_labels_of_waits_are_bounded() -> None:
    """Each new user would add a time series."""
    times = CallTimes()
    for number in range(USERS_MAX + 10):
        times.waited(str(number), 1.0)
    assert len(times.waits) == USERS_MAX + 1 and times.waits[OTHER_USERS] == 10
