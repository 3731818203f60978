"""The leader's calls and journal bytes in each phase of a training job; `jobs/test_load_objects.py` has the load.

If either grew with the files, more hosts would not read more of them.
"""

from __future__ import annotations

import random
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import fsspec
import pytest

from tests.support.e2e import cluster as clusters
from tests.support.e2e.epochs import REMOTE
from tests.support.e2e.worker_processes import calls, metric
from tests.support.storage.generated_bucket import Folder, content, generated_bucket

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("patient")]

COUNT = 300
FOLDERS = {
    folder.name: folder
    for folder in (
        Folder("warm", 30, 100),
        Folder("flat", COUNT, 100),
        Folder("classes", COUNT, 100, per_directory=10),
        Folder("twice", COUNT, 60_000),
    )
}
# Parts of the names of those calls that follow the time, and not the files.
TIMED = ("RenewLease", "ReportReads", "Heartbeat", "WorkerInfoList", "PinnedFileIds", "Config")


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with (
        generated_bucket(list(FOLDERS.values())) as bucket,
        clusters.spread(tmp_path_factory.mktemp("costs"), worker={"alluxio.worker.ramdisk.size": "4MB"}) as cluster,
        cluster.file_system() as admin,
    ):
        admin.mount("/b", bucket.address, shared=True, properties=bucket.options)
        fs = fsspec.filesystem("alluxio", properties=cluster.client | REMOTE, skip_instance_cache=True)
        epoch(fs, "warm")
        yield cluster.master, fs, bucket


def epoch(fs, name):
    keys, length = list(FOLDERS[name].names()), FOLDERS[name].size_bytes
    random.Random(1).shuffle(keys)
    with ThreadPoolExecutor(4) as threads:
        assert all(threads.map(lambda key: fs.cat_file(f"/b/{key}") == content(key, length), keys))


@contextmanager
def at_most(master, *, call_count, journal_bytes):
    """A single inode with its block takes over 300 bytes."""
    before, journaled = calls(master), metric(master, "alluxio_journal_log_bytes")
    yield
    counted = {rpc: count for rpc, count in (calls(master) - before).items() if not any(each in rpc for each in TIMED)}
    assert sum(counted.values()) <= call_count, counted
    assert metric(master, "alluxio_journal_log_bytes") - journaled <= journal_bytes, counted


def test_listings_epochs_and_missing_names(site):
    master, fs, bucket = site
    for _ in range(2):
        with at_most(master, call_count=5, journal_bytes=2000):
            assert len(paths := fs.find("/b/flat")) == COUNT
        with at_most(master, call_count=10, journal_bytes=2000):
            epoch(fs, "flat")
    bucket.counts(restart=True)
    began_s = time.monotonic()
    with at_most(master, call_count=30, journal_bytes=2000):
        assert not any(fs.exists(f"{path}.txt") for path in paths)
    listing_ages = 1 + (time.monotonic() - began_s) // 5
    assert bucket.counts().listings <= 55 * listing_ages, "the two workers share 32 probes"


def test_a_first_epoch_with_ten_files_in_each_folder(site):
    master, fs, _ = site
    with at_most(master, call_count=20, journal_bytes=4000):
        epoch(fs, "classes")


def test_epochs_over_twice_the_cache(site):
    master, fs, bucket = site
    for _ in range(2):
        bucket.counts(restart=True)
        with at_most(master, call_count=10, journal_bytes=2000):
            epoch(fs, "twice")
        assert bucket.counts().reads > COUNT / 2
