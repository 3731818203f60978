"""Upgrades, rollbacks and uninstalls of the Helm chart. The tests of a class share a release, and run in order."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio import __version__
from tests.support.e2e.older_program import source_of
from tests.support.hosts.kubernetes.node import Failed, eventually
from tests.support.hosts.kubernetes.release import CSI, MARKS, PROXY, SMALL, Release, installed, prepared

pytestmark = MARKS

BLOCK_SIZE = "alluxio.user.block.size.bytes.default"
INVALID = {"properties": {BLOCK_SIZE: "plenty"}}
SITE_FILE = "/etc/alluxio/alluxio-site.properties"
WRITE_TO_CACHE = "fs copyFromLocal -Dalluxio.user.file.writetype.default=MUST_CACHE /etc/passwd"
SAMPLE = "alluxio:x:1000"  # in /etc/passwd
# Appends to a file that stays open, and ends at the first error.
WRITER = "exec 3>> /data/log; while echo line >&3 && ls /data/log; do sleep 3; done; exit 1"


def uids(release: Release, *components: str) -> dict[str, str | None]:
    return {pod: release.node.uid(pod) for component in components for pod in release.pods(component)}


def follow(release: Release, refusal: str) -> None:
    """Run the commands that a refusal asks for."""
    for step in re.findall(r"[Rr]un `kubectl (.*?)`", refusal):
        release.node.kubectl(*shlex.split(step))


def uninstall(release: Release) -> None:
    """Uninstall, and wait until only claims are left."""
    release.helm("uninstall")
    eventually(lambda: not release.pods(), "the end of all pods")
    kinds = "all,secrets,configmaps,serviceaccounts,roles,rolebindings,clusterroles,storageclasses,csidrivers"
    assert release.node.kubectl("get", kinds, "-l", "app.kubernetes.io/name=alluxio", "-o", "name") == ""


class TestThreeMasters:
    @pytest.fixture(scope="class")
    @classmethod
    def release(cls, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Release]:
        # A worker that waited for the deleted masters would outlast the test's patience.
        patient = {"worker": {"drainSeconds": 900, "properties": {"alluxio.user.rpc.retry.max.duration": "15min"}}}
        choosy = {"master": {"properties": {"alluxio.master.persistence.blacklist": "unstorable"}}}
        with installed(tmp_path_factory.mktemp("invalid"), {"worker": {"count": 1}}, patient, choosy) as release:
            yield release

    def test_an_invalid_property_is_refused_before_anything_changes(self, release: Release) -> None:
        def state() -> object:
            return uids(release, "master", "worker"), release.node.get("secrets", "alluxio-master")

        before = state()
        with pytest.raises(Failed, match=f"(?s){BLOCK_SIZE}.*plenty.*pre-upgrade hooks failed"):
            release.upgrade(INVALID)
        assert state() == before

    def test_it_does_not_reach_old_pods_even_without_the_check(self, release: Release) -> None:
        """The rollout stops at one broken master. A second one would cost the quorum, and a broken drain a file."""
        node, valid = release.node, release.values
        release.alluxio(f"{WRITE_TO_CACHE} /only-cached")
        # The rollout stops at the new worker, which has the highest number.
        release.upgrade({**INVALID, "worker": {"count": 2}}, "--no-hooks", wait=False)
        release.values = valid
        for pod in ("alluxio-master-2", "alluxio-worker-1"):
            node.wait_for_output(pod, "plenty")
        old = ("alluxio-master-0", "alluxio-worker-0")
        node.kubectl("annotate", "pods", *old, "refresh=now")  # the kubelet then updates their volumes at once
        eventually(lambda: all("plenty" in node.exec(pod, "cat", SITE_FILE) for pod in old), "the new Secret")

        node.crash("alluxio-master-0")
        node.wait_until_ready("alluxio-master-0")
        release.alluxio("fs mkdir /with-a-quorum")
        assert "root/only-cached" not in release.stored()
        node.delete("alluxio-worker-0")
        assert "root/only-cached" in release.stored()

    def test_a_rollback_replaces_only_the_broken_master(self, release: Release) -> None:
        before = uids(release, "master")
        release.helm("rollback", "1", "--wait")
        release.wait_until_ready()
        assert [pod for pod, uid in before.items() if release.node.uid(pod) != uid] == ["alluxio-master-2"]
        assert SAMPLE in release.alluxio("fs cat /only-cached", at="alluxio-master-2")

    def test_a_disk_and_a_proxy_are_added_by_the_steps_of_the_refusal(self, release: Release) -> None:
        disk = {"mediumtype": "SSD", "type": "persistentVolumeClaim", "path": "/ssd", "quota": "200MB"}
        changes = {"tieredstore": {"levels": [disk]}, **PROXY}
        with pytest.raises(Failed, match="changes the claims of alluxio-worker from none") as refusal:
            release.upgrade(changes)
        follow(release, str(refusal.value))
        release.upgrade(changes, wait=False)
        release.node.delete("alluxio-worker-0")
        release.wait_until_ready()
        assert "alluxioworker" in release.node.exec("alluxio-worker-0", "ls", "/ssd")

    def test_a_file_that_cannot_be_persisted_stops_an_uninstall(self, release: Release) -> None:
        """The rollback that the manual names keeps the release, with its pods."""
        before, revision = uids(release, "master", "worker"), json.loads(release.helm("status", "-o=json"))["version"]
        release.alluxio(f"{WRITE_TO_CACHE} /unstorable")
        with pytest.raises(Failed, match="(?s)/unstorable.*--no-hooks"):
            release.helm("uninstall")
        release.helm("rollback", str(revision), "--wait")
        assert uids(release, "master", "worker") == before and SAMPLE in release.alluxio("fs cat /unstorable")
        release.alluxio("fs rm /unstorable")

    def test_an_uninstall_leaves_only_claims(self, release: Release) -> None:
        assert "Passed the test" in release.helm("test", "--logs")
        misspelt = {"properties": {"alluxio.master.worker.timout": "1min"}}
        with pytest.raises(Failed, match="serving.processes is 999"):
            release.upgrade({"master": misspelt, "worker": {"properties": {"alluxio.worker.serving.processes": 999}}})
        # Helm prints the warnings of a passed check only if all checks pass.
        assert re.search("Warning: .*timout", release.node.logs("alluxio-check-master-*"))
        assert release.pods("test") and release.pods("check-worker")
        release.alluxio(f"{WRITE_TO_CACHE} /last")
        claims = release.node.kubectl("get", "persistentvolumeclaims", "-o", "name")
        uninstall(release)
        assert claims and release.node.kubectl("get", "persistentvolumeclaims", "-o", "name") == claims
        assert "root/last" in release.stored()


def test_a_failed_installation_is_uninstalled(tmp_path: Path) -> None:
    """Its masters end at their start, so no file can be persisted, and none has to be."""
    with prepared(tmp_path) as release:
        release.install(SMALL, {"master": INVALID}, wait=False)
        release.node.wait_for_output("alluxio-master-0", "plenty")
        release.node.wait_for_output("alluxio-worker-0", "Waiting for a master")
        uninstall(release)


class TestAReleaseOfChart03WithAVolume:
    @pytest.fixture(scope="class")
    @classmethod
    def release(cls, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Release]:
        chart = source_of("100f9ef8", tmp_path_factory.mktemp("older"), "deploy").parent / "deploy/helm/alluxio"
        with prepared(tmp_path_factory.mktemp("volume")) as release:
            release.install(CSI, SMALL, {"imageTag": __version__}, chart=chart)
            size = {"requests": {"storage": "1Gi"}}
            claim = {"storageClassName": "alluxio", "accessModes": ["ReadWriteMany"], "resources": size}
            release.node.create("persistentvolumeclaims", {"metadata": {"name": "data"}, "spec": claim})
            volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
            release.client(
                "user", "sh", "-c", WRITER, volumes=[volume], mounts=[{"name": "data", "mountPath": "/data"}]
            )
            release.node.wait_for_output("user", "/data/log")
            yield release

    @pytest.fixture
    def the_mount_stays(self, release: Release) -> Iterator[None]:
        mounter = uids(release, "csi-mounter")
        yield
        assert uids(release, "csi-mounter") == mounter
        assert SAMPLE in release.node.sh("user", "cp /etc/passwd /data/copy && cat /data/copy && rm /data/copy")
        assert release.node.is_ready("user")

    @pytest.mark.usefixtures("the_mount_stays")
    def test_is_upgraded_with_a_wait(self, release: Release) -> None:
        """Helm 4 waited for the replacement of the mounter, which never comes."""
        before = uids(release, "master", "worker")
        release.upgrade({"csi": {"properties": {BLOCK_SIZE: "8MB"}}})
        assert all(release.node.is_ready(pod) and release.node.uid(pod) != uid for pod, uid in before.items())

    @pytest.mark.usefixtures("the_mount_stays")
    def test_gets_another_class_and_size_by_the_steps_of_the_refusal(self, release: Release) -> None:
        """This upgrade leaves the mounters' template alone, while their pod is still of the one before."""
        node, master = release.node, uids(release, "master")
        changes = {"csi": {"storageClass": {"reclaimPolicy": "Retain"}}, "journal": {"size": "20Gi"}}
        with pytest.raises(Failed, match="reclaimPolicy is Retain, but was Delete") as refusal:
            release.upgrade(changes)
        volume = node.get("persistentvolumeclaims", "data")["spec"]["volumeName"]
        follow(release, str(refusal.value).replace("VOLUME", volume))
        release.upgrade(changes)
        assert node.get("storageclasses", "alluxio")["reclaimPolicy"] == "Retain"
        assert node.get("persistentvolumes", volume)["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
        assert uids(release, "master") == master

    @pytest.mark.usefixtures("the_mount_stays")
    def test_is_rolled_back_with_a_wait(self, release: Release) -> None:
        with pytest.raises(Failed, match="(?s)plenty.*check-csi-controller"):
            release.upgrade({"csi": INVALID})
        release.upgrade({"csi": {"properties": {BLOCK_SIZE: "16MB"}}}, "--no-hooks", wait=False)
        release.helm("rollback", "3", "--wait")

    def test_gets_the_new_mounter_when_its_pod_is_deleted(self, release: Release) -> None:
        release.node.delete("user")
        release.node.delete(*release.pods("csi-mounter"))
        release.wait_until_ready()
        (mounter,) = release.pods("csi-mounter")
        assert release.alluxio(f"conf get {BLOCK_SIZE}", at=mounter).strip() == "8MB"
        assert release.alluxio("conf get alluxio.conf.dir", at=mounter).strip() == "/etc/alluxio-kept"

    def test_is_uninstalled(self, release: Release) -> None:
        uninstall(release)
        assert any(key.endswith("/log") for key in release.stored())
