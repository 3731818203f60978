"""Overwriting a file without touching the old one before the new one is complete, as the Python client asks for it."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.errors import FileAlreadyCompleted, FileAlreadyExists, FileDoesNotExist
from pyalluxio.path import is_temporary, without_mark
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.server.handlers import Call
from tests.support.master.master_harness import CACHE_THROUGH, DAY_MS, MUST_CACHE, OWNER, Disk
from tests.support.master.overwrites import overwrite, stored, take_place


@pytest.mark.parametrize("write_type", [MUST_CACHE, CACHE_THROUGH])
async def test_the_old_file_stays_until_the_new_one_takes_its_place(write_type: int) -> None:
    """Readers find one or the other at any time, whichever way either was written."""
    disk = Disk()
    async with disk.master() as cluster:
        old = await cluster.through_file("/d/f", b"old")
        new = await overwrite(cluster, "/d/f", write_type=write_type)
        assert is_temporary(new.path) and without_mark(new.path) == "/d/f"
        assert (await cluster.status("/d/f")).fileId == old.fileId
        assert await cluster.names("/d") == ["/d/f"]
        if write_type == CACHE_THROUGH:
            await stored(cluster, new, b"newer")
        else:
            await cluster.complete(new.path, fileId=new.fileId)
        await take_place(cluster, new.path, "/d/f", ttl=DAY_MS)
        found = await cluster.status("/d/f")
        assert (found.fileId, found.ttl) == (new.fileId, DAY_MS)
        # A file that is only in Alluxio has no old content in the storage that could reappear.
        assert disk.ufs.paths() == ["/data", "/data/d", *(["/data/d/f"] if write_type == CACHE_THROUGH else [])]
    disk.check()


async def test_a_free_path_is_written_in_its_place() -> None:
    """Most files replace nothing, and should not cost a rename."""
    async with Disk().master() as cluster:
        new = await overwrite(cluster, "/d/f")
        assert (new.path, new.ttl) == ("/d/f", -1)


async def test_a_directory_is_not_overwritten() -> None:
    """A file in place of a directory would delete everything in it."""
    async with Disk().master() as cluster:
        await cluster.mkdir("/d/e")
        with pytest.raises(FileAlreadyExists, match="is a directory"):
            await overwrite(cluster, "/d/e")
        await cluster.create("/d/f")
        new = await overwrite(cluster, "/d/f")
        await cluster.complete(new.path)
        await cluster.delete("/d/f")
        await cluster.mkdir("/d/f")
        with pytest.raises(FileAlreadyExists, match="is now a directory"):
            await take_place(cluster, new.path, "/d/f")


async def test_a_repeated_call_finds_the_file_it_created() -> None:
    """The answer was lost with a leader; the client must not write into the old file, nor into a third one."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.create("/d/f")
        beside = await overwrite(cluster, "/d/f", operation=5)
        at_path = await overwrite(cluster, "/d/g", operation=6)
    async with disk.master() as cluster:
        assert (await overwrite(cluster, "/d/f", operation=5)).fileId == beside.fileId
        assert (await overwrite(cluster, "/d/g", operation=6)).fileId == at_path.fileId


async def test_a_call_for_a_replaced_file_does_not_reach_the_new_one() -> None:
    """Two writers of one path: blocks of the one that lost must not end up in the file of the other."""
    async with Disk().master() as cluster:
        old = await cluster.create("/d/f")
        new = await cluster.create("/d/f", overwrite=True)
        request = messages.GetNewBlockIdForFilePRequest(
            path="/d/f", options=messages.GetNewBlockIdForFilePOptions(fileId=old.fileId)
        )
        with pytest.raises(FileDoesNotExist, match="another file now"):
            await cluster.call("get_new_block_id_for_file", request)
        with pytest.raises(FileDoesNotExist, match="another file now"):
            await cluster.complete("/d/f", fileId=old.fileId)
        with pytest.raises(FileDoesNotExist, match="no longer an unfinished file"):
            await cluster.delete("/d/f", unfinishedFileId=old.fileId)
        found = await cluster.status("/d/f")
        assert (found.fileId, found.completed, len(found.blockIds)) == (new.fileId, False, 0)


async def test_an_unfinished_file_is_deleted_although_its_storage_is_down() -> None:
    """An empty file that counts as stored would be left: the storage is what its writer failed at."""
    disk = Disk()
    async with disk.master() as cluster:
        new = await cluster.create("/d/f", write_type=CACHE_THROUGH)
        complete = await cluster.through_file("/d/g")
        disk.ufs.break_down()
        await cluster.delete("/d/f", unfinishedFileId=new.fileId, unchecked=True)
        assert not await cluster.exists("/d/f", load=messages.NEVER)
        with pytest.raises(FileDoesNotExist):
            await cluster.delete("/d/g", unfinishedFileId=complete.fileId, unchecked=True)
        assert await cluster.exists("/d/g")


async def test_writing_through_sees_a_stored_file_that_was_never_listed() -> None:
    """The storage has data of others; only `overwrite` replaces it."""
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put("/data/d/f", b"theirs")
        with pytest.raises(FileAlreadyExists):
            await cluster.create("/d/f", write_type=CACHE_THROUGH)
        await cluster.infos("/d")
        disk.ufs.calls.clear()
        await cluster.create("/d/g", write_type=CACHE_THROUGH)
        assert disk.ufs.calls == [], "a listed directory has no files that are unknown"


class Connection:
    """One client process, as the master sees it."""

    def __init__(self, peer: str) -> None:
        self._peer = peer

    def peer(self) -> str:
        return self._peer


async def test_official_writers_of_one_path_are_told_apart_by_their_connections() -> None:
    """They name the path alone: blocks of the one whose file was replaced would be mixed into the new file."""
    async with Disk().master() as cluster:

        async def call(name: str, client: str, request: Any) -> Any:
            caller: Any = Connection(client)
            return await getattr(cluster.service, name)(request, Call(Identity(OWNER, OWNER), caller=caller))

        create = messages.CreateFilePRequest(path="/f")
        create.options.blockSizeBytes, create.options.replicationMax, create.options.overwrite = 64, -1, True
        add = messages.GetNewBlockIdForFilePRequest(path="/f")
        complete = messages.CompleteFilePRequest(path="/f")
        await call("create_file", "one", create)
        await call("get_new_block_id_for_file", "one", add)
        await call("create_file", "two", create)
        for name, request in (("get_new_block_id_for_file", add), ("complete_file", complete)):
            with pytest.raises(FileDoesNotExist, match="replaced by another client"):
                await call(name, "one", request)
        await call("complete_file", "two", complete)
        with pytest.raises(FileDoesNotExist, match="replaced by another client"):
            await call("complete_file", "one", complete)
        with pytest.raises(FileAlreadyCompleted):
            await call("get_new_block_id_for_file", "unknown", add)
        assert not (await cluster.status("/f")).blockIds
        await call("create_file", "one", create)
        await call("complete_file", "one", complete)
