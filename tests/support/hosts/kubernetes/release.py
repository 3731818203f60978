"""The Helm chart on a node of its own, in front of a bucket, as docs/operate/kubernetes.md installs it."""

from __future__ import annotations

import functools
import json
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any

import pytest
from botocore.config import Config
from botocore.session import Session

from tests.peer import helm
from tests.peer.helm import CHART, NAMESPACE, Manifest
from tests.support.hosts.kubernetes import images
from tests.support.hosts.kubernetes.node import ADDRESS, NAME, TIMEOUT_S, Node, eventually, running, why_impossible
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server, moto_server

Values = Mapping[str, Any]

RELEASE = "cache"
DOMAIN = f"{NAMESPACE}.svc.cluster.local"
DISKS = 24
ONLY_CACHED = "-Dalluxio.user.file.writetype.default=MUST_CACHE"
SAMPLE = "alluxio:x:1000"  # in /etc/passwd of every pod
CSI = {"csi": {"enabled": True}}
SMALL = {"master": {"count": 1}, "worker": {"count": 1}}
PROXY = {"proxy": {"enabled": True, "count": 1, "keysSecret": "s3-keys"}}

# Smaller requests, shorter waits and fewer processes than on real nodes.
_MODEST = {"resources": {"requests": {"cpu": "150m", "memory": "256Mi"}}, "readinessProbe": {"initialDelaySeconds": 5}}
_VALUES = {
    "imagePullPolicy": "Never",
    "envFrom": [{"secretRef": {"name": "bucket-keys"}}],
    "properties": {
        "alluxio.master.worker.connect.wait.time": "1s",
        "alluxio.user.worker.list.refresh.interval": "1s",
        "alluxio.worker.serving.processes": 1,
        "alluxio.proxy.processes": 1,
    },
    **dict.fromkeys(("master", "worker", "proxy"), _MODEST),
    "csi": {"provisionerImage": images.PROVISIONER, "registrarImage": images.REGISTRAR},
}
_SECRETS = {
    "bucket-keys": {
        "AWS_ACCESS_KEY_ID": KEY_ID,
        "AWS_SECRET_ACCESS_KEY": SECRET,
        "AWS_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
    },
    "s3-keys": {"keys": "alluxio alluxio-secret alluxio\n"},
}

_WHY_NOT = why_impossible()
MARKS = [
    pytest.mark.e2e,
    pytest.mark.full,
    pytest.mark.hosts,
    pytest.mark.timeout(2400),
    helm.needs("helm"),
    pytest.mark.skipif(_WHY_NOT is not None, reason=_WHY_NOT or ""),
]


@contextmanager
def prepared(folder: Path) -> Iterator[Release]:
    """Yield a release that is not installed yet, on a new node with disks, a bucket and the Secrets."""
    with running(folder) as node, ExitStack() as stack:
        _add_disks(node)
        for name, entries in _SECRETS.items():
            node.create("secrets", {"metadata": {"name": name}, "stringData": entries})
        yield Release(node, node.call(lambda: stack.enter_context(moto_server(ADDRESS))))


@contextmanager
def installed(folder: Path, *changes: Values) -> Iterator[Release]:
    """Yield a release whose pods are all ready."""
    with prepared(folder) as release:
        release.install(*changes)
        yield release


class Release:
    """`s3` is reachable only within `node.call`. Commands raise Failed."""

    def __init__(self, node: Node, s3: S3Server) -> None:
        self.node, self.s3 = node, s3
        self.bucket = node.call(s3.new_bucket)
        storage = {helm.ROOT_UFS: f"s3://{self.bucket}/root", "alluxio.underfs.s3.endpoint": s3.endpoint}
        self.values = helm.merged(_VALUES, {"properties": storage})

    def helm(self, verb: str, *words: str | Path, stdin: str = "") -> str:
        return self.node.helm(verb, RELEASE, *words, stdin=stdin)

    def install(self, *changes: Values, wait: bool = True, chart: Path = CHART) -> str:
        return self._apply("install", functools.reduce(helm.merged, changes, {}), chart, wait=wait)

    def upgrade(self, changes: Values, *flags: str, wait: bool = True, chart: Path = CHART) -> str:
        """Change some values. Later upgrades keep them if this one succeeds."""
        return self._apply("upgrade", changes, chart, *flags, wait=wait)

    def _apply(self, verb: str, changes: Values, *words: str | Path, wait: bool) -> str:
        values = helm.merged(self.values, changes)
        waiting = ["--wait", f"--timeout={2 * TIMEOUT_S}s"] if wait else []
        output = self.helm(verb, "--values=-", *waiting, *words, stdin=json.dumps(values))
        self.values = values
        return output

    def wait_until_ready(self) -> None:
        """Wait until all pods are there and ready, and none is about to be replaced."""

        def is_ready() -> bool:
            owners = [each for kind in ("statefulsets", "deployments", "daemonsets") for each in self.node.list(kind)]
            return all(map(self._is_rolled_out, owners))

        eventually(is_ready, "the readiness of all pods")

    def _is_rolled_out(self, owner: Manifest) -> bool:
        about, spec, status = owner["metadata"], owner["spec"], owner["status"]
        pods, wanted = self.pods(about["labels"]["app.kubernetes.io/component"]), spec.get("replicas", 1)
        updated = status.get("updatedReplicas", status.get("updatedNumberScheduled", 0))
        return (
            status.get("observedGeneration") == about["generation"]
            and (updated == wanted or spec.get("updateStrategy", {}).get("type") == "OnDelete")
            and len(pods) == wanted
            and all(map(self.node.is_ready, pods))
        )

    def pods(self, component: str = "") -> list[str]:
        wanted = {"app.kubernetes.io/instance": RELEASE}
        wanted |= {"app.kubernetes.io/component": component} if component else {}
        found = [pod["metadata"] for pod in self.node.list("pods")]
        return [each["name"] for each in found if wanted.items() <= each.get("labels", {}).items()]

    def leader(self) -> str:
        has_tls = self.values.get("secure", {}).get("enabled", False)
        found: list[str] = []

        def leads() -> bool:
            masters = self.pods("master")
            found[:] = [pod for pod in masters if self.node.page(pod, 19999, "/leader", has_tls=has_tls)[0] == 200]
            return bool(found)

        eventually(leads, "a leader")
        return found[0]

    def alluxio(self, words: str, at: str = "alluxio-master-0") -> str:
        return self.node.exec(at, "alluxio", *shlex.split(words))

    def wait_for_voters(self, count: int) -> None:
        """Wait until the quorum has so many members, and all are available and vote."""

        def members() -> list[tuple[str, bool]]:
            quorum = json.loads(self.alluxio("quorum info --json", at=self.leader()))
            return [(member["state"], member["votes"]) for member in quorum["members"]]

        eventually(lambda: members() == [("AVAILABLE", True)] * count, f"{count} voters")

    def lose_journals(self, *masters: str) -> None:
        """Delete the claims of masters. That takes effect when their pods end."""
        self.node.kubectl("delete", "pvc", "--wait=false", *(f"journal-{pod}" for pod in masters))

    def stored(self) -> list[str]:
        """Return the keys in the bucket."""
        return self.node.call(lambda: self.s3.keys(self.bucket))

    def client(
        self,
        name: str,
        *command: str,
        account: str = "default",
        volumes: Sequence[Manifest] = (),
        mounts: Sequence[Manifest] = (),
        spec: Values | None = None,
    ) -> str:
        """Create a user's pod, with the chart's ConfigMap for clients and its account's token; return its name."""
        if self.node.get("serviceaccounts", account) is None:
            self.node.create("serviceaccounts", {"metadata": {"name": account}})
        token = {"serviceAccountToken": {"audience": f"alluxio.{NAMESPACE}", "path": "token"}}
        own = {
            "/etc/alluxio": {"name": "alluxio-client", "configMap": {"name": "alluxio-client"}},
            "/etc/alluxio-token": {"name": "alluxio-token", "projected": {"sources": [token]}},
        }
        container = {
            "name": "main",
            "image": images.IMAGE,
            "command": ["tini", "--", *(command or ("sleep", "infinity"))],
            "volumeMounts": [*({"name": each["name"], "mountPath": path} for path, each in own.items()), *mounts],
        }
        usual = {
            "containers": [container],
            "volumes": [*own.values(), *volumes],
            "restartPolicy": "Never",
            "serviceAccountName": account,
        }
        self.node.create("pods", {"metadata": {"name": name}, "spec": helm.merged(usual, spec or {})})
        return name


def call_s3(node: Node, pod: str, operation: str, secret: str = "alluxio-secret", **arguments: object) -> Any:
    """Return the result of an S3 call to a proxy, without retries; for `get_object` the content."""
    client = Session().create_client(
        "s3",
        endpoint_url=f"http://{node.status(pod)['podIP']}:39999",
        region_name="us-east-1",
        aws_access_key_id="alluxio",
        aws_secret_access_key=secret,
        config=Config(retries={"total_max_attempts": 1}, proxies={}),
    )
    with closing(client):
        result = node.call(lambda: getattr(client, operation)(**arguments))
        return result["Body"].read() if operation == "get_object" else result


def _add_disks(node: Node) -> None:
    """Add a default storage class. Each of its volumes is used once, and belongs to root like a new disk."""
    default = {"name": "disks", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    node.create("storageclasses", {"metadata": default, "provisioner": "kubernetes.io/no-provisioner"})
    here = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [NAME]}]}
    for name in (f"disk-{number}" for number in range(DISKS)):
        (node.folder / "lib" / name / "lost+found").mkdir(0o700, parents=True)
        spec = {
            "storageClassName": "disks",
            "accessModes": ["ReadWriteOnce", "ReadWriteMany"],
            "capacity": {"storage": "100Gi"},
            "local": {"path": f"/var/lib/{name}"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}},
        }
        node.create("persistentvolumes", {"metadata": {"name": name}, "spec": spec})
