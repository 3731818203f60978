"""`exec testJournalCrash` with a master of an installation, which it kills and starts again."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.support.e2e.local_cluster import alluxio
from tests.support.ports import free_port

pytestmark = pytest.mark.e2e


def test_no_acknowledged_change_is_lost(tmp_path: Path) -> None:
    """An operator wants to see this on the disks of the real hosts."""
    home = tmp_path / "home"
    (home / "conf").mkdir(parents=True)
    ports = {name: free_port() for name in ("master.rpc", "master.web", "master.embedded.journal")}
    (home / "conf/alluxio-site.properties").write_text(
        "\n".join(
            [
                "alluxio.master.hostname=127.0.0.1",
                f"alluxio.master.mount.table.root.ufs={tmp_path}/ufs",
                *(f"alluxio.{name}.port={port}" for name, port in ports.items()),
            ]
        )
    )
    (tmp_path / "ufs").mkdir()
    place = {"ALLUXIO_HOME": str(home)}
    refused = alluxio("exec", "testJournalCrash", "--yes", **place)
    assert (refused.returncode, "No master is running" in refused.stderr) == (1, True)
    assert alluxio("journal", "format", "--yes", **place).returncode == 0
    try:
        started = alluxio("process", "start", "master", **place)
        assert started.returncode == 0, started.stderr
        tested = alluxio("runJournalCrashTest", "-maxAlive", "1", "-totalTime", "3", "--yes", **place)
        assert tested.returncode == 0, tested.stderr
        passed = re.fullmatch(r"Passed: (\d+) crashes, ([\d,]+) changed files, no losses\.\n", tested.stdout)
        assert passed is not None, tested.stdout
        assert int(passed[1]) >= 1 and int(passed[2].replace(",", "")) > 10
        assert tested.stderr.count("Killed the master") == int(passed[1])
    finally:
        assert alluxio("process", "stop", "master", **place).returncode == 0
