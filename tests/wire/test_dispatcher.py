"""The rules of the dispatcher, without sockets: how calls end, what is counted, and when the process stops."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

from pyalluxio.errors import FileDoesNotExist, InvariantViolated, NotLeader, Status
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.dispatcher import Dispatcher
from pyalluxio.wire.server.handlers import Call, Handler
from tests.support.waiting import until
from tests.wire.conftest import BLOCK_SERVICE, FILE_SERVICE, WORKER_SERVICE

GET_STATUS = method(FILE_SERVICE, "GetStatus")
WAYS = ["serve", "answer"]


class OneCall:
    """A dispatcher with one handler, and the stream of a call to it. `events` has all that leaves the dispatcher."""

    def __init__(self, handler: Handler, *requests: bytes) -> None:
        self.events: list[object] = []
        self.dispatcher = Dispatcher([handler], on_fatal=lambda error: self.events.append("stop"))
        self._handler = handler
        self._requests = list(requests)

    async def run(self, way: str = "serve") -> None:
        call = Call(Identity("ann", "ann"))
        if way == "serve":
            await self.dispatcher.serve(self._handler, call, self)
        elif (rest := self.dispatcher.answer(self._handler, call, self._requests[0], self.end)) is not None:
            await rest

    async def receive(self) -> bytes | None:
        return self._requests.pop(0) if self._requests else None

    async def until_room(self) -> None:
        self.events.append("room")

    async def send(self, response: bytes) -> None:
        self.events.append(response)

    def end(self, status: Status, text: str, response: bytes = b"") -> None:
        self.events += [response, status] if response else [status]

    def counted(self) -> tuple[int, list[str]]:
        times = self.dispatcher.times
        return times.of(self._handler.method.name).count, [status for _, status in times.failures.elements()]


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("waits", [False, True], ids=["plain function", "coroutine"])
@pytest.mark.parametrize(
    ("error", "events"),
    [
        pytest.param(None, [b"ann asks", Status.OK], id="response"),
        pytest.param(FileDoesNotExist.at("/a"), [Status.NOT_FOUND], id="the caller's mistake"),
        pytest.param(ZeroDivisionError(), [Status.INTERNAL], id="a bug"),
        pytest.param(InvariantViolated("Broken."), [Status.INTERNAL, "stop"], id="a broken invariant"),
    ],
)
async def test_a_call_ends_once_and_is_counted(
    way: str, waits: bool, error: Exception | None, events: list[Any]
) -> None:
    """A transport with rules of its own would hide failures from monitoring, or go on with a corrupt state."""

    def plain(request: bytes, call: Call) -> bytes:
        if error is not None:
            raise error
        return call.user.encode() + request

    async def waiting(request: bytes, call: Call) -> bytes:
        return plain(request, call)

    one = OneCall(Handler(GET_STATUS, waiting if waits else plain, True, True), b" asks")
    await one.run(way)
    assert one.events == events
    assert one.counted() == (1, [] if error is None else [events[0].name])


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("reason", [None, NotLeader("Ask h2.")], ids=["by the client", "by the server"])
async def test_a_cancelled_call_is_a_failure_only_if_the_server_ends_it(way: str, reason: Exception | None) -> None:
    began: list[Call] = []

    async def forever(request: bytes, call: Call) -> None:
        began.append(call)
        await asyncio.Event().wait()

    one = OneCall(Handler(GET_STATUS, forever, True, True), b"")
    task = asyncio.create_task(one.run(way))
    await until(lambda: bool(began))
    task.cancel(reason)
    await asyncio.wait([task], timeout=10)
    assert one.events == [Status.CANCELLED if reason is None else Status.UNAVAILABLE]
    assert one.counted() == (1, [] if reason is None else ["UNAVAILABLE"])
    assert task.cancelled() is (reason is None)


async def echo(requests: AsyncIterator[bytes], call: Call) -> AsyncIterator[bytes]:
    async for request in requests:
        yield request


async def test_a_stream_makes_each_response_only_when_there_is_room() -> None:
    """Otherwise every slow reader would hold one more chunk than the budget knows of."""
    one = OneCall(Handler(method(WORKER_SERVICE, "ReadBlock"), echo, True, True), b"1", b"2")
    await one.run()
    assert one.events == ["room", b"1", "room", b"2", "room", Status.OK]


async def test_two_responses_to_a_call_that_has_one_stop_the_process() -> None:
    one = OneCall(
        Handler(method(BLOCK_SERVICE, "RegisterWorkerStream")._replace(server_streaming=False), echo, True, True),
        b"1",
        b"2",
    )
    await one.run()
    assert one.events == [Status.INTERNAL, "stop"]
