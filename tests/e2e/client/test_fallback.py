"""Readers that use the under storage directly while the masters or the workers are away."""

from __future__ import annotations

import os
import random
import signal
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from typing import NamedTuple

import fsspec
import pytest

from pyalluxio.client import FileSystem
from pyalluxio.client.file_info import MountPoint
from pyalluxio.client.read.direct_storage import Mount
from pyalluxio.client.read.fallback import Fallback
from pyalluxio.errors import Busy, NotFound, OutOfRange, ResourceExhausted, Unavailable, from_status
from pyalluxio.fsspec.s3_paths import Cache, CachedS3FileSystem
from pyalluxio.fuse.inodes import links
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted
from tests.support.e2e.cluster import Cluster
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

SEED = int(os.environ.get("SEED", random.randrange(1 << 32)))
BLOCK = 1 << 20
DATA = random.Random(SEED).randbytes(3 * BLOCK + 5)
ENABLED = {
    "alluxio.user.ufs.fallback.enabled": "true",
    "alluxio.user.ufs.fallback.timeout": "1sec",
    "alluxio.user.short.circuit.enabled": "false",
    "s3a.accessKeyId": KEY_ID,
    "s3a.secretKey": SECRET,
}
ENDLESS_WALKS = """
import asyncio
from pyalluxio.master.rpc.files.fallback_terms import Mirrors
Mirrors._is_all_stored = lambda self, path: asyncio.Event().wait()
"""


class Place(NamedTuple):
    """A bucket that is mounted at `path`; `properties` are those of a reader."""

    cluster: Cluster
    bucket: str
    path: str
    properties: dict[str, str]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    own = {"alluxio.user.block.size.bytes.default": str(BLOCK), "alluxio.master.worker.connect.wait.time": "1s"}
    with clusters.running(tmp_path_factory.mktemp("cluster"), master=own) as running:
        yield running


@pytest.fixture
def place(cluster: Cluster, s3: S3Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Place]:
    print(f"SEED={SEED}")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    bucket = s3.new_bucket()
    for key in ("large", "replaced"):
        s3.put(bucket, key, DATA)
    s3.put(bucket, "folder/small", b"small")
    s3.put(bucket, "link", links.content_of(b"folder/small"))
    with cluster.file_system() as fs:
        fs.create_directory("/mnt", allow_exists=True)
        fs.mount(f"/mnt/{bucket}", f"s3://{bucket}", properties=s3.options)
    yield Place(cluster, bucket, f"/mnt/{bucket}", cluster.client | ENABLED)
    for process in reversed(cluster.processes):
        if process.is_running:
            os.kill(process.pid, signal.SIGCONT)
        else:
            process.start()


@pytest.mark.parametrize("storage", ["bucket", "folder"])
def test_etags_change_with_the_content_and_only_then(place: Place, s3: S3Server, tmp_path: Path, storage: str) -> None:
    """`datasets` kept the old rows of a replaced file. A needless change would make it prepare everything again."""
    spec = fsspec.filesystem("alluxio", properties=place.properties, skip_instance_cache=True)
    top, folder = place.path, tmp_path / "stored"
    late = {"write_type": "ASYNC_THROUGH", "persistence_wait_ms": 3_600_000}

    def replace_from_outside(content: bytes) -> None:
        if storage == "bucket":
            s3.put(place.bucket, "set/theirs", content)
        else:
            (folder / "set/theirs").write_bytes(content)
            os.utime(folder / "set/theirs", (1e9, 1e9))
        fs.needs_sync(top)

    def etags() -> dict[str, str]:
        found = {each["name"]: each["ETag"] for each in spec.ls(f"{top}/set")}
        for path, etag in found.items():
            with spec.open(path) as file:
                assert file.read() and file.details["ETag"] == spec.info(path)["ETag"] == etag
        return {Path(path).name: etag for path, etag in found.items()}

    with place.cluster.file_system() as fs:
        if storage == "folder":
            (folder / "set").mkdir(parents=True)
            fs.mount(top := f"{top}-folder", str(folder))
        copies = fsspec.filesystem("filecache", fs=spec, cache_storage=str(tmp_path / "copies"), check_files=True)
        seen = []
        for content in (b"1", b"2"):
            replace_from_outside(content)
            spec.pipe(f"{top}/set/through", content, write_type="CACHE_THROUGH")
            spec.pipe(f"{top}/set/late", content, **late)
            seen.append(etags())
            assert [copies.cat(f"{top}/set/{name}") for name in seen[-1]] == [content] * 3
        assert all(seen[0][name] != etag for name, etag in seen[1].items())
        fs.persist(f"{top}/set/late", wait_s=60)
        fs.set_attribute(f"{top}/set", pinned=True, recursive=True)
        fs.needs_sync(top)
        assert etags() == seen[1]
    spec = fsspec.filesystem("alluxio", properties=place.properties, skip_instance_cache=True)
    assert spec.exists(top)  # and so knows all storages
    for process in place.cluster.processes:
        process.stop()
    by_id = dict.fromkeys(["late"] if storage == "bucket" else ["late", "through"])  # which the storage does not know
    assert etags() | by_id == seen[1] | by_id
    for process in reversed(place.cluster.processes):
        process.start()
    spec = fsspec.filesystem("alluxio", properties=place.cluster.client, skip_instance_cache=True)
    assert etags() == seen[1]


def test_changes_wait_for_a_master_with_all_their_lookups(place: Place, tmp_path: Path) -> None:
    """They acted on the bucket's word once the master was back: `touch` emptied a file, and `rm` deleted another."""
    top, bucket, properties = place.path, place.bucket, place.properties
    spec = fsspec.filesystem("alluxio", properties=properties, skip_instance_cache=True)
    keys = CachedS3FileSystem(alluxio=Cache(properties=properties), skip_instance_cache=True)
    (local := tmp_path / "local").write_bytes(b"local")

    def append_by_key() -> None:
        with keys.open(f"{bucket}/log", "ab") as file:
            file.write(b"+")

    with FileSystem(properties=properties) as fs, ThreadPoolExecutor(16) as pool:
        for name in ("a1", "source", "log", "tree/old"):
            fs.write_bytes(f"{top}/{name}", b"stored", write_type="CACHE_THROUGH", recursive=True)
        late = {"write_type": "ASYNC_THROUGH", "persistence_wait_ms": 3_600_000, "overwrite": True, "recursive": True}
        for name in ("kept", "a[1]", "source", "log", "tree/new", "x.tmp", "key", "renamed", "moved", "into/f"):
            fs.write_bytes(f"{top}/{name}", b"newest", **late)
        assert spec.exists(f"{top}/kept") and keys.exists(f"{bucket}/kept")
        os.kill(place.cluster.master.pid, signal.SIGSTOP)
        try:
            reads = [pool.submit(fs.list_status, top), pool.submit(spec.ls, top), pool.submit(keys.ls, bucket)]
            assert all(read.result(60) for read in reads)
            # A worker answers rightly for as long as its lease lasts. The danger begins when the bucket answers.
            wait_until(lambda: not (spec.exists(f"{top}/kept") or keys.exists(f"{bucket}/kept")), what="the bucket")
            touches = [
                pool.submit(one.touch, f"{at}/kept", truncate=False) for one, at in ((spec, top), (keys, bucket))
            ]
            changes = [
                pool.submit(spec.rm, f"{top}/a[1]"),
                pool.submit(spec.delete, f"{top}/*.tmp"),
                pool.submit(spec.cp_file, f"{top}/source", f"{top}/copy"),
                pool.submit(spec.mv, f"{top}/moved", f"{top}/into"),
                pool.submit(spec.put, str(local), f"{top}/into"),
                pool.submit(keys.rm, f"{bucket}/key"),
                pool.submit(append_by_key),
                pool.submit(spec.get_mapper(top).setdefault, "kept", b""),
                pool.submit(fs.copy, f"{top}/tree", f"{top}/second", recursive=True),
                pool.submit(fs.replace, f"{top}/renamed", f"{top}/replaced"),
            ]
            assert not wait(touches + changes, timeout=1.5).done
            for one, at in ((fs, top), (spec, top), (keys, bucket)):  # beside the waiting changes
                with pool.submit(one.open, f"{at}/folder/small").result(60) as file:
                    assert file.read() == b"small"
        finally:
            os.kill(place.cluster.master.pid, signal.SIGCONT)
        for change in changes:
            change.result(60)
        assert all(isinstance(touch.exception(60), NotImplementedError) for touch in touches)
        expected = dict.fromkeys(("kept", "copy", "into/moved", "second/new", "replaced"), b"newest")
        expected |= {"a1": b"stored", "log": b"newest+", "into/local": b"local"}
        assert {name: fs.read_bytes(f"{top}/{name}") for name in expected} == expected
        assert not [name for name in ("a[1]", "x.tmp", "key") if fs.exists(f"{top}/{name}")]


def test_readers_continue_without_a_cluster_and_return_to_it(place: Place, s3: S3Server, tmp_path: Path) -> None:
    """A training job would stop for as long as the cluster is down, although all its data is in the bucket."""
    cluster, path = place.cluster, place.path
    patient = place.properties | {"alluxio.user.rpc.retry.max.duration": "1h"}
    with FileSystem(properties=patient) as fs, fs.open_file(f"{path}/large") as large:
        replaced = fs.open_file(f"{path}/replaced")
        assert large.read(BLOCK) == replaced.read(BLOCK) == DATA[:BLOCK]
        for process in cluster.processes:
            process.kill()
        s3.put(place.bucket, "replaced", DATA[::-1])
        assert large.read() == DATA[BLOCK:]
        with pytest.raises(OutOfRange, match="replaced"):
            replaced.read()
        replaced.close()

        assert fs.read_bytes(f"{path}/replaced") == DATA[::-1]
        listed = [found.path.removeprefix(path) for found in fs.list_status(path, recursive=True)]
        assert listed == ["/folder", "/folder/small", "/large", "/link", "/replaced"]
        page, has_more, _ = fs.list_status_partial(path, batch_size=2, start_after="folder")
        assert ([found.name for found in page], has_more) == (["large", "link"], True)
        assert fs.get_status("/mnt").is_directory and not fs.exists(f"{path}/missing")
        with pytest.raises(NotFound):
            fs.get_status(f"{path}/missing")

        # Programs that start now: one has the saved mount table, and one gets it by a property.
        impatient = place.properties | {"alluxio.user.rpc.retry.max.duration": "200ms"}
        started = fsspec.filesystem("alluxio", properties=impatient, skip_instance_cache=True)
        assert started.cat(f"{path}/folder/*") == {f"{path}/folder/small": b"small"}
        with pytest.raises(Unavailable):
            started.pipe(f"{path}/new", b"x")
        with FileSystem(properties=impatient) as writer, pytest.raises(Unavailable):
            writer.persist(f"{path}/folder", wait_s=60)  # the bucket cannot tell which files it lacks
        (saved,) = (tmp_path / "cache/pyalluxio").iterdir()
        assert SECRET not in saved.read_text()
        saved.unlink()
        with pytest.raises(Unavailable):
            FileSystem(properties=impatient)
        named = {"alluxio.user.ufs.fallback.mounts": f"{path}=s3://{place.bucket}", **s3.options}
        with FileSystem(properties=impatient | named) as fresh:
            assert fresh.read_bytes(f"{path}/folder/small") == b"small"
            with pytest.raises(Unavailable):  # its storage is unknown, so it may exist
                fresh.exists("/elsewhere")

        with fs.open_file(f"{path}/large") as direct:
            assert direct.read(BLOCK) == DATA[:BLOCK]
            cluster.master.start()
            wait_until(lambda: not fs.get_status(f"{path}/large").is_direct)
            assert direct.read(BLOCK) == DATA[BLOCK : 2 * BLOCK], "there is no worker yet"
            cluster.worker.start()
            assert direct.read() == DATA[2 * BLOCK :]
        wait_until(
            lambda: fs.read_bytes(f"{path}/large") and fs.get_status(f"{path}/large").in_alluxio_percentage == 100
        )


@pytest.mark.full
@mounted.needs_fuse
def test_a_mount_is_read_while_the_master_hangs(place: Place, tmp_path: Path) -> None:
    """A master that hangs breaks no connection, and an open file must not become stale with its made-up id."""
    with mounted.host(tmp_path / "host", place.properties) as host:
        folder = host.mount("attr_timeout=0,entry_timeout=0,direct_io", place.path).here
        with (folder / "large").open("rb", buffering=0) as large:
            assert large.read(100) == DATA[:100]
            os.kill(place.cluster.master.pid, signal.SIGSTOP)
            assert sorted(each.name for each in folder.iterdir()) == ["folder", "large", "link", "replaced"]
            assert (folder / "link").read_bytes() == b"small"
            assert os.fstat(large.fileno()).st_size == len(DATA)
            assert os.pread(large.fileno(), 100, 2 * BLOCK) == DATA[2 * BLOCK :][:100]
            os.kill(place.cluster.master.pid, signal.SIGCONT)
            (folder / "new").write_bytes(b"new")
            assert (folder / "new").read_bytes() == b"new"
            assert large.readall() == DATA[100:]


def test_a_client_that_starts_beside_a_late_master_learns_its_mirrors(
    place: Place, s3: S3Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It asked again only after a minute, and waited through any outage that began before."""
    master, usual, served = place.cluster.master, Fallback.serve, []
    with place.cluster.file_system() as fs:
        fs.unmount(place.path)
        fs.mount(place.path, f"s3://{place.bucket}", properties=s3.options, read_only=True)

    async def serve(fallback, *arguments):
        os.kill(master.pid, signal.SIGSTOP)
        await usual(fallback, *arguments)
        os.kill(master.pid, signal.SIGCONT)
        served.append(fallback)

    monkeypatch.setattr(Fallback, "serve", serve)
    left_out = ("alluxio.user.ufs.fallback.enabled", "alluxio.security.login.username")
    properties = {key: value for key, value in place.properties.items() if key not in left_out}
    with FileSystem(properties=properties) as fs:
        assert fs.exists(place.path)
        wait_until(lambda: served[0]._may_read(place.path), 30, "the mirror")
        master.kill()
        assert fs.read_bytes(f"{place.path}/folder/small") == b"small"


def test_a_client_keeps_its_mirror_while_a_new_leader_checks_it(place, s3, tmp_path, monkeypatch):
    """An outage often follows a fail-over, and the check of a large tree takes minutes."""
    master, usual, served = place.cluster.master, Fallback.serve, []
    other = f"{place.path}-other"
    with place.cluster.file_system() as fs:
        fs.unmount(place.path)
        for path, bucket in ((place.path, place.bucket), (other, s3.new_bucket())):
            fs.mount(path, f"s3://{bucket}", properties=s3.options, read_only=True)

    async def serve(fallback, *arguments):
        await usual(fallback, *arguments)
        served.append(fallback)

    async def busy(*arguments, **options):
        raise from_status(Busy().status, str(Busy()))

    def renewed_mirrors():
        fs._run(served[0]._renew())
        return {place.path, other} & served[0]._storage.mirrors.keys()

    monkeypatch.setattr(Fallback, "serve", serve)
    left_out = ("alluxio.user.ufs.fallback.enabled", "alluxio.security.login.username")
    with FileSystem(properties={key: value for key, value in place.properties.items() if key not in left_out}) as fs:
        assert fs.exists(place.path)
        wait_until(lambda: served and renewed_mirrors() == {place.path, other}, 30, "the mirrors")
        master.kill()
        (tmp_path / "sitecustomize.py").write_text(ENDLESS_WALKS)
        with monkeypatch.context() as patch:
            patch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
            master.start()
        with place.cluster.file_system() as administrator:  # another mount at the same path is not the known one
            administrator.unmount(other)
            administrator.mount(other, f"s3://{s3.new_bucket()}", properties=s3.options, read_only=True)
        assert renewed_mirrors() == {place.path}
        with monkeypatch.context() as patch, pytest.raises(ResourceExhausted):  # nor does a busy leader end it
            patch.setattr(type(served[0]._master), "call", busy)
            renewed_mirrors()
        master.kill()
        assert fs.read_bytes(f"{place.path}/folder/small") == b"small"


@pytest.mark.full
def test_a_worker_that_hangs_is_not_waited_for(place: Place) -> None:
    with FileSystem(properties=place.properties | {"alluxio.user.streaming.data.read.timeout": "1h"}) as fs:
        fs.read_bytes(f"{place.path}/link")  # the connection is open
        os.kill(place.cluster.worker.pid, signal.SIGSTOP)
        assert fs.read_bytes(f"{place.path}/large") == DATA
        assert fs.read_bytes(f"{place.path}/folder/small") == b"small"


@pytest.mark.full
def test_a_reader_of_the_cluster_imports_no_library_of_a_storage(place: Place) -> None:
    """They take a third of a second and 40 MB in every process of a data loader."""
    program = (
        f"import sys, pyalluxio; pyalluxio.FileSystem(properties={place.properties}).read_bytes('{place.path}/link');"
        "print(sorted({'botocore', 'obstore'} & sys.modules.keys()))"
    )
    assert subprocess.check_output([sys.executable, "-c", program], text=True, timeout=60) == "[]\n"


def test_secrets_that_an_older_master_shows_are_not_saved() -> None:
    address = {"alluxio.underfs.s3.endpoint": "http://127.0.0.1:1"}
    point = MountPoint("/m", "s3://b/", "s3", -1, -1, False, False, 1, address | {"fs.s3a.encryption.key": "secret"})
    assert Mount.of(point).options == address
