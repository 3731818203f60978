"""Three new masters begin with one backup, and a standby takes the next one while clients write."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from pyalluxio.client import AsyncFileSystem
from pyalluxio.journal.backup import BackupWriter, inspect
from pyalluxio.master.backup.restore import SOURCE
from pyalluxio.master.state.backup import entries_of
from tests.support.e2e import quorum
from tests.support.e2e.cluster import alluxio
from tests.support.e2e.members import same_state
from tests.support.master.namespace import Namespace

pytestmark = pytest.mark.e2e

FILES = 3_000


def backup_of_many_files(path: Path) -> None:
    namespace = Namespace()
    for number in range(FILES):
        namespace.file(f"/old/{number % 10}/{number}")
    with path.open("wb") as file, namespace.store.read() as view:
        writer = BackupWriter(file.write)
        for entry in entries_of(view):
            writer.add(entry)
        writer.finish()


async def test_a_quorum_begins_with_a_backup_once(tmp_path: Path) -> None:
    """All masters have the property; if more than one acted on it, or only for itself, their states would differ."""
    file = tmp_path / "backup.gz"
    await asyncio.to_thread(backup_of_many_files, file)
    with quorum.running(tmp_path / "cluster", properties={SOURCE: str(file)}) as three:
        leader = await three.leader()
        standby = next(master for master in three.masters if master is not leader)
        async with await AsyncFileSystem.connect(properties=three.client) as fs:
            assert len(await fs.list_status("/old", recursive=True)) == FILES + 10
            await fs.create_directory("/new")
            writing = asyncio.create_task(write(fs))
            done = await asyncio.to_thread(
                alluxio,
                *("journal", "backup", "--local", tmp_path / "next", "--address", three.address(standby)),
                overrides=three.client,
            )
            assert done.returncode == 0, done.stderr
            assert not writing.done()
            writing.cancel()
            await asyncio.wait([writing])
        (written,) = (tmp_path / "next").glob("*.gz")
        with written.open("rb") as content:
            assert inspect(content, written).file_count == FILES
        assert sum("is restored" in master.log_text() for master in three.masters) == 1
        await same_state(three.masters)


async def write(fs: AsyncFileSystem) -> None:
    """Make folders until cancelled."""
    number = 0
    while True:
        await fs.create_directory(f"/new/{number}")
        number += 1
