"""A load of a hundred thousand small files from a bucket, during which the leader and a worker are killed."""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import AlluxioError, NotFound
from tests.support.e2e import quorum as quorums
from tests.support.e2e.cluster import Cluster, environment
from tests.support.e2e.loads import memory_mb, stop
from tests.support.scale import IS_FULL, rounds
from tests.support.storage.generated_bucket import Folder, generated_bucket
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(3600)]

FILES = rounds("PYALLUXIO_LOADED_FILES", 100_000)
ARCHIVED = 5
GROWTH_MAX_MB = 50
LOAD_TIMEOUT_S = 3000


@pytest.mark.skipif(not IS_FULL, reason="it takes many minutes: PYALLUXIO_FULL=1")
def test_every_file_arrives_and_no_process_grows(tmp_path: Path) -> None:
    """Loads of millions of files are why people leave other job services: they fail, or fill the memory."""
    root = "alluxio.master.mount.table.root"
    with generated_bucket([Folder("many", FILES, 1000, ARCHIVED)]) as bucket:
        options = {f"{root}.ufs": bucket.address} | {f"{root}.option.{key}": one for key, one in bucket.options.items()}
        with quorums.running(tmp_path, properties=options) as quorum:
            served = Cluster(tmp_path, quorum.client, quorum.masters[0])
            try:
                for _ in range(3):
                    served.add_worker()
                load(served, quorum, tmp_path)
            finally:
                stop(served.workers)


def load(served: Cluster, quorum: quorums.Quorum, folder: Path) -> None:
    lost = [served.workers[0], asyncio.run(quorum.leader())]
    staying = [one for one in (*served.workers, *quorum.masters) if one not in lost]
    before = {one.home.name: memory_mb(one.pid) for one in staying}
    words = [sys.executable, "-P", "-m", "pyalluxio", "fs", "load", "/many"]
    home = {"alluxio.home": str(folder / "client")}
    began_s = time.monotonic()
    loading = subprocess.Popen(
        words, env=environment({**home, **quorum.client}), stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    )
    seen: list[tuple[int, int]] = []
    with served.file_system() as fs:

        def progress() -> dict[str, Any]:
            found: dict[str, Any] = json.loads(fs.load_progress("/many", verbose=True))
            seen.append((found["mProcessedFileCount"], found["mLoadedByteCount"]))
            return found

        def has_loaded(count: int) -> bool:
            assert loading.poll() is None, f"it ended before anything failed: {loading.communicate()[0][-2000:]}"
            try:
                return bool(progress()["mProcessedFileCount"] >= count)
            except NotFound:
                return False  # the command has just been started

        def has_ended() -> bool:
            try:
                progress()
            except AlluxioError as error:  # no leader yet
                print(f"{time.monotonic() - began_s:.0f} s: {error}")
            return loading.poll() is not None

        for number, server in enumerate(lost, start=1):
            wait_until(lambda number=number: has_loaded(FILES * number // 4), LOAD_TIMEOUT_S, "a part of the files")
            server.kill()
            print(f"{time.monotonic() - began_s:.0f} s: {seen[-1][0]} files, {server.home.name} killed")
        wait_until(has_ended, LOAD_TIMEOUT_S, "the end of the load")
        took_s = time.monotonic() - began_s
        output = loading.communicate()[0].decode()
        found = progress()
        print(f"{FILES} files in {took_s:.0f} s: {FILES / took_s:.0f} a second\n{output[-2000:]}")
        grown = {one.home.name: memory_mb(one.pid) - before[one.home.name] for one in staying}
        print("MB more than before:", {name: round(mb) for name, mb in grown.items()})

        assert seen == sorted(seen), "the progress went backwards"
        assert found["mProcessedFileCount"] == FILES
        assert loading.returncode == 1
        archived = [f"/many/d000/f{number:06}" for number in range(ARCHIVED)]
        assert sorted(each["path"] for each in found["failures"]) == archived
        assert all(path in output for path in archived)
        dead = lost[0].properties["alluxio.worker.rpc.port"]
        cached = 0
        for file in fs.find("/many"):
            ports = {str(place.address.rpc_port) for block in file.blocks for place in block.locations}
            cached += bool(ports - {dead})
        assert cached == FILES - ARCHIVED
        assert max(grown.values()) <= GROWTH_MAX_MB, grown
