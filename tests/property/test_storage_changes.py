"""Others change the under storage at random, while users work and metadata is synced: no only copy may be lost."""

from __future__ import annotations

import random

import pytest
from tests.support.master.master_harness import ASYNC_THROUGH, CACHE_THROUGH, DAY_MS, MUST_CACHE, Disk, Harness

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError
from pyalluxio.master.state.inode_tree import path_of
from pyalluxio.master.state.tx import INODES
from pyalluxio.wire.gen import file_system_master_pb2 as messages

STEPS = 300
NAMES = ("a", "b", "c")
WAIT = messages.ScheduleAsyncPersistencePOptions(persistenceWaitTime=DAY_MS)


class Story:
    """One run: what exists only in the cluster, and what others have put into the storage."""

    def __init__(self, seed: int, cluster: Harness) -> None:
        self.rng = random.Random(seed)
        self.cluster = cluster
        self.own: dict[int, str] = {}  # file id -> path
        self.foreign: dict[bytes, str] = {}  # content -> path in the storage
        self.number = 0
        self.most = (0, 0)  # how many of both there were at once
        self.done: list[str] = []

    def path(self) -> str:
        return "/" + "/".join(self.rng.choice(NAMES) for _ in range(self.rng.randint(1, 3)))

    async def step(self) -> None:
        kind = self.rng.choice(["write"] * 4 + ["put", "lose", "rename", "sync"] * 2 + ["through", "mkdir", "delete"])
        path, new_path = self.path(), self.path()
        self.number += 1
        self.done.append(f"{kind} {path} {new_path}")
        try:
            await getattr(self, f"_{kind}")(path, new_path)
        except AlluxioError as error:
            self.done[-1] += f": {error}"

    # --- users -----------------------------------------------------------------------------------------------------

    async def _write(self, path: str, _: str) -> None:
        waits = self.rng.random() < 0.5
        info = await self.cluster.create(path, write_type=ASYNC_THROUGH if waits else MUST_CACHE)
        self.own[info.fileId] = path
        await self.cluster.complete(path, **({"asyncPersistOptions": WAIT} if waits else {}))

    async def _through(self, path: str, _: str) -> None:
        await self.cluster.through_file(f"{path}{self.number}")

    async def _mkdir(self, path: str, _: str) -> None:
        await self.cluster.mkdir(path, write_type=self.rng.choice([MUST_CACHE, CACHE_THROUGH]))

    async def _rename(self, path: str, new_path: str) -> None:
        await self.cluster.rename(path, new_path)
        for file_id, at in self.own.items():
            if paths.has_prefix(at, path):
                self.own[file_id] = new_path + at[len(path) :]

    async def _delete(self, path: str, _: str) -> None:
        try:
            await self.cluster.delete(path, recursive=True)
        finally:
            # Refused for one file, it deletes the others all the same.
            for file_id, at in list(self.own.items()):
                if paths.has_prefix(at, path) and self.path_of(file_id) is None:
                    del self.own[file_id]
            stored = await self.stored()
            for content, _at in list(self.foreign.items()):
                if content not in stored and paths.has_prefix(self.foreign[content], f"/data{path}"):
                    del self.foreign[content]

    # --- others ----------------------------------------------------------------------------------------------------

    async def _put(self, path: str, _: str) -> None:
        ufs_path = f"/data{path}"
        if await self.cluster.ufs.status(ufs_path) is None:
            content = f"{self.number}".encode()
            await self.cluster.ufs.put(ufs_path, content)
            self.foreign[content] = ufs_path

    async def _lose(self, path: str, _: str) -> None:
        ufs_path = f"/data{path}"
        found = await self.cluster.ufs.status(ufs_path)
        if found is not None and found.is_directory:
            await self.cluster.ufs.delete_directory(ufs_path, recursive=True)
        elif found is not None:
            await self.cluster.ufs.delete_file(ufs_path)
        stored = await self.stored()
        self.foreign = {content: at for content, at in self.foreign.items() if content in stored}

    async def _sync(self, path: str, _: str) -> None:
        if self.rng.random() < 0.3:
            await self.cluster.status(path, interval_ms=0)
        elif self.rng.random() < 0.5:
            await self.cluster.names(path, load=messages.ALWAYS)
        else:
            await self.cluster.names(self.rng.choice(["/", path]), interval_ms=0, recursive=self.rng.random() < 0.7)

    # --- what must hold --------------------------------------------------------------------------------------------

    def path_of(self, file_id: int) -> str | None:
        with self.cluster.store.read() as view:
            inode = view.get(INODES, file_id)
            return None if inode is None else path_of(view, inode)

    async def stored(self) -> dict[bytes, str]:
        """Return what is in the storage: path by content."""
        found = {}
        async for name, status in self.cluster.ufs.list_recursive("/data"):
            if not status.is_directory:
                found[await self.cluster.ufs.read(f"/data/{name}", 0, 99)] = f"/data/{name}"
        return found

    async def check(self) -> None:
        assert {file_id: self.path_of(file_id) for file_id in self.own} == self.own
        stored = await self.stored()
        assert self.foreign.keys() <= stored.keys()
        self.foreign = {content: stored[content] for content in self.foreign}
        self.most = max(self.most[0], len(self.own)), max(self.most[1], len(self.foreign))


@pytest.mark.parametrize("seed", range(3))
async def test_no_only_copy_is_lost(seed: int) -> None:
    disk = Disk()
    async with disk.master() as cluster:
        story = Story(seed, cluster)
        for _ in range(STEPS):
            await story.step()
            try:
                await story.check()
            except AssertionError:
                print("\n".join(story.done[-40:]))
                raise
        assert min(story.most) >= 3, "hardly anything was at stake"
    disk.check()
