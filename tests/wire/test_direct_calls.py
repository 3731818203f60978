"""Direct calls between a real channel and a real server: they must end exactly as calls by gRPC do."""

from __future__ import annotations

import asyncio
import gc
import logging
import socket
import sys
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest

from pyalluxio.client.masters.leader import is_unreachable
from pyalluxio.errors import (
    Cancelled,
    DeadlineExceeded,
    Internal,
    NotFound,
    NotLeader,
    ResourceExhausted,
    Status,
    Unavailable,
    Unimplemented,
)
from pyalluxio.obs.request_id import Named, current_request
from pyalluxio.wire.auth.sasl import Identity, Impersonation
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.gen import sasl_pb2
from pyalluxio.wire.links import call_frames, direct_link
from pyalluxio.wire.links.call_frames import FRAMING, frame
from pyalluxio.wire.links.link_frames import FrameReader
from pyalluxio.wire.methods import method
from pyalluxio.wire.server import direct_port, first_bytes
from pyalluxio.wire.server.call_times import CallTimes
from pyalluxio.wire.server.sasl_service import Authenticator
from pyalluxio.wire.server.server import Server
from tests.support.waiting import until
from tests.support.wire.direct_links import EXISTS, GET_STATUS, greeting, linked, links_of, use_often
from tests.wire.conftest import FILE_SERVICE, Files, all_handlers, status_request

HANG = pb.ExistsPRequest(path="/hang")


@pytest.fixture
def times() -> CallTimes:
    return CallTimes()


@pytest.fixture
async def server(start_server: Callable[..., Any], files: Files, times: CallTimes) -> Any:
    rules = Authenticator(impersonation=Impersonation.of({"hive": {"bob"}}, {}))
    return await start_server(all_handlers(files), authenticator=rules, times=times, direct_port=0)


@pytest.fixture
async def channel(open_channel: Callable[..., Channel]) -> Channel:
    return await linked(open_channel(user="alice"))


async def hanging(channel: Channel, files: Files, timeout_s: float = 60) -> asyncio.Task[Any]:
    call = asyncio.create_task(channel.unary(EXISTS, HANG, timeout_s))
    await until(files.started.is_set)
    return call


# --- calls ------------------------------------------------------------------------------------------------------------


async def test_each_link_has_its_own_user(open_channel: Callable[..., Channel], channel: Channel) -> None:
    acting = await linked(open_channel(user="hive", impersonated="bob"))
    for one, users in ((channel, ("alice", "alice")), (acting, ("bob", "hive"))):
        info = (await one.unary(GET_STATUS, status_request("/a"), 30)).fileInfo
        assert (info.owner, info.group) == users


async def test_replies_reach_their_own_calls(channel: Channel, files: Files) -> None:
    """Some are sent at once, some by a task, and one never; large ones arrive in parts."""
    never = await hanging(channel, files)
    paths = [f"/{number}" + "x" * (number % 7) ** 5 for number in range(100)]
    statuses = asyncio.gather(*(channel.unary(GET_STATUS, status_request(path), 30) for path in paths))
    missing = asyncio.gather(*(channel.unary(EXISTS, pb.ExistsPRequest(path=p), 30) for p in ["/missing", "/a"] * 50))
    assert [reply.fileInfo.path for reply in await statuses] == paths
    assert [reply.exists for reply in await missing] == [False, True] * 50
    never.cancel()


async def test_errors_keep_their_type_and_request_and_are_counted(channel: Channel, times: CallTimes) -> None:
    token = current_request.set(Named("nightly:17"))
    try:
        assert (await channel.unary(GET_STATUS, status_request("/id"), 30)).fileInfo.owner == "nightly:17"
        with pytest.raises(NotFound, match='Path "/missingü" does not exist') as refused:
            await channel.unary(GET_STATUS, status_request("/missingü"), 30)
    finally:
        current_request.reset(token)
    assert refused.value.__notes__ == [f"This was request nightly:17 to {channel.address}."]
    with pytest.raises(Internal, match="ZeroDivisionError"):
        await channel.unary(method(FILE_SERVICE, "Remove"), pb.DeletePRequest(), 30)
    with pytest.raises(Unimplemented, match="Rename is not implemented"):
        await channel.unary(method(FILE_SERVICE, "Rename"), pb.RenamePRequest(), 30)
    with pytest.raises(Unimplemented, match="Newer is not served here"):
        await channel.unary(GET_STATUS._replace(path="/a.Service/Newer"), b"", 30)
    assert times.failures == {("GetStatus", "NOT_FOUND"): 1, ("Remove", "INTERNAL"): 1, ("Rename", "UNIMPLEMENTED"): 1}
    assert sum(times.of("GetStatus").counts) == direct_link.CALLS_BEFORE_LINK + 2


async def test_a_large_reply_fails_only_its_own_call(open_channel: Callable[..., Channel]) -> None:
    channel = await linked(open_channel(inbound_message_bytes_max=1000))
    with pytest.raises(ResourceExhausted, match="larger than 1000 bytes"):
        await channel.unary(GET_STATUS, status_request("/" + "x" * 1000), 30)
    assert (await channel.unary(GET_STATUS, status_request("/a"), 30)).fileInfo.path == "/a"


async def test_calls_beyond_the_limits_of_a_link_use_grpc(open_channel: Callable[..., Channel], server: Server) -> None:
    channel = open_channel()
    await use_often(channel)
    large = "/" + "x" * call_frames.REQUEST_BYTES_MAX
    assert (await channel.unary(GET_STATUS, status_request(large), 30)).fileInfo.path == large
    calls = [asyncio.create_task(channel.unary(EXISTS, HANG, 60)) for _ in range(direct_link.CALLS_MAX + 5)]
    await until(lambda: len(links_of(server)[0].tasks) == direct_link.CALLS_MAX)
    assert (await channel.unary(GET_STATUS, status_request("/a"), 30)).fileInfo.path == "/a"
    assert len(links_of(server)[0].tasks) == direct_link.CALLS_MAX
    for call in calls:
        call.cancel()


# --- their ends -------------------------------------------------------------------------------------------------------


async def test_a_cancelled_call_is_cancelled_on_the_server(channel: Channel, files: Files) -> None:
    """It might hold a lock there."""
    (await hanging(channel, files)).cancel()
    await until(files.cancelled.is_set)
    assert (await channel.unary(GET_STATUS, status_request("/a"), 30)).fileInfo.path == "/a"


async def test_a_call_ends_at_its_deadline_on_both_sides(channel: Channel, files: Files) -> None:
    with pytest.raises(DeadlineExceeded, match=r"did not answer Exists within 0\.05 s"):
        await channel.unary(EXISTS, HANG, 0.05)
    await until(files.cancelled.is_set)


async def test_closing_the_channel_ends_calls_and_link(channel: Channel, server: Server, files: Files) -> None:
    call = await hanging(channel, files)
    await channel.close()
    with pytest.raises(Cancelled, match="closed on this side"):
        await call
    await until(lambda: files.cancelled.is_set() and not links_of(server))


async def test_the_server_ends_a_call_with_its_reason(channel: Channel, server: Server, files: Files) -> None:
    """A leader does so when it loses the leadership."""
    call = await hanging(channel, files)
    for task in links_of(server)[0].tasks.values():
        task.cancel(NotLeader("Ask h2."))
    with pytest.raises(Unavailable, match=r"^Ask h2\."):
        await call


async def test_a_stopping_server_ends_late_calls(channel: Channel, server: Server, files: Files) -> None:
    call = await hanging(channel, files)
    await server.stop(0.1)
    with pytest.raises(Unavailable, match="The server is stopping"):
        await call


async def test_a_broken_link_is_opened_again(
    open_channel: Callable[..., Channel], server: Server, files: Files
) -> None:
    """Its calls must fail so that they are repeated; the following ones use gRPC meanwhile."""
    channel = open_channel()
    await use_often(channel)
    call = await hanging(channel, files)
    links_of(server)[0].close()
    with pytest.raises(Unavailable) as broken:
        await call
    assert is_unreachable(broken.value)
    await use_often(await linked(channel))


async def test_a_link_and_its_calls_end_with_the_login(
    open_channel: Callable[..., Channel], channel: Channel, server: Server, files: Files
) -> None:
    """A revoked token would otherwise work for as long as its client keeps calling."""
    other = await linked(open_channel(user="alice"))
    call = await hanging(channel, files)
    server.registry.forget(channel.channel_id)
    with pytest.raises(Unavailable):
        await call
    await until(lambda: files.cancelled.is_set() and len(links_of(server)) == 1)
    assert (await other.unary(GET_STATUS, status_request("/a"), 30)).fileInfo.path == "/a"


async def test_calls_of_a_stopping_server_outlast_their_login(channel: Channel, server: Server, files: Files) -> None:
    """A worker's serving processes exit first, and a small block that is being stored would be lost."""
    call = await hanging(channel, files)
    assert server.direct is not None
    stopping = asyncio.create_task(server.direct.stop(0.2))
    await asyncio.sleep(0)
    server.registry.forget(channel.channel_id)
    with pytest.raises(Unavailable, match="The server is stopping"):
        await call
    await stopping


async def test_calls_end_after_the_authentication(
    channel: Channel, server: Server, files: Files, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only gRPC's keepalive notices a server whose process hangs, and it ends that stream."""
    monkeypatch.setattr(direct_link, "LAST_CALLS_S", 0.05)
    monkeypatch.setattr(server._sasl, "keeps_channels", True)  # as if it hung
    call = await hanging(channel, files)
    channel._sasl.cancel()
    with pytest.raises(Unavailable, match="does not answer"):
        await call


async def test_an_idle_link_is_closed(
    open_channel: Callable[..., Channel], server: Server, files: Files, monkeypatch: pytest.MonkeyPatch
) -> None:
    """But not under a call that takes long."""
    monkeypatch.setattr(direct_link, "IDLE_S", 3600)
    channel = await linked(open_channel())
    call = await hanging(channel, files)
    connection = channel._link._connection  # type: ignore[union-attr]
    monkeypatch.setattr(direct_link, "IDLE_S", 0.01)
    connection._check_idle(connection._number)
    assert connection.is_open
    call.cancel()
    await until(lambda: not links_of(server))


async def test_the_link_of_a_dropped_channel_is_closed(server: Server) -> None:
    """A program that makes a file system for each task, and closes none, would take all links of a server."""
    await use_often(Channel(f"127.0.0.1:{server.port}"))
    await until(lambda: gc.collect() >= 0 and not links_of(server))


async def test_the_server_sees_that_the_channel_is_in_use(
    open_channel: Callable[..., Channel], server: Server, times: CallTimes
) -> None:
    """After three days of direct calls it forgot the channel, and refused the next stream."""
    channel = open_channel()
    await use_often(channel)
    server._gate.collect_used()
    channel._link._grpc_at_s -= direct_link.GRPC_CALL_EVERY_S  # type: ignore[union-attr]
    for direct_count in (0, 1):
        await channel.unary(GET_STATUS, status_request("/a"), 30)
        assert (server._gate.collect_used(), times.direct_count) == ({channel.channel_id}, direct_count)


PROGRAM = """
import asyncio, os, signal, sys, time
from pyalluxio.client.blocking.session import Session
from pyalluxio.wire.client.channel import Channel
from pyalluxio.wire.methods import method

async def use():
    global channel
    channel = Channel("localhost:{port}")
    for _ in range(100):
        await channel.unary(method("{service}", "Exists"), b"", 30)
        await asyncio.sleep(0.001)
"""
ENDINGS = {
    "without closing": ("asyncio.run(use())", True),
    "in a forked child": ("Session().run(use())\nsys.exit(os.fork() and os.wait()[1] and 'the child failed')", True),
    "by SIGPIPE, if a server died": ("signal.signal(signal.SIGPIPE, signal.SIG_DFL)\nasyncio.run(use())", False),
}


@pytest.mark.parametrize("ending", ENDINGS)
async def test_a_link_does_not_change_how_a_program_ends(server: Server, times: CallTimes, ending: str) -> None:
    last_lines, has_link = ENDINGS[ending]
    text = PROGRAM.format(port=server.port, service=FILE_SERVICE) + last_lines
    program = await asyncio.create_subprocess_exec(sys.executable, "-c", text, stderr=asyncio.subprocess.PIPE)
    _, errors = await asyncio.wait_for(program.communicate(), 120)
    assert (program.returncode, b"Traceback" in errors, times.direct_count > 0) == (0, False, has_link), errors


# --- without a link ---------------------------------------------------------------------------------------------------


@pytest.fixture
async def silent_port() -> AsyncIterator[int]:
    """A port that accepts connections, and never answers."""
    with socket.create_server(("127.0.0.1", 0)) as port:
        yield port.getsockname()[1]


async def test_a_blocked_port_delays_no_call_and_is_logged_once(
    open_channel: Callable[..., Channel],
    server: Server,
    silent_port: int,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    monkeypatch.setattr(direct_link, "OPEN_TIMEOUT_S", 0.1)
    monkeypatch.setattr(direct_link, "OPEN_AGAIN_AFTER_S", 0)
    caplog.set_level(logging.INFO, direct_link.__name__)
    assert server.offer is not None
    server.announce(server.offer._replace(port=silent_port))
    channel = open_channel()
    await use_often(channel)
    await use_often(channel)
    assert caplog.messages == [
        f"Calls to {channel.address} use gRPC, which is slower: cannot use its port {silent_port} (no answer)."
    ]


async def test_a_taken_port_does_not_stop_the_server(
    start_server: Callable[..., Any], files: Files, silent_port: int, caplog: pytest.LogCaptureFixture
) -> None:
    server = await start_server(all_handlers(files), direct_port=silent_port)
    channel = Channel(f"127.0.0.1:{server.port}")
    await use_often(channel)
    await channel.close()
    assert f"Cannot listen on 127.0.0.1:{silent_port}" in caplog.text


@pytest.mark.parametrize("why", ["switched off", "behind a tunnel", "another process", "too many links"])
async def test_calls_use_grpc(server: Server, monkeypatch: pytest.MonkeyPatch, why: str) -> None:
    assert server.offer is not None
    changes: dict[str, Any] = {"behind a tunnel": {"rpc_port": 1}, "another process": {"secret": b"old"}}
    server.announce(server.offer._replace(**changes.get(why, {})))
    if why == "too many links":
        assert server.direct is not None
        monkeypatch.setattr(server.direct._listener, "connections_max", 0)
    channel = Channel(f"127.0.0.1:{server.port}", ChannelOptions(direct_calls=why != "switched off"))
    await use_often(channel)
    await use_often(channel)
    await until(lambda: not links_of(server))
    await channel.close()


async def test_a_link_has_the_user_of_its_login(server: Server, channel: Channel) -> None:
    """Every user learns the secret of the offer, and could otherwise name any other user here."""
    assert server.offer is not None
    reader, writer = await asyncio.open_connection("127.0.0.1", server.offer.port)
    call = frame(1, call_frames.CALL, status_request("/a").SerializeToString(), GET_STATUS.path.encode())
    writer.write(call_frames.PREFACE + greeting(server.offer.secret, channel.channel_id) + call)
    *_, (_, _, _, response) = [await FRAMING.read(reader.readexactly, 1000) for _ in range(2)]
    writer.close()
    assert pb.GetStatusPResponse.FromString(response).fileInfo.owner == "alice"


async def test_a_greeting_has_no_password(open_channel: Callable[..., Channel]) -> None:
    """The id of its channel proves the login."""
    channel = await linked(open_channel(user="hive", impersonated="bob", password="hunter2"))
    sent = channel._link._greeting  # type: ignore[union-attr]
    assert b"hunter2" not in sent
    assert sasl_pb2.SaslMessage.FromString(sent).clientId == channel.channel_id


@pytest.mark.parametrize(
    ("first", "status"),
    [
        pytest.param(lambda secret: b"", Status.UNAUTHENTICATED, id="no greeting"),
        pytest.param(lambda secret: greeting(b"", "login"), Status.UNAUTHENTICATED, id="no secret"),
        pytest.param(lambda secret: greeting(secret, "other"), Status.UNAUTHENTICATED, id="no login"),
        pytest.param(lambda secret: greeting(secret, ""), Status.UNAUTHENTICATED, id="no channel"),
        pytest.param(lambda secret: frame(0, call_frames.GREETING, b"\xff"), Status.UNAUTHENTICATED, id="garbage"),
        pytest.param(lambda secret: b"GET / HTTP/1.1\r\n\r\n", Status.INVALID_ARGUMENT, id="a browser"),
    ],
)
async def test_nothing_is_served_before_a_valid_greeting(
    server: Server, times: CallTimes, first: Callable[[bytes], bytes], status: Status
) -> None:
    """The port would otherwise be open to hosts that a firewall keeps from the RPC port."""
    server.registry.register("login", Identity("alice", "alice"), 0)
    assert server.offer is not None
    reader, writer = await asyncio.open_connection("127.0.0.1", server.offer.port)
    writer.write(
        call_frames.PREFACE + first(server.offer.secret) + frame(1, call_frames.CALL, b"", GET_STATUS.path.encode())
    )
    replies = FrameReader(FRAMING, 1000).feed(await asyncio.wait_for(reader.read(), 30))
    writer.close()
    assert ([reply[:2] for reply in replies], times.called) == ([(0, status)], {})


async def test_a_silent_connection_is_closed(start_server: Callable[..., Any], monkeypatch: pytest.MonkeyPatch) -> None:
    """It would keep one of the limited places."""
    monkeypatch.setattr(direct_port, "GREETING_TIMEOUT_S", 0.05)
    monkeypatch.setattr(first_bytes, "TIMEOUT_S", 0.05)
    server = await start_server([], direct_port=0)
    assert server.offer is not None
    reader, writer = await asyncio.open_connection("127.0.0.1", server.offer.port)
    assert await asyncio.wait_for(reader.read(), 30) == b""
    writer.close()


async def test_a_configured_port_takes_the_links(start_server: Callable[..., Any], files: Files) -> None:
    """A service mesh may let only HTTP/2 through to the RPC port."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    server = await start_server(all_handlers(files), direct_port=port)
    channel = await linked(Channel(f"127.0.0.1:{server.port}"))
    assert links_of(server)[0]._socket.transport.get_extra_info("sockname")[1] == port
    await channel.close()
