"""A worker with several processes on its port: it must look like one worker, whichever process a client reaches."""

from __future__ import annotations

import asyncio
import itertools
import os
import random
import signal
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.client.write.block_writer import RemoteWriter, WriteLimits
from pyalluxio.errors import AlluxioError, PermissionDenied, Unauthenticated
from pyalluxio.processes.local import proc, ready
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.blocks.frames import data_of_read_response, write_request
from pyalluxio.wire.client.channel import Channel, ChannelOptions, Stream
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.gen import process_pb2
from pyalluxio.wire.links.read_links import OPEN_WAIT_S
from pyalluxio.wire.methods import method
from pyalluxio.worker.rpc.service import SERVICE
from pyalluxio.worker.serving.hit_sharing import LINKS_AHEAD
from tests.support.certificates import Authority
from tests.support.e2e import cluster
from tests.support.e2e.cluster import HOST, PROCESSES, Cluster, ServerProcess
from tests.support.e2e.large_buffers import LargeBuffers, needs_compiler
from tests.support.e2e.worker_processes import (
    DIRECT_CALLS,
    FIRST_SERVING,
    LOG_LEVEL,
    MAIN,
    io_bytes,
    memory_bytes,
    metric,
    port_of,
    serving_pids,
    steer,
    until_serving,
)
from tests.support.ports import free_port
from tests.support.scale import sample
from tests.support.waiting import until, until_answered, wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.unforked]  # it measures memory

MB = 1 << 20
CONTENT = random.Random(1).randbytes(MB) * 48
REMOTE = {"user_short_circuit_enabled": "false", "user_file_writetype_default": "MUST_CACHE"}
MASTER = {"alluxio.master.worker.connect.wait.time": "0s"}

_connections = itertools.count()
_new_blocks = itertools.count(1 << 40, 1 << 24)


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A master; each test has a worker of its own."""
    with cluster.running(tmp_path_factory.mktemp("serving"), workers=0, master=MASTER) as running:
        yield running


@pytest.fixture
def worker(served: Cluster) -> Iterator[ServerProcess]:
    """The only worker, with one serving process that gets all connections."""
    yield from _worker(served, 2)


def _worker(served: Cluster, processes: int) -> Iterator[ServerProcess]:
    worker = served.add_worker({PROCESSES: str(processes)})
    until_serving(worker, processes - 1)
    steer(worker, FIRST_SERVING)
    yield worker
    if worker.is_running:
        assert worker.stop() == 0


def channel_to(worker: ServerProcess, **options: Any) -> Channel:
    """Return a channel with a connection of its own."""
    extra = (("connection", next(_connections)), *options.pop("extra", ()))
    return Channel(f"{HOST}:{port_of(worker)}", ChannelOptions(extra=extra, **options))


@asynccontextmanager
async def connected(worker: ServerProcess, **options: Any) -> AsyncIterator[Channel]:
    channel = channel_to(worker, **options)
    try:
        await channel.connect()
        yield channel
    finally:
        await channel.close()


def cached_block(served: Cluster, path: str) -> int:
    with served.file_system(**REMOTE) as fs:
        fs.write_bytes(path, CONTENT)
        return fs.get_status(path).block_ids[0]


async def begin_reading(channel: Channel, block_id: int, **request: Any) -> Stream:
    """Return a stream that has delivered its first chunk."""
    stream = await channel.stream(method(SERVICE, "ReadBlock"), 120, raw=True)
    await stream.write(pb.ReadRequest(block_id=block_id, length=len(CONTENT), chunk_size=MB, **request))
    first = data_of_read_response(await stream.read())
    assert first and CONTENT.startswith(first)
    return stream


async def read_rest(stream: Stream) -> None:
    length = MB
    while (response := await stream.read()) is not None:
        assert data_of_read_response(response) == CONTENT[:MB]
        length += MB
    assert length == len(CONTENT)


async def begin_writing(channel: Channel, block_id: int, chunks: int = 1) -> Stream:
    """Return a stream whose chunks are in the block's temporary file."""
    stream = await channel.stream(method(SERVICE, "WriteBlock"), 120)
    await stream.write(pb.WriteRequest(command=pb.WriteRequestCommand(id=block_id)))
    for _ in range(chunks):
        await stream.write(write_request(CONTENT[:MB]))
    await stream.write(pb.WriteRequest(command=pb.WriteRequestCommand(id=block_id, flush=True)))
    assert (await stream.read()).offset == chunks * MB
    return stream


def unfinished(worker: ServerProcess) -> list[Path]:
    return list((worker.home / "tier/alluxioworker/.tmp_blocks").glob("*/*"))


def test_a_client_is_served_and_counted_as_by_one_process(served: Cluster, worker: ServerProcess) -> None:
    """The main process must not touch the bytes of cached blocks, yet its metrics must count them."""
    (serving,) = serving_pids(worker)
    with served.file_system(**REMOTE) as fs:
        fs.write_bytes("/cached", CONTENT)
        assert fs.read_bytes("/cached") == CONTENT
        assert min(io_bytes(serving)) >= len(CONTENT) > max(io_bytes(worker.pid))
        assert metric(worker, "Worker_BytesWrittenRemote") == metric(worker, "Worker_BytesReadRemote") == len(CONTENT)
        wait_until(lambda: metric(worker, 'alluxio_rpc_seconds_count{method="WriteBlock"}') == 1)
        assert metric(worker, "alluxio_worker_serving_processes") == 2
        memory = memory_bytes(worker.pid, [serving])
        assert metric(worker, "process_resident_memory_bytes") == pytest.approx(memory, abs=10 * MB)

        fs.write_bytes("/small", b"small")
        fs.write_bytes("/stored", CONTENT[: 5 * MB], write_type="THROUGH")
        assert (fs.read_bytes("/small"), fs.read_bytes("/stored")) == (b"small", CONTENT[: 5 * MB])
        assert fs.get_status("/stored").in_alluxio_percentage == 100
        wait_until(
            lambda: fs.write_bytes(f"/{next(_connections)}", b"x") or metric(worker, DIRECT_CALLS), 30, "a direct call"
        )
    with served.file_system(user_file_writetype_default="MUST_CACHE") as local:
        local.write_bytes("/local", CONTENT[:MB])
        assert local.read_bytes("/local") == CONTENT[:MB]
    assert metric(worker, "Worker_BytesWrittenDirect") == MB
    found = proc.with_variable(ready.READY_FILE_VARIABLE, str(worker.home / "ready"))
    assert [each.pid for each in found] == [worker.pid], "`process status`, `stop` and `killAll` see one worker"


@pytest.mark.full
async def test_administration_reaches_the_whole_worker(worker: ServerProcess) -> None:
    """A superuser is one in every process, other users in none; and there is one log, with one level."""
    request = process_pb2.LogLevelRequest(logger="pyalluxio.wire.status", level="DEBUG")
    async with connected(worker, user="mallory") as stranger, connected(worker) as root:
        with pytest.raises(PermissionDenied, match="user=mallory is not a superuser"):
            await stranger.unary(LOG_LEVEL, request, 30)
        await root.unary(LOG_LEVEL, request, 30)
        assert "root set the level of pyalluxio.wire.status to DEBUG" in worker.log_text()

        # Only the serving process gets this connection, so only that one logs the refusal.
        async with connected(worker, authentication="NOSASL", more_headers=lambda: (("channel-id", "x"),)) as unknown:
            async with asyncio.timeout(30):
                while "Channel x is not authenticated here" not in worker.log_text():
                    with pytest.raises(Unauthenticated):
                        await unknown.unary(LOG_LEVEL, request, 30)


async def test_a_login_holds_in_every_process_until_it_ends(served: Cluster) -> None:
    """A proxy such as Envoy spreads the calls of one client over connections of its own."""
    worker = served.add_worker({PROCESSES: "3"})
    request = process_pb2.LogLevelRequest(logger="pyalluxio.wire.status", level="INFO")

    async def is_refused(channel: Channel) -> bool:
        try:
            await channel.unary(LOG_LEVEL, request, 30)
        except Unauthenticated:
            return True
        except PermissionDenied as error:
            assert "user=mallory" in str(error)
            return False
        raise AssertionError("the call ran as a superuser")

    try:
        until_serving(worker, 2)
        for home in range(3):
            steer(worker, home)
            async with AsyncExitStack() as stack:
                login = await stack.enter_async_context(connected(worker, user="mallory"))
                headers = partial(tuple, [("channel-id", login.channel_id)])
                proxies = []
                for position in range(3):
                    steer(worker, position)
                    opened = connected(worker, authentication="NOSASL", more_headers=headers)
                    proxies.append(await stack.enter_async_context(opened))
                    assert await asyncio.gather(*(is_refused(proxies[-1]) for _ in range(3))) == [False] * 3
                await login.close()
                for proxy in proxies:
                    await until_answered(partial(is_refused, proxy), what="the end of the login")
    finally:
        assert worker.stop() == 0


async def test_a_killed_serving_process_leaves_nothing_locked(served: Cluster, worker: ServerProcess) -> None:
    """Its blocks could never be deleted, and the space of its unfinished ones would be lost until a restart."""
    block_id = cached_block(served, "/locked")
    (serving,) = serving_pids(worker)
    async with connected(worker) as channel:
        reading, writing = await begin_reading(channel, block_id), await begin_writing(channel, next(_new_blocks))
        local = await channel.stream(method(SERVICE, "OpenLocalBlock"), 120)
        await local.write(pb.OpenLocalBlockRequest(block_id=block_id))
        path = Path((await local.read()).path)
        assert (metric(worker, "Worker_ActiveClients"), len(unfinished(worker))) == (3, 1)
        steer(worker, MAIN)
        async with connected(worker) as other:
            remove = method(SERVICE, "RemoveBlock")
            removing = asyncio.create_task(other.unary(remove, pb.RemoveBlockRequest(block_id=block_id), 30))
            assert not (await asyncio.wait([removing], timeout=0.3))[0] and path.exists(), "it is being read"
            os.kill(serving, signal.SIGKILL)
            await removing
        for stream in (writing, local):
            with pytest.raises(AlluxioError):
                await stream.read()
        reading.cancel()
    await until(lambda: not unfinished(worker) and not path.exists())
    assert metric(worker, "Worker_ActiveClients") == metric(worker, "Worker_CapacityUsed") == 0
    assert until_serving(worker, 1) != [serving]
    assert metric(worker, "alluxio_worker_serving_processes_ended_total") == 1
    assert f"Serving process {serving} ended by signal 9" in worker.log_text()


def test_read_links_are_spread_and_need_no_main_process(served: Cluster, worker: ServerProcess) -> None:
    """All links arrive at the main process, whose one core would limit the worker."""
    cached_block(served, "/spread")
    pids = [*serving_pids(worker), worker.pid]
    with served.file_system(**REMOTE) as one, served.file_system(**REMOTE) as other:
        for fs, pid in zip((one, other), pids, strict=True):
            before = io_bytes(pid)[1]
            with fs.open("/spread") as file:
                assert all(file.pread(at, MB) == CONTENT[:MB] for at in (9 * MB, 3 * MB, 30 * MB))
            assert io_bytes(pid)[1] - before >= 2 * MB
        with one.open("/spread") as file:
            counted = metric(worker, "Worker_BytesReadCache")
            os.kill(worker.pid, signal.SIGSTOP)
            try:
                assert file.pread(20 * MB + 5, 100_000) == CONTENT[5:100_005]
            finally:
                os.kill(worker.pid, signal.SIGCONT)
            assert metric(worker, "Worker_BytesReadCache") == counted + 100_000


async def written_by(pids: list[int], *channels: Channel) -> list[int]:
    """Begin a block of a megabyte on each channel, then commit all; return how many each process has written."""
    before = [io_bytes(pid)[1] for pid in pids]
    commands = [(channel, pb.WriteRequestCommand(id=next(_new_blocks))) for channel in channels]
    for writer in await asyncio.gather(*(RemoteWriter.open(*each, WriteLimits()) for each in commands)):
        await writer.write(memoryview(CONTENT)[:MB])
        await writer.close()
    return [(io_bytes(pid)[1] - earlier) // MB for pid, earlier in zip(pids, before, strict=True)]


@pytest.fixture
def slow_handshakes(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine, a writer would give up on its link and use gRPC."""
    monkeypatch.setattr("pyalluxio.wire.links.read_links.OPEN_TIMEOUT_S", 30)


@pytest.mark.usefixtures("slow_handshakes")
@pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "TLS"])
async def test_writes_are_spread_over_the_serving_processes(tmp_path: Path, is_encrypted: bool) -> None:
    """The main process would limit them to one core. It has all gRPC connections here, so a fallback shows."""
    node = Authority(tmp_path).issue("node", HOST).properties(mutual=True) if is_encrypted else {}
    with cluster.running(tmp_path / "cluster", master=node | MASTER, worker={**node, PROCESSES: "3"}) as running:
        worker = running.worker
        pids = [worker.pid, *until_serving(worker, 2)]
        await until(lambda: metric(worker, "alluxio_worker_serving_processes") == 3)
        steer(worker, MAIN)
        async with connected(worker, tls=Tls.named(node.get)) as channel:
            for _ in range(2):  # on new links, and on the same ones
                assert await written_by(pids, *[channel] * 6) == [0, 3, 3]


@pytest.mark.usefixtures("slow_handshakes")
async def test_a_burst_of_writers_waits_for_the_serving_process(worker: ServerProcess) -> None:
    """It asks for only a few links ahead, and its handshakes may take longer than a reader would wait."""
    (serving,), count = serving_pids(worker), LINKS_AHEAD + 4
    await until(lambda: metric(worker, "alluxio_worker_serving_processes") == 2)
    steer(worker, MAIN)
    async with AsyncExitStack() as stack:
        channels = [await stack.enter_async_context(connected(worker)) for _ in range(count)]
        os.kill(serving, signal.SIGSTOP)
        asyncio.get_running_loop().call_later(1.5 * OPEN_WAIT_S, os.kill, serving, signal.SIGCONT)
        assert await written_by([worker.pid, serving], *channels) == [0, count]


@pytest.mark.usefixtures("slow_handshakes")
async def test_the_main_process_takes_writes_only_while_it_is_alone(worker: ServerProcess) -> None:
    """A busy client would keep a link from that time for ever."""
    (killed,) = serving_pids(worker)

    def successors() -> list[int]:
        return [one.pid for one in proc.with_variable(ready.SERVES_FOR_VARIABLE, str(worker.pid)) if one.pid != killed]

    steer(worker, MAIN)
    async with connected(worker) as channel:
        os.kill(killed, signal.SIGKILL)
        await until(successors)
        (starting,) = successors()
        os.kill(starting, signal.SIGSTOP)
        try:
            assert await written_by([worker.pid, starting], channel, channel) == [2, 0]
            assert len(channel._call_links.idle) == 2
        finally:
            os.kill(starting, signal.SIGCONT)
        until_serving(worker, 1)
        await until(lambda: metric(worker, "alluxio_worker_serving_processes") == 2)
        assert await written_by([worker.pid, starting], channel, channel) == [0, 2]


def test_a_reader_outlives_its_serving_process(served: Cluster, worker: ServerProcess) -> None:
    """Its new connection reaches a process that does not know its channel."""
    cached_block(served, "/outlived")
    with served.file_system(**REMOTE) as fs, fs.open("/outlived") as file:
        first = file.read(MB)
        os.kill(serving_pids(worker)[0], signal.SIGKILL)
        assert first + file.read() == CONTENT


def test_a_killed_worker_leaves_its_port_to_the_next(served: Cluster, worker: ServerProcess) -> None:
    """A serving process that stayed would keep a service manager from restarting the worker."""
    cached_block(served, "/restarted")
    (serving,) = proc.with_variable(ready.SERVES_FOR_VARIABLE, str(worker.pid))
    serving.signal(signal.SIGSTOP)  # it cannot notice anything
    worker.kill()
    worker.start()
    assert not serving.is_alive()
    with served.file_system(**REMOTE) as fs:
        assert fs.read_bytes("/restarted") == CONTENT


@pytest.mark.full
def test_a_second_worker_on_the_port_is_refused(worker: ServerProcess, tmp_path: Path) -> None:
    """The kernel would let it join, and give it a share of the clients who want the blocks of the first."""
    own = {"alluxio.home": str(tmp_path), "alluxio.worker.tieredstore.level0.dirs.path": str(tmp_path / "tier")}
    properties = {**worker.properties, **own, "alluxio.worker.web.port": str(free_port())}
    second = ServerProcess("worker", tmp_path, properties)
    try:
        with pytest.raises(AssertionError, match=f"Is another process using port {port_of(worker)}"):
            second.start()
    finally:
        second.kill()


async def test_sigterm_lets_an_open_write_finish(worker: ServerProcess) -> None:
    """The main process must stay until the serving ones have committed, or each restart would fail writers."""
    block_id = next(_new_blocks)
    (serving,) = serving_pids(worker)
    async with connected(worker) as channel:
        stream = await begin_writing(channel, block_id)
        os.kill(worker.pid, signal.SIGTERM)
        await until(lambda: proc.is_free(HOST, port_of(worker)), 30, "the end of listening")
        await stream.write(write_request(CONTENT[:MB]))
        await stream.done_writing()
        assert await stream.read() is None
    assert worker.stop() == 0
    assert (worker.home / f"tier/alluxioworker/{block_id}").read_bytes() == CONTENT[: 2 * MB]
    assert proc.start_ticks(serving) is None


@pytest.mark.full
@pytest.mark.parametrize("login", [MAIN, FIRST_SERVING], ids=["main process", "serving process"])
async def test_sigterm_lets_a_write_finish_whose_login_is_elsewhere(worker: ServerProcess, login: int) -> None:
    """The process with the login has no open stream, and so ends that login at once."""
    block_id = next(_new_blocks)
    steer(worker, login)
    async with connected(worker) as channel:
        if login == FIRST_SERVING:
            (await channel.read_link()).close()  # the next link goes to the main process
        writer = await RemoteWriter.open(channel, pb.WriteRequestCommand(id=block_id), WriteLimits())
        os.kill(worker.pid, signal.SIGTERM)
        await until(lambda: proc.is_free(HOST, port_of(worker)), 30, "the end of listening")
        await writer.write(memoryview(CONTENT)[: 8 * MB])
        await writer.close()
    assert worker.stop() == 0
    assert (worker.home / f"tier/alluxioworker/{block_id}").read_bytes() == CONTENT[: 8 * MB]


@pytest.fixture
def largest_worker(served: Cluster) -> Iterator[ServerProcess]:
    """With as many processes as a worker has by default with 16 GB of memory."""
    yield from _worker(served, 4)


@pytest.mark.full
@pytest.mark.parametrize("is_cached", sample([True, False], False), ids=["cached", "from the under storage"])
async def test_slow_readers_need_little_memory(served: Cluster, largest_worker: ServerProcess, is_cached: bool) -> None:
    """A worker that reads ahead of its clients runs out of memory under a job with many busy tasks."""
    worker, path = largest_worker, f"/slow-{is_cached}"
    with served.file_system(**REMOTE) as fs:
        fs.write_bytes(path, CONTENT, write_type="MUST_CACHE" if is_cached else "THROUGH")
        block_id = fs.get_status(path).block_ids[0]
    stored = {"ufs_path": f"{served.ufs}{path}", "block_size": len(CONTENT), "mountId": 1, "no_cache": True}
    request = {} if is_cached else {"open_ufs_block_options": stored}
    serving = serving_pids(worker)
    if is_cached:
        idle_bytes = memory_bytes(worker.pid, serving) + 5_000_000
        for position in range(4):
            steer(worker, position)
            async with connected(worker) as channel:
                for stream in await asyncio.gather(*(begin_writing(channel, next(_new_blocks), 32) for _ in range(4))):
                    stream.cancel()
        await until(lambda: memory_bytes(worker.pid, serving) < idle_bytes, 60, "the end of what writers needed")
    async with AsyncExitStack() as channels:
        streams = []
        for number in range(64):
            steer(worker, number % 4)
            channel = await channels.enter_async_context(connected(worker, extra=[("grpc.http2.bdp_probe", 0)]))
            streams.append(await begin_reading(channel, block_id, **request))
        most_bytes = 0
        for _ in range(3):
            for stream in streams:
                await stream.read()
            most_bytes = max(most_bytes, memory_bytes(worker.pid, serving))
        assert metric(worker, "Worker_ActiveRpcReadCount") == 64
        print(f"{most_bytes / 1e6:.0f} MB")
        assert most_bytes < 300_000_000
        for stream in streams:
            stream.cancel()
    await until(lambda: metric(worker, "Worker_ActiveRpcReadCount") == 0)
    assert "Traceback" not in worker.log_text(), "a reader that gives up is not an error"


@pytest.fixture
def buffers(tmp_path: Path) -> LargeBuffers:
    return LargeBuffers(tmp_path, least_bytes=MB // 2)


@pytest.fixture
def counted_worker(served: Cluster, buffers: LargeBuffers, monkeypatch: pytest.MonkeyPatch) -> Iterator[ServerProcess]:
    """A worker whose buffers of half a chunk or more are counted."""
    monkeypatch.setenv("LD_PRELOAD", str(buffers.library))
    yield from _worker(served, 2)


@pytest.mark.full
@needs_compiler
@pytest.mark.parametrize("position", [MAIN, FIRST_SERVING], ids=["main process", "serving process"])
async def test_bytes_copied_for_one_block(counted_worker: ServerProcess, buffers: LargeBuffers, position: int) -> None:
    """Each copy of a chunk costs a tenth of a worker's speed, and no test of behaviour would notice another one.

    Counted in all processes: bytes that pass the socket or the file, and bytes put into new buffers of a chunk's size.
    Copies into small buffers are not seen.
    """
    worker = counted_worker
    pids = [worker.pid, *serving_pids(worker)]
    steer(worker, position)

    def copied() -> tuple[int, int]:
        return sum(sum(io_bytes(pid)) for pid in pids), buffers.allocated_bytes()

    def copies_since(before: tuple[int, int]) -> tuple[float, ...]:
        return tuple((now - then) / len(CONTENT) for now, then in zip(copied(), before, strict=True))

    async with connected(worker) as channel:
        for _ in range(2):  # the first time, buffers for later use are made
            block_id, before = next(_new_blocks), copied()
            writing = await begin_writing(channel, block_id, len(CONTENT) // MB)
            await writing.done_writing()
            await writing.read()
            written, before = copies_since(before), copied()
            await read_rest(await begin_reading(channel, block_id))
            read = copies_since(before)
        # A chunk needs a new buffer if the end of the one before still waits for room in the socket. How often that
        # happens depends on the scheduler, whereas a copy in the code would show in every read.
        for _ in range(4):
            before = copied()
            await read_rest(await begin_reading(channel, block_id))
            read = min(read, copies_since(before), key=lambda counts: counts[1])
    print(f"written {written}, read {read}")
    assert (written[0], read[0]) == pytest.approx((2, 2), abs=0.1), "once the socket, and once the file"
    assert (written[1], read[1]) == pytest.approx((1, 0), abs=0.1), "only a chunk that arrives in frames is copied"


@pytest.mark.full
async def test_serving_processes_speak_tls(tmp_path: Path) -> None:
    """A process without the certificates would refuse its share of the clients, or admit those without one."""
    authority = Authority(tmp_path)
    node, person = authority.issue("node", HOST).properties(mutual=True), authority.issue("alice")
    with cluster.running(tmp_path / "cluster", master=node | MASTER, worker={**node, PROCESSES: "2"}) as running:
        (serving,) = until_serving(running.worker, 1)
        steer(running.worker, FIRST_SERVING)
        running.client |= person.properties()
        with running.file_system(**REMOTE) as fs:
            fs.write_bytes("/secret", CONTENT)
            fs.write_bytes("/small", b"small")
            assert (fs.read_bytes("/secret"), fs.read_bytes("/small")) == (CONTENT, b"small")
        assert min(io_bytes(serving)) >= len(CONTENT)
        for tls in (None, Tls(str(authority.file))):
            with pytest.raises(AlluxioError):
                async with connected(running.worker, tls=tls):
                    pass
