"""A mount on the objects that a worker owns, which other programs have put into the bucket."""

from __future__ import annotations

import contextlib
import fcntl
import os
import random
import signal
import subprocess
import uuid
from collections.abc import Iterator
from io import FileIO
from pathlib import Path
from typing import NamedTuple

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.client.hits import Hit
from pyalluxio.errors import NotFound
from pyalluxio.wire.blocks.read_frames import DATA_BYTES_MAX
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted
from tests.support.e2e.worker_processes import calls, metric
from tests.support.storage.generated_bucket import Folder, GeneratedBucket, generated_bucket
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, mounted.needs_fuse, pytest.mark.usefixtures("patient")]

SETS = {
    "tar": Folder("tar", 60, 100),
    "writer": Folder("writer", 60, 100),
    "folders": Folder("folders", 60, 100, per_directory=1),
    "loaded-folders": Folder("loaded-folders", 60, 100, per_directory=1),
}
PROBED = Folder("probed", 40, 100)
# It does not come with its open.
LONG = random.Random(0).randbytes(DATA_BYTES_MAX + 17)


class Site(NamedTuple):
    cluster: clusters.Cluster
    fs: FileSystem
    mount: mounted.Mounted
    s3: S3Server
    bucket: str
    generated: GeneratedBucket

    def put(self, path: str, data: bytes) -> Path:
        """Upload an object, wait until it is read, and return its place on the mount."""

        def is_read() -> bool:
            with contextlib.suppress(NotFound):
                return self.fs.read_bytes(path) == data
            return False

        self.s3.put(self.bucket, path.removeprefix("/data/"), data)
        wait_until(is_read, 60, path)
        return self.mount.here / path[1:]

    def owned_id(self, path: str) -> int:
        found = self.fs._run(self.fs._core.routes.stat(path))
        return found.status.file_id if isinstance(found, Hit) and found.is_owned else 0


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, s3: S3Server) -> Iterator[Site]:
    folder, bucket = tmp_path_factory.mktemp("objects"), s3.new_bucket()
    with (
        generated_bucket([*SETS.values(), Folder("first", 1, 100), PROBED], bytes_per_s=10**9) as generated,
        clusters.running(folder) as cluster,
        cluster.file_system() as fs,
        mounted.host(folder / "host", cluster.client) as host,
    ):
        fs.mount("/data", f"s3://{bucket}/", properties=s3.options | {"alluxio.underfs.metadata.max.age": "1s"})
        unhedged = {"alluxio.underfs.object.store.hedging.enabled": "false"}
        fs.mount("/sets", generated.address, properties=generated.options | unhedged)
        fs.read_bytes("/sets/first/d000/f000000")  # it is fetched twice, since these ETags are not MD5s
        yield Site(cluster, fs, host.mount("direct_io,alluxio.user.hostname=other"), s3, bucket, generated)


@pytest.fixture
def top() -> str:
    return f"/data/{uuid.uuid4().hex[:8]}"


@pytest.mark.parametrize("kind", SETS)
def test_a_first_epoch_stays_at_the_worker(site: Site, kind: str) -> None:
    """Each file, or each folder, would cost the leader a call and an inode. Only the first few may."""
    here, master = site.mount.here / "sets", site.cluster.master
    names = random.Random(1).sample(list(SETS[kind].names()), SETS[kind].count)
    if kind == "writer":
        site.fs.write_bytes("/sets/writer/d000/output", b"", write_type="MUST_CACHE", recursive=True)
        (here / "writer/d000/output").rename(here / "writer/d000/renamed")
    if kind == "loaded-folders":
        site.fs.list_status(f"/sets/{kind}")
    calls_before, inodes_before = calls(master), metric(master, "Master_TotalPaths")
    site.generated.counts(restart=True)
    if kind == "tar":
        subprocess.run(["tar", "c", "-C", here, kind], capture_output=True, check=True, timeout=120)
    else:
        assert all(len((here / name).read_bytes()) == 100 and os.access(here / name, os.R_OK) for name in names)
    counted = calls(master) - calls_before
    assert counted["GetStatus"] + counted["CheckAccess"] < 30, counted
    assert metric(master, "Master_TotalPaths") - inodes_before < 20
    assert site.generated.counts().sent_bytes == 100 * len(names)
    for folder in {(here / name).parent for name in names[-5:]}:  # a `stat` gets more than a lookup on the way
        shown, status = folder.stat(), site.fs.get_status(f"/sets/{folder.relative_to(here)}")
        assert (shown.st_ino, shown.st_mtime_ns) == (status.stable_id + 1, status.last_modification_time_ms * 10**6)


def test_a_stat_of_a_missing_name_relies_on_the_listing(site):
    """After many opens, a lookup guesses that one follows. Only a real one may cost a request for a missing name."""
    here = site.mount.here / "sets"
    assert all(len((here / name).read_bytes()) == 100 for name in PROBED.names())
    site.generated.counts(restart=True)
    assert not any((here / f"probed/d000/missing{number}").exists() for number in range(40))
    counts = site.generated.counts()
    assert counts.missed_reads + counts.missed_heads <= 16


@pytest.mark.parametrize("renamed", ["d/f", "d"])
def test_an_equal_object_at_a_former_name_is_another_file(site: Site, top: str, renamed: str) -> None:
    """`mv` and `cp` would refuse with "are the same file", and `tar` would store a link."""
    number = site.put(f"{top}/d/f", b"equal").stat().st_ino
    assert site.owned_id(f"{top}/d/f")
    site.fs.rename(f"{top}/{renamed}", f"{top}/moved")
    moved = f"{top}/d/f".replace(f"{top}/{renamed}", f"{top}/moved")
    site.put(f"{top}/d/f", b"equal")
    with site.fs.open_file(f"{top}/d/f") as again:
        assert not site.fs.get_status(moved).extends(again.status)
    assert (site.mount.here / moved[1:]).stat().st_ino == number
    assert (site.mount.here / top[1:] / "d/f").read_bytes() == b"equal"
    wait_until(lambda: (site.mount.here / top[1:] / "d/f").stat().st_ino != number, 30, "another number")
    site.put(f"{top}/d/next", b"next")
    assert site.owned_id(f"{top}/d/next")


def test_open_objects_outlive_their_names_and_the_process_of_the_mount(site: Site, top: str) -> None:
    """A program that has mapped one would die of SIGBUS when another client replaces it."""
    fs, paths = site.fs, [f"{top}/{name}" for name in ("renamed", "replaced", "deleted", "folder/deleted")]
    with contextlib.ExitStack() as stack:
        places = [site.put(path, LONG) for path in paths]
        assert all(map(site.owned_id, paths))
        fs.get_status(f"{top}/folder")
        inode_count = metric(site.cluster.master, "Master_TotalPaths")
        files = [stack.enter_context(FileIO(place)) for place in places]
        wait_until(lambda: metric(site.cluster.master, "Master_TotalPaths") >= inode_count + 4, 60, "their inodes")
        fs.rename(paths[0], f"{top}/elsewhere")
        fs.write_bytes(paths[1], b"new", overwrite=True, write_type="CACHE_THROUGH")
        fs.delete(paths[2])
        fs.delete(f"{top}/folder", recursive=True)
        files.append(stack.enter_context(FileIO(site.put(f"{top}/unchanged", LONG))))
        assert site.mount.process.signal(signal.SIGKILL) and site.mount.process.wait(30)
        assert [file.read() == LONG for file in files] == [True] * len(files)


@pytest.mark.parametrize("has_new_id", [False, True])
def test_an_object_can_be_changed_beside_its_reader(site: Site, top: str, has_new_id: bool) -> None:
    """The leader has never heard of the id with which it was opened, and may give it another."""
    names = ("patch", "append", "lock", "chmod", "link", "unlink")
    here = {name: site.put(f"{top}/{name}", b"stored") for name in names}
    numbers = {name: here[name].stat().st_ino for name in names}
    old_ids = {site.owned_id(f"{top}/{name}") for name in names}
    assert 0 not in old_ids
    with contextlib.ExitStack() as stack:
        files = {name: stack.enter_context(FileIO(here[name])) for name in names}
        for data in (b"other", b"stored") if has_new_id else ():
            for name in names:
                site.put(f"{top}/{name}", data)
        for name, mode in (("patch", "r+"), ("append", "a")):
            with FileIO(here[name], mode) as file:
                file.write(b"!")
        fcntl.flock(files["lock"], fcntl.LOCK_EX)
        os.fchmod(files["chmod"].fileno(), 0o640)
        os.link(here["link"], copy := here["link"].with_name("copy"))
        here["unlink"].unlink()
        assert [file.read() for file in files.values()] == [b"!tored", b"stored!", *[b"stored"] * 4]
        assert {name: os.fstat(file.fileno()).st_ino for name, file in files.items()} == numbers
    changed = site.fs.get_status(f"{top}/chmod")
    assert (changed.mode, changed.file_id not in old_ids) == (0o640, has_new_id)
    stored = [site.fs.read_bytes(f"{top}/{name}") for name in ("patch", "append", copy.name)]
    assert stored == [b"!tored", b"stored!", b"stored"]
