"""The pods of the Helm chart lose no file and fail no job when they are lost, deleted, upgraded or evicted.

One release and one job serve all tests of this file. Every pod that is replaced gets a new address.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.hosts.kubernetes.job import Job
from tests.support.hosts.kubernetes.node import NAME, Failed, eventually
from tests.support.hosts.kubernetes.release import DOMAIN, MARKS, ONLY_CACHED, PROXY, SAMPLE, Release, call_s3, prepared

pytestmark = MARKS

# A platform such as OpenShift assigns ids that the image does not know.
ASSIGNED_IDS = {"user": 1_000_680_000, "group": 0, "fsGroup": 1_000_680_000}
TWO_PROCESSES = {"worker": {"properties": {"alluxio.worker.serving.processes": 2}}}


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Release]:
    """A cluster whose last master appears late: until then its name does not resolve, and nothing is formatted."""
    with prepared(tmp_path_factory.mktemp("node")) as release:
        node = release.node
        stuck = {
            "storageClassName": "none",
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": 1}},
        }
        node.create("persistentvolumeclaims", {"metadata": {"name": "journal-alluxio-master-2"}, "spec": stuck})
        release.install(ASSIGNED_IDS, TWO_PROCESSES, PROXY, wait=False)
        eventually(lambda: "alluxio-master-2." in node.logs("alluxio-master-0", "first-start"), "the reason")
        assert "Waiting for " in node.logs("alluxio-master-0", "first-start")
        assert node.exec("alluxio-master-0", "ls", "/journal", container="first-start") == "lost+found\n"
        release.lose_journals("alluxio-master-2")
        node.delete("alluxio-master-2")
        release.wait_until_ready()
        yield release


@pytest.fixture(scope="module")
def job(release: Release) -> Iterator[Job]:
    job = Job.start(release)
    yield job
    job.finish()


def test_the_installation_of_the_manual(release: Release) -> None:
    """Init containers, masters and workers each need the bucket's credentials from the Secret."""
    release.alluxio("fs copyFromLocal /etc/passwd /stored")
    assert {"root/stored", "root/.alluxio_ufs_persistence/founded-alluxio.data.1"} <= set(release.stored())
    assert [line.split()[-1] for line in release.alluxio("fs ls /").splitlines()] == ["/stored"]
    assert "Passed the test" in release.helm("test", "--logs")
    assert [pod for pod in release.pods() if release.node.restarts(pod)] == []


def test_a_lost_leader_returns_with_an_empty_volume(release: Release, job: Job) -> None:
    """Formatted by its init container, it would vote although it has forgotten what it acknowledged."""
    node, lost = release.node, release.leader()
    release.lose_journals(lost)
    with node.cordoned():
        node.kill(lost, with_node=True)
        job.continues()
    node.wait_until_ready(lost)
    output = node.logs(lost, uid=node.uid(lost))
    assert "The cluster exists already" in output and "formatted /journal" not in output
    release.wait_for_voters(3)


def test_a_lost_standby_returns_with_its_volume(release: Release, job: Job) -> None:
    """It has a new address, under which the leader must find it again."""
    lost = min(set(release.pods("master")) - {release.leader()})
    release.node.kill(lost)
    job.continues()
    release.node.wait_until_ready(lost)
    release.wait_for_voters(3)


def test_a_lost_worker_is_used_again_at_its_new_address(release: Release, job: Job) -> None:
    """A client that kept the old address would be left without workers once the other one is replaced, too."""
    for pod in release.pods("worker"):
        release.node.kill(pod)
        job.continues()
        release.node.wait_until_ready(pod)
    job.continues()
    assert max(job.durations_s()) < 15


def test_a_lost_s3_endpoint_takes_nothing_with_it(release: Release) -> None:
    """It has no volume; and without the keys of its Secret it would not listen on the pod's address."""
    (lost,) = release.pods("proxy")
    call_s3(release.node, lost, "create_bucket", Bucket="bucket")
    call_s3(release.node, lost, "put_object", Bucket="bucket", Key="key", Body=b"content")
    release.node.kill(lost)
    release.wait_until_ready()
    (successor,) = release.pods("proxy")
    assert call_s3(release.node, successor, "get_object", Bucket="bucket", Key="key") == b"content"


def test_a_drain_takes_one_pod_of_each_role(release: Release, job: Job) -> None:
    """There is no other node for their successors. Without the disruption budgets, the majority would be evicted."""
    node, servers = release.node, release.pods("master") + release.pods("worker")
    for pod in release.pods("worker"):
        release.alluxio(f"fs copyFromLocal {ONLY_CACHED} {written_to(pod)} /etc/passwd /on-{pod}")
    with node.cordoned():
        with pytest.raises(Failed, match="would violate the pod's disruption budget"):
            node.kubectl(
                "drain", NAME, "--pod-selector=app.kubernetes.io/name", "--delete-emptydir-data", "--timeout=12s"
            )
        eventually(lambda: sum(node.status(pod).get("phase") == "Pending" for pod in servers) == 2, "two evictions")
        assert [pod[:-2] for pod in servers if node.is_ready(pod)] == ["alluxio-master"] * 2 + ["alluxio-worker"]
        job.continues()
        for pod in release.pods("worker"):
            assert SAMPLE in release.alluxio(f"fs cat /on-{pod}", at="job")
    release.wait_until_ready()
    release.wait_for_voters(3)


def written_to(worker: str) -> str:
    """Return the options of a command that writes to this worker."""
    policy = "-Dalluxio.user.block.write.location.policy.class=alluxio.client.block.policy.SpecificHostPolicy"
    return f"{policy} -Dalluxio.worker.hostname={worker}.alluxio-worker.{DOMAIN}"


def test_an_upgrade_replaces_every_pod_under_a_job(release: Release, job: Job, monkeypatch: pytest.MonkeyPatch) -> None:
    """Memory tiers end with their pods, and a leader without SIGTERM would not hand over.

    The name server keeps old answers for as long as usual, which the chart's own delay of readiness has to outlast.
    """
    node, servers = release.node, release.pods("master") + release.pods("worker")
    before = {pod: node.uid(pod) for pod in servers}
    release.alluxio(f"fs copyFromLocal {ONLY_CACHED} /etc/passwd /only-cached")
    monkeypatch.setattr(node.names, "cache_s", 30)
    for role in ("master", "worker"):
        release.values[role] = {**release.values[role], "readinessProbe": {}}
    release.upgrade({"logging": {"format": "json"}, "properties": {"alluxio.user.block.size.bytes.default": "32MB"}})
    assert [pod for pod in servers if node.uid(pod) == before[pod] or not node.is_ready(pod)] == []
    assert any("Another master has taken over" in node.logs(pod, uid=uid) for pod, uid in before.items())
    assert '"level": "INFO"' in node.logs("alluxio-worker-0")
    assert release.alluxio("conf get --master alluxio.user.block.size.bytes.default").strip() == "32MB"
    assert SAMPLE in release.alluxio("fs cat /only-cached")
    job.continues()
