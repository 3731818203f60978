"""A run in which another program puts objects into new folders, and readers open them at once.

    python -m tests.sim.cluster.arrivals SEED [EVENTS]       replays a run, and prints its last events

No listing has these names yet, and each open must find them. Meanwhile the readers list, write and delete in the same
tree, while processes stall or the bucket fails for a moment. Half of the buckets list folder by folder, like SeaweedFS.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import random
from collections.abc import Awaitable, Callable

from pyalluxio.errors import AlluxioError, NotFound
from pyalluxio.fuse.kernel import callers
from pyalluxio.fuse.kernel.protocol import TRANSFER_BYTES_MAX
from pyalluxio.master.forgetting.forgetting import BUDGET, GRACE
from tests.sim.checker import check
from tests.sim.cluster import cluster as plain
from tests.sim.cluster import faults, system
from tests.sim.cluster.bucket import SimObjects
from tests.sim.cluster.kernel import FOLDER, Mount
from tests.sim.cluster.mounts import MountedCluster
from tests.sim.cluster.workload import Client

TROUBLE_S, HICCUP_S, ROUNDS_IN_A_FOLDER = 8.0, 2.0, 2
FOUND = "check: an open finds an object that has just arrived"
READER, WRITER = 1, 2  # threads on each mount

Read = Callable[[str], Awaitable[bytes]]


class Stalls(faults.Faults):
    def hiccup(self) -> None:
        """Too short and too rare to count as an outage."""
        cluster = self._cluster
        if cluster.now_s > self._over_s + HICCUP_S:
            cluster.trace("fault", f"the bucket is away for {HICCUP_S} s")
            cluster.bucket.is_away, self._over_s = True, cluster.now_s + HICCUP_S
            cluster.after(HICCUP_S, setattr, cluster.bucket, "is_away", False)

    def stall(self) -> None:
        self._rng.choice(self._living()).pause(self._duration_s())


class ArrivingCluster(MountedCluster):
    """A mount and two clients, whose keys begin with `new/`."""

    module = "tests.sim.cluster.arrivals"
    master_counts, worker_counts = (1,), (1, 2, 3)

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.faults = Stalls(self, self.chance("faults"))
        del self.properties["alluxio.master.ufs.outage.wait"]
        if seed % 3 == 0:
            self.properties |= {BUDGET: "1", GRACE: "200ms"}

    @staticmethod
    def fault_kinds(rng: random.Random) -> list[str]:
        return rng.choice([[], ["hiccup"], ["stall"], ["stall", "delay_messages", "slow_bucket"]])

    def run(self) -> None:
        service = ((SimObjects, "lists_any_prefix", True), (SimObjects, "walks_folders", self.seed % 2 == 0))
        with system.changed(*service, (callers, "is_opening", lambda pid, _: pid == READER)):
            super().run()

    async def _make_trouble(self) -> None:
        self.mounts = [mount := Mount(self, "host", "CACHE_THROUGH")]
        mount.start()
        tasks = []
        for door in ("mount", "mount", "python", "endpoint"):
            client = Client(self, name := f"{door}{len(tasks)}", name, self.chance(name))
            tasks.append(client.process.spawn(self._guard(self._work(client, door), name)))
        tasks.append(asyncio.create_task(self._guard(self.faults.run(), "faults")))
        await asyncio.sleep(TROUBLE_S)
        self.is_calm = True
        self.faults.heal()
        check(not (await asyncio.wait(tasks, timeout=plain.SETTLED_WITHIN_S))[1], "a call has no end")

    async def _settle(self) -> None:
        await self.faults.until_over()

    async def _work(self, client: Client, door: str) -> None:
        await client.connect()
        fs, rng = client.fs, client.rng

        async def read(name: str) -> bytes:
            if door == "mount":
                async with await self.mounts[0].open(name, os.O_RDONLY, READER) as file:
                    return await file.read()
            if door == "endpoint":
                await fs.routes.read_object(f"{FOLDER}/{name}", 0, TRANSFER_BYTES_MAX, with_attributes=True)
            return await fs.read_bytes(f"{FOLDER}/{name}")

        async with fs:
            for number in itertools.takewhile(lambda _: not self.is_calm, itertools.count()):
                folder = f"new/{client.name}-{number // ROUNDS_IN_A_FOLDER}"
                names = [f"{folder}/{number}-{each}" for each in range(rng.randint(1, 3))]
                for name in names:
                    await self._pause(0.05)
                    self.bucket.store(f"main{FOLDER}/{name}", name.encode())
                for name in names:
                    await self._open_new(client.name, read, name)
                with contextlib.suppress(AlluxioError, OSError):
                    await self._use(client, read, folder, names)
                await self._pause(rng.choice([0.01, 0.3, 2.0]))

    async def _open_new(self, reader: str, read: Read, name: str) -> None:
        self.trace(reader, f"opens {name}")
        try:
            data = await read(name)
        except (NotFound, FileNotFoundError):
            data = None
        except (AlluxioError, OSError):
            check(bool(self.faults.kinds), f"{reader} cannot read {name} in a healthy cluster")
            return
        self.count(FOUND)
        check(data == name.encode(), f"{reader} has read {data!r} of the new {name}")

    async def _use(self, client: Client, read: Read, folder: str, names: list[str]) -> None:
        fs, rng, own = client.fs, client.rng, f"{names[0]}.own"
        with contextlib.suppress(NotFound, FileNotFoundError):
            await read(f"{names[0]}.missing")
        await fs.list_status(f"{FOLDER}/{rng.choice([folder, folder, 'new'])}", with_ids=rng.random() < 0.5)
        if rng.random() < 0.5:
            async with await self.mounts[0].open(own, os.O_WRONLY | os.O_CREAT, WRITER) as file:
                await file.write(b"own")
            names = [own, *names]
        for name in names if rng.random() < 0.8 else ():
            await fs.delete(f"{FOLDER}/{name}")


if __name__ == "__main__":
    plain.main(ArrivingCluster)
