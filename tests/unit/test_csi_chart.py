"""The Helm chart with `csi.enabled`: its pods fit together, and those on every node get no credential."""

from __future__ import annotations

import base64
from pathlib import Path
from typing import Any

import click
import pytest

from pyalluxio.cli import csi
from pyalluxio.processes.setup import authority
from pyalluxio.wire.auth.callers import NODE_NAME
from tests.peer import helm
from tests.peer.helm import Manifest, Refused
from tests.support.certificates import Authority
from tests.support.chart import LEAST, SECURE_CSI, WITH_CSI

pytestmark = [helm.needs("helm")]

OWNERS = {"controller": "Deployment", "node": "DaemonSet", "mounter": "DaemonSet"}


@pytest.fixture(scope="module")
def installed() -> dict[str, Manifest]:
    return helm.render(SECURE_CSI)


def pod_of(objects: dict[str, Manifest], part: str) -> Manifest:
    return dict(objects[f"{OWNERS[part]}/alluxio-csi-{part}"]["spec"]["template"]["spec"])


def options_of(objects: dict[str, Manifest], part: str) -> dict[str, Any]:
    """Return the options of a part's container as its command reads them."""
    words = pod_of(objects, part)["containers"][0]["args"]
    assert words[:2] == ["csi", part]
    command: click.Command = getattr(csi, part)
    return command.make_context(part, words[2:]).params


def on_host(pod: Manifest, path: str, container: int = 0) -> str:
    """Return the node's path for one in a container."""
    mount = next(each for each in pod["containers"][container]["volumeMounts"] if path.startswith(each["mountPath"]))
    volume = next(each for each in pod["volumes"] if each["name"] == mount["name"])
    return str(volume["hostPath"]["path"] + path.removeprefix(mount["mountPath"]))


def files_of(objects: dict[str, Manifest], part: str) -> dict[str, str]:
    data = objects[f"Secret/alluxio-csi-{part}"]["data"]
    return {name: base64.b64decode(text).decode() for name, text in data.items()}


def test_the_objects_match_the_schemas_of_kubernetes(installed: dict[str, Manifest]) -> None:
    import kubernetes_validate as schemas  # slow to import

    own = [each for name, each in installed.items() if "csi" in name.lower() or "StorageClass" in name]
    assert len(own) == 10 and all(schemas.validate(each, "1.33", strict=True) for each in own)


def test_the_parts_find_each_other(installed: dict[str, Manifest]) -> None:
    """With one wrong path or name, every pod with a volume would stay in ContainerCreating."""
    node, mounter = pod_of(installed, "node"), pod_of(installed, "mounter")
    of_node, driver = options_of(installed, "node"), installed["CSIDriver/cache.example.com"]["spec"]
    assert on_host(node, of_node["mounter_socket"]) == on_host(mounter, options_of(installed, "mounter")["endpoint"])
    assert f"--kubelet-registration-path={on_host(node, of_node['endpoint'])}" in node["containers"][1]["args"]
    assert on_host(node, "/registration", 1) == "/data/kubelet/plugins_registry"
    assert on_host(mounter, "/data/kubelet/pods/x") == "/data/kubelet/pods/x"
    names = {of_node["name"], options_of(installed, "controller")["name"]}
    assert names == {installed["StorageClass/alluxio"]["provisioner"]} == {"cache.example.com"}
    assert driver["requiresRepublish"] and driver["tokenRequests"] == [{"audience": of_node["audience"]}]
    masters = base64.b64decode(installed["Secret/alluxio-master"]["data"]["alluxio-site.properties"]).decode()
    assert f"jwt.kubernetes.audience={of_node['audience']}\n" in masters
    for pod in (node, mounter, pod_of(installed, "controller")):
        mounted = {mount["name"] for container in pod["containers"] for mount in container["volumeMounts"]}
        assert mounted == {volume["name"] for volume in pod["volumes"]}


def test_no_upgrade_and_no_probe_ends_the_mounts(installed: dict[str, Manifest]) -> None:
    assert installed["DaemonSet/alluxio-csi-mounter"]["spec"]["updateStrategy"] == {"type": "OnDelete"}
    (container,) = pod_of(installed, "mounter")["containers"]
    assert "livenessProbe" not in container and "limits" not in container["resources"]
    assert pod_of(installed, "mounter")["priorityClassName"] == "system-node-critical"
    assert "nodeSelector" not in pod_of(installed, "mounter"), "jobs run on other nodes than the cache"


def test_only_the_controller_has_a_credential(installed: dict[str, Manifest], tmp_path: Path) -> None:
    """The other parts run on every node. None needs the keys of buckets."""
    controller, mounter = files_of(installed, "controller"), files_of(installed, "mounter")
    assert NODE_NAME in authority.hosts_of(authority.parse_certificate(controller["tls.crt"]))
    assert sorted(mounter) == ["alluxio-site.properties", "ca.crt", "log.properties"]
    assert mounter["ca.crt"] == controller["ca.crt"] == installed["ConfigMap/alluxio-client"]["data"]["ca.crt"]
    assert "secretKey" not in str([controller, mounter]) and "key.path" not in mounter["alluxio-site.properties"]

    ca = Authority(tmp_path).file.read_text()
    given = helm.render({**WITH_CSI, "secure": {"enabled": True, "nodeSecret": "of-nodes", "ca": ca}})
    assert [part for part in OWNERS if "of-nodes" in str(pod_of(given, part))] == ["controller"]
    assert files_of(given, "mounter")["ca.crt"].strip() == ca.strip()


def test_values_of_the_official_driver_are_refused_only_if_it_is_on() -> None:
    """Releases whose values came from Alluxio's chart must stay upgradable."""
    assert not any("csi" in name.lower() for name in helm.render({**LEAST, "csi": {"alluxioPath": "/"}}))
    assert not any("csi" in name.lower() for name in helm.render({**LEAST, "csi": None}))
    with pytest.raises(Refused, match="alluxioPath"):
        helm.render({**LEAST, "csi": {"enabled": True, "alluxioPath": "/"}})
