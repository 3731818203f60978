"""Cached files opened without a call, since a listing and a worker's folder say all about them."""

from __future__ import annotations

import contextlib
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from pyalluxio.client.file_info import AclEntry, BlockInfo, BlockLocation, FileInfo, WorkerAddress
from pyalluxio.client.masters.master_client import OwnChanges
from pyalluxio.client.read import block_folders, listed_files
from pyalluxio.client.read.listed_files import ListedFiles
from pyalluxio.errors import NotFound
from tests.support.client.small_cluster import BLOCK, SmallCluster, small_cluster
from tests.support.waiting import until

NAMES = [f"/d/{number}" for number in range(10)]
BLOCKS = (BlockInfo(1, 5, 0, (BlockLocation(1, WorkerAddress("h", 1, 2), "MEM", "MEM"),)),)
FILE = FileInfo(1, "f", "/d/f", False, 5, 0o644, "u", "g", blocks=BLOCKS, last_access_time_ms=100)


def content(path: str) -> bytes:
    return path.encode() * 100


@contextlib.asynccontextmanager
async def cached_files(folder: Path) -> AsyncIterator[SmallCluster]:
    """Run a cluster with files whose blocks are on this host."""
    async with small_cluster(own_host="127.0.0.1") as cluster:
        cluster.workers[0].opens_folder = True
        for path in NAMES:
            await cache(cluster, folder, path, content(path))
        cluster.fs.quick.enable(60.0)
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


async def test_listed_files_cost_no_call_each(tmp_path: Path) -> None:
    """Ten thousand small files took two calls each, which was nearly all of their time."""
    async with cached_files(tmp_path) as cluster:
        found = [one.path for one in await cluster.fs.list_status("/d")]
        assert [await cluster.fs.read_bytes(path) for path in found] == [content(path) for path in NAMES]
        assert cluster.masters[0].calls == ["ListStatus", "GetStatus"]
        worker = cluster.workers[0]
        assert len(worker.opened) == 1
        blocks = {block_id for path in NAMES for block_id in cluster.names.files[path].blockIds}
        # Or the worker would evict what is read most.
        await until(lambda: worker.used | set(worker.opened) == blocks, 30)


async def test_a_file_that_another_process_deleted_or_replaced(tmp_path: Path) -> None:
    """The old file, the new one or an error: never the length of one with the bytes of the other."""
    async with cached_files(tmp_path) as cluster:
        await cluster.fs.read_bytes(NAMES[0])
        await cluster.fs.list_status("/d")
        await cluster.fs.read_bytes(NAMES[0])
        async with await cluster.fs.open_file(NAMES[1]) as file:
            delete_elsewhere(cluster, NAMES[1])
            assert await file.read() == content(NAMES[1])
        with pytest.raises(NotFound):
            await cluster.fs.read_bytes(NAMES[1])
        delete_elsewhere(cluster, NAMES[2])
        change = OwnChanges.latest
        await cache(cluster, tmp_path, NAMES[2], b"new")
        OwnChanges.latest = change  # it was another process that wrote this
        assert await cluster.fs.read_bytes(NAMES[2]) == b"new"


async def test_no_older_version_follows_a_newer_one(tmp_path: Path) -> None:
    """The first open in a folder asks the master. What it has found holds for the next one, too."""
    async with cached_files(tmp_path) as cluster:
        await cluster.fs.list_status("/d")
        change = OwnChanges.latest
        for path in NAMES[1:3]:
            del cluster.names.files[path]  # the worker deletes the blocks a little later
        await cache(cluster, tmp_path, NAMES[1], b"new")
        OwnChanges.latest = change  # it was another process that did this
        with pytest.raises(NotFound):
            await cluster.fs.read_bytes(NAMES[2])
        assert [await cluster.fs.read_bytes(NAMES[1]) for _ in range(2)] == [b"new"] * 2
        with pytest.raises(NotFound):
            await cluster.fs.read_bytes(NAMES[2])


async def test_own_changes_are_seen_at_once(tmp_path: Path) -> None:
    """A program that lists a folder, rewrites a file and reads it must get what it wrote, whichever client did it."""
    async with cached_files(tmp_path) as cluster, small_cluster() as other:
        await cluster.fs.read_bytes(NAMES[0])
        await cluster.fs.list_status("/d")
        assert cluster.fs.quick.was_listed(NAMES[1])
        await other.fs.create_directory("/anything")
        assert not cluster.fs.quick.was_listed(NAMES[1])
        await cluster.fs.list_status("/d")
        await cluster.fs.write_bytes(NAMES[1], b"new", write_type="THROUGH", overwrite=True)
        assert await cluster.fs.read_bytes(NAMES[1]) == b"new"


async def test_a_long_call_uses_what_was_listed_before_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine, reading ten thousand files takes longer than a listing counts."""
    async with cached_files(tmp_path) as cluster:
        calls = cluster.masters[0].calls
        await cluster.fs.list_status("/d")
        await cluster.fs.read_bytes(NAMES[0])
        with cluster.fs.quick.long_call() as began_s:
            monkeypatch.setattr(cluster.fs._context, "clock", lambda: began_s + 3600)
            cluster.fs.quick.forget_old()
            calls.clear()
            async with await cluster.fs.open_file(NAMES[1], began_s=began_s) as file:
                assert await file.read() == content(NAMES[1])
            assert calls == []
        cluster.fs.quick.forget_old()
        await cluster.fs.read_bytes(NAMES[1])
        assert calls[0] == "GetStatus"


async def test_a_slow_listing_counts_from_its_end(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine, ten thousand files take as long to list as a listing counts."""
    async with cached_files(tmp_path) as cluster:
        now_s = cluster.fs._context.clock()
        monkeypatch.setattr(cluster.fs._context, "clock", lambda: now_s)
        async for _ in cluster.fs.iterate_status("/d"):
            now_s += 3600
        assert cluster.fs.quick.was_listed(NAMES[0])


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


@pytest.mark.parametrize(
    ("file", "may_open"),
    [
        pytest.param(FILE, True, id="a cached file that everybody may read"),
        pytest.param(FILE._replace(mode=0o640), False, id="the master checks whether the user may read it"),
        pytest.param(
            FILE._replace(acl=(AclEntry("user", "eve", "---"),)), False, id="the master checks its access control list"
        ),
        pytest.param(FILE._replace(is_completed=False), False, id="a file that is being written"),
        pytest.param(FILE._replace(blocks=BLOCKS * 2), False, id="two blocks may be of two versions"),
        pytest.param(FILE._replace(blocks=(BLOCKS[0]._replace(locations=()),)), False, id="no worker has it"),
        pytest.param(FILE._replace(last_access_time_ms=9), False, id="the master records that it was read"),
    ],
)
def test_which_files_may_be_opened_without_asking(file: FileInfo, may_open: bool) -> None:
    listed = ListedFiles(5.0)
    listed.add_listing("/d", [file], listed.moment(1.0), recursive=False)
    assert listed.find_to_open("/d/f", 2.0, 10) is None  # nor whether the user may pass through /d
    listed.opened("/d/other", 2.0)
    assert (listed.find_to_open("/d/f", 2.0, 10) is not None) == may_open
    assert listed.find_to_open("/d/f", 6.5, 10) is None


def test_a_new_listing_replaces_the_old_one(monkeypatch: pytest.MonkeyPatch) -> None:
    """A file that `ls` no longer shows must not be there for `isfile`; and no listing may fill the memory."""
    listed = ListedFiles(5.0)
    below = FILE._replace(path="/d/e/f")
    began = listed.moment(1.0)
    listed.add_listing("/", [FILE, below], began, recursive=True)
    listed.add_listing("/d", [], began, recursive=False)
    assert (listed.find("/d/f", 1.0), listed.find("/d/e/f", 1.0)) == (None, below)
    listed.add_listing("/d", [], began, recursive=True)
    assert len(listed) == 0
    monkeypatch.setattr(listed_files, "FILES_MAX", 3)
    listed.add_listing("/d", [FILE._replace(path=f"/d/{number}") for number in range(9)], began, recursive=False)
    assert len(listed) == 3
    assert not listed.expire(6.0)
    assert listed.expire(6.1)
    OwnChanges.record()
    listed.add_listing("/d", [FILE], began, recursive=False)  # it may show what was there before the change
    assert len(listed) == 0
