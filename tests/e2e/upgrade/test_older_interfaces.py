"""Mounts and endpoints of the last release get the statuses of owned objects, whose ids the leader does not know."""

from __future__ import annotations

import fcntl
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.e2e import cluster, mounted, proxy
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.older_program import LAST, source_of
from tests.support.e2e.owning import read_owned
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

CONTENT = bytes(range(251)) * 3000
HELD_AFTER_S = 5  # a mount names a file that was open at two of its checks


@pytest.fixture(scope="module")
def released(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return source_of(LAST, tmp_path_factory.mktemp("released"))


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("cluster")) as running:
        yield running


def owned_bucket(servers: Cluster, s3: S3Server, *keys: str) -> str:
    """Mount a new bucket under its name. The worker owns all its objects but `cold`."""
    bucket = s3.new_bucket()
    for key in ("cold", *keys):
        s3.put(bucket, key, CONTENT)
    with servers.file_system(user_hostname="client.invalid") as fs:
        fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=s3.options)
        for key in keys:
            fs._run(read_owned(fs._core, f"/{bucket}/{key}"))
    return bucket


def test_an_endpoint(servers: Cluster, s3: S3Server, released: Path, tmp_path: Path) -> None:
    """A condition names the id of a file to the leader."""
    bucket = owned_bucket(servers, s3, "replaced", "source")
    with proxy.running(tmp_path, servers.client, source=released) as endpoint:
        client, place = endpoint.s3(), {"Bucket": bucket, "Key": "replaced"}
        etag = client.head_object(**place)["ETag"]
        assert etag == s3.client.head_object(**place)["ETag"]
        client.put_object(**place, Body=b"new", IfMatch=etag)
        client.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/source")
        contents = [proxy.content(client, bucket, key) for key in ("replaced", "cold", "copy", "source")]
        assert contents == [b"new", CONTENT, CONTENT, CONTENT]


def test_a_listing_shows_what_is_cached(servers: Cluster, s3: S3Server, released: Path) -> None:
    """`fs ls` of a release would show a cached data set as cold."""
    bucket = owned_bucket(servers, s3, "warm")
    command = [sys.executable, "-m", "pyalluxio", "fs", "ls", f"/{bucket}"]
    environment = cluster.environment(servers.client) | {"PYTHONPATH": str(released)}
    cold, warm = subprocess.run(
        command, env=environment, capture_output=True, text=True, timeout=60
    ).stdout.splitlines()
    assert " 0% " in cold and " 100% " in warm


@mounted.needs_fuse
def test_a_mount(servers: Cluster, s3: S3Server, released: Path, tmp_path: Path) -> None:
    """So do appends, locks, changes of modes, and the holds that keep an open file readable."""
    bucket = owned_bucket(servers, s3, "log", "mode", "lock", "deleted", "renamed", "folder/file")
    with mounted.host(tmp_path, servers.client) as host, servers.file_system() as fs:
        host.environment["PYTHONPATH"] = str(released)
        top = host.mount(path=f"/{bucket}").here
        assert (top / "cold").read_bytes() == CONTENT
        with (top / "log").open("ab") as log, (top / "lock").open("rb") as lock:
            log.write(b"more")
            fcntl.flock(lock, fcntl.LOCK_EX)
        (top / "mode").chmod(0o640)
        assert (fs.read_bytes(f"/{bucket}/log"), fs.get_status(f"/{bucket}/mode").mode) == (CONTENT + b"more", 0o640)

        with (
            (top / "deleted").open("rb") as deleted,
            (top / "renamed").open("rb") as renamed,
            (top / "folder/file").open("rb") as moved,
        ):
            held_s = time.monotonic() + HELD_AFTER_S
            wait_until(lambda: time.monotonic() > held_s)
            fs.delete(f"/{bucket}/deleted")
            for name in ("renamed", "folder"):
                fs.rename(f"/{bucket}/{name}", f"/{bucket}/new-{name}")
            wait_until(lambda: time.monotonic() > held_s + HELD_AFTER_S, what="the time for freeing a block")
            for file in (renamed, moved, deleted):
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                assert file.read() == CONTENT
