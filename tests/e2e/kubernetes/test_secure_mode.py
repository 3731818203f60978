"""A release with data and volumes becomes secure by the commands of the manual."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator

import pytest

from tests.peer.helm import CHART, NAMESPACE
from tests.support.hosts.kubernetes.node import TIMEOUT_S, Failed, eventually
from tests.support.hosts.kubernetes.release import CSI, MARKS, RELEASE, SMALL, Release, installed
from tests.support.hosts.kubernetes.volumes import MANUAL, examples, start_pod

pytestmark = MARKS

ONLY_CACHED = {
    "csi": {"storageClass": {"mountOptions": ["write_type=MUST_CACHE"]}},
    "master": {"properties": {"alluxio.master.persistence.blacklist": "unstorable"}},
}


def take_step(release: Release, number: int) -> None:
    """Run the commands of a step, with the names of this release."""
    page = (MANUAL / "kubernetes-security.md").read_text()
    (script,) = re.findall(rf"^\*\*{number}\. .*?```sh\n(.*?)```", page, re.DOTALL | re.MULTILINE)
    values = release.node.folder / "my-values.yaml"
    values.write_text(json.dumps({**release.values, "secure": {"enabled": True}}))
    script = re.sub(r"\bml\b", NAMESPACE, re.sub(r"(upgrade |instance=)alluxio", rf"\1{RELEASE}", script))
    script = script.replace("deploy/helm/alluxio", str(CHART)).replace(values.name, str(values))
    release.node.run("sh", "-ec", script, timeout_s=3 * TIMEOUT_S)


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Release]:
    """After step 1: a pod has left files that exist only in the worker's memory."""
    with installed(tmp_path_factory.mktemp("secure"), CSI, SMALL, ONLY_CACHED) as release:
        node = release.node
        node.apply(examples()[0])
        node.wait_until_ready(start_pod(release, "before"))
        node.sh(
            "before", "cd /data; mkdir -m 700 d; echo model > d/f; chmod 600 d/f; echo 1 > log; echo 2 > unstorable"
        )
        node.delete("before")
        assert not [key for key in release.stored() if key.endswith(("/f", "/log"))]
        yield release


def test_a_file_that_cannot_be_persisted_stops_the_switch(release: Release) -> None:
    """The commands that follow the upgrade would delete its only copy."""
    node = release.node
    pods = {pod: node.uid(pod) for pod in release.pods()}
    with pytest.raises(Failed, match="alluxio-persist"):
        take_step(release, 2)
    assert "/unstorable" in node.kubectl("logs", "job/alluxio-persist")
    assert pods == {pod: node.uid(pod) for pod in pods} and node.get("secrets", "alluxio-authority") is None


def test_turning_it_on_loses_nothing(release: Release) -> None:
    """All workers lose their memory at once. The pods' files were the superuser's, in a folder that was open to all."""
    node = release.node
    (folder,) = (
        each["spec"]["csi"]["volumeHandle"] for each in node.list("persistentvolumes") if "csi" in each["spec"]
    )
    release.alluxio(f"fs mv {folder}/unstorable {folder}/renamed -Dalluxio.user.file.writetype.default=MUST_CACHE")

    def check_that_a_stranger_cannot_read() -> None:
        token = release.alluxio("auth token create --user stranger").strip()
        with pytest.raises(Failed, match="Permission denied"):
            node.exec("stranger", "env", f"ALLUXIO_TOKEN={token}", "alluxio", "fs", "cat", f"{folder}/renamed")

    take_step(release, 2)
    node.wait_until_ready(release.client("stranger"))
    check_that_a_stranger_cannot_read()
    take_step(release, 3)
    node.wait_until_ready(start_pod(release, "after"), start_pod(release, "other", account="reviewer", subPath="d"))
    script = "cd /data; cat d/f renamed; echo 3 >> log; chmod 600 log; cat log; echo new > d/f; mkdir d/e"
    assert node.sh("after", script).split() == ["model", "2", "1", "3"]
    assert node.sh("other", "cd /data; cp f e/copy; rm f; cat e/copy") == "new\n"
    assert f"serviceaccount.{NAMESPACE}.reviewer" in node.sh("other", "alluxio auth whoami")
    check_that_a_stranger_cannot_read()

    node.delete("after", "other")
    node.kubectl("delete", "pvc", "checkpoints")
    eventually(lambda: not [key for key in release.stored() if folder in key], "the deletion of the claim's files")
