"""How long a worker keeps a client that answers no ping, and what a pause does to that client's own deadlines."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from pyalluxio.client.write.block_writer import RemoteWriter, Space, WriteLimits, block_command, ufs_file_command
from pyalluxio.errors import AlluxioError, OutOfSpace
from pyalluxio.ids import BlockId, block_id, file_id_of_block
from pyalluxio.obs.request_id import count_for
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.http2.connection import Connection
from pyalluxio.worker.disk import paused_writers, waiting_writers
from pyalluxio.worker.disk.new_blocks import new_session
from pyalluxio.worker.store.shares import Rules
from tests.support.waiting import until, wait_until
from tests.support.worker.harness import MOUNT_ID, WorkerUnderTest, running_worker

MB = 1 << 20
A, B, C = (block_id(number, 0) for number in (1, 2, 3))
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
    monkeypatch.setattr(waiting_writers, "IDLE_S", 0.0)


async def reserve(worker: WorkerUnderTest, block: BlockId, length: int, user: str = "tester") -> None:
    count_for(user)
    worker.cluster.stored_files = lambda _: asyncio.sleep(0, ())  # the new file needs the cache
    await worker.new_blocks.create(new_session(), block, length, pin=True)


@pytest.mark.parametrize("why", ["time", "space", "space with shares", "space after a wait", "drain"])
async def test_a_dead_writer_frees_its_space(
    worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch, why: str
) -> None:
    writer, paused = await begin(worker), worker.new_blocks.paused
    lose_pings(monkeypatch)
    await until(lambda: paused._kept)
    assert worker.blocks.store.temporary(A) is not None
    if why == "time":
        monkeypatch.setattr(paused_writers, "now_s", lambda: time.monotonic() + paused_writers.KEPT_S)
    elif why.startswith("space"):
        if why == "space with shares":
            worker.blocks.store.set_rules(Rules(4 * MB, 1.0, 1.0))
        elif why == "space after a wait":
            worker.blocks.waiting_writers.is_persisting = True
            monkeypatch.setattr(waiting_writers, "SPARES_SILENT_S", 0.1)
        await reserve(worker, B, 3 * MB)
    else:
        worker.cluster.is_in_service = lambda: False
    await until(lambda: worker.blocks.store.temporary(A) is None)
    with pytest.raises(AlluxioError):
        await writer.close()
    assert not worker.committed


@pytest.mark.parametrize("why", ["room comes", "another user's limit", "it has no block"])
async def test_a_paused_writer_is_not_dropped_in_vain(
    worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch, why: str
) -> None:
    """Any writer that waited for a moment cost all paused ones their files."""
    waiting = worker.blocks.waiting_writers
    if why == "it has no block":
        command = ufs_file_command(ufs_path=str(worker.ufs / "file"), mount_id=MOUNT_ID, owner="", group="", mode=0o644)
        writer = await RemoteWriter.open(worker.channel, command, WriteLimits())
        await writer.confirm(30)
    else:
        writer = await begin(worker)
    if why == "another user's limit":
        worker.blocks.store.set_rules(Rules(4 * MB, 1.0, 0.1))
        await reserve(worker, B, MB // 3, "other")
    else:
        await worker.write_block(B, bytes(DATA), space_to_reserve=MB)
    lose_pings(monkeypatch)
    await until(lambda: worker.new_blocks.paused._kept)
    if why == "room comes":
        waiting.is_persisting = True
        monkeypatch.setattr(waiting, "_log_wait", lambda: worker.blocks.release_creation_pins([file_id_of_block(B)]))
        await reserve(worker, C, MB)
    else:
        with pytest.raises(OutOfSpace):
            await reserve(worker, C, 4 * MB if why == "it has no block" else MB // 3, "other")
    assert worker.new_blocks.paused._kept
    await writer.close()


async def test_only_a_client_that_writes_is_kept(worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch) -> None:
    """A dead reader would keep its blocks locked, and a writer that is back would be dropped for space."""
    writer, paused = await begin(worker), worker.new_blocks.paused
    lose_pings(monkeypatch)
    await until(lambda: paused._kept)
    silence = set(paused._kept)
    with pytest.raises(AlluxioError):
        await worker.read_block(B, 0, 1)
    await until(lambda: silence.isdisjoint(paused._kept))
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
