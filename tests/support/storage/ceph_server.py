"""A real Ceph gateway for tests: one monitor, one OSD in memory and radosgw, on loopback and without cephx.

Unlike moto it checks signatures and bucket policies. Its first user has the keys of `s3_server`.
"""

from __future__ import annotations

import json
import shutil
import socket
import subprocess
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from tests.support.certificates import Authority
from tests.support.ports import free_port
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.waiting import wait_until

PROGRAMS = ("monmaptool", "ceph", "ceph-mon", "ceph-osd", "radosgw", "radosgw-admin")
WHY_MISSING = "needs Ceph: apt-get install --no-install-recommends ceph-mon ceph-osd radosgw"
STEP_TIMEOUT_S = 180
GUEST, GUEST_SECRET = "guest", "the-secret-of-a-user-without-buckets"

_CONFIGURATION = """
[global]
fsid = {fsid}
mon host = {monitor}
public addr = 127.0.0.1
cluster addr = 127.0.0.1
ms bind msgr1 = false
ms mon client mode = crc
auth cluster required = none
auth service required = none
auth client required = none
auth allow insecure global id reclaim = false
run dir = {folder}
crash dir = {folder}
admin socket = ""
log file = {folder}/$name.log
mon cluster log file = {folder}/cluster.log
mon data = {folder}/mon
mon data avail crit = 0
paxos propose interval = 0.05
osd data = {folder}/osd
osd objectstore = memstore
memstore device bytes = 8589934592
osd crush chooseleaf type = 0
osd pool default size = 1
osd pool default pg num = 1
osd pool default pg autoscale mode = off
rgw data = {folder}
rgw thread pool size = 32
rgw frontends = beast endpoint=127.0.0.1:{port} ssl_endpoint=127.0.0.1:{tls_port} tcp_nodelay=1 {tls_files}
"""


class CephServer(S3Server):
    """A running gateway.

    tls_endpoint  its second address, whose certificate is signed by the one in the file `authority`
    """

    def __init__(self, endpoint: str, tls_endpoint: str, authority: Path) -> None:
        super().__init__(endpoint)
        self.tls_endpoint = tls_endpoint
        self.authority = authority

    def allow_guest(self, bucket: str, statements: Sequence[Mapping[str, Any]]) -> None:
        """Give `GUEST` the statements of a user's policy. The bucket's owner may read the objects that it writes."""
        reading = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
        grants = [(KEY_ID, reading), *((GUEST, each) for each in statements)]
        named = [{**each, "Principal": {"AWS": [f"arn:aws:iam:::user/{user}"]}} for user, each in grants]
        policy = {"Version": "2012-10-17", "Statement": named}
        self.client.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))


def is_there() -> bool:
    return all(map(shutil.which, PROGRAMS))


@contextmanager
def ceph_server(folder: Path) -> Iterator[CephServer]:
    """Run a new cluster with its files and logs in an empty folder."""
    fsid, osd_id = str(uuid.uuid4()), str(uuid.uuid4())
    monitor, port, tls_port = f"[v2:127.0.0.1:{free_port()}]", free_port(), free_port()
    tls = Authority(folder, "company").issue("gateway", "127.0.0.1", "localhost")
    tls_files = f"ssl_certificate={tls.certificate} ssl_private_key={tls.key}"
    conf = folder / "ceph.conf"
    conf.write_text(
        _CONFIGURATION.format(
            fsid=fsid, monitor=monitor, folder=folder, port=port, tls_port=tls_port, tls_files=tls_files
        )
    )
    (folder / "osd").mkdir()
    daemons: list[subprocess.Popen[bytes]] = []

    def run(program: str, *words: str | Path) -> None:
        command = [program, "-c", conf, *words]
        done = subprocess.run(command, capture_output=True, text=True, timeout=STEP_TIMEOUT_S, check=False)
        assert done.returncode == 0, f"{program} failed; the logs are in {folder}: {done.stderr}"

    def start(program: str, *words: str) -> None:
        with (folder / f"{program}.out").open("wb") as output:
            daemon = subprocess.Popen([program, "-c", conf, "-f", *words], stdout=output, stderr=output)
        daemons.append(stack.enter_context(daemon))
        stack.callback(daemon.kill)  # an OSD that is stopped in order writes its memory to the disk

    def is_serving() -> bool:
        ended = [daemon.args for daemon in daemons if daemon.poll() is not None]
        assert not ended, f"{ended} ended; the logs are in {folder}"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with ExitStack() as stack:
        run("monmaptool", "--create", "--fsid", fsid, "--addv", "a", monitor, folder / "monmap")
        run("ceph-mon", "-i", "a", "--mkfs", "--monmap", folder / "monmap")
        start("ceph-mon", "-i", "a")
        run("ceph", "osd", "new", osd_id)
        run("ceph-osd", "-i", "0", "--mkfs", "--osd-uuid", osd_id)
        start("ceph-osd", "-i", "0")
        for user, secret in ((KEY_ID, SECRET), (GUEST, GUEST_SECRET)):
            keys = ("--access-key", user, "--secret", secret)
            run("radosgw-admin", "user", "create", "--uid", user, "--display-name", user, "--max-buckets", "0", *keys)
        start("radosgw")
        wait_until(is_serving, STEP_TIMEOUT_S, "the start of Ceph's gateway")
        yield CephServer(f"http://127.0.0.1:{port}", f"https://127.0.0.1:{tls_port}", tls.authority)
