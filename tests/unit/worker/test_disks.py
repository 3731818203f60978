"""Disks that fail, shrink, move and are left behind: what a worker makes of them."""

from __future__ import annotations

import asyncio
import itertools
import os
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path
from types import FrameType
from typing import Any

import pytest

from pyalluxio.errors import ConfigurationError, NotFound
from pyalluxio.ids import BlockId, SessionId, block_id, file_id_of_block
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as files_pb
from pyalluxio.worker.disk.blocks import BlockFiles, is_in_use
from pyalluxio.worker.disk.identity import Identity
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.storage_check import StorageCheck
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.masters.lowered_quota import ASKED_AT_ONCE, settle
from pyalluxio.worker.store import DirectorySpec
from tests.support.waiting import until
from tests.support.worker.local_blocks import adding_to

WRITER = SessionId(5)
OWN_ID = 7


def directories(path: Path, *names: str, capacity: int = 1000) -> list[TierDirectory]:
    return [TierDirectory(DirectorySpec(0, "SSD", "SSD", capacity), f"{path}/{name}/alluxioworker") for name in names]


def open_blocks(found: list[TierDirectory]) -> LocalBlocks:
    return LocalBlocks.open(found, ".tmp_blocks", 1024)


async def put(blocks: LocalBlocks, block: BlockId, size: int = 100) -> None:
    Path(await adding_to(blocks).create(WRITER, block, size)).write_bytes(b"x" * size)
    await adding_to(blocks).commit(WRITER, block)


def names_in(path: Path) -> set[int]:
    return {int(file.name) for file in path.rglob("*") if file.name.isdigit() and file.is_file()}


# --- a disk fails -----------------------------------------------------------------------------------------------------


async def test_a_disk_that_fails_costs_its_blocks_and_its_room(tmp_path: Path) -> None:
    """One of twelve disks breaks every few months; the worker continues with the other eleven."""
    blocks = open_blocks(directories(tmp_path, "a", "b"))
    first, second, third = (block_id(n, 0) for n in (1, 2, 3))
    await put(blocks, first, 200)
    await put(blocks, second, 100)
    where = {block.block_id: block.location for block in blocks.store.blocks()}
    assert where[first] != where[second], "the emptier directory is chosen"
    check = StorageCheck(blocks)
    await check.look()
    assert blocks.lost_storage == {}
    reader = await blocks.open_reader(first)
    assert reader is not None
    broken = Path(blocks.files.directory(where[first]))
    shutil.rmtree(broken)
    await check.look()
    assert blocks.lost_storage == {"SSD": [str(broken)]}
    assert blocks.store.capacity_bytes_on_tiers() == {"SSD": 1000}
    assert [block.block_id for block in blocks.store.blocks()] == [second]
    reader.close()
    await put(blocks, third)
    assert await blocks.open_reader(first) is None
    await check.look()
    assert blocks.lost_storage == {"SSD": [str(broken)]}, "told once"
    blocks.close()


@pytest.fixture
def in_memory() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="alluxio-test-", dir="/dev/shm") as folder:
        yield Path(folder)


async def test_a_wiped_memory_folder_is_used_again(in_memory: Path) -> None:
    """systemd-logind deletes a user's files in /dev/shm at logout, under a worker that runs; it ended 5 s later."""
    blocks = open_blocks(directories(in_memory, "user"))
    first, second = block_id(1, 0), block_id(2, 0)
    await put(blocks, first)
    await put(blocks, second)
    log = blocks.store.open_change_log()
    shutil.rmtree(in_memory / "user")
    await StorageCheck(blocks).look()
    assert blocks.store.block_count == 0 and blocks.lost_storage == {}
    assert log.take() == {first, second}, "masters must send readers elsewhere"
    await put(blocks, first)
    assert names_in(in_memory) == {first}
    with pytest.raises(ConfigurationError, match="Another worker"):
        open_blocks(directories(in_memory, "user"))
    blocks.close()


def with_a_wipe(folder: Path, moment: int, work: Callable[[], Any]) -> tuple[Any, bool]:
    """Delete a folder before one system call of `work`; return its result, and whether it made that many calls."""
    calls = itertools.count()

    def wipe(frame: FrameType, event: str, function: Any) -> None:
        if event == "c_call" and function.__module__ == "posix" and next(calls) == moment:
            shutil.rmtree(folder, ignore_errors=True)

    sys.setprofile(wipe)
    try:
        result = work()
    finally:
        sys.setprofile(None)
    return result, next(calls) > moment


@pytest.mark.parametrize("is_wiped_before", [False, True])
def test_a_wipe_at_any_moment_of_the_check(in_memory: Path, is_wiped_before: bool) -> None:
    """The worker took a folder that vanished between two system calls for a failed disk, and ended."""
    for moment in itertools.count():
        found = directories(in_memory, "user")
        blocks = open_blocks(found)
        (where,) = blocks.store.locations
        if is_wiped_before:
            shutil.rmtree(in_memory / "user")
        why, was_wiped = with_a_wipe(in_memory / "user", moment, partial(blocks.files.problem, where))
        assert (why, blocks.files.problem(where)) == (None, None), f"wiped before call {moment}"
        assert is_in_use(found[0].path)
        blocks.close()
        if not was_wiped:
            break
    assert moment > 5


async def test_a_wipe_at_any_moment_of_the_start(in_memory: Path) -> None:
    """`process start` over ssh ends its session, and with it the files, just while the worker starts."""
    found = directories(in_memory, "user")
    for moment in itertools.count():
        earlier = open_blocks(found)
        await put(earlier, block_id(moment + 1, 0), 1)
        (where,) = earlier.store.locations
        earlier.close()
        files = BlockFiles({where: found[0].path})
        _, was_wiped = with_a_wipe(in_memory / "user", moment, partial(files.open, where, 1000))
        assert files.problem(where) is None and is_in_use(found[0].path), f"wiped before call {moment}"
        files.close()
        if not was_wiped:
            break
    assert moment > 5


async def test_a_wiped_folder_names_its_cluster_again(in_memory: Path) -> None:
    """Restarted without that, the worker would bring its new blocks into any cluster."""
    found = directories(in_memory, "user")
    blocks, identity = open_blocks(found), Identity(found)
    identity.keep(OWN_ID, "ours")
    shutil.rmtree(in_memory / "user")
    await StorageCheck(blocks, identity=identity).look()
    await until(lambda: Identity(found).cluster_id == "ours")
    assert Identity(found).worker_id == OWN_ID
    blocks.close()


async def test_a_wiped_folder_that_another_worker_took_is_given_up(in_memory: Path) -> None:
    blocks = open_blocks(directories(in_memory, "a", "b"))
    shutil.rmtree(in_memory / "a")
    other = open_blocks(directories(in_memory, "a"))
    await StorageCheck(blocks).look()
    assert blocks.lost_storage == {"SSD": [f"{in_memory}/a/alluxioworker"]}
    other.close()
    await StorageCheck(blocks).take_back(blocks.store.locations[0])
    assert blocks.lost_storage, "the other worker may only be restarting"
    blocks.close()


async def test_a_wipe_is_noticed_although_a_writer_was_faster(in_memory: Path) -> None:
    """A new block creates the folder again. It was left unlocked, and the old blocks were still reported."""
    found = directories(in_memory, "user")
    blocks = open_blocks(found)
    old, new = block_id(1, 0), block_id(2, 0)
    await put(blocks, old)
    shutil.rmtree(in_memory / "user")
    await put(blocks, new)
    await StorageCheck(blocks).look()
    assert [block.block_id for block in blocks.store.blocks()] == [new]
    assert is_in_use(found[0].path)
    blocks.close()


async def test_single_files_that_something_deleted_are_noticed(tmp_path: Path) -> None:
    """A cleaner of old files takes one after the other; clients were sent here for them until they asked."""
    blocks = open_blocks(directories(tmp_path, "a"))
    kept, gone, read = (block_id(n, 0) for n in (1, 2, 3))
    for block in (kept, gone, read):
        await put(blocks, block)
    reader = await blocks.open_reader(read)
    assert reader is not None
    for block in (gone, read):
        (tmp_path / f"a/alluxioworker/{block}").unlink()
    shutil.rmtree(tmp_path / "a/alluxioworker/.tmp_blocks")
    check = StorageCheck(blocks)
    await check.look()
    assert blocks.lost_storage == {}, "the folder for new blocks is made again"
    (where,) = blocks.store.locations
    await check.find_missing(where)
    assert {block.block_id for block in blocks.store.blocks()} == {kept, read}, "what is being read is still whole"
    reader.close()
    await check.find_missing(where)
    assert [block.block_id for block in blocks.store.blocks()] == [kept]
    assert blocks.counts.lost == 2
    blocks.close()


# --- the quota is lowered ---------------------------------------------------------------------------------------------


class Files:
    """The master's answers: files that are stored, and blocks that another worker has."""

    def __init__(self, persisted: Iterable[int] = (), elsewhere: Iterable[int] = (), gone: Iterable[int] = ()) -> None:
        self.persisted = {file_id_of_block(block) for block in persisted}
        self.elsewhere = set(elsewhere)
        self.gone = {file_id_of_block(block) for block in gone}
        self.leaving: set[int] = set()  # blocks that a worker has which was taken out of service
        self.kept: list[int] = []  # what the other worker was asked to keep

    async def workers_in_service(self) -> set[int]:
        return {OWN_ID, 8}

    async def file_info(self, file_id: int) -> Any:
        if file_id in self.gone:
            raise NotFound("deleted")
        info = files_pb.FileInfo(fileId=file_id, persistenceState="PERSISTED" if file_id in self.persisted else "LOST")
        block = file_id & ~0xFFFFFF
        entry = info.fileBlockInfos.add(blockInfo=common_pb2.BlockInfo(blockId=block))
        entry.blockInfo.locations.add(workerId=OWN_ID)
        if block in self.elsewhere:
            entry.blockInfo.locations.add(workerId=8)
        if block in self.leaving:
            entry.blockInfo.locations.add(workerId=9)
        return info


async def settled(blocks: LocalBlocks, files: Files) -> None:
    async def keep(place: Any, block_id: int, length_bytes: int) -> None:
        files.kept.append(block_id)

    await settle(blocks, files, lambda place: place.workerId == OWN_ID, keep)  # type: ignore[arg-type]
    blocks.store.validate()


async def test_blocks_beyond_a_lowered_quota_go_if_they_can_be_had_again(tmp_path: Path) -> None:
    """A file without another copy must not be lost because a user needs memory for something else."""
    stored, copied, deleted, only = (block_id(n, 0) for n in (1, 2, 3, 4))
    blocks = open_blocks(directories(tmp_path, "a"))
    for block in (stored, copied, deleted, only):
        await put(blocks, block)
    blocks.close()
    blocks = open_blocks(directories(tmp_path, "a", capacity=150))
    assert names_in(tmp_path) == {stored, copied, deleted, only}, "nothing goes before the master was asked"
    files = Files(persisted=[stored], elsewhere=[copied], gone=[deleted])
    await settled(blocks, files)
    assert files.kept == [copied], "a copy that its worker may evict is none"
    assert [block.block_id for block in blocks.store.blocks()] == [only]
    assert names_in(tmp_path) == {only}
    blocks.close()


async def test_very_many_blocks_beyond_a_quota_take_few_tasks(tmp_path: Path) -> None:
    """With a task for each of a million files the worker would run out of memory before it has asked for one."""
    blocks = open_blocks(directories(tmp_path, "a", capacity=10_000))
    for number in range(100):
        await put(blocks, block_id(number + 1, 0))
    blocks.close()
    blocks = open_blocks(directories(tmp_path, "a", capacity=100))
    files = Files(persisted=[block_id(number + 1, 0) for number in range(100)])
    tasks: list[int] = []
    file_info = files.file_info

    async def counted(file_id: int) -> Any:
        tasks.append(len(asyncio.all_tasks()))
        await asyncio.sleep(0)
        return await file_info(file_id)

    files.file_info = counted  # type: ignore[method-assign]
    await settled(blocks, files)
    assert len(tasks) == 99 and max(tasks) <= ASKED_AT_ONCE + 1
    assert blocks.store.block_count == 1
    blocks.close()


async def test_a_quota_too_small_for_what_is_nowhere_else_is_refused(tmp_path: Path) -> None:
    first, second = block_id(1, 0), block_id(2, 0)
    blocks = open_blocks(directories(tmp_path, "a"))
    await put(blocks, first)
    await put(blocks, second)
    blocks.close()
    blocks = open_blocks(directories(tmp_path, "a", capacity=150))
    files = Files()
    files.leaving = {first, second}
    with pytest.raises(ConfigurationError, match=f"block {second}.*process remove-worker"):
        await settled(blocks, files)
    assert names_in(tmp_path) == {first, second}
    blocks.close()
    blocks = open_blocks(directories(tmp_path, "a"))
    await settled(blocks, Files())
    assert blocks.store.block_count == 2, "with the quota it had, everything is there again"
    blocks.close()


# --- whose disk it is -------------------------------------------------------------------------------------------------


def test_disks_remember_the_worker(tmp_path: Path) -> None:
    """Also when one of them is new, or was replaced."""
    both = directories(tmp_path, "a", "b")
    open_blocks(both).close()
    assert Identity(both).worker_id == 0
    Identity(both).keep(77, "c1")
    open_blocks(both).close()
    assert Identity(both).worker_id == 77
    (tmp_path / "a/alluxioworker/.worker").write_text("{")
    assert Identity(both).worker_id == 77
    assert Identity(both[:1]).worker_id == 0


def test_the_cluster_is_on_the_disk_before_its_file_has_the_name(tmp_path, monkeypatch):
    """After a power cut the file would be empty, and the worker would bring its blocks into any cluster."""
    found, synced = directories(tmp_path, "a"), []
    open_blocks(found).close()
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(Path(f"/proc/self/fd/{descriptor}").readlink()))
    Identity(found).keep(77, "c1")
    assert [path.name for path in synced] == [".worker.new", "alluxioworker"]


async def test_a_directory_that_was_left_with_blocks_is_reported_of(tmp_path: Path) -> None:
    """A user removed a disk from the list, and later wonders what fills it."""
    both = directories(tmp_path, "a", "b")
    blocks = open_blocks(both)
    await put(blocks, block_id(1, 0))
    await put(blocks, block_id(2, 0))
    blocks.close()
    Identity(both).keep(77, "c1")
    for _ in range(2):
        kept = Identity(both[:1])
        assert kept.abandoned() == {"SSD": [both[1].path]}
        kept.keep(77, "c1")
    shutil.rmtree(both[1].path)
    assert Identity(both[:1]).abandoned() == {}


async def test_a_registration_lists_no_blocks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """With a million blocks that took the event loop a second for each master, and clients waited."""
    both = directories(tmp_path, "a", "b")
    blocks = open_blocks(both)
    await put(blocks, block_id(1, 0))
    identity = Identity(both)
    identity.keep(77, "c1")
    identity = Identity(both)
    listed: list[str] = []
    with monkeypatch.context() as patched:
        for name in ("listdir", "scandir"):
            real = getattr(os, name)
            patched.setattr(os, name, lambda path, real=real: listed.append(str(path)) or real(path))
        identity.keep(77, "c2")
    assert listed == []
    assert Identity(both).cluster_id == "c2"
    blocks.close()
