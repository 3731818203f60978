"""A reader that is killed must not leave a worker fetching the rest of its file."""

from __future__ import annotations

import contextlib
import os
import subprocess
from pathlib import Path

import pytest

from tests.support.e2e import cluster
from tests.support.e2e.up import PROGRAM
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

MB = 1 << 20


def has_open(pid: int, file: Path) -> bool:
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            if descriptor.samefile(file):
                return True
    return False


def test_the_fetch_ends_with_its_reader(tmp_path: Path) -> None:
    with cluster.running(tmp_path) as served:
        file = served.ufs / "large"
        file.touch()
        os.truncate(file, 100_000 * MB)
        environment = cluster.environment({**served.client, "alluxio.home": str(tmp_path)})
        with subprocess.Popen([*PROGRAM, "fs", "cat", "/large"], env=environment, stdout=subprocess.PIPE) as reader:
            assert reader.stdout.read(4 * MB) == bytes(4 * MB)
            reader.kill()
        wait_until(lambda: not has_open(served.worker.pid, file), what="the end of the fetch")
        read_bytes = int(Path(f"/proc/{served.worker.pid}/io").read_text().split()[1])
        assert read_bytes < 500 * MB
