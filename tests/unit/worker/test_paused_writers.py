"""How long a worker keeps a client that answers no ping, and what a pause does to that client's own deadlines."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from pyalluxio.client.write.block_writer import RemoteWriter, Space, WriteLimits, block_command
from pyalluxio.errors import AlluxioError
from pyalluxio.ids import block_id
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.http2.connection import Connection
from pyalluxio.worker.disk import paused_writers
from pyalluxio.worker.disk.local_blocks import new_session
from tests.support.waiting import until, wait_until
from tests.support.worker.harness import WorkerUnderTest, running_worker

MB = 1 << 20
A, B = block_id(1, 0), block_id(2, 0)
DATA = memoryview(bytes(range(256)) * 4096)


@pytest.fixture(params=[False, True], ids=["main process", "serving process"])
async def worker(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[WorkerUnderTest]:
    options = ServerOptions(keepalive_time_ms=50, keepalive_timeout_ms=300)
    async with running_worker(tmp_path, 4 * MB, is_lent=request.param, has_links=True, options=options) as running:
        yield running


async def begin(worker: WorkerUnderTest) -> RemoteWriter:
    command = block_command(A, tier=0, medium="", pin=False, space=Space(3 * MB, 3 * MB))
    writer = await RemoteWriter.open(worker.channel, command, WriteLimits())
    await writer.write(DATA)
    return writer


def lose_pings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Connection, "ping", lambda _: None)
    monkeypatch.setattr(paused_writers, "CHECK_S", 0.05)


@pytest.mark.parametrize("why", ["time", "space", "drain"])
async def test_a_dead_writer_frees_its_space(
    worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch, why: str
) -> None:
    writer, paused = await begin(worker), worker.blocks.waiting_writers.paused
    lose_pings(monkeypatch)
    await until(lambda: paused._kept)
    assert worker.blocks.store.temporary(A) is not None
    if why == "time":
        monkeypatch.setattr(paused_writers, "now_s", lambda: time.monotonic() + paused_writers.KEPT_S)
    elif why == "space":
        worker.blocks.stored_files = lambda _: asyncio.sleep(0, ())  # the new file needs the cache
        await worker.blocks.create(new_session(), B, 3 * MB, tier=0, medium="", pin=True)
    else:
        paused.is_in_service = lambda: False
    await until(lambda: worker.blocks.store.temporary(A) is None)
    with pytest.raises(AlluxioError):
        await writer.close()
    assert not worker.committed


async def test_only_a_client_that_writes_is_kept(worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch) -> None:
    """A dead reader would keep its blocks locked, and a writer that is back would be dropped for space."""
    writer, paused = await begin(worker), worker.blocks.waiting_writers.paused
    lose_pings(monkeypatch)
    await until(lambda: paused._kept)
    silence = set(paused._kept)
    with pytest.raises(AlluxioError):
        await worker.read_block(B, 0, 1)
    await until(lambda: not silence & paused._kept)
    await writer.close()
    assert await worker.read_block(A, 0, MB) == DATA
    await until(lambda: not worker.channel.is_authenticated)


async def test_a_pause_within_a_step_does_not_use_up_its_deadline(worker: WorkerUnderTest) -> None:
    """A busy writer is nearly always within one."""
    writer = await begin(worker)
    overdue_s = time.monotonic() + 2.1
    asyncio.get_running_loop().call_soon(wait_until, lambda: time.monotonic() > overdue_s)  # this blocks the loop
    await writer.confirm(2.0)
    await writer.close()
    assert await worker.read_block(A, 0, MB) == DATA
