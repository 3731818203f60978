"""A worker whose clients keep more files open than it has descriptors."""

from __future__ import annotations

import random
import resource
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.e2e.cluster import running

pytestmark = [pytest.mark.e2e, pytest.mark.full]

SIZE, COUNT, LIMIT = 100_000, 1800, 1024


def test_open_files_beyond_the_limit_lose_nothing(tmp_path: Path) -> None:
    """Each block that the worker could not open was deleted, although no other copy existed."""
    own_hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (own_hard, own_hard))
    files = {f"/f{number}": random.Random(number).randbytes(SIZE) for number in range(COUNT)}
    with running(tmp_path / "cluster") as cluster, cluster.file_system() as fs:
        for path, data in files.items():
            fs.write_bytes(path, data, write_type="MUST_CACHE")
        resource.prlimit(cluster.worker.pid, resource.RLIMIT_NOFILE, (LIMIT, LIMIT))
        with ExitStack() as opened:
            for path, data in files.items():
                # With this read type the worker locks each block, as it does for official clients.
                assert opened.enter_context(fs.open(path, "rb", read_type="CACHE_PROMOTE")).read(10) == data[:10]
        assert all(fs.read_bytes(path) == data for path, data in files.items())
