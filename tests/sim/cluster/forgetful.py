"""A run of `shared.py` whose masters forget every inode as soon as they may.

python -m tests.sim.cluster.forgetful SEED [EVENTS]       replays a run, and prints its last events
"""

from __future__ import annotations

import asyncio

from pyalluxio.errors import NotFound, OutOfRange
from pyalluxio.master.forgetting.forgetting import BUDGET, GRACE
from tests.sim.checker import check
from tests.sim.cluster import cluster as plain
from tests.sim.cluster import shared
from tests.sim.cluster.workload import Client

FORGOTTEN = "inode forgotten"
CONTINUED = "done: read of a forgotten file"


class PausingClient(shared.SharingClient):
    async def read_slowly(self) -> None:
        """Read an object that never changes, with a pause in which its inode may be forgotten."""
        key = f"{shared.OLD}{self.rng.randrange(shared.OLD_COUNT)}/f"
        status = await self.fs.get_status(f"/{key}")
        async with await self.fs.open_file(f"/{key}", status=status, read_type="NO_CACHE") as file:
            await asyncio.sleep(self.rng.random())
            try:
                data = await file.pread(1, status.length - 1)
            except (NotFound, OutOfRange) as error:
                check(False, f"{key} looks deleted or replaced: {error}")
            check(data == self._cluster.bucket.objects[key].data[1:], f"{key} has other bytes")
            if file.version.file_id != status.file_id:
                self._cluster.count(CONTINUED)


class ForgetfulCluster(shared.SharedCluster):
    module = "tests.sim.cluster.forgetful"
    client_type = PausingClient
    operations = shared.OPERATIONS | {"read_slowly": 2}

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.properties |= {BUDGET: "1", GRACE: self.rng.choice(["0", "200ms"])}
        self.properties["alluxio.master.worker.connect.wait.time"] = "1s"  # a new leader forgets nothing before that

    async def _read_everything(self, admin: Client) -> None:
        if (master := self.serving_master()) is not None:
            self.checker.seen[FORGOTTEN] = master.forgetting.forgotten_count
        await super()._read_everything(admin)


if __name__ == "__main__":
    plain.main(ForgetfulCluster)
