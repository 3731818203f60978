"""Damaged bytes for the parsers of the wire: they refuse them with their own error, and give back what they held."""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

import pytest

from pyalluxio import path as paths
from pyalluxio.errors import RemoteProtocolError
from pyalluxio.wire.auth.sasl import build_plain
from pyalluxio.wire.blocks.frames import data_of_read_response, data_of_write_request, write_request
from pyalluxio.wire.budget import Budget
from pyalluxio.wire.client.channel import Channel
from pyalluxio.wire.gen import block_worker_pb2, sasl_pb2
from pyalluxio.wire.links import call_frames
from pyalluxio.wire.links.direct_link import Connection as ClientConnection
from pyalluxio.wire.links.direct_link import LinkLimits
from pyalluxio.wire.links.link_frames import FrameReader
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.handlers import Call
from pyalluxio.wire.server.http2 import frames, headers
from pyalluxio.wire.server.http2.connection import Connection
from pyalluxio.wire.server.server import Server
from tests.support.mutation import mutants
from tests.support.waiting import until
from tests.support.wire.budget import held
from tests.support.wire.direct_links import greeting
from tests.support.wire.framings import FRAMINGS
from tests.support.wire.http2_client import Client, framed
from tests.wire.conftest import FILE_SERVICE, WORKER_SERVICE, Files, all_handlers, status_request

MB = 1 << 20
GET_STATUS = method(FILE_SERVICE, "GetStatus")


def pieces(data: bytes) -> Iterator[bytes]:
    """Cut bytes as a network may; equal bytes are cut alike, so that a seed replays."""
    chance = random.Random(data)
    while data:
        count = chance.choice((1, 3, 9, 50, 1000, 1000))
        yield data[:count]
        data = data[count:]


def conversations(channel_id: str) -> list[bytes]:
    """Return what clients send after the preface, with every kind of frame."""
    login = sasl_pb2.SaslMessage(authenticationScheme=sasl_pb2.SIMPLE, clientId="own", message=build_plain("ann"))
    calls = [
        ("/alluxio.grpc.sasl.SaslAuthenticationService/authenticate", [login.SerializeToString()]),
        (GET_STATUS.path, [status_request("/a").SerializeToString()]),
        (f"/{WORKER_SERVICE}/WriteBlock", [b"one", b"", b"three" * 20]),
    ]
    samples = []
    for padding in (None, 3):
        client = Client()
        for path, messages in calls * 2:
            stream_id = client.begin(path, channel_id=channel_id, grpc_timeout="9S")
            client.h2.send_data(stream_id, framed(*messages), pad_length=padding)
            client.h2.increment_flow_control_window(5, stream_id)
            client.h2.prioritize(stream_id, weight=3)
            (client.h2.end_stream if padding else client.h2.reset_stream)(stream_id)
        client.h2.ping(bytes(8))
        continued = frames.frame(
            frames.HEADERS, frames.PADDED | frames.HAS_PRIORITY, 99, b"\x01" + bytes(5) + b"\x83\0"
        )
        continued += frames.frame(frames.CONTINUATION, frames.END_HEADERS, 99, b"\x5f\x10application/grpc")
        samples.append(client.h2.data_to_send().removeprefix(frames.PREFACE) + continued)
    return samples


def test_http2_raises_only_violations_however_the_bytes_are_cut() -> None:
    """Another exception would log a traceback, and a leak would shrink the budget with every bad client."""
    budget = Budget(MB)
    for mutant in mutants(conversations("abc"), usual=500, full=100_000):
        with mutant as data:
            connection = Connection(MB, 4, budget, {})
            with suppress(frames.Violation):
                for piece in pieces(frames.PREFACE + data):
                    for stream in connection.receive(memoryview(piece)):
                        while stream.requests.complete:
                            connection.take_request(stream)
                        connection.expect_request(stream)
                        if stream.is_open and stream.is_half_closed:
                            connection.send(stream, b"reply", 0, MB)
                            connection.end(stream, headers.OK)
            connection.close()
            assert held(budget) == (0, 0, 0, 0)


class CheckedFiles(Files):
    """Checks its paths as a master does: protobuf returns one that is not UTF-8 as bytes."""

    def get_status(self, request: Any, call: Call) -> Any:
        paths.parse(request.path)
        return super().get_status(request, call)


async def exchange(port: int, data: bytes) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    with suppress(ConnectionError):
        writer.write(data)
        for _ in range(8):  # the calls get some steps before the connection ends
            await asyncio.sleep(0)
        with suppress(OSError):
            writer.write_eof()
        await asyncio.wait_for(reader.read(), 30)
    writer.transport.abort()


@pytest.mark.parametrize("port", ["rpc", "direct"])
async def test_a_server_outlives_damaged_calls(
    start_server: Callable[..., Any], port: str, caplog: pytest.LogCaptureFixture
) -> None:
    """No call, task or byte of its budget stays behind, and nothing looks like a bug of its own."""
    server: Server = await start_server(all_handlers(CheckedFiles()), direct_port=0)
    channel = Channel(f"127.0.0.1:{server.port}")
    await channel.connect()
    assert server.offer is not None
    if port == "rpc":
        number, start, samples = server.port, frames.PREFACE, conversations(channel.channel_id)
    else:
        head = call_frames.head_of(GET_STATUS.path, [("x-request-id", "abc")])
        calls = b"".join(
            call_frames.frame(number, call_frames.CALL, status_request(path).SerializeToString(), head)
            for number, path in enumerate(("/a", "/id", "/missing"), 1)
        )
        samples = [greeting(server.offer.secret, channel.channel_id) + calls + call_frames.frame(2, call_frames.CANCEL)]
        number, start = server.offer.port, call_frames.PREFACE
    before, task_count = held(server.budget), len(asyncio.all_tasks())
    for mutant in mutants(samples, usual=80, full=10_000):
        with mutant as data:
            await exchange(number, start + data)
            assert not [record.getMessage() for record in caplog.records if record.levelno >= logging.ERROR]
            caplog.clear()
    await until(lambda: held(server.budget) == before and len(asyncio.all_tasks()) <= task_count)
    assert (await channel.unary(GET_STATUS, status_request("/a"), 30)).fileInfo.path == "/a"
    await channel.close()


async def test_a_damaged_reply_on_a_direct_link_ends_calls_with_errors_of_the_client() -> None:
    replies = call_frames.frame(1, call_frames.OK, b"reply") + call_frames.frame(2, 5, "no fïle".encode())
    for mutant in mutants([replies], usual=500, full=100_000):
        with mutant as data:
            connection = ClientConnection("host:1", LinkLimits(100, 1000, 1000))
            waiting = connection._waiting = {number: asyncio.Future[bytes]() for number in (1, 2)}
            futures = list(waiting.values())
            for piece in pieces(data):
                connection.data_received(piece)
            connection.connection_lost(None)
            assert all(future.exception() is None or hasattr(future.exception(), "status") for future in futures)


@pytest.mark.parametrize("link", FRAMINGS)
def test_frames_do_not_depend_on_the_cuts(link: str) -> None:
    framing = FRAMINGS[link]
    sample = (
        framing.frame(1, call_frames.CALL, b"body" * 9, b"/a/B\nname\nvalue" if link == "direct calls" else b"") * 3
    )
    for mutant in mutants([sample], usual=350, full=100_000):
        with mutant as data, suppress(RemoteProtocolError):
            reader = FrameReader(framing, 1000)
            cut = [frame for piece in pieces(data) for frame in reader.feed(piece)]
            assert cut == FrameReader(framing, 1000).feed(data)
            assert data.startswith(b"".join(framing.frame(*each[:2], each[3], each[2]) for each in cut))
            for _, _, head, _ in cut:
                call_frames.parse_head(head)


def test_the_fast_readers_of_chunks_agree_with_protobuf() -> None:
    """They skip the library; other bytes than it would find would be stored, or returned, as the block's."""
    response = block_worker_pb2.ReadResponse(chunk=block_worker_pb2.Chunk(data=b"x" * 200)).SerializeToString()
    for mutant in mutants([write_request(b"x" * 200), write_request(b"abc"), response], usual=2000, full=200_000):
        with mutant as data:
            if (chunk := data_of_write_request(data)) is not None:
                assert chunk == block_worker_pb2.WriteRequest.FromString(data).chunk.data
            with suppress(RemoteProtocolError):
                if (chunk := data_of_read_response(data)) is not None:
                    assert chunk == block_worker_pb2.ReadResponse.FromString(data).chunk.data
