"""The bounds of `wire/server/http2` hold with TLS: for handshakes, for our client, and for a plain client of grpcio."""

from __future__ import annotations

import asyncio
import os
import random
import socket
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import grpc
import pytest

from pyalluxio.errors import ResourceExhausted
from pyalluxio.wire.auth.callers import names_of
from pyalluxio.wire.auth.sasl import CHANNEL_ID_HEADER
from pyalluxio.wire.auth.tls import ServerContexts, Tls, client_context, connect_async
from pyalluxio.wire.budget import OPEN_MESSAGE_BYTES_MAX
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen.file_system_master_pb2 import GetStatusPResponse
from pyalluxio.wire.links.encryption import HANDSHAKE_BYTES, RECORD_BYTES, TlsSession
from pyalluxio.wire.methods import method
from pyalluxio.wire.server import version_service
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.handlers import Call, handlers_of
from pyalluxio.wire.server.http2 import engine, frames
from pyalluxio.wire.server.server import Server
from tests.support.certificates import Authority
from tests.support.scale import rounds
from tests.support.waiting import until
from tests.support.wire.budget import held
from tests.support.wire.handshakes import UNFINISHED_HELLO, stall
from tests.support.wire.http2_client import framed
from tests.support.wire.http2_server import MB, READ, WRITE, ask_a_few_times, on_uvloop, served
from tests.support.wire.tls import GET_STATUS, HOST, ask, tls_of
from tests.wire.conftest import FILE_SERVICE, Files, all_handlers, status_request

VERSION = method(version_service.SERVICE, "getServiceVersion")


@pytest.fixture
def tls(tmp_path: Path) -> Tls:
    return tls_of(Authority(tmp_path).issue("node", HOST, "host1", "2001:db8::a"), mutual=True)


@asynccontextmanager
async def master(tls: Tls, **options: Any) -> AsyncIterator[Server]:
    server = Server(HOST, 0, all_handlers(Files()), options=ServerOptions(tls=tls, **options))
    await server.start()
    try:
        yield server
    finally:
        await server.stop(0.1)


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=["1.2", "1.3"])
@pytest.mark.parametrize("seed", range(rounds("PYALLUXIO_SEEDS", 2, 50)))
def test_bytes_pass_however_the_network_cuts_them(tls: Tls, seed: int, version: ssl.TLSVersion) -> None:
    """A record that arrives in two reads, or with the end of the handshake, would be lost or wait for more bytes."""
    rng, to_client, to_server = random.Random(seed), ssl.MemoryBIO(), ssl.MemoryBIO()
    context = client_context(tls)
    context.maximum_version = version
    context.set_alpn_protocols(["http/1.1", "h2"])
    client = context.wrap_bio(to_client, to_server, server_hostname=HOST)
    session, received = TlsSession(ServerContexts(tls, is_http2=True).current()), bytearray()

    def deliver() -> None:
        while data := to_server.read(rng.choice((1, 5, 1000, RECORD_BYTES, 100_000))):
            received.extend(session.decrypt(memoryview(data), memoryview(bytearray(len(data) + RECORD_BYTES))))
        to_client.write(b"".join(session.take_output()))

    while client.version() is None:
        try:
            client.do_handshake()
        except ssl.SSLWantReadError:
            deliver()
    pieces = [rng.randbytes(rng.choice((1, 9, RECORD_BYTES, 70_000))) for _ in range(8)]
    for piece in pieces:
        assert client.write(piece) == len(piece)
    deliver()
    assert (received, client.selected_alpn_protocol(), session.has_ended) == (b"".join(pieces), "h2", False)
    session.encrypt(pieces)
    session.close()
    deliver()
    assert b"".join(iter(lambda: client.read(MB), b"")) == received
    assert not session.is_established


@on_uvloop
async def test_a_handshake_has_a_deadline(tls: Tls, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(engine, "SETTINGS_TIMEOUT_S", 0.2)
    async with master(tls) as server:
        await asyncio.gather(*[await stall(server.port, sent) for sent in (b"", b"\x16", UNFINISHED_HELLO)])
        await until(lambda: held(server.budget) == (0, 0, 0, 0))


@pytest.mark.parametrize("has_left", [False, True])
async def test_no_handshake_is_made_for_a_client_that_has_left(tls: Tls, has_left: bool) -> None:
    """After a fail-over, a busy leader answered only attempts that their clients had given up, for minutes."""
    hello = ssl.MemoryBIO()
    with pytest.raises(ssl.SSLWantReadError):
        client_context(tls).wrap_bio(ssl.MemoryBIO(), hello, server_hostname=HOST).do_handshake()
    async with master(tls, is_fair=True) as server:
        with socket.create_connection((HOST, server.port), timeout=60) as client:
            client.sendall(hello.read())
            if has_left:
                client.shutdown(socket.SHUT_WR)
            answer = b""
            with suppress(ConnectionResetError):
                answer = await asyncio.to_thread(client.recv, 1)
            assert bool(answer) != has_left


@pytest.mark.parametrize("limit", ["connections", "memory"])
@on_uvloop
async def test_stalled_handshakes_are_bounded_and_lock_no_client_out(
    tls: Tls, limit: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Eleven bytes make OpenSSL allocate 150 kB, and a port that is full of such connections would refuse clients."""
    if limit == "connections":
        monkeypatch.setattr(ServerOptions, "connections_max", 9)
    async with master(tls, pool_bytes=8 * HANDSHAKE_BYTES + 100_000 if limit == "memory" else 128 * MB) as server:
        address = f"{HOST}:{server.port}"
        early = Channel(address, ChannelOptions(tls=tls, extra=(("connection", 1),)))
        await early.connect()
        login = early.channel_id
        stalled = [await stall(server.port, UNFINISHED_HELLO) for _ in range(40)]
        await until(lambda: sum(not each.done() for each in stalled) == 8)
        await until(lambda: server.budget.small_bytes // HANDSHAKE_BYTES == 8)
        assert await ask(address, tls) == "alice"
        async with connect_async(address, [("connection", 2)], tls) as plain:
            call = plain.unary_unary(GET_STATUS.path, response_deserializer=GetStatusPResponse.FromString)
            reply = await call(status_request("/a").SerializeToString(), metadata=[(CHANNEL_ID_HEADER, login)])
            assert reply.fileInfo.path == "/a"
        await early.close()
    await asyncio.gather(*stalled)


@on_uvloop
async def test_calls_without_a_login_take_only_small_messages(tls: Tls) -> None:
    """Without mutual TLS, any host could make a master hold 100 MB for each of its calls."""
    async with master(tls._replace(is_mutual=False)) as server:
        address, anonymous = f"{HOST}:{server.port}", Tls(tls.ca)
        async with connect_async(address, [], anonymous) as plain:
            with pytest.raises(grpc.aio.AioRpcError, match=f"larger than {OPEN_MESSAGE_BYTES_MAX} bytes"):
                await plain.unary_unary(VERSION.path)(bytes(MB))
        channel = Channel(address, ChannelOptions(tls=anonymous))
        with pytest.raises(ResourceExhausted, match="calls that need no login"):
            await channel.unary(VERSION, status_request("x" * MB), 10)
        await channel.close()


class Echo:
    """Answers with the path of the request once it is released, and with the names in the caller's certificate."""

    def __init__(self) -> None:
        self.count = 0
        self.released = asyncio.Event()

    async def get_status(self, request: Any, call: Call) -> Any:
        assert call.caller is not None
        self.count += 1
        await self.released.wait()
        return GetStatusPResponse(fileInfo={"path": request.path, "owner": " ".join(names_of(call.caller))})


async def test_large_requests_of_both_clients_wait_for_the_pool(tls: Tls, start_server: Any) -> None:
    """A master with TLS read all requests at once, however many there were."""
    echo, options = Echo(), ServerOptions(tls=tls, pool_bytes=4 * MB, inbound_message_bytes_max=2 * MB)
    server = await start_server(handlers_of(FILE_SERVICE, echo), options=options)
    address, rng = f"{HOST}:{server.port}", random.Random(1)
    requests = [status_request(rng.randbytes(MB // 2).hex()) for _ in range(12)]
    ours = Channel(address, ChannelOptions(tls=tls))
    await ours.connect()
    async with connect_async(address, [], tls) as plain:
        call = plain.unary_unary(GET_STATUS.path, response_deserializer=GetStatusPResponse.FromString)
        login = [(CHANNEL_ID_HEADER, ours.channel_id)]
        replies = asyncio.gather(
            *(ours.unary(GET_STATUS, request, 30) for request in requests[:6]),
            *(call(request.SerializeToString(), metadata=login, timeout=30) for request in requests[6:]),
        )
        await until(lambda: echo.count + len(server.budget.receivers) == len(requests), timeout_s=10)
        assert echo.count <= 4 and server.budget.large_bytes <= 4 * MB
        echo.released.set()
        assert [reply.fileInfo.path for reply in await replies] == [request.path for request in requests]
    await ours.close()


@pytest.mark.parametrize(("mutual", "names"), [(True, f"host1 {HOST} 2001:db8::a"), (False, "")])
async def test_handlers_see_only_verified_names(tls: Tls, start_server: Any, mutual: bool, names: str) -> None:
    """The names decide whether a caller may act as a worker, and get the credentials of the under storage."""
    echo, options = Echo(), ServerOptions(tls=tls._replace(is_mutual=mutual))
    echo.released.set()
    server = await start_server(handlers_of(FILE_SERVICE, echo), options=options)
    assert await ask(f"{HOST}:{server.port}", tls) == names


@pytest.mark.parametrize("how", ["close", "abort", "damage"])
@on_uvloop
async def test_the_end_of_a_session_does_not_commit_a_write(tls: Tls, how: str) -> None:
    async with served(tls=tls) as (blocks, connect, server):
        peer = await connect()
        peer.send(peer.begin(WRITE), framed(b"chunk"))
        peer.flush()
        await blocks.began.get()
        if how == "close":
            peer.writer.close()
        elif how == "abort":
            peer.writer.transport.abort()
        else:
            os.write(peer.writer.get_extra_info("socket").fileno(), b"\x17\x03\x03\x00\x20" + bytes(32))
        assert await blocks.ends.get() == "given up"
        await until(lambda: held(server.budget) == (0, 0, 0, 0))


@on_uvloop
async def test_a_reader_that_stalls_holds_a_few_chunks_and_can_go_on(tls: Tls) -> None:
    """Encrypted bytes that wait for the socket have to stop the handler, too."""
    async with served(tls=tls) as (blocks, connect, _):
        slow = await connect(window_bytes=frames.NUMBER_MAX, frame_bytes=MB)
        slow.h2.increment_flow_control_window(1 << 30)
        stream_id = slow.begin(READ)
        slow.flush()
        await blocks.began.get()
        await ask_a_few_times(await connect(), 100)
        assert blocks.chunk_count <= 16  # most of them are in the kernel's buffers
        await slow.until(lambda: len(slow.bodies[stream_id]) > 21 * MB)
        assert slow.bodies[stream_id].startswith(framed(*[bytes(MB)] * 20))
