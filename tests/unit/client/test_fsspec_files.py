"""Files of fsspec against small servers, where what happens between two calls can be chosen."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from fsspec.callbacks import Callback

from pyalluxio.client.file_version import FileVersion
from pyalluxio.client.read.file_reader import FileReplaced
from pyalluxio.errors import OutOfRange, PermissionDenied
from pyalluxio.fsspec import AlluxioFileSystem
from tests.support.client.small_cluster import SmallCluster, small_cluster

OLD, NEW = b"old" * 100, b"new" * 200


async def test_a_file_that_is_replaced_before_its_first_read() -> None:
    """Callers know the length from `open`: the first bytes of a longer file would look like all of it."""
    async with small_cluster() as cluster:
        await cluster.fs.write_bytes("/f", OLD, write_type="THROUGH")
        fs = AlluxioFileSystem(f"127.0.0.1:{cluster.masters[0].port}", skip_instance_cache=True)
        file = await asyncio.to_thread(fs.open, "/f")
        await cluster.fs.write_bytes("/f", NEW, write_type="THROUGH", overwrite=True)
        cluster.workers[0].read_errors.append(OutOfRange("Replaced."))
        with pytest.raises(OutOfRange, match=r"/f was replaced .* of 300 bytes was opened, now it is .* of 600 bytes"):
            await asyncio.to_thread(file.read)
        assert await asyncio.to_thread(fs.cat, "/f") == NEW
        await asyncio.to_thread(file.close)
        await asyncio.to_thread(fs.run, (await asyncio.to_thread(fs.run, fs.client)).close)


async def test_a_file_that_is_replaced_before_a_forked_child_reads_it(tmp_path: Path) -> None:
    """PyTorch's workers inherit open files: they got as many bytes of the new one as the old one had."""
    async with small_cluster(own_host="127.0.0.1") as cluster:

        async def write(content: bytes) -> None:
            await cluster.fs.write_bytes("/f", content, write_type="THROUGH", overwrite=True)
            (block_id,), worker = cluster.names.files["/f"].blockIds, cluster.workers[0]
            worker.blocks[block_id], worker.local_files[block_id] = content, tmp_path / content[:3].decode()
            worker.local_files[block_id].write_bytes(content)

        await write(OLD)
        properties = {"alluxio.user.hostname": "127.0.0.1"}
        fs = AlluxioFileSystem(f"127.0.0.1:{cluster.masters[0].port}", properties=properties, skip_instance_cache=True)
        file = await asyncio.to_thread(fs.open, "/f")
        assert await asyncio.to_thread(file.read, 3) == b"old"
        cluster.names.files["/other"] = cluster.names.files["/f"]  # so that the new file gets another id
        await write(NEW)
        file._process_id -= 1  # as if this were a child of the process that has opened it
        for _ in range(2):
            with pytest.raises(FileReplaced, match=r"/f was replaced while it was read: .* Open it again"):
                await asyncio.to_thread(file.read)
        await asyncio.to_thread(file.close)
        await asyncio.to_thread(fs.run, (await asyncio.to_thread(fs.run, fs.client)).close)


@contextlib.asynccontextmanager
async def one_file(content: bytes) -> AsyncIterator[tuple[SmallCluster, AlluxioFileSystem]]:
    async with small_cluster() as cluster:
        await cluster.fs.write_bytes("/f", content, write_type="THROUGH")
        fs = AlluxioFileSystem(f"127.0.0.1:{cluster.masters[0].port}", skip_instance_cache=True)
        try:
            yield cluster, fs
        finally:
            await asyncio.to_thread(fs.run, (await asyncio.to_thread(fs.run, fs.client)).close)


@pytest.mark.parametrize("new", [bytes(range(100)), bytes(range(250)) * 3], ids=["shorter", "longer"])
@pytest.mark.parametrize(("start", "end"), [(0, -10), (-400, -10), (-400, 50), (None, 500), (0, 50)])
async def test_a_slice_of_a_successor_is_counted_by_its_own_length(
    monkeypatch: pytest.MonkeyPatch, new: bytes, start: int | None, end: int
) -> None:
    """All but the last ten bytes of the old file were all of a shorter new one."""
    async with one_file(OLD) as (cluster, fs):
        outdated = await cluster.fs.get_status("/f")
        await cluster.fs.write_bytes("/f", new, write_type="THROUGH", overwrite=True)
        cluster.workers[0].read_errors.append(OutOfRange("Replaced."))
        client = await asyncio.to_thread(fs.run, fs.client)
        monkeypatch.setattr(client.routes, "read", AsyncMock(return_value=FileVersion(outdated)))
        assert await asyncio.to_thread(fs.cat_file, "/f", start, end) == new[start:end]
        client.routes.read.assert_awaited_once()


async def test_several_ranges_that_are_the_whole_file() -> None:
    """They are read at once from one open file, so they must not share its position."""
    content = bytes(range(250)) * 3
    async with one_file(content) as (_, fs):
        ranges = await asyncio.to_thread(fs.cat_ranges, ["/f"] * 3, [0, None, 5], [None, 10**6, 9])
        assert ranges == [content, content, content[5:9]]


async def test_a_failed_download_keeps_the_local_file(tmp_path: Path) -> None:
    (tmp_path / "kept").write_bytes(b"yesterday")
    async with one_file(OLD) as (cluster, fs):
        for name in ("kept", "new"):
            cluster.workers[0].read_errors.append(PermissionDenied("Not for you."))
            with pytest.raises(PermissionDenied):
                await asyncio.to_thread(fs.get_file, "/f", str(tmp_path / name))
    assert {each.name: each.read_bytes() for each in tmp_path.iterdir()} == {"kept": b"yesterday"}


async def test_a_download_keeps_links_permissions_and_pipes(tmp_path: Path) -> None:
    private, link, pipe = tmp_path / ("p" * 255), tmp_path / "link", tmp_path / "pipe"
    private.touch(0o600)
    link.symlink_to(private)
    os.mkfifo(pipe)
    async with one_file(OLD) as (_, fs):
        await asyncio.to_thread(fs.get_file, "/f", str(link))
        with os.fdopen(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as other_end:
            await asyncio.to_thread(fs.get_file, "/f", str(pipe))
            assert other_end.read() == OLD
        with pytest.raises(FileNotFoundError, match="missing/f'"):
            await asyncio.to_thread(fs.get_file, "/f", str(tmp_path / "missing" / "f"))
    assert (link.is_symlink(), private.read_bytes(), private.stat().st_mode & 0o777) == (True, OLD, 0o600)
    assert sorted(tmp_path.iterdir()) == [link, pipe, private]


async def test_a_private_file_is_private_while_it_is_downloaded(tmp_path: Path) -> None:
    (tmp_path / "private").touch(0o600)
    modes: list[int] = []

    class Watching(Callback):  # type: ignore[misc]
        def relative_update(self, inc: int = 1) -> None:
            modes.extend(file.stat().st_mode & 0o777 for file in tmp_path.iterdir())

    async with one_file(OLD) as (_, fs):
        await asyncio.to_thread(fs.get_file, "/f", str(tmp_path / "private"), Watching())
    assert modes == [0o600, 0o600]


async def test_several_loops_log_no_errors(caplog: pytest.LogCaptureFixture) -> None:
    """fsspec has its own loop. With an old grpcio, a program that had another one printed many tracebacks."""
    async with one_file(OLD) as (_, fs):
        for _ in range(30):
            assert await asyncio.to_thread(fs.cat, "/f") == OLD
    assert [record.message for record in caplog.records if record.name == "asyncio"] == []
