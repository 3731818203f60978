"""The pods of the Helm chart through rarer events: other numbers of masters, lost volumes, a bucket, TLS."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from moto.server import ThreadedMotoServer

from tests.peer.helm import ROOT_UFS
from tests.support import oidc
from tests.support.certificates import Authority
from tests.support.hosts.installed_chart import MARKS, PROXY, S3_KEYS, Job, installed, node_in
from tests.support.hosts.pods import NODE_ADDRESS, TIMEOUT_S, Node
from tests.support.hosts.release import DOMAIN, HookFailed, Release
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full, *MARKS]

ONE_WORKER = {"worker": {"count": 1}}
SAMPLE = "alluxio:x:1000"  # in /etc/passwd
# Reads through the proxy with an S3 key, and with the token of its service account.
S3_READER = f"""
from botocore.session import Session
for token in (None, open("/etc/alluxio-token/token").read()):
    client = Session().create_client(
        "s3", "us-east-1", endpoint_url="https://alluxio-proxy.{DOMAIN}:39999", verify="/etc/alluxio/ca.crt",
        aws_access_key_id="any" if token else "alluxio", aws_secret_access_key="alluxio-secret", aws_session_token=token
    )
    print(client.get_object(Bucket="shared", Key="passwd")["Body"].read())
"""


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    with node_in(tmp_path) as node:
        yield node


def voters(release: Release) -> int:
    return sum(member["votes"] for member in json.loads(release.alluxio("quorum info --json"))["members"])


def lose_masters(release: Release, numbers: range, *, volumes: range) -> None:
    for number in numbers:
        release.pods.pop(f"alluxio-master-{number}").kill()
    for number in volumes:
        release.lose_volume(f"journal-alluxio-master-{number}")


def test_workers_save_what_only_they_have_before_they_are_replaced(node: Node) -> None:
    """Memory tiers end with their pods. The name server keeps old answers, so new pods are unreachable at first."""
    release = installed(node, {"worker": {"properties": {"alluxio.worker.serving.processes": 2}}})
    job = Job.start(release)
    release.alluxio("fs copyFromLocal -Dalluxio.user.file.writetype.default=MUST_CACHE /etc/passwd /only-cached")
    node.names.delay_s = 8
    release.upgrade({"logging": {"format": "json"}})
    assert len(release.roll("master") + release.roll("worker")) == 5
    assert SAMPLE in release.alluxio("fs cat /only-cached")
    job.finish()


def test_a_worker_whose_node_fails_returns_with_its_disk(node: Node) -> None:
    """No packet ends the client's connection to the old address, so only keepalive can."""
    disk = {"mediumtype": "SSD", "type": "persistentVolumeClaim", "path": "/ssd", "quota": "200MB"}
    release = installed(node, {"master": {"count": 1}, "tieredstore": {"levels": [disk]}})
    job = Job.start(release)
    release.alluxio("fs copyFromLocal -Dalluxio.user.file.writetype.default=MUST_CACHE /etc/passwd /only-cached")
    for name in release.wanted("worker"):
        release[name].kill(with_node=True)
        release.create(name).wait_until_ready()
        job.continues(20)
    job.finish()
    assert max(job.durations_s()) < 30
    assert SAMPLE in release.alluxio("fs cat /only-cached")


def test_from_one_master_to_three(node: Node) -> None:
    """The new masters are a majority of empty volumes."""
    release = installed(node, {"master": {"count": 1}, **ONE_WORKER})
    release.alluxio("fs mkdir -Dalluxio.user.file.writetype.default=MUST_CACHE /only-in-the-journal")
    release.upgrade({"master": {"count": 3}})
    # A single master has no open journal port, so the new ones give up until its pod is deleted, as the manual says.
    new = [release["alluxio-master-1"], release["alluxio-master-2"]]
    for pod in new:
        assert pod.wait_until_ended() == 1
        assert "The cluster exists already" in pod.output() and "no leader answered" in pod.output()
    release["alluxio-master-0"].delete()
    release.create("alluxio-master-0").wait_for_output("This master is ")
    for pod in new:
        pod.restart()
    release.wait_until_ready()
    wait_until(lambda: voters(release) == 3, TIMEOUT_S, "three voters")
    release["alluxio-master-0"].kill()
    assert "/only-in-the-journal" in release.alluxio("fs ls /", at="alluxio-master-1")


def test_from_three_masters_to_five_and_back(node: Node) -> None:
    """Deleted masters would still count as members, and the next restart would cost the majority."""
    release = installed(node, {"properties": {"alluxio.master.worker.connect.wait.time": "5s"}})
    job = Job.start(release)
    release.upgrade({"master": {"count": 5}})
    assert len(release.roll("master") + release.roll("worker")) == voters(release) == 5
    job.continues()

    with pytest.raises(HookFailed, match="leaves out 2 of the quorum's 5 members") as refusal:
        release.upgrade({"master": {"count": 3}})
    for command in str(refusal.value).splitlines()[1:]:
        release.alluxio(command.strip().removeprefix("alluxio "))
    for name in ("alluxio-master-3", "alluxio-master-4"):
        release[name].wait_until_ended()
        release.pods.pop(name).kill()
    release.upgrade({"master": {"count": 3}})
    assert len(release.roll("master")) == voters(release) == 3
    job.finish()


def test_two_lost_volumes_never_outvote_the_third(node: Node) -> None:
    """Formatted, the two would found an empty cluster while the master with the data is down."""
    release = installed(node, ONE_WORKER)
    release.alluxio("fs copyFromLocal -Dalluxio.user.file.writetype.default=MUST_CACHE /etc/passwd /only-cached")
    lose_masters(release, range(3), volumes=range(1, 3))
    empty = [release.create(f"alluxio-master-{number}") for number in (1, 2)]
    for pod in empty:
        pod.wait_for_output(f"Waiting for alluxio-master-0.alluxio-master.{DOMAIN}:19200 to find out")
    survivor = release.create("alluxio-master-0")
    wait_until(lambda: "recovering" in survivor.get("/health/ready")[1], TIMEOUT_S, "the reason")
    assert not any(pod.passes("readinessProbe") for pod in (survivor, *empty))

    # The steps of the manual.
    release.upgrade({"master": {"maintenance": True}})
    lose_masters(release, range(3), volumes=range(0))
    release.scale()
    release.wait_until_ready("master")
    release.alluxio("journal force-quorum --yes")
    release.upgrade({"master": {"maintenance": False}})
    lose_masters(release, range(3), volumes=range(1, 3))
    release.scale()
    release.wait_until_ready()
    wait_until(lambda: voters(release) == 3, TIMEOUT_S, "three voters")
    assert SAMPLE in release.alluxio("fs cat /only-cached")


def test_after_the_loss_of_all_volumes_an_operator_decides(node: Node) -> None:
    """An empty namespace would look healthy, without its mounts and permissions."""
    release = installed(node, ONE_WORKER)
    release.alluxio("fs copyFromLocal /etc/passwd /stored")
    release.alluxio("fs chmod 600 /stored")
    release.alluxio("fs pin /stored")
    release.alluxio("journal backup /mnt/ufs/backups")
    lose_masters(release, range(3), volumes=range(3))
    release.scale()
    for name in release.wanted("master"):
        assert release[name].wait_until_ended() == 1
        assert "this cluster was founded before" in release[name].output()

    (backup,) = release.claim("ufs").glob("backups/*.gz")
    restore = {"alluxio.master.journal.init.from.backup": f"/mnt/ufs/backups/{backup.name}"}
    release.upgrade({"journal": {"format": {"generation": 2}}, "master": {"properties": restore}})
    lose_masters(release, range(3), volumes=range(0))
    release.scale()
    release.wait_until_ready()
    assert "pinned=true" in release.alluxio("fs stat /stored")
    assert SAMPLE in release.alluxio("fs cat /stored")

    # Without a backup, as the manual says: a new cluster, with new workers.
    release.upgrade({"journal": {"format": {"generation": 3}}, "master": {"properties": dict.fromkeys(restore)}})
    lose_masters(release, range(3), volumes=range(3))
    release.pods.pop("alluxio-worker-0").kill()
    release.scale()
    release.wait_until_ready()
    assert "pinned=false" in release.alluxio("fs stat /stored")
    assert SAMPLE in release.alluxio("fs cat /stored")


def test_a_bucket_with_credentials_from_a_secret(node: Node) -> None:
    """The installation of the manual: init containers, masters and workers each need the credentials."""
    server = ThreadedMotoServer(NODE_ADDRESS, 9000, verbose=False)
    node.call(server.start)
    try:
        s3 = S3Server(f"http://{NODE_ADDRESS}:9000")
        bucket = node.call(s3.new_bucket)
        values = {
            "properties": {ROOT_UFS: f"s3://{bucket}/root", "alluxio.underfs.s3.endpoint": s3.endpoint},
            "mounts": [],
            "envFrom": [{"secretRef": {"name": "keys"}}],
        }
        keys = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_REGION": "us-east-1"}
        release = installed(node, {**values, **ONE_WORKER}, {"keys": keys})
        release.alluxio("fs copyFromLocal /etc/passwd /stored")
        stored = node.call(lambda: s3.keys(bucket))
        assert {"root/stored", "root/.alluxio_ufs_persistence/founded-alluxio.data.1"} <= set(stored)
        assert [line.split()[-1] for line in release.alluxio("fs ls /").splitlines()] == ["/stored"]
    finally:
        server.stop()


def test_mutual_tls(node: Node, tmp_path: Path) -> None:
    """The kubelet has no certificate; and init containers, hooks and the workers' hook each need theirs."""
    files = Authority(tmp_path).issue("pods", f"*.alluxio-master.{DOMAIN}", f"*.alluxio-worker.{DOMAIN}", f"*.{DOMAIN}")
    entries = {"ca.crt": files.authority, "tls.crt": files.certificate, "tls.key": files.key}
    properties = {
        "alluxio.network.tls.enabled": True,
        "alluxio.network.tls.mutual.enabled": True,
        "alluxio.network.tls.ca.path": "/secrets/tls/ca.crt",
        "alluxio.network.tls.certificate.path": "/secrets/tls/tls.crt",
        "alluxio.network.tls.key.path": "/secrets/tls/tls.key",
    }
    secrets = {role: {"certificate": "tls"} for role in ("master", "worker", "proxy")}
    given = {"certificate": {name: file.read_text() for name, file in entries.items()}}
    release = installed(node, {"properties": properties, "secrets": secrets, **ONE_WORKER, **PROXY}, given | S3_KEYS)
    assert release["alluxio-master-0"].get("/health/live", scheme="HTTPS")[0] == 0
    assert "All members of the quorum" in release.run_hooks("pre-upgrade", release.objects)
    assert "Passed the test" in release.run_hooks("test", release.objects)
    release["alluxio-worker-0"].delete()


def test_secure_mode(node: Node, tmp_path: Path) -> None:
    """One value has to equip probes, hooks, the proxy and the pods of jobs; and an upgrade must not lock them out."""
    api_files = Authority(tmp_path).issue("api", "kubernetes.default.svc")
    node.names.publish("kubernetes.default.svc.cluster.local", NODE_ADDRESS)
    with ExitStack() as stack:
        api = node.call(lambda: stack.enter_context(oidc.running(api_files, (NODE_ADDRESS, 443))))
        api.answers["/openid/v1/jwks"] = 200, api.key_set()
        claims = {"iss": "https://issuer.of.the.platform.invalid", "exp": 2**32, "kubernetes.io": {"namespace": "ml"}}
        api.bearer = api.token("system:serviceaccount:data:default", aud="api", **claims)
        of_job = api.token("system:serviceaccount:ml:trainer", aud="alluxio.data", **claims)
        given = {"ca.crt": api_files.authority.read_text(), "api": api.bearer, "alluxio.data": of_job}
        release = installed(node, {"secure": {"enabled": True}, **ONE_WORKER, **PROXY}, {"kubernetes": given} | S3_KEYS)
        assert "Passed the test" in release.run_hooks("test", release.objects)
        release.alluxio("fs mkdir /shared")
        release.alluxio("fs chmod 777 /shared")

        release.upgrade({"worker": {"properties": {"alluxio.worker.rpc.direct.port": 29000}}})
        assert release.roll("worker") == ["alluxio-worker-0"]
        script = (
            "alluxio fs copyFromLocal /etc/passwd /shared && alluxio fs cat /shared/passwd && alluxio fs ls /shared"
        )
        job = release.client("job", "sh", "-c", f"{script} && ! alluxio fs mkdir /forbidden")
        assert job.wait_until_ended() == 0, job.output()
        assert SAMPLE in job.output()
        assert "serviceaccount.ml.trainer" in job.output()
        node.names.publish(f"alluxio-proxy.{DOMAIN}", release["alluxio-proxy-0"].pod.address)
        s3 = release.client("s3", "python", "-c", S3_READER)
        assert s3.wait_until_ended() == 0, s3.output()
        assert s3.output().count(SAMPLE) == 2
