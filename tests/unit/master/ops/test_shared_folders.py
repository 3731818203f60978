"""The groups of new paths below a folder whose set-group-id bit gives one, in the storage and in the namespace."""

from __future__ import annotations

import grp
import os
from pathlib import Path

import pytest

from tests.support.master.master_harness import CACHE_THROUGH, Disk


@pytest.mark.skipif(os.getuid() != 0, reason="only root may give a folder to any group")
async def test_the_namespace_shows_the_group_that_the_folder_has_given(tmp_path: Path) -> None:
    """Otherwise the members of the team could not write to each other's files in their shared folder."""
    team = next(one for one in grp.getgrall() if one.gr_gid)
    shared = tmp_path / "shared"
    shared.mkdir()
    os.chown(shared, -1, team.gr_gid)
    shared.chmod(0o2775)
    disk = Disk(**{"alluxio.master.mount.table.root.ufs": str(tmp_path)})
    disk.ufs.paths = lambda: ["/"]  # type: ignore[method-assign]
    async with disk.master() as cluster:
        await cluster.mkdir("/shared/d/e", write_type=CACHE_THROUGH)
        await cluster.create("/shared/d/f", write_type=CACHE_THROUGH)
        (shared / "d/f").write_bytes(b"")
        await cluster.complete("/shared/d/f", ufsLength=0)
        await cluster.mkdir("/shared/cached")
        for path in ("/shared/d", "/shared/d/e", "/shared/d/f"):
            assert (tmp_path / path[1:]).group() == team.gr_name
            assert (await cluster.status(path)).group == team.gr_name, path
        assert (await cluster.status("/shared/cached")).group == "root"
        worker = await cluster.worker()
        await cluster.heartbeat(worker)
        info = await cluster.cached_file("/shared/cached/f", [worker], persist_wait_ms=0)
        await cluster.heartbeat(worker)
        unfinished = Path(cluster.temp_path(info.fileId, str(tmp_path)))
        unfinished.parent.mkdir()
        unfinished.write_bytes(b"12345")
        await cluster.heartbeat(worker, [info.fileId])
        for path in ("/shared/cached", "/shared/cached/f"):
            assert (tmp_path / path[1:]).group() == team.gr_name
            assert (await cluster.status(path)).group == team.gr_name, path
    disk.check()
