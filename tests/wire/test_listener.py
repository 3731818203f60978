"""Connections are limited in number and idle time, and never take the descriptors that a journal needs."""

from __future__ import annotations

import asyncio
import socket
import ssl
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.wire.server import admission
from pyalluxio.wire.server.listener import Listener, Slot
from tests.support.strangers import connect_as_stranger, needs_root
from tests.support.waiting import until
from tests.support.wire.http2_server import WRITE, on_uvloop, served


class Echo(asyncio.Protocol):
    """Is busy from its first byte on."""

    def __init__(self, slot: Slot) -> None:
        self._slot = slot

    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        self._slot.attach(transport.abort)

    def data_received(self, data: bytes) -> None:
        self._slot.busy()
        self._transport.write(data)

    def connection_lost(self, exc: Exception | None) -> None:
        self._slot.release()


@asynccontextmanager
async def echoing(**limits: Any) -> AsyncIterator[tuple[Listener, Any]]:
    listener = Listener([socket.create_server(("127.0.0.1", 0))], Echo, **limits)
    writers = []

    async def connect() -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        reader, writer = await asyncio.open_connection("127.0.0.1", listener.port)
        writers.append(writer)
        return reader, writer

    try:
        yield listener, connect
    finally:
        listener.close()
        for writer in writers:
            writer.transport.abort()
        await until(lambda: not listener.slots)


async def is_served(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
    with suppress(ConnectionError, RuntimeError):
        writer.write(b"x")
        return await reader.read(1) == b"x"
    return False


@pytest.mark.hosts  # for its right to close a socket without a word
@on_uvloop
async def test_a_connection_ends_that_its_peer_has_forgotten(monkeypatch):
    """After each cut of the network, a master kept the old connections of its clients for two hours."""
    monkeypatch.setattr("pyalluxio.wire.server.listener.PROBE_EVERY_S", 1)
    tcp_repair = 19
    async with echoing(connections_max=3, idle_s=600) as (listener, connect):
        silent, (reader, writer) = await connect(), await connect()
        assert await is_served(*silent) and await is_served(reader, writer)
        for option in (socket.TCP_QUICKACK, tcp_repair):  # an unacknowledged byte would be sent again
            writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, option, 1)
        writer.transport.abort()
        await until(lambda: len(listener.slots) == 1, 30)
        assert await is_served(*silent)


@on_uvloop
async def test_a_new_connection_replaces_the_oldest_silent_one_and_never_a_busy_one() -> None:
    """Port scans would lock the clients out, or cut their calls off."""
    async with echoing(connections_max=3, idle_s=60) as (_, connect):
        busy = await connect()
        assert await is_served(*busy)
        silent = [await connect() for _ in range(20)]
        client = await connect()
        assert await is_served(*client)
        assert [await is_served(*each) for each in silent] == [False] * 19 + [True]
        assert not await is_served(*await connect())
        assert await is_served(*busy)


@on_uvloop
async def test_an_idle_connection_is_closed_in_time() -> None:
    async with echoing(connections_max=3, idle_s=0.5) as (_, connect):
        busy = await connect()
        assert await is_served(*busy)
        reader, _ = await connect()
        assert await reader.read() == b""
        assert await is_served(*busy)


@on_uvloop
async def test_connections_count_during_their_tls_handshake() -> None:
    """The event loop reports them only afterwards, so silent ones would have no limit."""
    async with echoing(connections_max=2, idle_s=60, tls=ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)) as (port, connect):
        readers = [(await connect())[0] for _ in range(10)]
        assert [await reader.read() for reader in readers[:8]] == [b""] * 8
        await until(lambda: len(port.slots) == 2)


@on_uvloop
async def test_a_grpc_connection_is_idle_only_without_calls() -> None:
    async with served(idle_ms=500) as (blocks, connect, _):
        writer, done = await connect(), await connect()
        stream_id = writer.begin(WRITE)
        writer.flush()
        await blocks.began.get()
        done.h2.end_stream(done.begin(WRITE))
        await done.until(lambda: done.goodbye)
        assert await done.reader.read() == b""
        writer.h2.end_stream(stream_id)
        await writer.until(lambda: writer.ended)
        assert writer.headers[stream_id]["grpc-status"] == "0"


WITHOUT_DESCRIPTORS = """
import contextlib, os, pathlib, resource, sys
from pyalluxio.runtime.durable import replace_file
from pyalluxio.wire.server import open_files

resource.setrlimit(resource.RLIMIT_NOFILE, (64, 256))
assert open_files.raise_limit() == 240
with contextlib.suppress(OSError):
    while True:
        os.dup(0)
for number in range(50):
    replace_file(pathlib.Path(sys.argv[1]), b"%d" % number)
    assert not open_files.has_room_for_connection(0)
assert resource.getrlimit(resource.RLIMIT_NOFILE) == (240, 256)
"""


def test_the_journal_gets_a_descriptor_when_nothing_else_does(tmp_path: Path) -> None:
    """A master that cannot store its vote has to exit."""
    command = [sys.executable, "-c", WITHOUT_DESCRIPTORS, str(tmp_path / "raft-meta")]
    subprocess.run(command, stdin=subprocess.DEVNULL, check=True, timeout=60)
    assert (tmp_path / "raft-meta").read_bytes() == b"49"


@needs_root
@on_uvloop
async def test_a_private_port_serves_no_other_user(monkeypatch: pytest.MonkeyPatch) -> None:
    """Through the cache of `alluxio up`, any user of the host could read and write the files of its owner."""
    async with echoing(connections_max=8, idle_s=60) as (listener, connect):
        for is_restricted in (False, True):
            monkeypatch.setattr(admission.OF_THIS_PROCESS, "is_restricted", is_restricted)
            reader, writer = await asyncio.open_connection(sock=connect_as_stranger(listener.port))
            assert await is_served(reader, writer) != is_restricted
            writer.transport.abort()
            assert await is_served(*await connect())
