"""A file that is written through to a free path: its worker stores it, and then one commit creates it."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from pyalluxio.errors import FileDoesNotExist
from pyalluxio.master.persist import publications
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.block_master_pb2 import CommitBlockPRequest
from tests.unit.master.master_harness import CACHE_THROUGH, OWNER, Disk, Harness, settle
from tests.unit.master.test_create_whole_file import identified
from tests.unit.master.test_publications import ASK, BEGIN, DATA, END, is_waiting, publish, step
from tests.waiting import until


class Writer:
    """Makes the calls of a client for /d/f, and those of its worker."""

    def __init__(self, cluster: Harness, worker_id: int, **changed: Any) -> None:
        self.cluster, self.worker_id = cluster, worker_id
        usual = {"overwrite": True, "replaceWhenComplete": True, "mayBeDeferred": True} | changed
        self.options = messages.CreateFilePOptions(
            blockSizeBytes=10, replicationMax=-1, writeType=CACHE_THROUGH, lengthBytes=len(DATA), **usual
        )

    async def create(self) -> Writer:
        request = messages.CreateFilePRequest(path="/d/f", options=identified(self.options))
        self.created = await self.cluster.call("create_file", request)
        self.info = self.created.fileInfo
        self.named = {"fileId": self.info.fileId, "number": self.info.fileId}
        options = messages.CompleteFilePOptions(fileId=self.info.fileId, ufsLength=len(DATA), xattr={"own": b"1"})
        self.completion = messages.CompleteFilePRequest(path=self.info.path, options=identified(options))
        return self

    async def begin(self) -> None:
        block = CommitBlockPRequest(workerId=self.worker_id, blockId=self.created.onlyBlockId, length=len(DATA))
        block.tierAlias = "MEM"
        await self.cluster.blocks.commit_block(block, None)
        assert (await step(self.cluster, ASK, self.info.ufsPath, fileId=self.info.fileId)).fileId == self.info.fileId
        await step(self.cluster, BEGIN, self.info.ufsPath, **self.named)

    async def end(self) -> None:
        await step(self.cluster, END, self.info.ufsPath, **self.named, **await publish(self.cluster, self.info))

    async def store(self) -> Writer:
        await self.begin()
        await self.end()
        return self

    async def complete(self) -> None:
        await self.cluster.call("complete_file", self.completion)

    async def give_up(self) -> None:
        await self.cluster.delete(self.info.path, unfinishedFileId=self.info.fileId)


async def prepared(cluster: Harness) -> int:
    """Make a stored directory, and return the id of a worker."""
    await cluster.through_file("/d/first")
    return await cluster.worker()


def is_unlocked(cluster: Harness) -> bool:
    return len(cluster.master.file_system.locks) == 0


async def test_one_commit_creates_the_stored_file() -> None:
    """With another fingerprint than the storage's, the next sync would drop its blocks and attributes."""
    disk = Disk()
    async with disk.master() as cluster:
        worker_id = await prepared(cluster)
        before = len(disk.log)
        writer = await (await Writer(cluster, worker_id).create()).store()
        assert (writer.info.mountId, writer.info.owner, len(disk.log)) == (1, OWNER, before)
        await writer.complete()
        assert len(disk.log) == before + 1
        await until(lambda: is_unlocked(cluster))
    async with disk.master() as writer.cluster:
        await writer.complete()
        found = await writer.cluster.status("/d/f")
        assert (found.fileId, found.completed, found.persisted, found.length) == (writer.info.fileId, True, True, 5)
        assert (found.xattr["own"], list(found.blockIds)) == (b"1", [writer.created.onlyBlockId])
        assert "CONTENT_HASH|(len:5" in found.ufsFingerprint
    disk.check()


@pytest.mark.parametrize("reason", ["no overwrite", "taken", "directory not stored"])
async def test_other_files_are_created_at_once(reason: str) -> None:
    """After a fail-over the writer would find its own object in the way, or an old inode would claim it."""
    async with Disk().master() as cluster:
        if reason == "directory not stored":
            await cluster.mkdir("/d")
        else:
            await cluster.through_file("/d/f" if reason == "taken" else "/d/first")
        writer = await Writer(cluster, await cluster.worker(), overwrite=reason != "no overwrite").create()
        assert not writer.created.isDeferred and await cluster.exists(writer.info.path)


@pytest.mark.parametrize("change", ["taken", "directory deleted", "directory not stored", "given up", "stored"])
async def test_no_agreement_once_the_path_has_changed(change: str) -> None:
    """The worker would replace an acknowledged file, or bring a directory back."""
    async with Disk().master() as cluster:
        writer = await Writer(cluster, await prepared(cluster)).create()
        if change == "taken":
            await cluster.through_file("/d/f")
        elif change == "stored":  # if the writer then died, neither version would be left
            await publish(cluster, writer.info, b"theirs")
        elif change == "given up":
            await writer.give_up()
        else:
            await cluster.delete("/d", recursive=True, unchecked=True)
            if change == "directory not stored":
                await cluster.mkdir("/d")
        with pytest.raises(FileDoesNotExist):
            await step(cluster, BEGIN, writer.info.ufsPath, **writer.named)
        assert is_unlocked(cluster)


async def test_the_path_stays_locked_until_the_file_exists() -> None:
    """Otherwise the file could be acknowledged after its object was deleted, or replaced by a rival's."""
    disk = Disk()
    async with disk.master() as cluster:
        worker_id = await prepared(cluster)
        writer, rival = [await Writer(cluster, worker_id).create() for _ in range(2)]
        await writer.store()
        storing = await is_waiting(rival.begin())
        deleting = await is_waiting(cluster.delete("/d", recursive=True, unchecked=True))
        await writer.complete()
        with pytest.raises(FileDoesNotExist):
            await storing
        await deleting
        assert disk.ufs.paths() == ["/data"]
    disk.check()


async def test_a_file_that_was_stored_without_agreement_is_refused() -> None:
    """An official worker asks no one, so another writer may have replaced its object."""
    async with Disk().master() as cluster:
        writer = await Writer(cluster, await prepared(cluster)).create()
        await publish(cluster, writer.info)
        with pytest.raises(FileDoesNotExist, match="write it again"):
            await writer.complete()


@pytest.mark.parametrize("fate", ["dies", "gives up", "gives up earlier", "fail-over"])
async def test_an_object_without_a_file_is_deleted(fate: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """A listing would load it, although its writer has failed."""
    disk = Disk()
    async with disk.master() as cluster:
        writer = await Writer(cluster, await prepared(cluster)).create()
        await writer.begin()
        if fate == "dies":
            monkeypatch.setattr(publications, "SILENT_S", 0.01)
        if fate == "gives up earlier":
            await writer.give_up()
        if fate == "fail-over":
            cluster.journal.lose()
            cluster.journal.lead()
            await until(lambda: cluster.master.is_serving)
            with pytest.raises(FileDoesNotExist):
                await writer.end()
        else:
            await writer.end()
        if fate == "gives up":
            await writer.give_up()
        await until(lambda: is_unlocked(cluster))
        with pytest.raises(FileDoesNotExist):
            await writer.complete()
        assert disk.ufs.paths() == ["/data", "/data/d", "/data/d/first"]


@pytest.mark.parametrize("worker", ["dies", "is interrupted"])
async def test_an_object_that_no_worker_reports_is_loaded(worker: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Unseen, it came back with the next sync after its key was deleted. It may be another program's, so it stays."""
    disk = Disk()
    async with disk.master() as cluster:
        writer = await Writer(cluster, await prepared(cluster)).create()
        assert await cluster.names("/d") == ["/d/first"] and not await cluster.exists("/d/f")
        await writer.begin()
        await publish(cluster, writer.info)
        if worker == "dies":
            monkeypatch.setattr(publications, "SILENT_S", 0.01)
        await step(cluster, BEGIN if worker == "dies" else END, writer.info.ufsPath, **writer.named)
        await until(lambda: is_unlocked(cluster))
        await settle()
        assert await cluster.names("/d") == ["/d/f", "/d/first"]
        await cluster.delete("/d/f")
        assert disk.ufs.paths() == ["/data", "/data/d", "/data/d/first"]


async def test_the_object_of_a_proposed_file_stays(monkeypatch: pytest.MonkeyPatch) -> None:
    """The commit may take longer than the lock is kept, and its writer may give up meanwhile."""
    disk = Disk()
    async with disk.master() as cluster:
        writer = await Writer(cluster, await prepared(cluster)).create()
        await writer.begin()
        monkeypatch.setattr(publications, "SILENT_S", 0.5)
        await writer.end()
        cluster.journal.is_held = True
        completing = asyncio.create_task(writer.complete())
        await settle()
        await until(lambda: is_unlocked(cluster))
        cluster.journal.release()
        await completing
        assert (await cluster.status("/d/f")).persisted and "/data/d/f" in disk.ufs.paths()
    disk.check()
