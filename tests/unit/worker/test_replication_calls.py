"""The master's calls that copy, load, move and remove blocks, with workers that answer over real connections."""

from __future__ import annotations

from pathlib import Path

import pytest

from pyalluxio.errors import AlluxioError, InvalidArgument, NotFound, UfsError, Unavailable
from pyalluxio.ids import block_id
from pyalluxio.master.jobs.file_parts import Block
from pyalluxio.master.replication.worker_calls import WorkerCalls
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen.common_pb2 import WorkerNetAddress
from tests.support.ports import free_port
from tests.support.worker.harness import MOUNT_ID, WorkerUnderTest, running_worker

BLOCK = block_id(1, 0)
DATA = b"0123456789" * 100


def address(worker: WorkerUnderTest) -> WorkerNetAddress:
    return WorkerNetAddress(host="127.0.0.1", rpcPort=worker.server.port, dataPort=worker.server.port)


async def test_a_block_is_copied_and_removed_where_it_was(tmp_path: Path) -> None:
    """Both happen to files that are nowhere else, so each worker has to do exactly what it is asked for."""
    calls = WorkerCalls(ChannelOptions(user="root"))
    async with running_worker(tmp_path) as first, running_worker(tmp_path, name="second") as second:
        await first.write_block(BLOCK, DATA)
        for _ in range(2):
            await calls.copy(address(second), address(first), BLOCK, len(DATA))
        assert second.committed == {BLOCK: len(DATA)}
        await calls.move(address(second), BLOCK, "MEM")
        with pytest.raises(InvalidArgument, match="SSD"):
            await calls.move(address(second), BLOCK, "SSD")
        for _ in range(2):
            await calls.remove(address(first), BLOCK)
        assert await second.read_block(BLOCK, 0, len(DATA)) == DATA
        with pytest.raises(NotFound):
            await first.read_block(BLOCK, 0, len(DATA))
        with pytest.raises(AlluxioError):
            await calls.copy(address(second), address(first), block_id(2, 0), 5)
    await calls.close()


async def test_a_stored_block_is_loaded_or_refused(tmp_path: Path) -> None:
    calls = WorkerCalls(ChannelOptions(user="root"))
    async with running_worker(tmp_path) as worker:
        (worker.ufs / "file").write_bytes(DATA)
        await calls.load(address(worker), Block(BLOCK, 10, 5, MOUNT_ID, f"{worker.ufs}/file", "/file"))
        assert await worker.read_block(BLOCK, 0, 10) == b"5678901234"
        with pytest.raises(UfsError, match="gone"):
            await calls.load(address(worker), Block(block_id(2, 0), 10, 0, MOUNT_ID, f"{worker.ufs}/gone", "/gone"))
    await calls.close()


async def test_a_dead_worker_fails_at_once() -> None:
    port = free_port()
    dead = WorkerNetAddress(host="127.0.0.1", rpcPort=port, dataPort=port)
    with pytest.raises(Unavailable):
        await WorkerCalls(ChannelOptions(user="root")).remove(dead, BLOCK)
