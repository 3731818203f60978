"""An object that is written through reaches its under storage while its parts arrive, and is not copied at the end."""

from __future__ import annotations

import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio import FileSystem
from tests.support.e2e import cluster, proxy
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.proxy import MB, content, refused
from tests.support.e2e.uploads import data_of, upload
from tests.support.storage.s3_server import s3_server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

PARTS = {number: data_of(9 * MB if number < 3 else MB, number) for number in (2, 1, 3)}
WHOLE = b"".join(PARTS[number] for number in sorted(PARTS))


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    worker = {"alluxio.worker.ramdisk.size": "256MB", cluster.PROCESSES: "2"}
    with cluster.running(tmp_path_factory.mktemp("cluster"), worker=worker) as found:
        yield found


@pytest.fixture(scope="module")
def s3(servers: Cluster) -> Iterator[Any]:
    with proxy.running(servers.folder / "proxy", servers.client) as endpoint:
        yield endpoint.s3()


@pytest.fixture(scope="module")
def fs(servers: Cluster) -> Iterator[FileSystem]:
    with servers.file_system() as found:
        yield found


def unfinished(servers: Cluster) -> list[Path]:
    return list(servers.ufs.glob(".alluxio_ufs_persistence/*"))


@pytest.mark.parametrize("case", ["new", "replaced", "only new", "directory not stored"])
def test_the_file_that_grew_with_the_parts_is_published(servers: Cluster, s3: Any, fs: FileSystem, case: str) -> None:
    bucket, key = case.replace(" ", "-"), "k" if case == "directory not stored" else "d/k"
    fs.create_directory(f"/{bucket}", write_type="MUST_CACHE" if case == "directory not stored" else "THROUGH")
    if case == "replaced":
        fs.write_bytes(f"/{bucket}/{key}", b"old", write_type="CACHE_THROUGH", mode=0o640, recursive=True)
    named = upload(s3, bucket, key, PARTS)
    (ahead,) = unfinished(servers)
    before, path = ahead.stat(), servers.ufs / bucket / key
    assert path.read_bytes() == b"old" if case == "replaced" else not path.parent.exists()

    etag = s3.complete_multipart_upload(**named, **({"IfNoneMatch": "*"} if case == "only new" else {}))["ETag"]

    after = path.stat()
    assert (after.st_ino, after.st_mtime_ns, unfinished(servers)) == (before.st_ino, before.st_mtime_ns, [])
    assert stat.S_IMODE(after.st_mode) == (0o640 if case == "replaced" else 0o644)
    found = fs.get_status(f"/{bucket}/{key}", sync_interval_ms=0)
    assert found.is_persisted and all(block.locations for block in found.blocks)
    assert path.read_bytes() == content(s3, bucket, key) == WHOLE
    assert s3.head_object(Bucket=bucket, Key=key)["ETag"] == etag


def test_an_aborted_upload_leaves_nothing(servers: Cluster, s3: Any) -> None:
    s3.create_bucket(Bucket="aborted")
    named = upload(s3, "aborted", "k", PARTS)
    assert unfinished(servers)
    s3.abort_multipart_upload(Bucket="aborted", Key="k", UploadId=named["UploadId"])
    wait_until(lambda: not unfinished(servers), 30)
    assert list((servers.ufs / "aborted").iterdir()) == []


def test_nothing_is_stored_ahead_where_it_must_not_be(
    servers: Cluster, s3: Any, fs: FileSystem, tmp_path: Path
) -> None:
    """A read-only mount is never written to, and no one would remove a file that waits in a user's folder."""
    for name, read_only in {"frozen": True, "shared": False}.items():
        (tmp_path / name).mkdir()
        (tmp_path / name).chmod(0o755 if read_only else 0o2775)
        fs.mount(f"/{name}", str(tmp_path / name), read_only=read_only)
    with refused("AccessDenied", "read-only"):
        upload(s3, "frozen", "k", PARTS)
    named = upload(s3, "shared", "k", PARTS)
    assert [*(tmp_path / "frozen").iterdir(), *(tmp_path / "shared").iterdir()] == []
    s3.complete_multipart_upload(**named)
    assert (tmp_path / "shared/k").read_bytes() == WHOLE


def test_a_bucket_gets_one_upload_at_the_final_key(s3: Any, fs: FileSystem) -> None:
    """A rename would be a copy there."""
    with s3_server() as service:
        bucket = service.new_bucket()
        fs.mount("/cloud", f"s3://{bucket}/", properties=service.options)
        named = upload(s3, "cloud", "d/k", PARTS)
        wait_until(lambda: service.unfinished_uploads(bucket) == ["d/k"])
        assert service.keys(bucket) == []
        s3.complete_multipart_upload(**named)
        assert (content(service.client, bucket, "d/k"), service.unfinished_uploads(bucket)) == (WHOLE, [])

        named = upload(s3, "cloud", "d/k", {1: PARTS[2], 2: PARTS[1]})
        wait_until(lambda: service.unfinished_uploads(bucket) == ["d/k"])
        assert content(service.client, bucket, "d/k") == WHOLE
        s3.complete_multipart_upload(**named)
        assert content(service.client, bucket, "d/k") == content(s3, "cloud", "d/k") == PARTS[2] + PARTS[1]

        named = upload(s3, "cloud", "d/aborted", PARTS)
        s3.abort_multipart_upload(Bucket="cloud", Key="d/aborted", UploadId=named["UploadId"])
        wait_until(lambda: service.unfinished_uploads(bucket) == [], 30)
        assert [key for key in service.keys(bucket) if not key.endswith("/")] == ["d/k"]
        fs.unmount("/cloud")
