"""A bucket renames by copying and deleting, and a deletion that has timed out may still take effect later."""

from __future__ import annotations

import pytest

from pyalluxio.errors import UfsError, Unavailable
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import Disk, MemoryStorage, settle


async def test_a_repeated_rename_does_not_delete_its_own_copy(monkeypatch: pytest.MonkeyPatch) -> None:
    """If the source vanishes while the leader repeats the rename, the copy at the target is the only one."""
    disk = Disk()
    attempts = []

    async def rename_file(source: str, target: str, **_: object) -> None:
        attempts.append(source)
        if len(attempts) == 1:
            await disk.ufs.put(target, b"new")
        elif len(attempts) == 2:
            await disk.ufs.delete_file(source)  # the deletion of the first attempt arrives
        raise UfsError("The bucket does not answer in time.")

    async with disk.master() as cluster:
        await cluster.through_file("/f", b"new")
        await cluster.through_file("/t", b"older")
        monkeypatch.setattr(MemoryStorage, "is_object_store", True)
        monkeypatch.setattr(disk.ufs, "rename_file", rename_file)
        with pytest.raises(Unavailable):
            await cluster.rename("/f", "/t", persist=True, s3SyntaxOptions=messages.S3SyntaxOptions(overwrite=True))
        await settle()
        assert len(attempts) == 2
        assert disk.ufs.paths() == ["/data", "/data/t"]
        assert await disk.ufs.read("/data/t", 0, 99) == b"new"
