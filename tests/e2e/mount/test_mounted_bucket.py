"""A mount in front of a bucket: what programs notice of the changes of others, and what their own changes cost."""

from __future__ import annotations

import errno
import mmap
import os
import random
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from uuid import uuid4

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.errors import OtherVersionKept
from pyalluxio.fuse.inodes.tree import EXPECTED_READS
from pyalluxio.wire.blocks.read_frames import DATA_BYTES_MAX
from tests.support.e2e import cluster, mounted, proxy
from tests.support.scale import IS_FULL
from tests.support.storage.odd_service import OddService, odd_service
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, mounted.needs_fuse, pytest.mark.usefixtures("patient")]

LARGE = 3 << 20


@dataclass
class Folder:
    """A folder at the top of the bucket, and `here` on the mount."""

    service: S3Server
    recorder: OddService
    bucket: str
    host: mounted.Host
    here: Path
    client: dict[str, str]

    def put(self, name: str, data: bytes) -> None:
        self.service.put(self.bucket, f"{self.here.name}/{name}", data)

    def delete(self, name: str) -> None:
        self.service.client.delete_object(Bucket=self.bucket, Key=f"{self.here.name}/{name}")

    def stored(self, name: str) -> bytes:
        return proxy.content(self.service.client, self.bucket, f"{self.here.name}/{name}")

    def listed(self, data: bytes) -> Path:
        """Return a file that the mount has listed, and not read."""
        self.put("f", data)
        assert self.here / "f" in self.here.iterdir()
        return self.here / "f"

    def requests(self) -> list[str]:
        """Return the methods of the requests for this folder since the last call."""
        seen, self.recorder.requests = self.recorder.requests, []
        own = [each for each in seen if ".alluxio_" not in each.target]
        own = [each for each in own if self.here.name in each.target or "delete" in each.query]
        return ["LIST" if "list-type" in each.query else each.method for each in own]


@pytest.fixture(scope="module")
def top(s3: S3Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Folder]:
    home, bucket = tmp_path_factory.mktemp("mounted-bucket"), s3.new_bucket()
    with odd_service(s3.endpoint) as recorder, cluster.spread(home) as servers:
        with servers.file_system() as fs:
            options = s3.options | {
                "alluxio.underfs.s3.endpoint": recorder.endpoint,
                "alluxio.underfs.object.store.hedging.enabled": "false",  # a busy machine would cause further requests
            }
            fs.mount("/b", f"s3://{bucket}/", properties=options)
        servers.client["alluxio.user.hedging.enabled"] = "false"
        client = {**servers.client, "alluxio.user.file.writetype.default": "CACHE_THROUGH"}
        with mounted.host(tmp_path_factory.mktemp("host"), client) as host:
            yield Folder(s3, recorder, bucket, host, host.mount().here / "b", client)


@pytest.fixture
def folder(top: Folder) -> Folder:
    return replace(top, here=top.here / uuid4().hex)


def content(length: int, seed: int) -> bytes:
    return random.Random(seed).randbytes(length)


@pytest.mark.parametrize(("old", "new"), [(3, 3), (3, LARGE), (300_000, 5), (3, 0), (LARGE, LARGE), (LARGE, LARGE + 1)])
def test_a_listed_file_is_opened_in_its_new_version(folder: Folder, old: int, new: int) -> None:
    """Its first read failed with ESTALE. With the old length, a program would take a prefix for the whole file."""
    path, data = folder.listed(content(old, 1)), content(new, 2)
    folder.put("f", data)
    with path.open("rb") as file:
        assert os.fstat(file.fileno()).st_size == new
        assert os.pread(file.fileno(), 100, max(0, new - 8)) == data[-8:]
        assert file.read() == data


def test_a_replaced_file_can_be_mapped_and_linked(folder: Folder) -> None:
    """A failed read of a map kills its program with SIGBUS."""
    folder.put("linked", b"old")
    path = folder.listed(b"old")
    for name in ("f", "linked"):
        folder.put(name, b"newer")
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
        assert len(mapped) == len(b"newer")
        assert mapped[:] == b"newer"
    os.link(folder.here / "linked", folder.here / "link")
    assert folder.stored("link") == b"newer"


@pytest.mark.parametrize("mode", ["rb", "r+b"])
@pytest.mark.parametrize(("other", "error"), [("g", FileNotFoundError), ("f/below", IsADirectoryError)])
def test_the_open_reports_what_has_become_of_a_file(
    folder: Folder, mode: str, other: str, error: type[OSError]
) -> None:
    """Programs handle these errors of an open, and not ESTALE of a read."""
    path = folder.listed(b"old")
    folder.delete("f")
    folder.put(other, b"other")
    with pytest.raises(error):
        path.open(mode).close()
    assert (folder.here / other).read_bytes() == b"other"


def test_a_file_is_missing_once_its_folder_has_become_a_file(folder: Folder) -> None:
    folder.put("d/f", b"old")
    assert [each.name for each in (folder.here / "d").iterdir()] == ["f"]
    folder.delete("d/f")
    folder.put("d", b"file")
    with pytest.raises((FileNotFoundError, NotADirectoryError)):
        (folder.here / "d/f").open("rb").close()


@pytest.mark.parametrize("is_cached", [False, True])
@pytest.mark.parametrize(
    ("mode", "new", "result"), [("ab", b"new", b"new+"), ("r+b", b"new", b"+ew"), ("ab", None, b"+")]
)
def test_a_change_begins_with_the_stored_version(
    folder: Folder, is_cached: bool, mode: str, new: bytes | None, result: bytes
) -> None:
    """It failed at `close`, which a shell ignores: the line of `echo >> log` was lost."""
    folder.put("other", b"")  # or the folder would end with its only file
    path = folder.listed(b"an old version")
    if is_cached:
        path.read_bytes()
    folder.delete("f") if new is None else folder.put("f", new)
    with path.open(mode) as file:
        file.write(b"+")
    assert folder.stored("f") == path.read_bytes() == result


def test_the_start_of_an_open_file_is_never_joined_with_another_version(folder: Folder) -> None:
    """The open has fetched the first bytes before the file is replaced."""
    old, data = content(LARGE, 1), b""
    with folder.listed(old).open("rb", buffering=0) as file:
        folder.put("f", content(LARGE, 2))
        with pytest.raises(OSError, match=os.strerror(errno.ESTALE)):
            while piece := file.read(1 << 20):
                data += piece
    assert old.startswith(data)


def test_an_open_file_shows_a_write_through_the_same_mount(folder: Folder) -> None:
    """The bytes that its open has fetched are outdated then."""
    path = folder.listed(b"old")
    with path.open("rb") as file:
        path.write_bytes(b"newer")
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert file.read() == b"newer"


@pytest.mark.parametrize("length", [100, 900_000])
def test_a_small_file_is_confirmed_by_the_request_that_reads_it(folder: Folder, length: int) -> None:
    """A HEAD for each open would double the requests and the time of a first epoch."""
    path = folder.listed(content(length, 1))
    folder.requests()
    with path.open("rb", buffering=0) as file:
        assert b"".join(iter(lambda: file.read(5000), b"")) == content(length, 1)
    assert folder.requests() == ["GET"]


@pytest.mark.parametrize("kind", ["missing", "folder", "small", "large"])
def test_lookups_without_opens_soon_stop_to_fetch(folder: Folder, kind: str) -> None:
    """After a single first read, each missing name would cost a GET for as long as the folder is mounted."""
    names = [f"{number}/name" for number in range(2 * EXPECTED_READS)]
    for name in names:
        key = {"missing": f"{name}-other", "folder": f"{name}/below"}.get(kind, name)
        folder.put(key, bytes(DATA_BYTES_MAX + 1 if kind == "large" else 1))
    folder.put("f", b"first")
    assert (folder.here / "f").read_bytes() == b"first"
    folder.requests()
    for name in names:
        assert (folder.here / name).exists() == (kind != "missing")
    assert folder.requests().count("GET") <= EXPECTED_READS


@pytest.mark.parametrize("length", [4, LARGE * 2])
@pytest.mark.parametrize("use", ["prefetch", "prefetch and read", "read on the mount", "copy"])
def test_only_a_program_reads_a_file_that_a_listing_has_missed(folder: Folder, use: str, length: int) -> None:
    """A prefetch counted as a read. So a move destroyed the file, although its copy lacked it."""
    top = f"/b/{folder.here.name}"
    with FileSystem(properties=folder.client) as fs:

        def is_missed(name: str) -> bool:
            fs.list_status(top)
            folder.put(name, bytes(length))
            return name not in {each.name for each in fs.list_status(top)}

        folder.put("first", b"data")
        fs.get_status(top, sync_interval_ms=0)  # a young listing of the bucket lacks the folder
        name = next(filter(is_missed, map(str, range(20))))  # the listing may expire just then
        path = f"{top}/{name}"
        wait_until(lambda: name in {each.name for each in fs.list_status(top)})
        if use.startswith("prefetch"):
            folder.requests()
            with fs.prefetch([path]):
                wait_until(lambda: "GET" in folder.requests())
        if use == "prefetch":
            with pytest.raises(OtherVersionKept):
                fs.delete(path)
            assert len(folder.stored(name)) == length
        elif use == "prefetch and read":
            assert len(fs.read_bytes(path)) == length
        elif use == "copy":
            fs.copy(path, f"{path}.copy")
        else:
            assert [len((folder.here / each).read_bytes()) for each in ("first", name)] == [4, length]
            (folder.here / name).unlink()
            return
        fs.delete(path)


@pytest.mark.parametrize("is_learned", [False, True])
def test_a_move_out_of_the_mount_keeps_a_newer_version(folder: Folder, is_learned: bool) -> None:
    """`mv` copied the cached version, and deleted the newer one. That may become known during a long copy."""
    path = folder.listed(b"old")
    assert path.read_bytes() == b"old"
    folder.put("f", b"newer")
    assert path.read_bytes() == b"old"
    if is_learned:
        with FileSystem(properties=folder.client) as fs:
            fs.get_status(f"/b/{folder.here.name}/f", sync_interval_ms=0)
        wait_until(lambda: path.stat().st_size == len(b"newer"))
    with pytest.raises(OSError, match="busy"):
        path.unlink()
    assert folder.stored("f") == b"newer"
    path.unlink()
    assert f"{folder.here.name}/f" not in folder.service.keys(folder.bucket)


def test_a_version_that_a_worker_has_written_is_not_another_programs(folder: Folder) -> None:
    """`rm` failed with EBUSY if the mount had just read the version before."""
    with FileSystem(properties=folder.client) as fs:
        fs.create_directory(top := f"/b/{folder.here.name}")
        for number in range(4):
            fs.write_bytes(f"{top}/{number}", b"first")
            assert (folder.here / str(number)).read_bytes() == b"first"
            fs.write_bytes(f"{top}/{number}", b"second", overwrite=True)
            (folder.here / str(number)).unlink()
        assert fs.list_status(top) == []


def test_a_rename_takes_three_requests_and_a_deletion_one(folder: Folder) -> None:
    with FileSystem(properties=folder.client) as fs:
        for number in range(60):  # after some deletions, each server knows that the service decides their condition
            path = f"/b/{folder.here.name}/{number}"
            fs.write_bytes(path, b"x", recursive=True, mode=0o600 if number < 10 else None)  # those are the leader's
            fs.delete(path)
    folder = replace(folder, here=folder.here.with_name(uuid4().hex))
    # A new mount: one that has just read uncached files takes the next few lookups for reads, too.
    folder = replace(folder, here=folder.host.mount().here / "b" / folder.here.name)
    for number in range(60):
        folder.put(str(number), b"x")
    path = folder.listed(b"new")
    folder.requests()
    path.rename(folder.here / "0")
    assert folder.requests() == ["HEAD", "PUT", "DELETE"]
    subprocess.run(["rm", "-r", folder.here], check=True)
    assert len(requests := folder.requests()) <= 60 * 1.2, " ".join(requests)
    assert not [key for key in folder.service.keys(folder.bucket) if folder.here.name in key]


def test_a_name_that_another_program_has_just_taken_is_refused_at_the_open(folder: Folder) -> None:
    """A shell ignores the error of `close`, so two jobs both believed that they held the lock."""
    folder.listed(b"data")
    assert not (folder.here / "lock").exists()
    folder.put("lock", b"other")
    assert subprocess.run(["bash", "-c", "set -C; echo mine > lock"], cwd=folder.here, check=False).returncode
    assert folder.stored("lock") == b"other"


def test_a_first_look_into_a_large_folder_lists_one_page(folder: Folder) -> None:
    """A program that only looks whether a folder is empty must not pay for more."""
    keys = [f"{name}/{number:04}.csv" for name in ("probed", "large") for number in range(1005)]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda key: folder.put(key, b"x"), keys))
    # The first long listing of a service also tests its order of keys.
    assert len(list((folder.here / "probed").iterdir())) == 1005
    assert (folder.here / "large").is_dir()
    folder.requests()
    with os.scandir(folder.here / "large") as entries:
        assert next(entries).name == "0000.csv"
    assert folder.requests().count("LIST") == 1
    assert len(list((folder.here / "large").iterdir())) == 1005


@pytest.mark.full
@mounted.needs("git")
def test_git_clone_asks_for_little_more_than_it_stores(folder: Folder, tmp_path: Path) -> None:
    """Git renames a lock file for each setting, and looks for many files that do not exist."""
    for number in range(43):
        (tmp_path / f"f{number}").write_text(f"file {number}")
    folder.host.run(f"cd {tmp_path}; git init; git add .; git -c user.name=a -c user.email=a@example.com commit -m all")
    folder.host.run(f"git clone file://{tmp_path} {folder.host.folders()[0]}/b/{folder.here.name}")
    assert folder.stored("f42") == b"file 42"
    requests = folder.requests()
    # Listings depend on the time that it takes, and on whether /proc shows which lookups are those of opens.
    assert requests.count("HEAD") <= 60
    assert len(requests) - requests.count("LIST") <= 220


def test_a_log_that_is_closed_after_each_record_is_uploaded_seldom(folder: Folder) -> None:
    """TensorBoard's SummaryWriter does that. Each record cost a HEAD, and every fifth one a PUT of the whole file."""
    folder.here.mkdir()
    events = folder.host.mount("write_type=ASYNC_THROUGH", f"/b/{folder.here.name}").here / "events"
    records = [
        content(LARGE, 0),
        *(content(42, number) for number in range(500 if IS_FULL else 120)),
    ]  # images, then scalars
    events.write_bytes(b"")
    folder.requests()
    for record in records:
        with events.open("ab") as file:
            file.write(record)
    os.getxattr(events, "system.alluxio.persisted")
    requests = folder.requests()
    assert folder.stored("events") == b"".join(records)
    assert requests.count("PUT") <= 10 and len(requests) <= 40, requests
