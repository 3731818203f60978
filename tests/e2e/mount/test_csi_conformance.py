"""Kubernetes' own programs judge the CSI driver and the chart. `sh tests/peer/fetch_csi.sh .peer/csi` fetches them."""

from __future__ import annotations

import contextlib
import copy
import http.client
import json
import os
import re
import secrets
import ssl
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from pyalluxio.csi.volume_options import folder_of, mount_options
from pyalluxio.wire.gen.csi_pb2 import VolumeCapability
from tests.peer import helm
from tests.peer.helm import NAMESPACE, Manifest
from tests.support.certificates import Authority
from tests.support.chart import SECURE_CSI, WITH_CSI
from tests.support.e2e import cluster, kubelet
from tests.support.e2e.mounted import ROOT, needs_fuse
from tests.support.ports import free_port
from tests.support.waiting import wait_until

PEER = Path(os.environ.get("PYALLUXIO_CSI_DIR") or ROOT / ".peer/csi")
SANITY, SERVERS = PEER / "bin/csi-sanity", PEER / "kubernetes/bin"
OF_CLUSTER = ("CSIDriver", "StorageClass", "ClusterRole", "ClusterRoleBinding", "Namespace", "PersistentVolume")

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.full,
    pytest.mark.skipif(not SERVERS.exists(), reason="run `sh tests/peer/fetch_csi.sh .peer/csi`"),
]

# Takes a method, a path and an object; returns the status and the text of the answer.
Api = Callable[[str, str, Any], tuple[int, str]]


@needs_fuse
def test_csi_sanity(tmp_path: Path) -> None:
    """Its client is generated from the specification, so it also checks our field numbers. No user is verified here."""
    with cluster.running(tmp_path) as site, kubelet.running(tmp_path / "n", site.client, site.client) as node:
        output = node.host.run(
            f"{SANITY} --ginkgo.no-color --csi.endpoint unix://{node.socket_of('node')} "
            f"--csi.controllerendpoint unix://{node.socket_of('controller')} "
            f"--csi.mountdir {node.pods}/target --csi.stagingdir {node.pods}/staging",
            timeout_s=600,
        )
        print(output[-300:])
        passed = re.search(r"SUCCESS! -- (\d+) Passed \| 0 Failed", output)
        assert passed and int(passed[1]) >= 25, output
        assert node.host.folders() == [] and list((site.ufs / "volumes").iterdir()) == []
        node.publish("a", node.create("pvc-1", {}))
        assert node.run_pod("a", "cd /mnt; echo text > f; chmod 600 f; cat f") == "text\n"
        node.unpublish("a")


@pytest.fixture
def api(tmp_path: Path) -> Iterator[Api]:
    """An API server on loopback, without controllers and nodes, so nothing that it accepts is started."""
    authority, token = Authority(tmp_path), secrets.token_hex()
    files = authority.issue("api", "127.0.0.1").properties()
    certificate, key = (files[f"alluxio.network.tls.{name}.path"] for name in ("certificate", "key"))
    (tmp_path / "tokens").write_text(f"{token},admin,1,system:masters\n")
    store, peers, port = f"http://127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}", free_port()
    commands = [
        f"etcd --data-dir {tmp_path}/etcd --listen-client-urls {store} --advertise-client-urls {store} "
        f"--listen-peer-urls {peers} --initial-advertise-peer-urls {peers} --initial-cluster default={peers}",
        f"kube-apiserver --etcd-servers {store} --bind-address 127.0.0.1 --secure-port {port} --allow-privileged "
        "--advertise-address 127.0.0.1 --endpoint-reconciler-type none --service-cluster-ip-range 10.96.0.0/24 "
        f"--tls-cert-file {certificate} --tls-private-key-file {key} --token-auth-file {tmp_path}/tokens "
        f"--authorization-mode RBAC --service-account-key-file {certificate} --service-account-signing-key-file {key} "
        "--service-account-issuer https://127.0.0.1",
    ]

    def call(method: str, path: str, content: Any) -> tuple[int, str]:
        context = ssl.create_default_context(cafile=authority.file)
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", port, timeout=60, context=context)) as link:
            headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
            link.request(method, path, content and json.dumps(content), headers)
            answer = link.getresponse()
            return answer.status, answer.read().decode()

    def is_ready() -> bool:
        assert all(each.poll() is None for each in servers), (tmp_path / "log").read_text()[-3000:]
        with contextlib.suppress(OSError):
            return call("GET", "/readyz", None)[0] == 200
        return False

    with (tmp_path / "log").open("w") as log:
        servers = [subprocess.Popen(f"{SERVERS}/{each}".split(), stdout=log, stderr=log) for each in commands]
    try:
        wait_until(is_ready, 300, "the API server")
        yield call
    finally:
        for server in servers:
            server.kill()
            server.wait()


def create(api: Api, manifest: Manifest, *, is_kept: bool = False) -> tuple[int, str]:
    """Send an object through validation and admission; an unknown field is an error."""
    kind, version = manifest["kind"], manifest["apiVersion"]
    scope = "" if kind in OF_CLUSTER else f"/namespaces/{NAMESPACE}"
    plural = kind.lower() + ("es" if kind.endswith("s") else "s")
    path = f"/{'apis' if '/' in version else 'api'}/{version}{scope}/{plural}?fieldValidation=Strict"
    return api("POST", path + ("" if is_kept else "&dryRun=All"), manifest)


def first_pod(owner: Manifest) -> Manifest:
    """Return a pod as the owner's controller would create it. Some mistakes are refused only then."""
    pod = copy.deepcopy(owner["spec"]["template"])
    for name in (claim["metadata"]["name"] for claim in owner["spec"].get("volumeClaimTemplates", ())):
        pod["spec"]["volumes"].append({"name": name, "persistentVolumeClaim": {"claimName": name}})
    return {"apiVersion": "v1", "kind": "Pod", **helm.merged(pod, {"metadata": {"name": owner["metadata"]["name"]}})}


@helm.needs("helm")
def test_an_api_server_accepts_the_chart_and_the_examples(api: Api) -> None:
    """The schemas do not know rules such as the length of a port's name, or who may have which propagation."""

    def named(kind: str, name: str, version: str = "v1") -> Manifest:
        return {"apiVersion": version, "kind": kind, "metadata": {"name": name}}

    accounts = [named("ServiceAccount", name) for name in ("default", "storage", "alluxio-csi-controller")]
    for each in (named("Namespace", NAMESPACE), *accounts):
        assert create(api, each, is_kept=True)[0] == 201
    priority = {**named("PriorityClass", "high", "scheduling.k8s.io/v1"), "value": 1}
    assert api("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", priority)[0] == 201

    manual = (ROOT / "docs/operate/volumes.md").read_text()
    texts = re.findall(r"```yaml\n(apiVersion.*?)```", manual, re.DOTALL)
    examples = [each for text in texts for each in yaml.safe_load_all(text)]
    (volume,) = (each["spec"] for each in examples if each["kind"] == "PersistentVolume")
    assert folder_of(volume["csi"]["volumeHandle"], volume["csi"]["volumeAttributes"]) == "/datasets/images"
    assert mount_options(VolumeCapability(**kubelet.capability(*volume["mountOptions"])))
    objects = [each for values in (WITH_CSI, SECURE_CSI) for each in helm.render(values).values()]
    pods = [first_pod(each) for each in objects if "template" in each.get("spec", {})]
    for each in (*objects, *pods, *examples):
        status, text = create(api, each)
        assert status == (409 if each["kind"] == "ServiceAccount" else 201), text
    print(f"{json.loads(api('GET', '/version', None)[1])['gitVersion']}: {len(objects)} objects, {len(pods)} pods")

    mounter = next(each for each in pods if each["metadata"]["name"].endswith("mounter"))
    mounter["spec"]["containers"][0]["securityContext"]["privileged"] = False
    status, text = create(api, mounter)
    assert status == 422 and "Bidirectional" in text
