"""Calls are counted by RPC, those that fail as well."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from pyalluxio.errors import FileDoesNotExist, NotFound
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import file_system_master_pb2
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.call_times import CallTimes
from tests.support.waiting import until
from tests.wire.conftest import FILE_SERVICE, Files, all_handlers, status_request


async def test_calls_are_counted_by_rpc(start_server: Callable[..., Any], files: Files) -> None:
    """A dashboard that misses one kind of call would show a busy master as idle."""
    times = CallTimes()
    server = await start_server(all_handlers(files), times=times)
    channel = Channel(f"127.0.0.1:{server.port}", ChannelOptions(user="ann"))
    try:
        status = method(FILE_SERVICE, "GetStatus")
        await asyncio.gather(*(channel.unary(status, status_request(f"/{number}"), 10) for number in range(20)))
        with pytest.raises((FileDoesNotExist, NotFound)):
            await channel.unary(status, status_request("/missing"), 10)
        # One that waits, and one that is a stream.
        await channel.unary(method(FILE_SERVICE, "Exists"), file_system_master_pb2.ExistsPRequest(path="/x"), 10)
        request = file_system_master_pb2.ListStatusPRequest(path="/2")
        assert len([each async for each in channel.server_stream(method(FILE_SERVICE, "ListStatus"), request, 10)]) == 2
        # The answer arrives before the call is counted.
        await until(lambda: times.of("ListStatus").count == 1)
        assert times.of("GetStatus").count == 21
        assert times.of("Exists").count == 1
        assert times.failures == {("GetStatus", "NOT_FOUND"): 1}
        assert times.failure_count("GetStatus") == 1
        assert 0 < times.of("GetStatus").sum_s < 21 * 10
        assert ("Rename",) not in times.labelled()["alluxio_rpc_seconds"]
    finally:
        await channel.close()


def test_histograms_stay_the_same_objects_when_they_are_cleared() -> None:
    """A server that holds a histogram would count into one that is no longer reported."""
    times = CallTimes()
    histogram = times.of("A")
    histogram.observe(0.5)
    times.clear()
    assert times.of("A") is histogram
    assert histogram.count == 0
