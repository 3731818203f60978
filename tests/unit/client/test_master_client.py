"""The one channel of a client: what happens to calls while the leader changes and the client is closed."""

from __future__ import annotations

import asyncio
from contextlib import nullcontext
from typing import Any

import grpc
import pytest

from pyalluxio.client.masters import master_client
from pyalluxio.client.masters.leader import LeaderFinder
from pyalluxio.client.masters.master_client import FILES, MasterClient
from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import (
    AlluxioError,
    Cancelled,
    NotFound,
    NotLeader,
    Status,
    Unavailable,
    Unimplemented,
    Unreachable,
    from_status,
)
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.methods import method
from tests.support.client.small_cluster import small_cluster
from tests.support.waiting import pace, until

EXISTS = method(FILES, "Exists")
REQUEST = pb.ExistsPRequest(path="/a")


class SlowToHangUp:
    """A channel whose `close` waits for `may_end`, as one does whose master was paused."""

    opened: dict[str, SlowToHangUp]

    def __init__(self, address: str, options: ChannelOptions) -> None:
        self.address = address
        self.is_closed = False
        self.has_ended = False
        self.may_end = asyncio.Event()
        self.opened[address] = self

    async def unary(self, *_: Any, **__: Any) -> Any:
        if self.is_closed:
            raise Cancelled("The connection was closed on this side.")
        return pb.ExistsPResponse(exists=True)

    async def close(self, **_: Any) -> None:
        self.is_closed = True
        await self.may_end.wait()
        self.has_ended = True


async def probe(address: str) -> None:
    raise AssertionError("one address is the leader by definition")


@pytest.fixture
def opened(monkeypatch: pytest.MonkeyPatch) -> dict[str, SlowToHangUp]:
    SlowToHangUp.opened = {}
    monkeypatch.setattr(master_client, "Channel", SlowToHangUp)
    return SlowToHangUp.opened


def client_of(address: str) -> MasterClient:
    return MasterClient(LeaderFinder([address], probe), ChannelOptions(), RetryPolicy(duration_max_ms=0))


async def test_a_new_leader_is_called_while_the_old_channel_still_hangs(opened: dict[str, SlowToHangUp]) -> None:
    """Otherwise the first call after a fail-over lasts a second longer, for nothing."""
    client = client_of("m1:1")
    await client.call(EXISTS, REQUEST)
    client.finder = LeaderFinder(["m2:2"], probe)
    async with asyncio.timeout(10):
        assert (await client.call(EXISTS, REQUEST)).exists
    await until(lambda: opened["m1:1"].is_closed)
    assert not opened["m1:1"].has_ended
    for channel in opened.values():
        channel.may_end.set()
    await client.close()
    assert all(channel.has_ended for channel in opened.values()), "a closed client leaves no connection behind"


@pytest.mark.parametrize("is_known", [True, False])
@pytest.mark.parametrize(
    "answer",
    [
        Unavailable("GetServiceVersion is not supported on standby master"),
        Unreachable("Cannot reach m1:1: refused"),
        NotFound("Service META_MASTER_CLIENT_SERVICE is not found."),
    ],
)
async def test_a_single_official_master_is_awaited_until_it_leads(
    opened: dict[str, SlowToHangUp], monkeypatch: pytest.MonkeyPatch, is_known: bool, answer: Exception
) -> None:
    """It starts as a standby without methods. Only the same answer of a leader means that a method is unknown."""
    standby_answers = iter(range(12))

    async def leads(address: str) -> None:
        if next(standby_answers, None) is not None:
            raise answer

    async def unary(*_: Any, **__: Any) -> Any:
        if next(standby_answers, None) is not None or not is_known:
            raise from_status(
                Status.UNIMPLEMENTED, "Method not found: alluxio.grpc.file.FileSystemMasterClientService/Exists"
            )
        return pb.ExistsPResponse(exists=True)

    monkeypatch.setattr(SlowToHangUp, "unary", unary)
    client = MasterClient(LeaderFinder(["m1:1"], leads), ChannelOptions(), RetryPolicy(1, 1, 60_000))
    with nullcontext() if is_known else pytest.raises(Unimplemented):
        assert (await client.call(EXISTS, REQUEST)).exists
    opened["m1:1"].may_end.set()
    await client.close()


async def test_a_client_closed_during_a_change_of_the_leader(opened: dict[str, SlowToHangUp]) -> None:
    """A call that changes to another master meets a closed client: an error of ours, not an AttributeError."""
    client = client_of("m1:1")
    await client.call(EXISTS, REQUEST)
    client.finder = LeaderFinder(["m2:2"], probe)
    call = asyncio.create_task(client.call(EXISTS, REQUEST))
    await until(lambda: "m2:2" in opened)
    closing = asyncio.create_task(client.close())
    await until(lambda: opened["m1:1"].is_closed and opened["m2:2"].is_closed)
    opened["m2:2"].may_end.set()
    await until(lambda: opened["m2:2"].has_ended)
    opened["m1:1"].may_end.set()
    await closing
    try:
        assert (await call).exists, "answered before the client was closed"
    except AlluxioError as error:
        assert "closed" in str(error)
    with pytest.raises(AlluxioError, match="closed"):
        await client.call(EXISTS, REQUEST)


async def test_an_answer_that_comes_while_the_other_masters_are_asked_counts(
    opened: dict[str, SlowToHangUp], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The old leader's last answer was dropped, and the call was made a second time."""
    called: list[str] = []
    is_suspected, has_answered = asyncio.Event(), asyncio.Event()

    async def leads(address: str) -> None:
        leader = "m1:1"
        if called:
            is_suspected.set()
            await has_answered.wait()
            leader = "m2:2"
        if address != leader:
            raise NotLeader(f"{leader} leads.")

    async def answer(channel: SlowToHangUp, *_: Any, **__: Any) -> Any:
        called.append(channel.address)
        await is_suspected.wait()
        has_answered.set()
        return pb.ExistsPResponse(exists=True)

    monkeypatch.setattr(SlowToHangUp, "unary", answer)
    client = MasterClient(LeaderFinder(["m1:1", "m2:2"], leads), ChannelOptions(), suspect_after_s=0.01)
    assert (await client.call(EXISTS, REQUEST)).exists
    assert called == ["m1:1"]


async def test_a_leader_that_answers_calls_but_no_probe_is_kept(
    opened: dict[str, SlowToHangUp], monkeypatch: pytest.MonkeyPatch
) -> None:
    """After one slow call, all others waited until a busy leader had time for a handshake, and added further ones."""
    is_suspected, durations_s, asked = asyncio.Event(), [0.2, 0.0], []

    async def leads(address: str) -> None:
        asked.append(address)
        if address != "m1:1":
            raise NotLeader("m1:1 leads.")
        if len(durations_s) < 2:
            is_suspected.set()
            await asyncio.Event().wait()

    async def answer(*_: Any, **__: Any) -> Any:
        await pace(durations_s.pop())
        await is_suspected.wait()
        return pb.ExistsPResponse(exists=True)

    monkeypatch.setattr(SlowToHangUp, "unary", answer)
    finder = LeaderFinder(["m1:1", "m2:2"], leads)
    client = MasterClient(finder, ChannelOptions(), suspect_after_s=0.01, clock=lambda: 0.0)
    async with asyncio.timeout(30):
        await client.call(EXISTS, REQUEST)
        asked.clear()
        await client.call(EXISTS, REQUEST)
    assert (asked, await finder.leader()) == ([], "m1:1")
    await finder.close()


async def test_a_closed_channel_leaves_no_call_behind() -> None:
    """The end of such a call came after `asyncio.run`, and gRPC printed a traceback: Event loop is closed."""
    async with small_cluster() as cluster:
        channel = Channel(f"127.0.0.1:{cluster.masters[0].port}")
        await channel.connect()
        authentication = channel._sasl
        await channel.close(waits=True)
        assert await authentication.code() is grpc.StatusCode.OK
