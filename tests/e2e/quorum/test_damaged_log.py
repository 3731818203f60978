"""A bit of a master's log changes while it is down: the record is never served, and the operator learns where it is."""

from __future__ import annotations

import asyncio
import re
import shutil
from pathlib import Path

import pytest

from pyalluxio.client import AsyncFileSystem
from tests.support.e2e import cluster, quorum
from tests.support.e2e.cluster import ServerProcess
from tests.support.e2e.members import same_state, until_caught_up

pytestmark = pytest.mark.e2e

NAMES = ["/before", "/damaged-record", "/following"]


def damage(master: ServerProcess) -> str:
    """Change a letter of a name in the log, and delete the state; return a pattern of the report that must follow."""
    shutil.rmtree(master.properties["alluxio.master.metastore.dir"])
    segments = Path(master.properties["alluxio.master.journal.folder"]).rglob("log_*")
    (segment,) = (file for file in segments if b"damaged-record" in file.read_bytes())
    segment.write_bytes(segment.read_bytes().replace(b"damaged-record", b"Damaged-record", 1))
    return rf"{segment.name}: offset \d+: .* expected checksum [0-9a-f]{{8}}, found [0-9a-f]{{8}}"


def test_a_single_master_stops(tmp_path: Path) -> None:
    with cluster.running(tmp_path, workers=0) as served:
        with served.file_system() as fs:
            for name in NAMES:
                fs.create_directory(name)
        served.master.kill()
        report = damage(served.master)
        served.master.spawn()
        assert served.master.process.wait(cluster.READY_TIMEOUT_S) != 0
        assert re.search(report, served.master.log_text())


async def test_a_member_of_a_quorum_gets_the_record_from_the_leader(tmp_path: Path) -> None:
    with quorum.running(tmp_path) as masters:
        async with await AsyncFileSystem.connect(properties=masters.client) as fs:
            for name in NAMES:
                await fs.create_directory(name)
            damaged = await masters.leader()
            await asyncio.to_thread(damaged.kill)
            report = damage(damaged)
            await asyncio.to_thread(damaged.start)
            await until_caught_up(masters, damaged)
            assert re.search(report, damaged.log_text())
            assert [status.path for status in await fs.list_status("/")] == NAMES
        await same_state(masters.masters)
