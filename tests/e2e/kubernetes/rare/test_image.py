"""The image of the Dockerfile, built with buildah on a base of Debian packages, runs the chart and the Compose file."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.peer import helm
from tests.peer.helm import Manifest
from tests.support.hosts import image
from tests.support.hosts.image import Image
from tests.support.hosts.kubernetes.job import JOB, Job
from tests.support.hosts.kubernetes.node import Node, eventually, running
from tests.support.hosts.kubernetes.release import CSI, MARKS, SMALL, call_s3, prepared

_WHY_NOT = image.why_not_buildable()
pytestmark = [*MARKS, pytest.mark.skipif(_WHY_NOT is not None, reason=_WHY_NOT or "")]

SIZE_MAX_MB = 450


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Image]:
    with image.built(tmp_path_factory.mktemp("image")) as found:
        yield found


def test_the_image_is_small_and_needs_no_compilation(built: Image) -> None:
    """On a read-only file system, modules that were not compiled in the build are compiled at every start."""
    root = built.root
    size_mb = sum(file.lstat().st_size for file in root.rglob("*")) >> 20
    print(f"The image has {size_mb} MB.")
    assert size_mb < SIZE_MAX_MB
    (package,) = root.glob("opt/alluxio/lib/*/site-packages/pyalluxio")
    assert len(list(package.rglob("*.pyc"))) == len(list(package.rglob("*.py"))) > 300
    assert not list(root.glob("opt/alluxio/bin/pip*")) and not (root / "source").exists()


def test_the_chart_runs_on_the_image(built: Image, tmp_path: Path) -> None:
    """The other tests of the chart use the checkout, which has files that the wheel might lack."""
    with prepared(tmp_path) as release:
        node = release.node
        node.import_images(built.archive)
        release.install(SMALL, CSI, {"image": image.NAME, "imageTag": image.TAG})
        assert "Passed the test" in release.helm("test", "--logs")
        eventually(lambda: "<html" in node.page(release.leader(), 19999, "/")[1], "a status page")
        release.upgrade({"worker": {"properties": {"alluxio.worker.serving.processes": 2}}})
        assert "FailedPreStopHook" not in node.events()
        Job.start(release).finish()


@helm.needs("docker-compose")
def test_the_services_of_the_compose_file(built: Image, tmp_path: Path) -> None:
    """`down` and `up` give every container a new address, and must keep the files."""
    services = helm.compose_services()
    with running(tmp_path) as node:
        node.import_images(built.archive)
        for name in services:
            names = {"clusterIP": "None", "publishNotReadyAddresses": True, "selector": {"service": name}}
            node.create("services", {"metadata": {"name": name}, "spec": names})
            start(node, built, name, services[name])
        node.wait_until_ready(*services)
        call_s3(node, "proxy", "create_bucket", Bucket="bucket")
        call_s3(node, "proxy", "put_object", Bucket="bucket", Key="kept", Body=b"content")
        for name in services:
            node.sh(name, "kill 1")
            assert node.wait_until_ended(name) == 0
        node.delete(*services)

        node.kubectl("delete", "--raw", f"/api/v1/namespaces/{helm.NAMESPACE}/events")
        start(node, built, "master1", services["master1"])
        eventually(lambda: "No leader" in node.events(), "the reason of the failed health check")
        assert not node.is_ready("master1")
        for name in services.keys() - {"master1"}:
            start(node, built, name, services[name])
        node.wait_until_ready(*services)
        assert node.exec("master1", "alluxio", "fs", "cat", "/bucket/kept") == "content"
        client = {"hostname": "job", "entrypoint": ["tini", "--"], "command": JOB, "volumes": []}
        start(node, built, "job", services["worker1"] | client)
        Job(node, "job").finish()


def start(node: Node, built: Image, name: str, service: Manifest) -> None:
    """Start a service as a pod with the settings that Docker would give it. The health check decides its readiness."""
    shared_memory = {"medium": "Memory", "sizeLimit": service.get("shm_size", "64Mi")}
    volumes = {"/dev/shm": {"name": "shm", "emptyDir": shared_memory}}
    volumes |= {path: {"name": Path(path).name, "emptyDir": {"medium": "Memory"}} for path in service["tmpfs"]}
    for volume in service["volumes"]:
        folder = node.folder / "lib/volumes" / volume["source"]
        if not folder.exists():
            shutil.copytree(built.root / volume["target"][1:], folder)  # with the mode that the image has there
        volumes[volume["target"]] = {"name": volume["source"], "hostPath": {"path": str(folder)}}
    container = {
        "name": name,
        "image": f"{image.NAME}:{image.TAG}",
        "command": service.get("entrypoint"),
        "args": service["command"],
        "env": [{"name": key, "value": value} for key, value in service["environment"].items()],
        "readinessProbe": {"exec": {"command": built.health_check}, "timeoutSeconds": 8},
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": service["read_only"],
            "capabilities": {"drop": service["cap_drop"]},
        },
        "volumeMounts": [{"name": each["name"], "mountPath": path} for path, each in volumes.items()],
    }
    spec = {
        "hostname": service["hostname"],
        "restartPolicy": "Never",
        "containers": [container],
        "volumes": [*volumes.values()],
    }
    node.create("pods", {"metadata": {"name": name, "labels": {"service": name}}, "spec": spec})
