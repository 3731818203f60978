"""Values of the Helm chart, and parts of its manifests."""

from __future__ import annotations

import base64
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


WITH_CSI = {**LEAST, "csi": {"enabled": True}}
SECURE_CSI = helm.merged(
    EVERYTHING,
    {
        "fullnameOverride": "alluxio",
        "secure": {"enabled": True},
        "csi": {"enabled": True, "driverName": "cache.example.com", "kubeletDir": "/data/kubelet/"},
    },
)
