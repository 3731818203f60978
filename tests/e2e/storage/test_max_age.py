"""The caches of clients, and clients of other origin, must not make an answer older than its maximum age."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import fsspec
import pytest

from tests.peer.shells import OfficialShells
from tests.support.e2e import mounted, proxy
from tests.support.e2e.cluster import Cluster, running
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

MAX_AGE = "alluxio.underfs.metadata.max.age"


@pytest.fixture(scope="module")
def bucket(s3: S3Server) -> str:
    return s3.new_bucket()


@pytest.fixture(scope="module")
def cluster(s3: S3Server, bucket: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """The bucket is mounted at /b with the default age, and /b/live has the age 0."""
    with running(tmp_path_factory.mktemp("max-age")) as cluster:
        with cluster.file_system() as fs:
            fs.mount("/b", f"s3://{bucket}/", properties=s3.options)
        done = cluster.alluxio("fsadmin", "pathConf", "add", "--property", f"{MAX_AGE}=0", "/b/live")
        assert done.returncode == 0, done.stderr
        yield cluster


def test_fsspec_does_not_open_a_listed_file_in_its_old_version(cluster: Cluster, s3: S3Server, bucket: str) -> None:
    """It reuses the status of a small cached file for five seconds."""
    fs = fsspec.filesystem("alluxio", target=cluster.address, skip_instance_cache=True)
    for version in (b"old", b"new", b"newest"):
        s3.put(bucket, "live/fsspec/f", version)
        assert fs.cat_file("/b/live/fsspec/f") == version
        with cluster.file_system() as files:
            wait_until(lambda: files.get_status("/b/live/fsspec/f").in_alluxio_percentage == 100, 30, "caching")
        assert fs.ls("/b/live/fsspec", detail=False) == ["/b/live/fsspec/f"]
        assert fs.cat_file("/b/live/fsspec/f") == version


@mounted.needs_fuse
def test_the_kernel_keeps_no_status_under_a_short_age(
    cluster: Cluster, s3: S3Server, bucket: str, tmp_path: Path
) -> None:
    with mounted.host(tmp_path, cluster.client) as host:
        folder = host.mount("attr_timeout=600,entry_timeout=600").here / "b/live/mount"
        for version in (b"old", b"newer"):
            s3.put(bucket, "live/mount/f", version)
            assert (folder / "f").stat().st_size == len(version)
            assert [path.read_bytes() for path in folder.iterdir()] == [version]
        s3.client.delete_object(Bucket=bucket, Key="live/mount/f")
        assert not (folder / "f").exists()


@mounted.needs_fuse
def test_a_file_that_has_just_appeared_can_be_opened(
    cluster: Cluster, s3: S3Server, bucket: str, tmp_path: Path
) -> None:
    """A catalog names it before any listing has it."""
    fs = fsspec.filesystem("alluxio", target=cluster.address, skip_instance_cache=True)
    s3.put(bucket, "opened/old", b"")
    with mounted.host(tmp_path, cluster.client) as host:
        folder = host.mount().here / "b"
        readers = {
            "cat": lambda key: fs.cat_file(f"/b/{key}") == b"new",
            "isfile": lambda key: fs.isfile(f"/b/{key}"),
            "mount": lambda key: (folder / key).read_bytes() == b"new",
        }
        for name, finds in readers.items():
            for key in (f"opened/{name}", f"opened/{name}.d/f"):
                fs.ls("/b/opened")
                s3.put(bucket, key, b"new")
                assert finds(key), key


@mounted.needs_fuse
def test_listings_of_names_load_no_files(cluster: Cluster, s3: S3Server, bucket: str, tmp_path: Path) -> None:
    """A look at a huge folder would fill the masters' disks."""
    names = ["a1", "a2", "b"]
    for name in names:
        s3.put(bucket, f"names/{name}", b"123")
    listed = [f"/b/names/{name}" for name in names]
    fs = fsspec.filesystem("alluxio", target=cluster.address, skip_instance_cache=True)
    assert fs.ls("/b/names", detail=False) == fs.find("/b/names") == listed
    assert (fs.glob("/b/names/a*"), fs.du("/b/names"), next(fs.walk("/b/names"))[2]) == (listed[:2], 9, names)
    printed = cluster.alluxio("fs", "ls", "/b/names").stdout
    with mounted.host(tmp_path, cluster.client) as host, cluster.file_system() as files:
        folder = host.mount().here / "b/names"
        numbers = {entry.name: entry.inode() for entry in os.scandir(folder) if entry.is_file()}
        assert files.glob("/b/names/a*") == listed[:2]
        assert files.list_status("/b/names", load_metadata_type="NEVER") == []
        assert numbers == {name: (folder / name).stat().st_ino for name in names}
    assert len({details["file_id"] for details in fs.ls("/b/names")}) == len(printed.splitlines()) == 3
    assert cluster.alluxio("fs", "ls", "/b/names").stdout == printed


@pytest.mark.full
def test_the_endpoint_deletes_an_object_that_has_just_appeared(
    cluster: Cluster, s3: S3Server, bucket: str, tmp_path: Path
) -> None:
    """It would answer 204 from a listing that is a moment old, and leave the object."""
    s3.put(bucket, "deleted/old", b"")
    with proxy.running(tmp_path, cluster.client) as served:
        assert proxy.keys_of(served.s3(), "b", Prefix="deleted/") == ["deleted/old"]
        s3.put(bucket, "deleted/new", b"")
        served.s3().delete_object(Bucket="b", Key="deleted/new")
    assert "deleted/new" not in s3.keys(bucket)


@pytest.mark.java
@pytest.mark.full
def test_the_official_client_gets_the_age_unless_it_has_an_interval(
    cluster: Cluster, s3: S3Server, bucket: str, shells: OfficialShells
) -> None:
    s3.put(bucket, "live/java/f", b"old")
    assert shells.fs(cluster.client, "cat", "/b/live/java/f").text == "old"
    s3.put(bucket, "live/java/f", b"newer")
    never = {**cluster.client, "alluxio.user.file.metadata.sync.interval": "-1"}
    assert "length=3," in shells.fs(never, "stat", "/b/live/java/f").text
    assert shells.fs(cluster.client, "cat", "/b/live/java/f").text == "newer"
