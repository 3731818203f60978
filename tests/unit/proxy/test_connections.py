"""The proxy's server with clients that are slow, hasty or wrong. Its minutes are a second here."""

from __future__ import annotations

import asyncio
import re
import socket
import ssl
import threading
from collections.abc import AsyncGenerator, AsyncIterator, Iterator
from concurrent.futures import Future
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest
import uvloop

from pyalluxio.proxy import connections, exchange
from pyalluxio.proxy.exchange import ClientGone, Exchange
from pyalluxio.proxy.file_content import PIECE_BYTES
from pyalluxio.wire.auth.tls import Tls
from tests.support.certificates import Authority
from tests.support.scale import IS_FULL
from tests.support.waiting import pace, until, wait_until

HOST = "127.0.0.1"
BUFFER_BYTES = 32 << 10
PAUSING_PIECES = (bytes(range(250)) * 40, b"x", b"short", b"end")


async def application(request: Exchange) -> None:
    """Answer `/N` with N pieces from one buffer, as objects are sent; the other paths say what they do."""
    name = request.path[1:]

    async def pieces(count: int) -> AsyncGenerator[memoryview, None]:
        buffer = memoryview(bytearray(PIECE_BYTES))
        for number in range(count):
            buffer[:] = bytes([number]) * PIECE_BYTES
            yield buffer

    async def pausing() -> AsyncGenerator[bytes, None]:
        for piece in PAUSING_PIECES:
            request.show_progress()
            request.show_progress()
            if name == "pausing-fails" and request.has_answered:
                raise ClientGone
            yield piece

    with suppress(ClientGone):
        if name.isdigit():
            await request.send_all(200, "", pieces(int(name)), int(name) * PIECE_BYTES)
        elif name.startswith("pausing"):
            await request.send_all(200, "", pausing(), sum(map(len, PAUSING_PIECES)), may_pause=True)
            request.keeps_alive = False
        elif name == "echo":
            await request.send_all(200, "", request.body())
        elif name == "headers":
            await request.answer(200, repr(request.headers).encode())
        elif name == "unfinished":
            request.begin(200, "", 10)
            await request.send(b"half")
        else:
            await request.answer(403, b"refused")


@dataclass
class Served:
    port: int
    server: connections.Server
    context: ssl.SSLContext | None
    loop: asyncio.AbstractEventLoop

    def connect(self) -> socket.socket:
        line = socket.create_connection((HOST, self.port), timeout=30)
        return self.context.wrap_socket(line, server_hostname=HOST) if self.context else line

    def reply_to(self, sent: bytes) -> bytes:
        """Return all that arrives until the server closes the connection."""
        with self.connect() as line, line.makefile("rb") as replies:
            line.sendall(sent)
            return replies.read()

    def stop(self) -> Future[None]:
        return asyncio.run_coroutine_threadsafe(self.server.close(), self.loop)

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
    listener, loop = socket.create_server((HOST, 0)), uvloop.new_event_loop()
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, BUFFER_BYTES)

    async def start() -> Served:
        return Served(listener.getsockname()[1], connections.Server(application, listener, tls), context, loop)

    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    running = asyncio.run_coroutine_threadsafe(start(), loop).result(30)
    yield running
    running.stop().result(30)
    loop.call_soon_threadsafe(loop.stop)
    thread.join(30)
    loop.close()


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
        await until(lambda: not served.server.connections, 20, "the end of all connections")


def test_a_socket_may_close_before_its_protocol_knows(served: Served) -> None:
    """With TLS that takes a turn of the loop. A look at the socket in between logged a traceback for each probe."""

    async def watch(line: socket.socket) -> set[int]:
        (connection,) = served.server.connections
        line.close()
        unsent = set()
        while served.server.connections:
            unsent.add(connection.progress()[1])
            await asyncio.sleep(0)
        return unsent

    with served.connect() as line:
        wait_until(lambda: served.server.connections)
        assert asyncio.run_coroutine_threadsafe(watch(line), served.loop).result(30) == {0}


async def test_a_buffer_is_not_refilled_while_it_is_being_sent(served: Served) -> None:
    """The kernel takes a small part of a piece at a time, so the client would get bytes of the next piece."""
    async with served.download(3, "close") as reader:
        for number in range(3):
            assert (await reader.readexactly(PIECE_BYTES)).count(number) == PIECE_BYTES


def test_requests_that_are_sent_at_once_stay_apart(served: Served) -> None:
    """A refused body, a trailer or the body of a HEAD's response would become part of the next message."""
    unread = b"GET /1 HTTP/1.1\r\n\r\n" * 40_000
    reply = served.reply_to(
        b"PUT /refuse HTTP/1.1\r\nContent-Length: %d\r\n\r\n%s" % (len(unread), unread)
        + b"HEAD /refuse HTTP/1.1\r\n\r\n"
        + b"PUT /echo HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\nA: late\r\nB: late\r\n\r\n"
        + b"GET http://h/headers#part HTTP/1.0\r\nA: 1 \r\na: 2\r\n\r\n"
        + b"GET /1 HTTP/1.1\r\n\r\n"
    )
    assert re.split(rb"(?s)HTTP/1.1 (\d+).*?\r\n\r\n", reply)[1:] == [
        *(b"403", b"refused", b"403", b""),
        *(b"200", b"1\r\nx\r\n0\r\n\r\n", b"200", b"{'a': '1,2'}"),
    ]


@pytest.mark.parametrize(
    ("sent", "status", "end"),
    [
        (b"GET /unfinished HTTP/1.1\r\n\r\nGET /headers HTTP/1.1\r\n\r\n", 200, b"half"),
        (b"PUT /refuse HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n", 403, b"refused"),
        (b"PUT /refuse HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: h2c\r\nContent-Length: 5\r\n\r\n", 403, b"refused"),
        (b"PUT /echo HTTP/1.1\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n", 400, b"received."),
        (b"GET / HTTP/1.1\r\nA: ".ljust(connections.HEAD_BYTES_MAX + 1, b"a"), 400, b"65536 bytes."),
    ],
    ids=["short response", "body kept back", "upgrade", "two lengths", "endless head"],
)
def test_a_connection_ends_if_its_next_message_is_in_doubt(
    served: Served, sent: bytes, status: int, end: bytes
) -> None:
    reply = served.reply_to(sent)
    assert reply.startswith(b"HTTP/1.1 %d " % status) and reply.endswith(end)


@pytest.mark.parametrize("first", [b"PUT /9 HTTP/1.1\r\nContent-Length: 999999999\r\n\r\n", b"GET /9 HTTP/1.1\r\n\r\n"])
def test_a_client_cannot_send_far_ahead(served: Served, first: bytes) -> None:
    """The proxy would keep an unread body, or further requests, in memory."""
    with served.connect() as line:
        line.sendall(first)
        line.settimeout(0.5)
        with pytest.raises(TimeoutError):
            for _ in range(2000):
                line.sendall(b"GET /%s HTTP/1.1\r\n\r\n" % (b"a" * 50_000))


def test_connections_beyond_the_limit_get_503(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "CONNECTIONS_MAX", 2)
    with served.connect():
        wait_until(lambda: served.server.connections)
        assert served.reply_to(b"GET /0 HTTP/1.0\r\n\r\n").startswith(b"HTTP/1.1 503 ")
    wait_until(lambda: not served.server.connections)
    assert served.reply_to(b"GET /0 HTTP/1.0\r\n\r\n").startswith(b"HTTP/1.1 200 ")


def test_a_server_that_stops_finishes_its_requests(served: Served) -> None:
    with served.connect() as idle, served.connect() as busy, busy.makefile("rb") as replies:
        busy.sendall(b"PUT /echo HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n")
        assert replies.readline() == b"HTTP/1.1 100 Continue\r\n"
        stopped = served.stop()
        assert idle.recv(1) == b""
        busy.sendall(b"x")
        assert re.search(rb"(?s)connection: close.*\r\nx\r\n0\r\n\r\n$", replies.read())
    stopped.result(10)


@pytest.mark.parametrize("headers", [{"a": "1\r\nb: 2"}, {"a": "1\n"}, {"a b": "1"}, {"a": "\0"}])
def test_a_header_cannot_become_two(headers: dict[str, str]) -> None:
    with pytest.raises(ValueError, match="does not allow"):
        exchange.header_lines(headers)


@pytest.mark.full
@pytest.mark.skipif(not IS_FULL, reason="takes minutes")
async def test_downloads_at_30_kb_per_second(served: Served) -> None:
    """With the real limits, and with those that the event loop has for closing TLS."""
    cases = [(1, "close"), (2, "close"), (2, "keep-alive")]
    arrived = await asyncio.gather(*(served.read_steadily(count, kind, 30_000) for count, kind in cases))
    assert arrived == [count for count, _ in cases]


@pytest.mark.parametrize(
    ("headers", "interim_count"),
    [("User-Agent: Botocore/1.40", 1), ("User-Agent: okhttp/4", 0), ("User-Agent: Botocore/1.40\r\nVia: 1.1 a", 0)],
)
def test_signs_of_progress_leave_the_response_intact(served: Served, headers: str, interim_count: int) -> None:
    """A slow download would get wrong bytes, or a client would take an interim response for the final one."""
    reply = served.reply_to(f"GET /pausing HTTP/1.1\r\nHost: h\r\n{headers}\r\n\r\n".encode())
    *interims, head, body = reply.split(b"\r\n\r\n")
    assert interims == [b"HTTP/1.1 100 Continue"] * interim_count
    assert head.startswith(b"HTTP/1.1 200") and body == b"".join(PAUSING_PIECES)


def test_a_pausing_body_goes_on_byte_by_byte(served: Served) -> None:
    """A client's read timeout would end a download whose next piece is on its way."""
    body = served.reply_to(b"GET /pausing-fails HTTP/1.1\r\nHost: h\r\n\r\n").partition(b"\r\n\r\n")[2]
    assert body == PAUSING_PIECES[0][: 2 - exchange.RESERVE_BYTES]
