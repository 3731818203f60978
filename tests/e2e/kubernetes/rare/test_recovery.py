"""Lost nodes and volumes, and the manual's steps after them. The under storage and the caches are claims here."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.peer.helm import ROOT_UFS
from tests.support.hosts.kubernetes.job import Job
from tests.support.hosts.kubernetes.node import eventually
from tests.support.hosts.kubernetes.release import DOMAIN, MARKS, ONLY_CACHED, SAMPLE, Release, prepared

pytestmark = MARKS

MASTERS = [f"alluxio-master-{number}" for number in range(3)]
ON_CLAIMS = {
    "properties": {ROOT_UFS: "/mnt/ufs"},
    "mounts": [{"name": "ufs", "path": "/mnt/ufs"}],
    "tieredstore": {
        "levels": [{"mediumtype": "SSD", "type": "persistentVolumeClaim", "path": "/ssd", "quota": "200MB"}]
    },
}


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Release]:
    with prepared(tmp_path_factory.mktemp("node")) as release:
        shared = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
        release.node.create("persistentvolumeclaims", {"metadata": {"name": "ufs"}, "spec": shared})
        release.install(ON_CLAIMS)
        release.alluxio(f"fs copyFromLocal {ONLY_CACHED} /etc/passwd /only-cached")
        yield release


def test_a_worker_whose_node_fails_returns_with_its_disk(release: Release) -> None:
    """No packet ends the client's connection to the old address, so only keepalive can."""
    job = Job.start(release)
    for pod in release.pods("worker"):
        release.node.kill(pod, with_node=True)
        release.node.wait_until_ready(pod)
        job.continues(20)
    job.finish()
    assert max(job.durations_s()) < 30
    assert SAMPLE in release.alluxio("fs cat /only-cached")


def test_two_lost_volumes_never_outvote_the_third(release: Release) -> None:
    """Formatted, the two would found an empty cluster while the master with the data is down."""
    node, (survivor, *empty) = release.node, MASTERS
    release.lose_journals(*empty)
    with node.cordoned():
        node.kill(*MASTERS)
        for pod in empty:
            node.schedule(pod)
        for pod in empty:
            node.wait_for_output(pod, f"Waiting for {survivor}.alluxio-master.{DOMAIN}:19200 to find out")
    eventually(lambda: "recovering" in node.page(survivor, 19999, "/health/ready")[1], "the reason")
    assert not any(node.page(pod, 19999, "/health/ready")[0] == 200 for pod in MASTERS)

    release.upgrade({"master": {"maintenance": True}}, wait=False)
    node.delete(*MASTERS)
    node.wait_until_ready(*MASTERS)
    release.alluxio("journal force-quorum --yes", at=survivor)
    release.lose_journals(*empty)
    release.upgrade({"master": {"maintenance": False}}, wait=False)
    node.delete(*MASTERS)
    release.wait_until_ready()
    release.wait_for_voters(3)
    assert SAMPLE in release.alluxio("fs cat /only-cached")


def test_after_the_loss_of_all_volumes_an_operator_decides(release: Release) -> None:
    """An empty namespace would look healthy, without its mounts and permissions."""
    node = release.node
    release.alluxio("fs copyFromLocal /etc/passwd /stored")
    release.alluxio("fs pin /stored")
    release.alluxio("journal backup /mnt/ufs/backups")
    (backup,) = node.sh(MASTERS[0], "ls /mnt/ufs/backups/*.gz").split()
    release.lose_journals(*MASTERS)
    node.kill(*MASTERS)
    for pod in MASTERS:
        node.wait_for_output(pod, "this cluster was founded before")
    eventually(lambda: all(map(node.restarts, MASTERS)), "the failure of the init containers")

    restore = {"alluxio.master.journal.init.from.backup": backup}
    release.upgrade({"journal": {"format": {"generation": 2}}, "master": {"properties": restore}}, wait=False)
    node.delete(*MASTERS)
    release.wait_until_ready()
    assert "pinned=true" in release.alluxio("fs stat /stored")
    assert SAMPLE in release.alluxio("fs cat /stored")

    # Without a backup it is a new cluster, with new workers.
    release.upgrade(
        {"journal": {"format": {"generation": 3}}, "master": {"properties": dict.fromkeys(restore)}}, wait=False
    )
    with node.cordoned():
        node.kubectl("delete", "pvc", "--wait=false", "--selector=app.kubernetes.io/name=alluxio")
        node.kill(*MASTERS, *release.pods("worker"))
    release.wait_until_ready()
    assert "pinned=false" in release.alluxio("fs stat /stored")
    assert SAMPLE in release.alluxio("fs cat /stored")
