"""A blocking client of a small cluster."""

from __future__ import annotations

import pyalluxio
from tests.support.client.small_cluster import SmallCluster


def connect(cluster: SmallCluster) -> pyalluxio.FileSystem:
    properties = {
        "alluxio.user.conf.cluster.default.enabled": "false",
        "alluxio.user.short.circuit.enabled": "false",
        "alluxio.user.block.size.bytes.default": "256KB",
        "alluxio.user.file.writetype.default": "MUST_CACHE",
    }
    return pyalluxio.FileSystem(f"127.0.0.1:{cluster.masters[0].port}", properties=properties)
