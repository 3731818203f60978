"""A run in which clients mostly read small files, so that workers answer under leases.

    python -m tests.sim.cluster.leased SEED [EVENTS]       replays a run, and prints its last events

In other runs files change so often that few of them stay leased. Here the folder /a also has a data
set, whose objects the workers own. Its few other files are changed now and then, under the usual checks.
"""

from __future__ import annotations

import asyncio
import random

from pyalluxio.errors import NotFound
from tests.sim.checker import check
from tests.sim.cluster import cluster as plain
from tests.sim.cluster import faults
from tests.sim.cluster.workload import PATHS, Client, key_of

CHANGING = ("/a/0", "/a/1", "/a/2", "/a/3")
SAMPLES = tuple(f"/a/sample-{number}" for number in range(200))
CHANGES = {"write_whole": 8, "write_stream": 1, "delete": 2, "rename": 2, "free": 2}
OPERATIONS = {"read_samples": 5, "read_bytes": 8, "read_whole": 2, "change_and_read": 2}


class Reader(Client):
    _cluster: LeasedCluster

    def _path(self, among: tuple[str, ...] = PATHS, *, exists: bool | None = None) -> str:
        return super()._path(tuple(path for path in among if path in CHANGING), exists=exists)

    async def read_samples(self) -> None:
        """Read the next files of the data set, some of them together with another client."""
        cluster = self._cluster
        for _ in range(3):
            cluster.sample_count += self.rng.random() < 0.8
            path = SAMPLES[cluster.sample_count % len(SAMPLES)]
            cluster.trace(self.name, f"reads {path}")
            data = None
            try:
                if self.rng.random() < 0.7:
                    data = await self.fs.read_bytes(path)
                else:
                    async with await self.fs.open_file(path) as file:
                        data = await file.read()
            except NotFound:
                pass
            check(data == cluster.samples[key_of(path)], f"{self.name} has read {self._history.name(data)} from {path}")

    async def change_and_read(self) -> None:
        """Read right after a change: an answer that has outlived it would not last long."""
        (self.doing,) = self.rng.choices(list(CHANGES), list(CHANGES.values()))
        await getattr(self, self.doing)()
        self.doing = "change_and_read"
        for error in await asyncio.gather(*map(self.read_bytes, CHANGING), return_exceptions=True):
            if error is not None and not isinstance(error, NotFound):
                raise error


class LeasedCluster(plain.Cluster):
    module = "tests.sim.cluster.leased"
    client_type = Reader
    operations = OPERATIONS
    worker_counts = (2, 3)

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.properties["alluxio.underfs.metadata.max.age"] = self.rng.choice(["immutable", "60s", "2s"])
        self.samples = {key_of(path): self.new_version(self.rng.randint(8, 3000)) for path in SAMPLES}
        self.sample_count = 0

    @staticmethod
    def fault_kinds(rng: random.Random) -> list[str]:
        """Have few, since each of them ends the leases for a while."""
        return [*rng.sample(faults.KINDS, 3), rng.choice(faults.OUTLASTING_LEASES)]

    def new_length(self, rng: random.Random) -> int:
        return rng.randint(8, rng.choice([2000, 120_000]))

    def is_file(self, key: str) -> bool:
        return key in self.samples or super().is_file(key)

    async def _start(self) -> None:
        for key, data in self.samples.items():
            self.bucket.store(key, data)
        await super()._start()

    async def _prepare(self, admin: Client) -> None:
        for path in CHANGING:
            await admin.write_whole(path, "CACHE_THROUGH")
        for path in CHANGING * 3:  # so that the first faults already meet leases
            await admin.read_bytes(path)
            await asyncio.sleep(0.1)


if __name__ == "__main__":
    plain.main(LeasedCluster)
