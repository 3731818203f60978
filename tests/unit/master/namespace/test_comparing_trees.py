"""What clients make of many comparisons: walks over whole trees, and repairs that lose nothing."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncIterator, Callable
from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio.cli.fs import sync_task
from pyalluxio.client import file_info
from pyalluxio.client.admin.consistency_walk import ConsistencyWalk
from pyalluxio.client.admin.metadata_walk import MetadataWalk
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.client.options import Defaults
from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import AlluxioError, FailedPrecondition, FileDoesNotExist, NotFound
from pyalluxio.ufs.interface import TreePage
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.fscommon_pb2 import ONE
from pyalluxio.wire.methods import Method
from pyalluxio.wire.server.handlers import Call, Identity
from tests.support.master.master_harness import OWNER, Disk, Harness, MemoryStorage
from tests.support.storage.memory_ufs import MemoryUfs
from tests.support.waiting import until, until_answered


class NearMaster(MasterClient):
    """A client that calls the master in its own process."""

    def __init__(self, cluster: Harness, user: str = OWNER) -> None:
        self.cluster = cluster
        self.user = user

    async def call(self, rpc: Method, request: Any, **_: Any) -> Any:
        return await self.cluster.call(rpc.snake_name, request, self.user)

    async def list_status(
        self, path: str, options: Any, unanswered: Callable[[str], None] | None = None
    ) -> AsyncIterator[list[file_info.FileInfo]]:
        request = messages.ListStatusPRequest(path=path, options=options)
        async for data in self.cluster.service.list_status(request, Call(Identity(self.user, self.user))):
            page = (
                data
                if isinstance(data, messages.ListStatusPResponse)
                else messages.ListStatusPResponse.FromString(data)
            )
            if page.unanswered and unanswered is not None:
                unanswered(page.unanswered)
            yield [file_info.file_info(one) for one in page.fileInfos]


def client(cluster: Harness, user: str = OWNER) -> AsyncFileSystem:
    master = NearMaster(cluster, user)
    context = SimpleNamespace(master=master, lookups=master, defaults_at=lambda path: Defaults(), clock=time.monotonic)
    context.loop = asyncio.get_running_loop()
    return AsyncFileSystem(context, None)  # type: ignore[arg-type]


async def differing(fs: AsyncFileSystem, path: str) -> list[str]:
    return [found async for found in ConsistencyWalk(fs).differing(path)]


async def test_repairs_keep_what_only_the_cluster_has() -> None:
    """The official repair deletes a vanished folder with everything in it, also the only copy of a job's result."""
    disk = Disk()
    async with disk.master() as cluster:
        fs = client(cluster)
        for name in ("/d/changed", "/d/e/gone", "/d/gone"):
            await cluster.through_file(name)
        for name in ("/d/e/result", "/d/taken"):
            await cluster.create(name)
            await cluster.complete(name)
        assert await differing(fs, "/d") == []
        await disk.ufs.put("/data/d/changed", b"another content")
        await disk.ufs.put("/data/d/taken", b"of another program")
        await disk.ufs.put("/data/d/new")
        await disk.ufs.delete_directory("/data/d/e", recursive=True)
        await disk.ufs.delete_file("/data/d/gone")
        wrong = ["/d/changed", "/d/e", "/d/e/gone", "/d/e/result", "/d/gone", "/d/new", "/d/taken"]
        assert await differing(fs, "/d") == await fs.inconsistent_paths("/d") == wrong
        walk = ConsistencyWalk(fs)
        for path in wrong[:-1]:
            await walk.repair(path)
        with pytest.raises(FailedPrecondition, match="/d/taken was not repaired: it exists only in Alluxio"):
            await walk.repair("/d/taken")
        assert await differing(fs, "/d") == ["/d/taken"]
        assert await cluster.names("/d", recursive=True) == ["/d/changed", "/d/e", "/d/e/result", "/d/new", "/d/taken"]
        assert (await fs.get_status("/d/changed")).length == 15
    disk.check()


async def test_a_vanished_folder_that_the_user_may_not_list_does_not_end_the_walk() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        for name in ("/d/a/secret", "/d/b"):
            await cluster.through_file(name)
        await cluster.set("/d/a", mode=0o700)
        await disk.ufs.delete_directory("/data/d/a", recursive=True)
        await disk.ufs.delete_file("/data/d/b")
        walk = ConsistencyWalk(client(cluster, "eve"))
        assert [found async for found in walk.differing("/d")] == ["/d/a", "/d/b"]
        (failure,) = walk.failures
        assert "/d/a was not checked: Permission denied" in str(failure)


async def test_a_folder_that_appeared_on_both_sides_can_be_repaired() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        fs = client(cluster)
        await cluster.mkdir("/both")
        await disk.ufs.put("/data/both/f")
        assert await differing(fs, "/both") == ["/both"]
        await ConsistencyWalk(fs).repair("/both")
        assert await differing(fs, "/both") == ["/both/f"]
        await ConsistencyWalk(fs).repair("/both/f")
        assert await differing(fs, "/both") == []
    disk.check()


async def test_loading_names_each_directory_that_failed() -> None:
    """`loadMetadata` of 2.9 reports success, and a third of the tables is missing."""
    disk = Disk()
    async with disk.master() as cluster:
        fs = client(cluster)
        for name in ("/t/a/x", "/t/b/y", "/t/b/c/z"):
            await disk.ufs.put(f"/data{name}")
        walk = MetadataWalk(fs, compares=False)
        await walk.load("/t", recursive=True)
        assert (walk.paths, walk.directories, walk.failed) == (6, 4, 0)
        await disk.ufs.put("/data/t/b/new")
        await disk.ufs.delete_file("/data/t/a/x")
        await MetadataWalk(fs, compares=False).load("/t", recursive=True)
        assert await cluster.names("/t/b", load=messages.NEVER) == ["/t/b/c", "/t/b/new", "/t/b/y"]
        assert await cluster.names("/t/a", load=messages.NEVER) == ["/t/a/x"]
        await MetadataWalk(fs, compares=True).load("/t", recursive=True)
        assert await cluster.names("/t/a", load=messages.NEVER) == []
        with pytest.raises(FileDoesNotExist):
            await MetadataWalk(fs, compares=True).load("/none", recursive=True)
        disk.ufs.break_down("list")
        with pytest.raises(AlluxioError) as caught:
            await MetadataWalk(fs, compares=True).load("/t", recursive=True)
        for name in ("/t", "/t/a", "/t/b", "/t/b/c"):
            assert f"The metadata of {name} was not loaded completely" in str(caught.value)


async def test_marks_for_the_next_access() -> None:
    """`syncDirNextTime true` of 2.9 does nothing, and `false` makes the next listing load new names."""
    disk = Disk()
    async with disk.master() as cluster:
        fs = client(cluster)
        await cluster.through_file("/d/old")
        assert await cluster.names("/d") == ["/d/old"]
        await disk.ufs.put("/data/d/new")
        await fs.needs_sync("/d")
        await fs.skip_sync("/d")
        assert await cluster.names("/d") == ["/d/old"]
        await fs.needs_sync("/d")
        assert await cluster.names("/d") == ["/d/new", "/d/old"]
        await disk.ufs.put("/data/later")
        assert not await cluster.exists("/later", load=messages.NEVER)
        await fs.needs_sync("/later")
        assert await cluster.exists("/later", load=messages.NEVER)


async def test_syncs_that_run_on_the_master(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """`loadMetadata -v2`: an ended one is remembered, a failed one is an error, a cancelled one stops."""
    monkeypatch.setattr("pyalluxio.master.jobs.on_master.sync_run.RETRIES", RetryPolicy.counted(2, 0, 0))
    disk = Disk()
    async with disk.master() as cluster:
        master = NearMaster(cluster)
        for name in ("/t/a", "/t/b/c"):
            await disk.ufs.put(f"/data{name}")
        await sync_task.load(master, "/t", recursive=True, polling_ms=None, form="json")
        (shown,) = json.loads(capsys.readouterr().out)
        assert (shown["state"], shown["compared"]) == ("SUCCEEDED", 4)
        assert [job.record.number for job in cluster.master.jobs.known] == [shown["id"]]
        assert await cluster.names("/t", recursive=True, load=messages.NEVER) == ["/t/a", "/t/b", "/t/b/c"]
        await disk.ufs.delete_file("/data/t/a")
        await sync_task.load(master, "/t/a", recursive=False, polling_ms=None, form="text")
        assert "Load Metadata Completed." in capsys.readouterr().out
        assert not await cluster.exists("/t/a", load=messages.NEVER)
        with pytest.raises(NotFound, match="Task group id 99 not found"):
            await sync_task.get(master, 99, "text")
        with pytest.raises(AlluxioError, match="ended already"):
            await sync_task.cancel(master, shown["id"], "text")

        going = disk.ufs.waiting["list"] = asyncio.Event()
        request = messages.SyncMetadataPRequest(path="/t")
        request.options.loadDescendantType = ONE
        started = await cluster.call("sync_metadata_async", request)
        again = await cluster.call("sync_metadata_async", request)
        assert started.taskGroupId == again.taskGroupId == 1, "the same path is not synced twice at a time"
        await sync_task.cancel(master, 1, "text")
        await until_answered(lambda: has_state(cluster, 1, messages.CANCELED))
        going.set()
        disk.ufs.break_down("list")
        with pytest.raises(AlluxioError, match="The storage is down"):
            await sync_task.load(master, "/t", recursive=True, polling_ms=None, form="text")


async def test_a_sync_ends_with_its_leadership(monkeypatch: pytest.MonkeyPatch) -> None:
    """Another master may have led meanwhile: a file that was deleted there came back with the old listing."""
    disk = Disk()
    is_read, goes_on = asyncio.Event(), asyncio.Event()

    async def tree(self: MemoryStorage, path: str, **options: Any) -> AsyncIterator[TreePage]:
        async for page in MemoryUfs.tree(self, path, **options):
            is_read.set()
            await goes_on.wait()
            yield page

    async with disk.master() as cluster:
        await disk.ufs.put("/data/f")
        monkeypatch.setattr(MemoryStorage, "tree", tree)
        request = messages.SyncMetadataPRequest(path="/")
        request.options.loadDescendantType = ONE
        started = await cluster.call("sync_metadata_async", request)
        await is_read.wait()
        cluster.journal.lose()
        await disk.ufs.delete_file("/data/f")
        cluster.journal.lead()
        await until(lambda: cluster.master.is_serving)
        goes_on.set()
        await until_answered(lambda: has_state(cluster, started.taskGroupId, messages.CANCELED))
        assert await cluster.names("/", load=messages.NEVER) == []
    disk.check()


async def has_state(cluster: Harness, group_id: int, state: int) -> bool:
    reply = await cluster.call("get_sync_progress", messages.GetSyncProgressPRequest(taskGroupId=group_id))
    return [task.state for task in reply.task] == [state]
