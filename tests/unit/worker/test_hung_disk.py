"""A disk that does not answer: calls that use it wait, and the other disks of the worker continue.

A named pipe in the place of a block stands for the dead disk: opening it waits in the kernel until the test lets it go.
"""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio.errors import Unavailable
from pyalluxio.ids import BlockId, SessionId, block_id
from pyalluxio.worker.disk.disk import TRANSFERS_MAX
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.storage_check import StorageCheck
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.store import DirectorySpec, Location
from tests.support.waiting import until
from tests.support.worker.local_blocks import adding_to

WRITER = SessionId(5)
A, B, C = (block_id(n, 0) for n in (1, 2, 3))
PATIENCE_S = 20.0


@pytest.fixture
def blocks(tmp_path: Path) -> Iterator[LocalBlocks]:
    directories = [
        TierDirectory(DirectorySpec(0, "SSD", "SSD", 1000), f"{tmp_path}/{name}/alluxioworker") for name in ("a", "b")
    ]
    opened = LocalBlocks.open(directories, ".tmp_blocks", 1024)
    yield opened
    opened.close()


async def put(blocks: LocalBlocks, block: BlockId, data: bytes) -> Location:
    Path(await adding_to(blocks).create(WRITER, block, len(data))).write_bytes(data)
    return (await adding_to(blocks).commit(WRITER, block)).location


async def get(blocks: LocalBlocks, block: BlockId) -> bytes | None:
    reader = await blocks.open_reader(block)
    if reader is None:
        return None
    try:
        return await reader.read(0, reader.length_bytes)
    finally:
        reader.close()


class Hanging:
    """A block whose file cannot be opened until `let_go`, which happens by itself when the event loop hangs, too."""

    def __init__(self, path: str) -> None:
        self._pipe = Path(path)
        self._pipe.unlink()
        os.mkfifo(path)
        self._writer = -1
        self._timer = threading.Timer(PATIENCE_S, self.let_go)
        self._timer.start()

    @property
    def has_ended(self) -> bool:
        return self._writer >= 0

    def let_go(self) -> None:
        """Be the writer for whom those who open the pipe wait."""
        self._timer.cancel()
        self._writer = os.open(self._pipe, os.O_RDWR)

    def close(self) -> None:
        os.close(self._writer)


async def test_a_hung_disk_holds_up_no_other(blocks: LocalBlocks) -> None:
    """One of twelve disks hung, and no client of the worker got an answer until it was restarted."""
    hung, fine = await put(blocks, A, b"a" * 200), await put(blocks, B, b"b" * 100)
    assert hung != fine, "the emptier directory is chosen"
    hanging = Hanging(blocks.files.block_path(hung, A))
    # More than all threads of one disk.
    readers = [asyncio.create_task(get(blocks, A)) for _ in range(2 * TRANSFERS_MAX)]
    await asyncio.sleep(0)
    assert await get(blocks, B) == b"b" * 100
    assert await put(blocks, C, b"c") == fine
    assert await blocks.remove(B)
    assert not hanging.has_ended, "the others went on while it hung"
    for reader in readers:
        reader.cancel()
    hanging.let_go()
    await asyncio.wait(readers)
    hanging.close()


async def test_a_disk_that_does_not_answer_is_given_up(blocks: LocalBlocks, monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients that wait for it get an error after a while, and ask another worker."""
    hung, fine = await put(blocks, A, b"a" * 200), await put(blocks, B, b"b" * 100)
    reader = await blocks.open_reader(A)
    assert reader is not None
    answers = threading.Event()
    pread = os.pread

    def hanging_pread(descriptor: int, length: int, offset: int) -> bytes:
        answers.wait(PATIENCE_S)
        return pread(descriptor, length, offset)

    monkeypatch.setattr(os, "pread", hanging_pread)
    monkeypatch.setattr("pyalluxio.worker.disk.block_io.CACHED_BYTES_MAX", 0)
    reading = asyncio.create_task(reader.read(0, 200))
    await StorageCheck(blocks, answers_within_s=0.05).look_at(hung)
    with pytest.raises(Unavailable, match="has not answered for 0.05 s"):
        await reading
    reader.close()
    assert not answers.is_set()
    answers.set()
    assert blocks.lost_storage == {"SSD": [blocks.files.directory(hung)]}
    assert await get(blocks, A) is None
    assert await get(blocks, B) == b"b" * 100
    assert await put(blocks, A, b"again") == fine
    blocks.store.validate()


async def test_a_block_that_comes_back_keeps_its_new_file(blocks: LocalBlocks) -> None:
    """The deletion of the old file was decided first, and a slow disk must not carry it out last."""
    await put(blocks, A, b"a" * 900)
    where = await put(blocks, B, b"old")
    may_go_on = threading.Event()
    blocks.disk(where).post(lambda: may_go_on.wait(PATIENCE_S) and None)
    removal = asyncio.create_task(blocks.remove(B))
    await until(lambda: blocks.store.committed(B) is None)
    again = asyncio.create_task(adding_to(blocks).create(WRITER, B, 3))
    await asyncio.sleep(0)
    assert not again.done()
    may_go_on.set()
    Path(await again).write_bytes(b"new")
    assert (await adding_to(blocks).commit(WRITER, B)).location == where
    assert await removal
    assert await get(blocks, B) == b"new"


async def test_a_cancelled_writer_leaves_nothing(blocks: LocalBlocks, tmp_path: Path) -> None:
    """Its reservation would be missing from the worker's room until a restart."""
    await put(blocks, A, b"a" * 900)
    where = await put(blocks, B, b"b")
    may_go_on = threading.Event()
    blocks.disk(where).post(lambda: may_go_on.wait(PATIENCE_S) and None)
    creating = asyncio.create_task(adding_to(blocks).create(WRITER, C, 10))
    await until(lambda: blocks.store.temporary(C) is not None)
    creating.cancel()
    may_go_on.set()
    await asyncio.wait([creating])
    assert creating.cancelled() and blocks.store.temporary(C) is None
    await until(lambda: not list(tmp_path.rglob(f"*-{C}")))
    blocks.store.validate()


def test_a_disk_that_hangs_at_the_start_costs_only_itself(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The worker did not start at all until the disk was removed from its configuration."""
    directories = [
        TierDirectory(DirectorySpec(0, "SSD", "SSD", 1000), f"{tmp_path}/{name}/alluxioworker") for name in ("a", "b")
    ]
    for each in directories:
        Path(each.path).mkdir(parents=True)
        Path(each.path, str(A if "/a/" in each.path else B)).write_bytes(b"x")
    answers = threading.Event()
    scandir = os.scandir

    def hanging_scandir(path: str) -> Iterator[os.DirEntry[str]]:
        if "/a/" in path:
            answers.wait(PATIENCE_S)
        return scandir(path)

    monkeypatch.setattr("pyalluxio.worker.disk.blocks.PROGRESS_S", 3.0)
    monkeypatch.setattr("pyalluxio.worker.disk.blocks.os.scandir", hanging_scandir)
    blocks = LocalBlocks.open(directories, ".tmp_blocks", 1024)
    assert blocks.lost_storage == {"SSD": [directories[0].path]}
    assert [block.block_id for block in blocks.store.blocks()] == [B]
    assert blocks.store.capacity_bytes_on_tiers() == {"SSD": 1000}
    answers.set()
    blocks.close()
