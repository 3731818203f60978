"""Commands, pages, ages and outages for objects that only their workers know: two workers in secure mode."""

from __future__ import annotations

import itertools
import json
import os
import random
import threading
import time
import urllib.request
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from functools import partial

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.client.admin import cache_use
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    FailedPrecondition,
    NotDirectory,
    NotFound,
    PermissionDenied,
    StorageUnavailable,
)
from pyalluxio.path import has_prefix
from pyalluxio.wire.auth.tls import Tls, client_context
from pyalluxio.wire.blocks.read_frames import FETCHES, ONLY_WHOLE
from tests.support.e2e import cluster, secure
from tests.support.e2e.bucket_front import Front
from tests.support.e2e.cluster import HOST, alluxio
from tests.support.e2e.epochs import REMOTE
from tests.support.e2e.owning import read_owned
from tests.support.e2e.worker_processes import calls, metric
from tests.support.storage.odd_service import odd_service, s3_error
from tests.support.storage.s3_server import s3_server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("patient")]

AGE = "alluxio.underfs.metadata.max.age"
NAMES = ("a/1", "a/2", "a/3", "b/deep/1", "b/deep/2", "top")
_numbers = itertools.count()


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    master = {"alluxio.master.ufs.outage.wait": "100ms", "alluxio.master.ttl.checker.interval": "200ms"}
    with (
        s3_server() as service,
        odd_service(service.endpoint) as recorder,
        secure.running(tmp_path_factory.mktemp("owned"), workers=2, master=master) as site,
        FileSystem(properties=site.certified("root") | REMOTE) as root,
    ):
        yield site, service, recorder, root


class DataSet(Front):
    """A folder in a new bucket, whose objects are cached."""

    def __init__(self, shared, names=NAMES, is_shared=True, **properties):
        self.site, service, recorder, root = shared
        super().__init__(service, recorder, self.site.cluster, root, None, service.new_bucket())
        self.top, self.paths = f"/{self.name}/set", [f"/{self.name}/set/{name}" for name in names]
        properties |= {
            "alluxio.underfs.s3.endpoint": recorder.endpoint,
            "alluxio.underfs.s3.max.error.retry": "0",
            "alluxio.underfs.object.store.hedging.enabled": "false",
        }
        root.mount(f"/{self.name}", f"s3://{self.name}/", shared=is_shared, properties=service.options | properties)
        self.content = b"%06d" % next(_numbers)  # it tells its blocks from those of other tests
        for name in (*names, "a/cold"):
            service.put(self.name, f"set/{name}", self.content)
        for path in self.paths:
            wait_until(lambda path=path: root._run(root._core.context.hits.look_up(path, FETCHES | ONLY_WHOLE, 0, 9)))
        self.until_blocks(len(names))

    def _block_count(self):
        with suppress(FileNotFoundError):
            files = self.servers.folder.glob("*/tier/alluxioworker/*")
            return sum(each.name.isdigit() and each.read_bytes().startswith(self.content) for each in files)
        return None

    def until_blocks(self, count):
        wait_until(lambda: self._block_count() == count, what=f"{count} blocks")

    def cached(self):
        """Return the cached paths, none of which may have an inode."""
        files = [
            each for each in self.fs.list_status(self.top, recursive=True, with_ids=False) if not each.is_directory
        ]
        assert not any(each.has_id or each.blocks for each in files)
        return [each.path for each in files if each.in_alluxio_percentage == 100]

    def read(self):
        """Read all, and return the requests that this has taken. A pin fetches the cold object by itself."""
        self.requests()
        assert set(map(self.fs.read_bytes, self.paths)) == {self.content}
        return Counter(request.split()[0] for request in self.requests() if "cold" not in request)

    def saved(self):
        """Return the files in which the workers keep their catalogs."""
        with suppress(FileNotFoundError):
            return [each.read_bytes() for each in self.servers.folder.glob("*/tier/**/.saved/object*")]
        return []

    def fail(self):
        self.recorder.answer(lambda request: request.path.startswith(f"/{self.name}"), s3_error(500, "InternalError"))


def test_listings_and_du_show_what_is_cached(shared):
    """They would show a cached data set as cold, or give an inode to each of its files."""
    data = DataSet(shared)
    done = alluxio("fs", "du", "-s", "--json", data.top, overrides=data.site.certified("root"))
    (usage,) = json.loads(done.stdout)
    assert (usage["length"], usage["inAlluxioBytes"], sum(usage["bytesByWorker"].values())) == (42, 36, 36)
    done = alluxio("fs", "du", "-d", "1", data.top, overrides=data.site.certified("root"))
    assert [line.split() for line in done.stdout.splitlines()[1:3]] == [
        ["42", "36", "(85%)", data.top],
        ["24", "18", "(75%)", f"{data.top}/a"],
    ]
    page, _, _ = data.fs.list_status_partial(f"{data.top}/a", with_ids=False)
    assert [each.in_alluxio_percentage for each in page] == [100, 100, 100, 0]
    before = [calls(worker)["FindObjects"] for worker in data.servers.workers]
    assert len(data.fs.glob(f"{data.top}/**/1")) == 2
    data.fs.persist(data.top)
    assert any(before) and [calls(worker)["FindObjects"] for worker in data.servers.workers] == before
    assert data.cached() == data.paths
    data.service.put(data.name, "set/top", b"STORED")
    data.fs.needs_sync(data.top)
    assert data.cached() == data.paths[:-1], "the worker has another version"


@pytest.mark.parametrize("are_void", [False, True])
def test_a_ttl_deletes_what_was_read(shared, are_void):
    data = DataSet(shared)
    if are_void:
        data.fs.set_attribute(data.top, mode=0o755)
    data.fs.set_attribute(f"{data.top}/b", ttl_ms=1, ttl_action="DELETE")
    wait_until(lambda: not any(key.startswith("set/b/deep") for key in data.stored()), 20)


def test_a_ttl_deletes_no_object_that_nobody_has_seen(shared):
    """The changes before it load what workers have, and must not load more."""
    print(f"SEED={(seed := int(os.environ.get('SEED', random.randrange(1 << 30))))}")
    data = DataSet(shared, ("b/1", "b/2", "c/1"), **{AGE: "immutable"})
    fs, folder = data.fs, f"{data.top}/b"
    data.service.put(data.name, "set/b/unread", b"any")
    changes = [
        lambda: fs.set_attribute(folder, mode=0o755),
        lambda: fs.set_attribute(folder, replication_max=3),
        lambda: fs.set_acl(folder, "MODIFY", ["default:user:ann:r-x"]),
        lambda: (fs.delete(f"{folder}/1"), data.service.put(data.name, "set/b/1", b"theirs")),
    ]
    for change in random.Random(seed).sample(changes, len(changes)):
        change()
    fs.set_attribute(folder, ttl_ms=1, ttl_action="DELETE")
    wait_until(lambda: f"DELETE of {folder}, whose TTL" in data.servers.master.log_text())
    assert {"set/b/1", "set/b/unread", "set/c/1"} <= set(data.stored())


def test_a_new_default_acl_does_not_reach_what_was_read(shared):
    data = DataSet(shared)
    data.service.put(data.name, "set/unread", b"any")
    data.fs.set_acl(data.top, "MODIFY", ["default:user:ann:---"])
    with FileSystem(properties=data.site.certified("ann") | REMOTE) as ann:
        assert all(map(ann.read_bytes, data.paths))
        with pytest.raises(PermissionDenied):
            ann.read_bytes(f"{data.top}/unread")


def test_no_change_of_a_folder_opens_private_objects(shared):
    """Their permissions are derived from their folders, but must stay those of their first read."""
    print(f"SEED={(seed := int(os.environ.get('SEED', random.randrange(1 << 30))))}")
    data, chance = (
        DataSet(shared, [f"{top}/{rest}" for top in "bcde" for rest in ("1", "x/1")], False),
        random.Random(seed),
    )
    fs = data.fs
    grant = partial(fs.set_acl, action="MODIFY", entries=["default:user:ann:r-x"])
    unlock = partial(fs.set_attribute, mode=0o755)
    others = [fs.needs_sync, fs.get_status, partial(fs.list_status, with_ids=False), partial(fs.free, recursive=True)]
    for folder in (f"/{data.name}", data.top):
        unlock(folder)
    with FileSystem(properties=data.site.certified("ann") | REMOTE) as ann:
        for top in (f"{data.top}/{name}" for name in "bcde"):
            own = [path for path in data.paths if path.startswith(top)]
            if chance.random() < 0.5:  # its folder counts as loaded, although it lacks the next object
                fs.list_status(top)
                data.service.put(data.name, f"{top.split('/', 2)[2]}/later", b"any")
                own.append(f"{top}/later")
            assert all(map(fs.read_bytes, own))
            for change in chance.sample([grant, unlock, *chance.sample(others, 2)], 4):
                change(top)
            for path in own:
                with pytest.raises(PermissionDenied):
                    ann.read_bytes(path)


def test_a_folder_exists_after_a_write_into_it(shared):
    """A worker's page lacks it, and the write has only loaded it."""
    data = DataSet(shared, [f"b/{number}" for number in range(6)], **{AGE: "immutable"})
    folders = [f"{data.top}/b/new{number}" for number in range(4)]
    data.fs.list_status(f"{data.top}/b", with_ids=False)
    assert not any(data.fs.exists(f"{data.top}/b/none{number}") for number in range(12))
    for folder in folders:
        data.service.put(data.name, f"{folder.split('/', 2)[2]}/sub/theirs", b"any")
        data.fs.write_bytes(f"{folder}/sub/mine", b"any", recursive=True, write_type="CACHE_THROUGH")
        assert data.fs.exists(folder)


def test_a_new_folder_exists_once_an_object_in_it_was_read(shared):
    data = DataSet(shared, [f"b/{number}" for number in range(6)])
    assert not any(data.fs.exists(f"{data.top}/b/none{number}") for number in range(12))
    for number in range(4):
        data.service.put(data.name, f"set/b/new{number}/sub/theirs", b"any")
        assert data.fs.read_bytes(f"{data.top}/b/new{number}/sub/theirs") == b"any"
        assert data.fs.exists(f"{data.top}/b/new{number}")


def test_lookups_hide_no_later_objects_of_immutable_data(shared):
    data = DataSet(shared, **{AGE: "immutable"})
    for number in range(20):
        data.service.put(data.name, f"set/a/new{number}", b"any")
        assert data.fs.exists(f"{data.top}/a/new{number}")


def test_objects_vanish_with_their_folder(shared):
    """They would stay readable after a comparison has shown that another program has deleted them."""
    data = DataSet(shared, ("a/x/1", "b/x/1", "c/x/1", "d/x/1", "e/1"), **{AGE: "immutable"})
    for path in data.paths[:-1]:
        data.service.client.delete_object(Bucket=data.name, Key=path.split("/", 2)[2])
    comparisons = (
        partial(data.fs.get_status, f"{data.top}/a/x"),
        partial(data.fs.list_status, f"{data.top}/b/x", recursive=True),
        partial(data.fs.list_status, f"{data.top}/c/x", with_ids=False),
        partial(data.fs.list_status, data.top),
    )
    for path, compare in zip(data.paths, comparisons, strict=False):
        with suppress(NotFound):
            compare(sync_interval_ms=0)
        with pytest.raises(NotFound):
            data.fs.read_bytes(path)
    del data.paths[:-1]
    assert not data.read()


@pytest.mark.parametrize("age", ["1min", "immutable"])
def test_objects_and_their_folders_are_in_the_way(shared, age):
    data = DataSet(shared, ("b/1", "c/1", "d/1", "e/1", "f/1"), **{AGE: age})
    fs, top = data.fs, data.top
    with pytest.raises(AlreadyExists):
        fs.write_bytes(f"{top}/b", b"any", write_type="MUST_CACHE")
    with pytest.raises(NotDirectory):
        fs.create_directory(f"{top}/c/1/below", recursive=True, write_type="CACHE_THROUGH")
    with pytest.raises(AlreadyExists):
        fs.rename(f"{top}/c", f"{top}/d")
    assert fs.get_status(f"{top}/e", load_metadata_type="NEVER").is_directory
    with fs.open_file(f"{top}/f/1") as file:
        assert fs.get_file_path(file.status.file_id) == f"{top}/f/1"


def test_pages_show_the_cached_objects_that_a_user_may_list(shared):
    """The list of cached files would be empty, or name those in closed folders."""
    data = DataSet(shared)
    data.fs.set_attribute(f"{data.top}/b", mode=0o711)
    properties, token = data.servers.master.properties, data.site.token("ann").secret

    def page(target):
        url = f"https://{HOST}:{properties['alluxio.master.web.port']}{target}"
        request = urllib.request.Request(url, headers={"Authorization": f"Bearer {token}"})
        with urllib.request.urlopen(request, timeout=30, context=client_context(Tls.named(properties.get))) as reply:
            return reply.read().decode()

    for target, first in (
        ("/data", 0),
        (f"/data?after={data.paths[0]}", 1),
        ("/api/v1/master/webui_data?limit=100", 0),
    ):
        text = page(target)
        assert [path for path in data.paths if f">{path}<" in text or f'"{path}"' in text] == [
            *data.paths[first:3],
            data.paths[-1],
        ]
    assert page(f"/browse?path={data.top}/a").count("100 %") == 3
    assert data.cached() == data.paths


@pytest.mark.parametrize(
    "way",
    [
        "free",
        "unmount",
        *(pytest.param(way, marks=pytest.mark.full) for way in ("void", "job", "TTL", "drop", "delete")),
    ],
)
def test_bytes_are_released(shared, way):
    """No master knows these blocks, so they would stay until their eviction."""
    data = DataSet(shared)
    fs, folder = data.fs, f"{data.top}/a"
    if way == "void":
        fs.needs_sync(data.top)
    if way == "free":
        with pytest.raises(AlluxioError, match="not empty"):
            fs.free(folder)
    if way == "job":
        assert fs.jobs.ended(fs.jobs.free(folder)).is_complete
    elif way == "TTL":
        fs.set_attribute(folder, ttl_ms=1, ttl_action="FREE")
    elif way == "unmount":
        fs.unmount(f"/{data.name}")
    elif way in ("drop", "delete"):
        fs.delete(folder, recursive=True, alluxio_only=way == "drop")
    else:
        fs.free(folder, recursive=True)
    data.until_blocks(0 if way == "unmount" else 3)
    assert way == "unmount" or data.cached() == data.paths[3:]


def test_a_user_frees_only_what_it_may_write(shared):
    """Any user could evict the data sets of others."""
    data = DataSet(shared)
    data.fs.set_attribute(f"{data.top}/b", mode=0o700)
    with data.site.file_system("ann") as ann:
        with pytest.raises(PermissionDenied):
            ann.free(f"{data.top}/b", recursive=True)
        with pytest.raises(PermissionDenied, match="only the other ones"):
            ann.free(data.top, recursive=True)
        outcome = ann.jobs.ended(ann.jobs.free(data.top))
    assert not outcome.is_complete and "deep" not in str(outcome)
    assert data.cached() == data.paths[3:5]


def test_a_pin_keeps_the_bytes_of_void_objects(shared):
    """After `needsSync`, or a chmod of their folder, they got new ids and were fetched again."""
    data = DataSet(shared, **{AGE: "immutable"})
    data.fs.needs_sync(data.top)
    data.fs.set_attribute(data.top, pinned=True)
    assert all(data.fs.get_status(path).is_pinned for path in data.paths)
    assert not data.read()["GET"]


@pytest.mark.parametrize("way", ["needsSync", pytest.param("startSync", marks=pytest.mark.full)])
def test_an_immutable_folder_is_compared_on_command(shared, way):
    data = DataSet(shared, **{AGE: "immutable"})
    data.service.put(data.name, "set/top", b"STORED")
    assert not data.read()
    replaced = data.paths.pop()
    (data.fs.needs_sync if way == "needsSync" else data.fs.start_sync)(data.top)
    wait_until(lambda: data.fs.read_bytes(replaced) == b"STORED")
    assert not data.read()["GET"]


@pytest.mark.full
def test_lookups_at_the_leader_load_no_page(shared):
    """Fifty of them, as for the folders in a mount, gave inodes to a thousand objects."""
    data = DataSet(shared)
    for number in range(55):
        data.service.put(data.name, f"set/more{number}/file", b"stored")
    assert data.cached() == data.paths
    assert all(data.fs.get_status(f"{data.top}/more{number}", load_metadata_type="NEVER") for number in range(55))
    assert data.cached() == data.paths


def test_a_listing_of_a_locked_folder_keeps_what_is_cached(shared):
    """It looks each name up by itself then. They all got new ids, and had to be fetched again."""
    data = DataSet(shared)
    folder, is_asked, goes_on = f"{data.top}/a", threading.Event(), threading.Event()
    data.fs.get_status(folder)

    def hold(request):
        is_asked.set()
        goes_on.wait(30)
        return data.recorder.forwarded(request)

    data.recorder.serve(lambda request: request.path.startswith(f"/{data.name}"), hold, times=1)
    with ThreadPoolExecutor(2) as threads:
        locking = threads.submit(data.fs.get_status, folder, sync_interval_ms=0)
        assert is_asked.wait(30)
        listing = threads.submit(data.fs.list_status, folder, with_ids=False)
        wait([listing], timeout=1)
        goes_on.set()
    assert (locking.result().is_directory, len(listing.result())) == (True, 4)
    assert [data.fs.get_status(path).in_alluxio_percentage for path in data.paths[:3]] == [100] * 3


@pytest.mark.parametrize(
    "state",
    ["expired", "needsSync", *(pytest.param(state, marks=pytest.mark.full) for state in ("void", "new leader"))],
)
def test_cached_objects_and_their_folders_outlast_an_outage(shared, state):
    """A mount looks up each folder above a file, and the leader has never heard of these."""
    data = DataSet(shared, **{AGE: "1s"})
    expired_s = time.monotonic() + 1
    wait_until(lambda: time.monotonic() > expired_s)
    if state == "void":
        data.read()
        data.fs.set_attribute(f"/{data.name}", mode=0o755)
    if state == "needsSync":
        data.fs.list_status(data.top, recursive=True, with_ids=False)
        data.fs.needs_sync(data.top)
    data.fail()
    path_count = metric(data.servers.master, "Master_TotalPaths")
    if state == "new leader":
        data.servers.master.stop()
        data.servers.master.start()
        wait_until(lambda: calls(data.servers.master)["RenewLease"] >= 2 and len(data.fs.workers()) == 2)
    for folder in ("", "/b", "/b/deep", "/a"):
        assert data.fs.get_status(data.top + folder).is_directory
    if state == "expired":  # once the workers have heard of the outage, further objects need no inode
        master, look_up = data.servers.master, data.fs._core.context.hits.look_up
        wait_until(
            lambda: sum(bool(data.fs._run(look_up(path, FETCHES | ONLY_WHOLE, 0, 9))) for path in data.paths) >= 3
        )
        assert metric(master, "Master_TotalPaths") <= path_count + 4 + 3, "the folders, and the files that prove them"
    data.read()
    for call in (data.fs.exists, data.fs.list_status):
        with pytest.raises(StorageUnavailable):
            call(f"{data.top}/unknown")


def test_a_later_leader_knows_what_was_read_and_what_was_removed(shared):
    """The workers crash and miss changes, and then the leader crashes. Only the journal says what they may serve.

    A new default ACL would open the private objects that were read, or not close the unread ones. In an outage, the
    cached objects would be unreadable, or the removed ones would be back.
    """
    print(f"SEED={(seed := int(os.environ.get('SEED', random.randrange(1 << 30))))}")
    chance, names = random.Random(seed), [f"{top}/{rest}" for top in "bcde" for rest in ("1", "2", "x/1")]
    suffix = chance.choice([{}, {"alluxio.underfs.s3.directory.suffix": "_$folder$"}])  # it is not listed in pages
    private = DataSet(shared, ("b/1", "b/x/1", "c/1"), False, **suffix)
    public, granted = DataSet(shared, ("a/1",)), DataSet(shared, ("a/1",))
    data = DataSet(shared, (*names, "f"), **{AGE: "immutable"})
    fs, master, workers = data.fs, data.servers.master, data.servers.workers
    wait_until(lambda: all(any(path.encode() in each for each in data.saved()) for path in data.paths))
    for worker in workers:
        worker.kill()
    removed = [f"{data.top}/{top}{chance.choice(['', '/1', '/x', '/x/1'])}" for top in chance.sample("bcde", 3)]
    for number, path in enumerate(removed):
        if chance.random() < 0.5:
            fs.delete(path, recursive=True, unchecked=True)
        else:
            fs.rename(path, f"{data.top}/moved{number}")
    data.service.client.delete_object(Bucket=data.name, Key="set/f")
    removed.append(f"{data.top}/f")
    with pytest.raises(NotFound):
        fs.delete(removed[-1])
    master.kill()
    data.fail()
    master.start()

    for folder in (f"/{private.name}", private.top, f"{private.top}/b"):
        fs.set_attribute(folder, mode=0o755)
    fs.set_acl(f"{private.top}/b", "MODIFY", ["default:user:ann:r-x"])
    with pytest.raises(FailedPrecondition, match="both adds and removes rights"):
        fs.set_acl(f"{private.top}/b", "MODIFY", ["default:user:ann:---", "default:user:bob:rwx"])
    fs.set_acl(granted.top, "MODIFY", ["default:user:bob:rwx"])  # this loads the unread objects, too
    if chance.random() < 0.5:
        fs.set_acl(granted.top, "REMOVE_DEFAULT", [])
    with pytest.raises(FailedPrecondition, match="would not close them"):
        fs.set_acl(granted.top, "MODIFY", ["default:user:ann:---"])
    fs.set_acl(granted.top, "MODIFY", ["user:ann:---", "default:user:ann:---"], recursive=True)
    for top in (public.top, granted.top):
        fs.set_acl(top, "MODIFY", ["default:user:ann:---"])
    with FileSystem(properties=data.site.certified("ann") | REMOTE) as ann:
        for path in (*private.paths, f"{public.top}/a/cold", f"{granted.top}/a/cold"):
            with pytest.raises(PermissionDenied):
                ann.open_file(path)

    for worker in workers:
        worker.spawn()
    for worker in workers:
        worker.wait_until_ready()

    def content(path):
        with suppress(NotFound, StorageUnavailable):
            return fs.read_bytes(path)
        return None

    gone = [path for path in data.paths if any(has_prefix(path, top) for top in removed)]
    for path in sorted({*data.paths} - {*gone}):
        wait_until(lambda path=path: content(path) == data.content, what=path)
    assert not any(map(content, gone))


def test_a_new_leader_gives_new_objects_the_mode_of_a_changed_bucket(shared):
    """The workers' leases outlive a leader, and would keep the mode that the earlier one has read from the ACL."""
    data, master = DataSet(shared, is_shared=False), shared[0].cluster.master
    bucket, numbers = data.service.client, itertools.count()
    owner = bucket.get_bucket_acl(Bucket=data.name)["Owner"]
    grant = {"Grantee": {"Type": "CanonicalUser", "ID": owner["ID"]}, "Permission": "READ"}
    bucket.put_bucket_acl(Bucket=data.name, AccessControlPolicy={"Owner": owner, "Grants": [grant]})

    def mode_of_new_object():
        data.service.put(data.name, f"set/a/new{(number := next(numbers))}", b"any")
        return data.fs._run(read_owned(data.fs._core, f"{data.top}/a/new{number}")).mode

    assert mode_of_new_object() == 0o700
    master.stop()
    master.start()
    wait_until(lambda: mode_of_new_object() == 0o500)


def test_a_new_default_acl_does_not_reach_what_a_worker_has_forgotten(shared, tmp_path):
    """A full table drops the records of evicted objects. They were read all the same, and must stay private."""
    service, names = shared[1], [f"{number:0200}" for number in range(90)]
    bucket = service.new_bucket()
    for name in names:
        service.put(bucket, f"set/{name}", b"private")
    with (
        cluster.running(tmp_path, worker={"alluxio.worker.lease.table.size": "64KB"}) as servers,
        servers.file_system(user_hostname="client.invalid") as fs,
        servers.file_system(user_hostname="client.invalid", security_login_username="ann") as ann,
    ):
        fs.mount("/m", f"s3://{bucket}/", properties=service.options | {AGE: "immutable"})
        paths = [f"/m/set/{name}" for name in names]
        for path in paths[:5]:
            fs._run(read_owned(fs._core, path))
        fs.free("/m/set", recursive=True)
        assert set(map(fs.read_bytes, paths[5:])) == {b"private"}
        wait_until(lambda: "Owned objects fill" in servers.worker.log_text())
        fs.set_attribute("/m", mode=0o755)
        fs.set_attribute("/m/set", mode=0o755)
        fs.set_acl("/m/set", "MODIFY", ["default:user:ann:r-x"])
        for path in paths[:5]:
            with pytest.raises(PermissionDenied):
                ann.read_bytes(path)


@pytest.mark.full
def test_free_reaches_a_worker_that_restarts(shared):
    data = DataSet(shared)
    for worker in data.servers.workers:
        worker.stop()
    data.fs.free(f"{data.top}/a", recursive=True)
    for worker in data.servers.workers:
        worker.start()
    data.until_blocks(3)
    wait_until(lambda: data.cached() == data.paths[3:])


@pytest.mark.full
def test_listings_confirm_a_shuffled_epoch(shared):
    """Each file would cost a HEAD in each maximum age."""
    data = DataSet(shared, [f"{number % 30}/{number}" for number in range(150)], **{AGE: "10s"})
    shuffled, path_count = random.Random(1), metric(data.servers.master, "Master_TotalPaths")
    for seconds in (12, 22):  # the tree becomes busy, and stays so
        end_s, _ = time.monotonic() + seconds, data.requests()
        wait_until(
            lambda end_s=end_s: (
                all(map(data.fs.read_bytes, shuffled.sample(data.paths, 5))) and time.monotonic() > end_s
            ),
            60,
        )
    requests = Counter(request.split()[0] for request in data.requests())
    assert requests.keys() == {"LIST"} and requests["LIST"] <= 4, requests
    assert metric(data.servers.master, "Master_TotalPaths") <= path_count + 1


@pytest.mark.full
def test_the_checks_of_scattered_objects_count_as_costs_of_the_age(shared):
    """`info doctor` would not name a folder whose readers wait for the bucket."""
    data = DataSet(shared, **{AGE: "1s"})

    def is_named():
        data.read()
        use = data.fs._run(cache_use.ask(data.fs._core.context.master, waits_for_census=False))
        return data.name in str(use["ageCosts"])

    wait_until(is_named, 120)
    assert data.cached() == data.paths
