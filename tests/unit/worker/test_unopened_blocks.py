"""A block whose file cannot be opened now is not damaged: it may be the only copy, and stays."""

from __future__ import annotations

import errno
import os
import random
import resource
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import AlluxioError, NotFound, Unavailable
from pyalluxio.ids import block_id
from pyalluxio.runtime import system_calls
from pyalluxio.ufs.local import host_mounts
from pyalluxio.ufs.local.known_folder import FolderWatch
from pyalluxio.ufs.local.local import LocalUfs
from pyalluxio.wire.gen import block_worker_pb2 as pb
from tests.support.worker.harness import running_worker

BLOCK = block_id(1, 0)
DATA = random.Random(1).randbytes(100_000)


@contextmanager
def refusing(call: str, path: Path, number: int) -> Iterator[None]:
    """Let a function of `os` fail for one path."""

    def refuse(real: Any, name: Any, *args: Any, **more: Any) -> Any:
        if str(name) == str(path):
            raise OSError(number, os.strerror(number), str(name))
        return real(name, *args, **more)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, call, partial(refuse, getattr(os, call)))
        if call == "open":
            patch.setattr(system_calls, "open_unnoticed", partial(refuse, system_calls.open_unnoticed))
        yield


@contextmanager
def no_free_descriptors() -> Iterator[None]:
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


@pytest.mark.parametrize("number", [errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EIO, errno.EACCES, errno.ESTALE])
async def test_an_error_that_proves_nothing_deletes_nothing(tmp_path: Path, number: int) -> None:
    """The only copy was deleted because the worker had no free descriptor."""
    async with running_worker(tmp_path) as worker:
        await worker.write_block(BLOCK, DATA)
        with refusing("open", worker.folder / str(BLOCK), number), pytest.raises(Unavailable, match=str(BLOCK)):
            await worker.read_block(BLOCK, 0, len(DATA))
        assert await worker.read_block(BLOCK, 0, len(DATA)) == DATA
        assert worker.blocks.counts.lost == 0
        assert await worker.blocks.remove(BLOCK, timeout_s=5), "no lock is left"


async def test_the_under_storage_stands_in_for_an_unreadable_file(tmp_path: Path) -> None:
    """One bad sector would make a stored file unreadable for as long as it is cached."""
    async with running_worker(tmp_path) as worker:
        await worker.write_block(BLOCK, DATA)
        stored = worker.ufs / "file"
        stored.write_bytes(DATA)
        with refusing("open", worker.folder / str(BLOCK), errno.EIO):
            stream = await worker.stream("OpenLocalBlock")
            await stream.write(pb.OpenLocalBlockRequest(block_id=BLOCK))
            with pytest.raises(NotFound, match="Input/output error"):
                await stream.read()
            assert await worker.read_block(BLOCK, 0, len(DATA), ufs_path=str(stored), block_size=len(DATA)) == DATA
        assert (worker.folder / str(BLOCK)).read_bytes() == DATA


async def test_a_block_that_a_local_client_has_open_takes_no_descriptor(tmp_path: Path) -> None:
    """A job may keep more files open than the worker has descriptors."""
    async with running_worker(tmp_path) as worker:
        await worker.write_block(BLOCK, DATA)
        stream = await worker.stream("OpenLocalBlock")
        await stream.write(pb.OpenLocalBlockRequest(block_id=BLOCK))
        path = (await stream.read()).path
        assert path not in {os.path.realpath(link) for link in Path("/proc/self/fd").iterdir()}
        assert worker.blocks.store.committed(BLOCK).readers == 1
        await stream.done_writing()
        assert await worker.blocks.remove(BLOCK, timeout_s=30)


async def test_a_file_that_cannot_be_examined_is_not_missing(tmp_path: Path) -> None:
    """The worker would report the block as removed, and the master its file as lost."""
    async with running_worker(tmp_path) as worker:
        await worker.write_block(BLOCK, DATA)
        with refusing("lstat", worker.folder / str(BLOCK), errno.EIO), pytest.raises(OSError, match="Input/output"):
            worker.blocks.files.missing(worker.blocks.store.locations[0], [BLOCK])


async def test_a_stored_directory_that_cannot_be_examined_is_not_missing(tmp_path: Path) -> None:
    """An outage of the file server was reported as a directory that does not exist."""
    (tmp_path / "a").mkdir()
    with refusing("stat", tmp_path / "a", errno.EIO), pytest.raises(AlluxioError) as caught:
        await LocalUfs(str(tmp_path)).rename_directory(str(tmp_path / "a"), str(tmp_path / "b"))
    assert isinstance(caught.value, Unavailable)


def test_a_mount_that_cannot_be_examined_does_not_count_as_present(tmp_path: Path) -> None:
    """The empty folder below an unmounted disk would be taken for the under storage, whose files are all deleted."""
    with no_free_descriptors():
        with pytest.raises(OSError, match="Too many open files"):
            FolderWatch(str(tmp_path)).missing_mount(None)
        with pytest.raises(OSError, match="Too many open files"):
            host_mounts.is_mount_point("/")
