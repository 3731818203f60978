"""Volumes of a secure release, with a real kubelet and the tokens of real service accounts."""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Iterator

import jwt
import pytest

from tests.peer.helm import NAMESPACE
from tests.support.hosts.kubernetes.node import Failed, eventually
from tests.support.hosts.kubernetes.release import CSI, MARKS, SMALL, Release, installed
from tests.support.hosts.kubernetes.volumes import examples, start_pod
from tests.support.waiting import wait_until

pytestmark = MARKS

TOKEN_LIFE_S = 600  # the least that Kubernetes allows
LARGE_BYTES = 4 << 20
# Keeps files open, and uses them until /tmp/stop exists. Any error ends it.
LONG_JOB = f"""
import os, time
from pathlib import Path
Path("/data/input").write_bytes(b"input")
reader = os.open("/data/input", os.O_RDONLY | os.O_DIRECT)
with open("/data/large", "wb") as large, open("/data/log", "ab", 0) as log:
    large.write(bytes({LARGE_BYTES}))
    while not Path("/tmp/stop").exists():
        assert os.pread(reader, 9, 0) == b"input"
        log.write(b".")
        time.sleep(2)
    large.write(b"end")
    print(log.tell())
"""


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Release]:
    """The pod `lasting` starts first, so that its token ages during the other tests."""
    with installed(tmp_path_factory.mktemp("volumes"), CSI, SMALL, {"secure": {"enabled": True}}) as release:
        shorter = [{"op": "add", "path": "/spec/tokenRequests/0/expirationSeconds", "value": TOKEN_LIFE_S}]
        release.node.kubectl("patch", "csidriver", "csi.pyalluxio", "--type=json", "-p", json.dumps(shorter))
        release.node.apply(*examples())
        release.node.wait_until_ready(start_pod(release, "lasting", mountPropagation="HostToContainer"))
        yield release


def test_two_service_accounts_share_a_claim(release: Release) -> None:
    """The kubelet creates a subPath as the first pod's user, and sets its mode. That must not lock out the second."""
    node = release.node
    node.wait_until_ready(start_pod(release, "first", subPath="runs/1"))
    node.wait_until_ready(start_pod(release, "second", account="reviewer", subPath="runs/1"))
    node.sh("first", "cd /data; mkdir d; echo 1 > d/a; echo 2 > d/a; echo 1 > d/b; echo own > key; chmod 600 key")
    assert node.sh("second", "cd /data/d; cat a; echo 3 > a; echo 2 >> b; mkdir e; echo 4 > e/f") == "2\n"
    assert node.sh("lasting", "cd /data/runs/1; cat d/a d/b d/e/f; rm -r d").split() == ["3", "1", "2", "4"]
    with pytest.raises(Failed, match="Permission denied"):
        node.sh("second", "cat /data/key")
    assert f"serviceaccount.{NAMESPACE}.trainer" in release.alluxio("fs ls /volumes/*/runs/1/key")
    node.delete("first", "second")


def test_an_existing_folder_is_read_only(release: Release) -> None:
    """The manual's volume shows a data set, which a pod cannot change even if its user could."""
    node, folder = release.node, "/datasets/images"
    node.call(lambda: release.s3.put(release.bucket, f"root{folder}/cat", b"a cat"))
    release.alluxio("fs ls -R -f /datasets")
    release.alluxio("fs chmod -R 777 /datasets")
    node.wait_until_ready(start_pod(release, "viewer", claim="images"))
    assert node.sh("viewer", "cat /data/cat") == "a cat"
    with pytest.raises(Failed, match="Read-only file system"):
        node.sh("viewer", "rm -f /data/cat")
    node.delete("viewer")


def test_pods_recover_from_restarts_of_the_mounter(release: Release) -> None:
    """The kubelet's own mount of a subPath dies, too. It must not block the container's restart, or the pod's end."""
    node = release.node
    node.sh("lasting", "mkdir /data/part; echo kept > /data/part/file")
    reading = "cat {0}; while cat {0} > /dev/null; do sleep 1; done"
    pods = [
        start_pod(release, "of-folder", reading.format("/data/file"), subPath="part"),
        start_pod(release, "of-file", reading.format("/data"), subPath="part/file"),
    ]

    def wait_for_starts(count: int) -> None:
        eventually(lambda: all(node.logs(pod).count("kept") >= count for pod in pods), f"start {count} of {pods}")
        node.wait_until_ready(*pods)

    wait_for_starts(1)
    for count, end in enumerate((node.crash, node.delete), 2):
        end(*release.pods("csi-mounter"))
        wait_for_starts(count)
    node.sh("of-folder", "echo later > /data/later")
    assert node.sh("lasting", "until cat /data/part/later; do sleep 1; done") == "later\n"
    assert node.restarts("lasting") == 0
    node.delete(*pods)
    eventually(lambda: "volume-subpaths" not in node.run("cat", "/proc/self/mountinfo"), "the end of their mounts")


def test_open_files_outlive_the_token_of_their_pod(release: Release) -> None:
    """Tokens last an hour, and jobs last days. The job reads, logs and writes a checkpoint across an expiry."""
    node, (mounter,) = release.node, release.pods("csi-mounter")
    in_background = '(python -c "$0" > /tmp/running 2>&1; mv /tmp/running /tmp/ended) > /dev/null 2>&1 &'
    node.exec("lasting", "sh", "-c", in_background, LONG_JOB)
    node.sh("lasting", "until test -s /data/log || test -e /tmp/ended; do sleep 1; done")
    tokens = node.sh(mounter, "grep -h . /run/alluxio-csi/mounts/*/token").split()
    decoded = [jwt.decode(token, options={"verify_signature": False}) for token in tokens]
    (claims,) = (each for each in decoded if each["kubernetes.io"]["pod"]["name"] == "lasting")
    assert claims["exp"] - claims["iat"] == TOKEN_LIFE_S
    wait_until(lambda: time.time() > claims["exp"] + 15, TOKEN_LIFE_S + 30, "the token's expiry", pause_min_s=1)

    output = node.sh("lasting", "touch /tmp/stop; until cat /tmp/ended; do sleep 1; done")
    assert output.strip().isdigit() and int(output) > 1, output
    assert release.alluxio("fs cat /volumes/*/log") == "." * int(output)
    assert hashlib.md5(bytes(LARGE_BYTES) + b"end").hexdigest() in release.alluxio("fs checksum /volumes/*/large")
