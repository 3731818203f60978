"""The claims of the manual, and pods that use them."""

from __future__ import annotations

import re
from typing import Any

import yaml

from tests.peer.helm import CHART, Manifest
from tests.support.hosts.kubernetes.release import Release

MANUAL = CHART.parents[2] / "docs/operate"


def examples() -> list[Manifest]:
    """Return the claim `checkpoints` of a new folder, and the volume and the claim `images` of an existing one."""
    texts = re.findall(r"```yaml\n(.*?)```", (MANUAL / "volumes.md").read_text(), re.DOTALL)
    return [each for text in texts for each in yaml.safe_load_all(text)]


def start_pod(
    release: Release, name: str, script: str = "", *, account: str = "trainer", claim: str = "checkpoints", **mount: Any
) -> str:
    """Create a pod that has a claim at /data, and whose container restarts when its script ends; return its name."""
    return release.client(
        name,
        *("sh", "-ec", script or "exec sleep infinity"),
        account=account,
        volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": claim}}],
        mounts=[{"name": "data", "mountPath": "/data", **mount}],
        spec={"restartPolicy": "Always"},
    )
