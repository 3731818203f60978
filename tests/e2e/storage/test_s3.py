"""A cluster whose root under storage is a bucket of a real S3 service that another program uses, too."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pyalluxio.journal.disk.format import format_journal
from tests.peer.shells import OfficialShells
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.root_bucket import master_options
from tests.support.storage.s3_server import SECRET, S3Server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]


@pytest.fixture(scope="module")
def bucket(s3: S3Server) -> str:
    return s3.new_bucket()


@pytest.fixture(scope="module")
def served(s3: S3Server, bucket: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("s3"), master=master_options(s3, f"s3://{bucket}/root")) as running:
        yield running


def content(size: int) -> bytes:
    return b"".join(number.to_bytes(8, "big") for number in range(size // 8 + 1))[:size]


def test_what_is_written_is_in_the_bucket_and_comes_back_cold(served: Cluster, s3: S3Server, bucket: str) -> None:
    """The first thing that users do, and the last resort when all workers are gone."""
    data = {"empty": b"", "small": content(100), "parts": content(20 << 20)}
    with served.file_system(user_block_size_bytes_default="16MB") as files:
        for write_type in ("CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH", "MUST_CACHE"):
            for name, written in data.items():
                files.write_bytes(f"/{write_type}/{name}", written, write_type=write_type, recursive=True)
        persisted = [f"/{kind}/{name}" for kind in ("CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH") for name in data]
        for path in persisted:
            wait_until(lambda path=path: files.get_status(path).is_persisted, 60, f"{path} being persisted")
        keys = set(s3.keys(bucket))
        assert {f"root{path}" for path in persisted} <= keys
        assert not any("MUST_CACHE" in key or ".tmp" in key for key in keys)
    served.worker.kill()
    served.add_worker()
    with served.file_system() as files:
        for path in persisted:
            assert files.read_bytes(path) == data[path.rpartition("/")[2]], path


def test_what_others_write_appears(served: Cluster, s3: S3Server, bucket: str) -> None:
    """Most buckets are filled by other programs, which make no folders and replace files as they like."""
    for key, data in {"a b/ü/f": b"old", "a b/g": b"g", "plain": b"p"}.items():
        s3.put(bucket, f"root/others/{key}", data)
    with served.file_system(user_file_metadata_sync_interval="0") as files:
        found = {info.path: info.length for info in files.list_status("/others", recursive=True)}
        assert found == {
            "/others/a b": 2,
            "/others/a b/g": 1,
            "/others/a b/ü": 1,
            "/others/a b/ü/f": 3,
            "/others/plain": 1,
        }
        assert files.read_bytes("/others/a b/ü/f") == b"old"
        s3.put(bucket, "root/others/a b/ü/f", b"newer")
        s3.client.delete_object(Bucket=bucket, Key="root/others/plain")
        assert files.read_bytes("/others/a b/ü/f") == b"newer"
        assert not files.exists("/others/plain")
        files.rename("/others/a b", "/others/moved")
        files.delete("/others/moved/g")
        assert files.read_bytes("/others/moved/ü/f") == b"newer"
    assert {key for key in s3.keys(bucket) if "others" in key} == {"root/others/moved/ü/f"}


def test_a_bucket_is_mounted_and_nothing_shows_its_secret(served: Cluster, s3: S3Server) -> None:
    """Mount tables are pasted into tickets."""
    other = s3.new_bucket()
    s3.put(other, "data/f", b"from elsewhere")
    options = [word for name, value in s3.options.items() for word in ("--option", f"{name}={value}")]
    refused = served.alluxio("fs", "mount", *options, "/mounted", "s3://no-such-bucket")
    assert refused.returncode != 0 and "There is no bucket no-such-bucket" in refused.stderr, refused.stderr
    mounted = served.alluxio("fs", "mount", *options, "/mounted", f"s3a://{other}/data")
    assert mounted.returncode == 0, mounted.stderr
    assert served.alluxio("fs", "cat", "/mounted/f").stdout == "from elsewhere"
    shown = [served.alluxio(*words) for words in (("fs", "mount"), ("info", "report"), ("conf", "get"))]
    pages = [served.alluxio("fs", "ls", "-R", "/mounted"), refused, mounted, *shown]
    logs = "".join(process.log_text() for process in served.processes)
    assert SECRET not in logs + "".join(page.stdout + page.stderr for page in pages)
    assert served.alluxio("fs", "unmount", "/mounted").returncode == 0
    assert s3.keys(other) == ["data/f"]


def test_a_killed_master_completes_a_rename(served: Cluster, s3: S3Server, bucket: str) -> None:
    """A folder of a bucket is renamed object by object; half of it under each name is what a crash must not leave."""
    names = {f"d{number % 7}/f{number}" for number in range(200)}
    s3.put_many(bucket, (f"root/old/{name}" for name in names))
    with served.file_system() as files, ThreadPoolExecutor(1) as thread:
        assert len(files.list_status("/old", recursive=True, load_metadata_type="ALWAYS")) == len(names) + 7
        renaming = thread.submit(files.rename, "/old", "/new")
        wait_until(lambda: any("root/new/d" in key for key in s3.keys(bucket)), 60, "the first copy")
        served.master.kill()
        assert any("root/old/d" in key for key in s3.keys(bucket)), "it was too quick to be interrupted"
        served.master.start()
        renaming.result(120)
        assert not files.exists("/old")
        assert len(files.list_status("/new", recursive=True)) == len(names) + 7
        wait_until(
            lambda: (
                {key for key in s3.keys(bucket) if "root/old" in key or "root/new" in key}
                == {f"root/new/{name}" for name in names}
            ),
            60,
            "the bucket having one folder",
        )


@pytest.mark.java
def test_the_official_shell_works_on_a_bucket(
    served: Cluster, s3: S3Server, bucket: str, shells: OfficialShells, tmp_path: Path
) -> None:
    """Java clients write through our workers, and take the hash of what was stored back to the master."""

    def fs(*words: str, write_type: str = "CACHE_THROUGH") -> str:
        done = shells.fs({**served.client, "alluxio.user.file.writetype.default": write_type}, *words)
        assert done.code == 0, done.output.decode()
        return done.output.decode()

    local = tmp_path / "local"
    local.write_bytes(content(20 << 20))
    fs("mkdir", "/java/d")
    for write_type in ("CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH"):
        fs("copyFromLocal", str(local), f"/java/d/{write_type}", write_type=write_type)
    wait_until(lambda: "TO_BE_PERSISTED" not in fs("ls", "-R", "/java"), 60, "the files being persisted")
    fs("mv", "/java/d", "/java/e")
    fs("free", "/java")
    fs("copyToLocal", "/java/e/THROUGH", str(tmp_path / "back"))
    assert (tmp_path / "back").read_bytes() == local.read_bytes()
    assert "consistent" in fs("checkConsistency", "/java")
    fs("rm", "-R", "/java")
    assert not [key for key in s3.keys(bucket) if "java" in key]


def test_a_master_says_why_its_bucket_cannot_be_used(s3: S3Server, tmp_path: Path) -> None:
    """The first start is when the address is wrong; a master that starts all the same shows an empty tree."""
    _, master = cluster.master_process(tmp_path, master_options(s3, "s3://no-such-bucket/root"))
    format_journal(master.properties["alluxio.master.journal.folder"])
    master.spawn()
    assert master.process is not None and master.process.wait(60) != 0
    assert "s3://no-such-bucket/root cannot be used: There is no bucket no-such-bucket" in master.log_text()
    assert SECRET not in master.log_text()


def test_a_second_user_learns_how_a_mount_is_shared(served: Cluster, s3: S3Server) -> None:
    """Owner and mode alone suggest chmod, which would not reach the objects that are loaded later."""
    s3.put(other := s3.new_bucket(), "folder/f", b"content")
    options = {**s3.options, "alluxio.underfs.s3.inherit.acl": "false"}
    words = ["fs", "mount", *(f"--option={name}={value}" for name, value in options.items()), f"s3://{other}"]
    served.alluxio(*words).check_returncode()
    served.alluxio("fs", "chmod", "755", "/").check_returncode()
    with served.file_system(security_login_username="bob") as bob:
        with pytest.raises(PermissionError, match="with --remount --shared"):
            bob.read_bytes(f"/{other}/folder/f")
        served.alluxio(*words, "--remount", "--shared").check_returncode()
        assert bob.read_bytes(f"/{other}/folder/f") == b"content"
