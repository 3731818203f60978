"""Other numbers of masters, by the steps of the manual."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.support.hosts.kubernetes.job import Job
from tests.support.hosts.kubernetes.node import Failed
from tests.support.hosts.kubernetes.release import MARKS, ONLY_CACHED, SMALL, installed

pytestmark = MARKS


def test_from_one_master_to_three(tmp_path: Path) -> None:
    """The new masters are a majority of empty volumes."""
    with installed(tmp_path, SMALL) as release:
        node = release.node
        release.alluxio(f"fs mkdir {ONLY_CACHED} /only-in-the-journal")
        release.upgrade({"master": {"count": 3}}, wait=False)
        # A single master has no open journal port, so the new ones cannot join until its pod is deleted.
        for pod in ("alluxio-master-1", "alluxio-master-2"):
            node.wait_for_output(pod, "The cluster exists already")
            node.wait_for_output(pod, "no leader answered")
        node.delete("alluxio-master-0")
        release.wait_until_ready()
        release.wait_for_voters(3)
        with node.cordoned():
            node.kill("alluxio-master-0")
            assert "/only-in-the-journal" in release.alluxio("fs ls /", at="alluxio-master-1")


def test_from_three_masters_to_five_and_back(tmp_path: Path) -> None:
    """Deleted masters would still count as members, and the next restart would cost the majority."""
    with installed(tmp_path, {"properties": {"alluxio.master.worker.connect.wait.time": "5s"}}) as release:
        job = Job.start(release)
        release.upgrade({"master": {"count": 5}})
        release.wait_for_voters(5)
        job.continues()

        with pytest.raises(Failed, match="alluxio-check-members"):
            release.upgrade({"master": {"count": 3}})
        refusal = release.node.kubectl("logs", "job/alluxio-check-members")
        assert "leaves out 2 of the quorum's 5 members" in refusal
        for command in re.findall(r"alluxio (quorum remove .*)", refusal):
            release.alluxio(command)
        release.upgrade({"master": {"count": 3}})
        release.wait_for_voters(3)
        job.finish()
