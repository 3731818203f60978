"""Workers answer misses, and revalidate by themselves: real processes in secure mode, in front of a bucket."""

from __future__ import annotations

import itertools
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.client.admin import cache_use
from pyalluxio.client.read.predictors.interface import GuessedFiles
from pyalluxio.errors import NotFound, PermissionDenied
from pyalluxio.wire.blocks.read_frames import FETCHES, ONLY_WHOLE, WITH_ATTRIBUTES, WITH_STATUS
from tests.support.e2e import secure
from tests.support.e2e.bucket_front import Front, backdated
from tests.support.e2e.epochs import REMOTE
from tests.support.e2e.worker_processes import calls, metric, until_serving
from tests.support.storage.odd_service import odd_service, s3_error
from tests.support.storage.s3_server import s3_server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.usefixtures("patient")

AGE = "alluxio.underfs.metadata.max.age"


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    folder = tmp_path_factory.mktemp("objects")
    with (
        s3_server() as service,
        odd_service(service.endpoint) as aged,
        secure.running(folder, worker={"alluxio.worker.serving.processes": "2"}) as site,
        FileSystem(properties=site.certified("root") | REMOTE) as root,
        FileSystem(properties=site.certified("ann") | REMOTE) as ann,
    ):
        until_serving(site.cluster.worker, 1)
        # The worker learns the leader's key from its first Authorize. Readers that come during that call cause another.
        root.write_bytes("/key", b"any", mode=0o644, write_type="MUST_CACHE")
        with ann.open_file("/key", status=ann.get_status("/key")) as file:
            assert file.read() == b"any"
        wait_until(lambda: calls(site.cluster.master)["Authorize"], what="the question for the key")
        aged.change(lambda request: request.method in ("GET", "HEAD"), backdated)
        with odd_service(aged.endpoint) as recorder:
            yield site, service, recorder, root, ann


class Tree(Front):
    """The folder `set` in a bucket of its own, which all users may read."""

    def __init__(self, shared, **properties):
        self.site, service, recorder, root, self.ann = shared
        super().__init__(service, recorder, self.site.cluster, root, None, service.new_bucket())
        self.top, self._numbers = f"/{self.name}/set", itertools.count()
        properties |= {
            "alluxio.underfs.s3.endpoint": recorder.endpoint,
            "alluxio.underfs.object.store.hedging.enabled": "false",
        }
        root.mount(f"/{self.name}", f"s3://{self.name}/", shared=True, properties=service.options | properties)

    def put(self, name="", content=b"stored"):
        name = name or f"{next(self._numbers) * 7919 % 1009}/file"
        self.service.put(self.name, f"set/{name}", content)
        return f"{self.top}/{name}"

    def at_worker(self, path, fs=None):
        fs = fs or self.ann
        hit = fs._run(fs._core.context.hits.look_up(path, FETCHES | ONLY_WHOLE, 0, 100))
        return hit and hit.data

    def until_leased(self, paths):
        look_up = self.ann._core.context.hits.look_up
        wait_until(lambda: None not in [self.ann._run(look_up(path, 0)) for path in paths], what="leases")

    def open(self):
        """Read until the worker has a lease here."""
        paths = [self.put() for _ in range(8)]
        assert set(map(self.ann.read_bytes, paths)) == {b"stored"}
        self.until_leased(paths[-1:])
        self.requests()

    def until_cached(self, paths):
        def is_cached(path):
            return self.fs.exists(path, load_metadata_type="NEVER") and self.fs.get_status(path).in_alluxio_percentage

        wait_until(lambda: all(map(is_cached, paths)), what="cached files")

    def of_objects(self):
        return Counter(method for request in self.requests() if (method := request.split()[0]) != "LIST")


@pytest.fixture(scope="module")
def tree(shared):
    """It has some files that differ from their objects."""
    tree = Tree(shared)
    tree.fs.set_attribute(tree.put("private"), mode=0o600)
    tree.put("closed/known")
    tree.put("output/part")
    tree.fs.set_attribute(f"{tree.top}/closed", mode=0o700)
    tree.put("inherits/known")
    tree.fs.set_acl(f"{tree.top}/inherits", "MODIFY", ["default:user:ann:---"])
    options = {"write_type": "ASYNC_THROUGH", "persistence_wait_ms": 3_600_000}
    tree.fs.write_bytes(tree.put("newer"), b"written", overwrite=True, **options)
    tree.fs.append(tree.put("log"), b" and more", **options)
    tree.fs.mount(f"{tree.top}/mounted", f"s3://{tree.service.new_bucket()}/", properties=tree.service.options)
    tree.open()
    return tree


@pytest.mark.parametrize("way", ["read_bytes", "open", "announced"])
def test_new_files_take_one_request_and_no_call(shared, way):
    """The leader would limit the misses of the whole cluster, or the files would not be cached."""
    (tree := Tree(shared)).open()
    paths, fs, master = [tree.put() for _ in range(40)], tree.ann, tree.servers.master

    def read(path):
        if way != "open":
            return fs.read_bytes(path)
        with fs.open_file(path) as file:
            assert file.status.has_id
            return file.read()

    tree.requests()
    before, paths_before = calls(master), metric(master, "Master_TotalPaths")
    with fs.prefetch(paths if way == "announced" else ()), ThreadPoolExecutor(8) as threads:
        assert set(threads.map(read, paths)) == {b"stored"}
    counted = calls(master) - before
    assert not counted.keys() & {"GetStatus", "CommitBlock", "Authorize", "OpenFiles"}, counted
    assert metric(master, "Master_TotalPaths") == paths_before
    tree.until_cached(paths)
    assert set(map(read, paths)) == {b"stored"}
    assert tree.of_objects() == {"GET": len(paths)}
    assert tree.fs.get_status(paths[0]).last_access_time_ms > 1.7e12 or way == "announced"


def test_the_first_file_of_a_bucket_takes_one_request_and_one_call(shared, tree):
    new, master = Tree(shared), tree.servers.master
    path, before, _ = new.put(), calls(master), new.requests()
    assert new.at_worker(path) == b"stored"
    assert [each for each in new.requests() if "set" in each] == [f"GET {path.split('/', 2)[2]}"]
    counted = calls(master) - before
    assert (counted["OpenFiles"], counted["GetStatus"]) == (1, 0)


def test_a_crowd_shares_one_request_across_the_processes_of_a_worker(tree):
    paths = [tree.put() for _ in range(5)]
    tree.requests()
    with ThreadPoolExecutor(8) as threads:
        assert set(threads.map(tree.ann.read_bytes, sorted(paths * 8))) == {b"stored"}
    assert tree.of_objects() == {"GET": len(paths)}


def test_a_known_file_that_is_not_cached_comes_with_one_request(tree):
    tree.fs.get_status(path := tree.put(), confirm_absence=True)
    tree.requests()
    assert (tree.at_worker(path), tree.of_objects()) == (b"stored", {"GET": 1})


def test_the_namespace_wins_over_the_bucket(tree):
    """A user would read what is closed to it, or a version that was replaced."""
    for path in (f"{tree.top}/private", *map(tree.put, ("closed/new", "inherits/new", "mounted/hidden"))):
        with pytest.raises(PermissionDenied):
            tree.ann.read_bytes(path)
    assert tree.ann.read_bytes(f"{tree.top}/newer") == b"written"
    assert tree.ann.read_bytes(f"{tree.top}/log") == b"stored and more"
    tree.service.put(tree.name, "outside", b"secret")
    for name in ("../outside", "closed//new", "./private", "x/../private", "private/"):
        assert tree.at_worker(f"{tree.top}/{name}") is None
    assert tree.at_worker(tree.put("file.alluxio.0x0123456789ABCDEF.tmp")) is None
    token = tree.site.token("ann", paths=[f"{tree.top}/allowed"])
    with FileSystem(properties=tree.site.with_token(token.secret) | REMOTE) as limited:
        assert tree.at_worker(tree.put(), limited) is None  # the first request on its link
        wait_until(lambda: tree.at_worker(tree.put("allowed/file"), limited))
        assert tree.at_worker(tree.put(), limited) is None


def test_a_listing_has_a_new_file_that_was_read(tree):
    """A job would see `_SUCCESS`, and then a listing without it."""
    assert len(tree.fs.list_status(f"{tree.top}/output", with_ids=False)) == 1
    assert tree.at_worker(tree.put("output/young")) == b"stored"
    assert len(tree.fs.list_status(f"{tree.top}/output", with_ids=False)) == 2


def test_a_reader_by_block_joins_a_fetch_by_path(tree):
    """Official and older clients would have the file fetched again."""
    path = tree.put()
    tree.requests()
    assert tree.at_worker(path) == b"stored"
    with tree.ann.open_file(path, status=tree.ann.get_status(path, confirm_absence=True)) as file:
        assert file.read() == b"stored"
    assert tree.of_objects()["GET"] == 1


def test_a_listed_file_takes_one_request_with_its_attributes(tree):
    """This is what the S3 endpoint asks for."""
    path, fs = tree.put("listed/file"), tree.ann
    fs.list_status(f"{tree.top}/listed", load_metadata_type="ALWAYS")
    tree.requests()
    hit = fs._run(fs._core.context.hits.look_up(path, FETCHES | WITH_STATUS | WITH_ATTRIBUTES, -4, 4))
    assert (hit.data, tree.of_objects()) == (b"ored", {"GET": 1})


def test_a_fetch_counts_for_the_user_who_has_caused_it(tree):
    """What a mounted folder has only looked up counted for the last reader of any file."""

    def counts():
        use = tree.fs._run(cache_use.ask(tree.fs._core.context.master, waits_for_census=False))
        return [(row["missBytes"], row["fetchedBytes"]) for row in use["users"] if row["name"] == "bob"]

    with FileSystem(properties=tree.site.certified("bob") | REMOTE) as bob:
        wait_until(lambda: tree.at_worker(tree.put(), bob))
        assert tree.at_worker(tree.put())
        assert bob._run(bob._core.context.hits.look_up(tree.put(content=bytes(100)), FETCHES | WITH_STATUS))
    wait_until(lambda: counts() == [(6, 106)])


@pytest.mark.parametrize("change", ["chmod", "chmod above", "create", "rename into", "delete"])
def test_a_change_voids_the_request_first(shared, change):
    """A request under way would deliver a private file, or bring a deleted one back."""
    tree, has_arrived, may_go_on = Tree(shared), threading.Event(), threading.Event()
    fs, path, source = tree.fs, f"{tree.top}/file", f"/{tree.name}/source"
    fs.write_bytes(source, b"secret", mode=0o600, write_type="THROUGH")
    if change not in ("create", "rename into"):
        tree.put("file")
    tree.open()

    def late(request):
        early = tree.recorder.forwarded(request)
        has_arrived.set()
        assert may_go_on.wait(30)
        return early if change == "delete" else tree.recorder.forwarded(request)

    tree.recorder.serve(lambda request: request.path == path, late, times=1)
    with ThreadPoolExecutor(1) as thread:
        reading = thread.submit(tree.ann.read_bytes, path)
        assert has_arrived.wait(30)
        {
            "chmod": lambda: fs.set_attribute(path, mode=0o600),
            "chmod above": lambda: fs.set_attribute(f"/{tree.name}", mode=0o700),
            "create": lambda: fs.write_bytes(path, b"secret", mode=0o600, write_type="THROUGH"),
            "rename into": lambda: fs.rename(source, path),
            "delete": lambda: fs.delete(path),
        }[change]()
        may_go_on.set()
        assert isinstance(reading.exception(), NotFound if change == "delete" else PermissionDenied)
    assert tree.at_worker(path) is None


def test_a_hand_over_brings_no_deleted_file_back(shared):
    """A job that reads its input and then deletes it would find it again."""
    tree = Tree(shared, **{AGE: "immutable"})
    deleted, kept = tree.put(), tree.put()
    tree.open()
    assert tree.at_worker(deleted) == tree.at_worker(kept) == b"stored"
    tree.fs.delete(deleted)
    tree.until_cached([kept])
    assert not tree.fs.exists(deleted)


def test_a_listing_answers_for_many_missing_names(shared):
    """Each missing chunk of a sparse array would cost a request."""
    tree = Tree(shared)
    tree.open()
    assert tree.ann.read_bytes(tree.put("large", bytes(2 << 20))) == bytes(2 << 20)
    tree.requests()
    before, began_s = calls(tree.servers.master), time.monotonic()
    for number in range(200):
        with pytest.raises(NotFound):
            tree.ann.read_bytes(f"{tree.top}/missing{number}")
    ages = 1 + (time.monotonic() - began_s) // 5
    assert len(tree.requests()) <= ages * (32 + 16)
    assert (calls(tree.servers.master) - before)["GetStatus"] <= ages * 4


@pytest.mark.parametrize("asked", ["worker", "leader"])
@pytest.mark.parametrize("is_guess", [True, False], ids=["guessed", "announced"])
def test_prefetching_of_missing_files_hides_no_new_one(shared, asked, is_guess):
    """The prefetcher follows a listing that may be old. Its lookups must not count like opens of missing names."""
    tree = Tree(shared)
    tree.open()
    ttl = {"alluxio.user.file.create.ttl": "1d"} if asked == "leader" else {}  # objects then need inodes
    with FileSystem(properties=tree.site.certified("ann") | REMOTE | ttl) as fs:
        scheduler = fs._core.prefetcher.scheduler

        async def prefetch():
            guess = GuessedFiles([f"{tree.top}/deleted{number}" for number in range(64)], print)
            for path in guess.paths:
                scheduler.want(path, guess=guess if is_guess else None)
            await scheduler.tasks.wait(30)

        assert fs.read_bytes(tree.put("first")) == b"stored"
        fs._run(prefetch())
        fs.list_status(tree.top)
        for number in range(31):  # one fewer than the limit
            with pytest.raises(NotFound):
                fs.read_bytes(f"{tree.top}/missing{number}")
        assert fs.read_bytes(tree.put("new")) == b"stored"


@pytest.mark.parametrize("way", ["read_bytes", "open", "damaged"])
def test_the_first_bytes_of_a_longer_file_are_fetched_once(shared, way):
    """A slow line carried up to twice the file. Those bytes must not escape the comparison with its MD5."""
    tree, content, lengths = Tree(shared), bytes(range(251)) * 6000, []
    path = tree.put(content=content)

    def counted(request, answer):
        lengths.append(len(answer.body))
        return replace(answer, body=b"!" + answer.body[1:]) if way == "damaged" and len(lengths) == 1 else answer

    tree.open()
    tree.recorder.change(lambda request: (request.method, request.path) == ("GET", path), counted)
    if way == "open":
        with tree.ann.open_file(path) as file:
            assert file.read() == content
    else:
        assert tree.ann.read_bytes(path) == content
    assert lengths[0] < len(content) and sum(lengths) == len(content) * (2 if way == "damaged" else 1)


def test_a_writer_in_the_folder_only_affects_its_own_file(shared):
    """Readers would get the object, which lacks the new bytes until they are persisted."""
    tree = Tree(shared)
    path = tree.put()
    tree.open()
    assert tree.at_worker(path) == b"stored"
    tree.fs.append(path, b" and more", write_type="ASYNC_THROUGH", persistence_wait_ms=3_600_000)
    assert tree.at_worker(tree.put()) == b"stored"
    assert tree.ann.read_bytes(path) == b"stored and more"


def test_workers_revalidate(shared):
    """Each file of an epoch would cost the leader a request; or an old version would stay, or an outage stop hits."""
    tree, master = Tree(shared, **{AGE: "2s"}), shared[0].cluster.master
    same, replaced, deleted, *_, announced = paths = [tree.put() for _ in range(7)]
    tagged = {"x-amz-tagging-count": "1"}  # a check must not ask for the tags
    tree.recorder.change(lambda each: each.path == same, lambda _, to: replace(to, headers={**to.headers, **tagged}))
    assert all(map(tree.ann.read_bytes, paths))
    tree.until_leased(paths)
    end_s = time.monotonic() + 2
    wait_until(lambda: time.monotonic() > end_s, what="the maximum age")
    tree.put(replaced.removeprefix(f"{tree.top}/"), b"STORED")
    tree.service.client.delete_object(Bucket=tree.name, Key=deleted.split("/", 2)[2])
    before, _ = calls(master), tree.requests()
    with ThreadPoolExecutor(4) as threads:
        assert set(threads.map(tree.ann.read_bytes, [same] * 8)) == {b"stored"}
    assert (tree.of_objects(), (calls(master) - before)["GetStatus"]) == ({"HEAD": 1}, 0)
    with tree.ann.prefetch([announced]):
        wait_until(lambda: any(each.path == announced for each in tree.recorder.requests), what="a check ahead")
    assert (tree.of_objects(), (calls(master) - before)["GetStatus"]) == ({"HEAD": 1}, 0)
    assert tree.ann.read_bytes(replaced) == b"STORED"
    with pytest.raises(NotFound):
        tree.ann.read_bytes(deleted)
    tree.recorder.answer(lambda request: request.path.startswith(f"/{tree.name}"), s3_error(503, "ServiceUnavailable"))
    assert [tree.ann.read_bytes(path) for path in paths[3:6]] == [b"stored"] * 3
