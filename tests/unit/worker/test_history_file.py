"""The policy's history across a restart: without it, the first scan or load would evict the blocks that matter."""

from __future__ import annotations

import asyncio
import os
import random
import struct
import zlib
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing
from pathlib import Path

import pytest

from pyalluxio.errors import DataLoss
from pyalluxio.ids import BlockId, block_id
from pyalluxio.worker.disk import history_file
from pyalluxio.worker.disk.history_file import HistoryFile
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.store import BlockStore, DirectorySpec, Role
from pyalluxio.worker.store.saved_policy import restore, saved
from tests.support.cache_traces import LOADS, Loads, Trace
from tests.support.waiting import until
from tests.support.worker.stores import MB, cache, full_store, new_store, replay

A, B, C, MISSED = (block_id(file, 0) for file in range(1, 5))


def restarted(store: BlockStore) -> BlockStore:
    """Return a store that has found the same blocks, in the order of their ids."""
    new = new_store(store.directories[0].capacity_bytes)
    for block in sorted(store.blocks(), key=lambda block: block.block_id):
        assert new.adopt(block.block_id, block.length_bytes, new.locations[0])
    return new


def order(store: BlockStore) -> list[BlockId]:
    return [entry.block_id for _, entry in store.policy.victims(store.directories[0].evictable, 0)]


@asynccontextmanager
async def started(folder: Path) -> AsyncIterator[tuple[BlockStore, HistoryFile]]:
    directory = TierDirectory(DirectorySpec(0, "MEM", "MEM", 3), str(folder))
    with closing(LocalBlocks.open([directory], ".tmp_blocks", 1024)) as blocks:
        history = HistoryFile(blocks)
        await history.load()
        yield blocks.store, history


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A full storage directory."""
    (tmp_path / ".worker").write_text('{"format": 4}')
    for block in (A, B, C):
        (tmp_path / str(block)).write_bytes(b"x")
    return tmp_path


@pytest.mark.parametrize("title", ["Zipf with scans", "newest first and epochs in turns"])
def test_a_restarted_store_decides_like_one_that_kept_running(title: str) -> None:
    loads = Loads(30, 1)
    trace, store = LOADS[title](loads), new_store(30 * MB)
    replay(store, Trace([], trace.before))
    other = restarted(store)
    restore(other, b"".join(saved(store)))
    assert order(other) == order(store)
    assert replay(other, Trace([], trace.counted)) == replay(store, Trace([], trace.counted))


def test_blocks_cached_while_or_after_saving_count_as_the_newest() -> None:
    store, loads, _ = full_store()
    pieces, late = [], [use.block_id for use in loads.data(0.2)]
    for piece, block in zip(saved(store), [*late, *[None] * 1000], strict=False):
        pieces.append(piece)
        if block is not None:
            cache(store, block)
    other = restarted(store)
    restore(other, b"".join(pieces))
    assert set(order(other)[-len(late) :]) == set(late)
    replay(other, loads.epochs())


def test_any_content_with_a_right_checksum_is_refused_or_harmless() -> None:
    """All users of a host can write the file."""
    chance, loads, store = random.Random(1), Loads(5, 1), new_store(5 * MB)
    trace = loads.epochs()
    replay(store, trace)
    data, refused_count = b"".join(saved(store)), 0
    for _ in range(150):
        body = bytearray(data[:-4])
        for _ in range(chance.randint(1, 3)):
            body[chance.randrange(len(body))] = chance.choice([0, 1, 45, 57, 127, 255])
        other = restarted(store)
        try:
            restore(other, bytes(body) + struct.pack("<I", zlib.crc32(body)))
        except DataLoss:
            refused_count += 1
        replay(other, Trace([], trace.counted[:10]))
    assert 0 < refused_count < 150


async def test_order_roles_and_missed_blocks_survive_a_restart(folder: Path) -> None:
    async with started(folder) as (store, history):
        store.note_read(MISSED, 1)
        assert not store.admits(MISSED, 1)
        store.assign_role(C, Role.REPLICA)
        store.note_read(A)
        await history.close()
    async with started(folder) as (store, _):
        assert order(store) == [C, B, A]
        assert store.policy.history.take(MISSED) is not None
    assert not [path for path in (folder / ".tmp_blocks").rglob("*") if path.is_file()]


async def test_it_is_saved_while_the_worker_runs(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A worker that is killed saves nothing at its end."""
    monkeypatch.setattr(history_file, "INTERVAL_S_MIN", 0.01)
    async with started(folder) as (store, history):
        store.note_read(A)
        running = asyncio.create_task(history.run())
        await until((folder / ".history").exists)
        running.cancel()
    async with started(folder) as (store, _):
        assert order(store) == [B, C, A]


@pytest.mark.parametrize(
    "damage",
    [
        lambda path: path.write_bytes(b""),
        lambda path: path.write_bytes(path.read_bytes()[:-30]),
        lambda path: path.write_bytes(path.read_bytes()[:40] + b"\xff" + path.read_bytes()[41:]),
        lambda path: os.truncate(path, 1 << 30),
        lambda path: (path.unlink(), os.mkfifo(path)),
        lambda path: (path.unlink(), path.mkdir()),
    ],
    ids=["empty", "cut", "a wrong byte", "huge", "a pipe", "a folder"],
)
async def test_a_damaged_file_is_ignored_and_replaced(folder: Path, damage: Callable[[Path], object]) -> None:
    for start, expected in enumerate(([A, B, C], [A, B, C], [B, C, A])):
        async with started(folder) as (store, history):
            assert order(store) == expected
            store.note_read(A)
            await history.save()
        if start == 0:
            damage(folder / ".history")
