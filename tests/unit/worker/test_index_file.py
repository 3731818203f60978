"""The saved index: without it a start asks the disk about every block, and the first scan evicts those that matter."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing
from pathlib import Path

import pytest

from pyalluxio.errors import OutOfSpace
from pyalluxio.ids import BlockId, block_id, file_id_of_block
from pyalluxio.worker.disk import found_blocks, index_file, startup
from pyalluxio.worker.disk.identity import Identity
from pyalluxio.worker.disk.index_file import IndexFile
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.new_blocks import new_session
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.store import BlockStore, DirectorySpec, Role
from pyalluxio.worker.store.saved_store import load, saved
from tests.support.cache_traces import LOADS, Loads, Trace
from tests.support.waiting import until
from tests.support.worker.local_blocks import adding_to, get
from tests.support.worker.stores import MB, cache, full_store, new_store, replay

A, B, C, MISSED, NEW = (block_id(file, 0) for file in range(1, 6))
IDENTITY = '{"format": 4, "workerId": 1, "clusterId": "ours", "directories": {}}'


def order(store: BlockStore) -> list[BlockId]:
    return [entry.block_id for _, entry in store.policy.victims(store.directories[0].evictable, 0)]


def use(store: BlockStore) -> None:
    store.note_read(MISSED, 1)
    assert not store.admits(MISSED, 1)
    store.assign_role(C, Role.REPLICA)
    store.note_read(A)


@asynccontextmanager
async def started(folder: Path, quota_bytes: int = 3, *more: Path) -> AsyncIterator[tuple[LocalBlocks, IndexFile]]:
    directories = [TierDirectory(DirectorySpec(0, "MEM", "MEM", quota_bytes), str(path)) for path in (folder, *more)]
    with closing(LocalBlocks.open(directories, ".tmp_blocks", 16, saved=await index_file.load(directories))) as blocks:
        index = IndexFile(blocks, Identity(directories))
        blocks.store.validate()
        assert all(blocks.index.find(block.block_id) for block in blocks.store.blocks())
        yield blocks, index


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A full storage directory."""
    (tmp_path / ".worker").write_text(IDENTITY)
    for block in (A, B, C):
        (tmp_path / str(block)).write_bytes(b"x")
    return tmp_path


@pytest.fixture
def examined(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The blocks about whose files the disk is asked, by a worker that counts as large."""
    block_ids, lstat = list[int](), os.lstat

    def noting(path: str, **options: int | None) -> os.stat_result:
        block_ids.extend([int(name)] if (name := Path(path).name).isdigit() else [])
        return lstat(path, **options)

    monkeypatch.setattr(os, "lstat", noting)
    monkeypatch.setattr(startup, "EXAMINED_AT_ONCE_MAX", 0)
    return block_ids


@pytest.mark.parametrize("title", ["Zipf with scans", "newest first and epochs in turns"])
def test_a_restarted_store_decides_like_one_that_kept_running(title: str) -> None:
    loads = Loads(30, 1)
    trace, store = LOADS[title](loads), new_store(30 * MB)
    replay(store, Trace([], trace.before))
    load(other := new_store(30 * MB), b"".join(saved(store)))
    assert order(other) == order(store)
    assert replay(other, Trace([], trace.counted)) == replay(store, Trace([], trace.counted))


def test_a_store_may_change_while_it_is_saved() -> None:
    store, loads, _ = full_store()
    pieces, late = [], [use.block_id for use in loads.data(0.2)]
    for piece, block in zip(saved(store), [*late, *[None] * 1000], strict=False):
        pieces.append(piece)
        if block is not None:
            cache(store, block)
    load(other := new_store(2 * store.directories[0].capacity_bytes), b"".join(pieces))
    other.validate()
    assert set(order(store)) - set(late) <= set(order(other))
    replay(other, loads.epochs())


async def test_a_clean_stop_keeps_everything_and_spares_the_disk(folder: Path, examined: list[int]) -> None:
    async with started(folder) as (blocks, index):
        use(blocks.store)
        blocks.unchecked -= {A, B}
        await index.save(is_last=True)
    examined.clear()
    async with started(folder) as (blocks, _):
        assert blocks.is_as_saved and not examined and blocks.store.knows_pins
        assert order(blocks.store) == [C, B, A] and blocks.unchecked == {C}
        assert blocks.store.policy.history.take(MISSED) is not None
    async with started(folder) as (blocks, _):
        assert not blocks.is_as_saved


async def test_closing_the_directory_to_other_users_keeps_everything(folder: Path) -> None:
    """The first start of a local cache after 0.6 does that, and would drop its leases and report every block."""
    async with started(folder) as (_, index):
        await index.save(is_last=True)
    directories = [TierDirectory(DirectorySpec(0, "MEM", "MEM", 3), str(folder))]
    left = await index_file.load(directories)
    with closing(LocalBlocks.open(directories, ".tmp_blocks", 16, saved=left, is_private=True)) as blocks:
        assert blocks.is_as_saved and (folder / str(A)).stat().st_mode & 0o077 == 0


async def test_pins_and_later_blocks_of_a_file_are_kept(folder: Path) -> None:
    """An only copy would be evicted."""
    async with started(folder, 4) as (blocks, index):
        await adding_to(blocks).put(BlockId(A + 1), b"y")
        blocks.keep(A)
        blocks.change_master_pins([file_id_of_block(B)], ())
        await index.save(is_last=True)
    async with started(folder, 4) as (blocks, _):
        assert order(blocks.store) == [C] and blocks.store.take_new_pins() == [file_id_of_block(A)]
        blocks.release_creation_pins([file_id_of_block(A)])
        assert order(blocks.store) == [C, A, A + 1]


@pytest.mark.parametrize("is_clean", [True, False])
async def test_only_changed_files_are_examined(folder: Path, examined: list[int], is_clean: bool) -> None:
    """After a crash, or a run of another program, a new block would be lost, and a deleted one reported."""
    async with started(folder) as (blocks, index):
        use(blocks.store)
        await index.save(is_last=is_clean)
    before_ns = folder.stat().st_ctime_ns
    await until(lambda: folder.touch() or folder.stat().st_ctime_ns != before_ns)  # the kernel's clock is coarse
    (folder / str(B)).rename(folder / str(NEW))
    examined.clear()
    async with started(folder) as (blocks, _):
        assert examined == [NEW] and order(blocks.store) == [C, A, NEW]
        assert await get(blocks, A) == b"x"


async def test_nothing_is_evicted_after_a_crash_until_pins_are_known(folder: Path, examined: list[int]) -> None:
    """A block that has become the only copy since the index was saved would be lost."""
    async with started(folder) as (blocks, index):
        await index.save()
        blocks.keep(A)
    os.truncate(folder / str(C), 0)
    for is_stopped_early in (True, False):
        async with started(folder) as (blocks, index):
            with pytest.raises(OutOfSpace, match="after a crash"):
                await adding_to(blocks).put(MISSED, b"x")
            if is_stopped_early:
                await index.save(is_last=True)
                continue
            await asyncio.gather(
                adding_to(blocks).create(new_session(), NEW, 2, pin=True), found_blocks.examine(blocks)
            )
            assert [block.block_id for block in blocks.store.blocks()] == [A] and blocks.counts.lost == 1


async def test_directories_may_change_places(folder: Path, tmp_path_factory: pytest.TempPathFactory) -> None:
    """Each block would be looked for on the other disk."""
    ((other := tmp_path_factory.mktemp("other")) / ".worker").write_text(IDENTITY)
    async with started(folder, 3, other) as (_, index):
        await index.save(is_last=True)
    async with started(other, 3, folder) as (blocks, _):
        assert await get(blocks, A) == b"x"


async def test_a_lowered_quota_leaves_the_decision_to_the_masters(folder: Path) -> None:
    async with started(folder) as (blocks, index):
        blocks.keep(A)
        await index.save(is_last=True)
    async with started(folder, 1) as (blocks, _):
        assert [found.block_id for _, found in blocks.beyond_quota] == [B, C] and not blocks.is_as_saved


async def test_it_is_saved_while_the_worker_runs(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A worker that is killed saves nothing at its end."""
    monkeypatch.setattr(index_file, "INTERVAL_S_MIN", 0.01)
    async with started(folder) as (blocks, index):
        blocks.store.note_read(A)
        running = asyncio.create_task(index.run())
        await until((folder / ".saved/index").exists)
        running.cancel()
    async with started(folder) as (blocks, _):
        assert order(blocks.store) == [B, C, A]


DAMAGES: dict[str, Callable[[Path], object]] = {
    "empty": lambda path: path.write_bytes(b""),
    "cut": lambda path: path.write_bytes(path.read_bytes()[:-30]),
    "a wrong byte": lambda path: path.write_bytes(path.read_bytes()[:40] + b"\xff" + path.read_bytes()[41:]),
    "a pipe": lambda path: (path.unlink(), os.mkfifo(path)),
    "a folder": lambda path: (path.unlink(), path.mkdir()),
    "others may write it": lambda path: path.chmod(0o666),
    "others may replace it": lambda path: path.parent.chmod(0o777),
    "a link": lambda path: path.parent.symlink_to(path.parent.rename(path.parents[1] / "moved")),
    "another cluster": lambda path: (path.parents[1] / ".worker").write_text(IDENTITY.replace("ours", "theirs")),
}


@pytest.mark.parametrize("damage", DAMAGES)
async def test_a_damaged_file_is_ignored_and_replaced(
    folder: Path, damage: str, caplog: pytest.LogCaptureFixture
) -> None:
    for start, expected in enumerate(([A, B, C], [A, B, C], [B, C, A])):
        async with started(folder) as (blocks, index):
            assert order(blocks.store) == expected
            blocks.store.note_read(A)
            await index.save(is_last=True)
        if start == 0:
            DAMAGES[damage](folder / ".saved/index")
    assert caplog.text.count("Ignoring the saved index") == 1


async def test_the_history_of_format_4_is_dropped_and_the_blocks_stay(folder: Path) -> None:
    (folder / ".history").write_bytes(b"pyalluxio history 1\n")
    async with started(folder) as (blocks, _):
        assert sorted(order(blocks.store)) == [A, B, C]
        assert not (folder / ".history").exists()


def test_the_suffix_of_format_5_is_not_part_of_the_clusters_id(folder: Path) -> None:
    """Its own masters would refuse the worker."""
    (folder / ".worker").write_text(IDENTITY.replace("ours", "ours (needs pyalluxio 0.4)"))
    assert Identity([TierDirectory(DirectorySpec(0, "MEM", "MEM", 3), str(folder))]).cluster_id == "ours"
