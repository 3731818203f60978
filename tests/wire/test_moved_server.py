"""When a channel is replaced because its server may have moved; tests/e2e/kubernetes moves real ones."""

from __future__ import annotations

import asyncio
import itertools
import threading

import pytest
from grpc import ChannelConnectivity

from pyalluxio.wire.client.moved_server import MovedServer

IDLE, READY, FAILING = ChannelConnectivity.IDLE, ChannelConnectivity.READY, ChannelConnectivity.TRANSIENT_FAILURE
TIMED_OUT = "failed to connect to all addresses; last error: UNKNOWN: ipv4:10.0.0.12:29999: connect() timed out"


@pytest.mark.parametrize(
    ("failure", "addresses", "is_replaced"),
    [
        pytest.param(TIMED_OUT, ["10.0.0.12"], False, id="down at the same address: calls keep failing at once"),
        pytest.param(TIMED_OUT, ["10.0.0.13", "10.0.0.12"], False, id="one of several addresses"),
        pytest.param(TIMED_OUT, [], False, id="no address yet"),
        pytest.param(TIMED_OUT, ["10.0.0.1"], True, id="another address"),
        pytest.param("errors resolving w1:29999", ["10.0.0.12"], True, id="a name that resolves now"),
        pytest.param("last error: ipv6:%5Bfd00::1%5D:29999: refused", ["fd00::1"], False, id="the same in IPv6"),
    ],
)
async def test_a_channel_that_cannot_connect(failure: str, addresses: list[str], is_replaced: bool) -> None:
    server = MovedServer("w1:29999", lambda host: addresses, itertools.count().__next__)
    server.failed(failure)
    # On a busy machine the answer of the name service is only used by a later call.
    assert any([await server.needs_new_channel(FAILING) for _ in range(5)]) is is_replaced


async def test_only_a_lost_connection_is_replaced_and_once_for_calls_at_the_same_time() -> None:
    server = MovedServer("w1:29999", clock=iter([0, 10, 20, 20.1]).__next__)
    assert [await server.needs_new_channel(state) for state in (IDLE, READY, IDLE, IDLE)] == [False, False, True, False]


async def test_a_hanging_name_service_is_asked_once() -> None:
    """Each further look-up would hold a thread."""
    asked, answers = [], threading.Event()

    def resolve(host: str) -> list[str]:
        asked.append(host)
        answers.wait(30)
        return []

    server = MovedServer("w1:29999", resolve, itertools.count().__next__)
    assert not any([await server.needs_new_channel(FAILING) for _ in range(5)])
    answers.set()
    assert len(asked) <= 1


async def test_a_program_that_exits_keeps_its_channel() -> None:
    """Its last calls would end with a RuntimeError instead of their own error."""
    await asyncio.get_running_loop().shutdown_default_executor()
    assert not await MovedServer("w1:29999", lambda host: ["10.0.0.1"]).needs_new_channel(FAILING)


def test_addresses_do_not_move() -> None:
    hosts = ("10.0.0.1", "[::1]", "localhost", "w1", "3w.example")
    assert [MovedServer(f"{host}:1").can_move for host in hosts] == [False, False, False, True, True]
