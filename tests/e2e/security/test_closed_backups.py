"""A backup has the names of all files, so in a mounted storage it would give them to every reader."""

from __future__ import annotations

import gzip
from collections.abc import Iterator
from contextlib import suppress

import pytest

from pyalluxio import FileSystem
from pyalluxio.errors import AlluxioError, PermissionDenied
from tests.support.e2e import secure
from tests.support.e2e.cluster import alluxio
from tests.support.e2e.secure import SecureCluster
from tests.support.storage.s3_server import S3Server, s3_server

pytestmark = pytest.mark.e2e

SECRET = "Zq7xKw"
# The first has the rights of a colleague in a shared cache, whom no mode binds.
READERS = {"limited": ("root", {"paths": ["/limited"]}), "user": ("ann", {})}


@pytest.fixture(scope="module")
def s3() -> Iterator[S3Server]:
    with s3_server() as server:
        yield server


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, s3: S3Server) -> Iterator[SecureCluster]:
    options = {f"alluxio.master.mount.table.root.option.{name}": value for name, value in s3.options.items()}
    with secure.running(tmp_path_factory.mktemp("backups"), master=options) as it:
        with it.file_system("root") as root:
            root.mount(f"/{SECRET}", f"s3://{s3.new_bucket()}/", properties=s3.options)
        yield it


@pytest.mark.parametrize("reader", READERS)
def test_only_an_administrator_reads_a_backup(site: SecureCluster, s3: S3Server, reader: str) -> None:
    bucket, top, (user, limits) = s3.new_bucket(), f"/{reader}", READERS[reader]
    done = alluxio("journal", "backup", f"s3://{bucket}/backups", overrides=site.certified("root"))
    assert done.returncode == 0, done.stderr
    name = s3.client.list_objects_v2(Bucket=bucket, Prefix="backups/a")["Contents"][0]["Key"].rpartition("/")[2]
    s3.put(bucket, "backups/plain", b"plain")
    path, token = f"{top}/backups/{name}", site.with_token(site.token(user, **limits).secret)
    with site.file_system("root") as root, FileSystem(properties=token) as fs:
        root.mount(top, f"s3://{bucket}/", properties=s3.options, shared=True)
        for _ in range(30):  # first unknown to the leader, and later cached in a folder that a worker has leased
            assert fs.read_bytes(f"{top}/backups/plain") == b"plain"
            with pytest.raises(PermissionDenied):
                fs.read_bytes(path)
            assert SECRET.encode() in gzip.decompress(root.read_bytes(path))
        for number in range(10):  # workers fetch small objects that the leader does not know yet
            for key in (f"cold/{number}", f"cold/alluxio-backup-2020-01-01-{number}.gz"):
                s3.put(bucket, key, b"cold")
            assert fs.read_bytes(f"{top}/cold/{number}") == b"cold"
            with pytest.raises(PermissionDenied):
                fs.read_bytes(f"{top}/{key}")
        assert name in [info.name for info in fs.list_status(f"{top}/backups")]
        for detour in (
            lambda: fs.open_file(path).read(),
            lambda: fs.rename(path, f"{top}/harmless"),
            lambda: fs.append(path, b"more"),
            lambda: fs.jobs.copy(path, f"{top}/harmless"),
            lambda: fs.write_bytes(f"{top}/backups/alluxio-backup-2099-01-01-1.gz", b"forged"),
        ):
            with pytest.raises(PermissionDenied):
                detour()
        with suppress(AlluxioError):
            fs.jobs.ended(fs.jobs.copy(f"{top}/backups", f"{top}/copy"))
        assert [info.name for info in root.list_status(f"{top}/copy")] == ["plain"]
        fs.rename(f"{top}/backups", f"{top}/moved")
        with pytest.raises(PermissionDenied, match="a backup of the journal"):
            fs.read_bytes(f"{top}/moved/{name}")
