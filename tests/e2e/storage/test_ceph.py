"""`alluxio up` and `exec ufsTest` on a real Ceph gateway with TLS, for a user with the policies of the manual."""

from __future__ import annotations

import json
import random
import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.e2e import mounted
from tests.support.e2e.up import User, user_in
from tests.support.storage.ceph_server import GUEST, GUEST_SECRET, CephServer

pytestmark = [pytest.mark.e2e, pytest.mark.full, pytest.mark.ceph]

MANUAL = Path(__file__).parents[3] / "docs/operate/under-storage.md"
TABLE = b"country,total\nNO,10\n"
LARGE = 17 << 20  # two parts
FOR_WRITING = ("s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload")
NO_OWNER = "--option=alluxio.underfs.s3.inherit.acl=false"

WRITES = """
import random, pyalluxio
large = random.Random(1).randbytes({large})
with pyalluxio.FileSystem() as fs:
    for kind in ("CACHE_THROUGH", "ASYNC_THROUGH"):
        for name, content in (("small", b"new"), ("large", large)):
            path = f"{folder}/{{name}}-{{kind}}"
            assert fs.read_bytes(path) == b"old"
            fs.write_bytes(path, content, write_type=kind, overwrite=True)
"""


@pytest.fixture
def user(ceph: CephServer, tmp_path: Path) -> Iterator[User]:
    with user_in(tmp_path / "home", ceph.tls_endpoint) as guest:
        guest.variables |= {"AWS_ACCESS_KEY_ID": GUEST, "AWS_SECRET_ACCESS_KEY": GUEST_SECRET}
        guest.variables["AWS_CA_BUNDLE"] = str(ceph.authority)
        yield guest


def new_bucket(ceph: CephServer, *missing: str, prefix: str = "team/") -> str:
    """Return a bucket whose guest has the permissions of the manual below a prefix, apart from the missing ones."""
    bucket = ceph.new_bucket()
    section = MANUAL.read_text().partition("### The least policy for S3")[2]
    section = section.replace("my-bucket", bucket).replace("team/", prefix)
    reading, writing = map(json.loads, re.findall(r"```json(.*?)```", section, re.DOTALL)[:2])
    statements = [*reading["Statement"], writing]
    for statement in statements:
        statement["Action"] = [action for action in statement["Action"] if action not in missing]
        if not prefix:
            statement.pop("Condition", None)
    ceph.allow_guest(bucket, [statement for statement in statements if statement["Action"]])
    ceph.put(bucket, "team/orders.csv", TABLE)
    return bucket


def stored(ceph: CephServer, bucket: str) -> dict[str, bytes]:
    return {key: ceph.client.get_object(Bucket=bucket, Key=key)["Body"].read() for key in ceph.keys(bucket)}


@pytest.mark.parametrize("prefix", ["", "team/"], ids=["whole", "prefix"])
def test_overwrites_reach_the_bucket(user: User, ceph: CephServer, prefix: str) -> None:
    """The cache would serve the new content, while the bucket keeps the old one."""
    bucket, large = new_bucket(ceph, prefix=prefix), random.Random(1).randbytes(LARGE)
    expected = {"team/small-ASYNC_THROUGH": b"new", "team/small-CACHE_THROUGH": b"new"}
    expected |= {"team/large-ASYNC_THROUGH": large, "team/large-CACHE_THROUGH": large}
    for key in expected:
        ceph.put(bucket, key, b"old")
    user.up(f"s3://{bucket}/{prefix}")
    user.python(WRITES.format(folder=f"/{bucket}/team", large=LARGE))
    user.alluxio("fs", "mv", f"/{bucket}/team/orders.csv", f"/{bucket}/team/moved.csv")
    user.alluxio("down")  # waits for asynchronous writes
    assert stored(ceph, bucket) == expected | {"team/moved.csv": TABLE}
    assert ceph.unfinished_uploads(bucket) == []


@mounted.needs_fuse
def test_appends_reach_the_bucket(user: User, ceph: CephServer) -> None:
    """Every change of a file in a mounted folder has a condition."""
    bucket = new_bucket(ceph)
    with mounted.host(user.home, {}) as host:
        host.environment = user.variables
        host.run(f"{shlex.join(['alluxio', *user.up_words])} s3://{bucket}/team --mount data")
        host.run("cd data && echo SE,20 >> orders.csv && mkdir a && echo 1 > a/f && echo 2 > a/f && mv a b")
        host.run("cd data && cp b/f g && rm -r b")
        host.run(f"cd data && head -c {LARGE} /dev/zero > large && echo 1 >> large && echo 2 >> large")
        host.run("alluxio down")
    assert stored(ceph, bucket) == {
        "team/orders.csv": TABLE + b"SE,20\n",
        "team/g": b"2\n",
        "team/large": bytes(LARGE) + b"1\n2\n",
    }


def test_the_policy_for_reading_a_prefix(user: User, ceph: CephServer) -> None:
    """Its authority is in the other usual variable. A write fails at once, instead of staying in the cache."""
    bucket = new_bucket(ceph, *FOR_WRITING)
    del user.variables["AWS_CA_BUNDLE"]
    assert "no certificate that this machine trusts" in user.up(f"s3://{bucket}/team", code=1)
    user.up(f"s3://{bucket}/team", SSL_CERT_FILE=str(ceph.authority))
    assert user.alluxio("fs", "cat", f"/{bucket}/team/orders.csv") == TABLE.decode()
    assert "does not exist" in user.alluxio("fs", "cat", f"/{bucket}/team/none", code=1)
    assert "allow s3:PutObject" in user.alluxio("fs", "copyFromLocal", MANUAL, f"/{bucket}/team/new", code=1)


@pytest.mark.parametrize("prefix", ["", "team/"], ids=["whole", "prefix"])
def test_the_policy_for_writing_passes_every_test(user: User, ceph: CephServer, prefix: str) -> None:
    bucket = new_bucket(ceph, prefix=prefix)
    assert "denies" not in user.alluxio("exec", "ufsTest", NO_OWNER, f"s3://{bucket}/{prefix}")
    assert (ceph.keys(bucket), ceph.unfinished_uploads(bucket)) == (["team/orders.csv"], [])


@pytest.mark.parametrize("missing", ["s3:ListBucket", "s3:GetObject", *FOR_WRITING])
def test_each_permission_for_a_prefix_is_needed_and_named(user: User, ceph: CephServer, missing: str) -> None:
    """The policy would grant more than necessary, or its user would have to guess."""
    uri = f"s3://{new_bucket(ceph, missing)}/team"
    if missing in FOR_WRITING:
        tests = ("--test", "deleteFileTest", "--test", "abortLargeTest")
        is_warning = missing == "s3:AbortMultipartUpload"  # without it, parts stay until a lifecycle rule removes them
        printed = user.alluxio("exec", "ufsTest", NO_OWNER, uri, *tests, code=0 if is_warning else 1)
    else:
        printed = user.up(uri, code=1)
    assert set(re.findall(r"allow (s3:\w+)", printed)) == {missing}, printed
