"""A table is read while the leading master and a worker die: analysts must not notice."""

from __future__ import annotations

import asyncio
import threading
from pathlib import Path
from typing import Any

import numpy
import pandas
import pytest

from pyalluxio.fsspec import AlluxioFileSystem
from tests.support.e2e import quorum
from tests.support.e2e.cluster import Cluster
from tests.support.scale import IS_FULL

pytestmark = [pytest.mark.e2e, pytest.mark.full]

FILES = 200 if IS_FULL else 60
ROWS = 5_000


def test_read_parquet_while_the_leader_and_a_worker_die(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """They die in the middle, by SIGKILL: the leader at a quarter of the files, the worker at half."""
    with quorum.running(tmp_path / "masters") as masters:
        around = Cluster(tmp_path / "workers", masters.client, masters.masters[0])
        workers = [around.add_worker() for _ in range(2)]
        try:
            options = {"properties": masters.client}
            fs = AlluxioFileSystem(**options)
            chance = numpy.random.default_rng(7)
            parts = [pandas.DataFrame({"file": number, "value": chance.random(ROWS)}) for number in range(FILES)]
            for number, part in enumerate(parts):
                with fs.open(f"/table/{number:03}.parquet", "wb", write_type="CACHE_THROUGH") as file:
                    part.to_parquet(file)

            leader = asyncio.run(masters.leader())
            victims = {FILES // 4: leader, FILES // 2: workers[0]}
            opened = 0
            counting = threading.Lock()
            open_file = AlluxioFileSystem._open

            def counted(self: AlluxioFileSystem, *args: Any, **wanted: Any) -> Any:
                nonlocal opened
                with counting:
                    opened += 1
                    victim = victims.pop(opened, None)
                if victim is not None:
                    victim.kill()
                return open_file(self, *args, **wanted)

            monkeypatch.setattr(AlluxioFileSystem, "_open", counted)
            table = pandas.read_parquet("alluxio:///table", storage_options=options)
            assert not victims
            assert [leader.is_running, workers[0].is_running, workers[1].is_running] == [False, False, True]
            pandas.testing.assert_frame_equal(table, pandas.concat(parts, ignore_index=True))
        finally:
            for worker in workers:
                print(f"--- {worker.home.name}\n{worker.last_words(15)}")
                if worker.is_running:
                    worker.kill()
