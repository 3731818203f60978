"""Which mounts name a file or folder of the servers' hosts; tests/e2e/security/test_doors.py has the callers."""

from __future__ import annotations

import pytest

from pyalluxio.ufs.registry import host_path_of
from tests.support.configuration import conf_of

ACCOUNT = "fs.gcs.credential.path"


@pytest.mark.parametrize(
    ("uri", "options", "names_path"),
    [
        ("/home", {}, True),
        ("file:///home", {}, True),
        ("FILE://host/home", {}, True),
        ("gs://bucket/", {ACCOUNT: "/home/ann/key.json"}, True),
        ("gs://bucket/", {ACCOUNT: "key.json"}, True),
        ("gs://bucket/", {"alluxio.conf.dir": "/home/ann"}, True),
        ("gs://bucket/", {}, False),
        ("s3://bucket/", {"s3a.accessKeyId": "id", "s3a.secretKey": "/begins/with/a/slash"}, False),
        ("hdfs://namenode:8020/user", {}, False),
        ("hdfs://namenode:8020/user", {"alluxio.underfs.hdfs.configuration": "/home/ann/site.xml"}, True),
    ],
)
def test_which_mounts_name_a_path(uri: str, options: dict[str, str], names_path: bool) -> None:
    site = conf_of({ACCOUNT: "${alluxio.conf.dir}/key.json"}, role="master")
    assert bool(host_path_of(uri, options, site)) == names_path
