"""The master's calls to load blocks, with a worker that answers over a real connection."""

from __future__ import annotations

from pathlib import Path

import pytest

from pyalluxio.errors import Unavailable
from pyalluxio.ids import block_id
from pyalluxio.master.jobs.file_parts import Block
from pyalluxio.master.jobs.load.load_calls import LoadCalls
from pyalluxio.wire.client.channel import ChannelOptions
from tests.support.ports import free_port
from tests.support.worker.harness import MOUNT_ID, WorkerUnderTest, running_worker


def block_of(worker: WorkerUnderTest, number: int, name: str, length: int, **other: int) -> Block:
    mount_id = other.get("mount_id", MOUNT_ID)
    return Block(block_id(number, 0), length, other.get("offset", 0), mount_id, f"{worker.ufs}/{name}", f"/{name}")


async def test_each_block_is_loaded_or_refused_with_its_reason(tmp_path: Path) -> None:
    """One file that is gone must not fail the others of its batch, and the user has to learn which one it is."""
    calls = LoadCalls(ChannelOptions(user="root"))
    async with running_worker(tmp_path) as worker:
        (worker.ufs / "file").write_bytes(b"0123456789")
        blocks = [
            block_of(worker, 1, "file", 4, offset=2),
            block_of(worker, 2, "gone", 4),
            block_of(worker, 3, "file", 0),
            block_of(worker, 4, "file", 4, mount_id=99),
            block_of(worker, 5, "file", 10, offset=8),
            block_of(worker, 6, "file", 1 << 40),
        ]
        address = worker.channel.address
        refused = await calls.load(address, "job", "ann", blocks)
        assert sorted(refused) == [
            block.block_id for block in blocks[1:] if block.length_bytes and block is not blocks[2]
        ]
        gone = refused[blocks[1].block_id]
        assert (gone.code, gone.is_retryable) == (5, False)
        assert "gone" in gone.reason
        assert "shorter than" in refused[blocks[4].block_id].reason
        assert refused[blocks[5].block_id].is_retryable, "another worker may have the space"
        assert await worker.read_block(blocks[0].block_id, 0, 4) == b"2345"
        assert worker.committed[blocks[0].block_id] == 4
        assert await calls.load(address, "job", "ann", blocks[:1]) == {}, "it is there already"
        assert await calls.load(address, "", "", ()) == {}
        await calls.close()
        assert await calls.load(address, "", "", ()) == {}, "a closed connection is opened again"
        await calls.close()


async def test_a_worker_that_is_gone_raises() -> None:
    calls = LoadCalls(ChannelOptions(user="root"))
    with pytest.raises(Unavailable):
        await calls.load(f"127.0.0.1:{free_port()}", "job", "ann", ())
    await calls.close()
