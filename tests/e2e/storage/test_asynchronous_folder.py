"""A folder with ASYNC_THROUGH in a bucket that is written through: what waits for the bucket, at each interface."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from botocore.exceptions import ClientError

from pyalluxio import FileSystem
from pyalluxio.errors import Aborted, AlreadyExists
from pyalluxio.fsspec import AlluxioFileSystem
from tests.peer.shells import OfficialShells
from tests.support.e2e import cluster, mounted, proxy
from tests.support.e2e.uploads import upload
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import S3Server

pytestmark = pytest.mark.e2e

WRITE_TYPE = "alluxio.user.file.writetype.default"
OURS, THEIRS = b"ours", b"theirs"
NO_REPLACE = """import ctypes, sys
libc = ctypes.CDLL(None, use_errno=True)
sys.exit(libc.renameat2(-100, sys.argv[1].encode(), -100, sys.argv[2].encode(), 1) and ctypes.get_errno())"""


@dataclass
class Folder:
    """A folder below `runs`. Its name delays uploads by minutes, so the bucket only has what was waited for."""

    service: S3Server
    odd: OddService
    bucket: str
    servers: cluster.Cluster
    fs: FileSystem
    s3: Any
    rivals: set[str] = field(default_factory=set)
    key: str = "runs"

    def path(self, name: str) -> str:
        return f"/{self.bucket}/{self.key}/{name}"

    def named(self, name: str) -> dict[str, str]:
        return {"Bucket": self.bucket, "Key": f"{self.key}/{name}"}

    def stored(self, name: str) -> bytes | None:
        key = f"{self.key}/{name}"
        return proxy.content(self.service.client, self.bucket, key) if key in self.service.keys(self.bucket) else None

    def overtake(self, name: str) -> None:
        """Let another program write a key right before the cluster's next write of it arrives."""
        self.rivals.add(self.path(name))

    def answer(self, request: Request) -> Answer:
        """Store an object as Amazon does; the emulator ignores the condition of a copy."""
        key = request.path.removeprefix(f"/{self.bucket}/")
        if request.path in self.rivals:
            self.rivals.remove(request.path)
            self.service.put(self.bucket, key, THEIRS)
        if "if-none-match" in request.headers and key in self.service.keys(self.bucket):
            return s3_error(412, "PreconditionFailed")
        return self.odd.forwarded(request)

    def set_default(self, name: str, setting: str) -> None:
        self.servers.alluxio("fsadmin", "pathConf", "add", "--property", setting, self.path(name).rstrip("/"))


@pytest.fixture(scope="module")
def top(s3: S3Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Folder]:
    home, bucket = tmp_path_factory.mktemp("asynchronous"), s3.new_bucket()
    defaults = {WRITE_TYPE: "CACHE_THROUGH", "alluxio.user.conf.sync.interval": "0"}
    with (
        odd_service(s3.endpoint) as odd,
        cluster.running(home, master=defaults) as servers,
        servers.file_system() as fs,
        proxy.running(home / "proxy", servers.client) as endpoint,
    ):
        fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=S3Server(odd.endpoint).options)
        folder = Folder(s3, odd, bucket, servers, fs, endpoint.s3())
        odd.serve(lambda request: request.method in ("PUT", "POST"), folder.answer)
        for data in (b"new", b"replaced"):  # the worker tests the service's conditions
            folder.s3.put_object(**folder.named("first"), Body=data)
        folder.set_default("", f"{WRITE_TYPE}=ASYNC_THROUGH")  # while all of them run
        yield folder


@pytest.fixture(scope="module")
def mount(top: Folder, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with mounted.host(tmp_path_factory.mktemp("host"), top.servers.client) as host:
        yield host.mount().here


@pytest.fixture
def folder(top: Folder) -> Folder:
    new = replace(top, key=f"runs/{uuid4().hex}.tmp")
    new.fs.create_directory(new.path(""), recursive=True)
    return new


def create(file: Any) -> None:
    with file:
        file.write(OURS)


def test_ordinary_writes_wait_only_outside_the_folder(folder: Folder, tmp_path: Path) -> None:
    """The type of checkpoints would also be that of tables, or would not reach a running endpoint."""
    fs, s3, spec = folder.fs, folder.s3, AlluxioFileSystem(properties=folder.servers.client)
    (tmp_path / "f").write_bytes(OURS)
    folder.set_default("", "alluxio.underfs.metadata.max.age=1h")  # which must not hide the type above it
    for place, expected in ((folder, None), (replace(folder, key="runs-beside.tmp"), OURS)):
        fs.write_bytes(place.path("bytes"), OURS, recursive=True)
        fs.append(place.path("appended"), OURS)
        fs.put(tmp_path / "f", place.path("put"))
        spec.pipe_file(place.path("fsspec"), OURS)
        folder.servers.alluxio("fs", "copyFromLocal", str(tmp_path / "f"), place.path("command"))
        s3.put_object(**place.named("object"), Body=OURS)
        s3.copy_object(**place.named("copy"), CopySource=place.named("object"))
        s3.complete_multipart_upload(**upload(s3, place.bucket, f"{place.key}/parts", {1: OURS}))
        names = ("bytes", "appended", "put", "fsspec", "command", "object", "copy", "parts")
        assert {name: place.stored(name) for name in names} == dict.fromkeys(names, expected)


def check_creations(
    folder: Folder, ways: dict[str, Callable[[str], object]], lost: tuple[type[Exception], ...]
) -> None:
    """Each way must lose against another program's object, and have stored its own when it wins."""
    for name, write in ways.items():
        folder.overtake(f"{name}-lost")
        with pytest.raises(lost):
            write(f"{name}-lost")
        write(f"{name}-won")
        assert (name, folder.stored(f"{name}-lost"), folder.stored(f"{name}-won")) == (name, THEIRS, OURS)


def test_the_bucket_decides_who_creates_a_key(folder: Folder) -> None:
    """Two commits to one table would both succeed."""
    fs, s3, spec, path = folder.fs, folder.s3, AlluxioFileSystem(properties=folder.servers.client), folder.path
    s3.put_object(**folder.named("source"), Body=OURS)
    of_python: dict[str, Callable[[str], object]] = {
        "bytes": lambda name: fs.write_bytes(path(name), OURS, overwrite=False, write_type="ASYNC_THROUGH"),
        "open": lambda name: create(fs.open(path(name), "xb")),
        "copy": lambda name: fs.copy(path("source"), path(name), overwrite=False),
        "fsspec": lambda name: create(spec.open(path(name), "xb")),
        "pipe": lambda name: spec.pipe_file(path(name), OURS, mode="create"),
    }
    check_creations(folder, of_python, (FileExistsError,))
    of_endpoint: dict[str, Callable[[str], object]] = {
        "put": lambda name: s3.put_object(**folder.named(name), Body=OURS, IfNoneMatch="*"),
        "s3copy": lambda name: s3.copy_object(**folder.named(name), CopySource=folder.named("source"), IfNoneMatch="*"),
        "parts": lambda name: s3.complete_multipart_upload(
            **upload(s3, folder.bucket, f"{folder.key}/{name}", {1: OURS}), IfNoneMatch="*"
        ),
    }
    check_creations(folder, of_endpoint, (ClientError,))


@pytest.mark.parametrize("old_type", ["CACHE_THROUGH", "ASYNC_THROUGH"])
def test_the_bucket_decides_which_version_is_replaced(folder: Folder, old_type: str) -> None:
    """A branch would move twice from one version, also from one that the bucket does not have yet."""
    fs, s3, path = folder.fs, folder.s3, folder.path

    def put(name: str) -> None:
        s3.put_object(**folder.named(name), Body=OURS, IfMatch=s3.head_object(**folder.named(name))["ETag"])

    ways: dict[str, Callable[[str], object]] = {
        "put": put,
        "bytes": lambda name: fs.write_bytes(path(name), OURS, if_file_id=fs.get_status(path(name)).file_id),
        "append": lambda name: fs.append(path(name), OURS[1:], if_file_id=fs.get_status(path(name)).file_id),
    }
    for name in ways:
        for end in ("lost", "won"):
            fs.write_bytes(path(f"{name}-{end}"), OURS[:1], write_type=old_type)
    check_creations(folder, ways, (Aborted, ClientError))
    fs.write_bytes(path("overtaken"), b"old", write_type=old_type)
    file_id = fs.get_status(path("overtaken")).file_id
    folder.service.put(folder.bucket, f"{folder.key}/overtaken", THEIRS)
    with pytest.raises(Aborted):
        fs.write_bytes(path("overtaken"), OURS, if_file_id=file_id)


def test_a_rename_to_the_name_of_a_commit_waits(folder: Folder) -> None:
    """That is how Delta Lake and Iceberg commit through Hadoop, whose other renames must not wait."""
    fs = folder.fs

    def commit(target: str) -> None:
        fs.write_bytes(source := folder.path(f".{uuid4().hex}"), OURS)
        fs.create_directory(folder.path(target).rpartition("/")[0], allow_exists=True)
        fs.rename(source, folder.path(target))

    commit("metadata/part-0")
    assert folder.stored("metadata/part-0") is None
    for pattern in ("_delta_log/{:020}.json", "metadata/v{}.metadata.json"):
        commit(pattern.format(1))
        folder.overtake(pattern.format(2))
        with pytest.raises(AlreadyExists):
            commit(pattern.format(2))
        assert [folder.stored(pattern.format(number)) for number in (1, 2)] == [OURS, THEIRS]


@pytest.mark.java
def test_official_clients(folder: Folder, shells: OfficialShells, tmp_path: Path) -> None:
    """They get the folder's type with the cluster's defaults, and send no flag with a commit."""
    root, commit = f"alluxio://{folder.servers.address}", "_delta_log/00000000000000000001.json"
    (tmp_path / "f").write_bytes(OURS)
    folder.fs.create_directory(folder.path("_delta_log"))
    assert not shells.fs(folder.servers.client, "copyFromLocal", str(tmp_path / "f"), folder.path("new")).code
    assert folder.stored("new") is None
    folder.overtake(commit)
    assert shells.hadoop({}, "-mv", root + folder.path("new"), root + folder.path(commit)).code
    assert folder.stored(commit) == THEIRS


@mounted.needs_fuse
def test_conditions_on_a_mount(folder: Folder, mount: Path) -> None:
    """These are the ways in which programs commit on a local disk."""
    here = mount / folder.path("")[1:]

    def staged(publish: Callable[[Path, Path], object], name: str) -> None:
        (source := here / f"{name}.staged").write_bytes(OURS)
        publish(source, here / name)

    def out_of_order(name: str) -> None:
        with (here / name).open("xb", buffering=0) as file:
            file.write(bytes(6 << 20))  # its upload has begun, and has to begin again
            file.truncate(0)
            os.pwrite(file.fileno(), OURS, 0)

    def run(*command: str) -> Callable[[Path, Path], object]:
        def publish(source: Path, target: Path) -> None:
            subprocess.run([*command, source, target], check=False, timeout=60)
            if source.exists():  # `mv -n` has no exit code for that
                raise FileExistsError(target)

        return publish

    ways: dict[str, Callable[[str], object]] = {
        "open": lambda name: create((here / name).open("xb")),
        "again": out_of_order,
        "link": partial(staged, os.link),
        "rename": partial(staged, run(sys.executable, "-c", NO_REPLACE)),
        "mv": partial(staged, run("mv", "-n")),
    }
    check_creations(folder, ways, (FileExistsError,))


@mounted.needs_fuse
def test_ordinary_writes_on_a_mount_do_not_wait(folder: Folder, mount: Path, tmp_path: Path) -> None:
    """Most of them have the flags of a commit. A checkpoint would be uploaded, and then copied by its rename."""
    here = mount / folder.path("")[1:]
    (tmp_path / "unpacked").write_bytes(OURS)
    script = f"tar -C {tmp_path} -c unpacked | tar -x; cp unpacked copied; echo > a; mv a moved; echo >> moved"
    subprocess.run(["sh", "-ec", script], cwd=here, check=True, timeout=60)
    descriptor, temporary = tempfile.mkstemp(dir=here)
    os.close(descriptor)
    Path(temporary).rename(here / "saved")
    with (here / "copied").open("r+b") as file:
        file.write(b"y")
    assert sorted(each.name for each in here.iterdir()) == ["copied", "moved", "saved", "unpacked"]
    assert not [key for key in folder.service.keys(folder.bucket) if key.startswith(folder.key)]
