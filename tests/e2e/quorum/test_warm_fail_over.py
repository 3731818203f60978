"""What a fail-over of three real masters costs the bucket."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from pyalluxio import FileSystem
from tests.support.e2e import quorum
from tests.support.storage.generated_bucket import Folder, generated_bucket

pytestmark = [pytest.mark.e2e, pytest.mark.full]

PROPERTIES = {
    "alluxio.underfs.metadata.max.age": "1h",
    "alluxio.underfs.listing.max.age": "1h",
    "alluxio.master.standby.heartbeat.interval": "50ms",
    "alluxio.master.worker.connect.wait.time": "0",
}


def test_a_new_leader_answers_for_a_warm_cache_without_the_bucket(tmp_path: Path) -> None:
    """Each file and folder in use was asked for again, all in the same seconds."""
    folder = Folder("table", 600, 10, per_directory=3)
    paths = [f"/b/{key}" for key in folder.names()]
    with (
        generated_bucket([folder]) as bucket,
        quorum.running(tmp_path, properties=PROPERTIES) as masters,
        FileSystem(properties=masters.client) as fs,
    ):

        def request_count() -> int:
            for path in paths[::3]:
                assert len(fs.list_status(path.rpartition("/")[0])) == 3
            assert all(fs.get_status(path).length == 10 for path in paths)
            counts = bucket.counts(restart=True)
            return counts.heads + counts.listings

        leader = asyncio.run(masters.leader())
        fs.mount("/b", bucket.address, read_only=True, properties=bucket.options)
        for path in paths[::3]:
            fs.list_status(path.rpartition("/")[0], sync_interval_ms=0)
        assert request_count() >= 200
        assert request_count() == 0
        leader.kill()
        assert request_count() == 0
