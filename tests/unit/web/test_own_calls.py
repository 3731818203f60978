"""Actions on pages follow the dispatcher's rules, like calls over the network."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

from pyalluxio.errors import AlluxioError, FileDoesNotExist, InvariantViolated
from pyalluxio.web.actions import own_calls
from pyalluxio.web.actions.own_calls import OwnCalls
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.handlers import Call, handlers_of
from tests.wire.conftest import FILE_SERVICE


class Failing:
    """Raises `error` in each call; without one it never answers."""

    def __init__(self, error: BaseException | None) -> None:
        self._error = error

    async def remove(self, request: Any, call: Call) -> Any:
        raise self._error or await asyncio.Future[BaseException]()

    async def list_status(self, request: Any, call: Call) -> AsyncIterator[Any]:
        yield pb.ListStatusPResponse()
        await self.remove(request, call)


async def act(name: str, error: BaseException | None, stops: list[InvariantViolated]) -> None:
    calls, call = OwnCalls(), Call(Identity("ann", "ann"))
    calls.serve(handlers_of(FILE_SERVICE, Failing(error)), on_fatal=stops.append)
    if name == "Remove":
        await calls.unary(method(FILE_SERVICE, name), pb.DeletePRequest(), call)
    else:
        await calls.streaming(method(FILE_SERVICE, name), pb.ListStatusPRequest(), call, lambda response: True)


@pytest.mark.parametrize("name", ["Remove", "ListStatus"])
async def test_a_broken_invariant_stops_the_process(name: str) -> None:
    """The page would show an error, and the master would go on serving a state that it knows to be wrong."""
    error, stops = InvariantViolated("An inode has two parents."), []
    with pytest.raises(AlluxioError, match="two parents"):
        await act(name, error, stops)
    assert stops == [error]


@pytest.mark.parametrize("name", ["Remove", "ListStatus"])
async def test_other_failures_reach_the_page_as_they_are(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    error, stops = FileDoesNotExist.at("/a"), []
    for raised in (error, asyncio.CancelledError(error)):
        with pytest.raises(FileDoesNotExist) as caught:
            await act(name, raised, stops)
        assert caught.value is error
    monkeypatch.setattr(own_calls, "TIMEOUT_S", 0.01)
    with pytest.raises(TimeoutError):
        await act(name, None, stops)
    assert not stops
