"""The proxy's server with clients that read slowly or not at all. Its minutes are a second here."""

from __future__ import annotations

import asyncio
import socket
import ssl
import threading
from collections.abc import AsyncGenerator, AsyncIterator, Iterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import uvloop

from pyalluxio.proxy import connections, exchange, file_content
from pyalluxio.proxy.exchange import ClientGone, Exchange
from pyalluxio.proxy.file_content import PIECE_BYTES
from pyalluxio.wire.auth.tls import Tls
from tests.support.certificates import Authority
from tests.support.scale import IS_FULL
from tests.support.waiting import pace, until, wait_until

HOST = "127.0.0.1"
BUFFER_BYTES = 32 << 10


async def application(scope: Any, receive: Any, send: Any) -> None:
    """Answer `/N` with N pieces, as objects are sent."""
    request = Exchange(scope, receive, send, "1")
    count = int(request.path[1:])

    async def pieces() -> AsyncGenerator[bytes, None]:
        for _ in range(count):
            yield bytes(PIECE_BYTES)

    with suppress(ClientGone):
        await file_content.send(request, 200, {}, pieces(), count * PIECE_BYTES)


@dataclass
class Served:
    port: int
    server: Any
    context: ssl.SSLContext | None

    @asynccontextmanager
    async def download(self, count: int, connection: str) -> AsyncIterator[asyncio.StreamReader]:
        line = socket.socket()
        line.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
        line.connect((HOST, self.port))
        name = self.context and HOST
        reader, writer = await asyncio.open_connection(sock=line, ssl=self.context, server_hostname=name)
        try:
            writer.write(f"GET /{count} HTTP/1.1\r\nHost: h\r\nConnection: {connection}\r\n\r\n".encode())
            await reader.readuntil(b"\r\n\r\n")
            yield reader
        finally:
            writer.transport.abort()

    async def read_steadily(self, count: int, connection: str, bytes_per_s: int) -> int:
        """Return how many pieces have arrived whole."""
        length = 0
        async with self.download(count, connection) as reader:
            while length < count * PIECE_BYTES and (data := await reader.read(BUFFER_BYTES)):
                length += len(data)
                await pace(len(data) / bytes_per_s)
        return length // PIECE_BYTES


@pytest.fixture(params=["http", "https"])
def served(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Served]:
    tls = context = None
    if request.param == "https":
        files = Authority(tmp_path).issue("node", HOST)
        tls = Tls(str(files.authority), str(files.certificate), str(files.key))
        context = ssl.create_default_context(cafile=files.authority)
    server = connections.server_of(application, tls)
    with socket.create_server((HOST, 0)) as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, BUFFER_BYTES)
        thread = threading.Thread(target=lambda: uvloop.run(server.serve(sockets=[listener])), daemon=True)
        thread.start()
        wait_until(lambda: server.started)
        yield Served(listener.getsockname()[1], server, context)
        server.should_exit = server.force_exit = True
        thread.join(30)


@pytest.fixture
def short_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(exchange, "SILENT_S", 1.5)
    monkeypatch.setattr(connections, "IDLE_S", 1.5)


@pytest.mark.usefixtures("short_limits")
async def test_a_steady_download_is_never_cut_off(served: Served) -> None:
    """One piece takes longer than a client may be silent, and the last one longer than a connection may be idle."""
    cases = [(1, "keep-alive"), (1, "close"), (2, "keep-alive")]
    arrived = await asyncio.gather(*(served.read_steadily(count, kind, 1_000_000) for count, kind in cases))
    assert arrived == [count for count, _ in cases]


@pytest.mark.usefixtures("short_limits")
async def test_a_client_that_stops_reading_loses_its_connection(served: Served) -> None:
    """It would hold a descriptor and megabytes for ever, also after the last write of its response."""
    async with served.download(1, "close"), served.download(1, "keep-alive"), served.download(50, "keep-alive"):
        state = served.server.server_state
        await until(lambda: not state.connections and not state.tasks, 20, "the end of all connections")


@pytest.mark.full
@pytest.mark.skipif(not IS_FULL, reason="takes minutes")
async def test_downloads_at_30_kb_per_second(served: Served) -> None:
    """With the real limits, and with those that the event loop has for closing TLS."""
    cases = [(1, "close"), (2, "close"), (2, "keep-alive")]
    arrived = await asyncio.gather(*(served.read_steadily(count, kind, 30_000) for count, kind in cases))
    assert arrived == [count for count, _ in cases]
