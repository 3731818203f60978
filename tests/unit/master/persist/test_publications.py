"""Workers publish what they write through only while its file is at its path, whatever happens in between."""

from __future__ import annotations

import pytest

from pyalluxio.errors import FileDoesNotExist
from pyalluxio.master.persist import publications
from tests.support.master.master_harness import CACHE_THROUGH, Disk
from tests.support.master.publishing import ASK, BEGIN, DATA, END, is_waiting, publish, step


async def test_a_path_is_locked_while_its_file_is_published() -> None:
    """The file is deleted or renamed with its directory, and must not reappear."""
    disk = Disk()
    async with disk.master() as cluster:
        info = await cluster.create("/d/f", write_type=CACHE_THROUGH)
        found = await step(cluster, ASK, info.ufsPath)
        assert found.fileId == info.fileId
        assert ".alluxio_ufs_persistence" in found.unfinishedUfsPath
        file = {"fileId": info.fileId, "number": 7}
        await step(cluster, BEGIN, info.ufsPath, **file)
        await step(cluster, BEGIN, info.ufsPath, **file)  # renewed, or repeated after a lost answer
        deleting = await is_waiting(cluster.delete("/d", recursive=True, unchecked=True))
        await step(cluster, END, info.ufsPath, **file, **await publish(cluster, info))
        await deleting
        assert disk.ufs.paths() == ["/data"]


@pytest.mark.parametrize("fate", ["deleted", "replaced", "renamed", "completed"])
async def test_no_agreement_for_a_file_that_is_gone(fate: str) -> None:
    """It would publish an orphaned file, or replace the content of another one."""
    async with Disk().master() as cluster:
        info = await cluster.create("/d/f", write_type=CACHE_THROUGH)
        if fate == "deleted":
            await cluster.delete("/d/f")
        elif fate == "replaced":
            await cluster.create("/d/f", write_type=CACHE_THROUGH, overwrite=True)
        elif fate == "renamed":
            await cluster.rename("/d", "/e")
        else:
            await publish(cluster, info)
            await cluster.complete("/d/f", ufsLength=len(DATA))
        for kind in (ASK, BEGIN):
            with pytest.raises(FileDoesNotExist, match="no longer exists"):
                await step(cluster, kind, info.ufsPath, fileId=info.fileId, number=7)
        assert len(cluster.master.file_system.locks) == 0


@pytest.mark.parametrize("overwrite", [False, True])
async def test_only_an_overwriting_file_may_replace_one(overwrite: bool) -> None:
    async with Disk().master() as cluster:
        info = await cluster.create("/d/f", write_type=CACHE_THROUGH, overwrite=overwrite)
        begun = await step(cluster, BEGIN, info.ufsPath, fileId=info.fileId, number=7)
        assert begun.onlyNew is not overwrite


@pytest.mark.parametrize("has_lease", [True, False])
async def test_the_file_of_another_program_stays_when_the_refused_one_is_deleted(has_lease: bool) -> None:
    """Official clients delete a file that they could not close, and what is stored of it."""
    disk = Disk()
    async with disk.master() as cluster:
        info = await cluster.create("/d/f", write_type=CACHE_THROUGH)
        if has_lease:
            await step(cluster, BEGIN, info.ufsPath, fileId=info.fileId, number=7)
        await publish(cluster, info, b"theirs")
        await step(cluster, END, info.ufsPath, fileId=info.fileId, number=7, isTaken=True)
        await cluster.delete("/d/f")
        assert "/data/d/f" in disk.ufs.paths()
        assert len(cluster.master.file_system.locks) == 0


async def test_a_worker_that_dies_frees_the_path(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its host lost power meanwhile; no other call could use the path again."""
    monkeypatch.setattr(publications, "SILENT_S", 0.01)
    async with Disk().master() as cluster:
        info = await cluster.create("/d/f", write_type=CACHE_THROUGH)
        await step(cluster, BEGIN, info.ufsPath, fileId=info.fileId, number=7)
        await cluster.delete("/d/f")
        assert not await cluster.exists("/d/f")


async def test_a_file_published_across_a_fail_over_is_where_it_belongs() -> None:
    """The leader died after it had agreed; the next one knows of no lock."""
    disk = Disk()
    async with disk.master() as cluster:
        info = await cluster.create("/d/f", write_type=CACHE_THROUGH)
        await step(cluster, BEGIN, info.ufsPath, fileId=info.fileId, number=7)
    async with disk.master() as cluster:
        await step(cluster, END, info.ufsPath, fileId=info.fileId, number=7, **await publish(cluster, info))
        await cluster.complete("/d/f", ufsLength=len(DATA))
        assert (await cluster.status("/d/f")).length == len(DATA)


@pytest.mark.parametrize("is_replaced", [False, True])
async def test_a_file_published_after_its_end_is_deleted_again(is_replaced: bool) -> None:
    """The new leader deleted the file while the worker still acted on the agreement of the old one."""
    disk = Disk()
    async with disk.master() as cluster:
        info = await cluster.create("/d/f", write_type=CACHE_THROUGH)
        await step(cluster, BEGIN, info.ufsPath, fileId=info.fileId, number=7)
    async with disk.master() as cluster:
        await cluster.delete("/d/f")
        report = await publish(cluster, info)
        if is_replaced:
            await cluster.through_file("/d/f", b"another", overwrite=True)
        with pytest.raises(FileDoesNotExist):
            await step(cluster, END, info.ufsPath, fileId=info.fileId, number=7, **report)
        assert ("/data/d/f" in disk.ufs.paths()) is is_replaced


async def test_a_writer_cannot_complete_what_another_one_has_not_stored() -> None:
    """Official clients name no file: the one that lost completes the file of the other, half-written one."""
    async with Disk().master() as cluster:
        await cluster.create("/d/f", write_type=CACHE_THROUGH)
        other = await cluster.create("/d/f", write_type=CACHE_THROUGH, overwrite=True)
        with pytest.raises(FileDoesNotExist, match="has none"):
            await cluster.complete("/d/f", ufsLength=3)
        await publish(cluster, other)
        with pytest.raises(FileDoesNotExist, match="has one of 5 bytes"):
            await cluster.complete("/d/f", ufsLength=3)
        await cluster.complete("/d/f", ufsLength=len(DATA))


@pytest.mark.parametrize("has_lease", [True, False])
@pytest.mark.parametrize("fate", ["deleted", "deleted with its folder", "replaced there", "completed"])
async def test_the_next_leader_knows_the_object_of_an_incomplete_file(fate: str, has_lease: bool) -> None:
    """Writer and leader died between publishing and completing. The object outlived its file, which then came back."""
    disk = Disk()
    async with disk.master() as cluster:
        info = await cluster.create("/d/f", write_type=CACHE_THROUGH)
        if has_lease:
            await step(cluster, BEGIN, info.ufsPath, fileId=info.fileId, number=7)
        await step(cluster, END, info.ufsPath, fileId=info.fileId, number=7, **await publish(cluster, info))
    async with disk.master() as cluster:
        assert not (await cluster.status("/d/f")).xattr
        if fate == "replaced there":
            await publish(cluster, info, b"theirs")
        if fate == "completed":
            await cluster.complete("/d/f", ufsLength=len(DATA))
            assert not cluster.master.file_system.published.own_at("/d/f", info.fileId)
        else:
            await cluster.delete("/d" if "folder" in fate else "/d/f", recursive=True)
        assert ("/data/d/f" in disk.ufs.paths()) != fate.startswith("deleted")
    disk.check()
