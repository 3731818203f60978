"""Hidden files that are stored at their final keys, when leaders change, writers die and requests come late."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.errors import AlreadyExists, FileDoesNotExist, InvalidArgument
from pyalluxio.master.ops import live_writers
from pyalluxio.master.persist import publications
from pyalluxio.ufs.fingerprint import written_hash
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import CACHE_THROUGH, Disk, Harness, _operation, eventually
from tests.support.master.publishing import BEGIN, END, is_waiting, step

PATH, KEY = "/d/f", "/data/d/f"
NEW = b"new content"


def bucket() -> Disk:
    disk = Disk()
    disk.ufs.is_object_store = True
    return disk


async def hidden(cluster: Harness, *, replaces: bool = True) -> Any:
    if replaces:
        await cluster.through_file(PATH)
    return await cluster.create(PATH, write_type=CACHE_THROUGH, overwrite=replaces, hiddenUntilComplete=True)


async def send(cluster: Harness, kind: int, info: Any, name: str = "f", **fields: Any) -> Any:
    target = f"{info.ufsPath.rpartition('/')[0]}/{name}"
    return await step(cluster, kind, info.ufsPath, fileId=info.fileId, number=7, targetUfsPath=target, **fields)


async def store(cluster: Harness, data: bytes = NEW) -> dict[str, Any]:
    await cluster.ufs.put(KEY, data)
    status = await cluster.ufs.status(KEY)
    assert status is not None
    return {"length": len(data), "contentHash": status.content_hash}


async def complete(cluster: Harness, info: Any, stored: dict[str, Any]) -> None:
    """Complete and rename a file, as the client does."""
    move = messages.RenamePRequest(path=info.path, dstPath=PATH, options=messages.RenamePOptions(replaceFile=True))
    move.options.commonOptions.ttl = -1
    _operation(move.options.commonOptions, 2)
    content = {"ufsLength": stored["length"], "contentHash": stored["contentHash"]}
    await cluster.complete(info.path, operation=1, fileId=info.fileId, nextRename=move, **content)
    await cluster.call("rename", move)


async def length_here(cluster: Harness) -> int:
    return int((await cluster.status(PATH, interval_ms=-1)).length)


async def test_the_supergroup_replaces_a_file_in_a_sticky_folder() -> None:
    """The worker asks for it, and not as the writer."""
    disk = Disk(**{"alluxio.security.authorization.permission.supergroup": "guests"})
    disk.ufs.is_object_store = True
    async with disk.master() as cluster:
        await cluster.through_file(PATH)
        await cluster.set("/d", mode=0o777, sticky=True)
        wanted: dict[str, Any] = {"write_type": CACHE_THROUGH, "overwrite": True, "hiddenUntilComplete": True}
        assert (await send(cluster, BEGIN, await cluster.create(PATH, user="eve", **wanted))).isFence


async def test_the_path_is_locked_until_it_has_the_new_file() -> None:
    """A rename in between would move the new object with the old file's blocks."""
    async with bucket().master() as cluster:
        info = await hidden(cluster)
        old = await cluster.ufs.status(KEY)
        begun = await send(cluster, BEGIN, info)
        assert old is not None and (begun.ifHash, begun.isFence) == (written_hash(old.content_hash or ""), True)
        stored = await store(cluster)
        await send(cluster, END, info, **stored)
        renaming = await is_waiting(cluster.rename(PATH, "/d/g"))
        await complete(cluster, info, stored)
        await renaming
        moved = await cluster.status("/d/g")
        assert (moved.fileId, moved.length, moved.ttl) == (info.fileId, len(NEW), -1)


@pytest.mark.parametrize("is_replaced", [False, True])
async def test_the_next_leader_looks_at_the_key(*, is_replaced: bool) -> None:
    """The write has succeeded in either case, but it must not hide a version that was stored after it."""
    disk = bucket()
    async with disk.master() as cluster:
        info = await hidden(cluster)
        await send(cluster, BEGIN, info)
        stored = await store(cluster)
    async with disk.master() as cluster:
        await send(cluster, BEGIN, info, isRenewal=True)
        await send(cluster, END, info, **stored)
        later = await store(cluster, b"a later one!") if is_replaced else stored
        await complete(cluster, info, stored)
        assert await length_here(cluster) == later["length"]
        assert ((await cluster.status(PATH)).fileId == info.fileId) is not is_replaced
        assert not await cluster.exists(info.path)
    disk.check()


@pytest.mark.parametrize("end", ["the lease ends", "the writer gives up", "the writer is dead"])
async def test_the_object_of_a_dead_worker_is_noticed(monkeypatch: pytest.MonkeyPatch, end: str) -> None:
    """The namespace would keep a version that the bucket no longer has."""
    disk = bucket()
    async with disk.master() as cluster:
        info = await hidden(cluster)
        await store(cluster)
        if end == "the lease ends":
            monkeypatch.setattr(publications, "SILENT_S", 0.01)
        await send(cluster, BEGIN, info)
        if end == "the lease ends":
            await eventually(lambda: length_here(cluster), len(NEW))
            return
    async with disk.master() as cluster:
        assert await length_here(cluster) != len(NEW)
        if end == "the writer gives up":
            await cluster.delete(info.path, unfinishedFileId=info.fileId)
        else:
            disk.clock.ms += 2 * live_writers.SILENT_MS
            cluster.master.given_up_files.add(info.fileId)
            await cluster.master.given_up_files.delete()
        assert await length_here(cluster) == len(NEW)


async def test_a_late_object_does_not_bring_back_a_deleted_folder() -> None:
    disk = bucket()
    async with disk.master() as cluster:
        info = await hidden(cluster, replaces=False)
        assert (await send(cluster, BEGIN, info, onlyNew=True)).onlyNew
    async with disk.master() as cluster:
        await cluster.delete("/d", recursive=True)
        with pytest.raises(FileDoesNotExist):
            await send(cluster, END, info, onlyNew=True, **await store(cluster))
        assert KEY not in disk.ufs.paths()


async def test_no_agreement_against_the_namespace() -> None:
    """The bucket knows nothing of a file that is only cached, and a file may only get the path it was created for."""
    async with bucket().master() as cluster:
        info = await hidden(cluster, replaces=False)
        other = await cluster.create(PATH)
        for condition in ({"onlyNew": True}, {"ifFileId": other.fileId + 1}):
            with pytest.raises(AlreadyExists):
                await send(cluster, BEGIN, info, **condition)
        with pytest.raises(InvalidArgument):
            await send(cluster, BEGIN, info, "other")
        begun = await send(cluster, BEGIN, info)
        assert begun.onlyNew and not begun.isFence, "an object behind a cached file is another program's"
