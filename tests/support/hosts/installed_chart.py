"""What the tests of the running chart share: its values, its node, and a job that must notice no fault."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest
from botocore.config import Config
from botocore.session import Session

from tests.peer import helm
from tests.support.hosts import image, pods
from tests.support.hosts.pods import TIMEOUT_S, Container, Node, Pod
from tests.support.hosts.release import Release
from tests.support.waiting import wait_until

JOB = ("python", "-c", Path(__file__).with_name("writing_job.py").read_text())
VALUES: dict[str, Any] = {
    "properties": {
        helm.ROOT_UFS: "/mnt/ufs",
        # Shorter waits and fewer processes than on a real node.
        "alluxio.master.worker.connect.wait.time": "1s",
        "alluxio.user.worker.list.refresh.interval": "1s",
        "alluxio.worker.serving.processes": 1,
        "alluxio.proxy.processes": 1,
    },
    "mounts": [{"name": "ufs", "path": "/mnt/ufs"}],
}
PROXY = {"proxy": {"enabled": True, "count": 1, "keysSecret": "s3-keys"}}
S3_KEYS = {"s3-keys": {"keys": "alluxio alluxio-secret alluxio\n"}}  # also the defaults of the Compose file

_WHY_NOT = None if os.environ.get("CI") else pods.why_impossible()
MARKS = [pytest.mark.hosts, helm.needs("helm"), pytest.mark.skipif(_WHY_NOT is not None, reason=_WHY_NOT or "")]


@contextmanager
def node_in(folder: Path, of: image.Image | None = None) -> Iterator[Node]:
    """Yield a node; pytest shows the output of its containers if the test fails."""
    with Node(folder, of or image.of_checkout(folder / "image")) as node:
        try:
            yield node
        finally:
            print(node.logs())


def installed(
    node: Node, changes: Mapping[str, Any] | None = None, secrets: Mapping[str, Mapping[str, str]] | None = None
) -> Release:
    """Return a release whose pods are all ready."""
    release = Release(node, helm.merged(VALUES, changes or {}), secrets or {})
    release.scale()
    release.wait_until_ready()
    return release


def call_s3(pod: Pod, operation: str, **arguments: object) -> Any:
    """Return the result of an S3 call to a pod, without retries; for `get_object` the content."""
    client = Session().create_client(
        "s3",
        endpoint_url=f"http://{pod.address}:39999",
        region_name="us-east-1",
        aws_access_key_id="alluxio",
        aws_secret_access_key="alluxio-secret",
        config=Config(retries={"total_max_attempts": 1}, proxies={}),
    )
    with closing(client):
        result = pod.node.call(lambda: getattr(client, operation)(**arguments))
        return result["Body"].read() if operation == "get_object" else result


class Job:
    """The running `writing_job.py`."""

    def __init__(self, container: Container) -> None:
        self._container = container

    @classmethod
    def start(cls, release: Release) -> Job:
        pod = release.client("job", *JOB)
        pod.wait_until_ready()
        job = cls(pod.main)
        job.continues()
        return job

    def durations_s(self) -> list[float]:
        return [float(text) for text in re.findall(r"^round (\S+)\n", self._container.output(), re.MULTILINE)]

    def continues(self, rounds: int = 4) -> None:
        """Wait until the job has written further files."""
        wanted = len(self.durations_s()) + rounds

        def has_continued() -> bool:
            assert self._container.process.poll() is None, self._container.output()[-3000:]
            return len(self.durations_s()) >= wanted

        wait_until(has_continued, TIMEOUT_S, "further files of the job")

    def finish(self) -> None:
        """End the job, which then compares all its files."""
        self.continues()
        assert self._container.terminate(TIMEOUT_S) == 0, self._container.output()[-3000:]
        print(f"The job wrote {len(self.durations_s())} files; its longest round took {max(self.durations_s())} s.")
