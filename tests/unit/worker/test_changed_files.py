"""A file of the under storage that is not the one that the master knows: none of its bytes may pass for that one's."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from pyalluxio.errors import OutOfRange, Unavailable
from pyalluxio.ids import block_id, file_id_of_block
from pyalluxio.ufs import UfsReader
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.worker.ufs.known_files import KnownFile, KnownFiles
from tests.support.worker.harness import MOUNT_ID, NamesOfOneFile, WorkerUnderTest, running_worker

A, B = block_id(1, 0), block_id(1, 1)
OLD, NEW = b"old!" * 1000, b"new!" * 1000
HALF = len(OLD) // 2


@pytest.fixture
async def worker(tmp_path: Path) -> AsyncIterator[WorkerUnderTest]:
    async with running_worker(tmp_path) as running:
        write(running, OLD)
        yield running


def write(worker: WorkerUnderTest, data: bytes, name: str = "file") -> None:
    """Write a new file over the one that is there."""
    new = worker.ufs / "new"
    new.write_bytes(data)
    new.rename(worker.ufs / name)


async def read(worker: WorkerUnderTest, block: int, name: str = "file", **options: object) -> bytes:
    """Read one of the two blocks of a file."""
    where = {"ufs_path": f"{worker.ufs}/{name}", "offset_in_file": HALF * (block - A), "block_size": HALF}
    return await worker.read_block(block, 0, HALF, **where, **options)


def is_empty(worker: WorkerUnderTest) -> bool:
    used = sum(worker.blocks.store.used_bytes_on_tiers().values())
    return not worker.committed and not used and worker.blocks.store.block_count == 0


@pytest.mark.parametrize("no_cache", [True, False])
async def test_a_replaced_file_is_reported_and_not_mixed(worker: WorkerUnderTest, no_cache: bool) -> None:
    """One block cached from the old file and one read from the new one, of the same length, looked like one file."""
    assert await read(worker, A) == OLD[:HALF]
    write(worker, NEW)
    with pytest.raises(OutOfRange, match="deleted or replaced"):
        await read(worker, B, no_cache=no_cache)
    assert worker.files.calls == ["known_file", "known_file", "resync", "known_file"]
    assert worker.committed == {A: HALF}


async def test_a_file_at_the_old_path_of_another_is_not_its_content(worker: WorkerUnderTest) -> None:
    """A reader names the path that its file had when it was opened, whatever is there now."""
    await read(worker, A, no_cache=True)
    assert worker.files.known is not None
    worker.files.known = replace(worker.files.known, path="/moved", ufs_path=f"{worker.ufs}/moved")
    write(worker, NEW)
    with pytest.raises(OutOfRange, match="/moved is now at"):
        await read(worker, A)
    assert is_empty(worker) and "resync" not in worker.files.calls


@pytest.mark.parametrize("now", ["/moved", None])
async def test_no_copy_is_kept_of_a_file_that_moved(worker: WorkerUnderTest, now: str | None) -> None:
    """What was remembered of the file may be older than the move; the last question before the commit is a new one."""
    await read(worker, A, no_cache=True)
    worker.files.path = now
    with pytest.raises(OutOfRange, match="while it was being read"):
        await read(worker, B)
    assert is_empty(worker)


async def test_a_file_that_moved_is_read_at_its_new_path(worker: WorkerUnderTest) -> None:
    """An old answer of the master must not refuse a file to those who opened it after the move."""
    await read(worker, A, no_cache=True)
    assert worker.files.known is not None
    worker.files.known = replace(worker.files.known, path="/moved", ufs_path=f"file://{worker.ufs}/moved")
    (worker.ufs / "file").rename(worker.ufs / "moved")
    assert await read(worker, B, "moved") == OLD[HALF:]


async def test_a_worker_that_sees_another_file_than_the_master_says_so(worker: WorkerUnderTest) -> None:
    """Another worker may have the right folder mounted: clients go there upon UNAVAILABLE, and only then."""
    await read(worker, A, no_cache=True)
    worker.files.sees_changes = False
    write(worker, NEW)
    with pytest.raises(Unavailable, match="another version"):
        await read(worker, A)
    assert is_empty(worker)


async def test_a_cache_request_keeps_nothing_of_a_replaced_file(worker: WorkerUnderTest) -> None:
    """Clients ask for a block after they read a part of it, and never look at what came."""
    await read(worker, A, no_cache=True)
    write(worker, NEW)
    request = pb.CacheRequest(block_id=A, source_host="here", source_port=1, length=HALF)
    request.open_ufs_block_options.ufs_path = f"{worker.ufs}/file"
    request.open_ufs_block_options.mountId = MOUNT_ID
    with pytest.raises(OutOfRange, match="deleted or replaced"):
        await worker.unary("Cache", request)
    assert is_empty(worker)


async def test_small_reads_ask_the_master_once(worker: WorkerUnderTest) -> None:
    """A random access to a large file that is not cached must not cost a call to the master each."""
    where = {"ufs_path": f"{worker.ufs}/file", "block_size": len(OLD)}
    for offset in range(0, 400, 4):
        assert await worker.read_block(A, offset, 4, **where) == b"old!"
    assert worker.files.calls == ["known_file"]


class Opened(UfsReader):
    """A file of Google Cloud, where official masters know versions by other hashes than we do."""

    file_bytes = 4
    content_hash = "etag"
    is_own_hash = True

    async def read(self, length: int) -> bytes:
        return b""

    async def close(self) -> None: ...


async def test_an_official_master_with_other_hashes_is_asked_once(tmp_path: Path) -> None:
    """Its hash and ours never agree, so no file of the bucket could be read by our workers."""
    master = NamesOfOneFile(tmp_path)
    master.known, master.sees_changes = KnownFile("/file", "gs://b/file", 4, "md5"), False
    files = KnownFiles(master)
    for _ in range(3):
        await files.check(file_id_of_block(A), "gs://b/file", Opened())
    assert master.calls == ["known_file", "resync", "known_file"]
    master.known = replace(master.known, length_bytes=5)
    with pytest.raises(Unavailable, match="4 bytes, the master knows 5"):
        await KnownFiles(master).check(file_id_of_block(A), "gs://b/file", Opened())
