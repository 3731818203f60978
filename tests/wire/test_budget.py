"""All calls of a server together keep to its budget: they wait for their turns, and only stalled ones are ended."""

from __future__ import annotations

import asyncio
import random
import tracemalloc
from collections.abc import Callable
from typing import Any

import pytest

from pyalluxio.errors import Status, Unauthenticated
from pyalluxio.wire import budget as limits
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.budget import OPEN_MESSAGE_BYTES_MAX, REPLIES_OVERSHOOT, Account, Budget
from pyalluxio.wire.client.channel import Channel
from pyalluxio.wire.gen.file_system_master_pb2 import GetStatusPRequest
from pyalluxio.wire.links import call_frames
from pyalluxio.wire.methods import method
from pyalluxio.wire.server import server as servers
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.handlers import Call, handlers_of
from pyalluxio.wire.server.http2 import frames
from pyalluxio.wire.server.http2.messages import prefix
from pyalluxio.wire.server.server import Server
from tests.support.scale import rounds
from tests.support.waiting import until
from tests.support.wire.budget import held
from tests.support.wire.direct_links import greeting
from tests.support.wire.http2_client import framed
from tests.support.wire.http2_pair import Pair
from tests.support.wire.http2_server import READ, WRITE, Peer, on_uvloop, served
from tests.wire.conftest import FILE_SERVICE, Files, all_handlers

MB = 1 << 20
GET_STATUS = method(FILE_SERVICE, "GetStatus")
UNAVAILABLE = str(int(Status.UNAVAILABLE))


@pytest.mark.parametrize("seed", range(rounds("PYALLUXIO_SEEDS", 3, 100)))
def test_writers_beyond_the_budget_wait_and_all_finish(seed: int) -> None:
    """Writers that each hold a part of the pool and wait for more would stop a worker for good."""
    rng, budget = random.Random(seed), Budget(2 * MB, 4 * MB)
    pairs = [Pair(budget=budget) for _ in range(3)]
    unsent, expected, woken = {}, {}, set()
    for pair in pairs * 5:
        stream = pair.opened()
        stream.account.wake = lambda stream=stream: woken.add(stream)  # type: ignore[misc]
        expected[stream] = [rng.choice((0, 10, 40_000, 65_530, 65_531, 70_000, MB, 3 * MB)) for _ in range(4)]
        unsent[pair, stream] = memoryview(framed(*map(bytes, expected[stream])))
    for _ in range(20_000):
        pair, stream = rng.choice(list(unsent))
        count = rng.choice((3, 30_000, 4 * MB, 4 * MB))
        piece, rest = unsent[pair, stream][:count], unsent[pair, stream]
        unsent[pair, stream] = rest[len(piece) - len(pair.client.send(stream.id, piece)) :]
        pair.exchange()
        if stream.requests.complete:
            assert len(pair.server.take_request(stream)) == expected[stream].pop(0)
        elif stream in woken or not stream.is_expected:  # as a call does: it sleeps until it is woken
            woken.discard(stream)
            pair.server.expect_request(stream)
        pair.exchange()
        in_memory = sum(each.taken_bytes + each.requests.held_bytes for _, each in unsent)
        assert in_memory <= budget.large_bytes + budget.small_bytes
        assert budget.large_bytes <= budget.large_bytes_max
        if not expected[stream]:
            pair.server.end(stream, b"")
            del unsent[pair, stream]
            if not unsent:
                break
    assert (unsent, held(budget)) == ({}, (0, 0, 0, 0))


def test_no_window_opens_before_the_handler_has_checked_the_login() -> None:
    pair = Pair()
    stream_id, rest = pair.client.begin(), framed(bytes(4 * MB))
    for _ in range(5):
        rest = pair.client.send(stream_id, rest)
        pair.exchange()
    assert 4 * MB + 5 - len(rest) == frames.DEFAULT_WINDOW_BYTES


def test_calls_that_need_no_login_take_only_small_messages() -> None:
    pair = Pair()
    stream = pair.opened(path="/open/Call")
    pair.client.send(stream.id, framed(bytes(OPEN_MESSAGE_BYTES_MAX)) + prefix(OPEN_MESSAGE_BYTES_MAX + 1))
    pair.exchange()
    assert len(stream.requests.complete) == 1
    assert f"larger than {OPEN_MESSAGE_BYTES_MAX} bytes" in str(stream.requests.failure)


def test_first_windows_and_padded_frames_take_no_more_than_the_pool() -> None:
    """A client needs no permission for them, so their number would decide the server's memory."""
    budget = Budget(MB)
    pair = Pair(budget=budget, streams_max=1000)
    tracemalloc.start()
    try:
        for _ in range(100):
            pair.client.send(pair.client.begin(), prefix(8 * MB) + bytes(60_000))
            pair.exchange()
        pair.server.receive(memoryview(frames.head(frames.DATA, frames.PADDED, 1, 2 * MB) + bytes(2 * MB - 1)))
        assert tracemalloc.get_traced_memory()[0] < 2 * MB
    finally:
        tracemalloc.stop()
    refusal = pair.client.headers[199]
    assert refusal["grpc-status"] == UNAVAILABLE and limits.PROPERTY in refusal["grpc-message"]


def test_calls_without_a_login_give_way_and_expire() -> None:
    """Otherwise anyone could keep the pool, and the port's connections, for ever."""
    budget, ended = Budget(100), []
    accounts = [Account(budget, lambda error, at=at: ended.append(accounts[at])) for at in range(3)]
    for account in accounts:
        account.set_anonymous(account is not accounts[0])
        assert account.hold_small(30)
    assert Account(budget, ended.append).hold_small(30)
    assert ended == accounts[1:2]
    for _ in range(limits.ANONYMOUS_TICKS_MAX + 1):
        budget.tick()
    assert ended == accounts[1:]
    assert not Account(budget, ended.append).hold_small(41)


@pytest.fixture
def fast_ticks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(servers, "BUDGET_TICK_S", 0.1)


async def send_all(peer: Peer, stream_id: int, data: bytes) -> None:
    while data := peer.send(stream_id, data):
        await peer.until(lambda: peer.h2.local_flow_control_window(stream_id))
    peer.flush()


@pytest.mark.usefixtures("fast_ticks")
@on_uvloop
async def test_a_stalled_message_is_ended_only_when_another_one_needs_its_memory() -> None:
    """A paused job must survive on a quiet worker, and must not stop the others on a busy one."""
    async with served(pool_bytes=MB, inbound_message_bytes_max=2 * MB) as (_, connect, server):
        paused, message = await connect(), framed(bytes(2 * MB))
        stalled = [paused.begin(WRITE), paused.begin(WRITE)]
        for stream_id in stalled:
            await send_all(paused, stream_id, message[: 3 * MB // 2] if stream_id == 1 else prefix(MB) + bytes(99_999))
        ticks = server.budget.ticks
        await until(lambda: server.budget.ticks > ticks + limits.STALLED_TICKS + 1)
        assert len(server.budget.accounts) == 2
        writer = await connect()
        stream_id = writer.begin(WRITE)
        await send_all(writer, stream_id, message)
        writer.h2.end_stream(stream_id)
        await writer.until(lambda: writer.ended)
        assert writer.headers[stream_id]["grpc-status"] == "0"
        await paused.until(lambda: len(paused.ended) == 2)
        assert [paused.headers[each]["grpc-status"] for each in stalled] == [UNAVAILABLE] * 2
        await until(lambda: held(server.budget) == (0, 0, 0, 0))


@pytest.mark.usefixtures("fast_ticks")
@on_uvloop
async def test_readers_that_take_nothing_hold_one_pool_and_give_way() -> None:
    """Each of them would keep a chunk in the worker's memory."""
    async with served(pool_bytes=8 * MB) as (blocks, connect, server):
        paused = await connect(window_bytes=0)
        for _ in range(20):
            paused.begin(READ)
        paused.flush()
        await until(lambda: len(server.budget.accounts) == 20 and server.budget.repliers)
        assert server.budget.reply_bytes == 8 * MB
        reader = await connect(window_bytes=frames.NUMBER_MAX)
        reader.h2.increment_flow_control_window(1 << 30)
        stream_id = reader.begin(READ)
        await reader.until(lambda: len(reader.bodies[stream_id]) > 4 * MB)
        assert blocks.ends.qsize() >= 8


@on_uvloop
async def test_more_readers_than_the_pool_holds_take_turns() -> None:
    """On a saturated network every reader has a chunk waiting, and none of them may fail for that."""
    async with served(pool_bytes=3 * MB) as (_, connect, _):
        peer = await connect(window_bytes=frames.NUMBER_MAX, frame_bytes=MB)
        peer.h2.increment_flow_control_window(1 << 30)
        streams = [peer.begin(READ) for _ in range(12)]
        await peer.until(lambda: min(len(peer.bodies[each]) for each in streams) > 2 * MB)
        assert not peer.ended


class Slow:
    """Answers with 512 kB once it is released."""

    def __init__(self) -> None:
        self.count = 0
        self.released = asyncio.Event()

    async def get_status(self, request: Any, call: Call) -> bytes:
        self.count += 1
        await self.released.wait()
        return bytes(MB // 2)


async def test_a_direct_link_keeps_to_the_budget(start_server: Callable[..., Any]) -> None:
    """One link could make a master hold 10,000 requests, and as many responses that it never reads."""
    slow, options = Slow(), ServerOptions(pool_bytes=2 * MB, inbound_message_bytes_max=MB)
    server: Server = await start_server(handlers_of(FILE_SERVICE, slow), options=options, direct_port=0)
    assert server.offer is not None and server.direct is not None
    reader, writer = await asyncio.open_connection("127.0.0.1", server.offer.port)
    server.registry.register("login", Identity("alice", "alice"), 0)
    writer.write(call_frames.PREFACE + greeting(server.offer.secret, "login"))
    await reader.read(100)
    request = GetStatusPRequest(path="x" * 200_000).SerializeToString()
    for number in range(1, 101):
        writer.write(call_frames.frame(number, call_frames.CALL, request, GET_STATUS.path.encode()))
    await until(lambda: server.budget.large_bytes > 2 * MB)
    other = Channel(f"127.0.0.1:{server.port}")
    await other.connect()  # many steps of the event loop
    await other.close()
    assert slow.count <= 13
    slow.released.set()
    await until(lambda: server.budget.reply_bytes or not server.direct.links)  # type: ignore[union-attr]
    assert server.budget.reply_bytes <= REPLIES_OVERSHOOT * 2 * MB + MB
    writer.transport.abort()
    await until(lambda: held(server.budget) == (0, 0, 0, 0))


@pytest.mark.parametrize(
    ("path", "length", "status"),
    [
        (GET_STATUS.path, MB, Status.UNAUTHENTICATED),
        ("/alluxio.grpc.version.ServiceVersionClientService/getServiceVersion", 600 * MB, Status.RESOURCE_EXHAUSTED),
    ],
)
async def test_a_call_is_refused_before_its_message_is_read(
    server: Server, path: str, length: int, status: Status
) -> None:
    peer = Peer()
    peer.reader, peer.writer = await asyncio.open_connection("127.0.0.1", server.port)
    stream_id = peer.begin(path)
    peer.send(stream_id, prefix(length))
    await asyncio.wait_for(peer.until(lambda: peer.ended), 10)
    peer.writer.transport.abort()
    assert peer.headers[stream_id]["grpc-status"] == str(int(status))


async def test_messages_as_large_as_the_limit_pass_whatever_the_pool(start_server: Callable[..., Any]) -> None:
    """A worker with millions of blocks registers in one message."""
    options = ServerOptions(pool_bytes=MB, inbound_message_bytes_max=8 * MB)
    server = await start_server(all_handlers(Files()), options=options)
    channel, request = Channel(f"127.0.0.1:{server.port}"), GetStatusPRequest(path="x" * (8 * MB - 10))
    await channel.connect()
    for _ in range(2):
        assert (await channel.unary(GET_STATUS, request, 30)).fileInfo.path == request.path
    await channel.close()


async def test_a_login_cannot_keep_a_long_name_in_memory(open_channel: Callable[..., Channel]) -> None:
    """Thousands of them would take many times what the budget counts for a login."""
    with pytest.raises(Unauthenticated, match="2000 characters; use at most 1024"):
        await open_channel(user="x" * 2000).connect()
