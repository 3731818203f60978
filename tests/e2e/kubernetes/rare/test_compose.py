"""The services of the Compose file, as pods with the settings that Docker would give their containers."""

from __future__ import annotations

import shutil
from pathlib import Path

from tests.peer import helm
from tests.peer.helm import Manifest
from tests.support.hosts.kubernetes import images
from tests.support.hosts.kubernetes.job import JOB, Job
from tests.support.hosts.kubernetes.node import Node, eventually, running
from tests.support.hosts.kubernetes.release import MARKS, call_s3

pytestmark = MARKS


@helm.needs("docker-compose")
def test_the_services_of_the_compose_file(tmp_path: Path) -> None:
    """`down` and `up` give every container a new address, and must keep the files."""
    services = helm.compose_services()
    with running(tmp_path) as node:
        for name in services:
            names = {"clusterIP": "None", "publishNotReadyAddresses": True, "selector": {"service": name}}
            node.create("services", {"metadata": {"name": name}, "spec": names})
            start(node, name, services[name])
        node.wait_until_ready(*services)
        secret = node.exec("proxy", "cat", "s3-keys").split()[1]
        call_s3(node, "proxy", "create_bucket", secret, Bucket="bucket")
        call_s3(node, "proxy", "put_object", secret, Bucket="bucket", Key="kept", Body=b"content")
        for name in services:
            node.sh(name, "kill 1")
            assert node.wait_until_ended(name) == 0
        node.delete(*services)

        node.kubectl("delete", "--raw", f"/api/v1/namespaces/{helm.NAMESPACE}/events")
        start(node, "master1", services["master1"])
        eventually(lambda: "No leader" in node.events(), "the reason of the failed health check")
        assert not node.is_ready("master1")
        for name in services.keys() - {"master1"}:
            start(node, name, services[name])
        node.wait_until_ready(*services)
        assert node.exec("master1", "alluxio", "fs", "cat", "/bucket/kept") == "content"
        assert call_s3(node, "proxy", "get_object", secret, Bucket="bucket", Key="kept") == b"content"
        client = {"hostname": "job", "entrypoint": ["tini", "--"], "command": JOB, "volumes": []}
        start(node, "job", services["worker1"] | client)
        Job(node, "job").finish()


def start(node: Node, name: str, service: Manifest) -> None:
    """Start a service as a pod. The image's health check decides its readiness."""
    shared_memory = {"medium": "Memory", "sizeLimit": service.get("shm_size", "64Mi")}
    volumes = {"/dev/shm": {"name": "shm", "emptyDir": shared_memory}}
    volumes |= {path: {"name": Path(path).name, "emptyDir": {"medium": "Memory"}} for path in service["tmpfs"]}
    for volume in service["volumes"]:
        folder = node.folder / "lib/volumes" / volume["source"]
        if not folder.exists():
            shutil.copytree(images.libraries() / volume["target"][1:], folder)  # with the mode that the image has there
        volumes[volume["target"]] = {"name": volume["source"], "hostPath": {"path": str(folder)}}
    container = {
        "name": name,
        "image": images.IMAGE,
        "command": service.get("entrypoint"),
        "args": service["command"],
        "env": [{"name": key, "value": value} for key, value in service["environment"].items()],
        "readinessProbe": {"exec": {"command": images.health_check()}, "timeoutSeconds": 8},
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
