"""The API server judges the chart with values that one node cannot run, and the examples of the manual."""

from __future__ import annotations

import copy
import json
import re
from collections.abc import Iterator

import pytest
import yaml

from pyalluxio.csi.volume_options import folder_of, mount_options
from pyalluxio.wire.gen.csi_pb2 import VolumeCapability
from tests.peer import helm
from tests.peer.helm import ROOT, Manifest
from tests.support.chart import LEAST, SECURE_CSI, WITH_CSI
from tests.support.e2e import kubelet
from tests.support.hosts.kubernetes.node import Failed, Node, running
from tests.support.hosts.kubernetes.release import MARKS, Values

pytestmark = MARKS


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with running(tmp_path_factory.mktemp("node")) as node:
        node.kubectl("create", "priorityclass", "high", "--value=1")
        for name in {
            pod["spec"]["serviceAccountName"] for pod in pods_of(SECURE_CSI) if "serviceAccountName" in pod["spec"]
        }:
            node.create("serviceaccounts", {"metadata": {"name": name}})
        yield node


def accepted(node: Node, manifests: list[Manifest]) -> int:
    """Send objects through validation and admission; return their number. An unknown field is an error."""
    words = ("apply", "--server-side", "--dry-run=server", "--validate=strict", "--output=name", "--filename=-")
    return len(node.kubectl(*words, stdin="\n".join(map(json.dumps, manifests))).splitlines())


def first_pod(owner: Manifest) -> Manifest:
    """Return a pod as the owner's controller would create it. Some mistakes are refused only then."""
    pod = copy.deepcopy(owner["spec"]["template"])
    for name in (claim["metadata"]["name"] for claim in owner["spec"].get("volumeClaimTemplates", ())):
        pod["spec"]["volumes"].append({"name": name, "persistentVolumeClaim": {"claimName": name}})
    return {"apiVersion": "v1", "kind": "Pod", **helm.merged(pod, {"metadata": {"name": owner["metadata"]["name"]}})}


def pods_of(values: Values) -> list[Manifest]:
    return [first_pod(each) for each in helm.render(values).values() if "template" in each.get("spec", {})]


@pytest.mark.parametrize("values", [WITH_CSI, SECURE_CSI], ids=["least", "everything"])
def test_the_chart_is_accepted(node: Node, values: Values) -> None:
    """The schemas do not know rules such as the length of a port's name, or who may have which propagation."""
    pods = pods_of(values)
    objects = [*helm.render(values).values(), *pods]
    assert accepted(node, objects) == len(objects)
    mounter = next(each for each in pods if each["metadata"]["name"] == "alluxio-csi-mounter")
    mounter["spec"]["containers"][0]["securityContext"]["privileged"] = False
    with pytest.raises(Failed, match="Bidirectional"):
        accepted(node, [mounter])


def test_the_ids_can_be_left_to_the_platform(node: Node) -> None:
    """OpenShift refuses pods that name their own. test_pods.py runs with ids such as it assigns."""
    pods = pods_of({**LEAST, "user": None, "group": None, "fsGroup": None})
    assert not {"runAsUser", "runAsGroup", "fsGroup"} & {
        field for pod in pods for field in pod["spec"]["securityContext"]
    }
    assert accepted(node, pods) == len(pods)


def test_the_examples_are_accepted(node: Node) -> None:
    """Users paste them."""
    manual = "".join(page.read_text() for page in ROOT.glob("docs/operate/*.md"))
    texts = re.findall(r"```yaml\n(apiVersion.*?)```", manual, re.DOTALL)
    examples = [each for text in texts for each in yaml.safe_load_all(text)]
    assert accepted(node, examples) == len(examples)
    (volume,) = (each["spec"] for each in examples if each["kind"] == "PersistentVolume")
    assert folder_of(volume["csi"]["volumeHandle"], volume["csi"]["volumeAttributes"]) == "/datasets/images"
    assert mount_options(VolumeCapability(**kubelet.capability(*volume["mountOptions"])))
