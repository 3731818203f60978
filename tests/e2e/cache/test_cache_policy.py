"""The policy in a worker's process: what it has learned outlasts a restart, and the annotator selects LRU."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.e2e import cluster
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

DATA = bytes(1 << 20)
WORKER = {"alluxio.worker.ramdisk.size": "4MB"}


def test_a_restart_keeps_the_order_and_the_annotator_selects_lru(tmp_path: Path) -> None:
    with (
        cluster.running(tmp_path, worker=WORKER) as running,
        running.file_system(user_short_circuit_enabled="false") as fs,
    ):
        for name in "abcdef":
            (running.ufs / name).write_bytes(DATA)
        names = {str(fs.get_status(f"/{name}").block_ids[0]): name for name in "abcdef"}

        def read(order: str, then_cached: str) -> None:
            assert all(fs.read_bytes(f"/{name}") == DATA for name in order)
            wait_until(lambda: {names[path.name] for path in running.tier.glob("[0-9]*")} == set(then_cached))

        read("abcd", "abcd")
        read("dcba" * 2, "abcd")
        running.worker.stop()
        running.worker.start()
        read("ee", "abce")  # by their ids, a would be the oldest
        running.worker.stop()
        running.worker.properties["alluxio.worker.block.annotator.class"] = (
            "alluxio.worker.block.annotator.LRUAnnotator"
        )
        running.worker.start()
        read("f", "abef")
