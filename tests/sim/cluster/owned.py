"""A run on objects that another program has put into the bucket, so that workers own them when they are changed.

    python -m tests.sim.cluster.owned SEED [EVENTS]       replays a run, and prints its last events

A change gives its path an inode, which ends the ownership. So each change takes a new folder of the data set: a client
looks at its names, changes a file or the whole folder, and looks again. The other clients look at the same folder
meanwhile. Some looks are those of a guest, to whom a `chmod` may have closed the path.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Sequence

from pyalluxio import path as paths
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.errors import AlluxioError, NotFound, PermissionDenied
from pyalluxio.master.forgetting.forgetting import BUDGET, GRACE
from tests.sim.checker import check
from tests.sim.cluster import cluster as plain
from tests.sim.cluster import faults
from tests.sim.cluster.history import ABSENT, Content, History
from tests.sim.cluster.servers import configuration
from tests.sim.cluster.workload import Client, key_of

FOLDERS = tuple(f"/set/{number}" for number in range(40))
OBJECTS, NEW, MOVED = ("0", "1", "deep/2"), "new", "-moved"
NAMES = (*OBJECTS, NEW)
PATHS = tuple(f"{folder}{end}/{name}" for folder in FOLDERS for end in ("", MOVED) for name in NAMES)
KEYS = frozenset(map(key_of, PATHS))
CHANGES = (
    "create_file",
    "replace_file",
    "delete_file",
    "rename_file",
    "close_file",
    "create_folder",
    "delete_folder",
    "rename_folder",
    "close_folder",
)
OPERATIONS = {"look_around": 3, "list_folder": 1} | dict.fromkeys(CHANGES, 1)
CRASHES = ("kill_some_worker", "restart_worker", "kill_some_master")
CLOSED, OPEN = Content(b"closed"), ABSENT
A_FOLDER = b"a folder"  # as the content of its path

TRUE_STATUS = "check: a status is that of a version which its path may have"
ONE_VERSION = "check: an id stands for one version"
PERMITTED = "check: a guest reads only what may be open"
TRULY_CLOSED = "check: a guest is refused only what may be closed"
CHECKS = (TRUE_STATUS, ONE_VERSION, PERMITTED, TRULY_CLOSED)


class Visitor(Client):
    _cluster: OwningCluster
    visit_pauses_s: tuple[float, ...] = (0.01, 2.0, 3.0)  # for a fault to meet the owners of a new folder

    async def run(self) -> None:
        own = configuration(self._cluster, "client", self.host, {"alluxio.security.login.username": "guest"})
        async with await AsyncFileSystem.connect(configuration=own, cluster_defaults=False) as self._guest:
            await super().run()

    # --- looks -------------------------------------------------------------------------------------------------------

    async def look_around(self) -> None:
        """Look at a folder that is being changed, and at an earlier one, which may be under a new lease by now."""
        for folders in (self._cluster.visited[-3:], self._cluster.visited):
            await self._look(self.rng.choice(folders))

    async def list_folder(self) -> None:
        folder, began_s = self.rng.choice(self._cluster.visited[-3:]), self._cluster.now_s
        self._cluster.trace(self.name, f"lists {folder}")
        try:
            listed = {each.path for each in await self.fs.list_status(folder)}
        except NotFound:
            listed = set()
        for path in (f"{folder}/{name}" for name in NAMES if "/" not in name):
            if path not in listed:
                self._checker.missed(self.name, path, began_s)
            else:
                check(self._history.contents(path, began_s) != {ABSENT}, f"{self.name} has listed the missing {path}")

    async def _look(self, folder: str, names: Sequence[str] = NAMES) -> None:
        """Look at some names at once: an answer that has outlived a change would not last long."""
        ways = self.rng.choices([self.read_bytes, self._read_as_guest, self._stat, self._read_slowly], k=len(names))
        looks = [way(f"{folder}/{name}") for way, name in zip(ways, names, strict=True)]
        for error in await asyncio.gather(*looks, return_exceptions=True):
            if error is not None and not isinstance(error, AlluxioError):
                raise error

    async def _stat(self, path: str) -> None:
        cluster, began_s = self._cluster, self._cluster.now_s
        cluster.trace(self.name, f"looks up {path}")
        try:
            status = (await self.fs.routes.stat(path, confirm_absence=self.rng.random() < 0.2)).status
        except NotFound:
            self._checker.missed(self.name, path, began_s)
            return
        if status.is_completed and not status.is_directory:
            cluster.count(TRUE_STATUS)
            allowed = self._history.contents(path, began_s)
            check(
                any(each.data is not None and len(each.data) == status.length for each in allowed),
                f"{self.name} has read length {status.length} of {path}, which has {self._history.describe(allowed)}",
            )
            cluster.note_id(status.file_id, status.length)

    async def _read_slowly(self, path: str) -> None:
        """Between the open and the read, the object may be handed over, or its worker may die."""
        began_s = self._cluster.now_s
        async with await self._open(path) as file:
            self._cluster.note_id(file.status.file_id, file.length)
            await self._pause()
            try:
                data = await file.read()
            except NotFound as error:
                is_changed = len(self._history.contents(path, began_s)) > 1
                check(is_changed, f"{self.name} does not find the open file {path}, which is unchanged: {error}")
                raise
        self._checker.read(self.name, path, began_s, [(0, None, data)])

    async def _read_as_guest(self, path: str) -> None:
        cluster, began_s = self._cluster, self._cluster.now_s
        cluster.trace(self.name, f"reads {path} as a guest")
        try:
            data = await self._guest.read_bytes(path)
        except NotFound:
            self._checker.missed(self.name, path, began_s)
        except PermissionDenied:
            cluster.count(TRULY_CLOSED)
            check(CLOSED in cluster.modes.contents(path, began_s), f"{self.name} is refused the open {path}")
        else:
            self._checker.read(self.name, path, began_s, [(0, None, data)])
            cluster.count(PERMITTED)
            check(OPEN in cluster.modes.contents(path, began_s), f"{self.name} has read the closed {path} as a guest")

    # --- changes -----------------------------------------------------------------------------------------------------

    async def _visit(self) -> str:
        """Return a new folder, after its workers had the chance to own its objects."""
        visited = self._cluster.visited
        if len(visited) == len(FOLDERS):
            raise NotFound("The data set has no further folder.")
        visited.append(folder := FOLDERS[len(visited)])
        await self._look(folder)
        await asyncio.sleep(self.rng.random() * self.rng.choice(self.visit_pauses_s))
        return folder

    async def _write(self, folder: str, name: str) -> None:
        await self.write_whole(f"{folder}/{name}", self.rng.choice(["CACHE_THROUGH", "ASYNC_THROUGH", "MUST_CACHE"]))
        await self._look(folder, [name])

    async def _visit_and_probe(self) -> str:
        """Like `_visit`; after so many lookups of the missing name, its worker answers them from a page."""
        folder = await self._visit()
        for _ in range(5):
            await self._stat(f"{folder}/{NEW}")
        return folder

    async def create_file(self) -> None:
        await self._write(folder := await self._visit_and_probe(), NEW)
        await self._stat(f"{folder}/{NEW}")

    async def create_folder(self) -> None:
        path = f"{await self._visit_and_probe()}/{NEW}"
        self._cluster.trace(self.name, f"creates the folder {path}")
        with self.making(self._history.begin(path, self.doing, Content(A_FOLDER))):
            await self.fs.create_directory(path)
        await self._stat(path)

    async def replace_file(self) -> None:
        await self._write(await self._visit(), self.rng.choice(OBJECTS))

    async def delete_file(self) -> None:
        folder, name = await self._visit(), self.rng.choice(OBJECTS)
        await self.delete(f"{folder}/{name}")
        await self._look(folder, [name, name])

    async def rename_file(self) -> None:
        folder, name = await self._visit(), self.rng.choice(OBJECTS)
        with self.making(*self.begin_transfer(f"{folder}/{name}", f"{folder}/{NEW}")):
            await self.fs.rename(f"{folder}/{name}", f"{folder}/{NEW}")
        await self._look(folder, [name, NEW])

    async def delete_folder(self) -> None:
        folder = await self._visit()
        self._cluster.trace(self.name, f"deletes {folder}")
        with self.making(*(self._history.begin(f"{folder}/{name}", "delete", ABSENT) for name in OBJECTS)):
            await self.fs.delete(folder, recursive=True, unchecked=self.rng.random() < 0.5)
        await self._look(folder)

    async def rename_folder(self) -> None:
        folder = await self._visit()
        moves = [self.begin_transfer(f"{folder}/{name}", f"{folder}{MOVED}/{name}") for name in OBJECTS]
        with self.making(*(change for move in moves for change in move)):
            await self.fs.rename(folder, folder + MOVED)
        await self._look(folder)
        await self._look(folder + MOVED)

    async def close_file(self) -> None:
        await self._close(f"{await self._visit()}/{self.rng.choice(OBJECTS)}")

    async def close_folder(self) -> None:
        await self._close(await self._visit())

    async def _close(self, top: str) -> None:
        closed = [path for path in PATHS if paths.has_prefix(path, top)]
        self._cluster.trace(self.name, f"closes {top}")
        with self.making(*(self._cluster.modes.begin(path, "chmod", CLOSED) for path in closed)):
            await self.fs.set_attribute(top, mode=0o700)
        if top in FOLDERS:
            await self.read_bytes(closed[0])  # under a new lease
        for path in closed:
            await self._read_as_guest(path)


class OwningCluster(plain.Cluster):
    """modes  says which paths may be closed to the guest, as `history` says what they may contain"""

    module = "tests.sim.cluster.owned"
    client_type = Visitor
    operations = OPERATIONS
    master_counts = (1, 1, 3)
    worker_counts = (2, 2, 3)
    fault_pauses_s = (3.0, 5.0)

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.properties["alluxio.underfs.metadata.max.age"] = self.rng.choice(["immutable", "60s", "60s", "2s"])
        if seed % 4 == 0:
            self.properties |= {BUDGET: "1", GRACE: "200ms", "alluxio.master.worker.connect.wait.time": "1s"}
        self.modes = History(PATHS, self.loop.time, self.data_changed)
        self.visited = [FOLDERS[0]]
        self._lengths: dict[int, int] = {}  # by file id; no two versions have the same
        for path in PATHS:
            self.history.start(path, ABSENT)
        for path in (f"{folder}/{name}" for folder in FOLDERS for name in OBJECTS):
            self.history.start(path, Content(data := self.new_version(self.new_length(self.rng)), True))
            self.bucket.preload(key_of(path), data, age_s=self.rng.choice([0, 3600, 3600, 3600]))

    @staticmethod
    def fault_kinds(rng: random.Random) -> list[str]:
        """Have few, since each of them ends the leases for a while."""
        other = rng.choice([kind for kind in faults.KINDS if kind not in faults.DESTRUCTIVE])
        return [other, rng.choice(CRASHES), rng.choice(faults.OUTLASTING_LEASES)]

    def new_length(self, rng: random.Random) -> int:
        """A few are too long to come with the reply to an open."""
        return len(self.history.names) + (270_000 if rng.random() < 0.1 else 100)

    def is_file(self, key: str) -> bool:
        return key in KEYS or super().is_file(key)

    def note_id(self, file_id: int, length: int) -> None:
        self.count(ONE_VERSION)
        check(self._lengths.setdefault(file_id, length) == length, f"two versions have the id {file_id}")

    async def _prepare(self, admin: Client) -> None:
        await admin.write_whole("/a/0", "CACHE_THROUGH")
        await asyncio.sleep(1.0)  # for the leader to give each worker its slots
        for name in OBJECTS:
            await admin.read_bytes(f"{FOLDERS[0]}/{name}")

    async def _read_everything(self, admin: Client) -> None:
        """Also read the data set: a deleted object could return with a worker that was away."""
        for path in (f"{folder}/{name}" for folder in self.visited for name in OBJECTS):
            try:
                await admin.read_bytes(path)
            except AlluxioError as error:
                check(isinstance(error, NotFound), f"{path} cannot be read: {error}")
        await super()._read_everything(admin)


if __name__ == "__main__":
    plain.main(OwningCluster)
