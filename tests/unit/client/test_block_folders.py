"""Blocks on this host that are opened in their worker's folder, without a call to it."""

from __future__ import annotations

import contextlib
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from pyalluxio.client.read import block_folders
from pyalluxio.errors import NotFound
from tests.support.client.small_cluster import BLOCK, SmallCluster, small_cluster
from tests.support.waiting import until

NAMES = [f"/d/{number}" for number in range(10)]


def content(path: str) -> bytes:
    return path.encode() * 100


@contextlib.asynccontextmanager
async def cached_files(folder: Path) -> AsyncIterator[SmallCluster]:
    """Run a cluster with files whose blocks are on this host."""
    async with small_cluster(own_host="127.0.0.1") as cluster:
        cluster.workers[0].opens_folder = True
        for path in NAMES:
            await cache(cluster, folder, path, content(path))
        cluster.masters[0].calls.clear()
        yield cluster


async def cache(cluster: SmallCluster, folder: Path, path: str, data: bytes) -> None:
    """Write a file, and put its block where the worker has it."""
    await cluster.fs.write_bytes(path, data, write_type="THROUGH", block_size_bytes=BLOCK, recursive=True)
    file, worker = cluster.names.files[path], cluster.workers[0]
    file.lastAccessTimeMs = int(time.time() * 1000)
    block_id = file.blockIds[0]
    worker.blocks[block_id], worker.local_files[block_id] = data, folder / str(block_id)
    worker.local_files[block_id].write_bytes(data)


def delete_elsewhere(cluster: SmallCluster, path: str) -> None:
    """Delete a file as another process would, with its block."""
    for block_id in cluster.names.files.pop(path).blockIds:
        del cluster.workers[0].blocks[block_id]
        cluster.workers[0].local_files.pop(block_id).unlink()


async def test_only_the_first_block_costs_a_call_to_its_worker(tmp_path: Path) -> None:
    """Ten thousand small files took two calls each, which was nearly all of their time."""
    async with cached_files(tmp_path) as cluster:
        found = [one.path for one in await cluster.fs.list_status("/d")]
        assert [await cluster.fs.read_bytes(path) for path in found] == [content(path) for path in NAMES]
        worker = cluster.workers[0]
        assert len(worker.opened) == 1
        blocks = {block_id for path in NAMES for block_id in cluster.names.files[path].blockIds}
        # Or the worker would evict what is read most.
        await until(lambda: worker.used | set(worker.opened) == blocks, 30)


async def test_reports_pause_with_the_number_of_workers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """With a call each second from each process to each of 16 workers, most hits of a job would pay for one."""
    assert [block_folders.report_pause_s(count) for count in (0, 1, 2, 8, 16, 64)] == [1, 1, 1, 4, 8, 8]
    counts: list[int] = []
    monkeypatch.setattr(block_folders, "REPORT_AFTER_S", 0.0)
    monkeypatch.setattr(block_folders, "report_pause_s", lambda count: counts.append(count) or 3600.0 * count)
    async with cached_files(tmp_path) as cluster:
        worker, (last_id,) = cluster.workers[0], cluster.names.files[NAMES[-1]].blockIds
        await cluster.fs.read_bytes(NAMES[0])
        await cluster.fs.read_bytes(NAMES[1])
        await until(lambda: 1 in counts, 30)
        for path in (NAMES[-1], *NAMES[2:-1]):
            await cluster.fs.read_bytes(path)
        assert last_id not in worker.used
        await cluster.fs.close()
        assert last_id in worker.used


async def test_a_listed_file_that_another_process_deleted_or_replaced(tmp_path: Path) -> None:
    """A file that is being read stays whole, and the next open sees the change."""
    async with cached_files(tmp_path) as cluster:
        await cluster.fs.list_status("/d")
        await cluster.fs.read_bytes(NAMES[0])
        async with await cluster.fs.open_file(NAMES[1]) as file:
            start = await file.read(1)
            delete_elsewhere(cluster, NAMES[1])
            assert start + await file.read() == content(NAMES[1])
        with pytest.raises(NotFound):
            await cluster.fs.read_bytes(NAMES[1])
        del cluster.names.files[NAMES[2]]  # the worker deletes the block a little later
        await cache(cluster, tmp_path, NAMES[2], b"new")
        assert await cluster.fs.read_bytes(NAMES[2]) == b"new"


async def test_few_bytes_are_open_without_a_lock(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A worker that evicts an open block has its space back only when it is closed."""
    monkeypatch.setattr(block_folders, "OPEN_BYTES_MAX", 2 * len(content(NAMES[0])))
    async with cached_files(tmp_path) as cluster:
        await cluster.fs.read_bytes(NAMES[0])
        files = [await cluster.fs.open_file(path) for path in NAMES[1:]]
        assert [await file.read() for file in files] == [content(path) for path in NAMES[1:]]
        assert len(cluster.workers[0].opened) == 1 + len(files) - 2
        for file in files:
            await file.close()
        await cluster.fs.read_bytes(NAMES[0])
        assert len(cluster.workers[0].opened) == 1 + len(files) - 2
