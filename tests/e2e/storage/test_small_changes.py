"""Small objects that the worker of their path writes and deletes: what that costs, and what it must not give up."""

from __future__ import annotations

import hashlib
import os
import signal
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import fsspec
import pytest
from botocore.exceptions import ClientError

from pyalluxio.client import FileSystem
from pyalluxio.errors import AlreadyExists, NotFound, OtherVersionKept, PermissionDenied
from pyalluxio.fsspec import late_writer
from tests.support.e2e import cluster, proxy
from tests.support.e2e.bucket_front import Front
from tests.support.e2e.worker_processes import calls, metric
from tests.support.storage.odd_service import odd_service, s3_error
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("patient")]

NO_PREFETCH = {"alluxio.user.file.prefetch.size": "0"}  # it lists folders at times of its own
WITH_INODE = ("CreateFile", "CompleteFile", "Remove", "CommitBlock")
KEYS = [f"set/{number:02}" for number in range(24)]


@pytest.fixture(scope="module")
def shared(s3, tmp_path_factory):
    folder = tmp_path_factory.mktemp("changes")
    master = {
        "alluxio.user.file.writetype.default": "CACHE_THROUGH",
        "alluxio.security.authorization.permission.supergroup": "daemon",
    }
    with (
        odd_service(s3.endpoint) as recorder,
        cluster.spread(folder, master=master) as servers,
        proxy.running(folder / "proxy", servers.client | NO_PREFETCH) as endpoint,
    ):
        with FileSystem(properties=servers.client) as fs:
            wait_until(lambda: all(each.holds_leases for each in fs._run(fs._core.context.workers(fresh=True))))
        yield s3, recorder, servers, endpoint.s3()


class Bucket(Front):
    """A new bucket that has the folder `set`, and a new client."""

    def __init__(self, parts, fs, **mounting):
        service, recorder, servers, s3 = parts
        super().__init__(service, recorder, servers, fs, s3, service.new_bucket())
        service.put(self.name, "set/seed", b"seed")
        properties = service.options | {
            "alluxio.underfs.s3.endpoint": recorder.endpoint,
            "alluxio.underfs.object.store.hedging.enabled": "false",
        }
        fs.mount(f"/{self.name}", f"s3://{self.name}/", properties=properties, **mounting)

    def path(self, key):
        return f"/{self.name}/{key}"

    def write(self, by, key, data):
        if by == "python":
            self.fs.write_bytes(self.path(key), data, overwrite=True)
        else:
            assert (
                self.s3.put_object(Bucket=self.name, Key=key, Body=data)["ETag"] == f'"{hashlib.md5(data).hexdigest()}"'
            )

    def delete(self, by, key):
        self.fs.delete(self.path(key)) if by == "python" else self.s3.delete_object(Bucket=self.name, Key=key)

    def names(self, folder="set"):
        return [each.name for each in self.fs.list_status(self.path(folder))]

    def calls_with_inode(self):
        counts = calls(self.servers.master)
        return Counter({name: counts[name] for name in WITH_INODE})

    def is_put(self, key):
        return lambda request: (request.method, request.path) == ("PUT", self.path(key))


@pytest.fixture
def bucket(shared):
    with FileSystem(properties=shared[2].client | NO_PREFETCH) as fs:
        yield Bucket(shared, fs)


@pytest.mark.parametrize("by", ["python", "endpoint"])
def test_a_small_change_takes_one_request_and_no_inode(bucket, by):
    """With an inode and two commits for each, a cluster of any size took under 200 files a second."""

    def methods(change):
        """Return the requests about the keys, and check that no change has taken the leader's route."""
        before = bucket.calls_with_inode()
        bucket.requests()
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(change, KEYS))
        assert bucket.calls_with_inode() - before == {}
        return Counter(method for method, _, key in (each.partition(" ") for each in bucket.requests()) if key in KEYS)

    assert bucket.names() == ["seed"]
    path_count = metric(bucket.servers.master, "Master_TotalPaths")
    first = methods(lambda key: bucket.write(by, key, b"first"))
    assert first.pop("HEAD", 0) <= len(bucket.servers.workers)  # each finds out whether the ETags are MD5s
    assert first == {"PUT": len(KEYS)}
    assert methods(lambda key: bucket.write(by, key, key.encode())) == {"PUT": len(KEYS)}
    with FileSystem(properties=bucket.servers.client | NO_PREFETCH) as other:
        read = {}
        assert methods(lambda key: read.update({key: other.read_bytes(bucket.path(key))})) == {}
    assert read == {key: key.encode() for key in KEYS} == {key: bucket.content(key) for key in KEYS}
    assert methods(lambda key: bucket.delete(by, key)).keys() <= {"HEAD", "DELETE"}
    assert (bucket.stored(), metric(bucket.servers.master, "Master_TotalPaths")) == (["set/seed"], path_count)


@pytest.mark.parametrize("by", ["python", "endpoint"])
def test_each_change_shows_at_once(bucket, by):
    """Kept pages and absent names would hide it for seconds, on other hosts too."""
    path = bucket.path("set/new")
    with FileSystem(properties=bucket.servers.client) as other:
        for number in range(3):
            assert (bucket.names(), other.exists(path)) == (["seed"], False)
            for data in (b"first %d" % number, b"later"):
                bucket.write(by, "set/new", data)
                assert other.read_bytes(path) == data
                assert {each.name: each.length for each in other.list_status(bucket.path("set"))}["new"] == len(data)
            bucket.delete(by, "set/new")
            with pytest.raises(NotFound):
                other.read_bytes(path)


@pytest.mark.parametrize("by", ["fsspec", "copyFromLocal"])
def test_an_uploaded_folder_gets_no_inodes_for_its_small_files(bucket, tmp_path, by):
    """That is how most data sets arrive. The first file makes the folder, and the parallel ones wait for that."""
    for key in KEYS:
        (tmp_path / key).parent.mkdir(exist_ok=True)
        (tmp_path / key).write_text(key)
    before = bucket.calls_with_inode()
    if by == "fsspec":
        files = fsspec.filesystem("alluxio", properties=bucket.servers.client | NO_PREFETCH)
        files.put(f"{tmp_path}/set/", bucket.path("new/set"), recursive=True)
    else:
        bucket.fs.create_directory(bucket.path("new"))
        assert bucket.servers.alluxio("fs", by, f"{tmp_path}/set", bucket.path("new/set")).returncode == 0
    assert (bucket.calls_with_inode() - before)["CreateFile"] <= 1
    assert [bucket.content(f"new/{key}") for key in KEYS] == [key.encode() for key in KEYS]


def test_opened_files_get_no_inodes_once_their_folder_has_taken_one(bucket, monkeypatch):
    """That is how pandas, PyArrow and pickle write. Only the first `open` has to report a missing permission."""
    monkeypatch.setattr(late_writer, "WAIT_S", 60)
    files = fsspec.filesystem("alluxio", properties=bucket.servers.client | NO_PREFETCH)
    before = bucket.calls_with_inode()
    for key in KEYS:
        with files.open(bucket.path(key), "w") as file:
            file.write(key)
    assert (bucket.calls_with_inode() - before)["CreateFile"] == 1
    assert [bucket.content(key) for key in KEYS] == [key.encode() for key in KEYS]

    with pytest.raises(ZeroDivisionError), files.open(bucket.path(KEYS[1]), "wb") as file:
        file.write(b"half")
        file.write(b"%d" % (1 / 0))
    with files.open(bucket.path(KEYS[2]), "wb") as file:
        file.write(b"whole")
    file.commit()
    files.open(bucket.path(KEYS[3]), "wb").close()
    with files.open(bucket.path(KEYS[4]), "wb", block_size=1000) as file:
        for _ in range(300):
            file.write(bytes(1000))
    assert [bucket.content(key) for key in KEYS[1:5]] == [KEYS[1].encode(), b"whole", b"", bytes(300_000)]

    earlier, later = (files.open(bucket.path(KEYS[5]), "wb") for _ in range(2))
    later.write(b"later")
    earlier.close()
    del later  # an unclosed file is stored, unless a change that began after it is done
    assert bucket.content(KEYS[5]) == b"later"


def test_of_files_that_are_opened_together_only_one_gets_an_inode(bucket, monkeypatch):
    """The threads of a writer of Parquet or Zarr begin each folder at the same moment."""
    monkeypatch.setattr(late_writer, "WAIT_S", 60)
    files = fsspec.filesystem("alluxio", properties=bucket.servers.client | NO_PREFETCH)
    start = threading.Barrier(len(KEYS))

    def write(key):
        start.wait()
        with files.open(bucket.path(key), "w") as file:
            file.write(key)

    before = bucket.calls_with_inode()
    with ThreadPoolExecutor(len(KEYS)) as threads:
        list(threads.map(write, KEYS))
    assert (bucket.calls_with_inode() - before)["CreateFile"] == 1
    assert [bucket.content(key) for key in KEYS] == [key.encode() for key in KEYS]


@pytest.mark.parametrize("how", ["rm", "rm_file", "rm -r", "mv", "unmount"])
def test_an_open_file_does_not_undo_what_has_happened_to_its_path(bucket, monkeypatch, how):
    """Created only at its close, it brought a deleted folder back, or went to the storage below the mount point."""
    if how != "unmount":  # the time does not matter for the file system's own changes
        monkeypatch.setattr(late_writer, "WAIT_S", 60)
    files = fsspec.filesystem("alluxio", properties=bucket.servers.client | NO_PREFETCH)
    files.open(bucket.path("set/first"), "wb").close()
    file = files.open(path := bucket.path("set/late"), "wb")
    file.write(b"data")
    if how == "unmount":
        wait_until(lambda: bucket.fs.exists(path))
        bucket.fs.unmount(f"/{bucket.name}")
    elif how == "mv":
        files.mv(bucket.path("set"), bucket.path("moved"), recursive=True)
    elif how == "rm -r":
        files.rm(bucket.path("set"), recursive=True)
    else:
        getattr(files, how)(path)
    with pytest.raises(NotFound):
        file.close()
    assert ("set/late" in bucket.stored(), bucket.fs.exists(path)) == (False, False)


def test_a_rename_at_the_endpoint_takes_no_inode(bucket):
    """S3 clients copy and delete. The copy has the tags and metadata that the bucket has now."""
    typed = {"ContentType": "text/csv", "Metadata": {"origin": "lab"}}

    def rename(key):
        reply = bucket.s3.copy_object(Bucket=bucket.name, Key=key, CopySource=f"{bucket.name}/{key}.part")
        bucket.delete("endpoint", f"{key}.part")
        assert reply["CopyObjectResult"]["ETag"] == f'"{hashlib.md5(bucket.content(key)).hexdigest()}"'

    assert bucket.names() == ["seed"]
    before = bucket.calls_with_inode()
    for key in KEYS:
        bucket.s3.put_object(Bucket=bucket.name, Key=f"{key}.part", Body=key.encode(), **typed)
    direct = bucket.service.client
    direct.put_object_tagging(
        Bucket=bucket.name, Key=f"{KEYS[0]}.part", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]}
    )
    for key in KEYS:
        rename(key)
    assert (bucket.calls_with_inode() - before, bucket.stored()) == ({}, [*KEYS, "set/seed"])
    assert direct.get_object_tagging(Bucket=bucket.name, Key=KEYS[0])["TagSet"] == [{"Key": "a", "Value": "b"}]
    for key in KEYS:
        stored = direct.head_object(Bucket=bucket.name, Key=key)
        assert ({name: stored[name] for name in typed}, bucket.content(key)) == (typed, key.encode())

    bucket.write("endpoint", "set/replaced.part", b"ours")
    bucket.service.put(bucket.name, "set/replaced.part", b"theirs")
    bucket.s3.copy_object(Bucket=bucket.name, Key="set/replaced", CopySource=f"{bucket.name}/set/replaced.part")
    bucket.delete("endpoint", "set/replaced.part")  # the copy has read that version
    assert bucket.content("set/replaced") == b"theirs"


def test_a_stranger_gets_no_source_for_a_copy(shared):
    """The worker reads it with the cluster's keys."""
    client = shared[2].client
    with (
        FileSystem(properties=client) as fs,
        FileSystem(properties=client | {"alluxio.security.login.username": "ann"}) as ann,
    ):
        bucket = Bucket(shared, fs)
        assert bucket.names() == ["seed"]
        bucket.write("python", "set/secret", b"secret")
        own, hers = (each._run(each._core.owned_changes.read_source(bucket.path("set/secret"))) for each in (fs, ann))
        assert (own.data, hers) == (b"secret", None)


def test_a_further_superuser_writes_without_inodes(shared):
    """So do colleagues, and S3 clients at the endpoint of `up`. None of them owns the storage's folder."""
    client = shared[2].client
    with (
        FileSystem(properties=client) as fs,
        FileSystem(properties=client | {"alluxio.security.login.username": "daemon"}) as other,
    ):
        bucket = Bucket(shared, fs)
        fs.set_attribute(bucket.path("set"), mode=0o755)
        before = bucket.calls_with_inode()
        other.write_bytes(bucket.path("set/theirs"), b"data")
        assert (bucket.calls_with_inode() - before, bucket.content("set/theirs")) == ({}, b"data")


def test_a_key_implies_its_folders_and_takes_them_along(bucket):
    assert (bucket.names(), bucket.prefixes("set/")) == (["seed"], [])
    bucket.write("endpoint", "set/a/b/key", b"data")
    assert (bucket.names(), bucket.names("set/a"), bucket.prefixes("set/")) == (["a", "seed"], ["b"], ["set/a/"])
    bucket.delete("endpoint", "set/a/b/key")
    assert (bucket.names(), bucket.prefixes("set/"), bucket.stored()) == (["seed"], [], ["set/seed"])


def test_a_spool_folder_is_emptied_without_listings(bucket):
    """Each deletion would ask the bucket whether it has emptied the folder."""
    for key in KEYS:
        bucket.service.put(bucket.name, key, b"job")
    assert len(bucket.names()) == len(KEYS) + 1
    bucket.requests()
    for key in KEYS:
        assert bucket.fs.read_bytes(bucket.path(key)) == b"job"
        bucket.delete("python", key)
    assert sum(each.startswith("LIST") for each in bucket.requests()) <= 3
    assert bucket.names() == ["seed"]


def test_a_key_below_a_file_is_deleted_after_its_overwrite(bucket):
    """Its worker remembered the version that was read, so the new one counted as another program's."""
    for key in ("set/a", "set/a/below"):
        bucket.service.put(bucket.name, key, b"first")
    assert bucket.s3.get_object(Bucket=bucket.name, Key="set/a/below")["Body"].read() == b"first"
    assert not bucket.fs.get_status(bucket.path("set/a")).is_directory
    bucket.s3.put_object(Bucket=bucket.name, Key="set/a/below", Body=b"second")
    assert bucket.s3.get_object(Bucket=bucket.name, Key="set/a/below")["Body"].read() == b"second"
    for key in ("set/a", "set/a/below"):
        bucket.delete("endpoint", key)
    assert bucket.stored() == ["set/seed"]


def test_a_folder_outlives_its_last_file(bucket):
    bucket.service.put(bucket.name, "only/first", b"data")
    keys = ["only/first", *(f"only/{number}" for number in range(12))]
    for key in keys:
        bucket.write("python", key, b"other")
    with ThreadPoolExecutor(len(keys)) as threads:
        list(threads.map(lambda key: bucket.delete("python", key), keys))
    assert (bucket.names("only"), bucket.stored()) == ([], ["only/", "set/seed"])


def test_a_file_does_not_take_the_name_of_a_folder(bucket):
    """It would hide a whole data set."""
    bucket.service.put(bucket.name, "set/folder/file", b"data")
    with pytest.raises(AlreadyExists):
        bucket.write("python", "set/folder", b"data")
    assert bucket.stored() == ["set/folder/file", "set/seed"]


def test_the_bucket_decides_a_condition(bucket):
    """Two commits to one table would both succeed."""
    assert bucket.names() == ["seed"]
    for key in ("set/1", "set/2"):
        bucket.service.put(bucket.name, key, b"theirs")
    with pytest.raises(AlreadyExists):
        bucket.fs.write_bytes(bucket.path("set/1"), b"ours", overwrite=False)
    with pytest.raises(ClientError, match="PreconditionFailed"):
        bucket.s3.put_object(Bucket=bucket.name, Key="set/2", Body=b"ours", IfNoneMatch="*")
    assert [bucket.content(key) for key in ("set/1", "set/2")] == [b"theirs"] * 2

    def wins(number):
        try:
            bucket.fs.write_bytes(bucket.path("set/3"), b"same", overwrite=False)
        except AlreadyExists:
            return False
        return True

    with ThreadPoolExecutor(8) as threads:
        assert sum(threads.map(wins, range(8))) == 1


def test_another_programs_version_is_replaced_but_not_deleted(bucket):
    """A move would destroy a version that it has not copied."""
    for key in ("set/replaced", "set/moved"):
        bucket.write("python", key, b"ours")
        bucket.service.put(bucket.name, key, b"theirs")
    bucket.write("python", "set/replaced", b"again")
    with pytest.raises(OtherVersionKept):
        bucket.delete("python", "set/moved")
    assert [bucket.content(key) for key in ("set/replaced", "set/moved")] == [b"again", b"theirs"]


@pytest.mark.parametrize("why", ["its reply is lost", "its worker hangs"])
def test_a_late_put_brings_back_no_deleted_file(bucket, why):
    """Its condition holds again after the deletion."""
    held, stopped = [], []

    def hold(request):
        held.append(request)
        if why == "its worker hangs":
            stopped.append(next(each for each in bucket.servers.workers if calls_of(each) > before[each.pid]))
            os.kill(stopped[0].pid, signal.SIGSTOP)
        return s3_error(500, "InternalError")

    def calls_of(worker):
        return metric(worker, "Worker_ActiveRpcWriteCount")

    before = {each.pid: calls_of(each) for each in bucket.servers.workers}
    bucket.recorder.serve(bucket.is_put("set/late"), hold, times=1)
    try:
        bucket.fs.write_bytes(bucket.path("set/late"), b"data")
    finally:
        for worker in stopped:
            os.kill(worker.pid, signal.SIGCONT)
    assert bucket.content("set/late") == b"data"
    bucket.delete("python", "set/late")
    assert bucket.recorder.forwarded(held[0]).status == 200
    wait_until(lambda: bucket.stored() == ["set/seed"], 90)
    assert bucket.names() == ["seed"]


def test_a_write_whose_reply_is_lost_succeeds(bucket):
    """Its repetition finds the name taken."""

    def lose(request):
        bucket.recorder.forwarded(request)
        return s3_error(500, "InternalError")

    bucket.recorder.serve(bucket.is_put("set/commit"), lose, times=1)
    bucket.fs.write_bytes(bucket.path("set/commit"), b"data", overwrite=False)
    assert bucket.fs.read_bytes(bucket.path("set/commit")) == b"data"


def test_a_rename_of_its_folder_waits_for_a_write(bucket):
    """The file would stay behind under the old name."""
    has_arrived, goes_on = threading.Event(), threading.Event()

    def hold(request):
        has_arrived.set()
        goes_on.wait(30)
        return bucket.recorder.forwarded(request)

    bucket.recorder.serve(bucket.is_put("set/slow"), hold, times=1)
    with ThreadPoolExecutor(2) as threads:
        writing = threads.submit(bucket.write, "python", "set/slow", b"data")
        assert has_arrived.wait(30)
        renames = calls(bucket.servers.master)["Rename"]
        renaming = threads.submit(bucket.fs.rename, bucket.path("set"), bucket.path("moved"))
        wait_until(lambda: bucket.requests() or calls(bucket.servers.master)["Rename"] > renames)
        goes_on.set()
        writing.result(), renaming.result()
    assert bucket.stored() == ["moved/seed", "moved/slow"]


def test_a_listing_during_a_write_gives_its_file_no_inode(bucket):
    """Each look at a growing data set would leave inodes, and all later changes of those files would need commits."""
    is_stored, goes_on = threading.Event(), threading.Event()

    def hold_reply(request):
        reply = bucket.recorder.forwarded(request)
        is_stored.set()
        goes_on.wait(30)
        return reply

    bucket.write("python", "set/first", b"data")  # the next listing asks the bucket
    path_count = metric(bucket.servers.master, "Master_TotalPaths")
    before = bucket.calls_with_inode()
    bucket.recorder.serve(bucket.is_put("set/slow"), hold_reply, times=1)
    with ThreadPoolExecutor(1) as threads:
        writing = threads.submit(bucket.write, "python", "set/slow", b"data")
        assert is_stored.wait(30)
        try:
            listed = bucket.s3.list_objects_v2(Bucket=bucket.name, Prefix="set/", Delimiter="/")["Contents"]
            assert [each["Key"] for each in listed] == ["set/first", "set/seed", "set/slow"]
        finally:
            goes_on.set()
        writing.result()
    bucket.write("python", "set/slow", b"later")
    assert bucket.fs.read_bytes(bucket.path("set/slow")) == b"later"
    assert bucket.calls_with_inode() - before == {}
    assert metric(bucket.servers.master, "Master_TotalPaths") == path_count


def test_the_first_writes_of_a_cluster_get_no_inodes(s3, tmp_path):
    """Its workers have read nothing, so they have no leases. And its writers load their folders at the same time."""
    folders = [f"deep/down/{number}" for number in range(3)]
    keys = [f"{folder}/{number}" for number in range(4) for folder in folders]
    with odd_service(s3.endpoint) as recorder, cluster.spread(tmp_path) as servers, ExitStack() as stack:
        clients = [stack.enter_context(FileSystem(properties=servers.client | NO_PREFETCH)) for _ in range(4)]
        fs = clients[0]
        wait_until(lambda: all(each.holds_leases for each in fs._run(fs._core.context.workers(fresh=True))))
        bucket = Bucket((s3, recorder, servers, None), fs)
        for folder in folders:
            s3.put(bucket.name, f"{folder}/seed", b"seed")
        assert bucket.names() == ["seed"]  # the leader knows the bucket, as after `up`

        def write(number):
            clients[number % len(clients)].write_bytes(bucket.path(keys[number]), b"data", write_type="CACHE_THROUGH")

        with ThreadPoolExecutor(len(keys)) as threads:
            list(threads.map(write, range(len(keys))))
        assert +bucket.calls_with_inode() == {}
        assert [bucket.content(key) for key in keys] == [b"data"] * len(keys)


def test_a_folder_gets_a_new_time(bucket):
    """Python's imports would not find a new module."""
    before_ms = bucket.fs.get_status(bucket.path("set")).last_modification_time_ms
    bucket.write("python", "set/module.py", b"pass")
    wait_until(lambda: bucket.fs.get_status(bucket.path("set")).last_modification_time_ms > before_ms)


def test_a_file_keeps_what_its_writer_has_chosen(shared):
    """Without an inode it would have the owner and mode of its bucket, which all users may change."""
    client = shared[2].client
    private = {"alluxio.security.authorization.permission.umask": "077"}
    with (
        FileSystem(properties=client) as fs,
        FileSystem(properties=client | private) as careful,
        FileSystem(properties=client | {"alluxio.security.login.username": "ann"}) as ann,
    ):
        bucket = Bucket(shared, fs, shared=True)
        fs.create_directory(bucket.path("closed"))
        fs.write_bytes(bucket.path("set/chosen"), b"data", mode=0o640)
        careful.write_bytes(bucket.path("set/private"), b"data")
        fs.write_bytes(bucket.path("closed/file"), b"data")
        ann.write_bytes(bucket.path("set/hers"), b"data")
        modes = [fs.get_status(bucket.path(key)).mode for key in ("set/chosen", "set/private", "closed/file")]
        assert (modes, fs.get_status(bucket.path("set/hers")).owner) == ([0o640, 0o600, 0o644], "ann")
        fs.write_bytes(bucket.path("set/plain"), b"data")
        fs.set_attribute(bucket.path("set"), mode=0o755)
        with pytest.raises(PermissionDenied):
            ann.write_bytes(bucket.path("set/refused"), b"data")
        with pytest.raises(PermissionDenied):
            ann.delete(bucket.path("set/plain"))
        assert "set/plain" in bucket.stored() and "set/refused" not in bucket.stored()
