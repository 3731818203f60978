"""The ETags that the S3 endpoint shows for the files of mounted buckets."""

from __future__ import annotations

import hashlib
from pathlib import Path

import pytest

from tests.support.e2e import cluster, proxy
from tests.support.storage.s3_server import s3_server

pytestmark = [pytest.mark.e2e, pytest.mark.full]

MD5 = hashlib.md5(b"x").hexdigest()
IS_MD5 = "alluxio.underfs.object.store.etag.is.md5"
# By the mount: the default encryption, the options, and the suffixes of usual objects and of one that asks for KMS.
CASES = {
    "plain": ("", {}, "", "-1"),
    "aes": ("AES256", {}, "", "-1"),
    "kms": ("aws:kms", {}, "-1", "-1"),
    "vouched": ("aws:kms", {IS_MD5: "true"}, "", ""),
    "mixed": ("", {IS_MD5: "false"}, "-1", "-1"),
}


def test_only_objects_under_kms_get_a_suffix(tmp_path: Path) -> None:
    """Programs compare the ETags of other objects with the bucket's; under KMS, clients reject the download."""
    with (
        s3_server() as service,
        cluster.running(tmp_path) as servers,
        servers.file_system() as fs,
        proxy.running(tmp_path / "proxy", servers.client) as endpoint,
    ):
        s3 = endpoint.s3()
        for name, (default, options, usual, marked) in CASES.items():
            bucket = service.new_bucket()
            if default:
                service.encrypt(bucket, default)
            service.put(bucket, "listed", b"x")
            service.client.put_object(Bucket=bucket, Key="marked", Body=b"x", ServerSideEncryption="aws:kms")
            fs.mount(f"/{name}", f"s3://{bucket}/", properties=service.options | options)
            assert s3.head_object(Bucket=name, Key="marked")["ETag"] == f'"{MD5}{marked}"', name
            fs.write_bytes(f"/{name}/written", b"x", write_type="CACHE_THROUGH")
            s3.put_object(Bucket=name, Key="put", Body=b"x")
            s3.copy_object(Bucket=name, Key="copied", CopySource=f"{name}/marked")
            suffixes = {"listed": usual, "written": usual, "marked": marked, "put": "", "copied": ""}
            listed = {each["Key"]: each["ETag"] for each in s3.list_objects_v2(Bucket=name)["Contents"]}
            assert listed == {key: f'"{MD5}{suffix}"' for key, suffix in suffixes.items()}, name
            assert s3.get_object(Bucket=name, Key="listed", IfMatch=listed["listed"])["Body"].read() == b"x"
            for key in ("listed", "written", "marked"):
                assert f"CONTENT_HASH|{MD5} " in fs.get_status(f"/{name}/{key}").ufs_fingerprint + " "
