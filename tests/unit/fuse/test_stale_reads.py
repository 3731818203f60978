"""The deletion of a file that a mount has read, while the master learns of other versions."""

from __future__ import annotations

import stat
from time import monotonic, time
from types import SimpleNamespace

import pytest

from pyalluxio.errors import FailedPrecondition, OtherVersionKept
from pyalluxio.fuse.write.stale_reads import RACES_MAX, StaleReads


def version(file_id, *, is_loaded):
    return SimpleNamespace(
        file_id=file_id,
        origin_id=file_id,
        loaded_id=file_id * is_loaded,
        is_directory=False,
        xattr={},
        ufs_fingerprint=f"TYPE|FILE UFS|s3 OWNER|_ GROUP|_ MODE|448 CONTENT_HASH|{file_id} ",
        last_modification_time_ms=time() * 1000,
    )


class Master:
    """It gets the next version after each status."""

    def __init__(self, versions):
        self.versions, self.deleted = versions, []

    async def get_status(self, path, **_):
        return self.versions.pop(0) if len(self.versions) > 1 else self.versions[0]

    async def delete(self, path, part_of, file_id):
        if file_id not in (None, self.versions[0].file_id):
            raise FailedPrecondition("Another file has replaced it.")
        self.deleted.append(self.versions[0].file_id)


async def delete_first(master):
    first = master.versions[0]
    attributes = SimpleNamespace(kind=stat.S_IFREG, ufs_fingerprint=first.ufs_fingerprint, version=first)
    node = SimpleNamespace(id=2, attributes=attributes, was_read=True, is_dirty=False, known_s=monotonic())
    nodes = SimpleNamespace(former_at=lambda *_: None, named_path=lambda *_: "/f")
    tree = SimpleNamespace(fs=master, nodes=nodes, path_in=lambda *_: "/f")
    await StaleReads(tree).delete(SimpleNamespace(children={"f": node}), "f")


async def test_a_version_that_is_loaded_after_the_check_is_kept():
    """A move has copied the first one."""
    master = Master([version(1, is_loaded=False), version(2, is_loaded=True)])
    with pytest.raises(OtherVersionKept):
        await delete_first(master)
    assert master.deleted == []


async def test_a_log_that_other_hosts_keep_changing_is_deleted():
    master = Master([version(number, is_loaded=False) for number in range(1, 20)])
    await delete_first(master)
    assert master.deleted == [RACES_MAX + 2]
