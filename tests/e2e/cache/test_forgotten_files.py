"""Files pass through a cache that is smaller than their folder: the masters keep the inodes of the cached ones only."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from pyalluxio.errors import Aborted
from pyalluxio.master.forgetting.forgetting import BUDGET, GRACE
from tests.support.e2e import cluster
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

FILE_COUNT, FILE_BYTES, CACHED_COUNT = 100, 100_000, 20


def test_inodes_follow_the_cache_and_open_readers_continue(tmp_path: Path) -> None:
    (stored := tmp_path / "stored/many").mkdir(parents=True)
    for number in range(FILE_COUNT):
        (stored / str(number)).write_bytes(bytes([number]) * FILE_BYTES)
    (stored / "open").write_bytes(content := random.Random(1).randbytes(40 << 20))
    master = {BUDGET: "1", GRACE: "200ms", "alluxio.user.block.size.bytes.default": "1MB"}
    worker = {"alluxio.worker.ramdisk.size": str(CACHED_COUNT * FILE_BYTES)}
    with cluster.running(tmp_path / "c", master=master, worker=worker) as one, one.file_system() as fs:
        fs.mount("/m", str(stored.parent))
        with fs.open_file("/m/many/open", read_type="NO_CACHE") as file:
            opened, beginning = file.status, file.read(1000)
            for number in range(FILE_COUNT):
                for _ in range(3):
                    assert fs.read_bytes(f"/m/many/{number}") == bytes([number]) * FILE_BYTES
            wait_until(lambda: 0 < fs.get_status("/m/many").length <= CACHED_COUNT, what="only cached files' inodes")
            fs.free("/m/many", recursive=True)
            wait_until(lambda: not fs.get_status("/m").length, what="no inodes")
            assert beginning + file.read() == content
        now = fs.get_status("/m/many/open")
        assert (now.file_id == opened.file_id, now.stable_id == opened.stable_id) == (False, True)
        with pytest.raises(Aborted):
            fs.write_bytes(now.path, b"new", if_file_id=opened.file_id)
        assert len(fs.list_status("/m/many")) == FILE_COUNT + 1
