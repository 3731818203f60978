"""Scripts for the simulated cluster, in which a growing file meets one kind of trouble; each run has to settle."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import pytest

from pyalluxio.client.file_system import AsyncFileSystem
from tests.sim.cluster.cluster import Cluster
from tests.sim.cluster.workload import Client, key_of

LOG = "/logs/run/events"
KEY = key_of(LOG)
BLOCK_BYTES = 200_000


class Growing(Cluster):
    """One master. `content` is what `grow` has appended, and `uploads` say when the bucket got the log."""

    def __init__(self, script: Callable[[Growing, AsyncFileSystem], Awaitable[None]], worker_count: int = 1) -> None:
        super().__init__(1)
        self.worker_counts = (worker_count,)
        self.quotas = (8_000_000,)
        self.properties["alluxio.user.block.size.bytes.default"] = str(BLOCK_BYTES)
        self.content = b""
        self.uploads: list[float] = []
        self._script = script

    async def _make_trouble(self) -> None:
        await self._as_admin(lambda admin: self._script(self, admin.fs))  # type: ignore[arg-type,return-value]

    async def _prepare(self, admin: Client) -> None:
        await admin.fs.create_directory("/logs/run", recursive=True, write_type="MUST_CACHE")

    def is_file(self, key: str) -> bool:
        return key.startswith(("main/logs/", "main/.alluxio_conflicts/")) or super().is_file(key)

    def object_changed(self, key: str) -> None:
        super().object_changed(key)
        if key == KEY:
            self.uploads.append(self.now_s)

    async def grow(
        self, fs: AsyncFileSystem, length: int, write_type: str = "ASYNC_THROUGH", **options: object
    ) -> None:
        data = self.rng.randbytes(length)
        done = await fs.append(LOG, data, write_type=write_type, **options)
        self.content += data
        assert done.length == len(self.content)

    async def check(self, fs: AsyncFileSystem) -> None:
        assert await fs.read_bytes(LOG) == self.content
        await fs.persist(LOG, wait_s=90)
        assert self.bucket.content(KEY) == self.content


@pytest.mark.parametrize("write_type", ["ASYNC_THROUGH", "MUST_CACHE", "CACHE_THROUGH", "THROUGH"])
def test_appends_of_every_size_keep_all_bytes(write_type: str) -> None:
    """The last block is copied, extended in its file, filled exactly, overrun, and streamed."""

    async def script(cluster: Growing, fs: AsyncFileSystem) -> None:
        await cluster.grow(fs, 0, write_type)
        first = await fs.get_status(LOG)
        for length in (10, 90, 99_900, 1, 99_999, 70_000, 5, 450_000, 1_100_000, 7):
            await cluster.grow(fs, length, write_type)
            assert await fs.read_bytes(LOG) == cluster.content
            assert write_type not in ("CACHE_THROUGH", "THROUGH") or cluster.bucket.content(KEY) == cluster.content
        last = await fs.get_status(LOG)
        assert last.extends(first) and not first.extends(last)
        await cluster.check(fs)
        await fs.write_bytes(LOG, cluster.content, overwrite=True, xattr=last.xattr, write_type="THROUGH")
        assert not (await fs.get_status(LOG)).extends(last)

    Growing(script).run()
