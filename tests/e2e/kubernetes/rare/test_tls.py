"""Releases that are installed with TLS: with certificates of the operator, and in secure mode."""

from __future__ import annotations

from pathlib import Path

from tests.support.certificates import Authority
from tests.support.hosts.kubernetes.release import DOMAIN, MARKS, PROXY, SAMPLE, installed, prepared

pytestmark = MARKS

ONE_WORKER = {"worker": {"count": 1}}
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


def test_mutual_tls(tmp_path: Path) -> None:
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
    with prepared(tmp_path / "node") as release:
        node = release.node
        node.kubectl(
            "create",
            "secret",
            "generic",
            "certificate",
            *(f"--from-file={name}={file}" for name, file in entries.items()),
        )
        release.install({"properties": properties, "secrets": secrets}, ONE_WORKER, PROXY)
        assert node.page("alluxio-master-0", 19999, "/health/live", has_tls=True)[0] == 0
        release.upgrade({"worker": {"podLabels": {"replaced": "once"}}})
        assert "All members of the quorum" in node.logs("alluxio-check-members-*")
        assert "FailedPreStopHook" not in node.events()
        assert "Passed the test" in release.helm("test", "--logs")


def test_secure_mode(tmp_path: Path) -> None:
    """One value has to equip probes, hooks, the proxy and the pods of jobs; and an upgrade must not lock them out."""
    with installed(tmp_path, {"secure": {"enabled": True}}, ONE_WORKER, PROXY) as release:
        node = release.node
        before = {pod: node.uid(pod) for pod in release.pods()}
        assert "Passed the test" in release.helm("test", "--logs")
        release.alluxio("fs mkdir /shared")
        release.alluxio("fs chmod 777 /shared")
        pod = release.client("job", account="trainer")

        release.upgrade({"worker": {"properties": {"alluxio.worker.rpc.direct.port": 29000}}})
        assert [name for name, uid in before.items() if node.uid(name) != uid] == ["alluxio-worker-0"]
        assert "FailedPreStopHook" not in node.events()
        node.wait_until_ready(pod)
        release.alluxio("fs copyFromLocal /etc/passwd /shared", at=pod)
        assert SAMPLE in release.alluxio("fs cat /shared/passwd", at=pod)
        assert "serviceaccount.data.trainer" in release.alluxio("fs ls /shared", at=pod)
        assert "Permission denied" in node.sh(pod, "! alluxio fs mkdir /forbidden 2>&1")
        assert node.exec(pod, "python", "-c", S3_READER).count(SAMPLE) == 2
