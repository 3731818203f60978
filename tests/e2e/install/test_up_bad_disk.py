"""`alluxio up` on a real file system that fills up, turns read-only, or loses folders: jobs go on."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import shlex
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from botocore.session import Session

from pyalluxio.client import FileSystem
from pyalluxio.errors import ResourceExhausted
from pyalluxio.processes.up import orphans
from tests.support.configuration import conf_of
from tests.support.e2e import mounted
from tests.support.e2e.up import User, user_in
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, mounted.needs_fuse]

MB = 1 << 20
LARGE = os.urandom(MB) * 10
WITHIN_S = 60


class Site:
    """A cache with a mounted folder; its temporary files are on its disk, too."""

    def __init__(self, user: User, host: mounted.Host, s3: S3Server) -> None:
        self.host, self.s3, self.bucket = host, s3, s3.new_bucket()
        self.disk, self.mount = (host.seen_here(user.home / name) for name in ("disk", "data"))
        self.blocks = "disk/up/worker1/tier/alluxioworker"
        self._numbers = itertools.count()
        host.environment = user.variables | {"TMPDIR": str(user.home / "disk")}
        host.run("mkdir disk; mount -t tmpfs -o size=600m none disk")
        words = [f"s3://{self.bucket}", "--dir", "disk/up", "--mount", "data", "-Dalluxio.worker.serving.processes=2"]
        host.run(shlex.join(["alluxio", *user.up_words, *words]))
        port = json.loads((self.disk / "up/cluster.json").read_text())["members"][0]["ports"]["rpc"]
        self.conf = conf_of({"alluxio.master.hostname": "127.0.0.1", "alluxio.master.rpc.port": str(port)})
        self.fs = FileSystem(configuration=self.conf)
        keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
        self.endpoint = Session().create_client("s3", "us-east-1", endpoint_url=user.endpoint, **keys)

    def path(self, key: str) -> str:
        return f"/{self.bucket}/{key}"

    def fill(self, left_bytes: int = 0) -> None:
        with contextlib.suppress(OSError), (self.disk / "other").open("ab", buffering=0) as file:
            while (more_bytes := shutil.disk_usage(self.disk).free - left_bytes) > 0:
                os.posix_fallocate(file.fileno(), file.seek(0, os.SEEK_END), more_bytes)
                if left_bytes:
                    return  # another round would take the room that the worker has made meanwhile

    def until_errors(self, *kinds: str) -> None:
        def are_shown() -> bool:
            status = json.loads(self.host.run("alluxio status --json || true"))
            shown = {each["kind"] for each in status["problems"] if each["severity"] == "error"}
            return shown >= set(kinds) if kinds else not shown

        wait_until(are_shown, WITHIN_S, f"the errors {kinds}")

    def check_jobs(self) -> None:
        """Read and write new files through each interface."""
        for content in (b"small", LARGE):
            python, mount, endpoint = keys = [f"job{next(self._numbers)}" for _ in range(3)]
            for key in keys:
                self.s3.put(self.bucket, key, content)
            self.fs.needs_sync(f"/{self.bucket}")
            assert self.fs.read_bytes(self.path(python)) == (self.mount / mount).read_bytes() == content
            assert self.endpoint.get_object(Bucket=self.bucket, Key=endpoint)["Body"].read() == content
            self.fs.write_bytes(self.path(f"{python}.out"), content)
            (self.mount / f"{mount}.out").write_bytes(content)
            self.endpoint.put_object(Bucket=self.bucket, Key=f"{endpoint}.out", Body=content)
            for key in keys:
                assert self.s3.client.get_object(Bucket=self.bucket, Key=f"{key}.out")["Body"].read() == content

    def check_caching(self) -> None:
        self.until_errors()
        self.fs.write_bytes(path := self.path(f"cached{next(self._numbers)}"), LARGE, write_type="MUST_CACHE")
        assert self.fs.read_bytes(path) == LARGE
        self.fs.delete(path)

    def write_copies(self) -> None:
        for number in range(10):
            self.s3.put(self.bucket, f"old/{number}", LARGE)
        for number in range(10):
            assert self.fs.read_bytes(self.path(f"old/{number}")) == LARGE


@pytest.fixture
def site(s3: S3Server, tmp_path: Path) -> Iterator[Site]:
    with user_in(tmp_path / "home", s3.endpoint) as user, mounted.host(user.home, {}) as host:
        try:
            site = Site(user, host, s3)
            with site.fs:
                yield site
        finally:
            for process in orphans.processes(user.home / "disk/up"):
                process.stop()


def test_a_disk_that_is_full_then_read_only_then_deleted(site: Site) -> None:
    """Reads failed beside a cache full of copies, the worker crashed in a loop, and `down` left everything running."""
    fs, host = site.fs, site.host
    site.write_copies()
    for name in ("only", "removed"):
        fs.write_bytes(site.path(name), LARGE, write_type="MUST_CACHE")
    upload = {"Bucket": site.bucket, "Key": "aborted"}
    upload["UploadId"] = site.endpoint.create_multipart_upload(**upload)["UploadId"]
    site.endpoint.upload_part(**upload, PartNumber=1, Body=b"part")
    site.fill(30 * MB)
    site.check_jobs()

    site.fill()
    site.until_errors("journal-disk-full", "worker-disk-full")
    site.fill()
    fs.free(site.path("old"), recursive=True)
    fs.delete(site.path("old"), recursive=True)
    site.endpoint.abort_multipart_upload(**upload)
    host.run(f"alluxio fs rm {site.path('removed')}")
    assert "old/0" not in site.s3.keys(site.bucket)
    (site.disk / "other").unlink()
    site.until_errors()  # the metastore measures its disk once a second

    host.run(f"mount --bind -o ro {site.blocks} {site.blocks}")
    site.check_jobs()
    site.until_errors("lost-storage")
    status = host.run("alluxio status", code=1)
    assert site.blocks in status and "Repair" in status and "crashed" not in status
    assert fs.read_bytes(site.path("only")) == LARGE
    fs.persist(site.path("only"))
    wait_until(lambda: "only" in site.s3.keys(site.bucket), WITHIN_S, "the only copy in the bucket")
    host.run(f"umount --lazy {site.blocks}")
    site.check_caching()

    assert "Stopped the cache" in host.run("rm -rf disk/up || true; alluxio down")
    assert not host.folders() and not orphans.processes(host.folder / "disk/up")


@pytest.mark.full
def test_stopping_and_starting_on_a_bad_disk(site: Site) -> None:
    """Users restart what misbehaves, and hosts reboot."""
    host, up = site.host, "alluxio up --dir disk/up"
    site.write_copies()
    host.run("alluxio down")
    site.fill()
    host.run(up)
    site.check_jobs()
    site.fill()
    assert "Stopped the cache" in host.run("alluxio down")

    tier = Path(site.blocks).parent
    for unwritable in (f"--bind -o ro {tier}", "-t tmpfs -o ro none"):
        host.run(f"rm -f disk/other; mount {unwritable} {tier}; {up}")
        site.until_errors("lost-storage")
        site.check_jobs()
        site.fs.write_bytes(site.path("later"), LARGE, write_type="ASYNC_THROUGH")
        wait_until(lambda: "later" in site.s3.keys(site.bucket), WITHIN_S, "the overflowed file in the bucket")
        site.fs.delete(site.path("later"))
        with pytest.raises(ResourceExhausted, match="read-only"):
            site.fs.write_bytes(site.path("refused"), b"x", write_type="MUST_CACHE")
        host.run(f"umount --lazy {tier}")
        site.check_caching()
        assert "Stopped the cache" in host.run("mount --bind -o ro disk disk; alluxio down; umount disk")


@pytest.mark.full
def test_a_disk_that_vanishes_and_returns(site: Site) -> None:
    """A file that only it had is readable again, in every process of the worker."""
    site.fs.write_bytes(site.path("only"), LARGE, write_type="MUST_CACHE")
    site.host.run("mount -t tmpfs -o ro none disk/up/worker1/tier")
    site.until_errors("lost-storage", "lost-files")
    site.check_jobs()
    site.host.run("umount disk/up/worker1/tier")
    site.check_caching()
    assert site.fs.read_bytes(site.path("only")) == (site.mount / "only").read_bytes() == LARGE
    site.check_jobs()
    site.host.run("rm -rf disk/up || true")
    assert "alluxio down --dir" in site.host.run("alluxio status", code=1)
    assert "alluxio down --dir" in site.host.run("alluxio up", code=1)
