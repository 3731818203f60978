"""Taking a backup of a state: the file, who may read it, and what is left when it goes wrong."""

from __future__ import annotations

import asyncio
import gzip
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime
from pathlib import Path

import pytest

from pyalluxio.errors import FailedPrecondition, InvalidArgument, Unavailable
from pyalluxio.journal.backup import inspect
from pyalluxio.master.backup.backups import Backups, State
from pyalluxio.master.backup.daily_backup import DailyBackup, next_time_ms
from pyalluxio.master.metastore.store import LmdbStore
from pyalluxio.processes.local_cluster import LocalCluster, Member
from tests.support.configuration import conf_of
from tests.support.master.namespace import Namespace
from tests.support.waiting import until

NOW_MS = 1_781_234_567_890


class Taking:
    """A state of some files, and what takes backups of it."""

    def __init__(self, folder: Path) -> None:
        store = LmdbStore(folder / "state")
        namespace = Namespace(store)
        for number in range(20):
            namespace.file(f"/d/{number}")
        store.close()
        self.state = folder / "state"
        self.is_frozen = False
        self.gate = asyncio.Event()
        self.gate.set()
        conf = conf_of(
            {
                "alluxio.master.mount.table.root.ufs": str(folder / "ufs"),
                "alluxio.master.backup.directory": str(folder / "backups"),
            },
            role="master",
        )
        self.backups = Backups(conf, self.frozen, lambda: NOW_MS)

    @asynccontextmanager
    async def frozen(self) -> AsyncIterator[Path]:
        self.is_frozen = True
        try:
            await self.gate.wait()
            yield self.state
        finally:
            self.is_frozen = False


@pytest.mark.parametrize(
    ("given", "folder"),
    [
        ({}, "file://{}/backups"),
        ({"alluxio.master.backup.directory": "/named"}, "file:///named"),
        ({"alluxio.master.mount.table.root.ufs": "s3://bucket/root"}, "s3://bucket/alluxio_backups"),
    ],
)
def test_a_local_cluster_keeps_backups_in_its_folder(given: dict[str, str], folder: str, tmp_path: Path) -> None:
    """They would go to the top of the machine, where only root may write, and all its clusters would mix theirs."""
    member = Member("master1", "master", {"rpc": 19998, "web": 19999, "journal": 19200})
    conf = conf_of(LocalCluster(tmp_path, [member], given).properties_of(member), role="master")
    backups = Backups(conf, Taking(tmp_path).frozen, lambda: NOW_MS)
    assert backups.folder_of("", on_this_host=False) == folder.format(tmp_path)


async def test_a_backup_appears_whole_with_its_mark(tmp_path: Path) -> None:
    """Scripts copy the newest marked backup; only the owner may see the credentials in it."""
    taking = Taking(tmp_path)
    backup = taking.backups.begin()
    assert backup.state is State.INITIATING
    await taking.backups.finished()
    assert backup.error is None
    file = tmp_path / "backups" / f"alluxio-backup-2026-06-12-{NOW_MS}.gz"
    assert (backup.state, backup.uri) == (State.COMPLETED, f"file://{file}")
    assert sorted(path.name for path in file.parent.iterdir()) == [file.name, f"{file.name}.complete"]
    assert file.stat().st_mode & 0o777 == 0o600
    with file.open("rb") as content:
        found = inspect(content, file)
    assert (found.file_count, found.directory_count, found.entry_count) == (20, 2, backup.entry_count)
    assert taking.backups.of_id(backup.id) is backup
    assert taking.backups.ended == {State.COMPLETED: 1, State.FAILED: 0}
    assert taking.backups.last_entry_count == found.entry_count
    assert not taking.is_frozen


async def test_one_backup_at_a_time(tmp_path: Path) -> None:
    """A script that is started twice must not fill the disk with copies."""
    taking = Taking(tmp_path)
    taking.gate.clear()
    taking.backups.begin()
    with pytest.raises(FailedPrecondition, match="Another backup is running"):
        taking.backups.begin()
    taking.gate.set()
    await taking.backups.finished()
    taking.backups.begin(str(tmp_path / "other"))
    await taking.backups.finished()
    assert len(list((tmp_path / "other").iterdir())) == 2


@pytest.mark.parametrize("failure", ["the folder cannot be made", "the state cannot be read", "the master stops"])
async def test_nothing_is_left_of_a_backup_that_fails(tmp_path: Path, failure: str) -> None:
    """Half a file with the name of a backup would be found on the worst of days."""
    taking = Taking(tmp_path)
    target = tmp_path / "backups"
    match failure:
        case "the folder cannot be made":
            target.write_text("a file")
        case "the state cannot be read":
            (taking.state / "data.mdb").write_bytes(b"nonsense" * 1000)
    backup = taking.backups.begin()
    if failure == "the master stops":
        await until(lambda: backup.state is State.RUNNING)
        await taking.backups.stop()
    await taking.backups.finished()
    assert backup.state is State.FAILED
    assert backup.error is not None
    assert (backup.error.__traceback__, backup.error.__context__) == (None, None), "frames would keep its buffers"
    assert taking.backups.ended == {State.COMPLETED: 0, State.FAILED: 1}
    assert not target.is_dir() or list(target.iterdir()) == []
    assert not taking.is_frozen
    if failure == "the state cannot be read":
        assert isinstance(backup.error, Unavailable)


async def test_a_place_that_is_none_is_refused_at_once(tmp_path: Path) -> None:
    """A folder on the user's host does not exist on the master's host."""
    with pytest.raises(InvalidArgument, match='Invalid folder for a backup: "backups"'):
        Taking(tmp_path).backups.begin("backups")


async def test_the_bytes_are_those_of_one_gzip_stream(tmp_path: Path) -> None:
    taking = Taking(tmp_path)
    taking.backups.begin(str(tmp_path), on_this_host=True)
    await taking.backups.finished()
    (file,) = tmp_path.glob("*.gz")
    assert b"cluster-1" in gzip.decompress(file.read_bytes())


@pytest.mark.parametrize(
    ("time", "now", "due"),
    [
        ("05:00", "2026-12-17T04:59:59", "2026-12-17T05:00"),
        ("05:00", "2026-12-17T05:00:00", "2026-12-18T05:00"),
        ("00:00", "2026-12-31T23:00:00", "2027-01-01T00:00"),
    ],
)
def test_the_daily_backup_is_due_at_its_time(time: str, now: str, due: str) -> None:
    def ms(text: str) -> int:
        return int(datetime.fromisoformat(f"{text}+00:00").timestamp() * 1000)

    assert next_time_ms(time, ms(now)) == ms(due)


async def test_old_daily_backups_go_and_nothing_else(tmp_path: Path) -> None:
    """A disk that fills up with backups would stop the masters, and files of users there must stay."""
    taking = Taking(tmp_path)
    target = tmp_path / "backups"
    target.mkdir()
    old = [f"alluxio-backup-2026-06-0{day}-{day}000.gz" for day in (1, 2, 3)]
    for name in [*old, *(f"{name}.complete" for name in old), "notes.gz"]:
        (target / name).write_text("")
    conf = conf_of({"alluxio.master.daily.backup.files.retained": "2"}, role="master")
    daily = DailyBackup(conf, taking.backups, lambda: True, lambda: NOW_MS)
    await daily.take()
    new = f"alluxio-backup-2026-06-12-{NOW_MS}.gz"
    assert {path.name for path in target.iterdir()} == {
        *(old[2], f"{old[2]}.complete"),
        *(new, f"{new}.complete"),
        "notes.gz",
    }
    (taking.state / "data.mdb").write_bytes(b"nonsense" * 1000)
    before = sorted(target.iterdir())
    await daily.take()
    assert sorted(target.iterdir()) == before
