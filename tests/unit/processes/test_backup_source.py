"""A start that names a backup, on a host with a journal."""

from __future__ import annotations

from pathlib import Path

import pytest

from pyalluxio.errors import FailedPrecondition
from pyalluxio.journal.disk.format import format_journal
from pyalluxio.processes import installation
from pyalluxio.processes.master import backup_source
from tests.support.configuration import conf_of


def test_a_backup_is_refused_where_there_is_a_namespace(tmp_path: Path) -> None:
    """The user would believe that the old namespace is the restored one."""
    typed = {backup_source.SOURCE: "/b.gz"}
    journal = tmp_path / "journal"
    conf = conf_of(
        {
            "alluxio.work.dir": str(tmp_path),
            "alluxio.master.journal.folder": str(journal),
            "alluxio.master.metastore.dir": str(tmp_path / "metastore"),
        },
        role="master",
    )
    process = installation.process_of("master", conf, typed)
    format_journal(journal)
    backup_source.check(conf, process, typed)
    (next(journal.glob("raft/*/current")) / "log_inprogress_0").write_bytes(b"entries")
    backup_source.check(conf, process, {})
    with pytest.raises(FailedPrecondition, match=r"only an empty journal can start from the backup /b\.gz"):
        backup_source.check(conf, process, typed)
