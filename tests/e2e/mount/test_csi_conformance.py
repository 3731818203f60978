"""Kubernetes' conformance suite judges the CSI driver. `sh tests/peer/fetch_csi.sh .peer/csi` fetches it."""

from __future__ import annotations

import os
import re
from pathlib import Path

import pytest

from tests.support.e2e import cluster, kubelet
from tests.support.e2e.mounted import ROOT, needs_fuse

PEER = Path(os.environ.get("PYALLUXIO_CSI_DIR") or ROOT / ".peer/csi")
SANITY = PEER / "bin/csi-sanity"

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.full,
    pytest.mark.skipif(not SANITY.exists(), reason="run `sh tests/peer/fetch_csi.sh .peer/csi`"),
]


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
