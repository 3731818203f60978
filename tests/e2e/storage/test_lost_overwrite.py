"""The only worker dies with the new version of a stored file, and the user gets the stored one back."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.support.e2e.cluster import Cluster, running
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

QUICK = {
    "alluxio.master.worker.timeout": "3s",
    "alluxio.master.lost.worker.detection.interval": "200ms",
    "alluxio.master.lost.worker.file.detection.interval": "200ms",
}


def problems(cluster: Cluster) -> str:
    return cluster.alluxio("info", "doctor", "problems").stdout


def test_the_stored_version_is_read_and_the_newest_is_rescued(tmp_path: Path) -> None:
    with running(tmp_path, master=QUICK) as cluster, cluster.file_system() as files:
        files.write_bytes("/model", b"stored", write_type="CACHE_THROUGH")
        files.write_bytes("/model", b"the newest", overwrite=True, persistence_wait_ms=3_600_000)
        assert files.get_status("/model").persistence_state == "TO_BE_PERSISTED"
        lost_worker = cluster.worker
        lost_worker.kill()
        wait_until(lambda: files.get_status("/model").is_persisted, timeout_s=90)
        cluster.add_worker()
        assert cluster.alluxio("fs", "cat", "/model").stdout == "stored"
        assert [each.path for each in files.list_status("/")] == ["/model"]
        wait_until(lambda: "ERROR: 1 file was reverted" in problems(cluster))
        report = problems(cluster)
        hidden = re.findall(r"/model\.alluxio\.0x\w+\.tmp", report)[0]

        lost_worker.start()
        wait_until(lambda: files.get_status(hidden).in_alluxio_percentage == 100)
        for words in (("cp", hidden, "/rescued"), ("rm", hidden)):
            done = cluster.alluxio("fs", *words)
            assert done.returncode == 0, done.stderr
        assert files.read_bytes("/rescued") == b"the newest"
        assert (cluster.ufs / "model").read_bytes() == b"stored"
        wait_until(lambda: "reverted" not in problems(cluster))
