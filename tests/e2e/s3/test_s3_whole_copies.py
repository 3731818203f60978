"""Copies that the bucket makes itself. Unlike moto, SeaweedFS decides their conditions."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.e2e import cluster, proxy
from tests.support.e2e.proxy import MB, content, refused
from tests.support.storage.odd_buckets import options
from tests.support.storage.odd_service import odd_service
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, pytest.mark.seaweedfs]


def test_a_copy_leaves_annotations_out_if_asked(seaweedfs: S3Server, tmp_path: Path) -> None:
    """`aws s3 mv` always asks for that, and was refused."""
    bucket = seaweedfs.new_bucket()
    with (
        odd_service(seaweedfs.endpoint) as odd,
        cluster.running(tmp_path) as servers,
        servers.file_system() as fs,
        proxy.running(tmp_path / "proxy", servers.client) as endpoint,
    ):
        fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=options(seaweedfs, odd))
        s3 = endpoint.s3()
        for length in (300_000, 3 * MB):  # without and with botocore
            key, data = f"{length}.copy", b"x" * length
            copy = {"Bucket": bucket, "Key": key, "CopySource": f"{bucket}/{length}"}
            s3.put_object(Bucket=bucket, Key=str(length), Body=data)
            with refused("NotImplemented", "Annotations"):
                s3.copy_object(**copy, AnnotationDirective="COPY")
            s3.copy_object(**copy, AnnotationDirective="EXCLUDE")
            assert content(seaweedfs.client, bucket, key) == content(s3, bucket, key) == data
        copies = odd.seen(lambda request: request.method == "PUT" and request.path.endswith(".copy"))
        assert [each.headers.get("x-amz-object-annotation-directive") for each in copies] == ["EXCLUDE"] * 2
