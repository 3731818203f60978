"""Loads of a bucket's small objects, which get no inodes: a master and two workers as real processes."""

from __future__ import annotations

import json
from contextlib import contextmanager

import pytest

from pyalluxio.wire.blocks.read_frames import WITH_ATTRIBUTES
from tests.support.e2e import cluster as clusters
from tests.support.e2e.worker_processes import calls, metric
from tests.support.storage.generated_bucket import Folder, content, generated_bucket
from tests.support.storage.odd_service import odd_service, s3_error
from tests.support.storage.s3_server import s3_server
from tests.support.waiting import wait_until
from tests.support.worker.damage import flip

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("patient")]

MB = 1 << 20
FOLDERS = {
    folder.name: folder
    for folder in (
        Folder("first", 30, 100),
        Folder("many", 300, 100, per_directory=30),
        Folder("paged", 2100, 100, per_directory=700),
        Folder("mixed/small", 20, 100, archived_count=1, per_directory=5),
        Folder("mixed/small-empty", 3, 0),
        Folder("mixed/large", 1, 5 * MB),
        Folder("private", 4, 100, per_directory=2),
        Folder("damaged", 5, 777),
        Folder("copied", 4, 100, per_directory=2),
        Folder("replicated", 4, 100),
        Folder("slow", 60, 1000, per_directory=7),
        Folder("excess", 30, MB),
    )
}


class Site:
    """A cluster that has the bucket at `/b`."""

    def __init__(self, cluster, bucket, fs):
        self.cluster, self.bucket, self.fs = cluster, bucket, fs

    def load(self, name, **options):
        self.bucket.counts(restart=True)
        self.fs.jobs.ended(self.fs.jobs.load(f"/b/{name}", **options))
        return self.report(name)

    def report(self, name):
        return json.loads(self.fs.load_progress(f"/b/{name}", verbose=True))

    def read(self, name):
        for key in FOLDERS[name].names():
            assert self.fs.read_bytes(f"/b/{key}") == content(key, FOLDERS[name].size_bytes)

    def inode_count(self):
        return metric(self.cluster.master, "Master_TotalPaths")


def counts(report):
    return tuple(report[name] for name in ("mJobState", "mProcessedFileCount", "mLoadedByteCount", "cachedByteCount"))


@contextmanager
def running(folder):
    worker = {"alluxio.worker.ramdisk.size": "10MB", "alluxio.worker.block.scrub.rate": "0"}
    with (
        generated_bucket(list(FOLDERS.values())) as bucket,
        clusters.spread(folder, worker=worker) as cluster,
        cluster.file_system() as fs,
    ):
        options = bucket.options | {"alluxio.underfs.object.store.hedging.enabled": "false"}
        fs.mount("/b", bucket.address, shared=True, properties=options)
        site = Site(cluster, bucket, fs)
        site.load("first")  # each worker fetches some objects twice, and so learns that these ETags are not MD5s
        bucket.counts(restart=True)
        yield site


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with running(tmp_path_factory.mktemp("objects")) as site:
        yield site


def test_a_load_costs_the_leader_nothing_for_each_file(site):
    """A load of ten million files would take the leader four hours, and fill its disk."""
    master, journal = site.cluster.master, "alluxio_journal_log_bytes"
    inode_count, journal_bytes, before = site.inode_count(), metric(master, journal), calls(master)
    report = site.load("many")
    assert (*counts(report), report["totalFileCount"]) == ("SUCCEEDED", 300, 30_000, 0, 300)
    requests, counted = site.bucket.counts(), calls(master) - before
    assert (requests.reads, requests.heads) == (300, 0)
    assert not counted.keys() & {"GetStatus", "GetFileInfo", "CommitBlock", "ReportAttributes"}, counted
    assert counted["OpenFiles"] <= 20
    assert site.inode_count() == inode_count + 1
    assert metric(master, journal) - journal_bytes < 6000  # an inode and its block take over 300

    assert counts(site.load("many")) == ("SUCCEEDED", 300, 0, 30_000)
    before = calls(master)
    site.read("many")
    assert site.fs._run(site.fs._core.context.hits.look_up("/b/many/d000/f000000", WITH_ATTRIBUTES))
    assert not (calls(master) - before).keys() & {"GetStatus", "OpenFiles"}
    assert (site.bucket.counts().reads, site.inode_count()) == (0, inode_count + 1)


def test_a_pattern_finds_its_files_in_all_pages(site):
    """Objects at the end of a page or of a step would be left out, or loaded twice."""
    report = site.load("paged", name_pattern="f...(99.|00.)")
    assert (*counts(report), report["totalFileCount"]) == ("SUCCEEDED", 50, 5000, 0, 50)
    assert site.bucket.counts().reads == 50


def test_only_files_that_need_an_inode_get_one(site):
    """Large, empty and known files would be missing after a load, or a failure would not be named."""
    site.fs.get_status("/b/mixed/small/d000/f000002", load_metadata_type="ALWAYS")
    inode_count, report = site.inode_count(), site.load("mixed")
    assert counts(report) == ("FAILED", 24, 1900 + 5 * MB, 0)
    (failure,) = report["failures"]
    assert failure["path"] == "/b/mixed/small/d000/f000000" and "archive" in failure["reason"]
    assert site.inode_count() - inode_count == 1 + (2 + 3) + (2 + 1)  # archived; empty and large, with their folders
    assert counts(site.load("mixed")) == ("FAILED", 24, 0, 1900 + 5 * MB)


def test_a_closed_folder_is_not_loaded(site):
    """Its user would learn the names and lengths in it from the report."""
    site.fs.set_attribute("/b/private/d001", mode=0o700)
    with site.cluster.file_system(security_login_username="ann") as ann:
        report = Site(site.cluster, site.bucket, ann).load("private")
    assert report["failures"] == [{"path": "/b/private/d001", "reason": "user ann may not list this directory"}]
    assert (report["mLoadedByteCount"], site.bucket.counts().reads) == (200, 2)


def test_verification_mends_objects(site):
    """No master knows their blocks, so `--verify` would report success without having read one."""
    site.load("damaged")
    files = (file for worker in site.cluster.workers for file in (worker.home / "tier/alluxioworker").glob("[0-9]*"))
    flipped, missing, *_ = (file for file in files if file.stat().st_size == 777)
    flip(flipped, 5)
    missing.unlink()
    report = site.load("damaged", verify=True)
    assert (report["mJobState"], report["mProcessedFileCount"], report["mendedBlockCount"]) == ("SUCCEEDED", 5, 2)
    assert report["verifiedByteCount"] + report["mLoadedByteCount"] == 5 * 777
    site.bucket.counts(restart=True)
    site.read("damaged")
    assert site.bucket.counts().reads == 0


def test_the_bandwidth_limits_only_what_is_fetched(site):
    """A group of objects would exceed the limit, or a load of cached files would take as long as the first one."""
    site.bucket.counts(restart=True)
    site.fs.jobs.load("/b/slow", bandwidth=1)
    wait_until(lambda: site.report("slow")["mProcessedFileCount"])
    assert site.fs.stop_load("/b/slow") and site.bucket.counts().reads == 1
    assert (site.load("slow")["mProcessedFileCount"], site.bucket.counts().reads) == (60, 59)
    assert counts(site.load("slow", bandwidth=1)) == ("SUCCEEDED", 60, 0, 60_000)


@pytest.mark.full
def test_other_jobs_find_loaded_objects(site):
    """A copy would lack the files without inodes, or fetch them again."""
    site.load("copied")
    site.bucket.counts(restart=True)
    assert site.fs.jobs.ended(site.fs.jobs.copy("/b/copied", "/copied")).file_count == 4
    assert all(site.fs.read_bytes(f"/{key}") == content(key, 100) for key in FOLDERS["copied"].names())
    assert site.bucket.counts().reads == 0
    site.load("replicated")
    site.cluster.alluxio("fs", "distributedLoad", "--replication", "2", "/b/replicated").check_returncode()
    assert [len(file.blocks[0].locations) for file in site.fs.find("/b/replicated")] == [2] * 4


@pytest.mark.full
def test_objects_of_an_unsteady_bucket_are_loaded_and_moved(site):
    """Throttling would give every object an inode, and a failed listing would look like an empty folder."""
    with s3_server() as service, odd_service(service.endpoint) as odd:
        name, keys = service.new_bucket(), ["a/d/f000001", "a/d/g", "a/e/f", "a/f"]
        for key in keys:
            service.put(name, key, b"stored")
        options = service.options | {
            "alluxio.underfs.s3.endpoint": odd.endpoint,
            "alluxio.underfs.s3.inherit.acl": "false",
        }
        site.fs.mount("/odd", f"s3://{name}/", properties=options)
        odd.answer(lambda request: "list-type" in request.query, s3_error(403, "AccessDenied"), times=2)
        odd.answer(lambda request: request.path.endswith("f000001"), s3_error(503, "SlowDown"), times=5)
        inode_count, job = site.inode_count(), site.fs.jobs.ended(site.fs.jobs.load("/odd"))
        assert (job.file_count, job.failed_file_count, site.inode_count()) == (4, 0, inode_count)

        job = site.fs.jobs.ended(site.fs.jobs.move("/odd/a", "/moved"))
        assert job.file_count == 4, job.failures
        assert {site.fs.read_bytes(f"/moved/{key[2:]}") for key in keys} == {b"stored"}
        assert not any(site.fs.exists(f"/odd/{key}") for key in keys) and not {*keys} & {*service.keys(name)}


def test_a_load_that_does_not_fit_fails(site):
    """No master hears of these evictions, so the load would report success."""
    report = site.load("excess")
    files = [file for worker in site.cluster.workers for file in (worker.home / "tier/alluxioworker").glob("[0-9]*")]
    cached_count = sum(file.stat().st_size == MB for file in files)
    assert report["mJobState"] == "FAILED"
    assert report["mFailureReason"]["message"].startswith(f"Only {cached_count} of 30 files are cached")


@pytest.mark.full
def test_a_load_survives_its_master_and_a_worker(tmp_path):
    """The cursor is in a folder without an inode, and only the lost worker knew what it had."""
    with running(tmp_path) as site:
        site.fs.jobs.load("/b/paged", bandwidth=20_000)
        wait_until(lambda: site.report("paged")["mProcessedFileCount"] >= 1300, 120)
        inode_count = site.inode_count()
        site.cluster.master.kill()
        site.cluster.master.start()
        wait_until(lambda: site.report("paged")["mJobState"] != "RUNNING", 120)
        state, file_count, loaded_bytes, cached_bytes = counts(site.report("paged"))
        assert (state, file_count, loaded_bytes + cached_bytes) == ("SUCCEEDED", 2100, 210_000)
        assert site.inode_count() == inode_count
        assert site.bucket.counts().reads <= 2100 + 32  # those under way end with their calls

        site.fs.jobs.load("/b/slow", bandwidth=10_000)
        wait_until(lambda: site.report("slow")["mProcessedFileCount"] >= 10)
        site.cluster.workers[1].kill()
        assert counts(site.load("slow"))[:2] == ("SUCCEEDED", 60)
        assert sum(file.stat().st_size == 1000 for file in site.cluster.tier.glob("[0-9]*")) == 60


@pytest.mark.full
def test_pinned_and_expiring_objects_get_inodes(tmp_path):
    """They would be cached where the masters can neither keep nor free them."""
    with running(tmp_path) as site:
        site.fs.set_attribute("/b/private/d000", pinned=True)
        site.fs.set_attribute("/b/private/d001", ttl_ms=3_600_000, ttl_action="FREE")
        assert counts(site.load("private"))[:2] == ("SUCCEEDED", 4)
        inode_count = site.inode_count()
        assert [len(file.blocks[0].locations) for file in site.fs.find("/b/private")] == [1] * 4
        assert site.inode_count() == inode_count
