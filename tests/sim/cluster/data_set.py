"""A simulated cluster that follows a script, in front of a small data set that its workers can own."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable

from pyalluxio.client import AsyncFileSystem
from pyalluxio.errors import NotFound, StorageUnavailable
from pyalluxio.wire.blocks.read_frames import FETCHES, ONLY_WHOLE
from tests.sim.cluster import leaks
from tests.sim.cluster.bucket import SCHEME
from tests.sim.cluster.cluster import Cluster
from tests.sim.cluster.servers import Worker
from tests.sim.cluster.workload import Client, key_of

AGE = "alluxio.underfs.metadata.max.age"
TOP, OTHER = "/far/set", "/far/other"
PATHS = [f"{TOP}/{name}" for name in ("0", "1", "2", "a-1", "a/0", "a/1", "b/deep/0", "b/deep/1")]
OTHERS = [f"{OTHER}/{number}" for number in range(4)]


class Site(Cluster):
    """One master and two workers. Each object of the data set contains its path."""

    master_counts, worker_counts, quotas = (1,), (2,), (8_000_000,)
    fs: AsyncFileSystem

    def __init__(self, script: Callable[[Site], Awaitable[None]], age: str = "60s") -> None:
        super().__init__(1)
        self.properties |= {AGE: age}
        self._script = script
        for path in (*PATHS, *OTHERS):
            self.bucket.preload(key_of(path), path.encode(), age_s=3600)

    async def _prepare(self, admin: Client) -> None:
        await admin.fs.mount("/far", f"{SCHEME}://bucket/far")
        await asyncio.sleep(5.0)  # for the workers to get their slots, and their first renewals

    async def _make_trouble(self) -> None:
        await self.with_new_client(self._script)

    async def _settle(self) -> None:
        """The scripts end in an outage."""

    async def with_new_client(self, work: Callable[[Site], Awaitable[None]]) -> None:
        """A new client has no old answers, and knows the present workers."""

        async def run(admin: Client) -> None:
            earlier, self.fs = getattr(self, "fs", admin.fs), admin.fs
            await work(self)
            self.fs = earlier

        await self._as_admin(run)

    async def read(self, paths: list[str]) -> list[bytes | None]:
        """Return what a new client reads; None for a missing file, and b"" for a refusal."""
        contents: list[bytes | None] = []

        async def read(_: Site) -> None:
            for path in paths:
                for _attempt in range(3):  # until it has a link to the worker, a client asks the leader
                    if await self.fs.context.hits.look_up(path, FETCHES | ONLY_WHOLE, 0, 100):
                        break
                    await asyncio.sleep(0.5)
                try:
                    contents.append(await self.fs.read_bytes(path))
                except (NotFound, StorageUnavailable) as error:
                    contents.append(None if isinstance(error, NotFound) else b"")

        await self.with_new_client(read)
        return contents

    async def own(self, paths: list[str]) -> None:
        """Make the workers own some objects, and save their catalogs."""
        assert await self.read(paths) == [path.encode() for path in paths]
        assert not self.inode_count()
        await asyncio.sleep(2.5)

    def owned_by(self, worker: Worker, paths: list[str]) -> list[str]:
        owned = [path for path in paths if worker.catalog.get(path)]
        assert owned
        return owned

    async def load(self) -> None:
        assert (await self.fs.jobs.ended(await self.fs.jobs.load(TOP))).is_complete
        await asyncio.sleep(2.5)  # the workers save their catalogs

    async def listed(self, top: str, **options: bool) -> list[str] | None:
        """Return the paths in a listing, those of folders with a slash; None for a refusal."""
        try:
            return sorted(each.path + "/" * each.is_directory for each in await self.fs.list_status(top, **options))
        except StorageUnavailable:
            return None

    def calls(self) -> Counter[str]:
        """Return how many calls of each name any process has made so far."""
        counts = Counter[str]()
        for what, count in self.checker.seen.items():
            if what.startswith("call: "):
                counts[what.split()[1]] += count
        return counts

    def inode_count(self) -> int:
        return sum(self.serving_master().file_system.inode_at(path) is not None for path in PATHS)

    async def take_away(self, worker: Worker, end: str) -> None:
        """End a worker. After a stop the other one has its paths, and after a crash the leader answers for them."""
        self.faults.kill_worker = Worker.kill  # type: ignore[method-assign]  # without the restart
        (worker.kill if end == "crash" else worker.stop)()
        await asyncio.sleep(10.0)

    async def crash(self, *workers: Worker) -> None:
        for worker in workers:
            worker.kill()
        for worker in workers:
            worker.start()
        await self.until_available()

    async def fail_over(self) -> None:
        self.crashed(self.leader(), is_power_cut=False)
        await self.until_available()

    async def until_available(self) -> None:
        await self._until_none(leaks.unavailable, "the cluster does not return")
        await asyncio.sleep(3.0)
