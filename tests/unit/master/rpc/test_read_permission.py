"""The leader checks the read permission when a client opens a file, so that no client can forget to."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.errors import AccessDenied
from pyalluxio.journal.entries import AclEntry, AclEntryType, SetAclAction
from pyalluxio.master.ops.set_acl import SetAclRequest
from pyalluxio.wire.gen import common_pb2
from tests.support.master.master_harness import Disk, Harness


async def opened(cluster: Harness, path: str, user: str, **options: Any) -> Any:
    """Send what official clients and all versions of the Python client send to open a file."""
    return await cluster.status(path, user=user, accessMode=common_pb2.READ, **options)


READERS = {
    "private": (0o600, ["ann", "root"]),
    "for the group": (0o640, ["ann", "bob", "root"]),
    "public": (0o644, ["ann", "bob", "eve", "root"]),
    "not for the group": (0o604, ["ann", "eve", "root"]),
    "write-only": (0o222, ["root"]),
}


@pytest.mark.parametrize(("mode", "readers"), READERS.values(), ids=READERS)
@pytest.mark.parametrize("options", [{"updateTimestamps": True}, {"updateTimestamps": False}, {"interval_ms": 0}])
async def test_the_mode_decides(mode: int, readers: list[str], options: dict[str, Any]) -> None:
    async with Disk().master() as cluster:
        await cluster.cached_file("/f", [await cluster.worker()])
        await cluster.set("/f", owner="ann", group="staff", mode=mode)
        for user in ("ann", "bob", "eve", "root"):
            assert (await cluster.status("/f", user=user)).mode == mode, "`ls -l` needs no permission on the file"
            if user in readers:
                assert (await opened(cluster, "/f", user, **options)).length == 5
            else:
                with pytest.raises(AccessDenied, match=f"user={user}, access=r--, path=/f"):
                    await opened(cluster, "/f", user, **options)


async def test_an_acl_grants_it() -> None:
    async with Disk().master() as cluster:
        await cluster.through_file("/f")
        await cluster.set("/f", mode=0o600)
        request = SetAclRequest("/f", SetAclAction.MODIFY, (AclEntry(AclEntryType.NAMED_USER, "eve", 4, False),))
        await cluster.master.file_system.change("root", request)
        await opened(cluster, "/f", "eve")
        with pytest.raises(AccessDenied):
            await opened(cluster, "/f", "bob")


async def test_a_file_that_is_loaded_by_the_open_is_checked() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        await disk.ufs.put("/data/key", b"secret")
        await disk.ufs.set_mode("/data/key", 0o600)
        with pytest.raises(AccessDenied):
            await opened(cluster, "/key", "eve")


async def test_without_permissions_every_user_reads() -> None:
    async with Disk(alluxio__security__authorization__permission__enabled="false").master() as cluster:
        await cluster.through_file("/f")
        await cluster.set("/f", mode=0o600)
        assert (await opened(cluster, "/f", "eve")).length == 5
