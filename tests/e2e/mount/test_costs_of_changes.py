"""The calls, commits and requests of `mkdir`, a write and rename, `tar x` and `rm -r` on a mount before a bucket."""

from __future__ import annotations

import io
import os
import subprocess
import tarfile
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from uuid import uuid4

import pytest

from pyalluxio.ufs.s3.deletes import COMPARED_BEFORE_PROBE
from tests.support.e2e import cluster, mounted, proxy
from tests.support.e2e.worker_processes import calls, metric
from tests.support.storage.odd_service import OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, mounted.needs_fuse, pytest.mark.usefixtures("patient")]

CHANGING_CALLS = ("CreateDirectory", "CreateFile", "CompleteFile", "Rename", "SetAttribute", "Remove")
ROUNDS_MAX = 30
NEW_FILE = Counter(CreateFile=1, CompleteFile=1, commit=3, PUT=1)
DELETION = Counter(Remove=1, commit=2, DELETE=1)


@dataclass
class Site:
    """A bucket that is mounted at `here`."""

    service: S3Server
    recorder: OddService
    servers: cluster.Cluster
    bucket: str
    here: Path

    def cost(self, name: str, change: Callable[[], object]) -> Counter[str]:
        """Return the leader's changing calls and its commits during a change, and the requests that contain a name."""
        before, self.recorder.requests = self._counts(), []
        change()
        own = (each for each in self.recorder.requests if name in each.target)
        return self._counts() - before + Counter("LIST" if "list-type" in each.query else each.method for each in own)

    def _counts(self) -> Counter[str]:
        answered = calls(self.servers.master)
        commit_count = int(metric(self.servers.master, "alluxio_journal_commit_seconds_count"))
        return Counter({name: answered[name] for name in CHANGING_CALLS}, commit=commit_count)

    def require_cost(self, expected: Counter[str], change: Callable[[Path], object]) -> Path:
        """Make a change at new paths until it costs exactly so much, and return that path.

        A single one may meet the expiry of a listing, a probe of the service, or the leader's own commits.
        """
        costs = []
        while expected not in costs and len(costs) < ROUNDS_MAX:
            path = self.here / uuid4().hex
            costs.append(self.cost(path.name, partial(change, path)))
        assert costs[-1] == expected, costs
        return path


@pytest.fixture(scope="module")
def site(s3: S3Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    home, bucket = tmp_path_factory.mktemp("costs-of-changes"), s3.new_bucket()
    with odd_service(s3.endpoint) as recorder, cluster.running(home) as servers:

        def is_copy_to_taken_key(request: Request) -> bool:
            """Amazon decides this condition. At a service that ignores it, the leader sends a HEAD first."""
            is_conditional = {"x-amz-copy-source", "if-none-match"} <= request.headers.keys()
            return is_conditional and request.path.removeprefix(f"/{bucket}/") in s3.keys(bucket)

        recorder.answer(is_copy_to_taken_key, s3_error(412, "PreconditionFailed"))
        with servers.file_system() as fs:
            options = s3.options | {
                "alluxio.underfs.s3.endpoint": recorder.endpoint,
                "alluxio.underfs.object.store.hedging.enabled": "false",
            }
            fs.mount("/b", f"s3://{bucket}/", properties=options)
        client = {**servers.client, "alluxio.user.file.writetype.default": "CACHE_THROUGH"}
        with mounted.host(tmp_path_factory.mktemp("host"), client) as host:
            here = host.mount().here / "b"
            (here / "first").write_bytes(b"x")
            for _ in range(COMPARED_BEFORE_PROBE + 1):  # until the leader relies on the condition of a DELETE
                (here / "probe").write_bytes(b"x")
                (here / "probe").unlink()
            yield Site(s3, recorder, servers, bucket, here)


def test_mkdir_takes_one_request(site: Site) -> None:
    path = site.require_cost(Counter(CreateDirectory=1, commit=2, PUT=1), Path.mkdir)
    assert f"{path.name}/" in site.service.keys(site.bucket)


def test_a_rewrite_asks_for_three_statuses(site: Site) -> None:
    """These are for its open, the attributes of its object, and its commit. The kernel may add a lookup."""

    def status_count() -> int:
        before = calls(site.servers.master)["GetStatus"]
        (site.here / "first").write_bytes(b"again")
        return calls(site.servers.master)["GetStatus"] - before

    assert any(status_count() == 3 for _ in range(ROUNDS_MAX))


def test_a_write_and_its_rename_take_three_requests(site: Site) -> None:
    """Zarr and rclone pay this for every file. The new name still gives the object its content type."""

    def write_and_rename(path: Path) -> None:
        (temporary := path.with_suffix(".partial")).write_bytes(b"own")
        temporary.rename(path.with_suffix(".csv"))

    path = site.require_cost(NEW_FILE + Counter(Rename=1, commit=2, PUT=1, DELETE=1), write_and_rename)
    assert [key for key in site.service.keys(site.bucket) if path.name in key] == [f"{path.name}.csv"]
    assert site.service.client.head_object(Bucket=site.bucket, Key=f"{path.name}.csv")["ContentType"] == "text/csv"


def test_a_rename_moves_the_version_that_has_replaced_a_new_file(site: Site) -> None:
    """The leader does not ask for an object that was just written, so only the conditions can notice another one."""
    path, client = site.here / uuid4().hex, site.service.client
    kept = {"Metadata": {"team": "a"}, "ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "payroll"}
    path.write_bytes(b"own")
    client.put_object(Bucket=site.bucket, Key=path.name, Body=b"theirs", **kept)
    path.rename(target := path.with_suffix(".csv"))
    found = client.head_object(Bucket=site.bucket, Key=target.name)
    assert {name: found.get(name) for name in kept} == kept
    assert proxy.content(client, site.bucket, target.name) == b"theirs"
    assert path.name not in site.service.keys(site.bucket)


@mounted.needs("tar")
def test_an_unpacked_file_costs_what_a_new_one_does(site: Site) -> None:
    """Its mode and time took another call and two more commits."""

    def unpack(path: Path) -> None:
        packed, entry = io.BytesIO(), tarfile.TarInfo(path.name)
        entry.size, entry.mode, entry.mtime, entry.uid, entry.gid = 1, 0o440, 10**9, os.geteuid(), os.getegid()
        with tarfile.open(fileobj=packed, mode="w") as archive:
            archive.addfile(entry, io.BytesIO(b"x"))
        subprocess.run(["tar", "-xpf", "-", "-C", path.parent], input=packed.getvalue(), check=True)

    path = site.require_cost(NEW_FILE, unpack)
    with site.servers.file_system() as fs:
        status = fs.get_status(f"/b/{path.name}", sync_interval_ms=0)
    assert (status.mode, status.xattr["fuse.mtime"]) == (0o440, b"%d" % 10**18)


def test_a_chmod_in_a_bucket_takes_one_commit(site: Site) -> None:
    """`tar x` sets the mode of each folder. No object changes, so no intent has to be journaled first."""

    def make_and_close(path: Path) -> None:
        path.mkdir(0o755)
        path.chmod(0o700)

    path = site.require_cost(Counter(CreateDirectory=1, SetAttribute=1, commit=2 + 1, PUT=1), make_and_close)
    assert path.stat().st_mode & 0o777 == 0o700


def test_rm_r_costs_for_a_file_what_a_single_deletion_does(site: Site) -> None:
    """Only the folder itself may add to that, so it is compared with one that has a single file."""

    def cost_of_removal(file_count: int) -> Counter[str]:
        (folder := site.here / uuid4().hex).mkdir()
        for number in range(file_count):
            (folder / f"file{number}").write_bytes(b"x")
        return site.cost(f"{folder.name}/file", partial(subprocess.run, ["rm", "-r", folder], check=True))

    expected = DELETION + DELETION + DELETION
    assert any(cost_of_removal(4) - cost_of_removal(1) == expected for _ in range(ROUNDS_MAX))
