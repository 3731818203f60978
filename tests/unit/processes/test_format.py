"""Formatting this host's folders."""

from __future__ import annotations

import os
import stat
from pathlib import Path

import pytest

from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError, FailedPrecondition
from pyalluxio.ids import Index, Term
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.master.commit.applied import write_applied
from pyalluxio.master.metastore.durable_state import DurableState
from pyalluxio.processes.local.local_process import LocalProcess
from pyalluxio.processes.setup import format as formatting
from pyalluxio.raft.messages import Entry, EntryKind
from pyalluxio.worker.disk.blocks import BlockFiles
from pyalluxio.worker.store import Location
from tests.support.configuration import conf_of
from tests.unit.processes.conftest import MakeProcess


@pytest.fixture
def conf(tmp_path: Path) -> Configuration:
    return conf_of(
        {
            "alluxio.master.journal.folder": str(tmp_path / "journal"),
            "alluxio.master.metastore.dir": str(tmp_path / "metastore"),
            "alluxio.master.mount.table.root.ufs": str(tmp_path / "ufs"),
            "alluxio.worker.tieredstore.level0.dirs.path": str(tmp_path / "tier"),
        }
    )


@pytest.fixture
def idle(tmp_path: Path) -> LocalProcess:
    return LocalProcess("master", "master", run=tmp_path / "run", logs=tmp_path / "logs")


def test_a_formatted_master_is_empty_and_ready(conf: Configuration, idle: LocalProcess, tmp_path: Path) -> None:
    (tmp_path / "metastore").mkdir()
    (tmp_path / "metastore" / "data.mdb").write_text("old")
    formatting.format_master(conf, idle)
    assert formatting.is_formatted(tmp_path / "journal")
    assert list((tmp_path / "metastore").iterdir()) == []
    assert stat.S_IMODE((tmp_path / "journal").stat().st_mode) == 0o750


def test_a_fresh_format_is_nothing_to_ask_about(conf: Configuration, idle: LocalProcess) -> None:
    """A question about an empty journal teaches people to answer yes without reading."""
    formatting.format_master(conf, idle)
    assert formatting.master_content(conf) == []


def test_a_metastore_of_a_failed_start_is_nothing_to_ask_about(conf: Configuration, tmp_path: Path) -> None:
    """After a start without a format, the user formats, and must not be asked about data that does not exist."""
    state = DurableState(tmp_path / "metastore", 1 << 20)
    state.open()
    state.close()
    assert formatting.master_content(conf) == []
    state.open()
    tx = state.store.begin()
    write_applied(tx, Entry(term=Term(1), index=Index(7), kind=EntryKind.DATA, data=b""))
    tx.commit()
    state.close()
    (content,) = formatting.master_content(conf)
    assert content.folder == tmp_path / "metastore"


def test_content_is_listed_with_its_size(conf: Configuration, tmp_path: Path) -> None:
    blocks = tmp_path / "tier" / "alluxioworker"
    blocks.mkdir(parents=True)
    (blocks / "16777216").write_bytes(b"x" * 1000)
    (content,) = formatting.worker_content(conf)
    assert str(content) == f"{blocks}: 1 files, 1,000 bytes"


def test_a_formatted_worker_folder_is_empty_and_sticky(conf: Configuration, idle: LocalProcess, tmp_path: Path) -> None:
    """Official clients write their blocks into it themselves, as other users."""
    blocks = tmp_path / "tier" / "alluxioworker"
    blocks.mkdir(parents=True)
    (blocks / "16777216").write_bytes(b"x")
    (tmp_path / "tier" / "neighbour").write_text("not ours")
    formatting.format_worker(conf, idle)
    assert list(blocks.iterdir()) == []
    assert stat.S_IMODE(blocks.stat().st_mode) == 0o1777
    assert (tmp_path / "tier" / "neighbour").exists()


def test_secure_mode_formats_a_private_worker_folder(conf: Configuration, idle: LocalProcess, tmp_path: Path) -> None:
    """The worker would adopt any file that a local user has left there as a block."""
    formatting.format_worker(conf.with_overrides({"alluxio.security.secure.mode.enabled": "true"}), idle)
    assert stat.S_IMODE((tmp_path / "tier" / "alluxioworker").stat().st_mode) == 0o700
    assert not formatting.worker_content(conf)


def test_under_storage_is_never_touched(conf: Configuration, idle: LocalProcess, tmp_path: Path) -> None:
    (tmp_path / "ufs").mkdir()
    (tmp_path / "ufs" / "data").write_text("the only copy")
    formatting.format_master(conf, idle)
    formatting.format_worker(conf, idle)
    assert (tmp_path / "ufs" / "data").read_text() == "the only copy"


def test_under_storage_inside_a_folder_to_empty_is_refused(
    conf: Configuration, idle: LocalProcess, tmp_path: Path
) -> None:
    """A configuration that puts the data into the metastore folder would lose it at the next format."""
    inside = conf.with_overrides({"alluxio.master.mount.table.root.ufs": str(tmp_path / "metastore" / "ufs")})
    with pytest.raises(ConfigurationError, match="under storage"):
        formatting.format_master(inside, idle)


def test_a_running_master_is_not_formatted(conf: Configuration, make_process: MakeProcess) -> None:
    """The journal would change under what it acknowledges next."""
    process = make_process()
    process.wait_until_ready(process.start(), 20)
    with pytest.raises(FailedPrecondition, match="process stop master"):
        formatting.format_master(conf, process)


def test_a_folder_near_the_root_is_refused(conf: Configuration, idle: LocalProcess) -> None:
    """`alluxio.master.metastore.dir=/home` is a typing mistake, not a wish."""
    with pytest.raises(ConfigurationError, match="too close to the root"):
        formatting.format_master(conf.with_overrides({"alluxio.master.metastore.dir": "/home"}), idle)


@pytest.mark.parametrize(("text", "mode"), [("rwxrwxrwx", 0o777), ("rwxr-x---", 0o750), ("755", 0o755)])
def test_permissions_in_both_notations(text: str, mode: int) -> None:
    assert formatting._mode(text) == mode


def test_wrong_permissions_are_reported() -> None:
    with pytest.raises(ConfigurationError, match="is not a mode"):
        formatting._mode("rwxrwxrwz")


def test_nothing_is_removed_when_something_cannot_be(
    conf: Configuration, idle: LocalProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A store without its journal, or half of a tier, is worse than either."""
    formatting.format_master(conf, idle)
    (tmp_path / "metastore/data.mdb").write_text("precious")
    denied = tmp_path / "journal/deep"
    denied.mkdir()
    access = os.access
    monkeypatch.setattr(os, "access", lambda path, mode: Path(path) != denied and access(path, mode))
    with pytest.raises(ConfigurationError, match="This user may not change .*deep; nothing was formatted"):
        formatting.format_master(conf, idle)
    assert (tmp_path / "metastore/data.mdb").exists()


def test_blocks_of_another_installations_worker_stay(conf: Configuration, idle: LocalProcess, tmp_path: Path) -> None:
    """A new version is unpacked beside the old one and formatted, while the old one's worker has the only copies."""
    blocks = tmp_path / "tier" / "alluxioworker"
    location = Location(0, 0, "MEM", "MEM")
    other = BlockFiles({location: str(blocks)})
    other.open(location, capacity_bytes=1)
    block = blocks / "16777216"
    block.write_bytes(b"x")
    with pytest.raises(FailedPrecondition, match="Another worker on this machine keeps its blocks in"):
        formatting.format_worker(conf, idle)
    assert block.exists()
    other.close()
    formatting.format_worker(conf, idle)
    assert not block.exists()


def test_a_journal_in_use_keeps_its_store(conf: Configuration, idle: LocalProcess, tmp_path: Path) -> None:
    """A master that the run folder knows nothing of, started by a service manager, must not lose its store."""
    formatting.format_master(conf, idle)
    (tmp_path / "metastore/data.mdb").write_text("precious")
    folder = JournalFolder(tmp_path / "journal")
    folder.lock()
    try:
        with pytest.raises(FailedPrecondition, match="in use by process"):
            formatting.format_master(conf, idle)
    finally:
        folder.unlock()
    assert (tmp_path / "metastore/data.mdb").exists()
