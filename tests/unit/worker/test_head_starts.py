"""Parts are stored while they arrive; the published file has exactly the blocks that its completion names."""

from __future__ import annotations

import random
import stat
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.client.write.block_writer import ufs_file_command
from pyalluxio.errors import InvalidArgument, NotFound
from pyalluxio.ids import BlockId
from pyalluxio.wire.gen import block_link_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.worker.rpc.service import BLOCK_LINKS
from pyalluxio.worker.uploads import head_starts
from tests.support.waiting import until
from tests.support.worker.harness import MOUNT_ID, WorkerUnderTest, running_worker

BLOCK_BYTES = 1000
UPLOAD = 77


def content(block_ids: Sequence[int]) -> bytes:
    return b"".join(random.Random(block_id).randbytes(BLOCK_BYTES) for block_id in block_ids)


@pytest.fixture(params=["main process", "serving process"])
async def worker(tmp_path: Path, request: pytest.FixtureRequest) -> AsyncIterator[WorkerUnderTest]:
    async with running_worker(tmp_path, is_lent=request.param == "serving process") as found:
        for block_id in range(1, 6):
            await found.write_block(block_id, content([block_id]))
        yield found


async def call(worker: WorkerUnderTest, name: str, request: Any) -> Any:
    return await worker.channel.unary(method(BLOCK_LINKS, name), request, 30)


async def offer(worker: WorkerUnderTest, number: int, *block_ids: int, upload: int = UPLOAD, name: str = "k") -> None:
    request = pb.StoreAheadRequest(
        headStart=upload, mountId=MOUNT_ID, ufsPath=str(worker.ufs / name), number=number, blockIds=block_ids
    )
    await call(worker, "StoreAhead", request)


async def store(worker: WorkerUnderTest, *block_ids: int, name: str = "k", length: int | None = None) -> None:
    command = ufs_file_command(ufs_path=str(worker.ufs / name), mount_id=MOUNT_ID, owner="", group="", mode=0o640)
    length = len(block_ids) * BLOCK_BYTES if length is None else length
    await call(
        worker,
        "StoreBlocks",
        pb.StoreBlocksRequest(command=command, blockIds=block_ids, length=length, headStart=UPLOAD),
    )


def stored(worker: WorkerUnderTest) -> list[bytes]:
    """Return the content of all files, published or not."""
    try:
        return [path.read_bytes() for path in worker.ufs.rglob("*") if path.is_file()]
    except FileNotFoundError:
        return stored(worker)


@pytest.mark.parametrize("name", ["k", "hidden"])
async def test_the_completion_writes_only_the_rest(worker: WorkerUnderTest, name: str) -> None:
    await offer(worker, 2, 3)
    assert stored(worker) == []
    await offer(worker, 1, 1, 2)
    await offer(worker, 4, 5)
    assert stored(worker) == [content([1, 2, 3])] and not (worker.ufs / "k").exists()
    assert [stat.S_IMODE(path.stat().st_mode) for path in worker.ufs.iterdir()] == [0o600]
    for block_id in (1, 2, 3):
        await worker.blocks.remove(BlockId(block_id))
    await store(worker, 1, 2, 3, 5, name=name)
    assert stored(worker) == [(worker.ufs / name).read_bytes()] == [content([1, 2, 3, 5])]
    assert stat.S_IMODE((worker.ufs / name).stat().st_mode) == 0o640


@pytest.mark.parametrize(
    "named", [(1,), (2, 3), (1, 3), (1, 4, 3), (2, 1, 3)], ids=["fewer", "not the first", "a gap", "other", "order"]
)
async def test_other_blocks_are_written_anew(worker: WorkerUnderTest, named: tuple[int, ...]) -> None:
    """A client may leave parts out, and another proxy may have replaced one."""
    for number in (1, 2, 3):
        await offer(worker, number, number)
    await store(worker, *named)
    await until(lambda: stored(worker) == [content(named)])


@pytest.mark.parametrize("fate", ["part replaced", "dropped", "idle", "block lost", "file removed", "too many waiting"])
async def test_a_head_start_may_end_at_any_time(
    worker: WorkerUnderTest, fate: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    if fate == "idle":
        monkeypatch.setattr(head_starts, "IDLE_S", 0.05)
    await offer(worker, 1, 1)
    if fate == "part replaced":
        await offer(worker, 1, 4)
    elif fate == "dropped":
        await call(worker, "DropHeadStart", pb.DropHeadStartRequest(headStart=UPLOAD))
    elif fate == "block lost":
        await offer(worker, 2, 2, 99)
    elif fate == "file removed":
        next(worker.ufs.iterdir()).unlink()
    elif fate == "too many waiting":
        await offer(worker, 3, *range(head_starts.WAITING_BLOCKS_MAX + 1))
    await until(lambda: stored(worker) == [])
    await store(worker, 1, 2)
    assert stored(worker) == [content([1, 2])]


async def test_an_upload_without_a_turn_catches_up(worker: WorkerUnderTest, monkeypatch: pytest.MonkeyPatch) -> None:
    """A writer for a bucket keeps parts in memory."""
    monkeypatch.setattr(head_starts, "WRITERS_MAX", 1)
    await offer(worker, 1, 5, upload=1, name="other")
    await offer(worker, 1, 1)
    assert stored(worker) == [content([5])]
    await call(worker, "DropHeadStart", pb.DropHeadStartRequest(headStart=1))
    await until(lambda: stored(worker) == [])
    numbers = iter(range(2, 100))
    while not stored(worker):  # the turn is free a moment after the file is gone
        await offer(worker, next(numbers), 2)
    assert stored(worker)[0].startswith(content([1, 2]))


async def test_it_creates_no_directory(worker: WorkerUnderTest) -> None:
    """The upload may be aborted, and only the master knows a directory's owner."""
    await offer(worker, 1, 1, name="new/k")
    assert list(worker.ufs.iterdir()) == []


async def test_nothing_is_published_of_a_wrong_request(worker: WorkerUnderTest) -> None:
    await offer(worker, 1, 1)
    with pytest.raises(NotFound, match="Block 99"):
        await store(worker, 1, 99)
    with pytest.raises(InvalidArgument, match="names 1999 bytes"):
        await store(worker, 1, 2, length=1999)
    with pytest.raises(InvalidArgument, match="not below"):
        await offer(worker, 1, 1, name="../outside")
    assert stored(worker) == []
