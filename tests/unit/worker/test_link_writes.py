"""WriteBlock on a link: whole blocks or none, the worker's own errors, bounds, and what a megabyte costs."""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.client.write.block_writer import RemoteWriter, Space, WriteLimits, block_command
from pyalluxio.errors import DeadlineExceeded, ResourceExhausted, Unauthenticated, Unavailable
from pyalluxio.ids import block_id
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.blocks import checksums
from pyalluxio.wire.links import read_links
from pyalluxio.wire.server import link_call, read_port
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.worker.disk.new_blocks import NewBlocks
from tests.support.certificates import Authority
from tests.support.configuration import conf_of
from tests.support.waiting import until
from tests.support.worker.harness import WorkerUnderTest, running_worker

MB = 1 << 20
A, B = block_id(1, 0), block_id(2, 0)
DATA = memoryview(random.Random(1).randbytes(3 * MB + 7))
ENDLESS = memoryview(bytes(64 * MB))  # more than the worker and both sockets hold


@pytest.fixture(params=["main process", "serving process", "TLS", "Unix socket"])
async def worker(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[WorkerUnderTest]:
    tls, is_lent = None, request.param == "serving process"
    if request.param in ("TLS", "Unix socket"):
        properties = Authority(tmp_path).issue("node", "127.0.0.1").properties(mutual=True)
        tls = Tls.of_server(conf_of(properties, role="worker"), "127.0.0.1")
    options = ServerOptions(tls=tls, is_fair=True, inbound_message_bytes_max=2 * MB)
    async with running_worker(tmp_path, 12 * MB, is_lent=is_lent, has_links=True, options=options) as running:
        running.channel.options = running.channel.options._replace(local_sockets=request.param != "TLS")
        yield running
        assert all(link.is_encrypted == (request.param == "TLS") for link in running.server.reads.links)
        await until(lambda: not running.server.reads.calls and not running.server.budget.large_bytes)


@pytest.fixture
def waits_for_space(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(NewBlocks, "grow", lambda *_, **__: asyncio.Event().wait())


async def begin(worker: WorkerUnderTest, block: int = A, **limits: Any) -> RemoteWriter:
    command = block_command(block, tier=0, medium="", pin=False, space=Space(4 * MB))
    return await RemoteWriter.open(worker.channel, command, WriteLimits(**limits))


async def finish(worker: WorkerUnderTest, writer: RemoteWriter, block: int = A) -> None:
    await writer.write(DATA[writer.position :])
    await writer.close()
    assert await worker.read_block(block, 0, len(DATA)) == DATA


async def until_discarded(worker: WorkerUnderTest) -> None:
    await until(lambda: worker.blocks.store.temporary(A) is None)
    assert not worker.committed


async def test_blocks_share_a_link_and_each_side_sums_once(
    worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch
) -> None:
    extend, summed = checksums.extend, []
    monkeypatch.setattr(checksums, "extend", lambda crc, data: summed.append(len(data)) or extend(crc, data))
    for block in (A, B):
        summed.clear()
        writer = await begin(worker, block)
        await writer.write(DATA)
        await writer.flush()
        assert len(worker.server.reads.calls) == len(worker.server.reads.links) == 1
        assert 2 <= sum(summed) / len(DATA) < 2.01
        await finish(worker, writer, block)


@pytest.mark.parametrize("has_sent_all", [False, True])
async def test_a_cancelled_block_is_not_committed(worker: WorkerUnderTest, has_sent_all: bool) -> None:
    """A worker that was paused finds the end of the stream in its socket, although the writer has given up since."""
    writer = await begin(worker)
    await writer.write(DATA)
    await writer.flush()
    if has_sent_all:
        await writer._stream.done_writing()
    writer.cancel()
    await until_discarded(worker)
    await finish(worker, await begin(worker))


async def test_damaged_bytes_are_refused(worker: WorkerUnderTest) -> None:
    writer = await begin(worker)
    await writer.write(DATA)
    writer._crc ^= 1
    with pytest.raises(Unavailable, match="damaged on their way"):
        await writer.close()
    await until_discarded(worker)


@pytest.mark.parametrize("drain_s", [0, 5])
@pytest.mark.parametrize("chunk_bytes", [MB, 16 * MB], ids=["no space", "too large"])
async def test_a_refusal_reaches_a_client_that_is_still_sending(
    worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch, chunk_bytes: int, drain_s: float
) -> None:
    """As a broken connection, a full worker would pass for a dead one."""
    monkeypatch.setattr(link_call, "DRAIN_TIMEOUT_S", drain_s)
    with pytest.raises(ResourceExhausted):
        await (await begin(worker, chunk_bytes=chunk_bytes)).write(ENDLESS)
    await until_discarded(worker)


@pytest.mark.usefixtures("waits_for_space")
async def test_a_waiting_call_ends_with_its_writer(worker: WorkerUnderTest) -> None:
    """The end of the connection is behind megabytes that the worker does not read."""
    writer = await begin(worker)
    writer._limits = WriteLimits(data_timeout_s=0.2)
    with pytest.raises(DeadlineExceeded):
        await writer.write(ENDLESS)
    assert worker.server.budget.large_bytes < 2 * MB
    await until_discarded(worker)


@pytest.mark.usefixtures("waits_for_space")
async def test_a_writer_leaves_a_worker_whose_login_has_failed(
    worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only gRPC's keepalive notices a dead host, for which a close would otherwise wait half an hour."""
    monkeypatch.setattr(read_links, "LAST_CALLS_S", 0.1)
    writer = await begin(worker)
    worker.channel._call_links.end()
    with pytest.raises(Unavailable):
        await writer.write(ENDLESS)


async def test_a_writer_may_pause(worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch) -> None:
    writer, now_s = await begin(worker), read_port.now_s
    monkeypatch.setattr(read_port, "now_s", lambda: now_s() + 86_400)
    worker.server.reads._sweep()
    await finish(worker, writer)


@pytest.mark.parametrize("side", [read_port, read_links], ids=["worker", "client"])
async def test_writers_leave_links_to_readers(
    worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch, side: object
) -> None:
    """Each block of a file keeps its stream until the file is closed."""
    monkeypatch.setattr(side, "LINKS_MAX", 2)
    monkeypatch.setattr(read_links, "_ALL", set())
    first, second = await begin(worker), await begin(worker, B)
    assert len(worker.server.reads.calls) == 1
    await finish(worker, second, B)
    await finish(worker, first)


async def test_a_link_that_was_closed_while_idle_fails_no_block(worker: WorkerUnderTest) -> None:
    await finish(worker, await begin(worker))
    next(iter(worker.server.reads.links)).drop("its place is needed")
    writer = await begin(worker, B)
    assert worker.server.reads.calls
    await finish(worker, writer, B)


async def test_requests_of_any_size_arrive_whole(worker: WorkerUnderTest) -> None:
    """With TLS, one read may end within a record, or bring several requests."""
    writer, sizes = await begin(worker), random.Random(2)
    while writer.position < 2 * MB:
        size = max(1, sizes.choice((0, 0, 1, 2, 3, 17)) * (16 << 10) + sizes.randrange(-40, 40))
        await writer.write(DATA[writer.position :][:size])
    await finish(worker, writer)


async def test_no_block_is_committed_after_the_end_of_its_login(worker: WorkerUnderTest) -> None:
    writer = await begin(worker)
    await writer.write(DATA)
    worker.server.registry.forget(worker.channel.channel_id)
    with pytest.raises(Unauthenticated):
        await writer.close()
    await until_discarded(worker)
