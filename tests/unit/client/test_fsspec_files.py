"""Files of fsspec against small servers, where what happens between two calls can be chosen."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from pyalluxio.client.file_reader import FileReplaced
from pyalluxio.errors import OutOfRange
from pyalluxio.fsspec import AlluxioFileSystem
from tests.unit.client.small_cluster import small_cluster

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
