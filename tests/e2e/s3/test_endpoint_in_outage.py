"""Who may read the bucket directly while no master answers, and that they get the cluster's answers."""

from __future__ import annotations

import os
import signal
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.client.read.fallback_rules import ENABLED, PERMISSIONS, SINGLE_USER
from pyalluxio.errors import Unavailable
from tests.support.e2e import cluster as clusters
from tests.support.e2e import proxy
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server

pytestmark = pytest.mark.e2e

USER = "alluxio.security.login.username"
KEYS = ("a", "a-b", "d/", "d/e/f", "d/e0", "d/g h", "d0", "empty/", "z")
NO_SAFE_MODE = {"alluxio.master.worker.connect.wait.time": "0s"}
OF_CLIENTS = {
    "alluxio.user.rpc.retry.max.duration": "500ms",
    "alluxio.user.ufs.fallback.timeout": "500ms",
    "s3a.accessKeyId": KEY_ID,
    "s3a.secretKey": SECRET,
}


def mounted_bucket(fs: FileSystem, s3: S3Server, *, read_only: bool) -> str:
    bucket = s3.new_bucket()
    for key in KEYS:
        body = b"" if key.endswith("/") else key.encode()
        s3.client.put_object(Bucket=bucket, Key=key, Body=body, ContentType="text/csv", Metadata={"rows": "1"})
    fs.mount(f"/{bucket}", f"s3://{bucket}", properties=s3.options, read_only=read_only)
    return bucket


def answers(client: Any, bucket: str) -> list[object]:
    seen: list[object] = [
        proxy.keys_of(client, bucket, Prefix=prefix, Delimiter=delimiter, MaxKeys=2)
        for prefix in ("", "d", "d/", "d/e", "empty/", "a/", "missing/")
        for delimiter in ("", "/")
    ]
    listed = client.list_objects_v2(Bucket=bucket, Prefix="d")["Contents"]
    head = client.head_object(Bucket=bucket, Key="d/g h")
    client.head_bucket(Bucket=bucket)
    for key in ("missing", "d", "d/e/"):
        with proxy.refused("NoSuchKey"):
            proxy.content(client, bucket, key)
    return [*seen, listed, head | {"ResponseMetadata": None}]


def test_one_setting_lets_the_endpoint_read_but_not_change(s3: S3Server, tmp_path: Path) -> None:
    """With another ETag, a download in ranges would fail; a deletion must not be acknowledged on the bucket's word."""
    with ExitStack() as stack:
        of_master = {ENABLED: "true", PERMISSIONS: "false", **NO_SAFE_MODE}
        cluster = stack.enter_context(clusters.running(tmp_path, workers=0, master=of_master))
        with cluster.file_system(user_ufs_fallback_enabled="false") as fs:
            bucket = mounted_bucket(fs, s3, read_only=False)
        # This also limits the first direct read, which has to import the storage's libraries.
        patient = OF_CLIENTS | {"alluxio.user.rpc.retry.max.duration": "8s"}
        endpoint = stack.enter_context(proxy.running(tmp_path / "proxy", cluster.client | patient))
        before = answers(endpoint.s3("ann"), bucket)
        cluster.master.kill()
        newcomer = endpoint.s3("bob")
        assert answers(newcomer, bucket) == before
        assert proxy.content(newcomer, bucket, "d/g h", Range="bytes=2-") == b"g h"
        with proxy.refused("ServiceUnavailable"):
            newcomer.delete_object(Bucket=bucket, Key="missing")
        assert endpoint.send("GET", "/health/ready").status == 200


def test_an_unchanged_object_meets_its_etag_in_an_outage_and_after_it(s3: S3Server, tmp_path: Path) -> None:
    """A large PUT, and a file in a folder, have another ETag than their storage, so downloads got a false 412."""
    with ExitStack() as stack:
        cluster = stack.enter_context(clusters.running(tmp_path, master={ENABLED: "true", PERMISSIONS: "false"}))
        with cluster.file_system(user_ufs_fallback_enabled="false") as fs:
            bucket = mounted_bucket(fs, s3, read_only=False)
            fs.create_directory("/folder", write_type="CACHE_THROUGH")
        own = {"alluxio.user.rpc.retry.max.duration": "60s", "alluxio.proxy.processes": "1"}
        client = stack.enter_context(proxy.running(tmp_path / "proxy", cluster.client | OF_CLIENTS | own)).s3("ann")
        large, replaced, read, unread = (
            (bucket, "large"),
            (bucket, "replaced"),
            ("folder", "read"),
            ("folder", "unread"),
        )
        sizes = {large: (16 << 20) + 1, replaced: 9, read: 9, unread: 9}
        tags = {at: client.put_object(Bucket=at[0], Key=at[1], Body=bytes(size))["ETag"] for at, size in sizes.items()}

        def continues(at: tuple[str, str], etag: str) -> bool:
            reply = client.get_object(Bucket=at[0], Key=at[1], Range="bytes=5-6", IfMatch=etag)
            return (reply["Body"].read(), reply["ETag"]) == (bytes(2), etag)

        assert all(continues(at, tags[at]) for at in (large, replaced, read))
        pool = stack.enter_context(ThreadPoolExecutor(1))
        cluster.workers[0].kill()  # it would answer under its leases
        os.kill(cluster.master.pid, signal.SIGSTOP)
        try:
            assert continues(large, tags[large]) and continues(read, tags[read])
            assert client.list_objects_v2(Bucket=bucket, Prefix="large")["Contents"][0]["ETag"] == tags[large]
            for at in (large, replaced):
                s3.put(*at, b"another version")
                with proxy.refused("PreconditionFailed"):
                    continues(at, tags[at])
            of_outage = client.head_object(Bucket="folder", Key="unread")["ETag"]
            undecided = pool.submit(continues, unread, tags[unread])
            assert not wait([undecided], timeout=0.5).done
        finally:
            os.kill(cluster.master.pid, signal.SIGCONT)
        assert undecided.result(60) and continues(unread, of_outage)
        with proxy.refused("PreconditionFailed"):
            continues(read, of_outage)
        client.delete_object(Bucket="folder", Key="unread", IfMatch=of_outage)


def test_the_default_gives_no_wrong_answer_and_no_wider_access(s3: S3Server, tmp_path: Path) -> None:
    """An outage would hide the files that only the cluster has, or open a bucket to users whom it refuses."""
    of_many_users = NO_SAFE_MODE | {SINGLE_USER: "false"}
    with ExitStack() as stack:
        cluster = stack.enter_context(clusters.running(tmp_path, workers=0, master=of_many_users))
        with cluster.file_system() as fs:
            mirror, writable, once_writable = (mounted_bucket(fs, s3, read_only=each) for each in (True, False, False))
            fs.create_directory(f"/{once_writable}/d/unstored", recursive=True, write_type="MUST_CACHE")
            fs.update_mount(f"/{once_writable}", read_only=True, properties=s3.options)
        own = {key: value for key, value in cluster.client.items() if key != USER} | OF_CLIENTS
        itself, for_ann, opted_out = (
            stack.enter_context(FileSystem(properties=own | more)) for more in ({}, {USER: "ann"}, {ENABLED: "false"})
        )
        endpoint = stack.enter_context(proxy.running(tmp_path / "proxy", own | {ENABLED: "true"}))
        by_default = stack.enter_context(proxy.running(tmp_path / "default", own)).s3("root")
        by_default.head_bucket(Bucket=mirror)
        with proxy.refused("AccessDenied"):
            proxy.content(endpoint.s3("ann"), mirror, "a")
        cluster.master.kill()
        with proxy.refused("ServiceUnavailable"):  # its keys may open more than those of the mount
            proxy.content(by_default, mirror, "a")
        assert itself.read_bytes(f"/{mirror}/a") == proxy.content(endpoint.s3("root"), mirror, "a") == b"a"
        for client, bucket in ((itself, writable), (itself, once_writable), (for_ann, mirror), (opted_out, mirror)):
            with pytest.raises(Unavailable):
                client.list_status(f"/{bucket}/d")
        for user in ("ann", "bob"):
            with proxy.refused("ServiceUnavailable"):
                proxy.content(endpoint.s3(user), mirror, "a")
            with proxy.refused("ServiceUnavailable"):
                proxy.keys_of(endpoint.s3(user), mirror)
