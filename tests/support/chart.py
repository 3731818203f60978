"""Values of the Helm chart, and parts of its manifests."""

from __future__ import annotations

import base64
import ipaddress
from collections.abc import Iterator
from pathlib import Path

from pyalluxio import conf
from tests.peer import helm
from tests.peer.helm import ROOT_UFS, Manifest
from tests.support.configuration import ImaginedMachine

LEAST = {"properties": {ROOT_UFS: "s3://bucket/root"}}
ODD_TEXT = 'a: b # c\\d\n"e" {{ .Release.Name }} $(POD_NAME) $$ é\r\nalluxio.master.rpc.port=1'
EVERYTHING = {
    "fullnameOverride": "",
    "imageTag": 20260101,
    "imagePullSecrets": ["registry"],
    "user": 1_000_680_000,
    "serviceAccount": "storage",
    "nodeSelector": {"pool": "cache", "disk": "any"},
    "tolerations": [{"key": "cache", "operator": "Exists"}],
    "hostAliases": [{"ip": "10.0.0.1", "hostnames": ["namenode"]}],
    "mounts": [{"name": "shared", "path": "/mnt/ufs"}],
    "envFrom": [{"secretRef": {"name": "bucket-keys"}}],
    "secrets": {"master": {"tls.master": "tls"}, "worker": {"tls.worker": "tls"}},
    "configmaps": {"master": {"hadoop": "hdfs"}},
    "metrics": {"enabled": True},
    "networkPolicy": {"clients": ["ml", "10.0.0.0/16"], "s3": ["*"], "monitoring": ["prometheus"]},
    "journal": {"storageClass": "fast"},
    "properties": {
        ROOT_UFS: "/mnt/ufs/root",
        "alluxio.master.mount.table.root.option.s3a.secretKey": ODD_TEXT,
        "alluxio.user.block.size.bytes.default": 33_554_432,
    },
    "master": {"count": 5, "env": {"TEXT": ODD_TEXT, "NUMBER": 10_000_000}, "podAnnotations": {"note": ODD_TEXT}},
    "worker": {"hostNetwork": True, "nodeSelector": {"disk": "ssd"}, "podLabels": {"team": "data"}},
    "proxy": {"enabled": True, "keysSecret": "s3-keys", "priorityClassName": "high"},
    "tieredstore": {
        "levels": [
            {"mediumtype": "MEM", "type": "emptyDir", "path": "/dev/shm", "quota": "0.5Gi", "high": 0.95},
            {"mediumtype": "SSD", "type": "persistentVolumeClaim", "path": "/ssd1,/ssd2", "quota": "10G,20GB"},
            {"mediumtype": "HDD", "type": "hostPath", "path": "/hdd", "quota": 5_000_000_000},
        ]
    },
}


def pod_specs(objects: dict[str, Manifest]) -> Iterator[Manifest]:
    for each in objects.values():
        if each["kind"] in ("StatefulSet", "Deployment", "Job", "Pod"):
            yield each["spec"].get("template", each)["spec"]


def configuration(objects: dict[str, Manifest], secret: str, folder: Path) -> conf.Configuration:
    """Return what a process reads from the files of a Secret."""
    for name, text in objects[f"Secret/{secret}"]["data"].items():
        (folder / name).write_bytes(base64.b64decode(text))
    environ = {"ALLUXIO_CONF_DIR": str(folder), "ALLUXIO_HOME": str(folder)}
    environ["ALLUXIO_MASTER_HOSTNAME"] = "alluxio-master-0.alluxio-master.data.svc.cluster.local"
    return conf.load(secret.rpartition("-")[2], environ=environ, machine=ImaginedMachine())


def open_ports(objects: dict[str, Manifest], caller: str) -> set[str]:
    """Return the ports, such as "master:rpc", that the network policies leave open to a namespace or an address."""
    policies = [each["spec"] for each in objects.values() if each["kind"] == "NetworkPolicy"]
    found = set()
    for each in objects.values():
        if each["kind"] in ("StatefulSet", "Deployment"):
            labels, spec = each["spec"]["template"]["metadata"]["labels"], each["spec"]["template"]["spec"]
            own = [policy for policy in policies if _selects(policy["podSelector"], labels)]
            rules = [rule for policy in own for rule in policy["ingress"]]
            for port in spec["containers"][0].get("ports", ()):
                if not own or any(_admits(rule, caller, port["name"]) for rule in rules):
                    found.add(f"{labels['app.kubernetes.io/component']}:{port['name']}")
    return found


def _selects(selector: Manifest, labels: dict[str, str]) -> bool:
    is_among = all(labels.get(each["key"]) in each["values"] for each in selector.get("matchExpressions", ()))
    return is_among and selector["matchLabels"].items() <= labels.items()


def _admits(rule: Manifest, caller: str, port: str) -> bool:
    def is_caller(peer: Manifest) -> bool:
        if "ipBlock" in peer:
            return "." in caller and ipaddress.ip_address(caller) in ipaddress.ip_network(peer["ipBlock"]["cidr"])
        return _selects(peer["namespaceSelector"], {"kubernetes.io/metadata.name": caller})

    has_port = not rule.get("ports") or {"port": port} in rule["ports"]
    return has_port and (not rule.get("from") or any(map(is_caller, rule["from"])))


WITH_CSI = {**LEAST, "csi": {"enabled": True}}
SECURE_CSI = helm.merged(
    EVERYTHING,
    {
        "fullnameOverride": "alluxio",
        "secure": {"enabled": True},
        "csi": {"enabled": True, "driverName": "cache.example.com", "kubeletDir": "/data/kubelet/"},
    },
)
