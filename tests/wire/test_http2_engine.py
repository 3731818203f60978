"""The sockets of the workers' engine, on the event loop of production: clients that vanish, stall or are not gRPC."""

from __future__ import annotations

import asyncio
import os
import socket
import time
from contextlib import suppress

import pytest

from pyalluxio.errors import Status
from pyalluxio.wire.server.http2 import engine, frames
from pyalluxio.wire.server.http2.listening import peer_name
from tests.support.waiting import pace, wait_until
from tests.support.wire.http2_client import framed
from tests.support.wire.http2_server import MB, READ, WITHIN_S, WRITE, ask_a_few_times, on_uvloop, served


@pytest.mark.parametrize("how", ["reset", "close", "abort", "cut", "violation", "deadline"])
@on_uvloop
async def test_only_a_half_close_commits_a_write(how: str) -> None:
    """Half a block would be served as a whole one."""
    async with served() as (blocks, connect, _):
        peer = await connect()
        stream_id = peer.begin(WRITE, **({"grpc_timeout": "300m"} if how == "deadline" else {}))
        peer.send(stream_id, framed(b"chunk"))
        peer.flush()
        await blocks.began.get()
        if how == "reset":
            peer.h2.reset_stream(stream_id)
        elif how == "cut":
            peer.h2.send_data(stream_id, framed(b"chunk")[:-1], end_stream=True)
        peer.flush()
        if how == "close":
            peer.writer.write_eof()
        elif how == "abort":
            peer.writer.transport.abort()
        elif how == "violation":
            peer.writer.write(frames.frame(frames.PING, 0, 0))
        elif how == "deadline":
            await peer.until(lambda: peer.ended)
            assert peer.headers[stream_id]["grpc-status"] == str(int(Status.DEADLINE_EXCEEDED))
        assert await blocks.ends.get() == "given up"
        other = await connect()
        other.h2.send_data(other.begin(WRITE), framed(b"chunk"), end_stream=True)
        await other.until(lambda: other.ended)
        assert await blocks.ends.get() == "committed"


@on_uvloop
async def test_a_silent_client_is_dropped_and_one_that_answers_pings_is_not() -> None:
    """The blocks of a host that lost power would stay locked forever."""
    async with served(keepalive_time_ms=50, keepalive_timeout_ms=500) as (blocks, connect, _):
        silent, alive = await connect(), await connect()
        silent.begin(WRITE)
        silent.flush()
        stream_id = alive.begin(WRITE)
        await alive.until(lambda: alive.pings >= 3)
        assert await blocks.ends.get() == "given up"
        alive.h2.end_stream(stream_id)
        await alive.until(lambda: alive.ended)
        assert await blocks.ends.get() == "committed"


@pytest.mark.parametrize("window_bytes", [65_535, frames.NUMBER_MAX], ids=["closed window", "full socket"])
@on_uvloop
async def test_a_reader_that_stalls_holds_a_few_chunks_and_can_go_on(window_bytes: int) -> None:
    """A paused job would fill the worker's memory with its whole file."""
    async with served() as (blocks, connect, _):
        slow = await connect(window_bytes=window_bytes)
        slow.h2.increment_flow_control_window(1 << 30)
        stream_id = slow.begin(READ)
        slow.flush()
        await blocks.began.get()
        await ask_a_few_times(await connect(), 200)
        assert blocks.chunk_count <= 16  # most of them are in the kernel's buffers
        if window_bytes < MB:
            slow.h2.increment_flow_control_window(100 * MB, stream_id)
        await slow.until(lambda: len(slow.bodies[stream_id]) > 30 * MB)
        assert slow.bodies[stream_id][: 30 * (MB + 5)].startswith(framed(*[bytes(MB)] * 28))
        slow.writer.transport.abort()
        assert await blocks.ends.get() == "given up"


@pytest.mark.parametrize("limit", ["socket", "window"])
@on_uvloop
async def test_the_readers_of_one_connection_take_turns(limit: str) -> None:
    """On a slow network the first readers of a client took everything, and the others ran into their timeouts."""
    async with served() as (_, connect, _):
        peer = await connect(window_bytes=frames.NUMBER_MAX, frame_bytes=MB)
        peer.writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
        if limit == "socket":
            peer.h2.increment_flow_control_window(1 << 30)
        streams = [peer.begin(READ) for _ in range(8)]

        def has_enough() -> bool:
            if peer.h2.inbound_flow_control_window == 0:
                peer.h2.increment_flow_control_window(300_000)
                peer.flush()
            return sum(map(len, peer.bodies.values())) >= 64 * MB

        await peer.until(has_enough)
        assert min(len(peer.bodies[stream_id]) for stream_id in streams) >= 5 * MB


@on_uvloop
async def test_a_client_that_never_reads_its_answers_is_dropped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(engine, "UNSENT_BYTES_MAX", 128 << 10)
    async with served() as (blocks, connect, _):
        peer = await connect()
        peer.writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        peer.begin(WRITE)
        peer.flush()
        with suppress(ConnectionError):
            while blocks.ends.empty() and not peer.writer.is_closing():
                peer.writer.write(frames.frame(frames.PING, 0, 0, bytes(8)) * 10_000)
                await peer.writer.drain()
                await asyncio.sleep(0)
        assert await blocks.ends.get() == "given up"


@pytest.mark.parametrize("sent", [b"", b"GET / HTTP/1.1\r\n", b"\x16\x03\x01\x02\x00", frames.PREFACE])
@on_uvloop
async def test_other_protocols_are_disconnected(sent: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    """Port scans and health checks would use up the worker's descriptors."""
    is_undecided = frames.PREFACE.startswith(sent)
    monkeypatch.setattr(engine, "SETTINGS_TIMEOUT_S", 0.1 if is_undecided else 2 * WITHIN_S)
    async with served() as (_, connect, _):
        peer = await connect()
        peer.writer.write(sent)
        assert (b"This port speaks gRPC" in await peer.reader.read()) != is_undecided


@on_uvloop
async def test_a_stalled_reader_does_not_delay_the_stop() -> None:
    async with served() as (blocks, connect, server):
        slow = await connect(window_bytes=frames.NUMBER_MAX)
        slow.h2.increment_flow_control_window(1 << 30)
        slow.begin(READ)
        slow.flush()
        await blocks.began.get()
        await server.stop(0.1)
        assert blocks.ends.get_nowait() == "given up"


@on_uvloop
async def test_a_stopping_server_refuses_new_calls_and_delivers_its_last_reply(monkeypatch: pytest.MonkeyPatch) -> None:
    """A reader on a slow network lost the end of its block, which the kernel had not sent yet."""
    monkeypatch.setattr(engine, "LAST_BYTES_S", 0.05)
    async with served() as (blocks, connect, server):
        blocks.chunks_max = 2
        peer = await connect(window_bytes=frames.NUMBER_MAX)
        peer.writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16 << 10)
        peer.h2.increment_flow_control_window(1 << 30)
        stream_id = peer.begin(READ)
        peer.flush()
        await blocks.began.get()
        stopping, received = asyncio.create_task(server.stop(WITHIN_S)), b""
        while data := await peer.reader.read(32 << 10):
            received += data
            peer.writer.write(frames.window_update(0, len(data)))  # a closed socket would answer with a reset
            await pace(0.01)
        goodbye = frames.go_away(stream_id, frames.NO_ERROR, "")
        assert goodbye in received
        peer.receive(received.replace(goodbye, b""))  # h2 takes nothing after it
        assert (peer.bodies[stream_id], peer.ended) == (framed(bytes(MB), bytes(MB)), {stream_id})
        await stopping


@pytest.mark.full
@on_uvloop
async def test_a_paused_server_reads_the_answer_to_its_ping_before_it_gives_up() -> None:
    """A worker that was frozen for a minute would drop all its clients."""
    async with served(keepalive_time_ms=50, keepalive_timeout_ms=200) as (blocks, connect, _):
        peer = await connect()
        stream_id = peer.begin(WRITE)
        peer.flush()
        while not peer.pings:
            peer.receive(await peer.reader.read(MB))
        os.write(peer.writer.get_extra_info("socket").fileno(), peer.h2.data_to_send())
        overdue_s = time.monotonic() + 0.3
        wait_until(lambda: time.monotonic() > overdue_s)  # this blocks the server's loop
        peer.h2.end_stream(stream_id)
        await peer.until(lambda: peer.ended)
        assert await blocks.ends.get() == "committed"


@pytest.mark.parametrize("address", ["127.0.0.1", "::1"])
@on_uvloop
async def test_all_addresses_include_ipv6(address: str) -> None:
    """A name that resolves to IPv6 first reaches a worker with the default bind host."""
    if address == "::1":
        try:
            socket.create_server((address, 0), family=socket.AF_INET6).close()
        except OSError:
            pytest.skip("this host has no IPv6")
    async with served("0.0.0.0") as (blocks, connect, _):
        peer = await connect(address)
        peer.begin(WRITE)
        peer.flush()
        caller = (await blocks.began.get()).caller
        port = peer.writer.get_extra_info("sockname")[1]
        assert caller is not None
        assert caller.peer() == (f"ipv6:%5B::1%5D:{port}" if address == "::1" else f"ipv4:{address}:{port}")
    assert peer_name(None) == ""
