"""Calls that begin on a channel to a dead or silent server end with the channel, or at their time limit."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Awaitable, Callable, Iterator

import pytest

from pyalluxio.errors import Cancelled, Unavailable
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.methods import method
from tests.support.waiting import until

COMMIT = method("alluxio.grpc.block.BlockMasterWorkerService", "CommitBlock")
WRITE = method("alluxio.grpc.block.BlockWorker", "WriteBlock")
NEVER_S = 3_600.0


async def write(channel: Channel) -> None:
    stream = await channel.stream(WRITE, authenticated=False)
    await stream.write(b"")


CALLS: dict[str, Callable[[Channel], Awaitable[object]]] = {
    "connect": lambda channel: channel.connect(),
    "unary": lambda channel: channel.unary(COMMIT, b"", None),
    "write": write,
}


@pytest.fixture(params=["dead", "silent"])
def address(request: pytest.FixtureRequest) -> Iterator[str]:
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        if request.param == "silent":
            server.listen()
        yield f"127.0.0.1:{server.getsockname()[1]}"


@pytest.mark.parametrize("name", CALLS)
async def test_a_call_ends_with_its_channel(address: str, name: str) -> None:
    """It waited for the time limit of the authentication, and a job's `close` took 30 s after a fail-over."""
    for steps in range(10):
        channel = Channel(address, ChannelOptions(auth_timeout_s=NEVER_S))
        call = asyncio.ensure_future(CALLS[name](channel))
        for _ in range(steps):
            await asyncio.sleep(0)
        await channel.close()
        await until(call.done)
        assert isinstance(call.exception(), Cancelled | Unavailable), f"closed after {steps} steps"


async def test_waits_for_the_authentication_do_not_add_up(address: str) -> None:
    """With a frozen master, each call took its turn: the hundredth failed after a hundred time limits."""
    channel = Channel(address, ChannelOptions(auth_timeout_s=0.5))
    calls = asyncio.gather(*(channel.unary(COMMIT, b"", None) for _ in range(200)), return_exceptions=True)
    await until(calls.done)
    assert all(isinstance(error, Unavailable) for error in calls.result())
    await channel.close()
