"""A file that was never stored, and another program's of the same name in the under storage: theirs is never lost."""

from __future__ import annotations

import asyncio

import pytest

from pyalluxio.errors import AccessDenied, FailedPrecondition, FileAlreadyExists, StorageUnavailable
from pyalluxio.ufs import Condition
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import (
    ASYNC_THROUGH,
    CACHE_THROUGH,
    MUST_CACHE,
    THROUGH,
    Disk,
    Harness,
    settle,
)
from tests.support.master.overwrites import overwrite, stored, take_place
from tests.support.master.publishing import BEGIN, END, publish, step

THEIRS = "/data/d/f"


async def hidden(cluster: Harness, write_type: int = MUST_CACHE) -> None:
    """Let `/d` be stored, and `/d/f` be one file here and another one there."""
    await cluster.through_file("/d/g")
    await cluster.names("/d")
    await cluster.create("/d/f", write_type=write_type)
    await cluster.complete("/d/f")
    await cluster.ufs.put(THEIRS, b"theirs")


async def is_kept(cluster: Harness) -> bool:
    return await cluster.ufs.read(THEIRS, 0, 99) == b"theirs"


@pytest.mark.parametrize("write_type", [MUST_CACHE, ASYNC_THROUGH])
async def test_deleting_the_directory(write_type: int) -> None:
    """`rm` of the file alone kept theirs, but `rm -R` deleted it silently."""
    disk = Disk()
    async with disk.master() as cluster:
        await hidden(cluster, write_type)
        with pytest.raises(FailedPrecondition, match=r"/d \(.*another program's /d/f, which is kept"):
            await cluster.delete("/d", recursive=True)
        assert disk.ufs.paths() == ["/data", "/data/d", THEIRS]
        assert await cluster.names("/d", load=messages.ALWAYS) == ["/d/f"], "theirs, as after `rm` of the file alone"
        await cluster.delete("/d", recursive=True)
        assert disk.ufs.paths() == ["/data"]
    disk.check()


@pytest.mark.parametrize("write_type", [CACHE_THROUGH, THROUGH])
@pytest.mark.parametrize("beside", [False, True], ids=["official", "python"])
async def test_overwriting_the_file(write_type: int, beside: bool) -> None:
    """The user replaces the file that he sees, and knows nothing of the other."""
    disk = Disk()
    async with disk.master() as cluster:
        await hidden(cluster)
        with pytest.raises(FileAlreadyExists, match="another program has its own file at .*d/f, which is kept. Rename"):
            await cluster.create("/d/f", write_type=write_type, overwrite=True, replaceWhenComplete=beside)
        disk.ufs.break_down("status")
        with pytest.raises(StorageUnavailable, match="cannot be written through"):
            await cluster.create("/d/f", write_type=write_type, overwrite=True, replaceWhenComplete=beside)
        disk.ufs.failing.clear()
        assert await is_kept(cluster)
        assert (await cluster.status("/d/f")).completed
    disk.check()


async def test_overwriting_a_file_that_is_being_persisted(monkeypatch: pytest.MonkeyPatch) -> None:
    """The default write type: for a moment the storage has the file, and the namespace does not know it yet."""
    disk = Disk()
    async with disk.master() as cluster:
        worker = await cluster.worker()
        await cluster.through_file("/d/g")
        await cluster.cached_file("/d/f", [worker], persist_wait_ms=0)
        renamed, goes_on, rename_file = asyncio.Event(), asyncio.Event(), disk.ufs.rename_file

        async def rename_slowly(*places: str, condition: Condition | None = None) -> None:
            await rename_file(*places, condition=condition)
            renamed.set()
            await goes_on.wait()

        monkeypatch.setattr(disk.ufs, "rename_file", rename_slowly)
        persisting = asyncio.create_task(cluster.persist("/d/f", worker))
        await renamed.wait()
        overwriting = asyncio.create_task(overwrite(cluster, "/d/f", write_type=CACHE_THROUGH))
        await settle()
        goes_on.set()
        await persisting
        assert (await overwriting).path != "/d/f"


async def test_theirs_appears_while_the_file_is_overwritten() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        await hidden(cluster)
        await disk.ufs.delete_file(THEIRS)
        new = await overwrite(cluster, "/d/f", write_type=CACHE_THROUGH)
        await stored(cluster, new, b"ours")
        await disk.ufs.put(THEIRS, b"theirs")
        with pytest.raises(FileAlreadyExists, match="which is kept"):
            await take_place(cluster, new.path, "/d/f")
        await disk.ufs.delete_file(THEIRS)
        official = await cluster.create("/d/f", write_type=CACHE_THROUGH, overwrite=True)
        begun = await step(cluster, BEGIN, official.ufsPath, fileId=official.fileId, number=7)
        assert begun.onlyNew


async def test_renaming_a_stored_file_over_it() -> None:
    """The S3 proxy renames uploads over what is there."""
    disk = Disk()
    async with disk.master() as cluster:
        await hidden(cluster)
        options = messages.S3SyntaxOptions(overwrite=True)
        with pytest.raises(FileAlreadyExists, match="which is kept"):
            await cluster.rename("/d/g", "/d/f", s3SyntaxOptions=options)
        assert await is_kept(cluster)
        assert await cluster.names("/d") == ["/d/f", "/d/g"]
    disk.check()


async def test_persisting_it_moves_it_to_a_private_folder_of_its_owner() -> None:
    """The folders of its old path may have been all that kept other users from reading it."""
    async with Disk().master() as cluster:
        worker = await cluster.worker()
        await cluster.through_file("/d/g")
        file_id = (await cluster.cached_file("/d/f", [worker], persist_wait_ms=0)).fileId
        await cluster.set("/d/f", owner="ann")
        await cluster.ufs.put(THEIRS, b"theirs")
        await cluster.persist("/d/f", worker)
        kept = f"/.alluxio_conflicts/ann/{file_id}-d__f.conflict"
        with pytest.raises(AccessDenied):
            await cluster.status(kept, user="bob")
        await cluster.delete(kept, user="ann")
        assert await is_kept(cluster)


@pytest.mark.parametrize("how", ["delete", "overwrite", "delete directory"])
@pytest.mark.parametrize("is_published", [False, True])
async def test_a_writer_that_gives_up(how: str, is_published: bool) -> None:
    """An official client deletes the file that it could not write, and nothing or something of it is stored."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/d/g")
        await cluster.names("/d")
        info = await cluster.create("/d/f", write_type=CACHE_THROUGH)
        if is_published:
            file = {"fileId": info.fileId, "number": 7}
            await step(cluster, BEGIN, info.ufsPath, **file)
            await step(cluster, END, info.ufsPath, **file, **await publish(cluster, info))
        else:
            await disk.ufs.put(THEIRS, b"theirs")
        if how == "delete":
            await cluster.delete("/d/f")
        elif how == "overwrite":
            await cluster.create("/d/f", write_type=MUST_CACHE, overwrite=True)
        elif is_published:
            await cluster.delete("/d", recursive=True)
        else:
            with pytest.raises(FailedPrecondition, match="which is kept"):
                await cluster.delete("/d", recursive=True)
        assert (THEIRS in disk.ufs.paths()) is not is_published
    disk.check()
