"""Files that a worker reports together are published in groups, if their under storage is a folder."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from pyalluxio.errors import Busy, DiskFull, NoMajority, NotLeader
from pyalluxio.master.persist.publish_together import GROUP_FILES_MAX
from pyalluxio.ufs import CreateOptions, UfsStatus
from pyalluxio.ufs.local import writing
from tests.support.master.master_harness import CACHE_THROUGH, Disk, Harness, settle
from tests.support.waiting import until


class Folder:
    """A master on a folder, and a worker that has written files there under their temporary names."""

    def __init__(self, root: Path, cluster: Harness, worker_id: int) -> None:
        self.root, self.cluster, self.worker_id = root, cluster, worker_id
        self.file_ids: list[int] = []

    async def write(self, *paths: str) -> None:
        for path in paths:
            info = await self.cluster.cached_file(path, [self.worker_id], len(path), persist_wait_ms=0)
            await self.cluster.set(path, owner=self.root.owner())
            self.file_ids.append(info.fileId)
            written = Path(self.cluster.temp_path(info.fileId, str(self.root)))
            written.parent.mkdir(exist_ok=True)
            written.write_text(path)
            written.chmod(0o644)

    async def report(self) -> None:
        await self.cluster.heartbeat(self.worker_id, self.file_ids)

    async def persisted(self) -> dict[str, str]:
        """Return what the storage has for each file that counts as persisted."""
        infos = await self.cluster.infos("/", recursive=True)
        return {info.path: Path(info.ufsPath).read_text() for info in infos if info.persisted and not info.folder}


@pytest.fixture
async def folder(tmp_path: Path) -> AsyncIterator[Folder]:
    if os.getuid() != 0:
        pytest.skip("the files of the test's master belong to root")
    disk = Disk(**{"alluxio.master.mount.table.root.ufs": str(tmp_path)})
    disk.ufs.paths = lambda: ["/"]  # type: ignore[method-assign]
    async with disk.master() as cluster:
        worker_id = await cluster.worker()
        await cluster.heartbeat(worker_id)
        for path in ("/a", "/b"):
            await cluster.mkdir(path, write_type=CACHE_THROUGH)
        yield Folder(tmp_path, cluster, worker_id)
    disk.check()


async def test_each_folder_is_synced_once_for_a_group(folder: Folder, monkeypatch: pytest.MonkeyPatch) -> None:
    """After the last rename: a name that a power cut undoes belongs to a file that may be evicted by then."""
    paths = [f"/{'ab'[number % 2]}/{number}" for number in range(GROUP_FILES_MAX)]
    await folder.write(*paths)
    synced: list[int] = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(len(os.listdir(descriptor))))  # noqa: PTH208
    await folder.report()
    assert synced == [GROUP_FILES_MAX // 2] * 2
    assert await folder.persisted() == {path: path for path in paths}
    infos = await folder.cluster.infos("/", recursive=True, interval_ms=0)
    assert {info.fileId for info in infos if not info.folder} == {*folder.file_ids}, "the fingerprints match"
    persistence = folder.cluster.master.persistence
    assert (len(persistence), persistence.persisted_count) == (0, GROUP_FILES_MAX)


async def test_unusual_files_are_published_one_by_one(folder: Folder) -> None:
    await folder.write("/a/1", "/a/theirs", "/a/deleted", "/new/f", "/b/vanished", "/a/2")
    await folder.cluster.infos("/", recursive=True)
    (folder.root / "a/theirs").write_text("another program's")
    (folder.root / "b").rmdir()
    await folder.cluster.delete("/a/deleted")
    await folder.report()
    [kept] = await folder.cluster.names("/.alluxio_conflicts/root")
    usual = {path: path for path in ("/a/1", "/new/f", "/b/vanished", "/a/2")}
    assert await folder.persisted() == usual | {kept: "/a/theirs", "/a/theirs": "another program's"}
    assert sorted(path.name for path in (folder.root / "a").iterdir()) == ["1", "2", "theirs"]
    assert (folder.root / "a/theirs").read_text() == "another program's"


async def test_a_file_that_is_renamed_before_the_lock_leaves_its_group(
    folder: Folder, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its rename is proposed when the group is formed, and committed when the group is planned."""
    await folder.write("/a/1", "/a/2", "/a/old")
    locks, publish, locked = folder.cluster.master.file_system.locks, writing._publish_written, []

    def publish_written(source: str, target: str, options: CreateOptions) -> UfsStatus | None:
        locked.append(locks.blocks(target.removeprefix(str(folder.root))))
        return publish(source, target, options)

    monkeypatch.setattr(writing, "_publish_written", publish_written)
    journal = folder.cluster.journal
    journal.is_held = True
    reporting = asyncio.create_task(folder.report())
    await settle()
    renaming = asyncio.create_task(folder.cluster.rename("/a/old", "/b/new"))
    await settle()
    journal.commit_one()
    await settle()
    journal.release()
    await asyncio.gather(reporting, renaming)
    assert await folder.persisted() == {"/a/1": "/a/1", "/a/2": "/a/2", "/b/new": "/a/old"}
    assert (locked, (folder.root / "a/old").exists()) == ([True] * 3, False)


async def test_the_next_leader_records_a_group_that_has_its_names(
    folder: Folder, monkeypatch: pytest.MonkeyPatch
) -> None:
    await folder.write("/a/1", "/a/2")
    journal, sync_name = folder.cluster.journal, writing._sync_name
    monkeypatch.setattr(writing, "_sync_name", lambda path: setattr(journal, "is_held", True))
    reporting = asyncio.create_task(folder.report())
    await until(lambda: journal.is_held and journal.pending)
    monkeypatch.setattr(writing, "_sync_name", sync_name)
    journal.lose()
    with pytest.raises(NotLeader):
        await reporting
    journal.release()
    journal.lead()
    await until(lambda: folder.cluster.master.is_serving)
    await folder.cluster.rename("/a/1", "/b/1")
    await until(lambda: folder.cluster.master.persistence.persisted_count == 2)
    assert await folder.persisted() == {"/b/1": "/a/1", "/a/2": "/a/2"}
    assert not (folder.root / "a/1").exists()


@pytest.mark.parametrize("refusal", [NoMajority("No answer."), DiskFull("Full."), Busy(), NotLeader("Hand-over.")])
@pytest.mark.parametrize("paths", [("/a/1",), ("/a/1", "/a/2")], ids=["alone", "group"])
async def test_a_file_stays_deleted_after_the_record_of_its_publication_was_refused(
    folder: Folder, monkeypatch: pytest.MonkeyPatch, paths: tuple[str, ...], refusal: Exception
) -> None:
    """It had its name in the storage but did not count as persisted, so its deletion left it there."""
    await folder.write(*paths)
    propose, stored, deletions = folder.cluster.journal.propose, folder.root / "a/1", []

    def refuse_once(data: bytes, *, makes_room: bool = False) -> object:
        if stored.exists() and not deletions:
            deletions.append(asyncio.create_task(folder.cluster.delete("/a/1")))
            raise refusal
        return propose(data, makes_room=makes_room)

    monkeypatch.setattr(folder.cluster.journal, "propose", refuse_once)
    await folder.report()
    [deleting] = deletions
    await deleting
    assert [info.path for info in await folder.cluster.infos("/a", interval_ms=0)] == [*paths[1:]]
    assert not stored.exists()
