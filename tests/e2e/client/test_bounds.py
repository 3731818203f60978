"""Servers under low limits of descriptors and memory, among callers that would use up both."""

from __future__ import annotations

import asyncio
import random
import resource
import shutil
import socket
import ssl
import subprocess
import urllib.request
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.client.read.unread import UNREAD
from pyalluxio.errors import Status
from pyalluxio.wire.auth.tls import Tls, client_context
from pyalluxio.wire.blocks.frames import write_request
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import block_worker_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.http2.messages import prefix
from tests.support.certificates import Authority
from tests.support.e2e import cluster
from tests.support.e2e.cluster import HOST, Cluster, ServerProcess
from tests.support.e2e.worker_processes import metric, peak_memory_bytes, port_of
from tests.support.scale import IS_FULL
from tests.support.waiting import wait_until
from tests.support.wire.handshakes import UNFINISHED_HELLO
from tests.support.wire.http2_client import framed
from tests.support.wire.http2_server import Peer
from tests.wire.conftest import FILE_SERVICE, WORKER_SERVICE

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.unforked,  # it limits and measures memory
    pytest.mark.skipif(shutil.which("prlimit") is None, reason="needs prlimit of util-linux"),
]

MB = 1 << 20
HARD_LIMIT, CLIENTS, SILENT = (1024, 250, 1100) if IS_FULL else (256, 60, 280)
POOL_BYTES, UNFINISHED = (128 * MB, 200) if IS_FULL else (16 * MB, 40)
MEMORY_CAP_BYTES = 1024 * MB
MKDIR, GET_STATUS = method(FILE_SERVICE, "CreateDirectory"), method(FILE_SERVICE, "GetStatus")
READ_CALLS = 'alluxio_rpc_seconds_count{method="ReadBlock"}'
WRITE_BLOCK = method(WORKER_SERVICE, "WriteBlock")
VERSION = method("alluxio.grpc.version.ServiceVersionClientService", "getServiceVersion")
LOGIN = method("alluxio.grpc.sasl.SaslAuthenticationService", "authenticate")


@contextmanager
def limited(folder: Path, common: Mapping[str, str], **master: str) -> Iterator[Cluster]:
    """Run a cluster whose processes start with the limits; all of them and its clients have the `common` properties."""
    start = subprocess.Popen
    limits = ["prlimit", f"--nofile={HARD_LIMIT // 2}:{HARD_LIMIT}", f"--data={MEMORY_CAP_BYTES}"]
    pool = {"alluxio.network.buffer.pool.size": str(POOL_BYTES), **common}
    master = {"alluxio.master.journal.log.size.bytes.max": "4KB", **pool, **master}
    with ExitStack() as stack:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(subprocess, "Popen", lambda command, **options: start([*limits, *command], **options))
            running = stack.enter_context(cluster.running(folder, master=master, worker=pool))
        running.client.update(common)
        yield running
        for process in running.processes:
            assert process.is_running, process.last_words()


@pytest.fixture(scope="module", params=["plain", pytest.param("TLS", marks=pytest.mark.full)])
def served(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    folder = tmp_path_factory.mktemp("bounds")
    common = Authority(folder).issue("node", HOST).properties(mutual=True) if request.param == "TLS" else {}
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, 8 * SILENT)), hard))
    with limited(folder, common) as running:
        yield running
        for process in running.processes:
            assert "Traceback" not in process.log_text(), process.last_words()
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def ports_of(process: ServerProcess) -> list[int]:
    names = (
        f"alluxio.{process.role}.rpc.port",
        f"alluxio.{process.role}.web.port",
        f"alluxio.job.{process.role}.rpc.port",
    )
    return [int(process.properties[name]) for name in names if name in process.properties]


async def make_folders(channel: Channel, name: str, count: int) -> None:
    options = messages.CreateDirectoryPOptions(writeType=messages.MUST_CACHE)
    for number in range(count):
        await channel.unary(MKDIR, messages.CreateDirectoryPRequest(path=f"/{name}-{number}", options=options), 30)


def tls_of(served: Cluster) -> Tls | None:
    return Tls.named(served.client.get)


def context_of(served: Cluster) -> ssl.SSLContext | None:
    return None if (tls := tls_of(served)) is None else client_context(tls)


def own_connection(served: Cluster, number: int) -> Channel:
    return Channel(served.address, ChannelOptions(tls=tls_of(served), extra=(("connection", number),)))


def test_servers_raise_their_soft_limit(served: Cluster) -> None:
    for process in served.processes:
        assert resource.prlimit(process.pid, resource.RLIMIT_NOFILE) == (HARD_LIMIT - HARD_LIMIT // 16, HARD_LIMIT)


async def test_many_clients_are_served_while_the_journal_begins_segments(served: Cluster) -> None:
    """Each of them took four descriptors, and the master exited when it could not create a file."""
    async with AsyncExitStack() as stack:
        channels = [own_connection(served, number) for number in range(CLIENTS)]
        for channel in channels:
            stack.push_async_callback(channel.close)
        await asyncio.gather(*(make_folders(each, f"client{number}", 10) for number, each in enumerate(channels)))
        assert all(channel.is_authenticated for channel in channels)


def test_silent_connections_on_every_port_lock_nobody_out(served: Cluster) -> None:
    """A port scan or a broken health check would stop the cluster."""
    for process in served.processes:
        with ExitStack() as stack:
            for port in ports_of(process):
                for _ in range(SILENT):
                    stack.enter_context(socket.create_connection((HOST, port), 30))
            with served.file_system(user_short_circuit_enabled="false") as fs:
                for number in range(20):
                    fs.write_bytes(f"/{process.role}{number}", b"content")
                assert fs.read_bytes(f"/{process.role}0") == b"content"
            context = context_of(served)
            url = f"{'http' if context is None else 'https'}://{HOST}:{ports_of(process)[1]}/metrics/json/"
            with urllib.request.urlopen(url, timeout=30, context=context) as page:
                assert page.status == 200


async def test_stalled_handshakes_take_a_bounded_memory(served: Cluster) -> None:
    """Each of them takes 150 kB for a few bytes, before any certificate is checked."""
    if tls_of(served) is None:
        pytest.skip("only TLS has handshakes")
    master = served.master
    Path(f"/proc/{master.pid}/clear_refs").write_text("5")  # resets the peak
    before_bytes = peak_memory_bytes(master.pid)
    with ExitStack() as stack:
        for _ in range(SILENT):
            stack.enter_context(socket.create_connection((HOST, ports_of(master)[0]), 30)).sendall(UNFINISHED_HELLO)
        channel = own_connection(served, 0)
        await make_folders(channel, "among-handshakes", 10)
        await channel.close()
        grown_bytes = peak_memory_bytes(master.pid) - before_bytes
    print(f"The master has grown from {before_bytes // MB} MB by {grown_bytes // MB} MB.")
    assert grown_bytes < POOL_BYTES


@asynccontextmanager
async def peer_of(served: Cluster, port: int) -> AsyncIterator[Peer]:
    peer = Peer()
    peer.reader, peer.writer = await asyncio.open_connection(HOST, port, ssl=context_of(served))
    try:
        yield peer
    finally:
        peer.writer.transport.abort()


async def send_until_stopped(peer: Peer, unsent: dict[int, Any]) -> None:
    """Send until everything is sent, or refused, or the server opens no further window."""
    while True:
        before = sum(map(len, unsent.values()))
        for stream_id in unsent.keys() - peer.ended:
            unsent[stream_id] = peer.send(stream_id, unsent[stream_id])
            peer.flush()
            await peer.writer.drain()
        for _ in range(2):
            probe = peer.begin("/no/Such")
            await peer.until(lambda: probe in peer.ended)  # noqa: B023
        if sum(map(len, unsent.values())) == before:
            return


@pytest.mark.parametrize(
    ("path", "length", "status"),
    [
        pytest.param(VERSION.path, 600 * MB, Status.RESOURCE_EXHAUSTED, id="above every limit"),
        pytest.param(VERSION.path, 90 * MB, Status.RESOURCE_EXHAUSTED, id="version"),
        pytest.param(LOGIN.path, 90 * MB, Status.RESOURCE_EXHAUSTED, id="login"),
        pytest.param(GET_STATUS.path, 90 * MB, Status.UNAUTHENTICATED, id="needs a login"),
    ],
)
async def test_a_large_message_without_a_login_is_refused_at_its_prefix(
    served: Cluster, path: str, length: int, status: Status
) -> None:
    """The master read all of it first, and held twice its size."""
    rpc_port, _, job_port = ports_of(served.master)
    for port in (rpc_port, job_port) if path != GET_STATUS.path else (rpc_port,):
        async with peer_of(served, port) as peer, asyncio.timeout(10):
            stream_id = peer.begin(path)
            peer.send(stream_id, prefix(length))
            await peer.until(lambda: stream_id in peer.ended)  # noqa: B023
            assert peer.headers[stream_id]["grpc-status"] == str(int(status))


@pytest.mark.parametrize("is_finished", [False, True], ids=["unfinished messages", "idle writers"])
async def test_many_large_messages_take_a_bounded_memory(served: Cluster, is_finished: bool) -> None:
    """The kernel would kill the worker, with the only copies of the files that are not persisted yet."""
    worker = served.worker
    Path(f"/proc/{worker.pid}/clear_refs").write_text("5")  # resets the peak
    before_bytes = peak_memory_bytes(worker.pid)
    login = Channel(f"{HOST}:{port_of(worker)}", ChannelOptions(tls=tls_of(served)))
    await login.connect()
    chunk = memoryview(framed(write_request(bytes(4 * MB - 100))))
    async with peer_of(served, port_of(worker)) as peer:
        unsent = {}
        for number in range(min(UNFINISHED, HARD_LIMIT // 2)):
            command = block_worker_pb2.WriteRequestCommand(
                type=block_worker_pb2.ALLUXIO_BLOCK, id=(1 + is_finished << 40) + (number << 24), space_to_reserve=MB
            )
            stream_id = peer.begin(WRITE_BLOCK.path, channel_id=login.channel_id)
            peer.send(stream_id, framed(block_worker_pb2.WriteRequest(command=command).SerializeToString()))
            unsent[stream_id] = chunk if is_finished else chunk[:-1]
        while True:
            await send_until_stopped(peer, unsent)
            if not is_finished or not any(unsent[each] for each in unsent.keys() - peer.ended):
                break
        assert not is_finished or not peer.ended & unsent.keys()
        grown_bytes = peak_memory_bytes(worker.pid) - before_bytes
        print(f"The worker has grown from {before_bytes // MB} MB by {grown_bytes // MB} MB.")
        assert grown_bytes < POOL_BYTES + 48 * MB
    await login.close()
    with served.file_system(user_short_circuit_enabled="false") as fs:
        fs.write_bytes(f"/after-{is_finished}", bytes(8 * MB), write_type="MUST_CACHE")


def test_more_paused_readers_than_chunks_in_the_pool_keep_their_streams(
    served: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A merge reads many files in turns. Ending its streams to make room would cost it seconds for each turn."""
    count = POOL_BYTES // MB + 4
    content = random.Random(1).randbytes(MB) * 16
    monkeypatch.setattr(UNREAD, "bytes_max", count * len(content))  # as in many clients: one keeps only 21 streams
    with served.file_system(user_short_circuit_enabled="false") as fs, ExitStack() as stack:
        fs.write_bytes("/merged", content, write_type="MUST_CACHE")
        calls_before = metric(served.worker, READ_CALLS)
        files = [stack.enter_context(fs.open("/merged")) for _ in range(count)]
        for start, end in ((0, 2 * MB), (2 * MB, 4 * MB)):
            assert all(file.read(end - start) == content[start:end] for file in files)
        assert all(file.read() == content[4 * MB :] for file in files)
    # The first read of a large file has a request of its own, since it may be for the header alone.
    wait_until(lambda: metric(served.worker, READ_CALLS) >= calls_before + 2 * count)
    assert metric(served.worker, READ_CALLS) == calls_before + 2 * count
