"""A run in which workers write and delete small objects themselves; see docs/internals/small-changes.md.

    python -m tests.sim.cluster.changed SEED [EVENTS]       replays a run, and prints its last events

All clients change the few names of one folder, and look at them in every way. A fault, or a call that only the leader
can serve, gives a path an inode, which ends the workers' part in it. So now and then the clients take a new folder.
"""

from __future__ import annotations

import asyncio
import random
from contextlib import suppress

from pyalluxio.errors import AlreadyExists, NotFound, OtherVersionKept
from tests.sim.checker import check
from tests.sim.cluster import cluster as plain
from tests.sim.cluster import faults
from tests.sim.cluster.history import ABSENT, Change, Outcome
from tests.sim.cluster.owned import CRASHES, NAMES, NEW, OBJECTS, OwningCluster, Visitor
from tests.sim.cluster.workload import STORED_TYPES, Client, key_of

OPERATIONS = {
    "put": 10,
    "put_new": 4,
    "remove": 5,
    "put_and_remove": 3,
    "probe_and_put": 2,
    "list_and_change": 3,
    "look_around": 6,
    "use_leader": 1,
    "move_on": 1.5,
}
ON_THE_WAY = ("lose_messages", "delay_messages", "ambush_message", "ambush_process", "hold_up_uploads")

WRITTEN = "done: a file is written without an inode"
DELETED = "done: a file is deleted without an inode"
IN_BUCKET = "check: the bucket has what was acknowledged"
TRUE_LISTING = "check: a listing has the versions that its paths may have"
TRULY_TAKEN = "check: a name is only taken where there may be a file"
CHECKS = (WRITTEN, DELETED, IN_BUCKET, TRUE_LISTING, TRULY_TAKEN)


class Changer(Visitor):
    _cluster: ChangingCluster
    visit_pauses_s = (0.01, 0.01, 1.0)

    def _choose(self, names: tuple[str, ...] = NAMES) -> tuple[str, str]:
        return self._cluster.visited[-1], self.rng.choice(names)

    async def move_on(self) -> None:
        await self._visit()

    async def put(self) -> None:
        await self._put(*self._choose(), overwrite=True)

    async def put_new(self) -> None:
        await self._put(*self._choose((NEW, NEW, *OBJECTS)), overwrite=False)

    async def remove(self) -> None:
        await self._remove(*self._choose())

    async def put_and_remove(self) -> None:
        """The condition of a new file holds again after its deletion, so a late request could bring it back."""
        folder = await self._visit()
        await self._put(folder, NEW, overwrite=self.rng.random() < 0.5)
        await self._remove(folder, NEW)

    async def probe_and_put(self) -> None:
        """A page at the worker says that the name is missing."""
        await self._put(await self._visit_and_probe(), NEW, overwrite=False)

    async def list_and_change(self) -> None:
        """The leader has a young listing of the folder."""
        folder, name = self._choose()
        await self._list(folder)
        await (self._put(folder, name, overwrite=True) if self.rng.random() < 0.6 else self._remove(folder, name))
        await self._list(folder)

    async def use_leader(self) -> None:
        """Both routes meet at one path."""
        folder, name = self._choose()
        if self.rng.random() < 0.5:
            await self.write_whole(f"{folder}/{name}", "CACHE_THROUGH")
        else:
            with suppress(NotFound):
                await self.fs.get_status(f"{folder}/{name}")
        await self._look(folder, [name])

    async def _put(self, folder: str, name: str, *, overwrite: bool) -> None:
        cluster, path = self._cluster, f"{folder}/{name}"
        data = cluster.new_version(len(self._history.names) + 100)
        options = {"write_type": self.rng.choices(STORED_TYPES, [4, 1])[0], "overwrite": overwrite}
        change = self._begin_write(path, data, options)
        try:
            with self.making(change, refusals=() if overwrite else (AlreadyExists,)):
                await self.fs.write_bytes(path, data, **options)
        except AlreadyExists:
            cluster.count(TRULY_TAKEN)
            check(self._history.contents(path, change.begin_s) != {ABSENT}, f"{self.name} finds the free {path} taken")
            raise
        if not overwrite:
            self._checker.created(change)
        await self._check_done(change, WRITTEN, folder, name)

    async def _remove(self, folder: str, name: str) -> None:
        path = f"{folder}/{name}"
        self._cluster.trace(self.name, f"deletes {path}")
        change = self._history.begin(path, "delete", ABSENT)
        try:
            with self.making(change, refusals=(NotFound,)):
                await self.fs.delete(path)
        except NotFound:
            self._checker.missed(self.name, path, change.begin_s)
            raise
        except OtherVersionKept:
            writes = [each for each in self._history.changes[path][1:] if each.content != ABSENT]
            has_failed = any(each.outcome is Outcome.UNKNOWN for each in writes)
            check(has_failed, f"{self.name} may not delete {path}, although only the cluster has written it")
            raise
        await self._check_done(change, DELETED, folder, name)

    async def _check_done(self, change: Change, what: str, folder: str, name: str) -> None:
        cluster = self._cluster
        if change.path not in cluster.had_inodes:
            cluster.count(what)
        if key_of(change.path) not in cluster.bucket.came_back:
            cluster.check_bucket(change.path, change.begin_s)
        await self._look(folder, [name])

    async def _list(self, folder: str) -> None:
        """List as a mount does, which gives no file an inode."""
        cluster, began_s = self._cluster, self._cluster.now_s
        cluster.trace(self.name, f"lists {folder}")
        listed = await self.fs.list_status(folder, with_ids=False)
        lengths = {each.path: each.length for each in listed}
        unfinished = {each.path for each in listed if not each.is_completed}
        for path in sorted({f"{folder}/{name}" for name in NAMES if "/" not in name} - unfinished):
            cluster.count(TRUE_LISTING)
            allowed = self._history.contents(path, began_s)
            length = lengths.get(path)
            check(
                length in {each.data and len(each.data) for each in allowed},
                f"{self.name} has listed length {length} of {path}, which has {self._history.describe(allowed)}",
            )


class ChangingCluster(OwningCluster):
    """had_inodes  the paths that have had one"""

    module = "tests.sim.cluster.changed"
    client_type = Changer
    operations = OPERATIONS
    fault_pauses_s = (1.5, 3.0, 5.0)

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.properties["alluxio.underfs.metadata.max.age"] = self.rng.choice(["60s", "60s", "2s"])
        self.had_inodes: set[str] = set()

    @staticmethod
    def fault_kinds(rng: random.Random) -> list[str]:
        other = rng.choice([kind for kind in faults.KINDS if kind not in faults.DESTRUCTIVE])
        return [*rng.sample(ON_THE_WAY, 2), other, rng.choice((*CRASHES, *faults.OUTLASTING_LEASES))]

    def _after_step(self) -> None:
        if self.data_checker.is_due:
            self.had_inodes.update(self.data_checker.inodes)
        super()._after_step()

    def check_bucket(self, path: str, since_s: float) -> None:
        self.count(IN_BUCKET)
        allowed, stored = self.history.contents(path, since_s), self.bucket.content(key_of(path))
        check(
            stored in {each.data for each in allowed},
            f"{path} must have one of {self.history.describe(allowed)}; the bucket has {self.history.name(stored)}",
        )

    async def _read_everything(self, admin: Client) -> None:
        await asyncio.sleep(self.bucket.late_until_s - self.now_s)
        for path in (f"{folder}/{name}" for folder in self.visited for name in NAMES):
            self.check_bucket(path, self.now_s)
        for folder in self.visited:
            with suppress(NotFound):
                await admin.read_bytes(f"{folder}/{NEW}")
        await super()._read_everything(admin)


if __name__ == "__main__":
    plain.main(ChangingCluster)
