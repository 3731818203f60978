"""Links within a host leave TLS for a Unix socket, and other users of the host gain nothing by that."""

from __future__ import annotations

import asyncio
import random
import socket
from collections.abc import AsyncIterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from pyalluxio.errors import Status
from pyalluxio.ids import block_id
from pyalluxio.wire.auth.tls import Tls, files_of
from pyalluxio.wire.blocks import read_frames as frames
from pyalluxio.wire.links import local_socket, read_links
from pyalluxio.wire.server.engine import ServerOptions
from tests.support.certificates import Authority
from tests.support.configuration import conf_of
from tests.support.waiting import until
from tests.support.worker.harness import WorkerUnderTest, running_worker
from tests.support.worker.read_link import RawLink

BLOCK = block_id(1, 0)
DATA = random.Random(1).randbytes((3 << 20) + 7)


@pytest.fixture
async def worker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[WorkerUnderTest]:
    monkeypatch.setattr(read_links, "OPEN_WAIT_S", 30)
    monkeypatch.setattr(read_links, "OPEN_TIMEOUT_S", 30)
    properties = Authority(tmp_path).issue("node", "127.0.0.1").properties(mutual=True)
    options = ServerOptions(tls=Tls.of_server(conf_of(properties, role="worker"), "127.0.0.1"), is_fair=True)
    async with running_worker(tmp_path, 12 << 20, has_links=True, options=options) as running:
        await running.write_block(BLOCK, DATA)
        yield running


async def is_read_encrypted(worker: WorkerUnderTest) -> bool:
    """Read the block on a new link, which must be the only one that stays, and return whether it has TLS."""
    link, content = await worker.channel.read_link(), bytearray(len(DATA))
    await link.ask(frames.request(frames.BLOCK, 0, BLOCK, 0, len(DATA)))
    rest = memoryview(content)
    while count := await link.fill(rest):
        rest = rest[count:]
    link.release()
    assert content == DATA
    (served,) = worker.server.reads.links
    assert not worker.server.reads.ungreeted
    assert served.identity.user == "tester" and served.peer().startswith("ipv4:127.0.0.1:")
    assert served.is_encrypted == (link._socket.family != socket.AF_UNIX)
    return served.is_encrypted


async def test_a_link_moves_and_ends_with_its_login(worker: WorkerUnderTest) -> None:
    assert not await is_read_encrypted(worker)
    worker.server.registry.forget(worker.channel.channel_id)
    await until(lambda: not worker.server.reads.links)


@pytest.mark.parametrize("count", [2, local_socket.BACKLOG + 1], ids=["some", "a full queue"])
async def test_other_users_cannot_pose_as_the_worker(
    worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch, count: int
) -> None:
    """They see the client's name in /proc/net/unix. Its greeting would give them its login."""
    follow = local_socket.follow
    with ExitStack() as stack:
        strangers = [stack.enter_context(socket.socket(socket.AF_UNIX)) for _ in range(count)]

        def follow_late(link: socket.socket, key: bytes) -> int | None:
            for stranger in strangers:
                stranger.setblocking(False)
                stranger.connect(local_socket._names(key, link.getpeername()[1])[0])
            return follow(link, key)

        monkeypatch.setattr(local_socket, "follow", follow_late)
        assert await is_read_encrypted(worker) == (count > local_socket.BACKLOG)
        if count <= local_socket.BACKLOG:
            assert [stranger.recv(100) for stranger in strangers] == [b""] * count


@pytest.mark.parametrize("has_login", [False, True])
async def test_the_socket_alone_gives_no_login(worker: WorkerUnderTest, has_login: bool) -> None:
    """Another user can take the name of a client that has given up, before a slow worker connects to it."""
    offer, context = worker.server.offer, files_of(worker.channel.options.tls).read().client
    first = await RawLink.connect(offer.port, context)
    with closing(first), local_socket.invite(first.writer.get_extra_info("socket")) as invitation:
        reply = await first.greet(worker.channel.channel_id if has_login else "unknown", offer.secret, invitation.key)
        if has_login:
            assert reply.text == local_socket.MOVED
            with closing(RawLink(*await asyncio.open_unix_connection(sock=invitation.accept()))) as second:
                await second.reader.readexactly(len(frames.PREFACE))
                reply = await second.block(BLOCK, 0, 10)
        assert (reply.code, reply.data) == (Status.UNAUTHENTICATED, b"")
        with pytest.raises(BlockingIOError):
            invitation.accept()


@pytest.mark.parametrize("place", ["_BOOT_ID", "_NETWORK_NAMESPACE"])
async def test_a_link_to_another_place_keeps_its_tls(
    worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch, place: str
) -> None:
    """Both ends of a tunnel look local, and a user of both hosts could relay the Unix sockets."""
    follow = local_socket.follow

    def follow_elsewhere(link: socket.socket, key: bytes) -> int | None:
        monkeypatch.setattr(local_socket, place, Path(__file__))
        return follow(link, key)

    monkeypatch.setattr(local_socket, "follow", follow_elsewhere)
    assert await is_read_encrypted(worker)


async def test_a_client_without_proc_keeps_its_tls(worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients also run on macOS, and in sandboxes."""
    monkeypatch.setattr(local_socket, "_BOOT_ID", worker.folder / "missing")
    assert await is_read_encrypted(worker)
