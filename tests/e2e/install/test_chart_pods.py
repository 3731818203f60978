"""The pods of the Helm chart, started from its manifests, lose no file and fail no job when any of them is lost.

One cluster and one job serve all tests of this file. Every pod that is replaced gets a new address.
"""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from tests.peer import helm
from tests.support.hosts.installed_chart import MARKS, PROXY, S3_KEYS, VALUES, Job, call_s3, node_in
from tests.support.hosts.release import Release

pytestmark = [pytest.mark.e2e, pytest.mark.full, *MARKS]

# The platform assigns an id that the image does not know.
CHANGES = {"user": None, "group": None, "fsGroup": None, **PROXY}


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Release]:
    """A cluster whose last master appears late: until then its name does not resolve."""
    with node_in(tmp_path_factory.mktemp("node")) as node:
        release = Release(node, helm.merged(VALUES, CHANGES), S3_KEYS)
        for name in release.wanted().keys() - {"alluxio-master-2"}:
            release.create(name)
        release["alluxio-master-0"].wait_for_output("Waiting for alluxio-master-2.")
        assert not list(release.claim("journal-alluxio-master-0").rglob("raft-meta"))
        release.scale()
        release.wait_until_ready()
        yield release


@pytest.fixture(scope="module")
def job(release: Release) -> Iterator[Job]:
    job = Job.start(release)
    yield job
    job.finish()


@pytest.fixture(autouse=True)
def logs(release: Release) -> Iterator[None]:
    yield
    print(release.node.logs())


def test_a_lost_leader_returns_with_an_empty_volume(release: Release, job: Job) -> None:
    """Formatted by its init container, it would vote although it has forgotten what it acknowledged."""
    lost = release.leader()
    lost.kill(with_node=True)
    job.continues()
    release.lose_volume(f"journal-{lost.name}")
    again = release.create(lost.name)
    again.wait_until_ready()
    assert "The cluster exists already" in again.output()
    assert "formatted /journal" not in again.output()
    members = json.loads(release.alluxio("quorum info --json"))["members"]
    assert [(member["state"], member["votes"]) for member in members] == [("AVAILABLE", True)] * 3


def test_a_lost_standby_returns_with_its_volume(release: Release, job: Job) -> None:
    """It has a new address, under which the leader must find it again."""
    leader = release.leader()
    name = next(name for name in release.wanted("master") if name != leader.name)
    release[name].kill()
    job.continues()
    release.create(name).wait_until_ready()
    members = json.loads(release.alluxio("quorum info --json"))["members"]
    assert [(member["state"], member["votes"]) for member in members] == [("AVAILABLE", True)] * 3


def test_a_lost_worker_is_used_again_at_its_new_address(release: Release, job: Job) -> None:
    """A client that kept the old address would be left without workers once the other one is replaced, too."""
    for name in release.wanted("worker"):
        release[name].kill()
        job.continues()
        release.create(name).wait_until_ready()
    job.continues()
    assert max(job.durations_s()) < 15


def test_a_lost_s3_endpoint_takes_nothing_with_it(release: Release) -> None:
    """It has no volume; and without the keys of its Secret it would not listen on the pod's address."""
    lost = release["alluxio-proxy-0"]
    call_s3(lost.pod, "create_bucket", Bucket="bucket")
    call_s3(lost.pod, "put_object", Bucket="bucket", Key="key", Body=b"content")
    lost.kill()
    again = release.create(lost.name)
    again.wait_until_ready()
    assert call_s3(again.pod, "get_object", Bucket="bucket", Key="key") == b"content"


def test_a_rolling_upgrade_of_the_masters_hands_the_leadership_over(release: Release, job: Job) -> None:
    """A leader that does not get SIGTERM is killed after the grace period, and the job waits for an election."""
    before = dict(release.pods)
    release.upgrade({"master": {"properties": {"alluxio.user.block.size.bytes.default": "32MB"}}})
    assert len(release.roll("master")) == 3 and release.roll("worker") == []
    assert any("Another master has taken over" in pod.output() for pod in before.values())
    job.continues()
    assert release.alluxio("conf get --master alluxio.user.block.size.bytes.default").strip() == "32MB"
