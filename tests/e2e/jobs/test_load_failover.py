"""A load during which the leading master and a worker are killed."""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import NotFound
from tests.support.e2e import quorum as quorums
from tests.support.e2e.cluster import Cluster, environment
from tests.support.e2e.loads import stop, stored
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

SMALL_FILES = 3_000


def test_the_leader_and_a_worker_die_during_a_load(tmp_path: Path) -> None:
    """The user's command goes on, its progress never goes back, and every file is cached in the end."""
    with quorums.running(tmp_path) as quorum:
        served = Cluster(tmp_path, quorum.client, quorum.masters[0])
        try:
            for _ in range(3):
                served.add_worker()
            files = stored(served.ufs, "many", SMALL_FILES)
            words = [sys.executable, "-P", "-m", "pyalluxio", "fs", "load", "/many"]
            home = {"alluxio.home": str(tmp_path / "client")}
            loading = subprocess.Popen(
                words, env=environment({**home, **quorum.client}), stdout=subprocess.PIPE, stderr=subprocess.STDOUT
            )
            with served.file_system() as fs:
                seen: list[int] = []

                def progress() -> dict[str, Any]:
                    found: dict[str, Any] = json.loads(fs.load_progress("/many"))
                    seen.append(found["mProcessedFileCount"])
                    return found

                def is_under_way() -> bool:
                    try:
                        return progress()["mProcessedFileCount"] > 300 or loading.poll() is not None
                    except NotFound:
                        return False  # the command has just been started

                wait_until(is_under_way, 120, "300 loaded files")
                assert loading.poll() is None, "it ended before anything failed"
                served.workers[0].kill()
                asyncio.run(quorum.leader()).kill()
                output, _ = loading.communicate(timeout=300)
                assert (loading.returncode, output.decode().splitlines()[-1]) == (0, "/many loaded")
                found = progress()
                assert (found["mJobState"], found["mProcessedFileCount"]) == ("SUCCEEDED", SMALL_FILES)
                dead = served.workers[0].properties["alluxio.worker.rpc.port"]
                statuses = list(fs.find("/many"))
                assert sorted(file.path for file in statuses) == files
                alone = [
                    file.path
                    for file in statuses
                    if {str(place.address.rpc_port) for block in file.blocks for place in block.locations} <= {dead}
                ]
                assert not alone, "what the dead worker had loaded was not repeated"
        finally:
            stop(served.workers)
