"""Many small files at once, which is what data sets for training are."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.support.e2e import cluster

pytestmark = [pytest.mark.e2e, pytest.mark.full]

FILES = 48


@pytest.mark.parametrize("short_circuit", ["true", "false"])
def test_small_files_take_little_room(tmp_path: Path, short_circuit: str) -> None:
    """If each reserved a whole block while it is written, a worker of 256 MB would refuse the fifth."""
    with (
        cluster.running(tmp_path, worker={"alluxio.worker.ramdisk.size": "256MB"}) as running,
        running.file_system(user_short_circuit_enabled=short_circuit) as fs,
        ThreadPoolExecutor(FILES) as pool,
    ):
        for size in (5, 3 << 20):
            written = [pool.submit(fs.write_bytes, f"/{size}/{n}", bytes(size), recursive=True) for n in range(FILES)]
            assert [one.result() for one in written] == [None] * FILES
