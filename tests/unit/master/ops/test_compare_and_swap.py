"""A file replaces another one only if the path still has it: otherwise one of two updates would be lost."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.client import options
from pyalluxio.client.write.new_file import NewFile
from pyalluxio.errors import FileAlreadyExists, FileReplaced, Unimplemented
from pyalluxio.master.state.tx import INODES
from tests.support.client.master_in_process import Files
from tests.support.master.dying import dying
from tests.support.master.master_harness import Disk, Harness, plain


async def written(cluster: Harness, file_id: int, data: bytes) -> NewFile:
    """Return a complete, stored file that is to replace `/f`, and lacks only its rename."""
    fs = Files(cluster)
    wanted = options.create_file(fs.defaults, write_type="CACHE_THROUGH", if_file_id=file_id)
    file = await NewFile.create(fs.context, "/f", wanted)
    await cluster.ufs.put(plain(file.created.ufs_path), data)
    await cluster.complete(file.created.path, ufsLength=len(data))
    return file


async def swap(cluster: Harness, file: NewFile, renaming: Any = None) -> None:
    await Files(cluster).context.master.rename(file.created.path, "/f", renaming or options.replace_file(file.options))


async def lengths(cluster: Harness) -> tuple[int, int]:
    """Return the length of `/f` in the namespace and in the storage."""
    stored = await cluster.ufs.status("/data/f")
    assert stored is not None
    return (await cluster.status("/f")).length, stored.length_bytes


@pytest.mark.parametrize("change", ["replaced", "renamed", "deleted", "a directory"])
async def test_refused_once_the_path_has_changed(change: str) -> None:
    async with Disk().master() as cluster:
        old = await cluster.through_file("/f")
        file = await written(cluster, old.fileId, b"late")
        await (cluster.rename("/f", "/g") if change == "renamed" else cluster.delete("/f"))
        if change == "replaced":
            await cluster.through_file("/f", b"another")
        elif change == "a directory":
            await cluster.mkdir("/f")
        before = await cluster.infos("/"), cluster.ufs.paths()
        with pytest.raises(FileReplaced, match=f'"/f" is no longer file {old.fileId}'):
            await swap(cluster, file)
        with pytest.raises(FileReplaced):  # before anything is uploaded
            await written(cluster, old.fileId, b"later")
        assert (await cluster.infos("/"), cluster.ufs.paths()) == before


async def test_one_of_two_wins_wherever_the_leader_dies() -> None:
    """The winner repeats its call with the next leader, where its own file is at the path: that is not a conflict."""
    outcomes = []
    for number in range(20):
        disk = Disk()
        async with disk.master() as cluster:
            old = await cluster.through_file("/f")
            files = [await written(cluster, old.fileId, bytes(length)) for length in (1, 2)]
        calls = [(file, options.replace_file(file.options)) for file in files]
        async with dying(disk, lambda cluster, _, call=calls[0]: swap(cluster, *call), number) as (events, ended):
            pass
        winner = 0 if "propose" in events else 1  # the first has won once its intent is in the journal
        async with disk.master() as cluster:
            for turn in (1, 0, 1):
                if turn == winner:
                    await swap(cluster, *calls[turn])
                else:
                    with pytest.raises(FileReplaced):
                        await swap(cluster, *calls[turn])
            assert await lengths(cluster) == (winner + 1, winner + 1), f"killed after {events}"
        disk.check()
        outcomes.append(winner)
        if ended:
            break
    assert outcomes[0] == 1 and outcomes[1:] == [0] * (len(outcomes) - 1) and len(outcomes) > 2


async def test_refused_while_an_older_master_may_lead() -> None:
    """That one would replace any file. Nothing is left behind, even where the path is free."""
    disk = Disk()
    disk.feature_level = 0
    async with disk.master() as cluster:
        old = await cluster.through_file("/f")
        with pytest.raises(Unimplemented, match="feature level 8"):
            await written(cluster, old.fileId, b"new")
        assert await lengths(cluster) == (5, 5)
        await cluster.delete("/f")
        with pytest.raises(FileReplaced):
            await written(cluster, old.fileId, b"new")
        with disk.store.read() as view:
            assert len(list(view.scan(INODES))) == 1


@pytest.mark.parametrize("is_new", [False, True])
async def test_the_storage_decides_against_another_program(*, is_new: bool) -> None:
    """The namespace still has the old state. Equal bytes are no excuse: both writers of a lock file would win."""
    async with Disk().master() as cluster:
        fs = Files(cluster)
        file_id = None if is_new else (await cluster.through_file("/f")).fileId
        wanted = options.create_file(fs.defaults, write_type="CACHE_THROUGH", hidden=True, if_file_id=file_id)
        file = await NewFile.create(fs.context, "/f", wanted)
        await cluster.ufs.put(plain(file.created.ufs_path), b"the same")
        await cluster.complete(file.created.path, ufsLength=8)
        await cluster.ufs.put("/data/f", b"the same")
        theirs = await cluster.ufs.status("/data/f")
        with pytest.raises(FileAlreadyExists if is_new else FileReplaced):
            await swap(cluster, file)
        assert await cluster.ufs.status("/data/f") == theirs
        assert await lengths(cluster) == (8, 8)
