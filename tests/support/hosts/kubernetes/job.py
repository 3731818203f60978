"""A user's job in a pod, which must notice no fault."""

from __future__ import annotations

import re
from pathlib import Path

from tests.support.hosts.kubernetes.node import Node, eventually
from tests.support.hosts.kubernetes.release import Release

JOB = ("python", "-c", Path(__file__).with_name("writing_job.py").read_text())


class Job:
    """The running `writing_job.py`."""

    def __init__(self, node: Node, pod: str) -> None:
        self._node, self._pod = node, pod

    @classmethod
    def start(cls, release: Release, name: str = "job") -> Job:
        job = cls(release.node, release.client(name, *JOB))
        job.continues()
        return job

    def durations_s(self) -> list[float]:
        return [float(text) for text in re.findall(r"^round (\S+)\n", self._node.logs(self._pod), re.MULTILINE)]

    def continues(self, rounds: int = 4) -> None:
        """Wait until the job has written further files."""
        wanted = len(self.durations_s()) + rounds

        def has_continued() -> bool:
            assert self._node.status(self._pod)["phase"] in ("Pending", "Running"), self._node.logs(self._pod)[-3000:]
            return len(self.durations_s()) >= wanted

        eventually(has_continued, "further files of the job")

    def finish(self) -> None:
        """End the job, which then compares all its files."""
        self.continues()
        self._node.sh(self._pod, "kill 1")
        assert self._node.wait_until_ended(self._pod) == 0, self._node.logs(self._pod)[-3000:]
        print(f"The job wrote {len(self.durations_s())} files; its longest round took {max(self.durations_s())} s.")
        self._node.delete(self._pod)
