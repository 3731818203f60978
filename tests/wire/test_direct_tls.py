"""Direct links with TLS: both sides verify certificates as on the RPC port, and handshakes have the same bounds."""

from __future__ import annotations

import asyncio
import gc
import logging
import random
import ssl
import weakref
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import grpc
import pytest

from pyalluxio.wire.auth.callers import common_name_of
from pyalluxio.wire.auth.tls import ServerContexts, Tls, client_context
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen.file_system_master_pb2 import GetStatusPResponse
from pyalluxio.wire.links import call_frames, direct_link
from pyalluxio.wire.links.encryption import HANDSHAKE_BYTES
from pyalluxio.wire.server import direct_port
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.handlers import Call, handlers_of
from pyalluxio.wire.server.server import Server
from tests.support.certificates import Authority
from tests.support.waiting import until
from tests.support.wire.budget import held
from tests.support.wire.direct_links import GET_STATUS, greeting, linked, links_of, use_often
from tests.support.wire.handshakes import UNFINISHED_HELLO, stall
from tests.support.wire.tls import HOST, tls_of
from tests.wire.conftest import FILE_SERVICE, status_request


class Certificates:
    """Answers with the path, and with the name in the certificate of the call's connection."""

    def get_status(self, request: Any, call: Call) -> Any:
        assert call.caller is not None
        return GetStatusPResponse(fileInfo={"path": request.path, "owner": common_name_of(call.caller)})


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


@pytest.fixture
def serve(start_server: Callable[..., Any], authority: Authority) -> Callable[..., Any]:
    def start(*, mutual: bool = True, **limits: Any) -> Any:
        options = ServerOptions(tls=tls_of(authority.issue("node", HOST), mutual=mutual), **limits)
        return start_server(handlers_of(FILE_SERVICE, Certificates()), options=options, direct_port=0)

    return start


@pytest.fixture
async def alice(authority: Authority) -> AsyncIterator[Callable[[Server], Channel]]:
    channels: list[Channel] = []

    def connect(server: Server) -> Channel:
        channels.append(Channel(f"{HOST}:{server.port}", ChannelOptions(tls=tls_of(authority.issued("alice")))))
        return channels[-1]

    yield connect
    for channel in channels:
        await channel.close()


async def name_seen(channel: Channel) -> str:
    return str((await channel.unary(GET_STATUS, status_request("/a"), 30)).fileInfo.owner)


@pytest.mark.parametrize(("mutual", "name"), [(True, "alice"), (False, "")])
async def test_calls_of_any_size_pass_and_show_the_certificate(serve: Any, alice: Any, mutual: bool, name: str) -> None:
    """The certificate decides whether a caller may act as a worker."""
    channel, rng = await linked(alice(await serve(mutual=mutual))), random.Random(1)
    paths = [rng.randbytes(rng.choice((1, 8_180, 8_192, 200_000))).hex() for _ in range(12)]
    for some in (paths[:6], paths[6:]):
        replies = [await channel.unary(GET_STATUS, status_request(path), 30) for path in some]
        assert [(reply.fileInfo.path, reply.fileInfo.owner) for reply in replies] == [(path, name) for path in some]
    replies = await asyncio.gather(*(channel.unary(GET_STATUS, status_request(f"/{n}"), 30) for n in range(200)))
    assert [reply.fileInfo.path for reply in replies] == [f"/{n}" for n in range(200)]


async def test_closed_connections_free_their_buffers_without_the_collector(serve, alice, monkeypatch, request):
    """A server collects old cycles rarely, and each such connection kept up to 100 kB until then."""
    wrap, accepted = ssl.SSLContext.wrap_bio, weakref.WeakSet()

    def noting(*arguments):
        if (session := wrap(*arguments)).server_side:
            accepted.add(session)
        return session

    monkeypatch.setattr(ssl.SSLContext, "wrap_bio", noting)
    request.addfinalizer(gc.enable)
    gc.disable()
    channel = await linked(alice(server := await serve()))
    assert accepted
    await channel.close()
    if grpc.__version__.startswith("1.66."):  # its closed channel keeps the socket until the collector runs
        await server.stop(0)
    await until(lambda: not accepted, 30)


@pytest.mark.parametrize("wrong", ["name", "authority"])
async def test_a_client_does_not_greet_an_unverified_port(
    serve: Any, alice: Any, authority: Authority, tmp_path: Path, wrong: str, caplog: pytest.LogCaptureFixture
) -> None:
    """The greeting has the channel's id, with which its receiver could act as the user."""
    caplog.set_level(logging.INFO, direct_link.__name__)
    server = await serve(mutual=False)
    other = authority.issue("other", "host2") if wrong == "name" else Authority(tmp_path, "other").issue("other", HOST)
    server.direct.contexts = ServerContexts(tls_of(other))
    channel = alice(server)
    await use_often(channel)
    assert "certificate verify failed" in caplog.text
    assert await name_seen(channel) == ""


@pytest.mark.parametrize("client", ["without TLS", "without a certificate", "of another authority"])
async def test_mutual_tls_holds_on_the_direct_port(
    serve: Any, alice: Any, authority: Authority, tmp_path: Path, client: str
) -> None:
    server = await serve()
    await (channel := alice(server)).connect()
    stranger = tls_of(Authority(tmp_path, "other").issue("eve"), authority.file)
    tls = {"without a certificate": Tls(str(authority.file)), "of another authority": stranger}.get(client)
    reader, writer = await asyncio.open_connection(HOST, server.offer.port)
    writer.write(call_frames.PREFACE)
    if tls is not None:
        await writer.start_tls(client_context(tls), server_hostname=HOST)
    call = call_frames.frame(1, call_frames.CALL, b"", GET_STATUS.path.encode())
    writer.write(greeting(server.offer.secret, channel.channel_id) + call)
    with suppress(ConnectionError, ssl.SSLError):
        assert await asyncio.wait_for(reader.read(), 30) == b""
    writer.transport.abort()
    assert server.direct.dispatcher.times.direct_count == 0


async def test_a_new_link_uses_the_renewed_files_of_both_sides(serve: Any, alice: Any, authority: Authority) -> None:
    """Links would fail from the day on which the first certificates expire."""
    server = await serve()
    await use_often(channel := alice(server))
    authority.issue("renewed node", HOST, file="node")
    authority.issue("renewed alice", file="alice")
    links_of(server)[0].close()
    await until(lambda: not channel._link._connection.is_open)
    assert await name_seen(await linked(channel)) == "renewed alice"
    assert channel._link._connection._socket.session.auth_context["x509_common_name"] == [b"renewed node"]


async def test_a_handshake_has_a_deadline(serve: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(direct_port, "GREETING_TIMEOUT_S", 0.1)
    server = await serve()
    await asyncio.gather(
        *[await stall(server.offer.port, call_frames.PREFACE + sent) for sent in (b"", b"\x16", UNFINISHED_HELLO)]
    )
    await until(lambda: held(server.budget) == (0, 0, 0, 0))


async def test_stalled_handshakes_are_bounded_and_lock_no_client_out(
    serve: Any, alice: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Eleven bytes make OpenSSL allocate 150 kB."""
    monkeypatch.setattr(direct_port, "GREETING_TIMEOUT_S", 600)
    server = await serve(pool_bytes=8 * HANDSHAKE_BYTES + 100_000)
    stalled = [await stall(server.offer.port, call_frames.PREFACE + UNFINISHED_HELLO) for _ in range(30)]
    await until(lambda: sum(not each.done() for each in stalled) == 8)
    assert server.budget.small_bytes // HANDSHAKE_BYTES == 8
    assert await name_seen(await linked(alice(server))) == "alice"
    await server.stop(0)
    await asyncio.gather(*stalled)
